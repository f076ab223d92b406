//! The one list of a run's warnings, and its tally over many runs.
//!
//! A warning changes no verdict, but limits what the verdict says. So every output shows it beside the verdict.

use std::collections::BTreeMap;

pub use harness_core::warning::Warning;
use harness_core::{
    order::OrderBy,
    verdict::{Severity, Verdict, VerdictFile},
};

use super::{
    Model,
    check::{self, NoteView},
};
use crate::{number, text};

/// Different warnings of one kind that are listed. The last one counts the rest.
const KIND_LIMIT: usize = 3;
const TEXT_CHARS: usize = 400;

/// An error that decided no verdict counts too.
pub(super) fn is_warning(verdict: Verdict, note: &NoteView) -> bool {
    note.severity == Severity::Warning
        || (note.severity, verdict) == (Severity::Error, Verdict::Valid)
}

fn of_notes(checker: &str, verdict: Verdict, notes: &[NoteView]) -> Vec<Warning> {
    let warning = |note: &NoteView| {
        let mut warning = Warning::new(&note.kind, text::clip(&note.text, TEXT_CHARS));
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
    let of_history = remarks.map(|remark| Warning::new("history", text::clip(remark, TEXT_CHARS)));
    condensed(noted.chain(of_history))
}

/// Sorts by kind, and drops repetitions.
fn condensed(all: impl Iterator<Item = Warning>) -> Vec<Warning> {
    let mut by_kind: BTreeMap<String, Vec<Warning>> = BTreeMap::new();
    for warning in all {
        let same = by_kind.entry(warning.kind.clone()).or_default();
        if same.iter().all(|other| other.text != warning.text) {
            same.push(warning);
        }
    }
    for same in by_kind.values_mut() {
        if let more @ 1.. = same.len().saturating_sub(KIND_LIMIT) {
            same.truncate(KIND_LIMIT);
            same[KIND_LIMIT - 1].text += &format!(" (and {more} more of this kind)");
        }
    }
    by_kind.into_values().flatten().collect()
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
