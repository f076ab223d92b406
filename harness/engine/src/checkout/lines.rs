//! Finds the lines that a change has touched, and their instructions in its build. `harness/manual/branch.md` is the manual.
//!
//! ```text
//! files of both sides ── diff ──► hunks ──┐
//! programs of both builds ── tables ──────┴──► ChangedLines for the answer, LinePlan for the runs
//! ```
//!
//! Every changed line ends in exactly one place: among the lines with code, or in one of the counts that are kept apart.

#[cfg(test)]
mod accuracy;
mod diff;
mod hunks;
mod matching;
mod sorter;
mod syntax;
mod tables;
#[cfg(test)]
mod tests;
mod uses;

use std::{
    collections::BTreeSet,
    fs,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
};

use harness_core::campaign::lines::ChangedLines;
use harness_lab::image::source::{CheckoutSnapshot, SnapshotFolder, binaries_of};
use harness_nemesis::line_points::LinePlan;
use harness_run::files;

use self::{
    diff::{ChangedFile, SourceTree, changed_files},
    hunks::SourceDiff,
    sorter::LineSorter,
    tables::{BuildTables, InstalledBuild},
    uses::UsingFiles,
};
use crate::failure::{Failure, unwritable};

const HEADER_EXTENSIONS: [&str; 4] = ["h", "hh", "hpp", "inc"];
/// Besides C and Go, the languages whose comments and brackets look the same, and whose compilers write DWARF.
const SOURCE_EXTENSIONS: [&str; 6] = ["go", "c", "cc", "cpp", "cxx", "rs"];
const DOCUMENT_EXTENSIONS: [&str; 3] = ["md", "rst", "adoc"];
const DOCUMENT_NAMES: [&str; 6] = ["doc", "docs", "AUTHORS", "COPYING", "LICENSE", "README"];
const TEST_FOLDERS: [&str; 3] = ["test", "tests", "testdata"];

/// What a file seems to be by its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FileClass {
    Source,
    Test,
    Document,
    Other,
}

impl FileClass {
    fn of(name: &str) -> Self {
        let has_part = |parts: &[&str]| name.split('/').any(|part| parts.contains(&part));
        if name.ends_with("_test.go")
            || has_part(&TEST_FOLDERS)
            || has_part(&[harness_workloads::check::FOLDER])
        {
            Self::Test
        } else if Self::is_source(name) {
            Self::Source
        } else if has_extension(name, &DOCUMENT_EXTENSIONS) || has_part(&DOCUMENT_NAMES) {
            Self::Document
        } else {
            Self::Other
        }
    }

    fn is_source(name: &str) -> bool {
        has_extension(name, &SOURCE_EXTENSIONS) || Self::is_header(name)
    }

    fn is_header(name: &str) -> bool {
        has_extension(name, &HEADER_EXTENSIONS)
    }
}

fn has_extension(name: &str, extensions: &[&str]) -> bool {
    name.rsplit_once('.')
        .is_some_and(|(_, extension)| extensions.contains(&extension))
}

/// One side of a comparison, after it was built.
#[derive(Clone, Copy)]
pub(super) struct BuiltSnapshot<'a> {
    pub snapshot: &'a CheckoutSnapshot,
    pub build: &'a Path,
}

/// The files and the build of one side.
#[derive(Clone, Copy)]
struct SideInputs<'a> {
    tree: SourceTree<'a>,
    build: InstalledBuild<'a>,
}

/// Returns the changed lines, and the file in which the runs find their instructions.
pub(super) fn find(
    base: BuiltSnapshot<'_>,
    change: BuiltSnapshot<'_>,
    scratch: &Path,
) -> Result<(ChangedLines, PathBuf), Failure> {
    let open = |side: BuiltSnapshot<'_>| {
        let files = SnapshotFolder::of(side.snapshot, scratch).map_err(Failure::harness_of)?;
        let binaries = binaries_of(side.build).map_err(Failure::harness_of)?;
        Ok::<_, Failure>((files, binaries))
    };
    let opened = [(base.build, open(base)?), (change.build, open(change)?)];
    let [of_base, of_change] = opened.each_ref().map(|(folder, (files, binaries))| {
        let (top, digests) = (files.top(), files.digests());
        SideInputs {
            tree: SourceTree { top, digests },
            build: InstalledBuild { folder, binaries },
        }
    });
    let (lines, plan) = compare(of_base, of_change);
    Ok((lines, store(&plan)?))
}

/// Writes the plan beside the build of the change, so that the cache keeps both equally long.
fn store(plan: &LinePlan) -> Result<PathBuf, Failure> {
    let key_of_base = plan.base_build.parent().and_then(Path::file_name);
    let key_of_base = key_of_base.unwrap_or_default().to_string_lossy();
    let name = format!("lines-{key_of_base}.json");
    let path = plan.change_build.with_file_name(name);
    let text = serde_json::json!(plan).to_string();
    files::write_atomic(&path, text.as_bytes(), None)
        // A dry run reads it without being root.
        .and_then(|()| fs::set_permissions(&path, fs::Permissions::from_mode(0o644)))
        .map_err(unwritable(&path))?;
    Ok(path)
}

fn compare(base: SideInputs<'_>, change: SideInputs<'_>) -> (ChangedLines, LinePlan) {
    let files = changed_files(base.tree, change.tree);
    let with_source = |file| (file, source_diff(file));
    let files = Vec::from_iter(files.iter().map(with_source));
    let sources = || {
        let files = files.iter();
        files.filter_map(|(file, source)| Some((*file, source.as_ref()?)))
    };

    let names = BTreeSet::from_iter(sources().flat_map(|(_, source)| defined_names(source)));
    let using = UsingFiles::read(change.tree, &Vec::from_iter(names));
    let changed = sources().map(|(file, _)| &file.name);
    let wanted = changed.chain(using.names()).cloned().collect();
    let wanted_on_base = sources().map(|(file, _)| file.base_name.clone()).collect();
    let tables = BuildTables::read(change.build, change.tree, &wanted);
    let base_tables = BuildTables::read(base.build, base.tree, &wanted_on_base);

    let mut sorter = LineSorter::new(&tables, &base_tables, &using);
    for (file, source) in &files {
        sorter.add_file(file, source.as_ref());
    }
    let (lines, mut plan) = sorter.finish();
    plan.change_build = change.build.folder.to_owned();
    plan.base_build = base.build.folder.to_owned();
    (lines, plan)
}

/// `None` unless the file may be compiled into a program. A file among the tests may be that too.
fn source_diff(file: &ChangedFile) -> Option<SourceDiff> {
    let may_be_compiled = FileClass::is_source(&file.name) && !file.name.ends_with("_test.go");
    may_be_compiled.then(|| SourceDiff::new(file))
}

fn defined_names(source: &SourceDiff) -> impl Iterator<Item = &str> {
    let hunks = source.diff.hunks.iter();
    let changed = hunks.flat_map(|hunk| hunk.change.clone());
    changed.filter_map(|index| source.change.defined_name(index))
}
