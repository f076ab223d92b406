//! Helpers shared by the test files.

use std::path::PathBuf;

use harness_checkers::{registry, verify::Verification};
use harness_core::{
    format::{self, Format},
    history::{History, Outcome},
    meta::Meta,
    verdict::{CheckInput, CheckResult, Checker, Unlimited},
};
use serde_json::Value;

/// Whether some operation succeeded. Else there is nothing to judge, and the verdict is unknown.
pub fn any_succeeded(history: &History) -> bool {
    let mut operations = history.operations.iter();
    operations.any(|operation| operation.outcome == Outcome::Ok)
}

/// Judges without limits, logs or faults.
pub fn judge(checker: &dyn Checker, history: &History, meta: &Meta) -> CheckResult {
    let input = CheckInput::of_history(history, meta);
    checker.check(&input, &Unlimited)
}

/// Judges a history in EDN and verifies the witnesses. Each format that can hold it must give the same verdict.
pub fn judge_edn(checker: &str, options: &Value, text: &str) -> CheckResult {
    let (events, _) = format::read_events(text.as_bytes(), Format::Edn).unwrap();
    let formats = [
        Format::Edn,
        Format::JepsenJson,
        Format::JepsenText,
        Format::Ours,
    ];
    let [result, others @ ..] = formats.map(|format| {
        let mut bytes = Vec::new();
        format::write(&events, format, &mut bytes).unwrap();
        let (history, meta) = (format::read(&bytes, format).unwrap(), Meta::default());
        let result = judge(
            &*registry::checker(checker, options).unwrap(),
            &history,
            &meta,
        );
        let input = CheckInput::of_history(&history, &meta);
        for finding in registry::verify(options, &input, &result) {
            assert_eq!(finding, Verification::Confirmed, "{format:?}: {text}");
        }
        result
    });
    for other in others {
        assert_eq!(other.verdict, result.verdict, "{}: {text}", other.summary);
    }
    result
}

/// One operation in EDN: its invocation, and at once its completion. `more` goes into both events.
pub fn edn(process: u64, f: &str, input: &str, (kind, output): (&str, &str), more: &str) -> String {
    let event = |kind: &str, value: &str| {
        format!("{{:process {process}, :type :{kind}, :f :{f}, :value {value} {more}}}\n")
    };
    event("invoke", input) + &event(kind, output)
}

/// The folder of published histories. A test that calls this has `#[ignore = "needs HARNESS_CORPORA"]`.
pub fn corpora() -> PathBuf {
    let folder = std::env::var_os("HARNESS_CORPORA");
    folder.expect("HARNESS_CORPORA is not set").into()
}

/// How often a test repeats something: `full` times under `lab/test --full`.
pub fn repetitions<T>(quick: T, full: T) -> T {
    match std::env::var_os("HARNESS_TEST_FULL") {
        Some(_) => full,
        None => quick,
    }
}
