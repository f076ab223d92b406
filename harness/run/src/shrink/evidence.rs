//! Ranks the faults and operations of a run by how likely they are to matter. A wrong rank costs tries, but
//! does not change what the search accepts.

use std::cmp::Reverse;

use harness_core::{
    fault::FaultRecord,
    history::History,
    meta::{Plan, PlannedFault},
    order::OrderBy,
    verdict::Witness,
};
use harness_nemesis::plan::lanes::recorded::awaited_phase;

/// The planned faults, the most suspect first: those injected before the witness ended, then those on its
/// nodes, then those with a trigger, then the nearest to its start.
pub fn rank_faults<'a>(
    plan: &'a Plan,
    ledger: &[FaultRecord],
    witness: Option<&Witness>,
) -> Vec<&'a PlannedFault> {
    let suspicion = |record: &FaultRecord| {
        let injected_ns = record.observed_ns.or(record.asked_ns)?;
        Some((
            witness.is_none_or(|witness| injected_ns <= witness.end_ns),
            witness.is_some_and(|witness| {
                record.nodes.iter().any(|node| witness.nodes.contains(node))
            }),
            record.triggered.is_some(),
            Reverse(injected_ns.abs_diff(witness.map_or(0, |witness| witness.start_ns))),
        ))
    };
    let mut ranked: Vec<&PlannedFault> = plan.faults.iter().collect();
    ranked.sort_by_cached_key(|fault| {
        let records = ledger
            .iter()
            .filter(|record| record.planned == Some(fault.id));
        Reverse(records.filter_map(suspicion).max())
    });
    ranked
}

/// Sorts kinds of operations: first the one that the most suspect fault waits for, then those of the witness.
pub fn rank_operations(
    kinds: &mut [String],
    suspect: Option<&PlannedFault>,
    history: &History,
    witness: Option<&Witness>,
) {
    let awaited = suspect.and_then(awaited_phase).map(|phase| &phase.f);
    let witnessed: Vec<&str> = history
        .operations
        .iter()
        .filter(|operation| {
            witness.is_some_and(|witness| witness.operations.contains(&operation.index))
        })
        .map(|operation| &*operation.f)
        .collect();
    kinds.order_by_key(|kind| Reverse((Some(kind) == awaited, witnessed.contains(&kind.as_str()))));
}
