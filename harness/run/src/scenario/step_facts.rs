//! Notes what the checker of requests must know about a step, and cannot see in the history.

use harness_core::{
    history::Outcome,
    length,
    meta::record::requests::{FailedAssertion, RoleRequest, RoleRequestEnd, StepFacts},
};
use harness_workloads::check::{answer::outcome_words, asker::Reply};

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
    let Some(outcome) = record.outcome else {
        return;
    };
    let span_ns = (record.start_ns, record.end_ns);
    let is_sent = matches!(step.action, StepAction::Request(_) | StepAction::Shell(_));
    if is_sent && !step.expected.accepts(Outcome::Ok) {
        facts.expected_failures_ns.push(span_ns);
    }
    let StepAction::Request(request) = &step.action else {
        return;
    };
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

/// `None` if the step is not from the check's file, as those that prepare the cluster.
pub(super) fn failed_assertion(
    check: &str,
    step: &ScriptStep,
    record: &StepRecord,
    reply: Option<&Reply>,
) -> Option<FailedAssertion> {
    let pattern = step
        .matches
        .as_ref()
        .map(|it| format!(" that matches {it}"));
    let mut failed = FailedAssertion {
        check: check.to_owned(),
        place: step.place_in_check.clone()?,
        request: step.text.clone(),
        node: None,
        expected: format!(
            "{}{}",
            outcome_words(step.expected),
            pattern.unwrap_or_default()
        ),
        actual: format!("{} ({:?})", record.outcome?.as_str(), record.answer),
        start_ns: record.start_ns,
        end_ns: record.end_ns,
    };
    if let Some(Reply {
        node,
        request,
        difference: Some(difference),
        ..
    }) = reply.cloned()
    {
        (failed.request, failed.node) = (request, Some(node));
        (failed.expected, failed.actual) = (difference.expected, difference.actual);
    }
    Some(failed)
}
