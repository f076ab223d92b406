//! Finds the instructions of lines of the source, in Go's table or in DWARF.
//!
//! A probe gets an address at which the table begins a line, or one that decoding reaches from there. So it is always on
//! an instruction's first byte.
//! A line has several such sites if it was inlined, or if the compiler has split it. It has run if any of them has.

use std::collections::{BTreeMap, BTreeSet};

use harness_core::frame::probe::Site;

use super::{ENTRY_BYTES, PADDING, SymbolError, debug_file_path, dwarf, elf::Elf, pclntab};

/// First bytes of instructions that Linux does not probe: segment overrides, `lock`, and the prefixes of AVX. If no
/// process has mapped the file yet, the kernel accepts such a probe and then never places it.
const UNSUPPORTED_PREFIXES: [u8; 8] = [0x26, 0x2e, 0x36, 0x3e, 0xf0, 0xc4, 0xc5, 0x62];
/// Linux 6.18 and later replace this no-op with a call, which overwrites the memory below the stack pointer.
const LONG_NOP: [u8; 5] = [0x0f, 0x1f, 0x44, 0x00, 0x00];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum LineFormat {
    /// Go's own table, which survives stripping.
    Go,
    Dwarf,
}

impl LineFormat {
    /// The table that has the lines of this file of source.
    pub fn of_file(name: &str) -> Self {
        if name.ends_with(".go") {
            Self::Go
        } else {
            Self::Dwarf
        }
    }
}

/// What a hit of a site says about its line, the weakest first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum LineProof {
    /// The instruction may run without the line.
    None,
    /// It loads a constant or jumps. The compiler rarely does that for a line which is not reached.
    Weak,
    #[default]
    Sound,
}

/// The code of one line in one program.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LineCode {
    /// Empty if the kernel can probe none of the line's instructions.
    pub sites: Vec<Site>,
    /// The functions in which the instructions lie.
    pub functions: BTreeSet<String>,
    /// That of the weakest site. Sites that prove nothing are listed only if the line has no others.
    pub proof: LineProof,
}

/// The lines with code, by the path that the table has for their file, and by their number.
pub type LineTable = BTreeMap<String, BTreeMap<u32, LineCode>>;

/// The address of an instruction of a line.
pub(super) struct LineRow<'a> {
    pub file: &'a str,
    pub line: u32,
    pub address: u64,
    pub function: Option<&'a str>,
    pub proof: LineProof,
}

/// A program or library whose lines can be read.
pub struct CompiledProgram<'a>(Elf<'a>);

impl<'a> CompiledProgram<'a> {
    pub fn parse(bytes: &'a [u8]) -> Result<Self, SymbolError> {
        Elf::parse(bytes).map(Self)
    }

    pub fn is_go(&self) -> bool {
        self.0.section(".go.buildinfo").is_some()
    }

    /// Where a node would have the separate debug file of this build.
    pub fn debug_file_path(&self) -> Option<String> {
        debug_file_path(&self.0.build_id()?)
    }

    /// Reads the lines of the files whose paths are wanted. The result is empty if the program has no such table.
    /// Fails if it has one that cannot be used.
    pub fn lines(
        &self,
        format: LineFormat,
        debug_file: Option<&[u8]>,
        is_wanted: &mut dyn FnMut(&str) -> bool,
    ) -> Result<LineTable, SymbolError> {
        let mut table = LineTable::new();
        let add = &mut |row: LineRow<'_>| self.add_row(&mut table, &row);
        let read = match (format, debug_file) {
            (LineFormat::Go, _) => pclntab::lines::read(&self.0, is_wanted, add),
            (LineFormat::Dwarf, None) => dwarf::read(&self.0, is_wanted, add),
            (LineFormat::Dwarf, Some(bytes)) => {
                let debug = Elf::parse(bytes)?;
                super::same_build(&self.0, &debug)?;
                dwarf::read(&debug, is_wanted, add)
            }
        };
        read.map_err(|detail| SymbolError::LineTable { detail })?;
        Ok(table)
    }

    fn add_row(&self, table: &mut LineTable, row: &LineRow<'_>) {
        // The rows of a function that the linker has dropped stay in DWARF, with addresses near 0.
        if !self.0.is_code(row.address, 1) {
            return;
        }
        let lines = table.entry(row.file.to_owned()).or_default();
        let code = lines.entry(row.line).or_insert_with(|| LineCode {
            proof: row.proof,
            ..LineCode::default()
        });
        code.functions.extend(row.function.map(str::to_owned));
        match (code.proof, row.proof) {
            (LineProof::None, LineProof::None) => {}
            (_, LineProof::None) => return,
            (LineProof::None, better) => {
                code.sites.clear();
                code.proof = better;
            }
            (own, added) => code.proof = own.min(added),
        }
        if let Some(site) = self.site_at(row.address)
            && !code.sites.contains(&site)
        {
            code.sites.push(site);
        }
    }

    /// `None` if the instruction at this address must not be probed.
    fn site_at(&self, address: u64) -> Option<Site> {
        let bytes = self.0.bytes_at(address)?;
        let skipped = skipped_bytes(bytes)?;
        let entry = bytes.get(skipped..)?.first_chunk::<ENTRY_BYTES>()?;
        Some(Site {
            offset: self.0.file_offset(address)? + skipped as u64,
            entry: u64::from_le_bytes(*entry),
        })
    }
}

/// The distance to the first instruction of this code that can be probed in its place, if there is one.
fn skipped_bytes(code: &[u8]) -> Option<usize> {
    let mut rest = code;
    while let Some(behind) = rest.strip_prefix(&LONG_NOP) {
        rest = behind;
    }
    // The prefixes for the size of operands may come before an unsupported prefix.
    let first = rest.iter().find(|byte| **byte != 0x66)?;
    let is_supported = *first != PADDING && !UNSUPPORTED_PREFIXES.contains(first);
    is_supported.then_some(code.len() - rest.len())
}

/// Joins the paths and resolves `.` and `..` by their text. An absolute path replaces those before it.
pub(super) fn joined_path(paths: &[&str]) -> String {
    let start = paths.iter().rposition(|path| path.starts_with('/'));
    let mut parts: Vec<&str> = Vec::new();
    let given = paths[start.unwrap_or(0)..].iter();
    for part in given.flat_map(|path| path.split('/')) {
        match part {
            "" | "." => {}
            ".." if parts.last().is_some_and(|last| *last != "..") => {
                parts.pop();
            }
            _ => parts.push(part),
        }
    }
    let root = if start.is_some() { "/" } else { "" };
    format!("{root}{}", parts.join("/"))
}

#[cfg(test)]
mod tests;
