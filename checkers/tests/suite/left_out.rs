//! Every operation and reply is judged, or the verdict is unknown and says what was left out.

use std::collections::BTreeSet;

use harness_checkers::{registry, selftest, verify::Verification};
use harness_core::{
    format::{self, Format},
    history::{Operation, Outcome},
    meta::Meta,
    seed::Seed,
    verdict::{CheckInput, CheckResult, HistoryBytes, Unlimited, Verdict},
};
use rand::Rng;
use serde_json::{Value, json};

use crate::common::repetitions;

/// Judges JSON lines from memory and from bytes, and verifies the witnesses.
fn check(name: &str, options: &Value, text: &str, meta: &Meta) -> CheckResult {
    let (bytes, format) = (text.as_bytes(), Format::JepsenJson);
    let history = format::read(bytes, format).unwrap();
    let input = CheckInput::of_history(&history, meta);
    let checker = registry::checker(name, options).unwrap();
    let loaded = checker.check(&input, &Unlimited);
    for finding in registry::verify(options, &input, &loaded) {
        assert!(
            !matches!(finding, Verification::Refuted(_)),
            "{name} {options}: {finding:?}\n{text}"
        );
    }
    let source = HistoryBytes {
        bytes,
        format,
        threads: 0,
        release: &|_| {},
        run: Some((meta, &[])),
    };
    let Some((streamed, _)) = checker.check_bytes(&source, &Unlimited) else {
        return loaded;
    };
    assert_eq!(streamed.verdict, loaded.verdict, "{name} {options}\n{text}");
    streamed
}

/// Checker, options, operations as `[f, input, output]`, verdict, and a part of the summary.
const CASES: &str = r#"
["set-full", {}, [["put",1,1], ["put",2,2], ["read",null,[1]]], "unknown", "(2 \"put\"): set-full takes add, read"]
["set-full", {"rename":{"put":"add"}}, [["put",1,1], ["add",2,2], ["read",null,[2]]], "invalid", "1 lost"]
["set-full", {}, [["add",1,1], ["remove",1,1], ["read",null,[]]], "unknown", "1 \"remove\""]
["set-full", {}, [["add",1,1], ["join",{},{}], ["upgrade",{},{}], ["list",null,[]], ["read",null,[1]]], "valid", ""]
["set-full", {}, [["add",1,1], ["read",null,["1"]]], "unknown", "wrong type: expected a list of whole numbers"]
["set-full", {}, [["add",1,1], ["read",null,[]], ["read",null,[1.0]]], "unknown", "wrong type"]
["set-full", {}, [["add",1,1], ["read",null,"OK"], ["read",null,[]]], "invalid", "1 lost"]
["counter", {"ignore":["ping"]}, [["ping",1,1], ["read",null,1]], "invalid", "out of bounds"]
["bank", {}, [["read",null,[5,5]], ["read",null,[3,5]]], "invalid", "wrong-total"]
["bank", {"accounts":[0,1]}, [["read",null,[5,5]], ["read",null,[3,7]]], "valid", "total 10"]
["bank", {"accounts":[1,2]}, [["read",null,[5,5]]], "unknown", "by account"]
["append", {}, [["txn",[["append",1,1]],"OK"], ["txn",[["r",1,null]],"OK"]], "unknown", "line 2, column "]
["append", {}, [["txn",[["append",1,1]],null], ["txn",[["r",1,null]],[["r",1,[1]]]]], "valid", ""]
["append", {}, [["txn",[["append",1,1]],null], ["txn",[["r",1,null]],null]], "unknown", "line 4, column "]
["append", {}, [["txn",[["append",1,1]],null], ["txn",[["r",1,null]],[["r","1",[1]]]]], "unknown", "does not match"]
["rw-register", {}, [["write",[["w",1,1]],null], ["read",null,[["r",1,null]]]], "invalid", "2 transactions"]
["rw-register", {}, [["txn",[["w",1,1]],null], ["read",[1,null],[1,7]]], "unknown", "1 \"read\""]
["rw-register", {"model":"serializable"}, [["txn",[["w",1,1]],null], ["txn",null,[["r",1,2]]]], "valid", "assumed to start with 2"]
["linearizable", {}, [["write",1,"done"], ["read",null,1]], "unknown", "wrong type"]
["linearizable", {"model":"counter"}, [["add",1,1], ["read",null,"1"]], "unknown", "wrong type"]
["linearizable", {"model":"set"}, [["add",1,1], ["read",null,["1"]]], "unknown", "wrong type"]
["linearizable", {"model":"multi-register"}, [["txn",[["w",1,1]],null], ["txn",[["r",1,null]],"OK"]], "unknown", "the steps"]
"#;

#[test]
fn names_and_replies() {
    for case in CASES.trim().lines() {
        let (name, options, operations, verdict, says): (
            String,
            Value,
            Vec<Value>,
            Verdict,
            String,
        ) = serde_json::from_str(case).unwrap();
        let events = operations.iter().flat_map(|one| {
            [("invoke", 1), ("ok", 2)].map(
                |(kind, at)| json!({"process": 0, "type": kind, "f": one[0], "value": one[at]}),
            )
        });
        let text: String = events.map(|event| event.to_string() + "\n").collect();
        let result = check(&name, &options, &text, &Meta::default());
        assert!(
            result.verdict == verdict && result.summary.contains(&says),
            "{case}: {result:?}"
        );
    }
}

fn lines(operations: &[Operation]) -> String {
    let mut lines = Vec::new();
    for one in operations {
        let mut event =
            json!({"process": one.process, "type": "invoke", "f": &*one.f, "value": *one.input});
        lines.push((one.index, format!("{event}\n")));
        event["type"] = json!(one.outcome);
        event["value"] = json!(*one.output);
        if let Some(error) = &one.error {
            event["error"] = json!(error.kind);
        }
        lines.extend(one.completed_index.map(|end| (end, format!("{event}\n"))));
    }
    lines.sort();
    lines.into_iter().map(|(_, line)| line).collect()
}

/// Converts the integers that a reply adds to its request.
fn retyped(reply: &Value, request: &Value, convert: fn(&Value) -> Value) -> Value {
    match reply {
        Value::Number(_) if reply != request => convert(reply),
        Value::Array(all) => (0..all.len())
            .map(|at| retyped(&all[at], &request[at], convert))
            .collect(),
        Value::Object(all) => all
            .iter()
            .map(|(key, value)| (key.clone(), retyped(value, &request[key], convert)))
            .collect(),
        _ => reply.clone(),
    }
}

/// For every checker of histories, on the selftest's histories with and without keys: distorts the culprits
/// and random operations. `restoring` gives the option `rename` under which the verdict must be the original one.
fn never_flips(distortions: &[fn(&mut Operation)], restoring: fn(&[Operation]) -> Option<Value>) {
    let takes_histories =
        |name: &str| (registry::info(name).unwrap().options)().contains(&"rename");
    let mut seen = BTreeSet::new();
    for mut family in selftest::families() {
        family.judges.retain(|judge| takes_histories(judge.checker));
        let bugs = (0..family.bugs.len()).map(Some).chain([None]);
        for (judge, bug) in bugs.flat_map(|bug| family.judges.iter().map(move |judge| (judge, bug)))
        {
            let made = (0..400).filter_map(|seed| Some((seed, family.history(seed, bug)?)));
            for (number, (seed, (history, meta))) in made.take(repetitions(2, 10)).enumerate() {
                let mut original = history.operations;
                if original.is_empty() {
                    continue;
                }
                let by_key = [
                    "set-full",
                    "counter",
                    "total-queue",
                    "fifo-queue",
                    "causal-reverse",
                ];
                if number % 2 == 1 && by_key.contains(&judge.checker) {
                    for one in &mut original {
                        *one.input = json!(["k", *one.input]);
                        *one.output = json!(["k", *one.output]);
                    }
                }
                let judged = |all: &[Operation], options: &Value| {
                    check(judge.checker, options, &lines(all), &meta)
                };
                let before = judged(&original, &judge.options);
                if before.verdict == Verdict::Unknown {
                    continue;
                }
                seen.insert((
                    registry::info(judge.checker).unwrap().name,
                    before.verdict.as_str(),
                ));
                let mut rng = Seed(seed).stream("distortion").draw(0);
                for (way, distort) in distortions.iter().enumerate() {
                    let (mut distorted, share) =
                        (original.clone(), [0.0, 0.02, 0.3][rng.random_range(0..3)]);
                    for one in &mut distorted {
                        let is_culprit = before
                            .witnesses
                            .iter()
                            .any(|witness| witness.culprits.contains(&one.index));
                        if is_culprit || rng.random_bool(share) {
                            let reply = one.output.clone();
                            distort(one);
                            // A read of null shows a set or a bank that is gone.
                            if one.output.is_null() && ["set-full", "bank"].contains(&judge.checker)
                            {
                                one.output = reply;
                            }
                        }
                    }
                    let after = judged(&distorted, &judge.options);
                    let context = format!(
                        "{} {} {bug:?}, seed {seed}, way {way}: {}",
                        family.name, judge.name, after.summary
                    );
                    assert!(
                        [before.verdict, Verdict::Unknown].contains(&after.verdict),
                        "{context}"
                    );
                    if let Some(rename) = restoring(&original) {
                        let mut options = judge.options.clone();
                        options["rename"] = rename;
                        assert_eq!(
                            judged(&distorted, &options).verdict,
                            before.verdict,
                            "{context}"
                        );
                    }
                }
            }
        }
    }
    let checkers = registry::names()
        .into_iter()
        .filter(|name| takes_histories(name));
    assert_eq!(seen.len(), 2 * checkers.count(), "{seen:?}");
}

#[test]
fn renaming_operations_never_flips_a_verdict() {
    let rename: fn(&mut Operation) = |one| one.f = format!("my-{}", one.f).into();
    never_flips(&[rename; 3], |all| {
        Some(
            all.iter()
                .map(|one| (format!("my-{}", one.f), &*one.f))
                .collect(),
        )
    });
}

#[test]
fn replies_of_another_type_never_flip_a_verdict() {
    fn answer(one: &mut Operation, reply: Value) {
        let is_other = std::mem::discriminant(&reply) != std::mem::discriminant(&*one.output);
        if one.outcome == Outcome::Ok && is_other {
            *one.output = reply;
        }
    }
    never_flips(
        &[
            |one| answer(one, json!("done")),
            |one| answer(one, json!(false)),
            |one| answer(one, json!({"status": "done"})),
            |one| answer(one, json!([0.5])),
            // In place of a scalar, null is an answer: empty.
            |one| {
                if one.output.is_array() || one.output.is_object() {
                    answer(one, Value::Null);
                }
            },
            |one| {
                *one.output = retyped(&one.output, &one.input, |number| json!(number.to_string()))
            },
            |one| *one.output = retyped(&one.output, &one.input, |number| json!(number.as_f64())),
        ],
        |_| None,
    );
}
