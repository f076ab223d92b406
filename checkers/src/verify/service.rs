//! Verifies the witnesses of `service` by measuring each figure again. Which nodes were a majority is not verified.

use harness_core::{
    history::{Operation, Outcome},
    meta::observed::Observed,
    operation::OperationKinds,
    verdict::{CheckInput, Witness},
};
use serde_json::Value;

use super::Verification;
use crate::{
    descriptor::parse_options,
    service::{CUT_OFF_LEADER, MS, NO_WRITE, ServiceBounds},
    words::end_ns,
};

pub(crate) fn witness(options: &Value, input: &CheckInput<'_>, witness: &Witness) -> Verification {
    let bounds: ServiceBounds = parse_options(options).unwrap_or_default();
    let length_ms = witness.end_ns.saturating_sub(witness.start_ns) / MS;
    let is_proved = match witness.kind.as_str() {
        NO_WRITE => length_ms > bounds.no_write_ms && !has_commit_within(input, witness),
        CUT_OFF_LEADER => {
            length_ms > bounds.cut_off_leader_ms && ends_with_answer_during_cut(input, witness)
        }
        _ => leader_changes_within(input, witness) > bounds.leader_changes,
    };
    Verification::of(is_proved, "the run does not exceed the bound in this time")
}

fn answered<'a>(input: &CheckInput<'a>) -> impl Iterator<Item = &'a Operation> + use<'a> {
    let operations = input.history.operations.iter();
    operations.filter(|operation| operation.outcome == Outcome::Ok)
}

fn has_commit_within(input: &CheckInput<'_>, witness: &Witness) -> bool {
    let kinds = OperationKinds::of(input.meta);
    let within = witness.start_ns + 1..witness.end_ns;
    answered(input).any(|write| within.contains(&end_ns(write)) && kinds.needs_commit(write))
}

/// Whether the witness begins with a fault, and ends with a request that was answered although the fault still lasted.
fn ends_with_answer_during_cut(input: &CheckInput<'_>, witness: &Witness) -> bool {
    let is_cut = input.faults.iter().any(|cut| {
        cut.observed_ns == Some(witness.start_ns) && cut.heal_asked_ns > Some(witness.end_ns)
    });
    is_cut && answered(input).any(|request| request.invoked_ns == witness.end_ns)
}

fn leader_changes_within(input: &CheckInput<'_>, witness: &Witness) -> usize {
    let within = witness.start_ns..=witness.end_ns;
    let mut named = Observed::of_run(input.meta).leaders;
    named.retain(|(_, leader)| leader.is_some());
    named.dedup_by(|(_, later), (_, earlier)| later == earlier);
    let changes = named.iter().skip(1);
    changes.filter(|(at_ns, _)| within.contains(at_ns)).count()
}
