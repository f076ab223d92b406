//! The verifier agrees with the search on every model of `linearizable` and every operation name.
//!
//! Random small histories with answers from small domains. Where the search finds no order, its witness is
//! confirmed; where it finds one, a false witness is refuted. Keyed histories are judged and verified per
//! key.

use crate::common::{any_succeeded, judge};
use harness_checkers::{
    registry::{self, verify},
    verify::Verification,
};
use harness_core::{
    event::{Event, EventType, Process},
    history::{History, Operation, Outcome, pair},
    meta::Meta,
    seed::Seed,
    verdict::{CheckInput, CheckResult, Verdict, Witness},
};
use rand::Rng;
use serde_json::{Value, json};

/// A model, its kinds of operations, and the initial values that it is given.
type Row = (&'static str, &'static [&'static str], Value);

fn table() -> Vec<Row> {
    vec![
        (
            "register",
            &["read", "r", "get", "write", "w", "put", "set"],
            json!([null, 0]),
        ),
        (
            "cas-register",
            &["read", "r", "get", "write", "w", "put", "set", "cas", "cas"],
            json!([null, 0]),
        ),
        (
            "key-value",
            &[
                "read", "r", "get", "write", "w", "put", "set", "append", "append",
            ],
            json!([null, "a", 1]),
        ),
        ("mutex", &["acquire", "release"], json!([null, true])),
        ("owned-mutex", &["acquire", "release"], json!([null, 1])),
        (
            "counter",
            &["add", "increment", "decrement", "read", "read"],
            json!([null, 1]),
        ),
        (
            "set",
            &["add", "remove", "read", "list"],
            json!([null, [1, 0, 1]]),
        ),
        ("list", &["append", "read", "read"], json!([null, [0]])),
        ("queue", &["enqueue", "dequeue"], json!([null, [1]])),
        ("stack", &["push", "pop"], json!([null, [1]])),
        (
            "multi-register",
            &["txn"],
            json!([null, {"x": 0}, {"x": 0, "y": 1}]),
        ),
        (
            "membership",
            &["join", "remove", "read", "list"],
            json!([null, [1, 0]]),
        ),
    ]
}

fn one_of<'a, T>(rng: &mut impl Rng, all: &'a [T]) -> &'a T {
    &all[rng.random_range(0..all.len())]
}

/// A random input and output. They differ only for operations that return a value.
fn random_values(rng: &mut impl Rng, model: &str, f: &str) -> (Value, Value) {
    let small = json!([null, 0, 1]);
    let texts = json!([null, "", "a", "ab", "1", 1, "a1"]);
    let lists = json!([null, [], [0], [1], [0, 1], [1, 0]]);
    let mut from = |all: &Value| one_of(rng, all.as_array().unwrap()).clone();
    match (model, f) {
        ("key-value", "read" | "r" | "get") => (Value::Null, from(&texts)),
        ("key-value", _) => both(from(&texts)),
        ("register" | "cas-register", "read" | "r" | "get") => (Value::Null, from(&small)),
        (_, "cas") => both(json!([from(&small), from(&small)])),
        ("counter", "read") => (Value::Null, from(&json!([-1, 0, 1, 2]))),
        ("counter", "add") => both(from(&json!([-1, 1, 2]))),
        (_, "increment" | "decrement") => both(from(&json!([null, 1, 2]))),
        (_, "acquire" | "release") => both(Value::Null),
        (_, "read" | "list") => (Value::Null, from(&lists)),
        (_, "dequeue" | "pop") => (Value::Null, from(&small)),
        (_, "txn") => {
            let (mut argument, mut returned) = (Vec::new(), Vec::new());
            for _ in 0..2 {
                let head = from(&json!(["r", "read", "w", "write"]));
                let register = from(&json!(["x", "y", 3]));
                let value = from(&small);
                let reads = head.as_str().unwrap().starts_with('r');
                argument.push(json!([
                    head,
                    register,
                    if reads { &Value::Null } else { &value }
                ]));
                returned.push(json!([head, register, value]));
            }
            (argument.into(), returned.into())
        }
        _ => both(from(&json!([0, 1]))),
    }
}

fn both(value: Value) -> (Value, Value) {
    (value.clone(), value)
}

/// Three processes, and a few operations.
fn history(seed: u64, model: &str, kinds: &[&str]) -> History {
    let mut rng = Seed(seed).stream("models").draw(0);
    let mut events: Vec<Event> = Vec::new();
    let mut open: Vec<Option<(&str, Value, Value)>> = vec![None; 3];
    let mut names = [0_u64, 1, 2];
    for _ in 0..rng.random_range(4..12) {
        let at = rng.random_range(0..3_usize);
        let (event_type, f, value) = match open[at].take() {
            None => {
                let f = *one_of(&mut rng, kinds);
                let (argument, returned) = random_values(&mut rng, model, f);
                open[at] = Some((f, argument.clone(), returned));
                (EventType::Invoke, f, argument)
            }
            Some((f, argument, returned)) => match rng.random_range(0..10) {
                0 => (EventType::Info, f, argument),
                1 => (EventType::Fail, f, argument),
                _ => (EventType::Ok, f, returned),
            },
        };
        events.push(Event {
            index: events.len() as u64,
            time_ns: events.len() as u64,
            process: Process::Client(names[at]),
            node: None,
            event_type,
            f: f.into(),
            value,
            error: None,
        });
        if event_type == EventType::Info {
            names[at] += 3;
        }
    }
    pair(events).unwrap()
}

/// A witness that claims that the whole history is not linearizable, blaming the last `ok` operation.
fn lie(history: &History) -> Option<Witness> {
    let all = &history.operations;
    let last = all
        .iter()
        .filter(|one| one.outcome == Outcome::Ok)
        .max_by_key(|one| one.completed_index)?;
    Some(Witness {
        kind: "not-linearizable".to_owned(),
        title: String::new(),
        story: String::new(),
        operations: all.iter().map(|one| one.index).collect(),
        culprits: vec![last.index],
        edges: Vec::new(),
        nodes: Vec::new(),
        start_ns: 0,
        end_ns: 0,
        explanation: None,
    })
}

#[test]
fn all_kinds_of_all_models_are_verified_as_the_search_judges_them() {
    for (model, kinds, initials) in table() {
        let (mut valid, mut invalid) = (0, 0);
        for seed in 0..1_000 {
            let history = history(seed, model, kinds);
            let initials = initials.as_array().unwrap();
            let options = json!({
                "model": model,
                "keyed": "no",
                "initial": initials[seed as usize % initials.len()],
                "null_matches_any": seed % 5 == 0,
            });
            let checker = registry::checker("linearizable", &options).unwrap();
            let meta = Meta::default();
            let result = judge(&*checker, &history, &meta);
            let input = CheckInput::of_history(&history, &meta);
            match result.verdict {
                Verdict::Invalid => {
                    invalid += 1;
                    let found = verify(&options, &input, &result);
                    assert_eq!(
                        found,
                        [Verification::Confirmed],
                        "{model} seed {seed}: {:#?}",
                        history.operations
                    );
                }
                Verdict::Valid => {
                    let Some(lie) = lie(&history) else { continue };
                    valid += 1;
                    let claim = CheckResult {
                        witnesses: vec![lie],
                        ..result
                    };
                    let found = verify(&options, &input, &claim);
                    assert!(
                        matches!(found[0], Verification::Refuted(_)),
                        "{model} seed {seed}: {found:?} {:#?}",
                        history.operations
                    );
                }
                // Every fifth seed sets `null_matches_any`, which can leave nothing to judge.
                other => assert!(
                    !any_succeeded(&history) || seed % 5 == 0,
                    "{model} seed {seed}: {other:?}: {}",
                    result.summary
                ),
            }
        }
        assert!(
            valid > 100 && invalid > 100,
            "{model}: {valid} valid, {invalid} invalid"
        );
    }
}

/// Interleaves two histories under the keys "a" and 7.
fn both_keys(one: History, other: History) -> History {
    let mut both = History::default();
    for (key, history, offset) in [(json!("a"), one, 0), (json!(7), other, 1)] {
        for mut operation in history.operations {
            operation.index = operation.index * 2 + offset;
            operation.completed_index = operation.completed_index.map(|end| end * 2 + offset);
            operation.process = match operation.process {
                Process::Client(number) => Process::Client(number * 2 + offset),
                Process::Nemesis => Process::Nemesis,
            };
            operation.input = json!([key, *operation.input]).into();
            operation.output = json!([key, *operation.output]).into();
            both.operations.push(operation);
        }
        both.event_count += history.event_count;
    }
    both.operations.sort_by_key(|operation| operation.index);
    both
}

#[test]
fn two_objects_are_judged_and_verified_as_each_by_itself() {
    for (model, kinds, _) in table() {
        let (mut valid, mut invalid) = (0, 0);
        for seed in 0..300 {
            let (one, other) = (
                history(seed, model, kinds),
                history(seed + 300, model, kinds),
            );
            let asks = |operation: &Operation| {
                matches!(
                    &*operation.f,
                    "read" | "list" | "dequeue" | "pop" | "acquire"
                )
            };
            let shows = [&one, &other]
                .iter()
                .any(|part| part.operations.iter().any(asks));
            // Registers have their own key detection, and a multi-register is one object.
            let keys_detected = !model.ends_with("register") && model != "key-value" && shows;
            let judged = any_succeeded(&one) || any_succeeded(&other);
            if !keys_detected || !judged || one.operations.is_empty() || other.operations.is_empty()
            {
                continue;
            }
            let options = json!({"model": model});
            let checker = registry::checker("linearizable", &options).unwrap();
            let meta = Meta::default();
            let each = [&one, &other].map(|part| match any_succeeded(part) {
                true => judge(&*checker, part, &meta).verdict,
                false => Verdict::NotApplicable,
            });
            let both = both_keys(one, other);
            let result = judge(&*checker, &both, &meta);
            let context = format!("{model} seed {seed}: {}", result.summary);
            assert_eq!(result.verdict, Verdict::merge(each), "{context}");
            assert_eq!(result.figures["key_count"], json!(2), "{context}");
            assert!(result.notes.iter().any(|note| note.kind == "keyed"));
            let found = verify(&options, &CheckInput::of_history(&both, &meta), &result);
            assert!(
                found.iter().all(|found| *found == Verification::Confirmed),
                "{context}: {found:?}"
            );
            valid += u32::from(result.verdict == Verdict::Valid);
            invalid += found.len();
        }
        let registers = model.ends_with("register") || model == "key-value";
        assert!(
            registers || valid > 10 && invalid > 100,
            "{model}: {valid} {invalid}"
        );
    }
}

#[test]
fn collection_reads_must_be_lists_or_null() {
    for (model, f) in [("set", "read"), ("list", "read"), ("membership", "list")] {
        let options = json!({"model": model});
        let checker = registry::checker("linearizable", &options).unwrap();
        let meta = Meta::default();
        for (answer, verdict) in [
            (Value::Null, Verdict::Valid),
            (json!([]), Verdict::Valid),
            (json!([5]), Verdict::Invalid),
            (json!(5), Verdict::Unknown),
            (json!({"5": 5}), Verdict::Unknown),
        ] {
            let events = [(EventType::Invoke, &Value::Null), (EventType::Ok, &answer)];
            let events = events
                .into_iter()
                .zip(0..)
                .map(|((event_type, value), index)| Event {
                    index,
                    time_ns: index,
                    process: Process::Client(0),
                    node: None,
                    event_type,
                    f: f.into(),
                    value: value.clone(),
                    error: None,
                });
            let history = pair(events).unwrap();
            let mut result = judge(&*checker, &history, &meta);
            assert_eq!(
                result.verdict, verdict,
                "{model} {answer}: {}",
                result.summary
            );
            // With malformed results, the verifier neither confirms nor refutes.
            result.witnesses = lie(&history).into_iter().collect();
            let input = CheckInput::of_history(&history, &meta);
            let found = verify(&options, &input, &result);
            let fits = match verdict {
                Verdict::Valid => matches!(found[0], Verification::Refuted(_)),
                Verdict::Invalid => found[0] == Verification::Confirmed,
                _ => matches!(found[0], Verification::NotTried(_)),
            };
            assert!(fits, "{model} {answer}: {found:?}");
        }
    }
}

#[test]
fn operations_outside_the_model_are_not_tried() {
    let mut history = history(1, "counter", &["add", "read"]);
    history.operations[0].f = "multiply".into();
    let meta = Meta::default();
    let checker = registry::checker("linearizable", &json!({"model": "counter"})).unwrap();
    let mut result = judge(&*checker, &history, &meta);
    assert_eq!(result.verdict, Verdict::Unknown);
    result.witnesses = lie(&history).into_iter().collect();
    let input = CheckInput::of_history(&history, &meta);
    let found = verify(&json!({"model": "counter"}), &input, &result);
    assert!(
        matches!(found[..], [Verification::NotTried(_)]),
        "{found:?}"
    );
}
