//! Checkers of a whole run: stats, logs, crashes, availability, faults.

use super::*;

#[test]
fn stats_wants_an_ok_of_each_kind() {
    let shown = history(&[
        (1, "invoke", "read", json!(null)),
        (1, "ok", "read", json!(1)),
        (1, "invoke", "write", json!(1)),
        (1, "fail", "write", json!(1)),
    ]);
    let result = judge(&*named("stats"), &shown, &Meta::default());
    assert_eq!(result.verdict, Verdict::Unknown);
    assert_eq!(result.summary, "no write ever succeeded");
    // `retry-unwiped` tests for a refusal, so it need not succeed.
    let probed = history(&[
        (1, "invoke", "read", json!(null)),
        (1, "ok", "read", json!(1)),
        (1, "invoke", "retry-unwiped", json!(1)),
        (1, "fail", "retry-unwiped", json!(1)),
    ]);
    let of_probe = judge(&*named("stats"), &probed, &Meta::default());
    assert_eq!(of_probe.verdict, Verdict::Valid);
    assert_eq!(
        result.figures["errors"],
        json!([{"f": "write", "outcome": "fail", "kind": "busy", "count": 1}])
    );
    assert_eq!(result.figures["latency"]["p50_ms"], json!(500.0));
    assert_eq!(
        judge(&*named("stats"), &History::default(), &Meta::default()).verdict,
        Verdict::Unknown
    );
}

fn logs_of(text: &[u8]) -> CheckResult {
    let (history, meta) = (History::default(), Meta::default());
    let logs = [LogText {
        node: "n1",
        path: "app.log",
        bytes: text,
    }];
    named("logs").check(
        &CheckInput {
            history: &history,
            faults: &[],
            logs: &logs,
            views: &[],
            meta: &meta,
        },
        &Unlimited,
    )
}

#[test]
fn a_systems_own_lines_are_errors_only_with_its_option() {
    use harness_checkers::{registry, verify::Finding};
    let bytes = b"started\nE0042 wal is corrupt\n";
    assert_eq!(logs_of(bytes).verdict, Verdict::Valid);
    let (history, meta) = (History::default(), Meta::default());
    let logs = [LogText {
        node: "n1",
        path: "app.log",
        bytes,
    }];
    let input = CheckInput {
        logs: &logs,
        ..CheckInput::of_history(&history, &meta)
    };
    let options = json!({"errors": {"bad-wal": "^E[0-9]+ wal"}});
    let result = registry::checker("logs", &options)
        .unwrap()
        .check(&input, &Unlimited);
    assert_eq!(
        (result.verdict, &*result.witnesses[0].kind),
        (Verdict::Invalid, "bad-wal")
    );
    assert!(matches!(
        registry::verify(&options, &input, &result)[..],
        [Finding::Confirmed]
    ));
    assert!(registry::checker("logs", &json!({"errors": {"open": "("}})).is_err());
}

#[test]
fn logs() {
    let bad: [(&str, &str); 16] = [
        (
            "assertion",
            "dqlite-demo: src/leader.c:42: leader__close: Assertion `rc == 0' failed.",
        ),
        (
            "assertion",
            "app: uv_truncate.c:1: uvTruncateWorkCb: Assertion `i < n_segments' failed.",
        ),
        (
            "panic",
            "panic: runtime error: index out of range [3] with length 3",
        ),
        (
            "panic",
            "2026/01/01 12:00:00 http: panic serving 10.0.0.1:5: boom",
        ),
        ("panic", "thread 'main' panicked at src/main.rs:4:5:"),
        (
            "go-runtime",
            "fatal error: all goroutines are asleep - deadlock!",
        ),
        ("go-runtime", "fatal error: concurrent map writes"),
        ("fatal-signal", "SIGSEGV: segmentation violation"),
        (
            "fatal-signal",
            "[signal SIGSEGV: segmentation violation code=0x1 addr=0x0 pc=0x0]",
        ),
        ("fatal-signal", "signal arrived during cgo execution"),
        ("data-race", "WARNING: DATA RACE"),
        (
            "sanitizer",
            "==12==ERROR: AddressSanitizer: heap-use-after-free on address 0x1",
        ),
        (
            "sanitizer",
            "src/a.c:12:5: runtime error: signed integer overflow",
        ),
        ("heap", "double free or corruption (!prev)"),
        (
            "restart-failure",
            "raft_start(): io: closed segment 0000000000000001-0000000000000009 is past last snapshot snapshot-1-1-1",
        ),
        (
            "restart-failure",
            "load closed segment 0000000000000001-0000000000000009: found 8 entries (expected 9)",
        ),
    ];
    for (kind, line) in bad {
        let result = logs_of(format!("fine\n{line}\nmore\n").as_bytes());
        assert_eq!(
            (result.verdict, kinds(&result)),
            (Verdict::Invalid, vec![kind]),
            "{line}"
        );
        assert!(
            result.notes[0].text.contains("n1:app.log line 2"),
            "{}",
            result.notes[0].text
        );
    }
    for line in [
        "no known leader",
        "no available dqlite leader server found",
        "LIBRAFT 1 src/replication.c:9 log mismatch -> truncate",
        "write: No space left on device",
        "Error: database is locked",
    ] {
        let result = logs_of(line.as_bytes());
        assert_eq!(result.verdict, Verdict::Valid, "{line}");
        assert_eq!(result.notes[0].severity, Severity::Warning, "{line}");
    }
    for line in [
        "assertion levels: none",
        "Don't panic, all is well",
        "took the fatal error path: none",
        "checksum ok",
    ] {
        assert!(logs_of(line.as_bytes()).notes.is_empty(), "{line}");
    }
    let hostile = logs_of(b"panic: <script>\x1b[2J\xff\xfe</script>\n");
    assert!(!hostile.witnesses[0].story.contains('\u{1b}'));
    assert_eq!(logs_of(b"").verdict, Verdict::Unknown);
}

#[test]
fn crashes() {
    let exit = |code, signal, core, expected| ProcessExit {
        pid: 7,
        code,
        signal,
        core,
        wall_ns: 5,
        expected,
    };
    let table = [
        (
            vec![
                exit(Some(0), None, false, true),
                exit(None, Some(9), false, true),
            ],
            Some(true),
            Verdict::Valid,
        ),
        (
            vec![exit(None, Some(11), false, false)],
            Some(false),
            Verdict::Invalid,
        ),
        (
            vec![exit(None, Some(6), true, true)],
            Some(true),
            Verdict::Invalid,
        ),
        (
            vec![exit(Some(2), None, false, false)],
            Some(true),
            Verdict::Invalid,
        ),
        (
            vec![exit(None, Some(9), false, false)],
            Some(true),
            Verdict::Invalid,
        ),
        (
            vec![exit(Some(0), None, false, false)],
            Some(true),
            Verdict::Valid,
        ),
        // The verdict is the same where core dumps are lost.
        (
            vec![exit(None, Some(6), false, true)],
            Some(false),
            Verdict::Invalid,
        ),
        (
            vec![exit(None, Some(15), false, true)],
            Some(false),
            Verdict::Valid,
        ),
        (vec![], Some(false), Verdict::Valid),
        (vec![], None, Verdict::Valid),
    ];
    for (exits, cores_visible, verdict) in table {
        let node = NodeMeta {
            name: "n1".into(),
            exits: exits.clone(),
            cores_visible,
            cores_reason: "piped away".into(),
            ..NodeMeta::default()
        };
        let meta = Meta {
            nodes: vec![node],
            ..Meta::default()
        };
        let result = judge(&*named("crashes"), &History::default(), &meta);
        assert_eq!(
            result.verdict, verdict,
            "{exits:?} {cores_visible:?}: {}",
            result.summary
        );
        assert_eq!(result.witnesses.is_empty(), verdict != Verdict::Invalid);
        let lost = result.notes.iter().filter(|note| note.kind == "cores-lost");
        let lost: Vec<_> = lost.map(|note| (note.severity, &*note.text)).collect();
        let warning = (
            harness_core::verdict::Severity::Warning,
            "a core dump on n1 would have been lost: piped away",
        );
        assert_eq!(
            lost,
            Vec::from_iter((cores_visible != Some(true)).then_some(warning))
        );
    }
    let node = NodeMeta {
        name: "n1".into(),
        core_dumps: vec!["/core.7".into()],
        cores_visible: Some(true),
        ..NodeMeta::default()
    };
    let meta = Meta {
        nodes: vec![node],
        ..Meta::default()
    };
    assert_eq!(
        judge(&*named("crashes"), &History::default(), &meta).verdict,
        Verdict::Invalid
    );
    assert_eq!(
        judge(&*named("crashes"), &History::default(), &Meta::default()).verdict,
        Verdict::Unknown
    );
}

#[test]
fn the_sigsegv_explanation_is_added_only_to_sigsegv_witnesses() {
    let exit = |signal| ProcessExit {
        pid: 7,
        code: None,
        signal: Some(signal),
        core: false,
        wall_ns: 5,
        expected: false,
    };
    let node = NodeMeta {
        name: "n1".into(),
        exits: vec![exit(11), exit(6)],
        core_dumps: vec!["/core".into()],
        cores_visible: Some(true),
        ..NodeMeta::default()
    };
    let meta = Meta {
        nodes: vec![node],
        ..Meta::default()
    };
    let configured = harness_checkers::registry::checker(
        "crashes",
        &serde_json::json!({ "explanation_for_sigsegv": "known" }),
    )
    .unwrap();
    let result = judge(&*configured, &History::default(), &meta);
    let explained: Vec<Option<&str>> = result
        .witnesses
        .iter()
        .map(|witness| witness.explanation.as_deref())
        .collect();
    assert_eq!(explained, [Some("known"), None, None]);
}

#[test]
fn availability() {
    let phase = Phase {
        name: "recover".into(),
        start_ns: 1_000_000_000,
        end_ns: None,
    };
    let attempt = |process: u64, end: &'static str| {
        [
            (process, "invoke", "availability", json!(null)),
            (process, end, "availability", json!(null)),
        ]
    };
    let warm_up = [
        (9, "invoke", "read", json!(null)),
        (9, "ok", "read", json!(null)),
    ];
    // Process p works on n(p mod 5 + 1); events are half a second apart.
    let table: Vec<(&str, Vec<Pair>, Value, Verdict)> = vec![
        (
            "both at once",
            vec![attempt(0, "ok"), attempt(1, "ok")],
            json!({}),
            Verdict::Valid,
        ),
        (
            "second try",
            vec![attempt(0, "fail"), attempt(0, "ok")],
            json!({"live_nodes": ["n1"]}),
            Verdict::Valid,
        ),
        (
            "never",
            vec![attempt(0, "ok"), attempt(1, "fail"), attempt(1, "fail")],
            json!({"recovery_timeout_ms": 2000}),
            Verdict::Invalid,
        ),
        (
            "too late",
            vec![attempt(1, "fail"), attempt(1, "fail"), attempt(1, "ok")],
            json!({"recovery_timeout_ms": 2000}),
            Verdict::Invalid,
        ),
        (
            "cut off",
            vec![attempt(0, "ok"), attempt(1, "fail")],
            json!({}),
            Verdict::Unknown,
        ),
        (
            "not tried",
            vec![attempt(0, "ok")],
            json!({"live_nodes": ["n1", "n4"]}),
            Verdict::Unknown,
        ),
        ("no attempts", vec![], json!({}), Verdict::Unknown),
    ];
    for (what, attempts, workload_options, verdict) in table {
        let lines: Vec<_> = warm_up
            .clone()
            .into_iter()
            .chain(attempts.into_iter().flatten())
            .collect();
        let meta = Meta {
            phases: vec![phase.clone()],
            workload_options,
            ..Meta::default()
        };
        let result = judge(&*named("availability"), &history(&lines), &meta);
        assert_eq!(result.verdict, verdict, "{what}: {}", result.summary);
        if verdict == Verdict::Invalid {
            assert_eq!(result.witnesses[0].nodes, ["n2"]);
        }
    }
    let never_there = judge(
        &*named("availability"),
        &History::default(),
        &Meta::default(),
    );
    assert_eq!(never_there.verdict, Verdict::NotApplicable);
}

#[test]
fn faults() {
    let fault = |kind: &str, observed: Option<u64>, healed: Option<u64>, self_healed| FaultRecord {
        id: 1,
        kind: kind.into(),
        label: format!("{kind} n1"),
        nodes: vec!["n1".into()],
        intended_ns: 1,
        asked_ns: Some(2),
        observed_ns: observed,
        heal_asked_ns: healed,
        healed_ns: healed,
        self_healed,
        ..FaultRecord::default()
    };
    let good = fault("kill", Some(3), Some(4), false);
    let table = [
        (vec!["none"], vec![], Verdict::NotApplicable),
        (vec!["kill"], vec![good.clone()], Verdict::Valid),
        (
            vec!["kill"],
            vec![fault("kill", None, Some(4), false), good.clone()],
            Verdict::Valid,
        ),
        (vec!["kill"], vec![], Verdict::Unknown),
        (
            vec!["kill"],
            vec![fault("kill", None, Some(4), false)],
            Verdict::Unknown,
        ),
        (
            vec!["kill"],
            vec![fault("kill", Some(3), None, false)],
            Verdict::Unknown,
        ),
        (
            vec!["kill"],
            vec![fault("kill", Some(3), Some(4), true)],
            Verdict::Unknown,
        ),
        (
            vec!["kill", "kill"],
            vec![
                good.clone(),
                FaultRecord {
                    asked_ns: None,
                    problems: vec!["its trigger never fired: it waited for a join".into()],
                    ..fault("kill", None, None, false)
                },
            ],
            Verdict::Unknown,
        ),
        (vec!["kill", "partition"], vec![good], Verdict::Unknown),
    ];
    for (nemesis, faults, verdict) in table {
        let meta = Meta {
            nemesis: nemesis.iter().map(|kind| (*kind).to_owned()).collect(),
            ..Meta::default()
        };
        let history = History::default();
        let input = CheckInput {
            history: &history,
            faults: &faults,
            logs: &[],
            views: &[],
            meta: &meta,
        };
        let result = named("faults").check(&input, &Unlimited);
        assert_eq!(result.verdict, verdict, "{nemesis:?} {}", result.summary);
    }
}
