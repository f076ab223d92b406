//! Every data checker returns unknown, with a reason, if it judged nothing or a result is malformed.

use crate::common::judge;
use harness_checkers::registry;
use harness_core::{
    format::{self, Format},
    meta::Meta,
    verdict::{CheckResult, HistoryBytes, Severity, Unlimited, Verdict},
};
use serde_json::{Value, json};

/// Each checker with options and operations that it accepts, as `[f, input, output]`.
fn table() -> Vec<(&'static str, Value, Vec<[&'static str; 3]>)> {
    let txn = ["txn", "[[:r 1 nil]]", "[[:r 1 nil]]"];
    let model = |model: &str| json!({ "model": model });
    let mut table = vec![
        ("append", json!({}), vec![txn]),
        ("list-append", model("causal"), vec![txn]),
        ("rw-register", json!({}), vec![txn]),
        ("rw-register", model("snapshot-isolation"), vec![txn]),
        ("weak-isolation", json!({}), vec![txn]),
        ("bank", json!({}), vec![["read", "nil", "{0 5, 1 5}"]]),
        ("counter", json!({}), vec![["read", "nil", "0"]]),
        (
            "set-full",
            json!({}),
            vec![["add", "1", "1"], ["read", "nil", "[1]"]],
        ),
        (
            "total-queue",
            json!({}),
            vec![["enqueue", "1", "1"], ["drain", "nil", "[1]"]],
        ),
        ("fifo-queue", json!({}), vec![["enqueue", "1", "1"]]),
        ("lock", json!({}), vec![["acquire", "nil", "nil"]]),
        ("unique-ids", json!({}), vec![["generate", "nil", "7"]]),
        (
            "causal-reverse",
            json!({}),
            vec![["write", "1", "1"], ["read", "nil", "[1]"]],
        ),
        (
            "long-fork",
            json!({}),
            vec![["read", "[[:r 1 nil] [:r 2 nil]]", "[[:r 1 nil] [:r 2 nil]]"]],
        ),
        ("stats", json!({}), vec![["read", "nil", "1"]]),
    ];
    for (name, operation) in [
        ("register", ["write", "1", "1"]),
        ("cas-register", ["read", "nil", "nil"]),
        ("key-value", ["put", "[1 \"a\"]", "[1 \"a\"]"]),
        ("mutex", ["acquire", "nil", "nil"]),
        ("owned-mutex", ["acquire", "nil", "nil"]),
        ("counter", ["add", "1", "1"]),
        ("set", ["add", "1", "1"]),
        ("list", ["append", "1", "1"]),
        ("queue", ["enqueue", "1", "1"]),
        ("stack", ["push", "1", "1"]),
        ("multi-register", ["txn", "[[:w 1 2]]", "[[:w 1 2]]"]),
        ("membership", ["join", "1", "1"]),
    ] {
        table.push(("linearizable", model(name), vec![operation]));
    }
    table
}

/// Checks the parsed history and, if the checker supports it, the raw bytes.
fn check(name: &str, options: &Value, text: &str) -> CheckResult {
    let history = format::read(text.as_bytes(), Format::Edn).unwrap();
    let checker = registry::checker(name, options).unwrap();
    let result = judge(&*checker, &history, &Meta::default());
    let source = HistoryBytes {
        bytes: text.as_bytes(),
        format: Format::Edn,
        threads: 0,
        release: &|_| {},
        run: None,
    };
    if let Some((straight, _)) = registry::checker(name, options)
        .unwrap()
        .check_bytes(&source, &Unlimited)
    {
        assert_eq!(straight.verdict, result.verdict, "{name} {options} {text}");
    }
    result
}

fn events(process: &str, end: &str, operations: &[[&str; 3]]) -> String {
    let mut text = String::new();
    for (number, [f, input, output]) in operations.iter().enumerate() {
        let process = process.replace('#', &number.to_string());
        let value = if end == "ok" { output } else { input };
        text += &format!("{{:process {process}, :type :invoke, :f :{f}, :value {input}}}\n");
        text += &format!("{{:process {process}, :type :{end}, :f :{f}, :value {value}}}\n");
    }
    text
}

#[test]
fn nothing_judged_is_unknown_and_says_why() {
    let nemesis = "{:process :nemesis, :type :info, :f :kill, :value nil}\n";
    for (name, options, operations) in table() {
        for (what, text, expected) in [
            (
                "all is well",
                events("#", "ok", &operations),
                Verdict::Valid,
            ),
            (
                "clients have names",
                events("\"c#\"", "ok", &operations),
                Verdict::Valid,
            ),
            (
                "all failed",
                events("#", "fail", &operations),
                Verdict::Unknown,
            ),
            (
                "all indeterminate",
                events("#", "info", &operations),
                Verdict::Unknown,
            ),
            (
                "clients are taken for the nemesis",
                events("-1", "ok", &operations),
                Verdict::Unknown,
            ),
            ("the nemesis alone", nemesis.repeat(4), Verdict::Unknown),
        ] {
            let result = check(name, &options, &text);
            let context = format!("{name} {options}, {what}: {}", result.summary);
            assert_eq!(result.verdict, expected, "{context}");
            let severe = |note: &harness_core::verdict::Note| note.severity == Severity::Error;
            let explained = result.notes.iter().any(severe);
            assert_eq!(explained, expected == Verdict::Unknown, "{context}");
        }
    }
}

/// A malformed result could mean anything, so it supports neither valid nor invalid.
#[test]
fn answers_that_cannot_be_read_are_unknown() {
    let set = ["add", "1", "1"];
    let put = ["enqueue", "1", "1"];
    let take = ["dequeue", "nil", "1"];
    let write = ["write", "1", "1"];
    let money = ["read", "nil", "{0 5, 1 5}"];
    let drain = |value: &'static str| ["drain", "nil", value];
    let (valid, unknown, invalid) = (Verdict::Valid, Verdict::Unknown, Verdict::Invalid);
    let both = "[[:r 1 nil] [:r 2 nil]]";
    for (name, operations, expected) in [
        ("total-queue", vec![put, drain(":exhausted")], unknown),
        ("total-queue", vec![put, drain("true")], unknown),
        ("total-queue", vec![put, drain("1")], unknown),
        ("total-queue", vec![put, drain("{:a 1}")], unknown),
        ("total-queue", vec![put, drain("nil")], unknown),
        ("total-queue", vec![put, take, drain("nil")], valid),
        ("total-queue", vec![put, take, drain("true")], unknown),
        ("total-queue", vec![put, drain("[]")], invalid),
        ("total-queue", vec![put, take, take, drain("true")], invalid),
        ("bank", vec![money, ["read", "nil", "\"closed\""]], unknown),
        ("bank", vec![money, ["read", "nil", "nil"]], invalid),
        ("bank", vec![money, ["read", "nil", "[]"]], invalid),
        ("bank", vec![["read", "nil", "nil"], money], unknown),
        (
            "bank",
            vec![money, ["read", "nil", "{0 \"5\", 1 \"5\"}"]],
            unknown,
        ),
        (
            "bank",
            vec![money, ["read", "nil", "{0 4.5, 1 5.5}"]],
            unknown,
        ),
        (
            "bank",
            vec![money, ["read", "nil", "{0 4.0, 1 6.0}"]],
            valid,
        ),
        (
            "bank",
            vec![money, ["read", "nil", "{0 4.0, 1 5.0}"]],
            invalid,
        ),
        (
            "bank",
            vec![money, ["read", "nil", "{0 nil, 1 5}"]],
            invalid,
        ),
        (
            "counter",
            vec![["add", "\"2\"", "\"2\""], ["read", "nil", "2"]],
            unknown,
        ),
        (
            "counter",
            vec![["add", "2.0", "2.0"], ["read", "nil", "2.0"]],
            valid,
        ),
        (
            "counter",
            vec![["read", "nil", "0"], ["read", "nil", ":none"]],
            unknown,
        ),
        (
            "counter",
            vec![["read", "nil", "0"], ["read", "nil", "nil"]],
            valid,
        ),
        (
            "set-full",
            vec![set, ["read", "nil", "[1]"], ["read", "nil", "{:a 1}"]],
            unknown,
        ),
        (
            "set-full",
            vec![set, ["read", "nil", "[1]"], ["read", "nil", "nil"]],
            invalid,
        ),
        (
            "causal-reverse",
            vec![write, ["read", "nil", "[1]"], ["read", "nil", "1"]],
            unknown,
        ),
        (
            "unique-ids",
            vec![["generate", "nil", "nil"], ["generate", "nil", "nil"]],
            unknown,
        ),
        (
            "long-fork",
            vec![["read", both, both], ["read", both, ":none"]],
            unknown,
        ),
        ("append", vec![["txn", "[]", "[]"]], unknown),
        ("rw-register", vec![["txn", "[]", "[]"]], unknown),
    ] {
        let result = check(name, &json!({}), &events("#", "ok", &operations));
        let context = format!("{name} {operations:?}: {}", result.summary);
        assert_eq!(result.verdict, expected, "{context}");
    }
}
