//! The field `loses` under `needs`: which data a defect can lose, by the time at which that data existed.

use harness_checkers::final_reads;
use harness_core::{
    fault::FaultRecord,
    history::{Operation, Outcome},
    operation::OperationKinds,
    signature::DATA_GONE,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    alternatives::{Alternatives, items},
    faults::{UNDER_WAY_NS, began_ns, has_taken_effect},
    needed_operation::length_ns,
    symptom::WitnessedSymptom,
};

/// The operation that returns all data of a set, a counter or a register.
const READ: &str = "read";
const STREAM: &str = "stream";
const SEND: &str = "send";
const LOST: &str = "lost";

/// The limits apply to the lost writes that a witness names, which are the first and the last of one loss, and to the last
/// read that still had the data. A final read does not count, since a member may keep what another has lost.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
#[schemars(title = "Loss")]
pub(super) struct LossLimits {
    /// The data was written after a fault of this kind began, or at most 2 s before. It can be a list of kinds, or `any`.
    since: Option<Alternatives>,
    /// The data was written, and last read, before a fault of this kind was healed. It can be a list of kinds, or `any`.
    until: Option<Alternatives>,
    /// The data was at most this old when the fault of `until` began.
    max_age: Option<String>,
    /// How long after the heal of that fault the data may still be written or read. The default is `2s`.
    grace: Option<String>,
    /// If true, the final read of another member still has the data.
    kept_elsewhere: bool,
}

impl LossLimits {
    /// Fails with the first problem, which ends with its remedy.
    pub fn check(&self) -> Result<(), String> {
        if self.until.is_none() && (self.since.is_none() || self.lengths().next().is_some()) {
            let text = "loses needs since or until, and max-age and grace need until; write until: power-cut";
            return Err(text.to_owned());
        }
        Ok(())
    }

    pub fn lengths(&self) -> impl Iterator<Item = &String> {
        self.max_age.iter().chain(&self.grace)
    }

    pub fn fault_kinds(&self) -> impl Iterator<Item = &str> {
        items(&self.since).chain(items(&self.until))
    }

    /// A witness without times may be about any data, so no limit covers it.
    pub fn cover(&self, symptom: WitnessedSymptom<'_>) -> bool {
        let faults = &symptom.run.faults;
        let is_covered = |at_ns: u64| self.is_since(faults, at_ns) && self.is_until(faults, at_ns);
        let has_kept_it = |read| has_seen_data(symptom, read) && is_final(symptom, read);
        symptom.witness.has_times()
            && times_of_data_ns(symptom).into_iter().all(is_covered)
            && (!self.kept_elsewhere || symptom.operations().any(has_kept_it))
    }

    fn is_since(&self, faults: &[FaultRecord], at_ns: u64) -> bool {
        let is_earlier = |fault: &FaultRecord| {
            has_taken_effect(fault, &self.since)
                && began_ns(fault) <= at_ns.saturating_add(UNDER_WAY_NS)
        };
        self.since.is_none() || faults.iter().any(is_earlier)
    }

    fn is_until(&self, faults: &[FaultRecord], at_ns: u64) -> bool {
        let max_age_ns = self.max_age.as_deref().and_then(length_ns);
        let grace_ns = self.grace.as_deref().and_then(length_ns);
        let is_later = |fault: &FaultRecord| {
            let first_ns = began_ns(fault).saturating_sub(max_age_ns.unwrap_or(u64::MAX));
            let healed_ns = fault.healed_ns.unwrap_or(u64::MAX);
            let last_ns = healed_ns.saturating_add(grace_ns.unwrap_or(UNDER_WAY_NS));
            has_taken_effect(fault, &self.until) && (first_ns..=last_ns).contains(&at_ns)
        };
        self.until.is_none() || faults.iter().any(is_later)
    }
}

/// Whether the operation is a read that had the lost data. The read that lacks it is the culprit.
fn has_seen_data(symptom: WitnessedSymptom<'_>, operation: &Operation) -> bool {
    *operation.f == *READ && operation.outcome == Outcome::Ok && !symptom.blames(operation)
}

fn is_final(symptom: WitnessedSymptom<'_>, operation: &Operation) -> bool {
    let phase = symptom.run.meta.phase(final_reads::PHASE);
    phase.is_some_and(|phase| operation.invoked_ns >= phase.start_ns.unsigned_abs())
}

/// The times at which the lost data was written or read.
fn times_of_data_ns(symptom: WitnessedSymptom<'_>) -> Vec<u64> {
    let witness = symptom.witness;
    let kinds = OperationKinds::of(&symptom.run.meta);
    let mut times_ns = vec![witness.start_ns];
    for operation in symptom.operations() {
        let is_first = witness.operations.first() == Some(&operation.index);
        let is_lost_write = kinds.writes(operation) && !symptom.blames(operation);
        if is_lost_write || (has_seen_data(symptom, operation) && !is_final(symptom, operation)) {
            times_ns.push(operation.invoked_ns);
        } else if is_first && kinds.writes(operation) {
            // A witness that blames the first lost write ends with the last one.
            times_ns.push(witness.end_ns);
        }
    }
    times_ns.extend(unnamed_end_of_loss(symptom, &kinds).map(|write| write.invoked_ns));
    times_ns
}

/// Two kinds of witnesses name only one end of their loss. If the data is gone, it is gone from the first write on.
/// If a reader of a stream waits in vain for an entry, it lacks all later entries too.
fn unnamed_end_of_loss<'a>(
    symptom: WitnessedSymptom<'a>,
    kinds: &OperationKinds,
) -> Option<&'a Operation> {
    let all = symptom.run.history.operations.iter();
    let mut acknowledged = all.filter(|operation| operation.outcome == Outcome::Ok);
    match (symptom.checker, symptom.witness.kind.as_str()) {
        (_, DATA_GONE) => acknowledged.find(|operation| kinds.writes(operation)),
        (STREAM, LOST) => acknowledged.rfind(|operation| *operation.f == *SEND),
        _ => None,
    }
}
