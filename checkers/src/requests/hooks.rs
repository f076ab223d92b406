//! Judges whether joins and removals have run the hooks that the system promises, by the lines in the nodes' logs.

use harness_core::{
    history::Outcome,
    membership::{JoinValue, refusal::NoAnswer},
    meta::{
        NodeData,
        record::requests::{HOOK_SKIPPED, HookNodes, LoggedHooks, PromisedHook},
    },
    text::stamp_in,
    verdict::Witness,
};
use serde::Deserialize;

use super::{
    Breach, RunFacts, Tally,
    conditions::Hindrance,
    request::{Action, ChangeRequest},
};
use crate::{
    reach,
    service::MS,
    words::{self, seconds},
};

/// The offset of a node's clock is known only so well.
const CLOCK_ERROR_NS: u64 = 250 * MS;

pub(super) fn judge(run: &RunFacts<'_>, changes: &[ChangeRequest<'_>], tally: &mut Tally) {
    let Some(hooks) = &run.rules.hooks else {
        return;
    };
    // Also a later fault may have damaged a log, as a cut of the power does.
    let mut at_any_time = run.conditions.hindrances(0, u64::MAX, None);
    if at_any_time.any(|hindrance| hindrance == Hindrance::Damage) {
        return;
    }
    for (position, change) in changes.iter().enumerate() {
        let (start_ns, end_ns) = (change.start_ns, change.end_ns);
        let mut hindrances = run.conditions.hindrances(start_ns, end_ns, Some(position));
        if hindrances.next().is_some() {
            continue;
        }
        for hook in hooks.promised.iter().filter(|hook| is_due(hook, change)) {
            let mut nodes = nodes_of(run, hook, change);
            nodes.retain(|node| has_skipped(run, hooks, node, &hook.line(&change.member), change));
            if !nodes.is_empty() {
                tally.breaches.push(breach(hook, change, &nodes));
            }
        }
    }
}

fn is_due(hook: &PromisedHook, change: &ChangeRequest<'_>) -> bool {
    let Some(operation) = change.operation.filter(|_| hook.request == change.name) else {
        return false;
    };
    match (hook.fail_by, &change.action) {
        (None, Action::Join | Action::Remove) => change.is_ok(),
        (Some(way), Action::HinderedJoin) => {
            let value = JoinValue::deserialize(&*operation.input).unwrap_or_default();
            // After a refusal nothing is reverted, and after a timeout the revert may be still to come.
            let has_failed = change.outcome == Outcome::Info
                && operation.completed_ns.is_some()
                && change.error_kind() != Some(NoAnswer::Timeout);
            value.fail_by == Some(way) && has_failed
        }
        _ => false,
    }
}

/// The running nodes on which the hook is promised.
fn nodes_of<'a>(
    run: &RunFacts<'a>,
    hook: &PromisedHook,
    change: &'a ChangeRequest<'_>,
) -> Vec<&'a str> {
    let mut nodes = run.conditions.members(change.start_ns);
    if hook.on == HookNodes::OtherMembers {
        nodes.retain(|node| *node != change.member);
    } else if change.action == Action::Remove {
        // The remains of a failed join can be removed too, and their node is no longer part of the cluster.
        nodes.retain(|node| *node == change.member);
    } else {
        nodes = vec![&change.member];
    }
    let down = run.conditions.down_nodes(change.start_ns);
    nodes.retain(|node| !down.contains(node));
    nodes
}

/// Whether the node has begun to log its hooks by then, and has no such line in the time of the change.
fn has_skipped(
    run: &RunFacts<'_>,
    hooks: &LoggedHooks,
    node: &str,
    wanted: &str,
    change: &ChangeRequest<'_>,
) -> bool {
    let (input, meta) = (&run.input, run.input.meta);
    let unread = reach::unread(input, NodeData::Logs);
    let is_read = unread.iter().all(|(name, _)| *name != node);
    let Some(own) = meta.nodes.iter().find(|it| it.name == node && is_read) else {
        return false;
    };
    let zero_ns = meta.started_on(own);
    let from_ns = (zero_ns + change.start_ns).saturating_sub(CLOCK_ERROR_NS);
    let until_ns = (zero_ns + CLOCK_ERROR_NS).saturating_add(change.end_ns);
    let logs = input.logs.iter().filter(|log| log.node == node);
    let lines = logs.flat_map(|log| log.bytes.split(|byte| *byte == b'\n'));
    let has_line = |end: &str, since_ns: u64| {
        let mut stamps = lines
            .clone()
            .filter(|line| line.ends_with(end.as_bytes()))
            .filter_map(stamp_in);
        stamps.any(|at_ns| (since_ns..=until_ns).contains(&at_ns))
    };
    has_line(&hooks.announcement, 0) && !has_line(wanted, from_ns)
}

fn breach(hook: &PromisedHook, change: &ChangeRequest<'_>, nodes: &[&str]) -> Breach {
    let request = match hook.fail_by {
        Some(_) => format!("failed {}", change.name),
        None => change.name.clone(),
    };
    let member = &change.member;
    let title = format!("The {request} of {member} skipped the hook {}.", hook.name);
    let story = format!(
        "The {request} of {member} lasted from {} to {}, and nothing else disturbed the cluster. In that time, no line in the log of {} ends with \"{}\".",
        seconds(change.start_ns),
        seconds(change.end_ns),
        nodes.join(" or "),
        hook.line(member)
    );
    Breach {
        request,
        verb: format!("skips the hook {}", hook.name),
        down: None,
        member: Some(member.clone()),
        witness: Witness {
            nodes: nodes.iter().map(|node| (*node).to_owned()).collect(),
            start_ns: change.start_ns,
            end_ns: change.end_ns,
            ..words::blame_last(HOOK_SKIPPED, &title, story, change.operation.as_slice())
        },
    }
}
