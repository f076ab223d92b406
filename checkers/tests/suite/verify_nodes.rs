//! Tests the verifiers of availability, crashes, logs, owned mutexes and multi-registers. True witnesses are
//! confirmed, and any false detail is refuted.

use crate::common::judge;
use harness_checkers::{
    registry::{self, verify},
    verify::Verification,
};
use harness_core::{
    event::{Event, EventType, Process},
    history::{History, pair},
    meta::{Meta, NodeMeta, Phase, ProcessExit},
    verdict::{CheckInput, CheckResult, LogText, Unlimited},
};
use serde_json::{Value, json};

const MS: u64 = 1_000_000;
const HEALED_MS: u64 = 1_000;
const LIMIT_MS: u64 = 500;

fn event(
    at_ms: u64,
    process: u64,
    node: Option<&str>,
    f: &str,
    event_type: EventType,
    value: Value,
) -> Event {
    Event {
        index: 0,
        time_ns: at_ms * MS,
        process: Process::Client(process),
        node: node.map(Into::into),
        event_type,
        f: f.into(),
        value,
        error: None,
    }
}

fn history(mut events: Vec<Event>) -> History {
    for (index, event) in (0..).zip(&mut events) {
        event.index = index;
    }
    pair(events).unwrap()
}

/// Attempts at a node: when each ended after healing, and whether it served.
fn attempts(of: &[(&'static str, &[(u64, bool)])]) -> (History, Meta) {
    let mut events = Vec::new();
    for (process, (node, ends)) in (0..).zip(of) {
        for (after_ms, served) in *ends {
            let end = match served {
                true => EventType::Ok,
                false => EventType::Fail,
            };
            let at_ms = HEALED_MS + after_ms;
            let of = |at_ms, kind| {
                event(
                    at_ms,
                    process,
                    Some(node),
                    "availability",
                    kind,
                    Value::Null,
                )
            };
            events.extend([of(at_ms - 10, EventType::Invoke), of(at_ms, end)]);
        }
    }
    let meta = Meta {
        phases: vec![Phase {
            name: "recover".to_owned(),
            start_ns: i64::try_from(HEALED_MS * MS).unwrap(),
            end_ns: None,
        }],
        workload_options: json!({"recovery_timeout_ms": LIMIT_MS, "live_nodes": ["n1", "n2", "n3"]}),
        ..Meta::default()
    };
    (history(events), meta)
}

fn run_checker(history: &History, meta: &Meta, checker: &str, options: &Value) -> CheckResult {
    judge(
        &*registry::checker(checker, options).unwrap(),
        history,
        meta,
    )
}

fn findings(
    history: &History,
    meta: &Meta,
    options: &Value,
    result: &CheckResult,
) -> Vec<Verification> {
    verify(options, &CheckInput::of_history(history, meta), result)
}

#[test]
fn availability_witnesses_are_verified() {
    let never: &[(u64, bool)] = &[(100, false), (400, false), (520, false)];
    let late = &[(100, false), (480, false), (600, true)];
    let soon = &[(100, false), (480, true)];
    let (real, meta) = attempts(&[("n1", never), ("n2", late), ("n3", soon)]);
    let result = run_checker(&real, &meta, "availability", &Value::Null);
    assert_eq!(result.witnesses.len(), 2);
    let confirmed = vec![Verification::Confirmed; 2];
    assert_eq!(findings(&real, &meta, &Value::Null, &result), confirmed);
    // Verify the same witness against runs that differ in one detail.
    let refuted = |of: &[(&'static str, &[(u64, bool)])], change: fn(&mut Meta)| {
        let (history, mut meta) = attempts(of);
        change(&mut meta);
        let found = findings(&history, &meta, &Value::Null, &result);
        assert!(matches!(found[0], Verification::Refuted(_)), "{found:?}");
    };
    let nothing = |_: &mut Meta| {};
    refuted(&[("n1", soon)], nothing);
    refuted(&[("n1", &[(100, false), (400, false)])], nothing);
    refuted(&[("n2", never)], nothing);
    refuted(&[("n1", never)], |meta| meta.phases.clear());
    refuted(&[("n1", never)], |meta| {
        meta.workload_options["live_nodes"] = json!(["n2"])
    });
    refuted(&[("n1", never)], |meta| {
        meta.workload_options["recovery_timeout_ms"] = json!(5000)
    });
    // The checker's options override the stored ones.
    let patient = json!({"recovery_timeout_ms": 5000});
    let found = findings(&real, &meta, &patient, &result);
    assert!(matches!(found[0], Verification::Refuted(_)), "{found:?}");
}

fn exit(signal: Option<i32>, code: Option<i32>, core: bool, expected: bool) -> ProcessExit {
    ProcessExit {
        pid: 812,
        code,
        signal,
        core,
        wall_ns: 7 * MS,
        expected,
    }
}

fn ended(exit: ProcessExit, core_dumps: &[&str]) -> Meta {
    let node = NodeMeta {
        name: "n1".to_owned(),
        exits: vec![exit],
        core_dumps: core_dumps.iter().map(|path| (*path).to_owned()).collect(),
        cores_visible: Some(true),
        ..NodeMeta::default()
    };
    Meta {
        nodes: vec![node],
        ..Meta::default()
    }
}

#[test]
fn crash_witnesses_are_verified() {
    let none = history(Vec::new());
    let clean_exit = exit(None, Some(0), false, false);
    let guilty = [
        exit(Some(11), None, true, false),
        exit(Some(6), None, false, false),
        exit(Some(6), None, false, true),
        exit(Some(15), None, true, true),
        exit(Some(9), None, false, false),
        exit(Some(15), None, false, false),
        exit(None, Some(2), false, false),
        exit(None, None, false, false),
    ];
    for exit in &guilty {
        let meta = ended(exit.clone(), &["/var/crash/core.1"]);
        let result = run_checker(&none, &meta, "crashes", &Value::Null);
        let found = findings(&none, &meta, &Value::Null, &result);
        assert_eq!(found, vec![Verification::Confirmed; 2], "{exit:?}");
        // The witnesses do not fit a clean exit, or another process, time, node or core file.
        let lies = [
            ended(clean_exit.clone(), &[]),
            ended(
                ProcessExit {
                    pid: 813,
                    ..exit.clone()
                },
                &["/var/crash/core.2"],
            ),
            ended(
                ProcessExit {
                    wall_ns: 8 * MS,
                    ..exit.clone()
                },
                &[],
            ),
            Meta::default(),
        ];
        for lie in lies {
            let found = findings(&none, &lie, &Value::Null, &result);
            let refuted = found
                .iter()
                .all(|one| matches!(one, Verification::Refuted(_)));
            assert!(refuted, "{exit:?} {found:?}");
        }
        // A wrong witness kind is refuted.
        for kind in ["crash", "killed", "exit"] {
            let mut other = result.clone();
            if other.witnesses[0].kind != kind {
                other.witnesses[0].kind = kind.to_owned();
                let found = findings(&none, &meta, &Value::Null, &other);
                assert!(
                    matches!(found[0], Verification::Refuted(_)),
                    "{exit:?} {kind}"
                );
            }
        }
    }
    // An expected kill is not a crash.
    let wanted = ended(exit(Some(9), None, false, true), &[]);
    let killed = ended(exit(Some(9), None, false, false), &[]);
    let result = run_checker(&none, &killed, "crashes", &Value::Null);
    let found = findings(&none, &wanted, &Value::Null, &result);
    assert!(matches!(found[0], Verification::Refuted(_)), "{found:?}");
}

#[test]
fn a_lock_has_one_owner_and_registers_are_read_together() {
    let one = |at, process, f, kind, value| event(at, process, None, f, kind, value);
    let whole = |at, process, f, input: Value, output: Value| {
        [
            one(at, process, f, EventType::Invoke, input),
            one(at + 1, process, f, EventType::Ok, output),
        ]
    };
    let of = |operations: &[(u64, &'static str, Value, Value)]| {
        let events = (0..).zip(operations);
        let events = events.flat_map(|(at, (process, f, input, output))| {
            whole(10 * at, *process, f, input.clone(), output.clone())
        });
        history(events.collect())
    };
    let nil = Value::Null;
    let lock = |operations: &[(u64, &'static str)]| {
        let operations: Vec<_> = operations
            .iter()
            .map(|(process, f)| (*process, *f, nil.clone(), nil.clone()))
            .collect();
        of(&operations)
    };
    let read = |x: Value, y: Value| json!([["r", "x", x], ["r", "y", y]]);
    let write = json!([["w", "x", 1], ["w", "y", 1]]);
    let registers = |seen: Value| {
        of(&[
            (0, "txn", write.clone(), write.clone()),
            (1, "txn", read(nil.clone(), nil.clone()), seen),
        ])
    };
    let cases = [
        (
            "owned-mutex",
            lock(&[(0, "acquire"), (1, "release")]),
            lock(&[(0, "acquire"), (0, "release")]),
        ),
        (
            "owned-mutex",
            lock(&[(0, "acquire"), (1, "acquire")]),
            lock(&[(0, "acquire"), (0, "release"), (1, "acquire")]),
        ),
        (
            "multi-register",
            registers(read(json!(1), nil.clone())),
            registers(read(json!(1), json!(1))),
        ),
    ];
    let meta = Meta::default();
    for (model, broken, legal) in cases {
        let options = json!({"model": model});
        let result = run_checker(&broken, &meta, "linearizable", &options);
        assert!(!result.witnesses.is_empty(), "{model}: {}", result.summary);
        let found = findings(&broken, &meta, &options, &result);
        assert_eq!(found, vec![Verification::Confirmed; found.len()], "{model}");
        let found = findings(&legal, &meta, &options, &result);
        assert!(
            matches!(found[0], Verification::Refuted(_)),
            "{model}: {found:?}"
        );
    }
}

#[test]
fn log_witnesses_are_verified() {
    let (none, meta) = (history(Vec::new()), Meta::default());
    let bytes = b"level=info msg=ready\nlxd: src/raft.c:12: f: Assertion `x' failed.\n";
    let log = |node, path, bytes| LogText { node, path, bytes };
    let logs = [log("n1", "lxd.log", bytes)];
    let input = |logs| CheckInput {
        logs,
        ..CheckInput::of_history(&none, &meta)
    };
    let known = registry::checker("logs", &Value::Null).unwrap();
    let result = known.check(&input(&logs), &Unlimited);
    assert_eq!(result.witnesses.len(), 1);
    assert_eq!(
        verify(&Value::Null, &input(&logs), &result),
        [Verification::Confirmed]
    );
    let lies = [
        log("n2", "lxd.log", bytes),
        log("n1", "other.log", bytes),
        log("n1", "lxd.log", &bytes[21..]),
        log(
            "n1",
            "lxd.log",
            b"level=info msg=ready\nlxd: src/raft.c:12: f: Assertion `x' holds.\n",
        ),
    ];
    for lie in lies.chunks(1) {
        let found = verify(&Value::Null, &input(lie), &result);
        assert!(
            matches!(found[..], [Verification::Refuted(_)]),
            "{lie:?} {found:?}"
        );
    }
}
