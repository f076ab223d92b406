//! Judges the start of each member's daemon after a kill, a stop or a restart.
//!
//! A daemon must keep running whichever other members are up, since an operator starts them in any order. It need not
//! serve until all members run. It counts as serving when each of its sources that answered before the start answers
//! again in the views.

use std::collections::BTreeMap;

use harness_core::{
    meta::{
        NodeMeta, ProcessExit,
        record::requests::{START, START_EXITED, START_UNREADY},
    },
    verdict::Witness,
    view::{Reading, UnreadKind, View},
};

use super::{
    Breach, RunFacts, Tally,
    conditions::{SkipReason, restarts_daemon},
};
use crate::words::{self, seconds};

/// The start of a daemon on one node.
struct DaemonStart<'a> {
    node: &'a NodeMeta,
    asked_ns: u64,
    running_ns: u64,
    /// When the harness next injected a fault on this node, or `u64::MAX`.
    next_fault_ns: u64,
}

pub(super) fn judge(run: &RunFacts<'_>, tally: &mut Tally) {
    for start in starts(run) {
        let until_ns = start.running_ns.saturating_add(run.bound_ns());
        let until_ns = until_ns.min(start.next_fault_ns);
        let mut reasons = run
            .conditions
            .skip_reasons(start.asked_ns, start.running_ns, None);
        let members = run.conditions.members(until_ns);
        if reasons.any(excuses_exit) || !members.contains(&&*start.node.name) {
            continue;
        }
        tally.starts += 1;
        let breach = match early_exit(run, &start, until_ns) {
            Some((exit_ns, exit)) => exit_breach(run, &start, exit_ns, exit),
            None => unready_breach(run, &start),
        };
        tally.breaches.extend(breach);
    }
}

/// Whether the daemon's files or its membership may have changed since it last ran.
fn excuses_exit(reason: SkipReason) -> bool {
    use SkipReason::{IndeterminateChange, MixedReleases, OtherChange, PossibleDamage};
    matches!(
        reason,
        PossibleDamage | IndeterminateChange | MixedReleases | OtherChange
    )
}

fn starts<'a>(run: &RunFacts<'a>) -> Vec<DaemonStart<'a>> {
    let faults = run.input.faults;
    let mut starts = Vec::new();
    for fault in faults.iter().filter(|fault| restarts_daemon(fault)) {
        let (Some(heal_ns), Some(running_ns)) = (fault.heal_asked_ns, fault.healed_ns) else {
            continue;
        };
        let nodes = run.input.meta.nodes.iter();
        for node in nodes.filter(|node| fault.nodes.contains(&node.name)) {
            // The heal does not start a node that another fault still keeps down.
            if run.conditions.down_nodes(running_ns).contains(&&*node.name) {
                continue;
            }
            let on_node = faults
                .iter()
                .filter(|other| other.nodes.contains(&node.name));
            let later = on_node
                .filter_map(|other| other.asked_ns)
                .filter(|asked_ns| *asked_ns > heal_ns);
            starts.push(DaemonStart {
                node,
                // A restart starts its daemon as a part of the fault, and not at the heal.
                asked_ns: if fault.keeps_node_down {
                    heal_ns
                } else {
                    fault.asked_ns.unwrap_or(heal_ns)
                },
                running_ns,
                next_fault_ns: later.min().unwrap_or(u64::MAX),
            });
        }
    }
    starts
}

/// The first exit that the harness did not cause, with its time.
fn early_exit<'a>(
    run: &RunFacts<'_>,
    start: &DaemonStart<'a>,
    until_ns: u64,
) -> Option<(u64, &'a ProcessExit)> {
    let zero_ns = run.input.meta.started_on(start.node);
    let unexpected = start.node.exits.iter().filter(|exit| !exit.expected);
    let mut timed = unexpected.map(|exit| (exit.wall_ns.saturating_sub(zero_ns), exit));
    timed.find(|(exit_ns, _)| (start.asked_ns..until_ns).contains(exit_ns))
}

fn exit_breach(
    run: &RunFacts<'_>,
    start: &DaemonStart<'_>,
    exit_ns: u64,
    exit: &ProcessExit,
) -> Option<Breach> {
    let mut reasons = run.conditions.skip_reasons(start.asked_ns, exit_ns, None);
    if reasons.any(excuses_exit) {
        return None;
    }
    let name = &start.node.name;
    let how = match (exit.code, exit.signal) {
        (Some(code), _) => format!("exited with code {code}"),
        (None, signal) => format!("died of signal {}", signal.unwrap_or_default()),
    };
    let mut down = run.conditions.down_members(start.running_ns);
    down.retain(|member| member != name);
    let others = if down.is_empty() {
        String::new()
    } else {
        format!(" Still down at its start: {}.", down.join(", "))
    };
    let story = format!(
        "{name} was started at {} on the files that it had left, and {how} {} later.{others}",
        seconds(start.asked_ns),
        seconds(exit_ns - start.asked_ns)
    );
    let title = format!("{name} exited after its start.");
    let witness = words::witness(START_EXITED, &title, story, &[], &[]);
    Some(breach(start, "exits", witness, exit_ns))
}

fn unready_breach(run: &RunFacts<'_>, start: &DaemonStart<'_>) -> Option<Breach> {
    let name = start.node.name.as_str();
    let refused = refused_views(run, start);
    let last = refused.into_iter().find(|last| {
        // The bound counts from when the cluster has recovered from this start, and from those of the other members.
        let Some(from_ns) = run.conditions.undisrupted_since_ns(last.end_ns) else {
            return false;
        };
        let from_ns = from_ns.max(start.running_ns).min(last.start_ns);
        run.conditions.down_members(last.end_ns).is_empty()
            && run.counted_ns(Some(name), from_ns, last.start_ns) > run.bound_ns()
    })?;
    let Reading::Unread { message, .. } = &last.reading else {
        return None;
    };
    let story = format!(
        "{name} was started at {}. At {} all members ran, but the {} had not answered since: \"{}\". The bound is {}.",
        seconds(start.asked_ns),
        seconds(last.start_ns),
        last.describe_source(),
        words::excerpt(message.as_bytes()),
        seconds(run.bound_ns())
    );
    let title = format!("{name} did not become ready after its start.");
    let witness = words::witness(START_UNREADY, &title, story, &[], &[]);
    Some(breach(start, "does not become ready", witness, last.end_ns))
}

/// The views that the node refused after its start, up to the first answer of each copy of the membership. A copy is
/// identified by its source and label. A copy that never answered before the start is left out.
fn refused_views<'a>(run: &RunFacts<'a>, start: &DaemonStart<'_>) -> Vec<&'a View> {
    let mut is_awaited = BTreeMap::new();
    let mut failed = Vec::new();
    let views = run.input.views.iter();
    for view in views.filter(|view| *view.node == *start.node.name && !view.is_history()) {
        let copy = (view.source, view.label.as_deref());
        let has_answered = view.members().is_some();
        if view.start_ns < start.running_ns {
            *is_awaited.entry(copy).or_default() |= has_answered;
        } else if has_answered {
            is_awaited.insert(copy, false);
        } else if view.end_ns < start.next_fault_ns && is_awaited.get(&copy) == Some(&true) {
            failed.push(view);
        }
    }
    // A time-out may be the harness's own, as when it reads a large folder. Only the daemon can refuse a reading.
    failed.retain(
        |view| matches!(view.reading, Reading::Unread { kind, .. } if kind == UnreadKind::Refused),
    );
    failed.retain(|view| run.conditions.members(view.end_ns).contains(&&*view.node));
    failed
}

fn breach(start: &DaemonStart<'_>, verb: &'static str, witness: Witness, end_ns: u64) -> Breach {
    let name = &start.node.name;
    Breach {
        request: START.to_owned(),
        verb: verb.to_owned(),
        down: None,
        member: Some(name.clone()),
        witness: Witness {
            nodes: vec![name.clone()],
            start_ns: start.asked_ns,
            end_ns,
            ..witness
        },
    }
}
