//! Read atomic and causal on lists: fixed examples, and random histories against oracles.
//!
//! Two oracles, which share no code with the checker:
//! - brute force over commit orders (Cerone, Bernardi and Gotsman, CONCUR 2015): a read returns exactly the
//!   visible appends in commit order, and must be a prefix of the final list;
//! - a list is written as a register for each element, which `weak-isolation` judges.

mod oracles;
mod registers;

use std::collections::{BTreeMap, BTreeSet};

use crate::common::judge;
use harness_checkers::{
    registry::{self, verify},
    verify::Verification,
};
use harness_core::{
    event::{Event, EventType, Process},
    history::{History, Outcome, pair},
    meta::Meta,
    verdict::{CheckInput, CheckResult, Verdict, Witness},
};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

/// Small histories that are tried.
const CASES: u64 = 6_000;
/// Each model, whether it uses session order, and whether visibility is transitive.
const MODELS: [(&str, bool, bool); 4] = [
    ("read-atomic", false, false),
    ("causal", false, true),
    ("strong-session-read-atomic", true, false),
    ("strong-session-causal", true, true),
];

/// Process, outcome, and each step: key, and what is appended or none.
type Plan = (u64, &'static str, Vec<(u64, Option<u64>)>);
/// Process, outcome, steps.
type Line = (u64, &'static str, Value);

fn invocation(value: &Value) -> Value {
    let steps = value.as_array().unwrap().iter();
    let strip_result = |step: &Value| match step[0] == "r" {
        true => json!(["r", step[1], null]),
        false => step.clone(),
    };
    steps.map(strip_result).collect::<Vec<_>>().into()
}

/// A history in which each process is sequential and processes overlap.
fn history(lines: &[Line]) -> History {
    let mut events: Vec<(u64, EventType, Value)> = Vec::new();
    let mut open: BTreeMap<u64, (EventType, Value)> = BTreeMap::new();
    for (process, end, value) in lines {
        if let Some((end, value)) = open.remove(process) {
            events.push((*process, end, value));
        }
        events.push((*process, EventType::Invoke, invocation(value)));
        let end = match *end {
            "ok" => EventType::Ok,
            "fail" => EventType::Fail,
            _ => EventType::Info,
        };
        open.insert(*process, (end, value.clone()));
    }
    events.extend(
        open.into_iter()
            .map(|(process, (end, value))| (process, end, value)),
    );
    let events = events.into_iter().zip(0..);
    pair(events.map(|((process, event_type, value), index)| Event {
        index,
        time_ns: index * 1_000_000,
        process: Process::Client(process),
        node: None,
        event_type,
        f: "txn".into(),
        value,
        error: None,
    }))
    .unwrap()
}

fn check(checker: &str, model: &str, history: &History) -> CheckResult {
    let checker = registry::checker(checker, &json!({ "model": model })).unwrap();
    judge(&*checker, history, &Meta::default())
}

/// Copies of a witness that claim a stronger anomaly.
fn exaggerated(witness: &Witness) -> Vec<Witness> {
    let mut all = Vec::new();
    if let Some(kind) = witness.kind.strip_suffix("-process") {
        all.push(Witness {
            kind: kind.to_owned(),
            ..witness.clone()
        });
    }
    if let Some(order) = witness.kind.strip_prefix("causality-violation") {
        all.push(Witness {
            kind: format!("fractured-read{order}"),
            ..witness.clone()
        });
    }
    all
}

/// Asserts that every witness is confirmed and explained, and that stronger claims are refuted.
fn assert_witnesses(result: &CheckResult, history: &History) {
    let meta = Meta::default();
    let input = CheckInput::of_history(history, &meta);
    assert!(result.verdict != Verdict::Invalid || !result.witnesses.is_empty());
    for (witness, found) in result
        .witnesses
        .iter()
        .zip(verify(&json!(null), &input, result))
    {
        assert_eq!(found, Verification::Confirmed, "{witness:#?} {history:#?}");
        assert!(!witness.story.contains("by what they read"), "{witness:#?}");
        let by_sight = ["fractured", "causality"].map(|kind| witness.kind.starts_with(kind));
        let lies = CheckResult {
            witnesses: match by_sight.contains(&true) {
                true => exaggerated(witness),
                false => Vec::new(),
            },
            ..result.clone()
        };
        for found in verify(&json!(null), &input, &lies) {
            assert!(matches!(found, Verification::Refuted(_)), "{witness:#?}");
        }
    }
}

fn together(all: &[Value]) -> Vec<Line> {
    (0..)
        .zip(all)
        .map(|(process, steps)| (process, "ok", steps.clone()))
        .collect()
}

const VALID: Verdict = Verdict::Valid;
const INVALID: Verdict = Verdict::Invalid;

/// A history, its verdicts in the order of [`MODELS`], and the visibility anomaly under the last of them.
type Row = (&'static str, Vec<Line>, [Verdict; 4], &'static str);

fn seen_by_elements() -> Vec<Row> {
    vec![
        (
            "one part seen, the other missed",
            together(&[
                json!([["append", "x", 1], ["append", "y", 1]]),
                json!([["r", "x", [1]], ["r", "y", null]]),
            ]),
            [INVALID; 4],
            "fractured-read",
        ),
        (
            "the part that was seen lies below what others appended",
            together(&[
                json!([["append", "x", 1], ["append", "y", 1]]),
                json!([["append", "x", 2]]),
                json!([["r", "x", [1, 2]], ["r", "y", null]]),
            ]),
            [INVALID; 4],
            "fractured-read",
        ),
        (
            "the missed append follows those of others",
            together(&[
                json!([["append", "y", 1]]),
                json!([["r", "y", [1]], ["append", "x", 1], ["append", "y", 2]]),
                json!([["r", "y", null], ["r", "x", [1]]]),
                json!([["r", "y", [1, 2]]]),
            ]),
            [INVALID; 4],
            "fractured-read",
        ),
        (
            "an own append does not hide earlier elements",
            together(&[
                json!([["append", "x", 1], ["append", "y", 1]]),
                json!([["append", "x", 2], ["r", "x", [1, 2]], ["r", "y", null]]),
            ]),
            [INVALID; 4],
            "fractured-read",
        ),
        (
            "an effect without its cause",
            together(&[
                json!([["append", "x", 1]]),
                json!([["r", "x", [1]], ["append", "y", 1]]),
                json!([["r", "y", [1]], ["r", "x", null]]),
            ]),
            [VALID, INVALID, VALID, INVALID],
            "causality-violation",
        ),
        (
            "an effect of an effect, and an unread cause",
            together(&[
                json!([["append", "x", 1], ["append", "z", 1]]),
                json!([["r", "z", [1]], ["append", "y", 1]]),
                json!([["r", "y", [1]], ["append", "y", 2]]),
                json!([["r", "y", [1, 2]], ["append", "w", 1]]),
                json!([["r", "w", [1]], ["r", "x", null]]),
            ]),
            [VALID, INVALID, VALID, INVALID],
            "causality-violation",
        ),
        (
            "appending after an element does not observe it",
            together(&[
                json!([["append", "x", 1], ["append", "z", 1]]),
                json!([["append", "x", 2], ["append", "y", 1]]),
                json!([["r", "y", [1]], ["r", "z", null]]),
                json!([["r", "x", [1, 2]]]),
            ]),
            [VALID; 4],
            "",
        ),
    ]
}

fn outcomes_and_sessions() -> Vec<Row> {
    vec![
        (
            "a lost update",
            together(&[
                json!([["r", "x", null], ["append", "x", 1]]),
                json!([["r", "x", null], ["append", "x", 2]]),
                json!([["r", "x", [1, 2]]]),
            ]),
            [VALID; 4],
            "",
        ),
        (
            "a process that missed its own write",
            vec![
                (0, "ok", json!([["append", "x", 1]])),
                (0, "ok", json!([["r", "x", null]])),
            ],
            [VALID, VALID, INVALID, INVALID],
            "fractured-read-process",
        ),
        (
            "a process that went back",
            vec![
                (0, "ok", json!([["append", "x", 1]])),
                (1, "ok", json!([["r", "x", [1]]])),
                (1, "ok", json!([["r", "x", null]])),
            ],
            [VALID, VALID, VALID, INVALID],
            "causality-violation-process",
        ),
        (
            "nothing comes after an indeterminate transaction",
            vec![
                (0, "info", json!([["append", "x", 1]])),
                (0, "ok", json!([["r", "x", null]])),
                (1, "ok", json!([["r", "x", [1]]])),
            ],
            [VALID; 4],
            "",
        ),
        (
            "an observed indeterminate transaction counts with its unread appends",
            vec![
                (0, "info", json!([["append", "x", 1], ["append", "y", 1]])),
                (1, "ok", json!([["r", "x", [1]], ["r", "y", null]])),
            ],
            [INVALID; 4],
            "fractured-read",
        ),
        (
            "unobserved indeterminate transactions and failed ones do not count",
            vec![
                (0, "info", json!([["append", "x", 1], ["append", "y", 1]])),
                (1, "fail", json!([["append", "x", 2], ["append", "y", 2]])),
                (2, "ok", json!([["append", "x", 3]])),
                (3, "ok", json!([["r", "x", [3]], ["r", "y", null]])),
            ],
            [VALID; 4],
            "",
        ),
    ]
}

#[test]
fn visibility_anomalies_by_model() {
    for (what, lines, verdicts, anomaly) in seen_by_elements()
        .into_iter()
        .chain(outcomes_and_sessions())
    {
        let history = history(&lines);
        for ((model, ..), expected) in MODELS.into_iter().zip(verdicts) {
            let result = check("append", model, &history);
            assert_eq!(
                result.verdict, expected,
                "{what}, {model}: {}",
                result.summary
            );
            assert_witnesses(&result, &history);
            for witness in result.witnesses.iter().filter(|_| model == MODELS[3].0) {
                println!("{what}: {} {}", witness.kind, witness.story);
            }
            // The anomaly is searched for only if the model forbids it.
            let shown = |kind: &str| result.witnesses.iter().any(|witness| witness.kind == kind);
            if !anomaly.is_empty() {
                assert_eq!(shown(anomaly), expected == INVALID, "{what}, {model}");
            }
        }
        // A stronger model must fail too.
        let strict = check("append", "strong-session-snapshot-isolation", &history);
        assert!(verdicts[3] == VALID || strict.verdict == INVALID, "{what}");
    }
}

#[test]
fn visibility_decides_related_models() {
    let torn = history(&seen_by_elements()[0].1);
    let cause = history(&seen_by_elements()[4].1);
    // A G-single that is none of these anomalies.
    let behind = history(&seen_by_elements()[6].1);
    let open = Verdict::Unknown;
    for (model, expected) in [
        ("read-committed", [VALID, VALID, VALID]),
        ("monotonic-atomic-view", [open, VALID, VALID]),
        ("monotonic-view", [open, open, open]),
        ("read-atomic", [INVALID, VALID, VALID]),
        ("update-atomic", [INVALID, open, open]),
        ("causal", [INVALID, INVALID, VALID]),
        ("causal-cerone", [INVALID, INVALID, VALID]),
        ("prefix", [INVALID, INVALID, open]),
        ("parallel-snapshot-isolation", [INVALID; 3]),
        ("consistent-view", [INVALID; 3]),
    ] {
        for (history, expected) in [&torn, &cause, &behind].into_iter().zip(expected) {
            let result = check("append", model, history);
            assert_eq!(result.verdict, expected, "{model}: {}", result.summary);
        }
    }
}

#[test]
fn stories_start_with_the_missed_write() {
    let result = check("append", "causal", &history(&seen_by_elements()[4].1));
    let witness = &result.witnesses[0];
    assert_eq!(witness.kind, "causality-violation");
    assert_eq!(witness.title, "Saw an effect without its cause.");
    assert_eq!(
        witness.story,
        "T2 (process 2, 0.002 s) read x as empty and missed the 1 that T0 (process 0) appended. \
         But T1 (process 1) read x=[1], and it was T0 that appended the 1; \
         T2 read y=[1], and it was T1 that appended the 1. \
         So T2 saw an effect of T0 and missed the cause."
    );
    assert_eq!(witness.culprits, [2]);
    assert_eq!(witness.edges.len(), 3);
    assert_eq!(
        result.figures["not"],
        json!(["causal", "consistent-view", "repeatable-read"])
    );
    let result = check("append", "read-atomic", &history(&seen_by_elements()[1].1));
    assert_eq!(
        result.witnesses[0].story,
        "T2 (process 2, 0.002 s) read y as empty and missed the 1 that T0 (process 0) appended. \
         But T2 read x=[1 2], and it was T0 that appended the 1. \
         So T2 saw a part of what T0 did and missed another."
    );
}

#[test]
fn g1c_is_not_a_causality_violation() {
    let lists = together(&[
        json!([["append", "x", 1], ["r", "y", [1]]]),
        json!([["append", "y", 1], ["r", "x", [1]]]),
    ]);
    let registers = together(&[
        json!([["w", "x", 1], ["r", "y", 1]]),
        json!([["w", "y", 1], ["r", "x", 1]]),
    ]);
    for (checker, lines) in [("append", lists), ("rw-register", registers)] {
        let history = history(&lines);
        let mut result = check(checker, "causal", &history);
        assert_eq!(result.witnesses[0].kind, "G1c");
        result.witnesses[0].kind = "causality-violation".to_owned();
        let meta = Meta::default();
        let input = CheckInput::of_history(&history, &meta);
        let found = verify(&json!(null), &input, &result);
        assert!(matches!(found[..], [Verification::Refuted(_)]), "{found:?}");
    }
}
