//! `linearizable` on registers and other objects.

use super::*;

#[test]
fn stale_read_names_times_values_nodes_faults_and_explanation() {
    let history = history(&[
        (2, "invoke", "write", json!(["x", 3])),
        (2, "ok", "write", json!(["x", 3])),
        (2, "invoke", "write", json!(["x", 5])),
        (2, "ok", "write", json!(["x", 5])),
        (4, "invoke", "read", json!(["x", null])),
        (4, "ok", "read", json!(["x", 5])),
        (7, "invoke", "read", json!(["x", null])),
        (7, "ok", "read", json!(["x", 3])),
    ]);
    let fault = FaultRecord {
        id: 2,
        kind: "partition".into(),
        label: "partition leader: n3 | n1 n2 n4 n5".into(),
        nodes: vec!["n3".into()],
        asked_ns: Some(1),
        observed_ns: Some(2),
        ..FaultRecord::default()
    };
    let options = json!({"stale_read_explanation": "leaders answer reads without a quorum"});
    let meta = Meta::default();
    let faults = [fault];
    let input = CheckInput {
        history: &history,
        faults: &faults,
        logs: &[],
        views: &[],
        meta: &meta,
    };
    let result = checker("linearizable", &options)
        .unwrap()
        .check(&input, &Unlimited);
    assert_eq!(result.verdict, Verdict::Invalid);
    let witness = &result.witnesses[0];
    assert_eq!(witness.title, "A read went back in time.");
    assert_eq!(
        witness.story,
        "Process 7 on n3 read x=3 at 3.50 s; process 4 had read x=5, and that read had ended at 2.50 s. \
         Fault 2 was active on n3 then: partition leader: n3 | n1 n2 n4 n5."
    );
    assert_eq!(witness.operations, [0, 4, 6]);
    assert_eq!(witness.culprits, [6]);
    assert_eq!(
        witness.explanation.as_deref(),
        Some("leaders answer reads without a quorum")
    );
}

#[test]
fn linearizable_anomalies_by_kind() {
    let w = |value: i64| json!(["x", value]);
    let write = |process, value: i64| {
        [
            (process, "invoke", "write", w(value)),
            (process, "ok", "write", w(value)),
        ]
    };
    let read = |process, value: Value| {
        [
            (process, "invoke", "read", json!(["x", null])),
            (process, "ok", "read", json!(["x", value])),
        ]
    };
    let cas = |process, old, new| {
        let value = json!(["x", [old, new]]);
        [
            (process, "invoke", "cas", value.clone()),
            (process, "ok", "cas", value),
        ]
    };
    let failed = [(1, "invoke", "write", w(9)), (1, "fail", "write", w(9))];
    let table: Vec<(&str, Vec<Pair>)> = vec![
        ("unwritten-read", vec![write(1, 1), read(2, json!(8))]),
        (
            "failed-write-read",
            vec![write(1, 1), failed, read(2, json!(9))],
        ),
        ("future-read", vec![read(2, json!(1)), write(1, 1)]),
        (
            "stale-read",
            vec![
                write(1, 1),
                write(2, 2),
                read(3, json!(1)),
                read(3, json!(2)),
            ],
        ),
        (
            "lost-write",
            vec![
                write(1, 1),
                write(2, 2),
                read(3, json!(1)),
                read(4, json!(1)),
            ],
        ),
        (
            "lost-write",
            vec![write(2, 2), read(3, json!(null)), read(4, json!(null))],
        ),
        (
            "stale-read",
            vec![
                write(2, 2),
                read(3, json!(null)),
                write(2, 3),
                read(3, json!(null)),
                read(4, json!(3)),
            ],
        ),
        (
            "cas-should-have-failed",
            vec![write(1, 1), write(2, 2), cas(3, 1, 4)],
        ),
    ];
    for (kind, operations) in table {
        let history = history(&operations.into_iter().flatten().collect::<Vec<_>>());
        let result = judge(&*named("linearizable"), &history, &Meta::default());
        assert_eq!(kinds(&result), [kind], "{:?}", result.witnesses);
        assert_eq!(result.verdict, Verdict::Invalid);
    }
}

#[test]
fn observed_mismatch_counts_as_a_read_and_other_failures_do_not() {
    let mut shown = history(&[
        (1, "invoke", "write", json!(["x", 1])),
        (1, "ok", "write", json!(["x", 1])),
        (2, "invoke", "cas", json!(["x", [1, 2]])),
        (2, "fail", "cas", json!(["x", [1, 2]])),
    ]);
    assert_eq!(
        judge(&*named("linearizable"), &shown, &Meta::default()).verdict,
        Verdict::Valid
    );
    let error = shown.operations[1].error.as_mut().unwrap();
    Arc::make_mut(error).kind = harness_core::format::MISMATCH.into();
    assert_eq!(
        judge(&*named("linearizable"), &shown, &Meta::default()).verdict,
        Verdict::Invalid
    );
}

struct ExhaustedBudget;
impl Budget for ExhaustedBudget {
    fn spend(&self, _memory_bytes: u64) -> Result<(), Exhausted> {
        Err(Exhausted::Time)
    }
}

#[test]
fn a_limit_gives_unknown_and_reports_progress() {
    let mut parameters = generate::Parameters::new(generate::GeneratedWorkload::Register, 5_000);
    parameters.keys = 1;
    let history = harness_core::history::pair(generate::collect(&parameters).unwrap()).unwrap();
    let meta = Meta::default();
    let input = CheckInput::of_history(&history, &meta);
    let result = named("linearizable").check(&input, &ExhaustedBudget);
    assert_eq!(result.verdict, Verdict::Unknown);
    assert!(
        result.summary.contains("out of time after"),
        "{}",
        result.summary
    );
}

#[test]
fn other_objects() {
    let done = |process: u64, f: &'static str, argument: Value, result: Value| {
        [(process, "invoke", f, argument), (process, "ok", f, result)]
    };
    let null = || json!(null);
    let table: Vec<(&str, Vec<Pair>, Verdict)> = vec![
        (
            "mutex",
            vec![
                done(1, "acquire", null(), null()),
                done(1, "release", null(), null()),
                done(2, "acquire", null(), null()),
            ],
            Verdict::Valid,
        ),
        (
            "mutex",
            vec![
                done(1, "acquire", null(), null()),
                done(2, "acquire", null(), null()),
            ],
            Verdict::Invalid,
        ),
        (
            "counter",
            vec![
                done(1, "add", json!(2), json!(2)),
                done(1, "decrement", null(), null()),
                done(2, "read", null(), json!(1)),
            ],
            Verdict::Valid,
        ),
        (
            "counter",
            vec![
                done(1, "increment", json!(5), json!(5)),
                done(1, "decrement", json!(2), json!(2)),
                done(2, "read", null(), json!(3)),
            ],
            Verdict::Valid,
        ),
        (
            "counter",
            vec![
                done(1, "increment", json!("much"), json!("much")),
                done(2, "read", null(), json!(1)),
            ],
            Verdict::Unknown,
        ),
        (
            "counter",
            vec![
                done(1, "add", json!(2), json!(2)),
                done(2, "read", null(), json!(1)),
            ],
            Verdict::Invalid,
        ),
        (
            "set",
            vec![
                done(1, "add", json!(2), json!(2)),
                done(1, "add", json!(1), json!(1)),
                done(2, "read", null(), json!([2, 1])),
            ],
            Verdict::Valid,
        ),
        (
            "set",
            vec![
                done(1, "add", json!(2), json!(2)),
                done(2, "read", null(), json!([])),
            ],
            Verdict::Invalid,
        ),
        (
            "list",
            vec![
                done(1, "append", json!(2), json!(2)),
                done(1, "append", json!(1), json!(1)),
                done(2, "read", null(), json!([2, 1])),
            ],
            Verdict::Valid,
        ),
        (
            "list",
            vec![
                done(1, "append", json!(2), json!(2)),
                done(1, "append", json!(1), json!(1)),
                done(2, "read", null(), json!([1, 2])),
            ],
            Verdict::Invalid,
        ),
        (
            "queue",
            vec![
                done(1, "enqueue", json!(1), json!(1)),
                done(1, "enqueue", json!(2), json!(2)),
                done(2, "dequeue", null(), json!(1)),
            ],
            Verdict::Valid,
        ),
        (
            "queue",
            vec![
                done(1, "enqueue", json!(1), json!(1)),
                done(1, "enqueue", json!(2), json!(2)),
                done(2, "dequeue", null(), json!(2)),
            ],
            Verdict::Invalid,
        ),
        (
            "stack",
            vec![
                done(1, "push", json!(1), json!(1)),
                done(1, "push", json!(2), json!(2)),
                done(2, "pop", null(), json!(2)),
            ],
            Verdict::Valid,
        ),
        (
            "stack",
            vec![
                done(1, "push", json!(1), json!(1)),
                done(2, "pop", null(), null()),
            ],
            Verdict::Invalid,
        ),
        (
            "multi-register",
            vec![
                done(
                    1,
                    "txn",
                    json!([["write", "x", 1]]),
                    json!([["write", "x", 1]]),
                ),
                done(
                    2,
                    "txn",
                    json!([["read", "x", null]]),
                    json!([["read", "x", 1]]),
                ),
            ],
            Verdict::Valid,
        ),
        (
            "multi-register",
            vec![
                done(
                    1,
                    "txn",
                    json!([["write", "x", 1]]),
                    json!([["write", "x", 1]]),
                ),
                done(
                    2,
                    "txn",
                    json!([["read", "x", null]]),
                    json!([["read", "x", 2]]),
                ),
            ],
            Verdict::Invalid,
        ),
        (
            "membership",
            vec![
                done(1, "join", json!("n2"), null()),
                done(1, "join", json!("n1"), null()),
                done(1, "remove", json!("n2"), null()),
                done(2, "list", null(), json!(["n1"])),
            ],
            Verdict::Valid,
        ),
        (
            "membership",
            vec![
                done(1, "join", json!("n2"), null()),
                done(1, "remove", json!("n2"), null()),
                done(2, "list", null(), json!(["n2"])),
            ],
            Verdict::Invalid,
        ),
    ];
    for (model, operations, verdict) in table {
        let history = history(&operations.into_iter().flatten().collect::<Vec<_>>());
        let checker = checker("linearizable", &json!({ "model": model })).unwrap();
        let result = judge(&*checker, &history, &Meta::default());
        assert_eq!(
            result.verdict, verdict,
            "{model}: {} {:?}",
            result.summary, history.operations
        );
    }
}

#[test]
fn more_operations_open_at_once_than_a_word_has_bits() {
    for width in [63_u64, 64, 65, 130, 600] {
        for last in [1, 2] {
            let mut lines: Vec<(u64, &str, &str, Value)> = vec![(0, "invoke", "write", json!(1))];
            lines.extend((1..width).map(|process| (process, "invoke", "read", json!(null))));
            lines.push((0, "ok", "write", json!(1)));
            lines.extend((1..width - 1).map(|process| (process, "ok", "read", json!(1))));
            lines.push((width - 1, "ok", "read", json!(last)));
            let options = json!({"model": "cas-register", "zones": false, "keyed": "no"});
            let result = judge(
                &*checker("linearizable", &options).unwrap(),
                &history(&lines),
                &Meta::default(),
            );
            let expected = if last == 1 {
                Verdict::Valid
            } else {
                Verdict::Invalid
            };
            assert_eq!(
                result.verdict, expected,
                "{width} {last}: {}",
                result.summary
            );
        }
    }
}
