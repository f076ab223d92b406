//! The one list of a run's warnings, and its tally over many runs.
//!
//! A warning changes no verdict, but limits what the verdict says. So every output shows it beside the verdict.

use std::collections::BTreeMap;

pub use harness_core::warning::Warning;
use harness_core::{
    order::OrderBy,
    text::{abridge, without_colours},
    verdict::{Severity, Verdict, VerdictFile},
};

use super::{
    Model,
    check::{self, NoteView},
};
use crate::number;

/// Different warnings of one kind that are listed. The last one counts the rest.
const KIND_LIMIT: usize = 3;
/// Names by which like warnings differ that are listed.
const NAME_LIMIT: usize = 8;
const TEXT_CHARS: usize = 400;

/// An error that decided no verdict counts too.
pub(super) fn is_warning(verdict: Verdict, note: &NoteView) -> bool {
    note.severity == Severity::Warning
        || (note.severity, verdict) == (Severity::Error, Verdict::Valid)
}

fn shortened(text: &str) -> String {
    abridge(&without_colours(text), TEXT_CHARS)
}

fn of_notes(checker: &str, verdict: Verdict, notes: &[NoteView]) -> Vec<Warning> {
    let warning = |note: &NoteView| {
        let mut warning = Warning::new(&note.kind, shortened(&note.text));
        warning.checker = Some(checker.to_owned());
        warning
    };
    let notes = notes.iter().filter(|note| is_warning(verdict, note));
    notes.map(warning).collect()
}

/// The warnings of the checkers, for callers that have not loaded the history.
pub fn of_verdict(verdict: &VerdictFile) -> Vec<Warning> {
    let mut results = Vec::from_iter(&verdict.results);
    results.order_by_key(|result| check::rank(result.verdict));
    let results = results.into_iter();
    condensed(
        results.flat_map(|result| of_notes(&result.checker, result.verdict, &check::notes(result))),
    )
}

pub(super) fn of_model(model: &Model) -> Vec<Warning> {
    let checks = model.checks.iter();
    let noted = checks.flat_map(|check| of_notes(&check.name, check.verdict, &check.notes));
    let remarks = model.rest.remarks.iter();
    let of_history = remarks.map(|remark| Warning::new("history", shortened(remark)));
    condensed(noted.chain(of_history))
}

/// Sorts by kind, drops repetitions, and shows warnings that are alike as one.
fn condensed(all: impl Iterator<Item = Warning>) -> Vec<Warning> {
    let mut by_kind: BTreeMap<String, Vec<LikeWarnings>> = BTreeMap::new();
    for warning in all {
        let groups = by_kind.entry(warning.kind.clone()).or_default();
        match groups.iter_mut().find(|group| group.is_like(&warning.text)) {
            Some(group) => group.add(warning.text),
            None => groups.push(LikeWarnings {
                first: warning,
                others: Vec::new(),
            }),
        }
    }
    let mut shown = Vec::new();
    for groups in by_kind.into_values() {
        let left_out = groups.iter().skip(KIND_LIMIT);
        let more: usize = left_out.map(|group| 1 + group.others.len()).sum();
        shown.extend(
            groups
                .into_iter()
                .take(KIND_LIMIT)
                .map(LikeWarnings::merged),
        );
        if let Some(last) = shown.last_mut().filter(|_| more > 0) {
            last.text += &format!(" (and {more} more of this kind)");
        }
    }
    shown
}

/// Warnings of one kind that differ only in words with digits, such as nodes, addresses and times.
struct LikeWarnings {
    first: Warning,
    others: Vec<String>,
}

/// The words of a text before its first gap, with `None` for each that has a digit, and whether it has a gap.
fn fixed_words(text: &str) -> (Vec<Option<&str>>, bool) {
    let words = text.split(' ').take_while(|word| !word.contains('…'));
    let has_digit = |word: &str| word.contains(|letter: char| letter.is_ascii_digit());
    let masked = words.map(|word| (!has_digit(word)).then_some(word));
    (masked.collect(), text.contains('…'))
}

impl LikeWarnings {
    /// Long texts are cut at different words, so they are compared up to the first cut, and by their last word.
    fn is_like(&self, text: &str) -> bool {
        let ((own, is_own_cut), (other, is_cut)) =
            (fixed_words(&self.first.text), fixed_words(text));
        if !(is_own_cut && is_cut) {
            return is_own_cut == is_cut && own == other;
        }
        let ending = |text| fixed_words(str::rsplit(text, ' ').next().unwrap_or_default()).0;
        (own.starts_with(&other) || other.starts_with(&own))
            && ending(&self.first.text) == ending(text)
    }

    fn add(&mut self, text: String) {
        if text != self.first.text && !self.others.contains(&text) {
            self.others.push(text);
        }
    }

    /// The first warning, with the number of the others and the names by which they differ from it.
    fn merged(self) -> Warning {
        let Self { mut first, others } = self;
        if others.is_empty() {
            return first;
        }
        let mut names: Vec<&str> = Vec::new();
        for other in &others {
            let pairs = other.split(' ').zip(first.text.split(' '));
            let differing = pairs.filter(|(word, own)| word != own);
            let mut bare =
                differing.map(|(word, _)| word.trim_matches(|it: char| !it.is_alphanumeric()));
            let name = bare.find(|word| word.starts_with(char::is_alphabetic));
            names.extend(name.filter(|name| !names.contains(name)));
        }
        let names = match names.len() {
            1..=NAME_LIMIT => format!(": {}", names.join(", ")),
            _ => String::new(),
        };
        first.text += &format!(" (and {} more like it{names})", others.len());
        first
    }
}

/// `2 warnings`, if there are any.
pub fn counted(warnings: &[Warning]) -> Option<String> {
    (!warnings.is_empty()).then(|| number::counted(warnings.len() as u64, "warning"))
}

/// One line for each kind of warning in these named runs: `warning stale in 3 runs, first in seed 0x7: …`.
pub fn tally(runs: impl IntoIterator<Item = (String, impl AsRef<[Warning]>)>) -> Vec<String> {
    let mut by_kind: BTreeMap<String, (u64, String)> = BTreeMap::new();
    for (name, warnings) in runs {
        for same in warnings
            .as_ref()
            .chunk_by(|one, next| one.kind == next.kind)
        {
            let first = || (0, format!("{name}: {}", same[0].text));
            by_kind.entry(same[0].kind.clone()).or_insert_with(first).0 += 1;
        }
    }
    let lines = by_kind
        .into_iter()
        .map(|(kind, (count, first))| match count {
            1 => format!("warning {kind} in {first}"),
            _ => format!("warning {kind} in {count} runs, first in {first}"),
        });
    lines.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(all: &[String]) -> Vec<String> {
        let warnings = all
            .iter()
            .map(|text| Warning::new("not-healed", shortened(text)));
        Vec::from_iter(condensed(warnings).into_iter().map(|it| it.text))
    }

    #[test]
    fn like_warnings_are_one_and_another_cause_stays_apart() {
        let failed = |number: u8, why| format!("fault {number} (kill n{number}): no start: {why}");
        let all = [
            failed(1, "no leader"),
            failed(2, "no leader"),
            failed(2, "no leader"),
            failed(3, "disk full"),
            failed(10, "no leader"),
        ];
        let first = failed(1, "no leader (and 2 more like it: n2, n10)");
        assert_eq!(texts(&all), [first, failed(3, "disk full")]);
    }

    #[test]
    fn a_long_warning_keeps_its_end_and_whole_words() {
        let long = |node, why| format!("{node} logged: {}{why}", "retrying ".repeat(80));
        let shown = texts(&[
            long("n1", "locked"),
            long("n10", "locked"),
            long("n3", "full"),
        ]);
        assert_eq!(shown.len(), 2, "{shown:?}");
        assert!(shown[0].contains("retrying … retrying"), "{shown:?}");
        assert!(
            shown[0].ends_with("locked (and 1 more like it: n10)"),
            "{shown:?}"
        );
        assert!(shown[1].ends_with("retrying full"), "{shown:?}");
    }
}
