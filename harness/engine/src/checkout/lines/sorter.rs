//! Sorts each changed line into those that are watched, or into one of the counts that are kept apart.

use std::collections::BTreeMap;

use harness_core::campaign::lines::{ChangedLine, ChangedLines, LineKind, SourceLine};
use harness_nemesis::{
    line_points::{FileCorrespondence, LinePlan, PlannedLine},
    symbols::lines::LineFormat,
};

use super::{
    FileClass,
    diff::{ChangedFile, Hunk},
    hunks::{BuiltDiff, BuiltText, SourceDiff},
    tables::{BuildTables, BuiltLine},
    uses::{Definition, UsingFiles},
};

/// The lines with code that are watched and listed. Each run reports on each of them.
pub(super) const MAX_LINES: usize = 2000;
/// The sites of all lines. An agent takes more, but each costs time whenever a probe is armed or a process starts.
const MAX_SITES: usize = 12_000;
/// The lines without code that are listed. The others are only counted.
const MAX_LISTED: usize = 200;

/// A line that stands for a part of the change.
struct Target {
    kind: LineKind,
    /// Empty if the build has no line table.
    code: BuiltLine,
    on_base: Option<BuiltLine>,
}

pub(super) struct LineSorter<'a> {
    tables: &'a BuildTables,
    base_tables: &'a BuildTables,
    using: &'a UsingFiles,
    /// The code that uses a definition, by its file and name. A definition may have many changed lines.
    uses: BTreeMap<(String, String), Option<BuiltLine>>,
    targets: BTreeMap<SourceLine, Target>,
    lines: ChangedLines,
    plan: LinePlan,
}

impl<'a> LineSorter<'a> {
    pub fn new(
        tables: &'a BuildTables,
        base_tables: &'a BuildTables,
        using: &'a UsingFiles,
    ) -> Self {
        Self {
            tables,
            base_tables,
            using,
            uses: BTreeMap::new(),
            targets: BTreeMap::new(),
            lines: ChangedLines::default(),
            plan: LinePlan::default(),
        }
    }

    /// `source` is set for a file of C or Go.
    pub fn add_file(&mut self, file: &ChangedFile, source: Option<&SourceDiff>) {
        self.lines.files.push(file.name.clone());
        let changed_lines = file.changed_lines();
        let is_compiled = self.tables.lines.contains_key(&file.name);
        match (source, FileClass::of(&file.name)) {
            (Some(source), class) if is_compiled || class == FileClass::Source => {
                let of_code = source.diff.changed_lines();
                self.lines.apart.comments += changed_lines.saturating_sub(of_code);
                self.add_source(file, source);
            }
            (_, FileClass::Test) => self.lines.apart.tests += changed_lines,
            (_, FileClass::Document) => self.lines.apart.documents += changed_lines,
            _ => self.add_uncompiled(&file.name, changed_lines),
        }
    }

    fn add_uncompiled(&mut self, file: &str, lines: usize) {
        let files = &mut self.lines.uncompiled_files;
        if lines > 0 && files.last().is_none_or(|last| last != file) {
            files.push(file.to_owned());
        }
        self.lines.apart.uncompiled += lines;
    }

    fn add_source(&mut self, file: &ChangedFile, source: &SourceDiff) {
        let unchanged = source.unchanged_numbers();
        let correspondence = FileCorrespondence::new(&file.name, &file.base_name, unchanged);
        self.plan.files.push(correspondence);
        let built = BuiltDiff {
            diff: &source.diff,
            change: BuiltText {
                text: &source.change,
                code: self.tables.lines.get(&file.name),
            },
            base: BuiltText {
                text: &source.base,
                code: self.base_tables.lines.get(&file.base_name),
            },
        };
        for hunk in &source.diff.hunks {
            let counterparts = built.counterparts(hunk);
            let mut has_code = false;
            for index in hunk.change.clone() {
                let counterpart = counterparts.get(&index).copied();
                has_code |= self.add_line(&file.name, built, index, counterpart);
            }
            if !has_code && !hunk.base.is_empty() {
                self.add_deletion(&file.name, built, hunk);
            }
        }
    }

    /// Returns whether the line counts as one with code.
    fn add_line(
        &mut self,
        file: &str,
        built: BuiltDiff<'_>,
        index: usize,
        counterpart: Option<usize>,
    ) -> bool {
        let text = built.change.text;
        if text.lines[index].is_layout() || text.is_import(index) {
            self.lines.apart.comments += 1;
            return false;
        }
        let place = SourceLine::new(file, text.lines[index].number);
        if let Some(target) = self.target(file, built, index, counterpart) {
            self.targets.insert(place, target);
            return true;
        }
        if is_uncompiled(file, built.change) {
            self.add_uncompiled(file, 1);
        } else {
            self.add_without_code(place);
        }
        false
    }

    fn add_without_code(&mut self, place: SourceLine) {
        self.lines.apart.without_code += 1;
        if self.lines.without_code.len() < MAX_LISTED {
            self.lines.without_code.push(place);
        }
    }

    fn target(
        &mut self,
        file: &str,
        built: BuiltDiff<'_>,
        index: usize,
        counterpart: Option<usize>,
    ) -> Option<Target> {
        let text = built.change.text;
        let without_trigger = |kind, code| Target {
            kind,
            code,
            on_base: None,
        };
        // A variable may have code that sets it at the start, but its value matters only where it is used.
        if let Some(name) = text.defined_name(index) {
            let package = text.package();
            let defined = Definition {
                name,
                file,
                package,
            };
            let uses = self.uses.entry((file.to_owned(), name.to_owned()));
            let uses = uses.or_insert_with(|| self.using.code_of_uses(&defined, self.tables));
            if let Some(code) = uses.clone() {
                return Some(without_trigger(LineKind::Definition, code));
            }
        }
        if let Some(code) = built.change.code_in_place_of(index) {
            return Some(without_trigger(LineKind::Code, code.clone()));
        }
        if let Some(code) = built.change.code_of(index) {
            let is_within_limit = self.targets.len() < MAX_LINES;
            let moved = is_within_limit.then(|| built.moved_from(index)).flatten();
            let counterpart = moved.or(counterpart);
            return Some(Target {
                kind: LineKind::Code,
                code: code.clone(),
                on_base: counterpart.and_then(|old| built.base.code_of(old).cloned()),
            });
        }
        if let Some(code) = built.change.code_of_statement(index) {
            return Some(without_trigger(LineKind::Code, code.clone()));
        }
        self.note_missing_table(file, built.change)
            .then(|| without_trigger(LineKind::Code, BuiltLine::default()))
    }

    /// Returns whether the file may be compiled into a program that has no line table, and notes that problem.
    fn note_missing_table(&mut self, file: &str, built: BuiltText<'_>) -> bool {
        let problem = self.tables.problems.get(&LineFormat::of_file(file));
        let problem = problem.filter(|_| built.code.is_none());
        if let Some(problem) = problem {
            self.lines.add_problem(problem);
        }
        problem.is_some()
    }

    /// The hunk has removed lines, and has put no code in their place.
    fn add_deletion(&mut self, file: &str, built: BuiltDiff<'_>, hunk: &Hunk) {
        let (text, old_text) = (built.change.text, built.base.text);
        let unreplaced = hunk.base.len().saturating_sub(hunk.change.len());
        if hunk.base.clone().all(|old| old_text.is_import(old)) {
            self.lines.apart.comments += unreplaced;
            return;
        }
        let next = text.lines.get(hunk.change.start);
        let in_declaration = next.filter(|next| next.depth > 0 && hunk.change.is_empty());
        let (index, code, on_base) = match (built.beside_deletion(hunk), in_declaration) {
            (Some(index), _) if built.change.code_in_place_of(index).is_some() => {
                (index, built.change.code_in_place_of(index).cloned(), None)
            }
            (Some(index), _) => {
                let old = built.diff.on_base(index);
                let on_base = old.and_then(|old| built.base.code_of(old));
                (
                    index,
                    built.change.code_of(index).cloned(),
                    on_base.cloned(),
                )
            }
            (None, Some(_)) if self.note_missing_table(file, built.change) => {
                (hunk.change.start, None, None)
            }
            (None, Some(_)) if is_uncompiled(file, built.change) => {
                return self.add_uncompiled(file, unreplaced);
            }
            // A type has lost a field, or a function without code has lost a statement.
            (None, Some(next)) => return self.add_without_code(SourceLine::new(file, next.number)),
            (None, None) => {
                self.lines.apart.deleted += unreplaced;
                return;
            }
        };
        let place = SourceLine::new(file, text.lines[index].number);
        self.targets.entry(place).or_insert(Target {
            kind: LineKind::Deletion,
            code: code.unwrap_or_default(),
            on_base,
        });
    }

    pub fn finish(mut self) -> (ChangedLines, LinePlan) {
        let mut sites = 0;
        for (place, target) in self.targets {
            let programs = target.code.programs;
            let of_programs = programs.iter().map(|program| program.sites.len());
            sites += of_programs.sum::<usize>();
            if self.lines.lines.len() >= MAX_LINES || sites > MAX_SITES {
                self.lines.apart.beyond_limit += 1;
                continue;
            }
            if programs.is_empty() && !target.code.functions.is_empty() {
                self.lines.add_problem(
                    "no probe can show whether some lines ran, such as atomic operations, or in Go a plain assignment that is alone in its block (remedy: see whether the lines beside them ran)",
                );
            }
            let on_base = target.on_base.unwrap_or_default().programs;
            let mut line = ChangedLine::new(place.clone(), target.kind);
            line.functions.extend(target.code.functions);
            line.has_counterpart = !programs.is_empty() && !on_base.is_empty();
            self.lines.lines.push(line);
            self.plan
                .lines
                .push(PlannedLine::new(place, programs, on_base));
        }
        if self.lines.apart.beyond_limit > 0 {
            self.lines.add_problem(&format!(
                "at most {MAX_LINES} lines with {MAX_SITES} probes are watched (remedy: test the change in parts, each with a nearer --base)"
            ));
        }
        (self.lines, self.plan)
    }
}

/// Whether the build has no code of this file, although it would have some if it had compiled the file.
fn is_uncompiled(file: &str, built: BuiltText<'_>) -> bool {
    let mut lines = built.text.lines.iter();
    if built.code.is_some() {
        false
    } else if built.text.is_go {
        lines.any(|line| line.depth == 0 && line.text.starts_with("func "))
    } else {
        !FileClass::is_header(file)
    }
}
