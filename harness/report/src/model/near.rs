//! Selects the operations that are shown individually: unbinned in plots, or with a table row and an anchor.
//!
//! An operation is near a witness if it is drawn with it, or is among the [`EACH_SIDE`] operations invoked
//! before or after the start or end of one of its operations. Earlier witnesses take priority up to
//! [`LIMIT`].

use std::collections::{BTreeMap, HashSet};

use harness_core::{
    history::{History, Operation, Outcome},
    verdict::VerdictFile,
};

use super::{
    ReportInput, check::CheckView, finding::Finding, membership::standing::ChangeView,
    operation::position_of, tally::latency_ns,
};
use crate::{number, text};

/// Operations on each side of a moment.
pub const EACH_SIDE: usize = 40;
/// Maximum number of operations that stay unbinned because they are near a witness.
pub const LIMIT: usize = 4_000;

/// Positions in [`History::operations`].
#[derive(Clone, Debug, Default)]
pub struct Near(HashSet<usize>);

impl Near {
    pub(super) fn new(history: &History, verdict: &VerdictFile, checks: &[CheckView]) -> Self {
        let mut positions: HashSet<usize> = checks
            .iter()
            .flat_map(|check| &check.witnesses)
            .flat_map(|witness| &witness.operations)
            .filter_map(|shown| position_of(history, shown.index))
            .collect();
        let operations = &history.operations;
        let witnesses = verdict.results.iter().flat_map(|result| &result.witnesses);
        for index in witnesses.flat_map(|witness| &witness.operations) {
            let Some(position) = position_of(history, *index) else {
                continue;
            };
            let ended = operations[position]
                .completed_ns
                .map(|end| operations.partition_point(|operation| operation.invoked_ns <= end));
            for centre in [Some(position), ended].into_iter().flatten() {
                let first = centre.saturating_sub(EACH_SIDE);
                let last = (centre + EACH_SIDE).min(operations.len());
                if positions.len() + (last - first) <= LIMIT {
                    positions.extend(first..last);
                }
            }
            positions.insert(position);
        }
        Self(positions)
    }

    /// Whether the operation at that position is near a witness.
    pub fn contains(&self, position: usize) -> bool {
        self.0.contains(&position)
    }
}

/// Rows of the list of operations, at most.
pub const LISTED_LIMIT: usize = 400;

/// Joins and removes that are listed beside those of witnesses.
pub const CHANGES_LISTED: usize = 200;

/// Slowest operations that are listed.
const SLOWEST: usize = 5;

/// `info` operations that are listed beside those of witnesses.
const INFO_LISTED: usize = 20;

/// An operation with its own row; its anchor is `op-<index>`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OperationRow {
    pub index: u64,
    pub process: String,
    /// The node that the process works on.
    pub node: String,
    pub f: String,
    /// Its arguments.
    pub input: String,
    pub outcome: Outcome,
    /// Its result, or why it is not ok.
    pub result: String,
    /// When it was invoked.
    pub invoked: String,
    /// When it ended; for an `info`, when we stopped waiting.
    pub ended: String,
    /// How long it took.
    pub latency: String,
    /// Why it is listed.
    pub reason: &'static str,
}

/// The operations that are listed, by index.
pub(super) fn listed(
    input: &ReportInput<'_>,
    checks: &[CheckView],
    changes: &[ChangeView],
    findings: &[Finding],
) -> Vec<OperationRow> {
    let operations = &input.history.operations;
    let mut positions: BTreeMap<usize, &'static str> = BTreeMap::new();
    let mut add = |position: Option<usize>, reason| {
        if let Some(position) = position
            && positions.len() < LISTED_LIMIT
        {
            positions.entry(position).or_insert(reason);
        }
    };
    for witness in checks.iter().flat_map(|check| &check.witnesses) {
        for shown in witness.operations.iter().filter(|shown| !shown.neighbour) {
            add(position_of(input.history, shown.index), "in a witness");
        }
    }
    let steps = findings.iter().flat_map(|finding| &finding.steps);
    for index in steps.filter_map(|step| step.operation) {
        add(position_of(input.history, index), "a step of an anomaly");
    }
    for witness in checks.iter().flat_map(|check| &check.witnesses) {
        for shown in witness.operations.iter().filter(|shown| shown.neighbour) {
            add(position_of(input.history, shown.index), "near a witness");
        }
    }
    for change in changes.iter().take(CHANGES_LISTED) {
        add(Some(change.position), "a join or a remove");
    }
    let mut slowest: Vec<(u64, usize)> = operations
        .iter()
        .enumerate()
        .filter_map(|(position, operation)| Some((latency_ns(operation)?, position)))
        .collect();
    let kept = SLOWEST.min(slowest.len());
    if kept > 0 {
        slowest.select_nth_unstable_by(kept - 1, |a, b| b.cmp(a));
    }
    for (_, position) in &slowest[..kept] {
        add(Some(*position), "among the slowest");
    }
    let open =
        (0..operations.len()).filter(|position| operations[*position].outcome == Outcome::Info);
    for position in open.take(INFO_LISTED) {
        add(Some(position), "may still take effect");
    }
    positions
        .into_iter()
        .map(|(position, reason)| row(&operations[position], reason))
        .collect()
}

fn row(operation: &Operation, reason: &'static str) -> OperationRow {
    let result = match (&operation.error, operation.outcome) {
        (Some(error), _) => format!("{}: {}", error.kind, error.message),
        (None, _) => text::value(&operation.output, text::VALUE_CHARS),
    };
    OperationRow {
        index: operation.index,
        process: operation.process.to_string(),
        node: text::clip(operation.node.as_deref().unwrap_or_default(), 40),
        f: text::clip(&operation.f, 40),
        input: text::value(&operation.input, text::VALUE_CHARS),
        outcome: operation.outcome,
        result: text::clip(&result, text::VALUE_CHARS),
        invoked: number::instant_fine(operation.invoked_ns),
        ended: match (operation.outcome, operation.completed_ns) {
            (Outcome::Info, Some(end)) => {
                format!("unknown (abandoned at {})", number::instant_fine(end))
            }
            (Outcome::Info, None) => "unknown".to_owned(),
            (_, Some(end)) => number::instant_fine(end),
            (_, None) => "?".to_owned(),
        },
        latency: latency_ns(operation).map_or_else(|| "–".to_owned(), number::duration),
        reason,
    }
}
