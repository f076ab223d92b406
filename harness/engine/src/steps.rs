//! Shorthands for the steps of the scenarios that the engine writes.

use harness_workloads::scenario::{Expected, WrittenStep};

/// A step with these fields, each of which is a text.
macro_rules! step {
    ($($field:ident: $text:expr),*) => {
        harness_workloads::scenario::WrittenStep { $($field: Some($text.to_string()),)* ..Default::default() }
    };
}
pub(crate) use step;

/// The step may end in any way without stopping the scenario.
pub fn with_any_outcome(step: WrittenStep) -> WrittenStep {
    WrittenStep {
        expect: Some(Expected::Any),
        ..step
    }
}

pub fn wait(duration_ms: u64) -> WrittenStep {
    step!(wait: format!("{duration_ms}ms"))
}
