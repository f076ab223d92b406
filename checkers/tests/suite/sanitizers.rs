//! The checker `logs` on the reports that small programs have printed under gcc 12's sanitizers and Go's race detector, and
//! on panics and assertions.

use harness_checkers::{registry, verify::Verification};
use harness_core::{
    history::History,
    meta::{Meta, record::RunSettings},
    signature,
    verdict::{CheckInput, CheckResult, LogText, Unlimited, Verdict, VerdictFile},
};
use serde_json::Value;

const ADDRESS: &str = include_str!("../reports/asan.txt");
const LEAK: &str = include_str!("../reports/lsan.txt");
const UNDEFINED: &str = include_str!("../reports/ubsan.txt");
const THREAD: &str = include_str!("../reports/tsan.txt");
const GO_RACE: &str = include_str!("../reports/race.txt");

fn new_run() -> Meta {
    let mut meta = Meta::default();
    RunSettings::update(&mut meta, |it| it.splits_sanitizer_reports = true);
    meta
}

/// Also verifies each witness.
pub fn check(log: &str, meta: &Meta) -> CheckResult {
    let logs = [LogText {
        node: "n1",
        path: "daemon.log",
        bytes: log.as_bytes(),
    }];
    let history = History::default();
    let input = CheckInput {
        logs: &logs,
        ..CheckInput::of_history(&history, meta)
    };
    let checker = registry::checker("logs", &Value::Null).unwrap();
    let result = checker.check(&input, &Unlimited);
    let verified = registry::verify(&Value::Null, &input, &result);
    assert!(verified.iter().all(|it| *it == Verification::Confirmed));
    result
}

/// What each witness adds to its signature.
fn details(log: &str, meta: &Meta) -> Vec<String> {
    let result = check(log, meta);
    let witnesses = result.witnesses_with_facts(meta).into_iter();
    Vec::from_iter(witnesses.map(|(_, facts)| facts.detail.unwrap_or_default()))
}

#[test]
fn a_report_is_named_by_its_error_and_the_top_function_of_the_product() {
    let without_stack = UNDEFINED.lines().next().unwrap();
    for (report, expected) in [
        (ADDRESS, "heap-use-after-free in store_copy"),
        (LEAK, "detected memory leaks in store_grow"),
        (UNDEFINED, "signed integer overflow in store_add"),
        (without_stack, "signed integer overflow in store.c"),
        (THREAD, "data race in store_count and store_reset"),
        (
            GO_RACE,
            "data race in main.(*store).add and main.(*store).has",
        ),
    ] {
        assert_eq!(details(report, &new_run()), [expected]);
    }
}

#[test]
fn the_order_of_two_accesses_and_the_lines_of_a_build_do_not_matter() {
    let swapped = GO_RACE
        .replace(".add(", ".other(")
        .replace(".has(", ".add(")
        .replace(".other(", ".has(")
        .replace("main.go:", "main.go:1");
    assert_eq!(details(&swapped, &new_run()), details(GO_RACE, &new_run()));
}

#[test]
fn an_old_report_hides_neither_another_nor_a_panic() {
    let cut_off = &GO_RACE[..GO_RACE.find("Goroutine 6").unwrap()];
    let other_race = GO_RACE.replace("main.(*store).has", "example.org/db/v3/app.list");
    let log = [UNDEFINED, cut_off, &other_race, ADDRESS, "panic: at last\n"].concat();
    assert_eq!(
        details(&log, &new_run()),
        [
            "",
            "data race in app.list and main.(*store).add",
            "data race in main.(*store).add and main.(*store).has",
            "heap-use-after-free in store_copy",
            "signed integer overflow in store_add",
        ]
    );
}

#[test]
fn the_witness_shows_both_stacks_of_a_race() {
    let story = &check(GO_RACE, &new_run()).witnesses[0].story;
    for line in ["main.go:8", "Previous write", "main.go:7"] {
        assert!(story.contains(line), "{story}");
    }
}

#[test]
fn a_run_of_an_earlier_release_keeps_its_signatures() {
    let log = [GO_RACE, ADDRESS].concat();
    assert_eq!(details(&log, &Meta::default()), ["", ""]);
}

fn signatures_of(log: &str) -> Vec<String> {
    let meta = new_run();
    let verdict = VerdictFile {
        format_version: 1,
        verdict: Verdict::Invalid,
        results: vec![check(log, &meta)],
    };
    let signatures = signature::signatures(&meta, &verdict, &[]);
    signatures.into_iter().map(|it| it.words).collect()
}

#[test]
fn one_panic_does_not_hide_another() {
    let log = "\
12:00 http: panic serving 10.0.0.1:4001: unknown key a1\\ngoroutine 7 [running]: main.first
12:01 http: panic serving 10.0.0.2:4002: unknown key b2\\ngoroutine 8 [running]: main.second
panic: runtime error: invalid memory address or nil pointer dereference
[signal SIGSEGV: segmentation violation code=0x1 addr=0x20 pc=0xf188b3]
";
    assert_eq!(
        signatures_of(log),
        [
            "logs: fatal panic: runtime error: invalid memory address or nil pointer dereference",
            "logs: panic serving … unknown key …"
        ]
    );
    assert_eq!(check(log, &new_run()).witnesses.len(), 3);
}

#[test]
fn one_assertion_does_not_hide_another() {
    let log = "\
db: src/log.c:12: append: Assertion `n > 0' failed.
SIGABRT: abort
signal arrived during cgo execution
db: src/vfs.c:80: commit: Assertion `page != NULL' failed.
db: src/log.c:12: append: Assertion `n > 0' failed.
";
    assert_eq!(
        signatures_of(log),
        [
            "logs: assertion `n > 0' failed in append",
            "logs: assertion `page != NULL' failed in commit"
        ]
    );
}
