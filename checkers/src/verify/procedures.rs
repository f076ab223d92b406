//! Verifies the witnesses of `procedures` from the operations that they name, and from the views.

use harness_core::{
    history::{Operation, Outcome},
    membership::roster::host,
    operation::{ClusterChange, OperationKinds},
    verdict::{CheckInput, Witness},
    view::{Member, View},
};
use serde_json::Value;

use super::Verification;

pub(crate) fn witness(_: &Value, input: &CheckInput<'_>, witness: &Witness) -> Verification {
    let all = &input.history.operations;
    let named = witness.operations.iter();
    let named = Vec::from_iter(named.filter_map(|index| all.iter().find(|it| it.index == *index)));
    let is_ok = |operation: &Operation| operation.outcome == Outcome::Ok;
    let is_proved = match (witness.kind.as_str(), &named[..]) {
        ("unfinished", [failed]) => all.iter().all(|later| {
            let is_same = later.f == failed.f && later.input["member"] == failed.input["member"];
            later.index < failed.index || !is_same || !is_ok(later)
        }),
        (kind @ ("old-release" | "old-certificate"), [done, inspect]) => {
            let has = &inspect.output[kind.trim_start_matches("old-")];
            is_ok(done) && is_ok(inspect) && done.index < inspect.index && done.output["to"] != *has
        }
        ("old-identity", [done]) => is_ok(done) && shows_old(input, witness, done),
        ("two-clusters", [recovery, probe]) => {
            let dropped = recovery.input["others"].as_array();
            is_ok(recovery)
                && recovery.index < probe.index
                && probe.output["in"] == true
                && dropped.is_some_and(|dropped| dropped.contains(&probe.input["member"]))
        }
        _ => false,
    };
    Verification::of(is_proved, "the operations that it names do not show that")
}

/// Whether the last view of some source before the witness's end has the member's first name or address.
fn shows_old(input: &CheckInput<'_>, witness: &Witness, done: &Operation) -> bool {
    let mut nodes = input.meta.nodes.iter();
    let Some(node) = nodes.find(|node| done.input["member"] == node.name.as_str()) else {
        return false;
    };
    let kinds = OperationKinds::of(input.meta);
    let is_old = |member: &Member| {
        let has_old_name = member.name.as_ref() == Some(&node.name);
        let has_old_address = member.address.as_deref().map(host) == Some(&node.address);
        (has_old_name && kinds.changes(&done.f, ClusterChange::Name))
            || (has_old_address && kinds.changes(&done.f, ClusterChange::Address))
    };
    let before = || {
        input
            .views
            .iter()
            .filter(|it| it.start_ns <= witness.end_ns)
    };
    let is_last = |view: &View| {
        before().all(|other| {
            (other.source, &other.label, &other.node) != (view.source, &view.label, &view.node)
                || other.start_ns <= view.start_ns
        })
    };
    before()
        .filter(|view| view.start_ns >= witness.start_ns)
        .any(|view| view.members().is_some_and(|it| it.iter().any(is_old)) && is_last(view))
}
