//! Finds the functions of an unmodified ELF binary and their addresses, for probes. [`lines`] finds its lines.
//!
//! A probe at a wrong address arms without an error and never fires, so each address is verified first:
//!
//! ```text
//! .gopclntab   entries ascend, lie in executable bytes and match their descriptors; the linker's
//!              padding (0xcc) fills exactly the gaps that the tables predict (see `pclntab`)
//! .symtab, .dynsym, .gnu_debugdata, debug file
//!              the function has a size, lies wholly in executable bytes and does not start inside
//!              another; a debug file has the program's build id
//! ```
//!
//! This module does no I/O. Malformed input gives an error or fewer functions, never a panic. An unverified
//! function is kept with the reason, but never returned.
//!
//! Sources: ELF-64 object file format; Go's `runtime/symtab.go` and `debug/gosym`; GDB's manual on mini
//! debug information.

mod demangle;
mod dwarf;
mod elf;
mod go_runtime;
pub mod lines;
mod pclntab;
mod xz;

use std::{collections::HashMap, fmt};

use harness_core::{order::OrderBy, suggest::nearest};
use regex::Regex;
use serde::Serialize;
use thiserror::Error;

pub(crate) use self::go_runtime::GoRuntime;

use elf::Elf;

/// Bytes kept from each function's entry, so that the agent can verify that it probes the same file.
pub const ENTRY_BYTES: usize = 8;
/// Symbols with longer names are ignored.
pub const MAX_NAME_BYTES: usize = 8 * 1024;
/// Names that an error suggests, at most.
const MAX_SUGGESTIONS: usize = 5;
/// Linkers fill gaps with this byte (`int3`); no function starts with it.
const PADDING: u8 = 0xcc;

/// Where a function's name and address came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum SymbolOrigin {
    /// Go's function table, which survives stripping.
    Pclntab,
    /// The symbol table.
    Symtab,
    /// The exported symbols.
    Dynsym,
    /// The compressed symbol table in `.gnu_debugdata`.
    MiniDebugInfo,
    /// A separate debug file of the same build.
    DebugFile,
}

impl fmt::Display for SymbolOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Pclntab => ".gopclntab",
            Self::Symtab => ".symtab",
            Self::Dynsym => ".dynsym",
            Self::MiniDebugInfo => ".gnu_debugdata",
            Self::DebugFile => "debug file",
        })
    }
}

/// A function whose address is proven.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Function {
    /// Its name as the table has it, such as `main.(*App).run.func1` or `dqlite_node_start`.
    pub name: String,
    /// The virtual address of its entry.
    pub address: u64,
    pub size_bytes: u64,
    /// The offset of its entry in the file, as a uprobe needs it.
    pub file_offset: u64,
    /// The first bytes of its code.
    pub entry: [u8; ENTRY_BYTES],
    pub origin: SymbolOrigin,
    /// The source file, such as `github.com/lxc/lxd/lxd/api_cluster.go`. Known only for Go functions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<Box<str>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum SymbolError {
    /// Not a supported ELF file.
    #[error("cannot parse the program: {detail}")]
    NotElf { detail: String },
    /// Built for another architecture.
    #[error("the program is for {machine}; only x86-64 is understood (remedy: nodes of that kind)")]
    WrongMachine {
        /// The machine as ELF names or numbers it.
        machine: String,
    },
    /// The debug file belongs to another build.
    #[error(
        "the debug file is of build {debug}, the program of build {program} (remedy: the debug package of the program's own version)"
    )]
    OtherBuild {
        /// Build id of the debug file, in hexadecimal.
        debug: String,
        /// Build id of the program.
        program: String,
    },
    /// No such function.
    #[error("no function is called {name}{hint} (an inlined function has no entry of its own)")]
    NotFound {
        name: String,
        /// Similar names and unusable tables; may be empty.
        hint: String,
    },
    /// Several functions have this name.
    #[error("{} functions are called {name}: choose one: {}", .addresses.len(), places(.name, .addresses))]
    Ambiguous { name: String, addresses: Vec<u64> },
    /// The function exists, but its address could not be verified.
    #[error("{name} is in the program, but its address is not proven: {reason}")]
    Unproven { name: String, reason: String },
    #[error("its line table cannot be read: {detail}")]
    LineTable { detail: String },
}

/// The functions of one program or library.
#[derive(Clone, Debug)]
pub struct Symbols {
    /// Sorted by name, then address; one entry for a name at an address.
    functions: Vec<Function>,
    unproven: HashMap<String, &'static str>,
    problems: Vec<String>,
    build_id: Option<Vec<u8>>,
    /// The release of Go that built the program: 19 for Go 1.19.
    go_release: Option<u32>,
}

/// A function as a table lists it, not yet verified.
pub(crate) struct SymbolCandidate {
    name: String,
    address: u64,
    size_bytes: u64,
    origin: SymbolOrigin,
    file: Option<Box<str>>,
    /// A reason to reject it that was found while reading the table.
    rejection: Option<&'static str>,
}

impl Symbols {
    /// Reads every table of a program, and of its debug file if there is one.
    /// Errors: [`SymbolError::NotElf`], [`SymbolError::WrongMachine`] and [`SymbolError::OtherBuild`]. A single
    /// unusable table is not an error: see [`Symbols::problems`].
    pub fn read(program: &[u8], debug_file: Option<&[u8]>) -> Result<Self, SymbolError> {
        let elf = Elf::parse(program)?;
        let mut claims = Vec::new();
        let mut problems = Vec::new();
        match pclntab::claims(&elf) {
            Ok(found) => claims.extend(found),
            Err(problem) => problems.extend(problem),
        }
        claims.extend(elf.claims(SymbolOrigin::Symtab));
        claims.extend(elf.claims(SymbolOrigin::Dynsym));
        match elf.mini_debug_info() {
            None => {}
            Some(Ok(bytes)) => match Elf::parse(&bytes) {
                Ok(mini) => claims.extend(mini.claims_as(SymbolOrigin::MiniDebugInfo)),
                Err(error) => problems.push(format!(".gnu_debugdata: {error}")),
            },
            Some(Err(problem)) => problems.push(format!(".gnu_debugdata: {problem}")),
        }
        if let Some(bytes) = debug_file {
            let debug = Elf::parse(bytes)?;
            same_build(&elf, &debug)?;
            claims.extend(debug.claims_as(SymbolOrigin::DebugFile));
        }
        Ok(Self::prove(&elf, claims, problems))
    }

    fn prove(elf: &Elf<'_>, claims: Vec<SymbolCandidate>, problems: Vec<String>) -> Self {
        let mut functions = Vec::with_capacity(claims.len());
        let mut unproven = HashMap::new();
        for claim in claims {
            match elf.prove(claim) {
                Ok(function) => functions.push(function),
                Err((name, reason)) => {
                    unproven.insert(name, reason);
                }
            }
        }
        // The sort is stable, so of two tables that agree the first one stays.
        functions.order_by(|a, b| (&a.name, a.address).cmp(&(&b.name, b.address)));
        functions.dedup_by(|b, a| a.name == b.name && a.address == b.address);
        Self {
            functions,
            unproven,
            problems,
            build_id: elf.build_id(),
            go_release: go_runtime::release(elf),
        }
    }

    /// The proven functions, by name.
    pub fn functions(&self) -> &[Function] {
        &self.functions
    }

    /// One message for each table that could not be used.
    pub fn problems(&self) -> &[String] {
        &self.problems
    }

    /// The number of names whose address could not be verified.
    pub fn unproven_count(&self) -> usize {
        self.unproven.len()
    }

    /// The build id that the linker wrote; none if it wrote none.
    pub fn build_id(&self) -> Option<&[u8]> {
        self.build_id.as_deref()
    }

    /// The path of this build's debug file, such as `/usr/lib/debug/.build-id/4f/8c6b….debug`.
    pub fn debug_file_path(&self) -> Option<String> {
        debug_file_path(self.build_id()?)
    }

    /// The functions whose names match, in the table or in the source of C++, by name.
    pub fn matching<'a>(&'a self, pattern: &'a Regex) -> impl Iterator<Item = &'a Function> {
        self.functions.iter().filter(|function| {
            pattern.is_match(&function.name)
                || function
                    .source_name()
                    .is_some_and(|name| pattern.is_match(&name))
        })
    }

    /// Finds a function by name, or by `NAME@0xADDRESS` if the name is ambiguous.
    pub fn find(&self, name: &str) -> Result<&Function, SymbolError> {
        let (wanted, address) = split_address(name);
        let from = self
            .functions
            .partition_point(|function| function.name.as_str() < wanted);
        let mut named: Vec<&Function> = self.functions[from..]
            .iter()
            .take_while(|function| function.name == wanted)
            .filter(|function| address.is_none_or(|address| function.address == address))
            .collect();
        if named.is_empty()
            && let Ok(major) = Regex::new(r"/v[0-9]+([/.])")
        {
            // Debian builds Go programs without the major version in a module's path, and a checkout has it.
            named.extend(
                self.functions
                    .iter()
                    .filter(|function| major.replace(&function.name, "$1") == name),
            );
        }
        if named.is_empty() {
            named.extend(self.functions.iter().filter(|function| {
                function.has_source_name(wanted)
                    && address.is_none_or(|address| function.address == address)
            }));
            // A constructor has several symbols at one address.
            named.order_by_key(|function| function.address);
            named.dedup_by_key(|function| function.address);
        }
        match named.as_slice() {
            [one] => Ok(one),
            [] => Err(self.not_found(name, wanted)),
            several => Err(SymbolError::Ambiguous {
                name: wanted.to_owned(),
                addresses: several.iter().map(|function| function.address).collect(),
            }),
        }
    }

    fn not_found(&self, name: &str, wanted: &str) -> SymbolError {
        if let Some(reason) = self.unproven.get(wanted) {
            return SymbolError::Unproven {
                name: name.to_owned(),
                reason: (*reason).to_owned(),
            };
        }
        let last = wanted.rsplit(['/', '.']).next().unwrap_or(wanted);
        let last = last.to_lowercase();
        let similar: Vec<&str> = self
            .functions
            .iter()
            .filter(|function| !last.is_empty() && function.name.to_lowercase().contains(&last))
            .take(MAX_SUGGESTIONS)
            .map(|function| function.name.as_str())
            .collect();
        let mut hint = String::new();
        let near = nearest(
            wanted,
            self.functions.iter().map(|function| function.name.as_str()),
        );
        if !similar.is_empty() {
            hint = format!("; similar: {}", similar.join(", "));
        } else if let Some(near) = near {
            hint = format!("; did you mean {near}?");
        }
        for problem in &self.problems {
            hint.push_str("; ");
            hint.push_str(problem);
        }
        SymbolError::NotFound {
            name: name.to_owned(),
            hint,
        }
    }
}

fn debug_file_path(build_id: &[u8]) -> Option<String> {
    let (first, rest) = build_id.split_first()?;
    let rest = hexadecimal(rest);
    Some(format!("/usr/lib/debug/.build-id/{first:02x}/{rest}.debug"))
}

/// `NAME@0xADDRESS` of each.
fn places(name: &str, addresses: &[u64]) -> String {
    let shown = addresses.iter().take(MAX_SUGGESTIONS);
    let mut shown: Vec<String> = shown.map(|at| format!("{name}@{at:#x}")).collect();
    if addresses.len() > MAX_SUGGESTIONS {
        shown.push("…".to_owned());
    }
    shown.join(", ")
}

fn split_address(name: &str) -> (&str, Option<u64>) {
    let split = name.rsplit_once("@0x").and_then(|(name, digits)| {
        let address = u64::from_str_radix(digits, 16).ok()?;
        Some((name, address))
    });
    split.map_or((name, None), |(name, address)| (name, Some(address)))
}

fn same_build(program: &Elf<'_>, debug: &Elf<'_>) -> Result<(), SymbolError> {
    let (ours, theirs) = (program.build_id(), debug.build_id());
    if ours.is_some() && ours == theirs {
        return Ok(());
    }
    let text = |id: Option<Vec<u8>>| id.map_or_else(|| "unknown".into(), |id| hexadecimal(&id));
    Err(SymbolError::OtherBuild {
        debug: text(theirs),
        program: text(ours),
    })
}

fn hexadecimal(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests;
