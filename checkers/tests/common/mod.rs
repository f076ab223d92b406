//! Helpers shared by the test files.

#![allow(dead_code, reason = "each file uses a part")]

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
