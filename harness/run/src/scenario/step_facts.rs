//! Notes what the checker of requests must know about a step, and cannot see in the history.

use harness_core::{
    history::Outcome,
    length,
    meta::record::requests::{RoleRequest, RoleRequestEnd, StepFacts},
};

use super::{
    actions::{PickedNodes, WITHIN},
    outcome::StepRecord,
    script::{ScriptStep, StepAction, StepRequest, substitute},
};

pub(super) fn add(
    facts: &mut StepFacts,
    step: &ScriptStep,
    record: &StepRecord,
    picked: &PickedNodes,
) {
    let (StepAction::Request(request), Some(outcome)) = (&step.action, record.outcome) else {
        return;
    };
    let span_ns = (record.start_ns, record.end_ns);
    if !step.expected.accepts(Outcome::Ok) {
        facts.expected_failures_ns.push(span_ns);
    }
    let (member, role) = match request {
        StepRequest::Assign { member, role } => (member, Some(*role)),
        StepRequest::Transfer { to } => (to, None),
        StepRequest::Settled if outcome == Outcome::Ok => return facts.settled_ns.push(span_ns),
        _ => return,
    };
    let deadline_ns = length::ns(step.within.unwrap_or(WITHIN));
    let end = match outcome {
        Outcome::Ok => RoleRequestEnd::Done,
        _ if record.end_ns - record.start_ns >= deadline_ns => RoleRequestEnd::TimedOut,
        Outcome::Fail => RoleRequestEnd::Refused(record.answer.clone()),
        Outcome::Info => RoleRequestEnd::Failed(record.answer.clone()),
    };
    let member = substitute(member, |name| picked.get(name).cloned());
    let request = RoleRequest::new(&member, role, span_ns, end);
    facts.role_requests.push(request);
}
