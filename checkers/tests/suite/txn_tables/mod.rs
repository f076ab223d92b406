//! A minimal history for each anomaly, with the expected name, ruled-out models and witness text.

mod replies;
mod witnesses;

use std::time::{Duration, Instant};

use crate::common::judge;
use harness_checkers::{
    registry::{self, verify},
    verify::Verification,
};
use harness_core::{
    event::{Event, EventType, Process},
    history::{History, pair},
    meta::Meta,
    verdict::{Budget, CheckInput, CheckResult, Exhausted, Verdict},
};
use proptest::prelude::*;
use serde_json::{Value, json};

/// One event: process, type, value.
type Line = (u64, &'static str, Value);

fn history(lines: &[Line]) -> History {
    pair(
        lines
            .iter()
            .zip(0..)
            .map(|((process, kind, value), index)| Event {
                index,
                time_ns: index * 100_000_000,
                process: Process::Client(*process),
                node: None,
                event_type: match *kind {
                    "invoke" => EventType::Invoke,
                    "ok" => EventType::Ok,
                    "fail" => EventType::Fail,
                    _ => EventType::Info,
                },
                f: "txn".into(),
                value: value.clone(),
                error: None,
            }),
    )
    .unwrap()
}

/// A transaction that overlaps no other.
fn alone(process: u64, end: &'static str, value: Value) -> [Line; 2] {
    [
        (process, "invoke", invocation(&value)),
        (process, end, value),
    ]
}

/// Transactions that all run at the same time, each of a process of its own, with their outcomes.
fn together(all: &[(&'static str, Value)]) -> Vec<Line> {
    let begin = all
        .iter()
        .zip(0..)
        .map(|((_, value), process)| (process, "invoke", invocation(value)));
    let end = all
        .iter()
        .zip(0..)
        .map(|((end, value), process)| (process, *end, value.clone()));
    begin.chain(end).collect()
}

/// The invocation value for a result: reads without their values.
fn invocation(value: &Value) -> Value {
    let steps = value.as_array().unwrap().iter();
    steps
        .map(|step| {
            if step[0] == "r" {
                json!(["r", step[1], null])
            } else {
                step.clone()
            }
        })
        .collect::<Vec<_>>()
        .into()
}

fn check(name: &str, options: &Value, lines: &[Line]) -> CheckResult {
    let checker = registry::checker(name, options).unwrap();
    judge(&*checker, &history(lines), &Meta::default())
}

/// As [`check`], and asserts that the verifier confirms each witness.
fn verified(name: &str, options: &Value, lines: &[Line]) -> CheckResult {
    let result = check(name, options, lines);
    let (history, meta) = (history(lines), Meta::default());
    for finding in verify(options, &CheckInput::of_history(&history, &meta), &result) {
        assert_eq!(finding, Verification::Confirmed, "{:?}", result.witnesses);
    }
    result
}

fn anomalies(result: &CheckResult) -> Vec<String> {
    result.figures["anomalies"]
        .as_object()
        .unwrap()
        .keys()
        .cloned()
        .collect()
}

struct Row {
    what: &'static str,
    checker: &'static str,
    lines: Vec<Line>,
    anomalies: &'static [&'static str],
    not: &'static [&'static str],
}

fn lists() -> Vec<Row> {
    let row = |what, lines, anomalies, not| Row {
        what,
        checker: "list-append",
        lines,
        anomalies,
        not,
    };
    vec![
        row(
            "nothing wrong, one outcome not known",
            [
                together(&[
                    ("ok", json!([["append", "x", 1], ["r", "y", null]])),
                    ("info", json!([["append", "x", 2]])),
                ]),
                alone(0, "ok", json!([["r", "x", [1, 2]]])).to_vec(),
            ]
            .concat(),
            &[],
            &[],
        ),
        row(
            "a transaction that contradicts itself",
            alone(0, "ok", json!([["append", "x", 1], ["r", "x", null]])).to_vec(),
            &["internal"],
            &["read-atomic"],
        ),
        row(
            "a failed element in a read, and below one that took effect",
            together(&[
                ("fail", json!([["append", "x", 1]])),
                ("ok", json!([["append", "x", 2]])),
                ("ok", json!([["r", "x", [1, 2]]])),
            ]),
            &["G1a", "dirty-update"],
            &["read-committed"],
        ),
        row(
            "half-done work",
            together(&[
                ("ok", json!([["append", "x", 1], ["append", "x", 2]])),
                ("ok", json!([["r", "x", [1]]])),
                ("ok", json!([["r", "x", [1, 2]]])),
            ]),
            &["G-single", "G1b"],
            &["read-committed"],
        ),
        row(
            "a read of the future",
            alone(0, "ok", json!([["r", "x", [1]], ["append", "x", 1]])).to_vec(),
            &["future-read"],
            &["read-committed"],
        ),
        row(
            "an element twice",
            together(&[
                ("ok", json!([["append", "x", 1]])),
                ("ok", json!([["r", "x", [1, 1]]])),
            ]),
            &["duplicate-elements"],
            &["read-uncommitted"],
        ),
        row(
            "an element from nowhere",
            alone(0, "ok", json!([["r", "x", [7]]])).to_vec(),
            &["unwritten-read"],
            &["read-uncommitted"],
        ),
        row(
            "two orders",
            together(&[
                ("ok", json!([["append", "x", 1]])),
                ("ok", json!([["append", "x", 2]])),
                ("ok", json!([["append", "x", 3]])),
                ("ok", json!([["r", "x", [1, 3]]])),
                ("ok", json!([["r", "x", [1, 2, 3]]])),
            ]),
            &["incompatible-order"],
            &["read-committed"],
        ),
        row(
            "writes interleaved",
            together(&[
                ("ok", json!([["append", "x", 1], ["append", "y", 1]])),
                ("ok", json!([["append", "x", 2], ["append", "y", 2]])),
                ("ok", json!([["r", "x", [1, 2]]])),
                ("ok", json!([["r", "y", [2, 1]]])),
            ]),
            &["G0"],
            &["read-uncommitted"],
        ),
        row(
            "each saw the other",
            together(&[
                ("ok", json!([["append", "x", 1], ["r", "y", [1]]])),
                ("ok", json!([["append", "y", 1], ["r", "x", [1]]])),
            ]),
            &["G1c"],
            &["read-committed"],
        ),
        row(
            "one part seen, the other missed",
            together(&[
                ("ok", json!([["append", "x", 1], ["append", "y", 1]])),
                ("ok", json!([["r", "x", [1]], ["r", "y", null]])),
            ]),
            &["G-single"],
            &["consistent-view", "repeatable-read"],
        ),
        row(
            "a long fork",
            together(&[
                ("ok", json!([["append", "x", 1]])),
                ("ok", json!([["append", "y", 1]])),
                ("ok", json!([["r", "x", [1]], ["r", "y", null]])),
                ("ok", json!([["r", "x", null], ["r", "y", [1]]])),
            ]),
            &["G-nonadjacent"],
            &["repeatable-read", "snapshot-isolation"],
        ),
        row(
            "write skew",
            together(&[
                ("ok", json!([["r", "x", null], ["append", "y", 1]])),
                ("ok", json!([["r", "y", null], ["append", "x", 1]])),
            ]),
            &["G2-item"],
            &["repeatable-read"],
        ),
        row(
            "a lost update",
            together(&[
                ("ok", json!([["r", "x", null], ["append", "x", 1]])),
                ("ok", json!([["r", "x", null], ["append", "x", 2]])),
            ]),
            &["G2-item", "lost-update"],
            &["cursor-stability", "update-atomic"],
        ),
        row(
            "a stale read by another process",
            [
                alone(0, "ok", json!([["append", "x", 1]])),
                alone(1, "ok", json!([["r", "x", null]])),
            ]
            .concat(),
            &["G-single-realtime"],
            &["strong-snapshot-isolation"],
        ),
        row(
            "a process that does not see its own work",
            [
                alone(0, "ok", json!([["append", "x", 1]])),
                alone(0, "ok", json!([["r", "x", null]])),
            ]
            .concat(),
            &["G-single-process"],
            &["strong-session-snapshot-isolation"],
        ),
        row(
            "work of an unknown outcome may come late",
            [
                alone(0, "info", json!([["append", "x", 1]])),
                alone(1, "ok", json!([["r", "x", null]])),
                alone(1, "ok", json!([["r", "x", [1]]])),
            ]
            .concat(),
            &[],
            &[],
        ),
        row(
            "a write seen before it was invoked",
            [
                alone(1, "ok", json!([["r", "x", [1]]])),
                alone(0, "ok", json!([["append", "x", 1]])),
            ]
            .concat(),
            &["G1c-realtime"],
            &["strong-read-committed"],
        ),
        row(
            "writes in the wrong order",
            [
                alone(0, "ok", json!([["append", "x", 1]])),
                alone(1, "ok", json!([["append", "x", 2]])),
                alone(2, "ok", json!([["r", "x", [2, 1]]])),
            ]
            .concat(),
            &["G0-realtime"],
            &["strong-read-uncommitted"],
        ),
    ]
}

fn registers() -> Vec<Row> {
    let row = |what, lines, anomalies, not| Row {
        what,
        checker: "rw-register",
        lines,
        anomalies,
        not,
    };
    vec![
        row(
            "nothing wrong",
            [
                alone(
                    0,
                    "ok",
                    json!([["w", "x", 1], ["r", "x", 1], ["w", "x", 2]]),
                ),
                alone(1, "ok", json!([["r", "x", 2]])),
            ]
            .concat(),
            &[],
            &[],
        ),
        row(
            "a failed value",
            together(&[
                ("fail", json!([["w", "x", 1]])),
                ("ok", json!([["r", "x", 1]])),
            ]),
            &["G1a"],
            &["read-committed"],
        ),
        row(
            "half-done work",
            together(&[
                ("ok", json!([["w", "x", 1], ["w", "x", 2]])),
                ("ok", json!([["r", "x", 1]])),
            ]),
            &["G1b"],
            &["read-committed"],
        ),
        row(
            "a transaction that contradicts itself",
            together(&[
                ("ok", json!([["w", "x", 1], ["r", "x", 2]])),
                ("ok", json!([["w", "x", 2]])),
            ]),
            &["internal"],
            &["read-atomic"],
        ),
        row(
            "the second value comes from a transaction that observed the reader",
            together(&[
                ("ok", json!([["w", "x", 1]])),
                ("ok", json!([["r", "x", 1], ["r", "x", 2], ["w", "y", 1]])),
                ("ok", json!([["w", "x", 2], ["r", "y", 1]])),
            ]),
            &["G1c", "internal"],
            &["read-committed"],
        ),
        row(
            "a read of the future",
            alone(0, "ok", json!([["r", "x", 1], ["w", "x", 1]])).to_vec(),
            &["future-read"],
            &["read-committed"],
        ),
        row(
            "values that replaced each other",
            together(&[
                ("ok", json!([["r", "x", 1], ["w", "x", 2]])),
                ("ok", json!([["r", "x", 2], ["w", "x", 1]])),
            ]),
            &["G1c", "cyclic-versions"],
            &["read-committed"],
        ),
        row(
            "two unwritten values",
            alone(0, "ok", json!([["r", "x", 1]]))
                .into_iter()
                .chain(alone(0, "ok", json!([["r", "x", 2]])))
                .collect(),
            &["unwritten-read"],
            &["read-uncommitted"],
        ),
        row(
            "a lost update",
            together(&[
                ("ok", json!([["w", "x", 1]])),
                ("ok", json!([["r", "x", 1], ["w", "x", 2]])),
                ("ok", json!([["r", "x", 1], ["w", "x", 3]])),
            ]),
            &["G2-item", "lost-update"],
            &["cursor-stability", "update-atomic"],
        ),
        row(
            "write skew",
            together(&[
                ("ok", json!([["r", "x", null], ["w", "y", 1]])),
                ("ok", json!([["r", "y", null], ["w", "x", 1]])),
            ]),
            &["G2-item"],
            &["repeatable-read"],
        ),
        row(
            "a value that had been replaced in real time",
            [
                alone(0, "ok", json!([["w", "x", 1]])),
                alone(1, "ok", json!([["w", "x", 2]])),
                alone(2, "ok", json!([["r", "x", 1]])),
            ]
            .concat(),
            &["G-single-realtime"],
            &["strong-snapshot-isolation"],
        ),
        row(
            "a process that goes back",
            [
                alone(0, "ok", json!([["w", "x", 1]])),
                alone(0, "ok", json!([["w", "x", 2]])),
                alone(0, "ok", json!([["r", "x", 1]])),
            ]
            .concat(),
            &["G-single-process"],
            &["strong-session-snapshot-isolation"],
        ),
    ]
}

#[test]
fn anomalies_by_name() {
    for row in lists().into_iter().chain(registers()) {
        let result = check(row.checker, &Value::Null, &row.lines);
        assert_eq!(
            anomalies(&result),
            row.anomalies,
            "{}: {}",
            row.what,
            result.summary
        );
        assert_eq!(result.figures["not"], json!(row.not), "{}", row.what);
        let verdict = if row.anomalies.is_empty() {
            Verdict::Valid
        } else {
            Verdict::Invalid
        };
        assert_eq!(result.verdict, verdict, "{}: {}", row.what, result.summary);
        for witness in &result.witnesses {
            println!("{}: {} {}", witness.kind, witness.title, witness.story);
            assert!(
                witness.story.matches(". ").count() <= 2,
                "{}",
                witness.story
            );
        }
    }
}

#[test]
fn models_decide_what_is_invalid() {
    let skew = together(&[
        ("ok", json!([["r", "x", null], ["append", "y", 1]])),
        ("ok", json!([["r", "y", null], ["append", "x", 1]])),
    ]);
    let torn = together(&[
        ("ok", json!([["append", "x", 1], ["append", "y", 1]])),
        ("ok", json!([["r", "x", [1]], ["r", "y", null]])),
    ]);
    let fork = together(&[
        ("ok", json!([["append", "x", 1]])),
        ("ok", json!([["append", "y", 1]])),
        ("ok", json!([["r", "x", [1]], ["r", "y", null]])),
        ("ok", json!([["r", "x", null], ["r", "y", [1]]])),
    ]);
    for (model, of_fork) in [
        ("parallel-snapshot-isolation", Verdict::Valid),
        ("causal", Verdict::Valid),
        ("snapshot-isolation", Verdict::Invalid),
    ] {
        let options = json!({ "model": model });
        assert_eq!(check("append", &options, &fork).verdict, of_fork, "{model}");
    }
    for (model, of_skew, of_torn) in [
        ("read-committed", Verdict::Valid, Verdict::Valid),
        (
            "parallel-snapshot-isolation",
            Verdict::Valid,
            Verdict::Invalid,
        ),
        ("snapshot-isolation", Verdict::Valid, Verdict::Invalid),
        ("consistent-view", Verdict::Valid, Verdict::Invalid),
        ("read-atomic", Verdict::Valid, Verdict::Invalid),
        ("repeatable-read", Verdict::Invalid, Verdict::Invalid),
        ("serializable", Verdict::Invalid, Verdict::Invalid),
        ("strong-serializable", Verdict::Invalid, Verdict::Invalid),
    ] {
        let options = json!({ "model": model });
        assert_eq!(check("append", &options, &skew).verdict, of_skew, "{model}");
        assert_eq!(check("append", &options, &torn).verdict, of_torn, "{model}");
    }
    let error = registry::checker("append", &json!({"model": "best"}))
        .err()
        .unwrap();
    assert!(error.to_string().contains("strict-serializable"), "{error}");
    assert!(registry::checker("rw-register", &json!({"modle": "x"})).is_err());
}

/// A non-repeatable read has no serial order, whichever value came first.
#[test]
fn a_register_that_changes_under_its_reader() {
    let twice = together(&[
        ("ok", json!([["w", "x", 1]])),
        ("ok", json!([["r", "x", 1], ["r", "x", 2]])),
        ("ok", json!([["w", "x", 2]])),
    ]);
    for (model, expected) in [
        ("read-committed", Verdict::Valid),
        ("consistent-view", Verdict::Invalid),
        ("forward-consistent-view", Verdict::Invalid),
        ("update-serializable", Verdict::Invalid),
        ("repeatable-read", Verdict::Invalid),
        ("read-atomic", Verdict::Invalid),
        ("serializable", Verdict::Invalid),
    ] {
        let result = verified("rw-register", &json!({ "model": model }), &twice);
        assert_eq!(result.verdict, expected, "{model}: {}", result.summary);
        let stories: Vec<&str> = result.witnesses.iter().map(|one| &*one.story).collect();
        let stories = stories.join("\n");
        assert!(
            model != "repeatable-read"
                || stories.contains("it read x=1, and T0 wrote that before T2 wrote x=2")
                || stories.contains("it read x=2, and T2 wrote that before T0 wrote x=1"),
            "{stories}"
        );
    }
}

#[test]
fn consistent_view_is_refuted_if_every_version_order_has_a_g_single() {
    let options = json!({"model": "consistent-view"});
    let fuzzy = together(&[
        ("ok", json!([["w", "x", 40]])),
        ("ok", json!([["w", "x", 41]])),
        ("ok", json!([["r", "x", 40], ["r", "x", 41]])),
    ]);
    let fractured = together(&[
        ("ok", json!([["w", "x", 1], ["w", "y", 1]])),
        ("ok", json!([["w", "x", 2], ["w", "y", 2]])),
        ("ok", json!([["r", "x", 1], ["r", "y", 2]])),
    ]);
    for (lines, kind) in [(&fuzzy, "no-view-order"), (&fractured, "fractured-read")] {
        let result = verified("rw-register", &options, lines);
        assert_eq!(result.verdict, Verdict::Invalid, "{}", result.summary);
        assert_eq!(result.witnesses[0].kind, kind);
    }

    // Write skew has no serial order, but a consistent view.
    let skew = together(&[
        ("ok", json!([["r", "x", null], ["w", "y", 1]])),
        ("ok", json!([["r", "y", null], ["w", "x", 1]])),
    ]);
    let mut claim = check("rw-register", &Value::Null, &skew);
    claim.witnesses[0].kind = "no-view-order".to_owned();
    let (history, meta) = (history(&skew), Meta::default());
    let found = verify(&options, &CheckInput::of_history(&history, &meta), &claim);
    assert!(matches!(found[0], Verification::Refuted(_)), "{found:?}");
}
