//! Judges whether joins and removals have run the hooks that the system promises, by the lines in the nodes' logs.

use std::collections::BTreeMap;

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
    request::{Action, ChangeRequest},
};
use crate::{
    reach,
    service::MS,
    words::{self, seconds},
};

/// The largest error in the measured offset of a node's clock.
const CLOCK_ERROR_NS: u64 = 250 * MS;

pub(super) fn judge(run: &RunFacts<'_>, changes: &[ChangeRequest<'_>], tally: &mut Tally) {
    let Some(hooks) = &run.rules.hooks else {
        return;
    };
    let logs = HookLog::all(run, hooks);
    for (position, change) in changes.iter().enumerate() {
        let (start_ns, end_ns) = (change.start_ns, change.end_ns);
        for hook in hooks.promised.iter().filter(|hook| is_due(hook, change)) {
            let line = hook.line(&change.member);
            let mut nodes = nodes_of(run, hook, change);
            let has_skipped = |log: &HookLog| log.lacks(&line, start_ns, end_ns);
            nodes.retain(|node| logs.get(node).is_some_and(has_skipped));
            if nodes.is_empty() {
                continue;
            }
            let mut reasons = run
                .conditions
                .skip_reasons(start_ns, end_ns, Some(position));
            match run.conditions.damage_to_logs().or(reasons.next()) {
                Some(reason) => tally.skip(reason),
                None => tally.breaches.push(breach(hook, change, &nodes)),
            }
        }
    }
}

/// Whether this change must have run the hook.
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
        // A removal may also target the remnants of a failed join. That node is no member, so it need not run the hook.
        nodes.retain(|node| *node == change.member);
    } else {
        nodes = vec![&change.member];
    }
    let down = run.conditions.down_nodes(change.start_ns);
    nodes.retain(|node| !down.contains(node));
    nodes
}

/// The log of a node that has announced that it logs its hooks. Its times are those of the node's clock.
pub(super) struct HookLog<'a> {
    run_start_ns: u64,
    announced_ns: u64,
    lines: Vec<&'a [u8]>,
}

impl<'a> HookLog<'a> {
    /// Returns the logs by the name of their node. A log that was read only in part proves nothing, and is left out.
    pub fn all(run: &RunFacts<'a>, hooks: &LoggedHooks) -> BTreeMap<&'a str, Self> {
        let (input, meta) = (&run.input, run.input.meta);
        let unread = reach::unread(input, NodeData::Logs);
        let mut all = BTreeMap::new();
        for node in &meta.nodes {
            if unread.iter().any(|(name, _)| *name == node.name) {
                continue;
            }
            let files = input.logs.iter().filter(|log| log.node == node.name);
            let lines = files.flat_map(|log| log.bytes.split(|byte| *byte == b'\n'));
            let lines: Vec<_> = lines.collect();
            let announced_ns = times_of(&lines, &hooks.announcement).min();
            if let Some(announced_ns) = announced_ns {
                let log = Self {
                    run_start_ns: meta.started_on(node),
                    announced_ns,
                    lines,
                };
                all.insert(node.name.as_str(), log);
            }
        }
        all
    }

    /// Whether the node logged its hooks in this time of the run, and no line of that time ends with `wanted`.
    pub fn lacks(&self, wanted: &str, start_ns: u64, end_ns: u64) -> bool {
        let from_ns = (self.run_start_ns + start_ns).saturating_sub(CLOCK_ERROR_NS);
        let until_ns = (self.run_start_ns + CLOCK_ERROR_NS).saturating_add(end_ns);
        let is_in_time = |at_ns| (from_ns..=until_ns).contains(&at_ns);
        self.announced_ns <= until_ns && !times_of(&self.lines, wanted).any(is_in_time)
    }
}

/// The timestamps of the lines that end with `suffix`.
fn times_of(lines: &[&[u8]], suffix: &str) -> impl Iterator<Item = u64> {
    let matching = lines
        .iter()
        .filter(|line| line.ends_with(suffix.as_bytes()));
    matching.filter_map(|line| stamp_in(line))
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
