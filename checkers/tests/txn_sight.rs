//! Read atomic and causal on lists: by hand, by definition, and as weak isolation says of the same history written otherwise.
//!
//! Two oracles, which share no code with the checker:
//! - every order of commits of a small history is tried (Cerone, Bernardi and Gotsman, CONCUR 2015): a transaction sees whom it must, and reads of a list exactly the
//!   appends of whom it sees, in the order of commits, which must be how the list began;
//! - a list is written as a register for each element, which `weak-isolation` judges.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod common;

use std::collections::{BTreeMap, BTreeSet};

use common::judge;
use harness_checkers::{
    registry::{self, verify},
    verify::Finding,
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
/// Models, and what the definition makes of each: whether sessions count, and whether it counts over more than one step.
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

fn asked(value: &Value) -> Value {
    let steps = value.as_array().unwrap().iter();
    let ask = |step: &Value| match step[0] == "r" {
        true => json!(["r", step[1], null]),
        false => step.clone(),
    };
    steps.map(ask).collect::<Vec<_>>().into()
}

/// Each begins when the one before of its process has ended, and all else overlaps.
fn history(lines: &[Line]) -> History {
    let mut events: Vec<(u64, EventType, Value)> = Vec::new();
    let mut open: BTreeMap<u64, (EventType, Value)> = BTreeMap::new();
    for (process, end, value) in lines {
        if let Some((end, value)) = open.remove(process) {
            events.push((*process, end, value));
        }
        events.push((*process, EventType::Invoke, asked(value)));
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

/// What a witness must not be taken for: more than it is.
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

/// Every witness holds, and is told; and none would hold for more.
fn assert_witnesses(result: &CheckResult, history: &History) {
    let meta = Meta::default();
    let input = CheckInput::of_history(history, &meta);
    assert!(result.verdict != Verdict::Invalid || !result.witnesses.is_empty());
    for (witness, found) in result
        .witnesses
        .iter()
        .zip(verify(&json!(null), &input, result))
    {
        assert_eq!(found, Finding::Confirmed, "{witness:#?} {history:#?}");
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
            assert!(matches!(found, Finding::Refuted(_)), "{witness:#?}");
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

/// A history, its verdicts in the order of [`MODELS`], and the anomaly of who saw what under the last of them.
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
            "what was missed lies behind what others appended",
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
            "an own append is no reason not to see what is below it",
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
            "an effect of an effect, and a cause that nobody read",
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
            "to append behind an element is not to have seen it",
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
            "a process that did not see its own work, which a circle of the data needs as well",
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
            "nothing comes after an outcome that is not known",
            vec![
                (0, "info", json!([["append", "x", 1]])),
                (0, "ok", json!([["r", "x", null]])),
                (1, "ok", json!([["r", "x", [1]]])),
            ],
            [VALID; 4],
            "",
        ),
        (
            "an unknown outcome that was seen counts with what nobody read",
            vec![
                (0, "info", json!([["append", "x", 1], ["append", "y", 1]])),
                (1, "ok", json!([["r", "x", [1]], ["r", "y", null]])),
            ],
            [INVALID; 4],
            "fractured-read",
        ),
        (
            "an unknown outcome that nobody saw does not count, nor does a failure",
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
fn who_missed_what() {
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
            // What is not asked for is not looked for.
            let shown = |kind: &str| result.witnesses.iter().any(|witness| witness.kind == kind);
            if !anomaly.is_empty() {
                assert_eq!(shown(anomaly), expected == INVALID, "{what}, {model}");
            }
        }
        // Whoever asks for more has had the answer.
        let strict = check("append", "strong-session-snapshot-isolation", &history);
        assert!(verdicts[3] == VALID || strict.verdict == INVALID, "{what}");
    }
}

#[test]
fn what_else_these_models_decide() {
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
fn circles_are_told_from_what_was_missed() {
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
fn a_circle_without_anything_missed_is_something_else() {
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
        assert!(matches!(found[..], [Finding::Refuted(_)]), "{found:?}");
    }
}

/// A transaction that took effect, as the definition sees it.
struct Txn {
    process: u64,
    ended: bool,
    /// Key, and what was appended; none: a read of this list.
    steps: Vec<(u64, Option<u64>, Vec<u64>)>,
}

impl Txn {
    fn appends(&self, key: u64) -> impl Iterator<Item = u64> + '_ {
        let of_key = self.steps.iter().filter(move |step| step.0 == key);
        of_key.filter_map(|step| step.1)
    }

    /// What others had appended when it read, if it does not contradict itself: by key.
    fn external(&self) -> Option<BTreeMap<u64, Vec<u64>>> {
        let mut external: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
        let mut own: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
        for (key, append, list) in &self.steps {
            let own = own.entry(*key).or_default();
            if let Some(value) = append {
                own.push(*value);
                continue;
            }
            let before = list.strip_suffix(own.as_slice())?;
            if external.entry(*key).or_insert_with(|| before.to_vec()) != before {
                return None;
            }
        }
        Some(external)
    }
}

fn transactions(history: &History) -> Vec<Txn> {
    let mut all = Vec::new();
    let shown: BTreeSet<u64> = history
        .operations
        .iter()
        .filter(|txn| txn.outcome == Outcome::Ok)
        .flat_map(|txn| txn.output.as_array().unwrap())
        .filter(|step| step[0] == "r")
        .flat_map(|step| step[2].as_array().into_iter().flatten())
        .filter_map(Value::as_u64)
        .collect();
    for operation in &history.operations {
        let ok = operation.outcome == Outcome::Ok;
        let steps = if ok {
            &operation.output
        } else {
            &operation.input
        };
        let steps = steps
            .as_array()
            .unwrap()
            .iter()
            .filter(|step| ok || step[0] != "r");
        let list = |step: &Value| {
            let list = step[2].as_array().into_iter().flatten();
            list.filter_map(Value::as_u64).collect()
        };
        let txn = Txn {
            process: operation.process.to_string().parse().unwrap(),
            ended: ok,
            steps: steps
                .map(|step| (step[1].as_u64().unwrap(), step[2].as_u64(), list(step)))
                .collect(),
        };
        let seen = txn
            .steps
            .iter()
            .filter_map(|step| step.1)
            .any(|value| shown.contains(&value));
        if ok || operation.outcome == Outcome::Info && seen {
            all.push(txn);
        }
    }
    all
}

/// Whether there is an order of commits.
fn by_definition(txns: &[Txn], sessions: bool, causal: bool) -> bool {
    let Some(external) = txns.iter().map(Txn::external).collect::<Option<Vec<_>>>() else {
        return false;
    };
    let mut sees: BTreeSet<(usize, usize)> = BTreeSet::new();
    for (to, reads) in external.iter().enumerate() {
        for (key, element) in reads
            .iter()
            .flat_map(|(key, list)| list.iter().map(move |item| (key, item)))
        {
            let Some(from) = txns
                .iter()
                .position(|txn| txn.appends(*key).any(|own| own == *element))
            else {
                return false;
            };
            sees.insert((from, to));
        }
        for from in 0..to {
            let earlier = txns[from].process == txns[to].process && txns[from].ended;
            if sessions && earlier {
                sees.insert((from, to));
            }
        }
    }
    for middle in (0..txns.len()).filter(|_| causal) {
        for from in 0..txns.len() {
            for to in 0..txns.len() {
                if sees.contains(&(from, middle)) && sees.contains(&(middle, to)) {
                    sees.insert((from, to));
                }
            }
        }
    }
    if (0..txns.len()).any(|txn| sees.contains(&(txn, txn))) {
        return false;
    }
    let explains = |order: &[usize]| {
        external.iter().enumerate().all(|(reader, reads)| {
            reads.iter().all(|(key, list)| {
                let appended = |visible: bool| -> Vec<u64> {
                    let seen = |from: &&usize| !visible || sees.contains(&(**from, reader));
                    order
                        .iter()
                        .filter(seen)
                        .flat_map(|from| txns[*from].appends(*key))
                        .collect()
                };
                appended(true) == *list && appended(false).starts_with(list)
            })
        })
    };
    fn orders(
        size: usize,
        sees: &BTreeSet<(usize, usize)>,
        order: &mut Vec<usize>,
        explains: &dyn Fn(&[usize]) -> bool,
    ) -> bool {
        if order.len() == size {
            return explains(order);
        }
        (0..size).any(|next| {
            let free = !order.contains(&next)
                && sees
                    .iter()
                    .all(|(from, to)| *to != next || order.contains(from));
            if !free {
                return false;
            }
            order.push(next);
            let found = orders(size, sees, order, explains);
            order.pop();
            found
        })
    }
    orders(txns.len(), &sees, &mut Vec::new(), &explains)
}

/// Transactions on lists that only grow, whose reads are of some state of each list, mostly a recent one.
///
/// A process whose outcome is not known goes on or not.
fn made(rng: &mut ChaCha8Rng, count: u64, keys: u64, recent: f64, goes_on: bool) -> Vec<Line> {
    let mut lists: Vec<Vec<u64>> = vec![Vec::new(); keys as usize];
    let mut plans: Vec<Plan> = Vec::new();
    let mut value = 0;
    for number in 0..count {
        let mut steps = Vec::new();
        for _ in 0..rng.random_range(1..=4) {
            let key = rng.random_range(0..keys);
            let append = rng.random_bool(0.5).then(|| {
                value += 1;
                value
            });
            steps.push((key, append));
        }
        let end = match rng.random_range(0..20) {
            0 => "fail",
            1 | 2 => "info",
            _ => "ok",
        };
        let process = rng.random_range(0..3);
        let apart = end == "info" && !goes_on;
        plans.push((if apart { 100 + number } else { process }, end, steps));
    }
    // Mostly as a store would: each list as it was when a transaction began, or some state of it.
    let mut lines = Vec::new();
    for (process, end, steps) in &plans {
        let before: Vec<usize> = lists
            .iter()
            .map(|list| match rng.random_bool(recent) {
                true => list.len(),
                false => rng.random_range(0..=list.len()),
            })
            .collect();
        let mut own: Vec<Vec<u64>> = vec![Vec::new(); keys as usize];
        let mut done = Vec::new();
        for (key, append) in steps {
            let at = *key as usize;
            if let Some(value) = append {
                own[at].push(*value);
                done.push(json!(["append", key, value]));
            } else if own[at].is_empty() {
                done.push(json!(["r", key, lists[at][..before[at]]]));
            } else {
                let list = [&lists[at][..], &own[at]].concat();
                done.push(json!(["r", key, list]));
            }
        }
        let lands = *end == "ok" || *end == "info" && rng.random_bool(0.6);
        for (list, own) in lists.iter_mut().zip(&own).filter(|_| lands) {
            list.extend(own);
        }
        lines.push((*process, *end, Value::from(done)));
    }
    lines
}

#[test]
fn small_histories_by_definition() {
    let mut seen = [[0_u32; 2]; 4];
    // The same where that was the question: there is a circle that says nothing of the model.
    let mut asked = [[0_u32; 2]; 4];
    for seed in 0..CASES {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let count = rng.random_range(2..=6);
        let keys = rng.random_range(1..=3);
        let history = history(&made(&mut rng, count, keys, 0.6, seed % 2 == 0));
        let txns = transactions(&history);
        for (place, (model, sessions, causal)) in MODELS.into_iter().enumerate() {
            let result = check("append", model, &history);
            if !history
                .operations
                .iter()
                .any(|txn| txn.outcome == Outcome::Ok)
            {
                continue;
            }
            let expected = by_definition(&txns, sessions, causal);
            let verdict = if expected { VALID } else { INVALID };
            assert_eq!(
                result.verdict, verdict,
                "seed {seed}, {model}: {} {history:#?}",
                result.summary
            );
            assert_witnesses(&result, &history);
            seen[place][usize::from(expected)] += 1;
            let counts = result.figures["anomalies"].as_object().unwrap();
            let any = |begin: &str| counts.keys().any(|kind| kind.starts_with(begin));
            let decided = any("fractured") || any("causality") || expected && any("G-single");
            asked[place][usize::from(expected)] += u32::from(decided);
        }
    }
    println!("invalid and valid by model: {seen:?}, where a circle left it open: {asked:?}");
    assert!(
        seen.iter().flatten().all(|number| *number > 500),
        "{seen:?}"
    );
    assert!(
        asked.iter().flatten().all(|number| *number > 50),
        "{asked:?}"
    );
}

/// A register for each element: written by its append, and read by every read of its list, null where the list does not hold it.
fn as_registers(history: &History) -> History {
    let mut elements: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
    let steps = |txn: &harness_core::history::Operation| txn.input.as_array().unwrap().clone();
    for step in history.operations.iter().flat_map(steps) {
        if step[0] == "append" {
            elements
                .entry(step[1].as_u64().unwrap())
                .or_default()
                .push(step[2].as_u64().unwrap());
        }
    }
    let mut written = history.clone();
    for txn in &mut written.operations {
        let rewrite = |steps: &Value| -> Value {
            let mut all = Vec::new();
            let mut own: BTreeSet<u64> = BTreeSet::new();
            for step in steps.as_array().into_iter().flatten() {
                if step[0] == "append" {
                    own.extend(step[2].as_u64());
                    all.push(json!(["w", step[2], step[2]]));
                    continue;
                }
                let of_key = elements.get(&step[1].as_u64().unwrap());
                for element in of_key.into_iter().flatten() {
                    let holds = step[2]
                        .as_array()
                        .is_some_and(|list| list.contains(&json!(element)));
                    all.push(json!(["r", element, holds.then_some(element)]));
                }
            }
            all.into()
        };
        txn.input = rewrite(&txn.input).into();
        if txn.outcome == Outcome::Ok {
            txn.output = rewrite(&txn.output).into();
        }
    }
    written
}

#[test]
fn weak_isolation_says_the_same_of_elements() {
    let mut seen = [[0_u32; 2]; 2];
    for seed in 0..400 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let (count, keys) = (rng.random_range(5..80), rng.random_range(2..12));
        let recent = if seed % 2 == 0 {
            1.0 - 0.5 / count as f64
        } else {
            0.9
        };
        let history = history(&made(&mut rng, count, keys, recent, false));
        // Weak isolation knows no order of appends.
        let committed = check("append", "strong-session-read-committed", &history);
        if committed.verdict != VALID {
            continue;
        }
        let registers = as_registers(&history);
        for (place, model) in ["read-atomic", "causal"].into_iter().enumerate() {
            let lists = check("append", &format!("strong-session-{model}"), &history);
            let elements = check("weak-isolation", model, &registers);
            assert_eq!(
                lists.verdict, elements.verdict,
                "seed {seed}, {model}: {} | {}",
                lists.summary, elements.summary
            );
            assert_witnesses(&lists, &history);
            seen[place][usize::from(lists.verdict == VALID)] += 1;
        }
    }
    println!("invalid and valid, read atomic and causal: {seen:?}");
    assert!(seen.iter().flatten().all(|number| *number > 30), "{seen:?}");
}

/// Registers on which reads show any of the values written so far or soon, mostly recent ones; what was there at first is null.
fn on_registers(rng: &mut ChaCha8Rng, count: u64, keys: u64, alone: bool) -> Vec<Line> {
    let mut value = 0;
    let plans: Vec<Vec<(u64, Option<u64>)>> = (0..count)
        .map(|_| {
            let steps = 0..rng.random_range(1..=4);
            let plan = steps.map(|_| {
                value += 1;
                (
                    rng.random_range(0..keys),
                    rng.random_bool(0.5).then_some(value),
                )
            });
            plan.collect()
        })
        .collect();
    let mut written: Vec<Vec<Option<u64>>> = vec![vec![None]; keys as usize];
    for (key, write) in plans.iter().flatten() {
        written[*key as usize].extend(write.map(Some));
    }
    let mut now = vec![0; keys as usize];
    let mut lines = Vec::new();
    for (number, plan) in (0..).zip(&plans) {
        let mut own: BTreeMap<u64, Option<u64>> = BTreeMap::new();
        let mut told = Vec::new();
        for (key, write) in plan {
            let (values, at) = (&written[*key as usize], &mut now[*key as usize]);
            if let Some(value) = write {
                *at += 1;
                own.insert(*key, Some(*value));
                told.push(json!(["w", key, value]));
                continue;
            }
            let shown = match rng.random_bool(0.8) {
                true => values[*at],
                false => values[rng.random_range(0..values.len())],
            };
            let shown = *own.entry(*key).or_insert(shown);
            told.push(json!(["r", key, shown]));
        }
        let end = match rng.random_range(0..20) {
            0 => "fail",
            1 => "info",
            _ => "ok",
        };
        let process = match alone || end == "info" {
            true => 100 + number,
            false => rng.random_range(0..3),
        };
        lines.push((process, end, Value::from(told)));
    }
    lines
}

/// Without sessions each transaction is a session of its own.
#[test]
fn weak_isolation_says_the_same_of_registers() {
    let mut seen = [[0_u32; 2]; 4];
    let mut kinds: BTreeSet<String> = BTreeSet::new();
    for seed in 0..6_000 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let alone = seed % 2 == 0;
        let count = rng.random_range(2..if seed % 10 == 0 { 40 } else { 8 });
        let keys = rng.random_range(1..=count.min(6));
        let history = history(&on_registers(&mut rng, count, keys, alone));
        let ended = |txn: &harness_core::history::Operation| txn.outcome == Outcome::Ok;
        if !history.operations.iter().any(ended) {
            continue;
        }
        for (place, model) in ["read-atomic", "causal"].into_iter().enumerate() {
            let expected = check("weak-isolation", model, &history);
            let name = match alone {
                true => model.to_owned(),
                false => format!("strong-session-{model}"),
            };
            let result = check("rw-register", &name, &history);
            assert_eq!(
                result.verdict, expected.verdict,
                "seed {seed}, {name}: {} | {} {history:#?}",
                result.summary, expected.summary
            );
            assert_witnesses(&result, &history);
            let ours = |witness: &&Witness| {
                witness.kind.starts_with("fractured") || witness.kind.starts_with("causality")
            };
            let ours = result.witnesses.iter().filter(ours);
            kinds.extend(ours.map(|witness| format!("{} {}", witness.kind, witness.edges.len())));
            let row = 2 * usize::from(alone) + place;
            seen[row][usize::from(result.verdict == VALID)] += 1;
        }
    }
    println!("invalid and valid: {seen:?}; {kinds:?}");
    assert!(
        seen.iter().flatten().all(|number| *number > 200),
        "{seen:?}"
    );
    for kind in ["fractured-read", "causality-violation"] {
        for order in ["", "-process"] {
            let longer = format!("{kind}{order} ");
            assert!(
                kinds.iter().any(|kind| kind.starts_with(&longer)),
                "{longer}"
            );
        }
    }
}

/// Above 4,096 transactions another algorithm looks for the commit order. Unrelated writes must not change a verdict.
#[test]
fn large_register_histories_get_the_verdict_of_their_small_part() {
    let padding = (1_000..5_100).map(|key| (50, "ok", json!([["w", key, 1]])));
    let padding: Vec<Line> = padding.collect();
    // By model and verdict: whether such a history was compared.
    let mut compared = [[false; 2]; MODELS.len()];
    for seed in 0..6_000 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let lines = on_registers(&mut rng, 7, 3, false);
        let small = history(&lines);
        for ((model, ..), compared) in MODELS.into_iter().zip(&mut compared) {
            let expected = check("rw-register", model, &small);
            let valid = expected.verdict == VALID;
            if compared[usize::from(valid)] || !needs_commit_order(model, &expected, &small) {
                continue;
            }
            compared[usize::from(valid)] = true;
            let large = history(&[&lines[..], &padding[..]].concat());
            let result = check("rw-register", model, &large);
            let verdict = match (model, valid) {
                ("causal", false) => Verdict::Unknown,
                _ => expected.verdict,
            };
            assert_eq!(
                result.verdict, verdict,
                "seed {seed}, {model}: {}",
                result.summary
            );
        }
        if compared.as_flattened().iter().all(|done| *done) {
            return;
        }
    }
    panic!("some cases were never generated: {compared:?}");
}

/// Whether neither a cycle nor a serial order decides the history.
fn needs_commit_order(model: &str, result: &CheckResult, history: &History) -> bool {
    let holds = |model| check("rw-register", model, history).verdict == VALID;
    if result.verdict == VALID {
        return !holds("snapshot-isolation")
            && (model != "causal" || holds("strong-session-causal"));
    }
    let kind = result.witnesses.first().map_or("", |witness| &witness.kind);
    kind.starts_with("fractured-read") || kind.starts_with("causality-violation")
}
