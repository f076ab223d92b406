//! Helpers shared by the test files.

use std::path::PathBuf;

use harness_core::{
    history::{History, Outcome},
    meta::Meta,
    verdict::{CheckInput, CheckResult, Checker, Unlimited},
};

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
