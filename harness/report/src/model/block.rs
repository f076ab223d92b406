//! Groups checks into blocks for the page's table and into lines for the short outputs.

use harness_core::verdict::Verdict;
use harness_core::{membership::invariants::InvariantGroup, order::OrderBy};

use super::{
    check::{CheckView, rank},
    membership::statements,
};
use crate::number;

/// A line of the short outputs: one check, or several invariants that are unknown for the same reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckLine {
    /// `linearizable`, or `9 invariants`.
    pub name: String,
    /// The finding, or the reason for unknown.
    pub found: String,
    /// How many checks it stands for.
    pub count: usize,
}

impl CheckLine {
    fn one(check: &CheckView) -> Self {
        Self {
            name: check.name.clone(),
            found: if check.summary.is_empty() {
                check.reason().to_owned()
            } else {
                check.summary.clone()
            },
            count: 1,
        }
    }
}

/// One line per check with this verdict. Invariants that are unknown for the same reason share a line.
pub fn lines(checks: &[CheckView], verdict: Verdict) -> Vec<CheckLine> {
    let of = checks.iter().filter(|check| check.verdict == verdict);
    if verdict != Verdict::Unknown {
        return of.map(CheckLine::one).collect();
    }
    let shared = statements::unjudged(checks)
        .into_iter()
        .map(|(reason, same)| match same.as_slice() {
            [one] => CheckLine::one(one),
            several => CheckLine {
                name: format!("{} invariants", several.len()),
                found: reason,
                count: several.len(),
            },
        });
    shared
        .chain(
            of.filter(|check| check.invariant.is_none())
                .map(CheckLine::one),
        )
        .collect()
}

/// Counts the checks with this verdict (`19 invariants, 4 checkers`); `None` if there are none.
pub fn counted(checks: &[CheckView], verdict: Verdict) -> Option<String> {
    let count = |invariant: bool| {
        let of =
            |check: &&CheckView| check.verdict == verdict && check.invariant.is_some() == invariant;
        checks.iter().filter(of).count() as u64
    };
    let parts: Vec<String> = [(count(true), "invariant"), (count(false), "checker")]
        .into_iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, word)| number::counted(count, word))
        .collect();
    (!parts.is_empty()).then(|| parts.join(", "))
}

/// A group of rows in the table of checkers.
#[derive(Clone, Debug)]
pub struct CheckBlock<'a> {
    /// The group of membership invariants; None for all other checkers.
    pub group: Option<InvariantGroup>,
    /// Those that have a row, the worst first.
    pub rows: Vec<&'a CheckView>,
    /// Invariants that are not applicable: folded.
    pub folded: Vec<&'a CheckView>,
}

impl CheckBlock<'_> {
    /// Its verdicts in numbers: `✗ 1 invalid · ✓ 4 valid`.
    pub fn counts(&self) -> String {
        [
            Verdict::Invalid,
            Verdict::Unknown,
            Verdict::Valid,
            Verdict::NotApplicable,
        ]
        .into_iter()
        .filter_map(|verdict| {
            let all = self.rows.iter().chain(&self.folded);
            let count = all.filter(|check| check.verdict == verdict).count();
            let word = verdict.as_str().replace('-', " ");
            (count > 0).then(|| format!("{} {count} {word}", verdict.glyph()))
        })
        .collect::<Vec<_>>()
        .join(" · ")
    }
}

/// The table's blocks, worst first. Grouping keeps the many invariants from hiding the other checkers.
pub fn blocks(checks: &[CheckView]) -> Vec<CheckBlock<'_>> {
    let mut blocks: Vec<CheckBlock<'_>> = [None]
        .into_iter()
        .chain(InvariantGroup::ALL.map(Some))
        .filter_map(|group| {
            let (folded, rows): (Vec<&CheckView>, Vec<&CheckView>) = checks
                .iter()
                .filter(|check| check.invariant.map(|invariant| invariant.group) == group)
                .partition(|check| group.is_some() && check.verdict == Verdict::NotApplicable);
            (!rows.is_empty() || !folded.is_empty()).then_some(CheckBlock {
                group,
                rows,
                folded,
            })
        })
        .collect();
    blocks.order_by_key(|block| {
        block
            .rows
            .first()
            .map_or(u8::MAX, |check| rank(check.verdict))
    });
    blocks
}
