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
    use harness_checkers::{registry, verify::Verification};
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
        [Verification::Confirmed]
    ));
    assert!(registry::checker("logs", &json!({"errors": {"open": "("}})).is_err());
}

#[test]
fn logs() {
    let bad = [
        ("panic", "thread 'main' (812) panicked at src/main.rs:4:5:"),
        (
            "uncaught-exception",
            r#"Exception in thread "SyncThread:1" java.lang.OutOfMemoryError: Java heap space"#,
        ),
        ("uncaught-exception", "Exception in thread Thread-1 (run):"),
        (
            "runtime-abort",
            "# A fatal error has been detected by the Java Runtime Environment:",
        ),
        ("runtime-abort", "Fatal Python error: Aborted"),
        (
            "supervisor-gave-up",
            "Supervisor: {local,db_sup}. Context: shutdown. Reason: reached_max_restart_intensity.",
        ),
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
        (
            "panic",
            "[1898] 2026/12/30 09:33:15.254900 [ERR] monitoring: panic serving 10.83.0.12:48578: runtime error: invalid memory address or nil pointer dereference",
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
    for (line, severity) in [
        ("no known leader", Severity::Info),
        ("no available dqlite leader server found", Severity::Info),
        (
            "LIBRAFT 1 src/replication.c:9 log mismatch -> truncate",
            Severity::Info,
        ),
        ("write: No space left on device", Severity::Warning),
        ("Error: database is locked", Severity::Info),
        ("Traceback (most recent call last):", Severity::Info),
        ("** Generic server <0.9.0> terminating", Severity::Info),
        (
            "WARN java.lang.OutOfMemoryError: Metaspace",
            Severity::Warning,
        ),
    ] {
        let result = logs_of(line.as_bytes());
        assert_eq!(result.verdict, Verdict::Valid, "{line}");
        assert_eq!(result.notes[0].severity, severity, "{line}");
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

/// An add succeeds on n1, and the next is refused at 1 s. From 2 s on, n1 and n2 accept no write.
fn outage() -> (History, Meta) {
    let ends = [
        (0, "ok", "add"),
        (0, "fail", "add"),
        (0, "fail", "availability"),
        (1, "fail", "availability"),
    ];
    let lines =
        ends.map(|(process, end, f)| ["invoke", end].map(|kind| (process, kind, f, json!(1))));
    let mut history = history(lines.as_flattened());
    for operation in &mut history.operations[1..] {
        let (kind, message) = ("refused".into(), format!("no space for {}", operation.f));
        operation.error = Some(OpError { kind, message }.into());
    }
    let meta = Meta {
        phases: vec![Phase {
            name: "recover".into(),
            start_ns: 2_000_000_000,
            end_ns: None,
        }],
        workload_options: json!({"recovery_timeout_ms": 100}),
        ..Meta::default()
    };
    (history, meta)
}

#[test]
fn an_outage_names_what_is_refused_since_when_and_why() {
    let (history, meta) = outage();
    let result = judge(&*named("availability"), &history, &meta);
    let witness = &result.witnesses[0];
    assert_eq!(witness.title, "No member accepts writes.");
    assert!(
        witness
            .story
            .contains("No add has succeeded there since 1.00 s: no space for add.")
    );
    assert!(!format!("{result:?}").contains("heal"));
    let stats = judge(&*named("stats"), &history, &meta);
    assert!(stats.summary.ends_with(": no space for availability"));
}

/// A fault on n1 from that second on, whose heal begins 10 s later and takes 1 s.
fn fault_on_n1(kind: &str, from_s: u64) -> FaultRecord {
    let after = |seconds: u64| Some((from_s + seconds) * 1_000_000_000);
    FaultRecord {
        kind: kind.into(),
        nodes: vec!["n1".into()],
        asked_ns: after(0),
        observed_ns: after(1),
        heal_asked_ns: after(10),
        healed_ns: after(11),
        ..FaultRecord::default()
    }
}

/// Node, second, and exit code or negated signal.
type Exits<'a> = &'a [(&'a str, u64, i32)];

/// Judges [`outage`] with these faults, exits, and log of n1.
fn with_damage(checker: &str, faults: &[FaultRecord], exits: Exits<'_>, log: &str) -> CheckResult {
    let (history, mut meta) = outage();
    for name in ["n1", "n2", "n3"] {
        let own = exits.iter().filter(|(node, ..)| *node == name);
        let exits = own.map(|(_, second, status)| ProcessExit {
            pid: 7,
            code: (*status >= 0).then_some(*status),
            signal: (*status < 0).then_some(-status),
            core: false,
            wall_ns: second * 1_000_000_000,
            expected: *status == -9,
        });
        meta.nodes.push(NodeMeta {
            name: name.into(),
            exits: exits.collect(),
            ..NodeMeta::default()
        });
    }
    meta.phases.push(Phase {
        name: "collect".into(),
        start_ns: i64::MAX,
        end_ns: Some(i64::MAX),
    });
    let logs = &[LogText {
        node: "n1",
        path: "app.log",
        bytes: log.as_bytes(),
    }];
    let input = CheckInput {
        faults,
        logs,
        ..CheckInput::of_history(&history, &meta)
    };
    named(checker).check(&input, &Unlimited)
}

/// Valid with a warning, or else invalid.
fn is_excused(result: &CheckResult) -> bool {
    let is_noted = result
        .notes
        .iter()
        .any(|note| (&*note.kind, note.severity) == ("refused-damage", Severity::Warning));
    assert!(
        result.verdict == Verdict::Invalid || (result.verdict == Verdict::Valid && is_noted),
        "{result:?}"
    );
    result.verdict == Verdict::Valid
}

#[test]
fn only_an_exit_that_refuses_injected_damage_is_no_crash() {
    let table: [(&[&str], Exits<'_>, bool); 13] = [
        (&["truncate"], &[("n1", 11, 1)], true),
        (&["bitflip"], &[("n1", 11, 2)], true),
        (&["remove"], &[("n1", 21, 1), ("n1", 50, 1)], true),
        (&["bitflip", "kill"], &[("n1", 30, -9), ("n1", 41, 1)], true),
        (
            &["bitflip", "lose-writes"],
            &[("n1", 30, -9), ("n1", 41, 1)],
            false,
        ),
        (
            &["bitflip", "kill"],
            &[("n1", 20, -9), ("n1", 30, -9), ("n1", 41, 1)],
            false,
        ),
        (&["lose-writes"], &[("n1", 11, 1)], false),
        (&["power-cut"], &[("n1", 11, 1)], false),
        (&["truncate"], &[("n2", 11, 1)], false),
        (&["truncate"], &[("n1", 9, 1)], false),
        (&["truncate"], &[("n1", 11, -11)], false),
        (&["truncate"], &[("n1", 11, 1), ("n1", 50, 1)], false),
        (
            &["truncate"],
            &[("n1", 21, 1), ("n1", 30, -9), ("n1", 50, 1)],
            false,
        ),
    ];
    for (kinds, exits, expected) in table {
        let faults = kinds
            .iter()
            .zip([10, 30])
            .map(|(kind, from_s)| fault_on_n1(kind, from_s));
        let result = with_damage("crashes", &Vec::from_iter(faults), exits, "");
        assert_eq!(is_excused(&result), expected, "{kinds:?} {exits:?}");
    }
}

#[test]
fn only_a_line_that_refuses_injected_damage_is_no_error() {
    let refusal = "Error: start node: raft_start(): io: load closed segment 01-90: short read";
    let cut = || fault_on_n1("truncate", 10);
    let elsewhere = FaultRecord {
        nodes: vec!["n2".into()],
        ..cut()
    };
    let unobserved = FaultRecord {
        observed_ns: None,
        ..cut()
    };
    // The seconds of the lines around it, and of the exit.
    for (fault, line, [before, after, exit], expected) in [
        (cut(), refusal, [4, 21, 11], true),
        (cut(), "panic: failed to open database", [11, 21, 11], true),
        (
            cut(),
            "panic: runtime error: index out of range",
            [11, 21, 11],
            false,
        ),
        (
            cut(),
            "a.c:1: load: Assertion `n > 0' failed.",
            [11, 21, 11],
            false,
        ),
        (cut(), refusal, [4, 8, 11], false),
        (cut(), refusal, [30, 40, 11], false),
        (cut(), refusal, [4, 21, 5], false),
        (elsewhere, refusal, [4, 21, 11], false),
        (unobserved, refusal, [4, 21, 11], false),
        (fault_on_n1("lose-writes", 10), refusal, [4, 21, 11], false),
    ] {
        let log =
            format!("1970/01/01 00:00:{before:02} a\n{line}\n1970/01/01 00:00:{after:02} b\n");
        let result = with_damage("logs", &[fault], &[("n1", exit, 1)], &log);
        assert_eq!(is_excused(&result), expected, "{log}");
    }
}

#[test]
fn a_lasting_refusal_excuses_only_the_damaged_node_from_serving() {
    for (exit_s, blamed) in [(21, &["n2"][..]), (11, &["n1", "n2"])] {
        let faults = [fault_on_n1("truncate", 10)];
        let result = with_damage("availability", &faults, &[("n1", exit_s, 1)], "");
        assert_eq!(
            Vec::from_iter(result.witnesses.iter().map(|witness| &*witness.nodes[0])),
            blamed
        );
    }
}

#[test]
fn injected_damage_excuses_no_wrong_data() {
    let history = history(&[
        (0, "invoke", "add", json!(1)),
        (0, "ok", "add", json!(1)),
        (0, "invoke", "read", json!(null)),
        (0, "ok", "read", json!([])),
    ]);
    let (faults, meta) = (&[fault_on_n1("truncate", 0)], Meta::default());
    let input = CheckInput {
        faults,
        ..CheckInput::of_history(&history, &meta)
    };
    assert_eq!(
        named("set-full").check(&input, &Unlimited).verdict,
        Verdict::Invalid
    );
}
