//! Whether a starved machine, and not the system, explains that a bound was exceeded.

use std::collections::BTreeMap;

use harness_core::verdict::{CheckInput, Witness};

use super::{CUT_OFF_LEADER, MS, NO_WRITE, ServiceBounds, length_ns, majority::Majorities};
use crate::{
    processor::{ProcessorWaits, WaitedTime},
    words::seconds,
};

/// A read of a few files that takes this long shows a starved machine.
const STARVED_NS: u64 = 2_000 * MS;
/// An election, finding its winner and a write can each be delayed.
const DELAYED_STEPS: u64 = 3;

/// How long the nodes that the witness is about waited for a processor, if the run measured that.
pub(super) fn waited(
    majorities: &Majorities<'_>,
    waits: &ProcessorWaits,
    witness: &Witness,
) -> Option<WaitedTime> {
    let (from_ns, until_ns) = (witness.start_ns, witness.end_ns);
    match &*witness.kind {
        NO_WRITE => waits.of_majority(&majorities.healthy(from_ns, until_ns), from_ns, until_ns),
        CUT_OFF_LEADER => waits.of_node(witness.nodes.first()?, from_ns, until_ns),
        _ => waits.of_request(None, from_ns, until_ns),
    }
}

/// The part of the witness's time in which its nodes had the processor.
pub(super) fn counted_ns(
    majorities: &Majorities<'_>,
    waits: &ProcessorWaits,
    witness: &Witness,
) -> u64 {
    waited(majorities, waits, witness).map_or(length_ns(witness), WaitedTime::counted_ns)
}

/// The longest delay that the run itself met on most nodes during the witness. A fault on a minority cannot raise it.
fn own_delay_ns(input: &CheckInput<'_>, witness: &Witness) -> u64 {
    let mut longest = BTreeMap::new();
    for read in crate::raft::decode(input).unwrap_or_default().0 {
        let known_ns = longest.entry(read.node).or_insert(0);
        if read.start_ns <= witness.end_ns && witness.start_ns <= read.end_ns {
            *known_ns = read.end_ns.saturating_sub(read.start_ns).max(*known_ns);
        }
    }
    let mut delays = Vec::from_iter(longest.into_values());
    delays.sort_unstable();
    delays
        .into_iter()
        .rev()
        .nth(input.meta.nodes.len() / 2)
        .unwrap_or(0)
}

/// The run's own reads of raft's files, if they were slow enough to explain the witness. They also show a slow disk.
pub(super) fn slow_reads(
    bounds: &ServiceBounds,
    input: &CheckInput<'_>,
    witness: &Witness,
) -> Option<String> {
    let delay_ns = own_delay_ns(input, witness);
    let rest_ms = length_ns(witness).saturating_sub(delay_ns.saturating_mul(DELAYED_STEPS)) / MS;
    let is_explained = match &*witness.kind {
        NO_WRITE => rest_ms <= bounds.no_write_ms,
        CUT_OFF_LEADER => rest_ms <= bounds.cut_off_leader_ms,
        _ => true,
    };
    let delay = seconds(delay_ns);
    (delay_ns >= STARVED_NS && is_explained)
        .then(|| format!("reading a few files took {delay} on most nodes"))
}
