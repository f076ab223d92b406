//! The lines that a change has touched, and how many runs reached each. `harness/manual/branch.md` is the manual.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::trigger::LINE_POINT;

/// More problems than these would repeat the same cause for other nodes.
const MAX_PROBLEMS: usize = 5;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SourceLine {
    /// The path from the top of the checkout. In a trigger, the end of that path is enough.
    pub file: String,
    /// Counts from 1.
    pub line: u32,
}

impl SourceLine {
    pub fn new(file: &str, line: u32) -> Self {
        Self {
            file: file.to_owned(),
            line,
        }
    }

    /// The trigger at this line, such as `line=src/raft.c:120`. Characters that could mean something in a fault or a
    /// scenario are percent-encoded.
    pub fn trigger(&self) -> String {
        let mut text = LINE_POINT.to_owned();
        for byte in self.file.bytes() {
            if byte.is_ascii_alphanumeric() || b"./_-".contains(&byte) {
                text.push(char::from(byte));
            } else {
                text += &format!("%{byte:02X}");
            }
        }
        format!("{text}:{}", self.line)
    }

    /// The reverse of [`Self::trigger`]. `None` if the text is not `line=FILE:NUMBER`.
    pub fn of_trigger(text: &str) -> Option<Self> {
        let (file, number) = text.strip_prefix(LINE_POINT)?.rsplit_once(':')?;
        let line = number.parse().ok().filter(|line| *line > 0)?;
        let mut parts = file.trim_start_matches("./").split('%');
        let mut bytes = Vec::from(parts.next()?);
        for part in parts {
            let (digits, rest) = part.split_at_checked(2)?;
            bytes.push(u8::from_str_radix(digits, 16).ok()?);
            bytes.extend(rest.bytes());
        }
        let file = String::from_utf8(bytes).ok()?;
        (!file.is_empty()).then_some(Self { file, line })
    }

    /// Whether the file of this line is `path`, or the last components of `path`.
    pub fn may_be_in(&self, path: &str) -> bool {
        let folder = path.strip_suffix(&self.file);
        folder.is_some_and(|folder| folder.is_empty() || folder.ends_with('/'))
    }
}

impl fmt::Display for SourceLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file, self.line)
    }
}

/// Why a line is watched.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum LineKind {
    /// The change has added or altered it.
    Code,
    /// It stands for lines beside it that the change has deleted.
    Deletion,
    /// It defines a macro, constant or variable, and counts as run when a line that uses the name runs.
    Definition,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LineState {
    Ran,
    NeverRan,
    /// No judged run had a probe on it.
    NotWatched,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ChangedLine {
    #[serde(flatten)]
    pub place: SourceLine,
    pub kind: LineKind,
    /// The functions whose code has the line. For inlined code, these are its callers.
    pub functions: Vec<String>,
    /// Whether a trigger at this line has a corresponding line on the base.
    pub has_counterpart: bool,
    /// The judged runs that had a probe on it.
    pub watched_runs: u64,
    /// The judged runs in which it ran.
    pub runs: u64,
}

impl ChangedLine {
    pub fn new(place: SourceLine, kind: LineKind) -> Self {
        Self {
            place,
            kind,
            functions: Vec::new(),
            has_counterpart: false,
            watched_runs: 0,
            runs: 0,
        }
    }

    pub fn state(&self) -> LineState {
        match (self.runs, self.watched_runs) {
            (1.., _) => LineState::Ran,
            (0, 1..) => LineState::NeverRan,
            (0, 0) => LineState::NotWatched,
        }
    }
}

/// The numbers of changed lines that get no probe, by the reason.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct LinesApart {
    /// Types, other declarations, and statements for which the build has no instructions.
    pub without_code: usize,
    /// Lines of functions and declarations that were deleted as a whole.
    pub deleted: usize,
    /// Comments, layout and imports.
    pub comments: usize,
    pub tests: usize,
    pub documents: usize,
    /// Lines of other files that are not compiled into a program of the build.
    pub uncompiled: usize,
    /// Lines with code that come after the last one that is listed.
    pub beyond_limit: usize,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ChangedLines {
    /// All files that differ from the base.
    pub files: Vec<String>,
    /// The lines with code, in the order of their files and numbers.
    pub lines: Vec<ChangedLine>,
    pub apart: LinesApart,
    /// The first of the lines that `apart.without_code` counts.
    pub without_code: Vec<SourceLine>,
    /// The files whose lines `apart.uncompiled` counts.
    pub uncompiled_files: Vec<String>,
    /// Why lines were not watched, each with its remedy.
    pub problems: Vec<String>,
}

impl ChangedLines {
    pub fn in_state(&self, state: LineState) -> impl Iterator<Item = &ChangedLine> {
        self.lines.iter().filter(move |line| line.state() == state)
    }

    pub fn count(&self, state: LineState) -> usize {
        let unlisted = match state {
            LineState::NotWatched => self.apart.beyond_limit,
            LineState::Ran | LineState::NeverRan => 0,
        };
        self.in_state(state).count().saturating_add(unlisted)
    }

    /// Whether lines were watched and none ran, so that the runs say nothing about the change.
    pub fn has_none_run(&self) -> bool {
        self.count(LineState::Ran) == 0 && self.count(LineState::NeverRan) > 0
    }

    /// Counts one judged run.
    pub fn add_run(
        &mut self,
        was_watched: impl Fn(&SourceLine) -> bool,
        has_run: impl Fn(&SourceLine) -> bool,
    ) {
        for line in &mut self.lines {
            let (was_watched, has_run) = (was_watched(&line.place), has_run(&line.place));
            line.watched_runs = line.watched_runs.saturating_add(was_watched.into());
            line.runs = line.runs.saturating_add(has_run.into());
        }
    }

    pub fn add_problem(&mut self, problem: &str) {
        if self.problems.len() < MAX_PROBLEMS && !self.problems.iter().any(|old| old == problem) {
            self.problems.push(problem.to_owned());
        }
    }

    /// Adds the runs of another shard of the same change.
    pub fn merge(&mut self, shard: &Self) {
        for line in &mut self.lines {
            if let Some(other) = shard.lines.iter().find(|other| other.place == line.place) {
                line.watched_runs = line.watched_runs.saturating_add(other.watched_runs);
                line.runs = line.runs.saturating_add(other.runs);
            }
        }
        for problem in &shard.problems {
            self.add_problem(problem);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_file_survives_the_text_of_a_trigger() {
        for file in ["src/a.c", "my db/a,b#1@x.go", "100%.c", "ü$:.c"] {
            let place = SourceLine::new(file, 12);
            let trigger = place.trigger();
            assert!(!trigger.contains([' ', ',', '#', '@', '$']), "{trigger}");
            assert_eq!(SourceLine::of_trigger(&trigger), Some(place));
        }
        for text in ["line=a.c", "line=:3", "line=a.c:0", "line=a%2.c:1", "a.c:1"] {
            assert_eq!(SourceLine::of_trigger(text), None, "{text}");
        }
    }

    #[test]
    fn a_line_that_ran_in_one_shard_has_run() {
        let of_shard = |reached: u32| {
            let places = (1..=3).map(|line| SourceLine::new("a.c", line));
            let mut lines = ChangedLines {
                lines: Vec::from_iter(places.map(|place| ChangedLine::new(place, LineKind::Code))),
                ..ChangedLines::default()
            };
            lines.add_run(|place| place.line < 3, |place| place.line == reached);
            lines
        };
        let mut merged = of_shard(0);
        assert!(merged.has_none_run());
        merged.merge(&of_shard(1));
        assert!(!merged.has_none_run());
        assert_eq!(
            Vec::from_iter(merged.lines.iter().map(ChangedLine::state)),
            [LineState::Ran, LineState::NeverRan, LineState::NotWatched]
        );
    }
}
