//! The faults of a run as entries name them: by their kinds and their times.

use harness_core::{fault::FaultRecord, history::Operation};
use harness_report::number::NS_PER_S;

use super::{
    alternatives::{Alternatives, accepts},
    symptom::{Span, end_ns},
};

/// A write that was under way or not yet replicated when a fault began can be this much older than the fault.
pub(super) const UNDER_WAY_NS: u64 = 2 * NS_PER_S;
/// A product may go on reverting a failed operation for this long after it has answered. A fault in that time still
/// counts as one during the operation.
const REVERT_NS: u64 = 3 * NS_PER_S;
const ANY_FAULT: &str = "any";

pub(super) fn is_kind(name: &str) -> bool {
    name == ANY_FAULT || harness_nemesis::faults::named(name).is_some()
}

/// Whether the fault was observed, and is of one of these kinds.
pub(super) fn has_taken_effect(fault: &FaultRecord, kinds: &Option<Alternatives>) -> bool {
    fault.observed_ns.is_some() && accepts(kinds, |kind| kind == ANY_FAULT || kind == fault.kind)
}

/// When the fault was due, or else asked for. Its observation can come much later than its effect.
pub(super) fn began_ns(fault: &FaultRecord) -> u64 {
    let due_ns = fault.triggered.as_ref().map(|trigger| trigger.due_ns);
    due_ns.or(fault.asked_ns).unwrap_or(fault.intended_ns)
}

pub(super) fn was_active_during(fault: &FaultRecord, operation: &Operation) -> bool {
    let began_in_time = began_ns(fault) <= end_ns(operation).saturating_add(REVERT_NS);
    let was_healed_before = fault.healed_ns.is_some_and(|ns| ns < operation.invoked_ns);
    began_in_time && !was_healed_before
}

pub(super) fn began_or_ended_in(fault: &FaultRecord, span: &Span) -> bool {
    let ended_ns = fault.heal_asked_ns.or(fault.healed_ns).unwrap_or(u64::MAX);
    span.contains(&began_ns(fault)) || span.contains(&ended_ns)
}
