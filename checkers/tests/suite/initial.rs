//! Non-null initial values: one unwritten value per key is assumed to be initial, and the result reports it.

use std::time::{Duration, Instant};

use crate::common::judge;
use harness_checkers::{
    registry::{self, verify},
    verify::Verification,
};
use harness_core::{
    format::{self, Format},
    meta::Meta,
    verdict::{CheckInput, CheckResult, HistoryBytes, Unlimited, Verdict},
};
use serde_json::{Value, json};

/// Checks a standalone file both as bytes and as a parsed history, and verifies the witnesses.
fn check(name: &str, options: &Value, text: &str) -> CheckResult {
    let source = HistoryBytes {
        bytes: text.as_bytes(),
        format: Format::Edn,
        threads: 0,
        release: &|_| {},
        run: None,
    };
    let result = of_run(name, options, text, &Meta::default());
    if let Some((straight, _)) = registry::checker(name, options)
        .unwrap()
        .check_bytes(&source, &Unlimited)
    {
        assert_eq!(straight.summary, result.summary, "{name} {text}");
        assert_eq!(json!(straight.notes), json!(result.notes), "{name} {text}");
    }
    result
}

fn of_run(name: &str, options: &Value, text: &str, meta: &Meta) -> CheckResult {
    let history = format::read(text.as_bytes(), Format::Edn).unwrap();
    let result = judge(&*registry::checker(name, options).unwrap(), &history, meta);
    for found in verify(options, &CheckInput::of_history(&history, meta), &result) {
        assert_eq!(found, Verification::Confirmed, "{name} {text}: {result:#?}");
    }
    result
}

/// An EDN history of concurrent or sequential transactions with these results.
fn transactions(at_once: bool, all: &[&str]) -> String {
    let line = |process: usize, kind: &str, value: &str| {
        format!("{{:process {process}, :type :{kind}, :f :txn, :value {value}}}\n")
    };
    let mut text = String::new();
    if at_once {
        for (process, value) in all.iter().enumerate() {
            text += &line(process, "invoke", value);
        }
    }
    for (process, value) in all.iter().enumerate() {
        if !at_once {
            text += &line(process, "invoke", value);
        }
        text += &line(process, "ok", value);
    }
    text
}

#[test]
fn a_history_that_begins_with_zero_is_judged_as_one_that_begins_with_nothing() {
    let lost = ["[[:r 1 0] [:w 1 11]]", "[[:r 1 0] [:w 1 12]]"];
    let skew = [
        "[[:r 1 0] [:r 2 0] [:w 1 11]]",
        "[[:r 1 0] [:r 2 0] [:w 2 12]]",
    ];
    let never = ["[[:w :color 100]]", "[[:r :color 200]]"];
    let half = ["[[:w 1 11] [:w 2 11]]", "[[:r 1 0] [:r 2 11]]"];
    let mut counted = [0; 2];
    for (at_once, values) in [(true, &lost), (true, &skew), (false, &never), (true, &half)] {
        let zero = transactions(at_once, values);
        let nothing = zero.replace(" 0]", " nil]").replace(" 200]", " nil]");
        for (name, models) in [
            (
                "rw-register",
                &[
                    "strict-serializable",
                    "serializable",
                    "snapshot-isolation",
                    "parallel-snapshot-isolation",
                    "read-atomic",
                    "read-committed",
                ][..],
            ),
            (
                "weak-isolation",
                &["causal", "read-atomic", "read-committed"],
            ),
        ] {
            for model in models {
                let options = json!({ "model": model });
                let assumed = check(name, &options, &zero);
                let same = check(name, &options, &nothing);
                let context = format!("{name} {model} {zero}: {}", assumed.summary);
                assert_eq!(assumed.verdict, same.verdict, "{context}");
                let kinds = |result: &CheckResult| -> Vec<String> {
                    result
                        .witnesses
                        .iter()
                        .map(|one| one.kind.clone())
                        .collect()
                };
                assert_eq!(kinds(&assumed), kinds(&same), "{context}");
                assert!(
                    assumed.summary.contains("assumed to start with"),
                    "{context}"
                );
                assert!(!same.summary.contains("assumed to start with"), "{context}");
                counted[usize::from(same.verdict == Verdict::Invalid)] += 1;
            }
        }
    }
    assert!(counted[0] > 10 && counted[1] > 10, "{counted:?}");
}

#[test]
fn given_initial_values_are_not_inferred() {
    let text = transactions(false, &["[[:w 1 5]]", "[[:r 1 0] [:r 2 7]]", "[[:r 2 7]]"]);
    let (valid, invalid, unknown) = (Verdict::Valid, Verdict::Invalid, Verdict::Unknown);
    for (initial, expected, assumes) in [
        (None, valid, true),
        (Some(json!(null)), invalid, false),
        (Some(json!(0)), invalid, false),
        (Some(json!({"1": 0, "2": 7})), valid, false),
        (Some(json!({"1": 0})), valid, true),
        (Some(json!({"1": 5, "2": 7})), unknown, false),
    ] {
        for (name, model) in [
            ("rw-register", "serializable"),
            ("weak-isolation", "causal"),
        ] {
            let mut options = json!({ "model": model });
            if let Some(initial) = &initial {
                options["initial"] = initial.clone();
            }
            let result = check(name, &options, &text);
            let context = format!("{name} {options}: {}", result.summary);
            assert_eq!(result.verdict, expected, "{context}");
            let reported = result.notes.iter().any(|note| note.kind == "initial-value");
            assert_eq!(reported, assumes, "{context}");
        }
    }
    // In a run of the harness, registers start as null.
    let meta = Meta {
        started_wall_ns: 1,
        ..Meta::default()
    };
    for name in ["rw-register", "weak-isolation"] {
        let result = of_run(name, &json!(null), &text, &meta);
        assert_eq!(result.verdict, invalid, "{name}: {}", result.summary);
        assert_eq!(result.witnesses[0].kind, "unwritten-read");
    }
    assert!(registry::checker("append", &json!({"initial": 0})).is_err());
}

#[test]
fn a_key_has_only_one_initial_value() {
    let text = transactions(
        true,
        &["[[:r 1 7]]", "[[:r 1 8]]", "[[:r 2 nil]]", "[[:r 2 9]]"],
    );
    for name in ["rw-register", "weak-isolation"] {
        let result = check(name, &json!({"model": "read-committed"}), &text);
        assert_eq!(result.verdict, Verdict::Invalid, "{name}");
        assert_eq!(result.figures["anomalies"], json!({"unwritten-read": 2}));
        let reported = "key 1 is assumed to start with 7, which was never written";
        assert!(result.summary.ends_with(reported), "{}", result.summary);
    }
}

/// This holds even if the value that was read is written later.
#[test]
fn a_register_that_was_read_before_its_first_write_is_taken_to_begin_with_null() {
    let mut text = String::new();
    for (f, input, value) in [("read", "nil", 0), ("write", "1", 1), ("write", "0", 0)] {
        text += &format!(
            "{{:process 0, :type :invoke, :f :{f}, :value {input}}}\n\
             {{:process 0, :type :ok, :f :{f}, :value {value}}}\n"
        );
    }
    for (initial, expected) in [(json!(null), Verdict::Invalid), (json!(0), Verdict::Valid)] {
        let result = check("linearizable", &json!({ "initial": initial }), &text);
        assert_eq!(result.verdict, expected, "{initial}: {}", result.summary);
        let hinted = result.summary.contains("the option initial sets");
        assert_eq!(hinted, initial.is_null(), "{}", result.summary);
    }
}

/// Takes minutes if the checker is quadratic in the number of keys.
#[test]
fn per_key_initial_values_scale_to_many_keys() {
    const KEYS: usize = 20_000;
    let mut text = String::new();
    let mut initial = serde_json::Map::new();
    for key in 0..KEYS {
        text += &format!(
            "{{:process 0, :type :invoke, :f :read, :value [{key} nil]}}\n\
             {{:process 0, :type :ok, :f :read, :value [{key} 7]}}\n"
        );
        initial.insert(key.to_string(), json!(7));
    }
    let history = format::read(text.as_bytes(), Format::Edn).unwrap();
    let checker = registry::checker("linearizable", &json!({ "initial": initial })).unwrap();
    let started = Instant::now();
    let result = judge(&*checker, &history, &Meta::default());
    assert_eq!(result.verdict, Verdict::Valid, "{}", result.summary);
    let took = started.elapsed();
    assert!(took < Duration::from_secs(20), "{took:?}");
}

#[test]
fn initial_values_can_be_given_per_key() {
    let mut text = String::new();
    for (process, key, value) in [(0, ":x", 0), (1, "7", 5)] {
        text += &format!(
            "{{:process {process}, :type :invoke, :f :read, :value [{key} nil]}}\n\
             {{:process {process}, :type :ok, :f :read, :value [{key} {value}]}}\n"
        );
    }
    for (initial, expected) in [
        (json!({"x": 0, "7": 5}), Verdict::Valid),
        (json!({"x": 0}), Verdict::Invalid),
        (json!({"x": 1, "7": 5}), Verdict::Invalid),
        (json!(null), Verdict::Invalid),
    ] {
        let options = json!({"model": "register", "initial": initial});
        let result = check("linearizable", &options, &text);
        assert_eq!(result.verdict, expected, "{initial}: {}", result.summary);
        let hinted = result.summary.contains("the option initial sets");
        assert_eq!(hinted, initial.is_null(), "{}", result.summary);
    }
}
