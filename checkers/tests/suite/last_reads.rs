//! `set-full` judges the last read of every member.

use harness_checkers::{registry, verify::Verification};
use harness_core::{
    format::{self, Format},
    meta::{Meta, Phase},
    seed::Seed,
    verdict::{
        CheckInput, CheckResult, Severity, Unlimited,
        Verdict::{Invalid, Unknown, Valid},
    },
};
use rand::{Rng, seq::SliceRandom};
use serde_json::Value;

const ADD: &str =
    "{:process 0, :type :invoke, :f :add, :value 1} {:process 0, :type :ok, :f :add, :value 1}";
const MARKED: &str = ":final? true";
const ON_NODES: &str = ":node \"n#\"";

/// An event of a read. `#` in `more` is the process.
fn event(process: usize, kind: &str, value: &str, more: &str) -> String {
    let more = more.replace('#', &process.to_string());
    format!("{{:process {process}, :type :{kind}, :f :read, :value {value}, {more}}}\n")
}

/// Judges and verifies a history, also after each conversion. One with nodes is a run.
fn check(text: &str) -> CheckResult {
    let mut meta = Meta::default();
    meta.phases.extend(text.contains(":node").then(|| Phase {
        name: "final-reads".to_owned(),
        start_ns: 2,
        end_ns: None,
    }));
    let (events, _) = format::read_events(text.as_bytes(), Format::Edn).unwrap();
    let [result, others @ ..] = [Format::Edn, Format::JepsenJson, Format::Ours].map(|format| {
        let mut bytes = Vec::new();
        format::write_events(&events, format, &mut bytes);
        let history = format::read(&bytes, format).unwrap();
        let input = CheckInput::of_history(&history, &meta);
        let result = registry::checker("set-full", &Value::Null)
            .unwrap()
            .check(&input, &Unlimited);
        for finding in registry::verify(&Value::Null, &input, &result) {
            assert_eq!(finding, Verification::Confirmed, "{text}");
        }
        result
    });
    assert!(others.iter().all(|other| other.summary == result.summary));
    result
}

#[test]
fn each_member_s_last_read_counts() {
    let (lags, caught_up, full) = ((1, "ok", "[]"), (1, "ok", "[1]"), (2, "ok", "[1]"));
    let (fails, hangs) = ((1, "fail", "nil"), (1, "info", "nil"));
    for (more, reads, verdict, says) in [
        (ON_NODES, vec![lags, full], Invalid, "n1 lacks 1"),
        (ON_NODES, vec![lags, fails, full], Invalid, "n1 lacks 1"),
        (ON_NODES, vec![lags, full, caught_up], Valid, ""),
        (ON_NODES, vec![hangs, full], Unknown, "through n1"),
        (ON_NODES, vec![fails, full, caught_up], Valid, ""),
        (MARKED, vec![lags, full], Invalid, "process 1 lacks 1"),
        (MARKED, vec![lags, full, caught_up], Valid, ""),
        (MARKED, vec![fails, full], Unknown, "through process 1"),
        (MARKED, vec![full, hangs], Unknown, "through process 1"),
        (MARKED, vec![hangs, full], Valid, ""),
        ("", vec![lags, full], Valid, ""),
    ] {
        let mut text = ADD.to_owned();
        for (process, kind, value) in &reads {
            text += &event(*process, "invoke", "nil", more);
            text += &event(*process, kind, value, more);
        }
        let keyed = ["1", "nil", "[]", "[1]"]
            .iter()
            .fold(text.clone(), |text, value| {
                text.replace(&format!(":value {value}"), &format!(":value [7 {value}]"))
            });
        for text in [text, keyed] {
            let result = check(&text);
            assert_eq!(result.verdict, verdict, "{text}");
            assert!(result.summary.contains(says), "{}", result.summary);
            let warns = result
                .notes
                .iter()
                .any(|note| note.severity == Severity::Warning);
            assert_eq!(warns, verdict == Valid && reads.contains(&lags), "{text}");
        }
    }
}

#[test]
fn the_order_of_overlapping_final_reads_does_not_matter() {
    for seed in 0..50 {
        let mut rng = Seed(seed).stream("order").draw(0);
        let lacking = rng.random_range(0..6);
        for more in [ON_NODES, ":node \"n1\"", MARKED, ""] {
            let (mut text, mut processes) = (ADD.to_owned(), [0, 1, 2, 3]);
            processes.shuffle(&mut rng);
            text.extend(processes.map(|process| event(process, "invoke", "nil", more)));
            processes.shuffle(&mut rng);
            for process in processes {
                let value = if process == lacking { "[]" } else { "[1]" };
                text += &event(process, "ok", value, more);
            }
            let expected = if lacking < 4 { Invalid } else { Valid };
            assert_eq!(check(&text).verdict, expected, "{text}");
        }
    }
}
