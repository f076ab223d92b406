//! Judges the graceful stops that the harness gave up on, so that their heal had to kill the daemon.
//!
//! A member of a cluster that serves must end within the bound. Without a quorum it cannot hand over its roles, so such
//! a stop is judged only if the system states how long it then tries.

use harness_core::{
    fault::FaultRecord,
    internal::{Effect, Effects},
    meta::{
        NodeMeta,
        record::requests::{STOP, STOP_HUNG},
    },
    verdict::Witness,
};

use super::{
    Breach, RunFacts, Tally,
    conditions::{SkipReason, ends_daemon},
};
use crate::{
    service::MS,
    words::{self, seconds},
};

const SIGKILL: i32 = 9;

/// A daemon that was asked to stop, and ran on until it was killed.
struct HungStop<'a> {
    fault: &'a FaultRecord,
    node: &'a str,
    asked_ns: u64,
    killed_ns: u64,
}

pub(super) fn judge(run: &RunFacts<'_>, tally: &mut Tally) {
    let faults = run.input.faults.iter();
    let stops = faults.filter(|fault| Effects::of(&fault.kind).has(Effect::StopsProcess));
    for fault in stops.filter(|fault| fault.observed_ns.is_none()) {
        let nodes = run.input.meta.nodes.iter();
        let targets = nodes.filter(|node| fault.nodes.contains(&node.name));
        for stop in targets.filter_map(|node| hung_stop(run, fault, node)) {
            match bound_ns(run, &stop) {
                Ok(bound_ns) => tally.breaches.extend(breach(run, &stop, bound_ns)),
                Err(reason) => tally.skip(reason),
            }
        }
    }
}

fn hung_stop<'a>(
    run: &RunFacts<'_>,
    fault: &'a FaultRecord,
    node: &'a NodeMeta,
) -> Option<HungStop<'a>> {
    let (asked_ns, zero_ns) = (fault.asked_ns?, run.input.meta.started_on(node));
    let exits = node.exits.iter();
    let mut timed = exits.map(|exit| (exit.wall_ns.saturating_sub(zero_ns), exit.signal));
    let (killed_ns, signal) = timed.find(|(exit_ns, _)| *exit_ns >= asked_ns)?;
    let is_killed_by_heal = signal == Some(SIGKILL) && killed_ns <= fault.healed_ns?;
    is_killed_by_heal.then_some(HungStop {
        fault,
        node: &node.name,
        asked_ns,
        killed_ns,
    })
}

/// The time that the stop was allowed, or why it is not judged.
fn bound_ns(run: &RunFacts<'_>, stop: &HungStop<'_>) -> Result<u64, SkipReason> {
    let conditions = &run.conditions;
    if !conditions.members(stop.asked_ns).contains(&stop.node) {
        return Err(SkipReason::NotValid);
    }
    // The stop is itself a fault, so `SkipReason::Fault` always applies. The other faults are checked separately below.
    let mut reasons = conditions.skip_reasons(stop.asked_ns, stop.killed_ns, None);
    if let Some(reason) = reasons.find(|reason| *reason != SkipReason::Fault) {
        return Err(reason);
    }
    let concurrent = concurrent_faults(run, stop);
    let only_ends_others = |other: &&FaultRecord| {
        ends_daemon(other) && other.nodes.iter().all(|node| node != stop.node)
    };
    if !concurrent.iter().all(only_ends_others) {
        return Err(SkipReason::Fault);
    }
    let before_ns = stop.fault.intended_ns.saturating_sub(1);
    let is_alone = concurrent.is_empty() && stop.fault.nodes.len() == 1;
    if is_alone && conditions.undisrupted_since_ns(before_ns).is_some() {
        return Ok(run.bound_ns());
    }
    let bound_ms = run.rules.stop_without_quorum_ms;
    Ok(bound_ms.ok_or(SkipReason::MemberDown)?.saturating_mul(MS))
}

/// The other faults that were in force between the request to stop and the kill.
fn concurrent_faults<'a>(run: &RunFacts<'a>, stop: &HungStop<'_>) -> Vec<&'a FaultRecord> {
    let is_concurrent = |other: &&FaultRecord| {
        let has_begun = other
            .asked_ns
            .is_some_and(|asked_ns| asked_ns <= stop.killed_ns);
        let is_unhealed = other
            .healed_ns
            .is_none_or(|healed_ns| healed_ns >= stop.asked_ns);
        has_begun && is_unhealed && !std::ptr::eq(*other, stop.fault)
    };
    run.input.faults.iter().filter(is_concurrent).collect()
}

fn breach(run: &RunFacts<'_>, stop: &HungStop<'_>, bound_ns: u64) -> Option<Breach> {
    let (name, asked_ns, killed_ns) = (stop.node, stop.asked_ns, stop.killed_ns);
    let waited = run.waits.of_node(name, asked_ns, killed_ns);
    if waited.map_or(killed_ns - asked_ns, |time| time.counted_ns()) <= bound_ns {
        return None;
    }
    let mut down = run.conditions.down_members(asked_ns);
    down.retain(|member| *member != name);
    let others = if down.is_empty() {
        String::new()
    } else {
        format!(" Down at that time: {}.", down.join(", "))
    };
    let story = format!(
        "{name} was asked to stop at {}, and still ran {} later, when the harness killed it. The bound is {}.{others}",
        seconds(asked_ns),
        seconds(killed_ns - asked_ns),
        seconds(bound_ns)
    );
    let title = format!("{name} did not end when it was stopped.");
    Some(Breach {
        request: STOP.to_owned(),
        verb: "does not end".to_owned(),
        down: down.first().map(|member| (*member).to_owned()),
        member: Some(name.to_owned()),
        witness: Witness {
            nodes: vec![name.to_owned()],
            start_ns: asked_ns,
            end_ns: killed_ns,
            ..words::witness(STOP_HUNG, &title, story, &[], &[])
        },
    })
}
