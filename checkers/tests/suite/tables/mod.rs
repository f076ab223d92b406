//! For each checker, a table of inputs and expected verdicts.

mod linearizable;
mod runs;

use std::sync::Arc;

use crate::common::judge;
use harness_checkers::{generate, registry::checker};
use harness_core::{
    event::{Event, EventType, OpError, Process},
    fault::FaultRecord,
    history::{History, pair},
    meta::{Meta, NodeMeta, Phase, ProcessExit},
    verdict::{
        Budget, CheckInput, CheckResult, Checker, Exhausted, LogText, Severity, Unlimited, Verdict,
    },
};
use serde_json::{Value, json};

/// A history from `(process, type, f, value)`, one event each half second.
fn history(lines: &[(u64, &str, &str, Value)]) -> History {
    let events = lines
        .iter()
        .enumerate()
        .map(|(index, (process, kind, f, value))| Event {
            index: index as u64,
            time_ns: index as u64 * 500_000_000,
            process: Process::Client(*process),
            node: Some(format!("n{}", process % 5 + 1).into()),
            event_type: match *kind {
                "invoke" => EventType::Invoke,
                "ok" => EventType::Ok,
                "fail" => EventType::Fail,
                _ => EventType::Info,
            },
            f: (*f).into(),
            value: value.clone(),
            error: (*kind == "fail").then(|| OpError {
                kind: "busy".into(),
                message: String::new(),
            }),
        });
    pair(events).expect("the lines pair up")
}

fn named(name: &str) -> Box<dyn Checker> {
    checker(name, &Value::Null).unwrap()
}

/// An invocation and its completion.
type Pair = [(u64, &'static str, &'static str, Value); 2];

fn kinds(result: &CheckResult) -> Vec<&str> {
    result
        .witnesses
        .iter()
        .map(|witness| witness.kind.as_str())
        .collect()
}

#[test]
fn set_full() {
    type Lines = Vec<(u64, &'static str, &'static str, Value)>;
    let add = |value: i64, end: &'static str| {
        vec![
            (1, "invoke", "add", json!(value)),
            (1, end, "add", json!(value)),
        ]
    };
    let read = |values: Value| {
        vec![
            (2, "invoke", "read", json!(null)),
            (2, "ok", "read", values),
        ]
    };
    let table: Vec<(&str, Vec<Lines>, Verdict, Vec<&str>)> = vec![
        (
            "all there",
            vec![add(1, "ok"), add(2, "ok"), read(json!([1, 2]))],
            Verdict::Valid,
            vec![],
        ),
        (
            "no read at the end",
            vec![add(1, "ok"), read(json!([1])), add(2, "ok")],
            Verdict::Unknown,
            vec![],
        ),
        (
            "nothing acknowledged",
            vec![read(json!([]))],
            Verdict::Unknown,
            vec![],
        ),
        (
            "lost, never read",
            vec![add(1, "ok"), add(2, "ok"), read(json!([1]))],
            Verdict::Invalid,
            vec!["lost"],
        ),
        (
            "lost after a read",
            vec![add(1, "ok"), read(json!([1])), read(json!([]))],
            Verdict::Invalid,
            vec!["lost"],
        ),
        (
            "stale only",
            vec![add(1, "ok"), read(json!([])), read(json!([1]))],
            Verdict::Valid,
            vec![],
        ),
        (
            "duplicated",
            vec![add(1, "ok"), read(json!([1, 1]))],
            Verdict::Invalid,
            vec!["duplicated"],
        ),
        (
            "info appears",
            vec![add(1, "ok"), add(2, "info"), read(json!([1, 2]))],
            Verdict::Valid,
            vec![],
        ),
        (
            "info does not",
            vec![add(1, "ok"), add(2, "info"), read(json!([1]))],
            Verdict::Valid,
            vec![],
        ),
        (
            "info appears and vanishes",
            vec![
                add(1, "ok"),
                add(2, "info"),
                read(json!([1, 2])),
                read(json!([1])),
            ],
            Verdict::Invalid,
            vec!["lost"],
        ),
        (
            "failed appears",
            vec![add(1, "ok"), add(2, "fail"), read(json!([1, 2]))],
            Verdict::Invalid,
            vec!["failed-present"],
        ),
        (
            "never added",
            vec![add(1, "ok"), read(json!([1, 7]))],
            Verdict::Invalid,
            vec!["unexpected"],
        ),
        (
            "before it was added",
            vec![
                add(1, "ok"),
                read(json!([1, 7])),
                add(7, "ok"),
                read(json!([1, 7])),
            ],
            Verdict::Invalid,
            vec!["unexpected"],
        ),
    ];
    for (what, lines, verdict, expected) in table {
        let lines: Lines = lines.into_iter().flatten().collect();
        // An info retires the process.
        let mut retired = 1;
        let lines: Lines = lines
            .into_iter()
            .map(|(process, kind, f, value)| {
                let process = if process == 1 { retired } else { process };
                if kind == "info" {
                    retired += 10;
                }
                (process, kind, f, value)
            })
            .collect();
        let result = judge(&*named("set-full"), &history(&lines), &Meta::default());
        assert_eq!(
            (result.verdict, kinds(&result)),
            (verdict, expected),
            "{what}: {}",
            result.summary
        );
    }
    let stale = history(&[add(1, "ok"), read(json!([])), read(json!([1]))].concat());
    let strict = checker("set-full", &json!({"linearizable": true})).unwrap();
    assert_eq!(
        judge(&*strict, &stale, &Meta::default()).verdict,
        Verdict::Invalid
    );
}

#[test]
fn bank() {
    let meta = Meta {
        workload_options: json!({"total": 20, "accounts": [0, 1], "allow_negative": false, "other": 1}),
        ..Meta::default()
    };
    let table = [
        (json!({"0": 10, "1": 10}), Verdict::Valid, vec![]),
        (
            json!({"0": 10, "1": 9}),
            Verdict::Invalid,
            vec!["wrong-total"],
        ),
        (
            json!({"0": 21, "1": -1}),
            Verdict::Invalid,
            vec!["negative"],
        ),
        (json!({"0": 20}), Verdict::Invalid, vec!["missing-account"]),
        (
            json!({"0": 10, "1": 10, "2": 0}),
            Verdict::Invalid,
            vec!["unexpected-account"],
        ),
        (
            json!({"0": 20, "1": null}),
            Verdict::Invalid,
            vec!["null-balance"],
        ),
        (
            json!([]),
            Verdict::Invalid,
            vec!["wrong-total", "missing-account"],
        ),
        (json!("closed"), Verdict::Unknown, vec![]),
    ];
    for (value, verdict, expected) in table {
        let shown = history(&[
            (1, "invoke", "read", json!(null)),
            (1, "ok", "read", value.clone()),
        ]);
        let result = judge(&*named("bank"), &shown, &meta);
        assert_eq!(
            (result.verdict, kinds(&result)),
            (verdict, expected),
            "{value}"
        );
        assert!(
            result
                .witnesses
                .iter()
                .all(|witness| witness.culprits == [0])
        );
    }
    assert_eq!(
        judge(&*named("bank"), &History::default(), &meta).verdict,
        Verdict::Unknown
    );
}
