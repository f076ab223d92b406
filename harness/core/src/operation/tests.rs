//! What the descriptions say about single operations, with and without those of a run.

use std::sync::Arc;

use serde_json::json;

use super::*;
use crate::{
    event::{OpError, Process},
    history::Outcome,
};

fn operation(f: &str, input: Value, error_kind: Option<&str>) -> Operation {
    Operation {
        index: 0,
        invoked_ns: 0,
        process: Process::Client(0),
        node: None,
        f: f.into(),
        input: input.into(),
        outcome: error_kind.map_or(Outcome::Ok, |_| Outcome::Fail),
        completed_index: Some(1),
        completed_ns: Some(1),
        output: Value::Null.into(),
        error: error_kind.map(|kind| Arc::new(OpError::new(kind, ""))),
    }
}

/// The descriptions after they were stored with a run and read again.
fn stored(kinds: Vec<OperationKind>) -> OperationKinds {
    let mut meta = Meta::default();
    RunSettings::update(&mut meta, |settings| settings.operation_kinds = kinds);
    let text = serde_json::to_string(&meta).unwrap();
    OperationKinds::of(&serde_json::from_str(&text).unwrap())
}

#[test]
fn a_bare_history_has_the_built_in_descriptions() {
    let kinds = OperationKinds::of(&Meta::default());
    let transfer = |to: u8| json!({"from": 0, "to": to, "amount": 2});
    // Whether it only reads, writes, certainly changes the data, and needs a commit.
    for (f, input, error_kind, expected) in [
        ("read", json!(null), None, [true, false, false, false]),
        ("add", json!(1), None, [false, true, true, true]),
        ("add", json!(1), Some("busy"), [false, true, true, true]),
        (
            "cas",
            json!([0, [1, 2]]),
            Some(MISMATCH),
            [false, true, true, false],
        ),
        (
            "transfer",
            transfer(1),
            Some(NO_COVER),
            [false, true, true, false],
        ),
        ("transfer", transfer(0), None, [false, true, false, true]),
        (
            "txn",
            json!([["r", 1, null]]),
            None,
            [true, false, false, false],
        ),
        (
            "txn",
            json!([["w", 1, 2]]),
            None,
            [false, true, false, true],
        ),
        (
            "txn",
            json!([["append", 1, 2]]),
            None,
            [false, true, true, true],
        ),
        ("dequeue", json!(null), None, [false; 4]),
        (
            "availability",
            json!(null),
            None,
            [false, false, false, true],
        ),
        ("join", json!({"member": "n4"}), None, [false; 4]),
        ("undescribed", json!(1), None, [false; 4]),
    ] {
        let operation = operation(f, input, error_kind);
        let found = [
            kinds.only_reads(&operation),
            kinds.writes(&operation),
            kinds.certainly_changes_data(&operation),
            kinds.needs_commit(&operation),
        ];
        assert_eq!(found, expected, "{operation:?}");
    }
}

#[test]
fn a_run_describes_its_own_operations_and_overrides_built_in_names() {
    let kinds = stored(vec![
        OperationKind::write("create", DataChange::Other).or_declined_as("exists"),
        OperationKind::write("rename", DataChange::Other),
        OperationKind::procedure("relabel", &[ClusterChange::Name]).or_always_refused(),
    ]);
    assert!(kinds.needs_commit(&operation("create", json!("a"), Some("busy"))));
    assert!(!kinds.needs_commit(&operation("create", json!("a"), Some("exists"))));
    assert!(kinds.changes("relabel", ClusterChange::Name) && kinds.may_be_refused("relabel"));
    assert!(!kinds.is_procedure("rename"));
    assert!(kinds.is_procedure("recover"));
}

#[test]
fn the_invariants_count_every_write_only_in_a_run_that_describes_its_operations() {
    let write = operation("write", json!([0, 1]), None);
    let describing = stored(vec![OperationKind::write("write", DataChange::Assign)]);
    assert!(describing.shows_writable_cluster(&write));
    let older = OperationKinds::default();
    assert!(!older.shows_writable_cluster(&write));
    assert!(older.shows_writable_cluster(&operation("add", json!(1), None)));
}

#[test]
fn the_stored_form_is_stable() {
    let kinds = [
        OperationKind::read("get"),
        OperationKind::write("swap", DataChange::CompareAndSet),
        OperationKind::procedure("move", &[ClusterChange::RaftConfiguration]).or_always_refused(),
    ];
    let expected = json!([
        {"f": "get", "effect": "read"},
        {"f": "swap", "effect": {"write": "compare-and-set"}, "declined_as": ["cas-mismatch", "no-cover"]},
        {"f": "move", "effect": {"procedure": ["raft-configuration"]}, "may_be_refused": true},
    ]);
    assert_eq!(json!(kinds), expected);
}
