//! Verifies claims about operations and their outcomes.

use std::collections::BTreeSet;

use harness_core::{
    event::ANSWERED_ERROR,
    fault::FaultRecord,
    history::{Operation, Outcome},
    membership::{
        ChangeKind, DATA_WRITE, JoinValue, LIST, Purpose, REMOVED_PROBE, RETRY_UNWIPED,
        WRITE_PROBE, member_of,
    },
    view::{Member, MemberState, Source},
};
use serde_json::{Value, json};

use super::{
    super::{
        Finding,
        order::{self, ModelOp},
    },
    NO_OPERATIONS, WitnessClaim, error, is_ok,
    world::{ImpliedMembership, RunFacts, VerifiedChange, is_stopped, stops},
};

/// Error kinds that are not a refusal by the system: the request was not sent or not answered.
const NOT_REFUSALS: [&str; 9] = [
    "killed",
    "no-member",
    "nonsense",
    "not-allowed",
    "not-begun",
    "not-ready",
    "not-sent",
    "not-wiped",
    "timeout",
];

fn refuted(why: &str) -> Finding {
    Finding::Refuted(why.to_owned())
}

/// All of the witness's joins succeeded with the same token.
pub(super) fn token(claim: &WitnessClaim<'_, '_>) -> Finding {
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
    let tokens: BTreeSet<Option<String>> = named.iter().map(token).collect();
    let proved =
        named.len() > 1 && named.iter().all(joined) && tokens.len() == 1 && !tokens.contains(&None);
    Finding::of(proved, "they did not all join with one token")
}

/// Joins, removes and lists are not linearizable. Tries each member alone, then all together.
pub(super) fn order(claim: &WitnessClaim<'_, '_>) -> Finding {
    let ends = claim
        .operations()
        .into_iter()
        .filter_map(|one| one.completed_index);
    let Some(until) = ends.max() else {
        return refuted(NO_OPERATIONS);
    };
    let world = claim.world;
    let lists = |one: &&Operation| &*one.f == LIST && is_ok(one);
    let begun: Vec<&Operation> = world
        .input
        .history
        .operations
        .iter()
        .filter(|one| one.index < until)
        .collect();
    let seen = begun
        .iter()
        .filter(|one| lists(one))
        .flat_map(|one| one.output.as_array().into_iter().flatten());
    let changed = world.changes.iter().map(|change| json!(change.member));
    let first = world.first();
    let members: Vec<Value> = seen
        .cloned()
        .chain(changed)
        .chain(first.iter().map(|name| json!(name)))
        .collect();
    for (at, member) in members.iter().enumerate() {
        if members[..at].contains(member) {
            continue;
        }
        let acts = on_one(world, &begun, until, member);
        let is_first = json!(first.iter().any(|name| member == name));
        if order::exists("register", &is_first, &as_acts(&acts)) == Some(false) {
            return Finding::Confirmed;
        }
    }
    let acts = on_all(world, &begun, until);
    let mut names: Vec<Value> = first.iter().map(|name| json!(name)).collect();
    names.sort_by_key(Value::to_string);
    match order::exists("membership", &names.into(), &as_acts(&acts)) {
        Some(exists) => Finding::of(!exists, "there is a legal order"),
        None => Finding::NotTried("too many operations to try all orders".to_owned()),
    }
}

/// Projects the history onto one member, as a boolean register.
fn on_one(
    world: &RunFacts<'_>,
    begun: &[&Operation],
    until: u64,
    member: &Value,
) -> Vec<Operation> {
    let change = |one: &Operation| {
        let change = world
            .changes
            .iter()
            .find(|change| change.operation.index == one.index)?;
        (change.member == member).then_some(change.kind == ChangeKind::Join)
    };
    let one = |one: &&Operation| {
        if let Some(joins) = change(one) {
            let done = json!(joins);
            return Some(as_act(one, "write", done, until));
        }
        let has = one.output.as_array()?.contains(member);
        (&*one.f == LIST).then(|| as_act(one, "read", json!(has), until))
    };
    begun.iter().filter_map(one).filter(counts).collect()
}

fn on_all(world: &RunFacts<'_>, begun: &[&Operation], until: u64) -> Vec<Operation> {
    let one = |one: &&Operation| {
        if &*one.f == LIST {
            return Some(as_act(one, LIST, Value::clone(&one.output), until));
        }
        let change = world
            .changes
            .iter()
            .find(|change| change.operation.index == one.index)?;
        let word = match change.kind {
            ChangeKind::Join => "join",
            ChangeKind::Remove => "remove",
        };
        Some(as_act(one, word, json!(change.member), until))
    };
    begun.iter().filter_map(one).filter(counts).collect()
}

/// Rewrites an operation for a model. An `ok` that completed after `until` becomes indeterminate.
fn as_act(of: &Operation, f: &str, value: Value, until: u64) -> Operation {
    let ended = of.completed_index.is_some_and(|end| end <= until);
    Operation {
        f: f.into(),
        input: value.clone().into(),
        output: value.into(),
        outcome: if is_ok(of) && !ended {
            Outcome::Info
        } else {
            of.outcome
        },
        ..of.clone()
    }
}

/// Excludes failed operations and indeterminate reads.
fn counts(act: &Operation) -> bool {
    let reads = [LIST, "read"].contains(&&*act.f);
    is_ok(act) || act.outcome == Outcome::Info && !reads
}

fn as_acts(operations: &[Operation]) -> Vec<ModelOp<'_>> {
    let act = |operation| ModelOp {
        operation,
        argument: Value::clone(&operation.input),
        result: Value::clone(&operation.output),
        required: is_ok(operation),
    };
    operations.iter().map(act).collect()
}

/// A removed node could still read or write.
pub(super) fn inside(claim: &WitnessClaim<'_, '_>) -> Finding {
    let Some(probe) = claim.operations().first().copied() else {
        return refuted(NO_OPERATIONS);
    };
    let out = |name: &str| claim.world.membership(name, probe.invoked_ns) == ImpliedMembership::Out;
    let proved = &*probe.f == REMOVED_PROBE
        && is_ok(probe)
        && probe.output["in"] == json!(true)
        && member_of(probe).is_some_and(out);
    Finding::of(proved, "it does not show a removed node with access")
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
pub(super) fn no_progress(claim: &WitnessClaim<'_, '_>) -> Finding {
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
        return Finding::Refuted(format!("{node} was not expected to accept writes"));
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
    Finding::of(
        proved,
        "a write succeeded there, or attempts stopped before the timeout",
    )
}

/// Every attempt at a canary or repair change failed, the last one with no active fault.
pub(super) fn refused(claim: &WitnessClaim<'_, '_>) -> Finding {
    let Some(change) = claim.change() else {
        return refuted(NO_OPERATIONS);
    };
    let world = claim.world;
    let alike =
        |one: &&VerifiedChange<'_>| one.member == change.member && one.purpose == change.purpose;
    let probes: Vec<&VerifiedChange<'_>> = world.changes.iter().filter(alike).collect();
    let same = || probes.iter().filter(|one| one.kind == change.kind);
    let later = |one: &VerifiedChange<'_>| one.operation.index > change.operation.index;
    let superseded = probes
        .iter()
        .any(|one| one.kind != change.kind && is_ok(one.operation) && later(one));
    let tried_later = same().any(|one| later(one) && &*one.operation.f != RETRY_UNWIPED);
    let until_ns = change.ended().min(world.horizon_ns);
    let proved = change.purpose != Purpose::Load
        && !same().any(|one| is_ok(one.operation))
        && !superseded
        && !tried_later
        && !world.fault_active(change.began(), until_ns);
    Finding::of(proved, "such a change succeeded, or a fault was active")
}

/// A partly present member could not be removed, or could not rejoin without a wipe.
pub(super) fn way_out(claim: &WitnessClaim<'_, '_>) -> Finding {
    let world = claim.world;
    let named = claim.operations();
    let tried: Vec<&VerifiedChange<'_>> = world
        .changes
        .iter()
        .filter(|change| {
            change.purpose != Purpose::Load
                && named.iter().any(|one| one.index == change.operation.index)
        })
        .collect();
    let proves = |change: &&VerifiedChange<'_>| {
        let one = change.operation;
        let until_ns = change.ended().min(world.horizon_ns);
        !world.fault_active(change.began(), until_ns)
            && match (change.kind, one.outcome) {
                (ChangeKind::Remove, Outcome::Fail) => {
                    error(one) == "not-found" && partial_presence(world, change).0
                }
                (ChangeKind::Join, Outcome::Fail) => {
                    &*one.f == RETRY_UNWIPED
                        && !NOT_REFUSALS.contains(&error(one))
                        && partial_presence(world, change).1
                }
                (ChangeKind::Join, Outcome::Info) => {
                    &*one.f == RETRY_UNWIPED
                        && error(one) == ANSWERED_ERROR
                        && partial_presence(world, change).1
                }
                _ => false,
            }
    };
    let proved = !tried.is_empty() && tried.iter().all(proves);
    Finding::of(
        proved,
        "its operations were not refused that way, or the member was fully present or absent",
    )
}

/// From the last views before a change: whether a database or truststore listed the member, and whether some
/// source lacked it or had it pending.
fn partial_presence(world: &RunFacts<'_>, change: &VerifiedChange<'_>) -> (bool, bool) {
    let until_ns = change.began();
    let done = world.changes.iter().filter(|one| {
        one.member == change.member
            && one.operation.outcome != Outcome::Fail
            && one.began() < until_ns
    });
    let from_ns = done.map(VerifiedChange::ended).max().unwrap_or(0);
    let inside =
        |view: &&harness_core::view::View| from_ns <= view.start_ns && view.end_ns <= until_ns;
    let (mut kept, mut lacks) = (false, false);
    for of in world.node_sources() {
        if world.membership(of.2, until_ns) != ImpliedMembership::In {
            continue;
        }
        let Some(members) = world
            .readings(of)
            .iter()
            .copied()
            .rfind(inside)
            .and_then(|view| view.members())
        else {
            continue;
        };
        let entries: Vec<&Member> = members
            .iter()
            .filter(|one| world.identify(one) == change.member)
            .collect();
        kept |= !entries.is_empty() && [Source::Database, Source::Truststore].contains(&of.0);
        lacks |= entries.is_empty()
            || entries
                .iter()
                .any(|one| one.state == Some(MemberState::Pending));
    }
    (kept, lacks)
}

/// Two members, half of all or more, were down; one was started, and no write succeeded until the other was.
pub(super) fn not_restored(claim: &WitnessClaim<'_, '_>) -> Finding {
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
            [WRITE_PROBE, DATA_WRITE].contains(&&*one.f)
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
    Finding::of(
        proved,
        "a write succeeded, or two members were not down as claimed",
    )
}

/// An operation timed out although no fault had been active since one settle time before it.
pub(super) fn hung(claim: &WitnessClaim<'_, '_>) -> Finding {
    let Some(one) = claim.operations().first().copied() else {
        return refuted(NO_OPERATIONS);
    };
    let Some(end_ns) = one.completed_ns else {
        return refuted("it has no completion");
    };
    let from_ns = one.invoked_ns.saturating_sub(claim.world.settle_ns());
    let proved = error(one) == "timeout" && !claim.world.fault_active(from_ns, end_ns);
    Finding::of(proved, "it did not time out, or a fault was active")
}
