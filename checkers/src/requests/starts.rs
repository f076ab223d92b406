//! Judges the start of each member's daemon after a kill, a stop or a restart.
//!
//! A daemon must keep running whichever other members are up, since an operator starts them in any order. It must
//! serve only once all of them run. The views show that: each of its sources that answered before answers again.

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
    conditions::{Hindrance, restarts_daemon},
};
use crate::words::{self, seconds};

/// A start, and the time until the harness next acted on that node.
struct DaemonStart<'a> {
    node: &'a NodeMeta,
    asked_ns: u64,
    running_ns: u64,
    left_alone_until_ns: u64,
}

pub(super) fn judge(run: &RunFacts<'_>, tally: &mut Tally) {
    for start in starts(run) {
        let until_ns = start.running_ns.saturating_add(run.bound_ns());
        let until_ns = until_ns.min(start.left_alone_until_ns);
        let mut hindrances = run
            .conditions
            .hindrances(start.asked_ns, start.running_ns, None);
        let members = run.conditions.members(until_ns);
        if hindrances.any(excuses_exit) || !members.contains(&&*start.node.name) {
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

/// Whether the daemon's files or its membership may be other than it left them.
fn excuses_exit(hindrance: Hindrance) -> bool {
    use Hindrance::{Damage, InDoubt, MixedReleases, OtherChange};
    matches!(hindrance, Damage | InDoubt | MixedReleases | OtherChange)
}

fn starts<'a>(run: &RunFacts<'a>) -> Vec<DaemonStart<'a>> {
    let (faults, mut starts) = (run.input.faults, Vec::new());
    for fault in faults.iter().filter(|fault| restarts_daemon(fault)) {
        let (Some(heal_ns), Some(running_ns)) = (fault.heal_asked_ns, fault.healed_ns) else {
            continue;
        };
        let nodes = run.input.meta.nodes.iter();
        for node in nodes.filter(|node| fault.nodes.contains(&node.name)) {
            // A node that is still held by another such fault is not started yet.
            if run.conditions.down_nodes(running_ns).contains(&&*node.name) {
                continue;
            }
            let own = faults.iter().filter(|it| it.nodes.contains(&node.name));
            let later = own.filter_map(|it| it.asked_ns).filter(|ns| *ns > heal_ns);
            starts.push(DaemonStart {
                node,
                // A restart starts its daemon as a part of the fault, and not at the heal.
                asked_ns: match fault.keeps_node_down {
                    true => heal_ns,
                    false => fault.asked_ns.unwrap_or(heal_ns),
                },
                running_ns,
                left_alone_until_ns: later.min().unwrap_or(u64::MAX),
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
    let own = start.node.exits.iter().filter(|exit| !exit.expected);
    let mut timed = own.map(|exit| (exit.wall_ns.saturating_sub(zero_ns), exit));
    timed.find(|(exit_ns, _)| (start.asked_ns..until_ns).contains(exit_ns))
}

fn exit_breach(
    run: &RunFacts<'_>,
    start: &DaemonStart<'_>,
    exit_ns: u64,
    exit: &ProcessExit,
) -> Option<Breach> {
    let mut hindrances = run.conditions.hindrances(start.asked_ns, exit_ns, None);
    if hindrances.any(excuses_exit) {
        return None;
    }
    let name = &start.node.name;
    let how = match (exit.code, exit.signal) {
        (Some(code), _) => format!("exited with code {code}"),
        (None, signal) => format!("died of signal {}", signal.unwrap_or_default()),
    };
    let mut down = run.conditions.down_members(start.running_ns);
    down.retain(|member| member != name);
    let others = match down.is_empty() {
        true => String::new(),
        false => format!(" Still down at its start: {}.", down.join(", ")),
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
    let silent = silent_copies(run, start);
    let last = silent.into_iter().find(|last| {
        // The time begins when the cluster has recovered from this start, and from those of the other members.
        let Some(from_ns) = run.conditions.calm_since_ns(last.end_ns) else {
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

/// The refused readings of the node's copies since the start, of each copy up to its first answer. A copy that never
/// answered before the start is left out.
fn silent_copies<'a>(run: &RunFacts<'a>, start: &DaemonStart<'_>) -> Vec<&'a View> {
    let (mut is_awaited, mut failed) = (BTreeMap::new(), Vec::new());
    let own = run.input.views.iter();
    for view in own.filter(|view| *view.node == *start.node.name && !view.is_history()) {
        let (copy, has_answered) = (
            (view.source, view.label.as_deref()),
            view.members().is_some(),
        );
        if view.start_ns < start.running_ns {
            *is_awaited.entry(copy).or_default() |= has_answered;
        } else if has_answered {
            is_awaited.insert(copy, false);
        } else if view.end_ns < start.left_alone_until_ns && is_awaited.get(&copy) == Some(&true) {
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
