//! Verifies the witnesses of `requests`: the request did end as claimed, and no fault or other change was in force
//! beside it. The times to recover, the majority of voters and the waits for a processor are not verified.

use harness_core::{
    facts::WitnessFacts,
    history::{Operation, Outcome},
    membership::{JOIN, wrong},
    meta::record::{
        Measurements,
        requests::{
            EFFECT_LATE, FAILED, HOOK_SKIPPED, RequestRules, RoleRequestEnd, STALLED, START_EXITED,
            START_UNREADY, STOP, STOP_HUNG, TOO_SLOW,
        },
    },
    operation::OperationKinds,
    text::stamp_in,
    verdict::{CheckInput, Witness},
    view::Member,
};
use serde_json::Value;

use super::Verification;
use crate::{descriptor::parse_options, service::MS};

pub(crate) fn witness(
    options: &Value,
    input: &CheckInput<'_>,
    witness: &Witness,
    facts: &WitnessFacts,
) -> Verification {
    let rules: RequestRules = parse_options(options).unwrap_or_default();
    let exceeds_bound = witness.end_ns.saturating_sub(witness.start_ns) / MS >= rules.bound_ms;
    let operations = input.history.operations.iter();
    let named = Vec::from_iter(operations.filter(|it| witness.operations.contains(&it.index)));
    let request = facts.subject.as_deref().unwrap_or_default();
    let has_failed = |operation: &Operation| {
        let error = operation.error.as_deref();
        operation.outcome != Outcome::Ok && !error.is_some_and(|it| rules.declares(request, it))
    };
    let is_as_claimed = match (witness.kind.as_str(), &named[..]) {
        (START_EXITED, []) => return verify_exit(input, witness),
        (STOP_HUNG, []) if exceeds_bound => return verify_hung_stop(input, witness),
        (START_UNREADY, []) => exceeds_bound && has_silent_source(input, witness),
        // A check may have faults of its own.
        (FAILED, []) if is_failed_assertion(input, witness) => return Verification::of(true, ""),
        (FAILED, [operation]) => has_failed(operation),
        (FAILED, []) => step_end(input, witness).is_some_and(|end| end != RoleRequestEnd::Done),
        (HOOK_SKIPPED, [_]) => lacks_hook(&rules, input, witness, facts),
        (EFFECT_LATE, [operation]) => has_stale_view(input, witness, operation, facts),
        (TOO_SLOW, [_]) => exceeds_bound,
        (TOO_SLOW, []) => exceeds_bound && step_end(input, witness).is_some(),
        (STALLED, [first, last]) => exceeds_bound && none_succeeded(input, first, last),
        _ => false,
    };
    if !is_as_claimed {
        return Verification::of(false, "the run does not show that outcome");
    }
    // The time of a start has the starts of other members in it, so only its end must be free of faults.
    let from_ns = match witness.kind.as_str() {
        START_UNREADY => witness.end_ns,
        _ => witness.start_ns,
    };
    Verification::of(
        !is_disturbed(input, witness, from_ns),
        "a fault or another change was in force",
    )
}

/// Whether some promised hook of the claimed name is in none of the witness's logs, in the witness's time.
fn lacks_hook(
    rules: &RequestRules,
    input: &CheckInput<'_>,
    witness: &Witness,
    facts: &WitnessFacts,
) -> bool {
    let (detail, member) = (facts.detail.as_deref(), facts.member.as_deref());
    let is_logged = |wanted: &str| {
        let nodes = input.meta.nodes.iter();
        let mut nodes = nodes.filter(|node| witness.nodes.contains(&node.name));
        nodes.any(|node| {
            let zero_ns = input.meta.started_on(node);
            let time_ns = zero_ns + witness.start_ns..=zero_ns + witness.end_ns;
            let mut logs = input.logs.iter().filter(|log| log.node == node.name);
            logs.any(|log| {
                String::from_utf8_lossy(log.bytes).lines().any(|line| {
                    let at_ns = stamp_in(line.as_bytes());
                    line.ends_with(wanted) && at_ns.is_some_and(|ns| time_ns.contains(&ns))
                })
            })
        })
    };
    let mut promised = rules.hooks.iter().flat_map(|hooks| &hooks.promised);
    promised.any(|hook| {
        detail.is_some_and(|detail| detail.contains(&hook.request) && detail.ends_with(&hook.name))
            && !is_logged(&hook.line(member.unwrap_or_default()))
    })
}

/// Whether a source of the witness's node, read after the operation had succeeded, contradicts it.
fn has_stale_view(
    input: &CheckInput<'_>,
    witness: &Witness,
    operation: &Operation,
    facts: &WitnessFacts,
) -> bool {
    let mut views = input.views.iter().filter(|view| {
        witness.nodes.iter().any(|node| *node == *view.node)
            && operation.completed_ns.is_some_and(|ns| ns < view.start_ns)
            && view.end_ns == witness.end_ns
    });
    let is_stale = |members: &[Member]| {
        let is_listed = members.iter().any(|member| member.name == facts.member);
        is_listed != (*operation.f == *JOIN)
    };
    operation.outcome == Outcome::Ok && views.any(|view| view.members().is_some_and(is_stale))
}

fn is_failed_assertion(input: &CheckInput<'_>, witness: &Witness) -> bool {
    let failed = Measurements::of(input.meta).step_facts.failed_assertion;
    failed.is_some_and(|it| (it.start_ns, it.end_ns) == (witness.start_ns, witness.end_ns))
}

fn step_end(input: &CheckInput<'_>, witness: &Witness) -> Option<RoleRequestEnd> {
    let mut steps = Measurements::of(input.meta)
        .step_facts
        .role_requests
        .into_iter();
    let step =
        steps.find(|step| (step.start_ns, step.end_ns) == (witness.start_ns, witness.end_ns));
    Some(step?.end)
}

fn none_succeeded(input: &CheckInput<'_>, first: &Operation, last: &Operation) -> bool {
    let mut all = input.history.operations.iter();
    !all.any(|other| {
        let is_between = (first.index..=last.index).contains(&other.index);
        is_between && other.f == first.f && other.outcome == Outcome::Ok
    })
}

fn verify_exit(input: &CheckInput<'_>, witness: &Witness) -> Verification {
    let mut nodes = input.meta.nodes.iter();
    let Some(node) = nodes.find(|node| witness.nodes.contains(&node.name)) else {
        return Verification::of(false, "the run has no such node");
    };
    let wall_ns = input.meta.started_on(node) + witness.end_ns;
    let mut exits = node.exits.iter();
    let has_exited = exits.any(|exit| exit.wall_ns == wall_ns && !exit.expected);
    let was_started = input.faults.iter().any(|fault| {
        fault.nodes.contains(&node.name)
            && [fault.asked_ns, fault.heal_asked_ns].contains(&Some(witness.start_ns))
    });
    Verification::of(
        has_exited && was_started,
        "the run has no such start and exit",
    )
}

/// The node was asked to stop at the witness's start, and no process of it ended until one was killed at its end.
fn verify_hung_stop(input: &CheckInput<'_>, witness: &Witness) -> Verification {
    let mut nodes = input.meta.nodes.iter();
    let Some(node) = nodes.find(|node| witness.nodes.contains(&node.name)) else {
        return Verification::of(false, "the run has no such node");
    };
    let was_asked = input.faults.iter().any(|fault| {
        fault.kind == STOP
            && fault.nodes.contains(&node.name)
            && fault.asked_ns == Some(witness.start_ns)
    });
    let zero_ns = input.meta.started_on(node);
    let mut exits = node.exits.iter();
    let first = exits.find(|exit| exit.wall_ns >= zero_ns + witness.start_ns);
    let was_killed =
        first.is_some_and(|exit| exit.wall_ns == zero_ns + witness.end_ns && exit.signal.is_some());
    Verification::of(was_asked && was_killed, "the run has no such stop and kill")
}

/// Whether some source of the node failed at the witness's end, and at every reading since its daemon ran.
fn has_silent_source(input: &CheckInput<'_>, witness: &Witness) -> bool {
    let heals = input.faults.iter().filter_map(|fault| {
        let is_own = fault.nodes.iter().any(|node| witness.nodes.contains(node));
        fault
            .healed_ns
            .filter(|ns| is_own && *ns >= witness.start_ns)
    });
    let Some(running_ns) = heals.min() else {
        return false;
    };
    let views = Vec::from_iter(input.views.iter().filter(|view| {
        witness.nodes.iter().any(|node| *node == *view.node)
            && view.start_ns >= running_ns
            && view.end_ns <= witness.end_ns
    }));
    let mut lasts = views.iter().filter(|view| view.end_ns == witness.end_ns);
    lasts.any(|last| {
        let mut same = views
            .iter()
            .filter(|view| (view.source, &view.label) == (last.source, &last.label));
        same.all(|view| view.members().is_none())
    })
}

/// Whether anything but members that were down all along overlaps the time from `from_ns` to the witness's end.
fn is_disturbed(input: &CheckInput<'_>, witness: &Witness, from_ns: u64) -> bool {
    let overlaps = |start_ns: u64, end_ns: Option<u64>| {
        start_ns <= witness.end_ns && end_ns.is_none_or(|end_ns| end_ns > from_ns)
    };
    let by_fault = input.faults.iter().any(|fault| {
        let is_down_throughout = ["kill", "stop"].contains(&&*fault.kind)
            && fault.observed_ns.is_some_and(|ns| ns <= from_ns)
            && fault.heal_asked_ns.is_none_or(|ns| ns > witness.end_ns);
        let is_in_force = fault
            .asked_ns
            .is_some_and(|ns| overlaps(ns, fault.healed_ns));
        is_in_force && !is_down_throughout
    });
    let kinds = OperationKinds::of(input.meta);
    let by_change = input.history.operations.iter().any(|other| {
        kinds.changes_cluster(&other.f)
            && other.outcome != Outcome::Fail
            && !wrong::must_not_disturb(other)
            && !witness.operations.contains(&other.index)
            && overlaps(other.invoked_ns, other.completed_ns)
    });
    by_fault || by_change
}
