//! Which changed lines ran, in words: for the headline, a terminal, the page and the summary of a job.

use harness_core::campaign::lines::{ChangedLine, ChangedLines, LineKind, LineState, SourceLine};

use crate::{
    number::counted,
    text::{markdown as escaped, one_line},
};

/// The entries of one list that a terminal shows. The page and `--json` have all.
const LISTED_IN_TERMINAL: usize = 12;
/// GitHub cuts the summary of a job at 1 MiB, and shows few annotations.
const LISTED_IN_MARKDOWN: usize = 100;
const ANNOTATED: usize = 10;
/// Wide enough for the longest heading of a list.
const HEADING_CHARS: usize = 13;

/// The lines in one state.
pub(super) struct LineList {
    pub heading: &'static str,
    /// The class in the page's style sheet.
    pub tone: &'static str,
    pub entries: Vec<LineEntry>,
}

/// Consecutive lines of one file that have the same remark.
pub(super) struct LineEntry {
    file: String,
    /// The first and the last line. `None` stands for the whole file.
    lines: Option<(u32, u32)>,
    pub remark: String,
}

impl LineEntry {
    /// Such as `src/raft.c:120` or `src/raft.c:120-124`.
    pub fn place(&self) -> String {
        match self.lines {
            None => self.file.clone(),
            Some((first, last)) if first == last => format!("{}:{first}", self.file),
            Some((first, last)) => format!("{}:{first}-{last}", self.file),
        }
    }

    fn with_remark(&self) -> String {
        format!("{}  {}", self.place(), self.remark)
            .trim_end()
            .to_owned()
    }
}

fn entries<'a>(lines: impl Iterator<Item = (&'a SourceLine, String)>) -> Vec<LineEntry> {
    let mut entries: Vec<LineEntry> = Vec::new();
    for (place, remark) in lines {
        if let Some(entry) = entries.last_mut()
            && (&entry.file, &entry.remark) == (&place.file, &remark)
            && let Some((_, last)) = &mut entry.lines
            && last.checked_add(1) == Some(place.line)
        {
            *last = place.line;
            continue;
        }
        entries.push(LineEntry {
            file: place.file.clone(),
            lines: Some((place.line, place.line)),
            remark,
        });
    }
    entries
}

fn remark(line: &ChangedLine) -> String {
    let mut parts = Vec::new();
    match line.kind {
        LineKind::Deletion => parts.push("beside deleted lines".to_owned()),
        LineKind::Definition => parts.push("a definition, watched where it is used".to_owned()),
        _ => {}
    }
    if line.runs > 0 {
        let all = counted(line.watched_runs, "run");
        parts.push(format!("in {} of {all}", line.runs));
    }
    parts.join("; ")
}

/// The lists that have entries, with what the runs say least about first.
pub(super) fn lists(lines: &ChangedLines) -> Vec<LineList> {
    let in_state = |state| {
        entries(
            lines
                .in_state(state)
                .map(|line| (&line.place, remark(line))),
        )
    };
    let without_code = entries(
        lines
            .without_code
            .iter()
            .map(|place| (place, String::new())),
    );
    let uncompiled = lines.uncompiled_files.iter().map(|file| LineEntry {
        file: file.clone(),
        lines: None,
        remark: String::new(),
    });
    let all = [
        ("never ran", "unknown", in_state(LineState::NeverRan)),
        ("not watched", "unknown", in_state(LineState::NotWatched)),
        ("without code", "known", without_code),
        ("not compiled", "known", uncompiled.collect()),
        ("ran", "valid", in_state(LineState::Ran)),
    ];
    let filled = all.into_iter().filter(|(.., entries)| !entries.is_empty());
    Vec::from_iter(filled.map(|(heading, tone, entries)| LineList {
        heading,
        tone,
        entries,
    }))
}

/// Whether the runs have missed a part of the change that could affect the programs.
pub(super) fn has_gap(lines: &ChangedLines) -> bool {
    let missed = lines.count(LineState::NeverRan) + lines.count(LineState::NotWatched);
    missed > 0 || lines.apart.without_code > 0 || has_only_unwatchable(lines)
}

/// Whether the runs are known to say nothing about a change of the programs' source. That is also so if the change
/// has only lines without code, such as those of a function that the linker has dropped.
pub(super) fn is_untested(lines: &ChangedLines) -> bool {
    lines.has_none_run() || (lines.lines.is_empty() && lines.apart.without_code > 0)
}

/// Whether the change could affect the programs, and no run was seen to reach any of it.
pub(super) fn is_unseen(lines: &ChangedLines) -> bool {
    has_gap(lines) && lines.count(LineState::Ran) == 0
}

/// Whether the change is more than comments, tests and documents, and yet no line stands for it.
fn has_only_unwatchable(lines: &ChangedLines) -> bool {
    let apart = lines.apart;
    lines.lines.is_empty() && [apart.without_code, apart.deleted, apart.uncompiled] != [0; 3]
}

/// How much of the change ran, such as `0 of 12 changed lines ran`.
pub fn clause(lines: &ChangedLines) -> String {
    let [ran, never_ran, unwatched] = [LineState::Ran, LineState::NeverRan, LineState::NotWatched]
        .map(|state| lines.count(state) as u64);
    let were = |count: u64| if count == 1 { "was" } else { "were" };
    let all = counted(ran + never_ran + unwatched, "changed line");
    let mut clause = match (ran + never_ran, unwatched) {
        (0, 0) if has_only_unwatchable(lines) => {
            return "no changed line has code that could be watched".to_owned();
        }
        (0, 0) if lines.files.is_empty() => return "no file is changed".to_owned(),
        (0, 0) => return "only comments, tests or documents are changed".to_owned(),
        (0, _) => format!("{all} {} not watched", were(unwatched)),
        (_, 0) if ran > 0 && never_ran > 0 => format!("only {ran} of {all} ran"),
        (_, 0) => format!("{ran} of {all} ran"),
        _ => format!(
            "{ran} of {all} ran, {unwatched} {} not watched",
            were(unwatched)
        ),
    };
    if lines.apart.without_code > 0 {
        let count = counted(lines.apart.without_code as u64, "line");
        clause += &format!(", and {count} without code could not be watched");
    }
    clause
}

/// The counts of the lines without a probe, and the reasons why lines were not watched.
pub(super) fn notes(lines: &ChangedLines) -> Vec<String> {
    let apart = lines.apart;
    let counts = [
        (apart.without_code, "without code"),
        (apart.deleted, "of deleted declarations"),
        (apart.uncompiled, "not compiled"),
        (apart.comments, "of comments, layout or imports"),
        (apart.tests, "of tests"),
        (apart.documents, "of documents"),
    ];
    let counts = counts.iter().filter(|(count, _)| *count > 0);
    let counts = counts.map(|(count, kind)| format!("{} {kind}", counted(*count as u64, "line")));
    let counts = Vec::from_iter(counts).join("; ");
    let counts = (!counts.is_empty()).then(|| format!("counted apart: {counts}"));
    // One run may have had a problem with lines that other runs did watch.
    let has_unwatched = lines.count(LineState::NotWatched) > 0;
    let problems = lines.problems.iter().filter(|_| has_unwatched);
    let problems = problems.map(|problem| format!("not watched: {problem}"));
    counts.into_iter().chain(problems).collect()
}

/// The first entries of a list, and then the number of the others.
fn shortened(list: &LineList, most: usize) -> impl Iterator<Item = String> {
    let shown = list.entries.iter().take(most).map(LineEntry::with_remark);
    let more = list.entries.len().saturating_sub(most);
    shown.chain((more > 0).then(|| format!("and {more} more")))
}

/// The lists for a terminal. The lines that never ran come last, where they stay on the screen.
pub fn terminal(lines: &ChangedLines) -> Vec<String> {
    let mut text = Vec::new();
    for list in lists(lines).iter().rev() {
        let headings = [list.heading].into_iter().chain(std::iter::repeat(""));
        for (heading, entry) in headings.zip(shortened(list, LISTED_IN_TERMINAL)) {
            text.push(format!("{heading:HEADING_CHARS$} {}", one_line(&entry)));
        }
    }
    text.extend(notes(lines).iter().map(|note| one_line(note)));
    text
}

pub(super) fn markdown(lines: &ChangedLines) -> String {
    let mut text = "\n### Changed lines\n\n".to_owned();
    for list in lists(lines) {
        text += &format!("- **{}**\n", list.heading);
        for entry in shortened(&list, LISTED_IN_MARKDOWN) {
            text += &format!("  - {}\n", escaped(&entry));
        }
    }
    for note in notes(lines) {
        text += &format!("- {}\n", escaped(&note));
    }
    text
}

/// Workflow commands: a warning if the runs have missed a part of the change, and a notice at lines that never ran.
pub(super) fn annotations(lines: &ChangedLines) -> Vec<String> {
    let warning =
        has_gap(lines).then(|| format!("::warning title=changed lines::{}", clause(lines)));
    let never_ran = lines.in_state(LineState::NeverRan);
    let never_ran = entries(never_ran.map(|line| (&line.place, String::new())));
    let notices = never_ran.iter().take(ANNOTATED).filter_map(|entry| {
        let (first, last) = entry.lines?;
        let file = one_line(&entry.file).replace('%', "%25");
        let file = file.replace(':', "%3A").replace(',', "%2C");
        Some(format!(
            "::notice file={file},line={first},endLine={last},title=never ran::No run reached this part of the change."
        ))
    });
    warning.into_iter().chain(notices).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One line for each letter: `r` ran, `n` never ran, and `u` was not watched.
    fn lines(file: &str, states: &str) -> ChangedLines {
        let mut lines = ChangedLines::default();
        lines.files.push(file.to_owned());
        for (number, state) in (1..).zip(states.chars()) {
            let mut line = ChangedLine::new(SourceLine::new(file, number), LineKind::Code);
            line.watched_runs = if state == 'u' { 0 } else { 4 };
            line.runs = u64::from(state == 'r');
            lines.lines.push(line);
        }
        lines
    }

    #[test]
    fn no_part_of_a_change_is_missing_from_the_clause() {
        for (states, without_code, expected, is_gap) in [
            ("rr", 0, "2 of 2 changed lines ran", false),
            ("nn", 0, "0 of 2 changed lines ran", true),
            (
                "rnu",
                0,
                "1 of 3 changed lines ran, 1 was not watched",
                true,
            ),
            ("uu", 0, "2 changed lines were not watched", true),
            (
                "r",
                2,
                "1 of 1 changed line ran, and 2 lines without code could not be watched",
                true,
            ),
            (
                "",
                1,
                "no changed line has code that could be watched",
                true,
            ),
            (
                "",
                0,
                "only comments, tests or documents are changed",
                false,
            ),
        ] {
            let mut lines = lines("a.c", states);
            lines.apart.without_code = without_code;
            assert_eq!(
                (clause(&lines).as_str(), has_gap(&lines)),
                (expected, is_gap)
            );
        }
    }

    #[test]
    fn a_change_is_untested_if_no_line_ran_or_none_has_code() {
        for (states, without_code, expected) in [
            ("nu", 0, true),
            ("", 1, true),
            ("rn", 1, false),
            ("u", 0, false),
            ("", 0, false),
        ] {
            let mut lines = lines("a.c", states);
            lines.apart.without_code = without_code;
            assert_eq!(is_untested(&lines), expected, "{states:?}");
        }
    }

    #[test]
    fn neighbouring_lines_share_an_entry_and_a_problem_shows_only_with_unwatched_lines() {
        let mut lines = lines("a.c", "rnnrn");
        lines.add_problem("no BPF");
        let expected = [
            "ran           a.c:1  in 1 of 4 runs",
            "              a.c:4  in 1 of 4 runs",
            "never ran     a.c:2-3",
            "              a.c:5",
        ];
        assert_eq!(terminal(&lines), expected);
        lines.lines[4].watched_runs = 0;
        assert_eq!(terminal(&lines).pop().unwrap(), "not watched: no BPF");
    }

    #[test]
    fn the_name_of_a_file_stays_text() {
        let lines = lines("<b>\n::error::a,b.c", "n");
        assert!(!markdown(&lines).contains("<b>"));
        for line in terminal(&lines).iter().chain(&annotations(&lines)) {
            assert!(!line.contains('\n'), "{line}");
        }
        assert!(annotations(&lines)[1].contains("%3A%3Aerror%3A%3Aa%2Cb.c,line=1,"));
    }
}
