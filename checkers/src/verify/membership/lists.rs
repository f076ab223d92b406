//! Verifies that joins, removes and lists are not linearizable.

use std::collections::BTreeSet;

use harness_core::{
    history::{Operation, Outcome},
    membership::{ChangeKind, LIST},
    order::{InsertAll, OrderBy},
    view::View,
};
use serde_json::{Value, json};

use super::{
    super::{
        Verification,
        order::{self, ModelOp},
    },
    NO_OPERATIONS, WitnessClaim, is_ok, refuted,
    world::{RunFacts, VerifiedChange},
};

/// Joins, removes and lists are not linearizable. Tries each member alone, then all together.
pub(super) fn order(claim: &WitnessClaim<'_, '_>) -> Verification {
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
        .flat_map(|one| listed(world, one).unwrap_or_default());
    let changed = world.changes.iter().map(|change| json!(change.member));
    let first = world.first();
    let members: Vec<Value> = seen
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
            return Verification::Confirmed;
        }
    }
    let mut silent = members;
    silent.order_by_key(Value::to_string);
    silent.dedup();
    silent.retain(|member| {
        begun
            .iter()
            .any(|one| lists(one) && is_silent(world, one, member))
    });
    let acts = on_all(world, &begun, until, &silent);
    let mut names: Vec<Value> = first.iter().map(|name| json!(name)).collect();
    names.retain(|name| !silent.contains(name));
    names.order_by_key(Value::to_string);
    match order::exists("membership", &names.into(), &as_acts(&acts)) {
        Some(exists) => Verification::of(!exists, "there is a legal order"),
        None => Verification::NotTried("too many operations to try all orders".to_owned()),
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
        let has = listed(world, one)?.contains(member);
        (!is_silent(world, one, member)).then(|| as_act(one, "read", json!(has), until))
    };
    begun.iter().filter_map(one).filter(counts).collect()
}

/// The history of all members but the `silent` ones.
fn on_all(
    world: &RunFacts<'_>,
    begun: &[&Operation],
    until: u64,
    silent: &[Value],
) -> Vec<Operation> {
    let one = |one: &&Operation| {
        if &*one.f == LIST {
            let mut names = listed(world, one)?;
            names.retain(|name| !silent.contains(name));
            return Some(as_act(one, LIST, names.into(), until));
        }
        let change = world
            .changes
            .iter()
            .find(|change| change.operation.index == one.index)?;
        let word = match change.kind {
            ChangeKind::Join => "join",
            ChangeKind::Remove => "remove",
        };
        let member = json!(change.member);
        (!silent.contains(&member)).then(|| as_act(one, word, member, until))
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

/// The names in a list, as those of nodes.
fn listed(world: &RunFacts<'_>, list: &Operation) -> Option<Vec<Value>> {
    let names = list.output.as_array().filter(|_| &*list.f == LIST)?;
    let name = |name: &Value| {
        name.as_str()
            .map_or(name.clone(), |name| json!(world.unalias(name)))
    };
    Some(names.iter().map(name).collect())
}

/// Whether a list says nothing about a member: a shell step changed it, or a change of it could still be undone. That
/// is an uncommitted one if the system lists those, and else an indeterminate join.
fn is_silent(world: &RunFacts<'_>, list: &Operation, member: &Value) -> bool {
    let (Some(name), Some(listed_ns)) = (member.as_str(), list.completed_ns) else {
        return false;
    };
    let by_shell = world.changed_by_shell(name, world.horizon_ns);
    let known = world.input.meta.known_behaviour.as_ref();
    let own = || world.changes.iter().filter(|change| change.member == name);
    let lists_uncommitted = known.is_some_and(|known| known.list_anomaly.is_some());
    let can_be_undone = |change: &VerifiedChange<'_>| {
        let outcome = change.operation.outcome;
        let is_of_that_kind = match lists_uncommitted {
            true => outcome != Outcome::Fail,
            false => outcome == Outcome::Info && change.kind == ChangeKind::Join,
        };
        let superseded = own().any(|later| {
            is_ok(later.operation) && change.before(later) && later.ended() < list.invoked_ns
        });
        let lasts = || {
            outcome == Outcome::Info
                && !superseded
                && !was_quiescent(world, change.ended(), list.invoked_ns)
                && (!lists_uncommitted || !all_committed(world, change))
        };
        is_of_that_kind
            && change.began() <= listed_ns
            && (change.ended() >= list.invoked_ns || lasts())
    };
    by_shell.is_some_and(|since_ns| since_ns <= listed_ns) || own().any(can_be_undone)
}

/// Whether the cluster was quiescent at some time in the interval. Quiescence lasts until something begins.
fn was_quiescent(world: &RunFacts<'_>, from_ns: u64, until_ns: u64) -> bool {
    let changes = world.changes.iter().map(VerifiedChange::began);
    let faults = world.input.faults.iter().map(|fault| fault.intended_ns);
    let mut ends = changes.chain(faults).chain([until_ns]);
    ends.any(|at_ns| from_ns < at_ns && at_ns <= until_ns && world.is_quiescent(at_ns))
}

/// Whether the logs have as many committed entries that make this change as there were attempts at it.
fn all_committed(world: &RunFacts<'_>, change: &VerifiedChange<'_>) -> bool {
    let joins = change.kind == ChangeKind::Join;
    let committed = || {
        let views = world.input.views.iter();
        views.filter(|view| view.raft.is_some_and(|at| at.committed == Some(true)))
    };
    let has = |view: &View| world.lists(view.members().unwrap_or_default(), change.member);
    let indices = |listed: bool| -> BTreeSet<u64> {
        let such = committed().filter(|view| has(view) == listed);
        such.filter_map(|view| view.raft?.index).collect()
    };
    let before = indices(!joins);
    let entries: BTreeSet<u64> = committed()
        .filter(|view| has(view) == joins)
        .filter_map(|view| view.raft)
        .filter(|at| {
            at.previous_index
                .is_some_and(|index| before.contains(&index))
        })
        .filter_map(|at| at.index)
        .insert_all();
    let tried = world.changes.iter().filter(|one| {
        (one.member, one.kind) == (change.member, change.kind)
            && one.operation.outcome != Outcome::Fail
    });
    let formed = joins && world.first().contains(&change.member) && !indices(true).contains(&1);
    entries.len() >= tried.count() + usize::from(formed)
}
