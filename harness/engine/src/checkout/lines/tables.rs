//! The lines of a checkout that have code in the programs and libraries of its build.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use harness_lab::image::source::go_checkout;
use harness_nemesis::{
    line_points::{CHECKOUT_FOLDER, ProgramSites},
    symbols::lines::{CompiledProgram, LineFormat, LineProof, LineTable},
};

use super::diff::SourceTree;

/// Where a build installs the debug files that it has split from its programs.
const DEBUG_FOLDER: &str = "/usr/lib/debug/";

/// The code of one line, in all programs of a build.
#[derive(Clone, Debug, Default)]
pub(super) struct BuiltLine {
    /// Empty if it has no instruction that the kernel can probe, and that shows that the line has run.
    pub programs: Vec<ProgramSites>,
    pub functions: BTreeSet<String>,
    /// Whether the sites of a program are no sound proof that the line has run.
    pub is_doubtful: bool,
}

impl BuiltLine {
    pub fn add(&mut self, other: &Self) {
        for added in &other.programs {
            let mut programs = self.programs.iter_mut();
            match programs.find(|own| own.program == added.program) {
                Some(own) => own.sites.extend(&added.sites),
                None => self.programs.push(added.clone()),
            }
        }
        self.functions.extend(other.functions.iter().cloned());
    }
}

#[derive(Debug, Default)]
pub(super) struct BuildTables {
    /// By the file's name in the checkout, and the line's number.
    pub lines: BTreeMap<String, BTreeMap<u32, BuiltLine>>,
    /// For each format in which a program lacks the checkout's lines, the reason and its remedy.
    pub problems: BTreeMap<LineFormat, String>,
}

/// A build, and the paths that its ELF files have on the nodes.
#[derive(Clone, Copy)]
pub(super) struct InstalledBuild<'a> {
    pub folder: &'a Path,
    pub binaries: &'a [String],
}

impl InstalledBuild<'_> {
    fn read(&self, path_on_nodes: &str) -> Option<Vec<u8>> {
        let is_installed = self.binaries.iter().any(|binary| binary == path_on_nodes);
        let path = self.folder.join(path_on_nodes.trim_start_matches('/'));
        is_installed.then(|| fs::read(path).ok())?
    }
}

impl BuildTables {
    /// Reads the lines of the `wanted` files of the checkout.
    pub fn read(
        build: InstalledBuild<'_>,
        tree: SourceTree<'_>,
        wanted: &BTreeSet<String>,
    ) -> Self {
        let paths = CheckoutPaths::new(tree);
        let formats = BTreeSet::from_iter(wanted.iter().map(|name| LineFormat::of_file(name)));
        let mut tables = Self::default();
        let mut formats_with_lines = BTreeSet::new();
        let mut of_unrelated = BTreeMap::new();
        let programs = build.binaries.iter();
        for path in programs.filter(|path| !path.starts_with(DEBUG_FOLDER)) {
            let bytes = build.read(path).unwrap_or_default();
            let program = match CompiledProgram::parse(&bytes) {
                Ok(program) => program,
                Err(error) => {
                    for format in formats.iter().copied() {
                        let problem = || format!("{path}: {error}");
                        of_unrelated.entry(format).or_insert_with(problem);
                    }
                    continue;
                }
            };
            let debug_file = program.debug_file_path().and_then(|path| build.read(&path));
            for format in formats.iter().copied() {
                let mut has_checkout = false;
                let table = program.lines(format, debug_file.as_deref(), &mut |file| {
                    let name = paths.name_of(file, format);
                    has_checkout |= name.is_some();
                    name.is_some_and(|name| wanted.contains(&name))
                });
                let problem = match table {
                    Ok(table) if has_checkout => {
                        formats_with_lines.insert(format);
                        tables.add(Path::new(path), table, &paths, format);
                        continue;
                    }
                    Ok(_) => missing_table(path, format),
                    Err(error) => format!("{path}: {error}"),
                };
                if program.is_go() {
                    of_unrelated.entry(format).or_insert(problem);
                } else if format == LineFormat::Dwarf {
                    tables.problems.entry(format).or_insert(problem);
                }
            }
        }
        // A Go program may have nothing of the checkout, or none of its C, and a file for another processor may be
        // firmware. That matters only if no other program has the lines.
        for (format, problem) in of_unrelated {
            if !formats_with_lines.contains(&format) {
                tables.problems.entry(format).or_insert(problem);
            }
        }
        tables
    }

    fn add(
        &mut self,
        program: &Path,
        table: LineTable,
        paths: &CheckoutPaths<'_>,
        format: LineFormat,
    ) {
        for (file, lines) in table {
            let Some(name) = paths.name_of(&file, format) else {
                continue;
            };
            let of_file = self.lines.entry(name).or_default();
            for (number, code) in lines {
                let line = of_file.entry(number).or_default();
                line.functions.extend(code.functions);
                line.is_doubtful |= code.proof != LineProof::Sound;
                if !code.sites.is_empty() && code.proof != LineProof::None {
                    line.programs.push(ProgramSites::new(program, code.sites));
                }
            }
        }
    }
}

fn missing_table(program: &str, format: LineFormat) -> String {
    let remedy = match format {
        LineFormat::Go => format!("compile the checkout where it is, in {CHECKOUT_FOLDER}"),
        _ => format!(
            "compile the checkout in {CHECKOUT_FOLDER} with -g, and do not strip it; for cgo, leave out -ldflags=-w"
        ),
    };
    format!("{program} has no line table for the checkout's files (remedy: {remedy})")
}

/// Turns the paths of line tables into the names that the files have in the checkout.
struct CheckoutPaths<'a> {
    files: &'a BTreeMap<PathBuf, String>,
    /// The path of each Go module of the checkout, and its folder.
    modules: Vec<(String, &'a Path)>,
}

impl<'a> CheckoutPaths<'a> {
    fn new(tree: SourceTree<'a>) -> Self {
        let files = tree.digests.keys().filter(|name| name.ends_with("go.mod"));
        let modules = files.filter_map(|name| {
            let folder = name.parent()?;
            Some((go_checkout::module_of(&tree.top.join(folder))?, folder))
        });
        Self {
            files: tree.digests,
            modules: modules.collect(),
        }
    }

    /// `None` for a file of a dependency, or one that the build has generated.
    fn name_of(&self, path: &str, format: LineFormat) -> Option<String> {
        let path_of_build = Path::new(path);
        let in_checkout = path_of_build.strip_prefix(CHECKOUT_FOLDER).ok();
        // `-ffile-prefix-map` gives such paths. In Go's table, they belong to its standard library.
        let relative = Some(path_of_build).filter(|_| format == LineFormat::Dwarf);
        // `-trimpath` gives the module's path, and then a version unless it is the main module.
        let in_modules = self.modules.iter().filter_map(|(module, folder)| {
            let trimmed = path.strip_prefix("/_/").unwrap_or(path);
            let (version, name) = trimmed.strip_prefix(module.as_str())?.split_once('/')?;
            (version.is_empty() || version.starts_with('@')).then(|| folder.join(name))
        });
        let direct = in_checkout.into_iter().chain(relative).map(Path::to_owned);
        let mut names = direct.chain(in_modules);
        let name = names.find(|name| self.files.contains_key(name))?;
        Some(name.to_string_lossy().into_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_checkouts_own_paths_are_mapped_to_its_files() {
        let names = ["log/log.go", "tools/main.go", "src/a b.c"];
        let files = BTreeMap::from(names.map(|name| (PathBuf::from(name), String::new())));
        let paths = CheckoutPaths {
            files: &files,
            modules: vec![
                ("x.org/db".to_owned(), Path::new("")),
                ("x.org/tools".to_owned(), Path::new("tools")),
            ],
        };
        for (path, name) in [
            ("/src/log/log.go", Some("log/log.go")),
            ("x.org/db/log/log.go", Some("log/log.go")),
            ("x.org/db@v1.0.0/log/log.go", Some("log/log.go")),
            ("x.org/tools@v0.0.0/main.go", Some("tools/main.go")),
            ("x.org/db/v2@v2.0.0/log/log.go", None),
            ("x.org/dbx/log/log.go", None),
            ("/modules/go/src/log/log.go", None),
            ("log/log.go", None),
            ("/src/src/a b.c", Some("src/a b.c")),
            ("src/a b.c", Some("src/a b.c")),
            ("/usr/src/a b.c", None),
        ] {
            let found = paths.name_of(path, LineFormat::of_file(path));
            assert_eq!(found.as_deref(), name, "{path}");
        }
    }
}
