//! Verifies claims about operations and their outcomes.

use std::collections::BTreeSet;

use harness_core::{
    fault::FaultRecord,
    history::Operation,
    membership::{ChangeKind, JoinValue, REMOVED_PROBE, WRITE_PROBE, member_of, refusal::NoAnswer},
    operation::OperationKinds,
    order::InsertAll,
    view::View,
};
use serde_json::{Value, json};

use super::{
    super::Verification,
    NO_OPERATIONS, WitnessClaim, error, is_ok, refuted,
    world::{ImpliedMembership, RunFacts, is_stopped, stops},
};

/// All of the witness's joins succeeded with the same token.
pub(super) fn token(claim: &WitnessClaim<'_, '_>) -> Verification {
    let named = claim.operations();
    let token = |join: &&Operation| {
        let values = [&join.output, &join.input];
        let mut values =
            values.map(|value| serde_json::from_value::<JoinValue>(Value::clone(value)).ok());
        values
            .iter_mut()
            .flatten()
            .find_map(|value| value.token.take())
    };
    let joined = |one: &&Operation| {
        is_ok(one)
            && harness_core::membership::change(&one.f)
                .is_some_and(|(kind, _)| kind == ChangeKind::Join)
    };
    let tokens: BTreeSet<Option<String>> = named.iter().map(token).insert_all();
    let proved =
        named.len() > 1 && named.iter().all(joined) && tokens.len() == 1 && !tokens.contains(&None);
    Verification::of(proved, "they did not all join with one token")
}

/// A removed node could still read or write.
pub(super) fn inside(claim: &WitnessClaim<'_, '_>) -> Verification {
    let Some(probe) = claim.operations().first().copied() else {
        return refuted(NO_OPERATIONS);
    };
    let out = |name: &str| claim.world.membership(name, probe.invoked_ns) == ImpliedMembership::Out;
    let proved = &*probe.f == REMOVED_PROBE
        && is_ok(probe)
        && probe.output["in"] == json!(true)
        && member_of(probe).is_some_and(out);
    Verification::of(proved, "it does not show a removed node with access")
}

/// When everything was healed.
fn healed_ns(world: &RunFacts<'_>) -> Option<u64> {
    let recover = world.input.meta.phase("recover");
    let healed = world
        .input
        .faults
        .iter()
        .filter_map(|fault| fault.healed_ns);
    recover
        .map(|phase| u64::try_from(phase.start_ns).unwrap_or(0))
        .or(healed.max())
}

/// A running member accepted no write within the recovery timeout.
pub(super) fn no_progress(claim: &WitnessClaim<'_, '_>) -> Verification {
    let world = claim.world;
    let node = claim.operations().first().and_then(|one| one.node.clone());
    let (Some(node), Some(from_ns)) = (node, healed_ns(world)) else {
        return refuted(NO_OPERATIONS);
    };
    let is_in = |at_ns| world.membership(&node, at_ns) == ImpliedMembership::In;
    let last = world.input.views.iter().filter(|view| !view.is_history());
    let last = last.max_by_key(|view| (view.start_ns, view.end_ns));
    let stopped = world.input.views.iter().any(|view| {
        last.is_some_and(|last| last.sample == view.sample)
            && *view.node == *node
            && is_stopped(view)
    });
    if !is_in(from_ns) || !is_in(world.horizon_ns) || !world.should_run(&node) || stopped {
        return Verification::Refuted(format!("{node} was not expected to accept writes"));
    }
    let attempts: Vec<&Operation> = world
        .input
        .history
        .operations
        .iter()
        .filter(|one| {
            &*one.f == WRITE_PROBE
                && one.invoked_ns >= from_ns
                && one.node.as_deref() == Some(&*node)
        })
        .collect();
    let until_ns = from_ns.saturating_add(world.recovery_ns());
    let long = attempts
        .iter()
        .any(|one| one.completed_ns.is_some_and(|end| end >= until_ns));
    let proved = long && !attempts.iter().any(|one| is_ok(one));
    Verification::of(
        proved,
        "a write succeeded there, or attempts stopped before the timeout",
    )
}

/// A member accepted a write, and its next views listed no other member.
pub(super) fn wrote_alone(claim: &WitnessClaim<'_, '_>) -> Verification {
    let (world, until_ns) = (claim.world, claim.witness.end_ns);
    let write = claim.operations().first().copied();
    let Some((write, node)) = write.and_then(|write| Some((write, write.node.as_deref()?))) else {
        return refuted(NO_OPERATIONS);
    };
    let stayed = |name: &str| world.stayed(name, write.invoked_ns, until_ns);
    let own: Vec<&View> = world
        .input
        .views
        .iter()
        .filter(|view| *view.node == *node && !view.is_history())
        .filter(|view| Some(view.start_ns) >= write.completed_ns && view.end_ns <= until_ns)
        .collect();
    let is_alone = |view: &&View| {
        let members = view.members().unwrap_or_default();
        members.iter().all(|one| world.identify(one) == node)
    };
    let mut nodes = world.input.meta.nodes.iter();
    let proved = &*write.f == WRITE_PROBE
        && is_ok(write)
        && own.iter().any(|view| view.members().is_some())
        && own.iter().all(is_alone)
        && stayed(node)
        && nodes.any(|other| other.name != node && stayed(&other.name));
    Verification::of(
        proved,
        "its sources listed other members, or there were none",
    )
}

/// Two members, half of all or more, were down; one was started, and no write succeeded until the other was.
pub(super) fn not_restored(claim: &WitnessClaim<'_, '_>) -> Verification {
    let world = claim.world;
    let Some(last) = claim.operations().first().copied() else {
        return refuted(NO_OPERATIONS);
    };
    let alone =
        |fault: &&FaultRecord| stops(fault) && fault.took_effect() && fault.nodes.len() == 1;
    let faults: Vec<&FaultRecord> = world.input.faults.iter().filter(alone).collect();
    let named = |fault: &FaultRecord| claim.witness.nodes.contains(&fault.nodes[0]);
    let pairs = faults
        .iter()
        .flat_map(|one| faults.iter().map(move |other| (*one, *other)));
    let mut pairs =
        pairs.filter(|(one, other)| one.nodes != other.nodes && named(one) && named(other));
    let kinds = OperationKinds::of(world.input.meta);
    let proved = pairs.any(|(started, down)| {
        let Some(from_ns) = started.healed_ns else {
            return false;
        };
        let until_ns = down
            .heal_asked_ns
            .or(down.healed_ns)
            .unwrap_or(world.horizon_ns);
        let both_ns = started
            .observed_ns
            .max(down.observed_ns)
            .unwrap_or(u64::MAX);
        let third = faults.iter().any(|one| {
            ![started.id, down.id].contains(&one.id)
                && one.intended_ns < until_ns
                && one.healed_ns.is_none_or(|at| at > from_ns)
        });
        let nodes = world.input.meta.nodes.iter();
        let members =
            nodes.filter(|node| world.membership(&node.name, both_ns) == ImpliedMembership::In);
        let between = |one: &&Operation| {
            kinds.shows_writable_cluster(one)
                && one.invoked_ns >= from_ns
                && one.completed_ns.is_some_and(|end| end <= until_ns)
        };
        let wrote = world
            .input
            .history
            .operations
            .iter()
            .filter(between)
            .any(is_ok);
        let long = last
            .completed_ns
            .is_some_and(|end| end >= from_ns.saturating_add(world.recovery_ns()));
        both_ns < from_ns
            && from_ns < until_ns
            && !third
            && [3, 4].contains(&members.count())
            && between(&last)
            && long
            && !wrote
    });
    Verification::of(
        proved,
        "a write succeeded, or two members were not down as claimed",
    )
}

/// An operation timed out although no fault had been active since one settle time before it.
pub(super) fn hung(claim: &WitnessClaim<'_, '_>) -> Verification {
    let Some(one) = claim.operations().first().copied() else {
        return refuted(NO_OPERATIONS);
    };
    let Some(end_ns) = one.completed_ns else {
        return refuted("it has no completion");
    };
    let from_ns = one.invoked_ns.saturating_sub(claim.world.settle_ns());
    let proved =
        error(one) == NoAnswer::Timeout.as_str() && !claim.world.fault_active(from_ns, end_ns);
    Verification::of(proved, "it did not time out, or a fault was active")
}
