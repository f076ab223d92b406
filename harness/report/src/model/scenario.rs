//! The scenario of which a run is one try. The caller reads and judges it, and sets [`super::Model::scenario`].

use harness_core::history::Outcome;

use crate::text;

/// Maximum number of steps shown.
const STEP_LIMIT: usize = 200;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScenarioView {
    pub title: String,
    /// `reproduced`, `not reproduced`, `false alarm` or `could not tell`.
    pub outcome: String,
    pub why: String,
    /// The file's prose, by label.
    pub facts: Vec<(&'static str, String)>,
    pub steps: Vec<ScenarioStepRow>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScenarioStepRow {
    /// Its line in the scenario's file.
    pub line: usize,
    pub step: String,
    pub start_ns: u64,
    pub end_ns: u64,
    /// `None` if the step could not be tried.
    pub outcome: Option<Outcome>,
    pub answer: String,
}

impl ScenarioView {
    /// `TITLE: reproduced`.
    pub fn line(&self) -> String {
        format!("{}: {}", text::clip(&self.title, 200), self.outcome)
    }

    /// The last steps, because a try stops at the step that fails.
    pub fn shown_steps(&self) -> &[ScenarioStepRow] {
        &self.steps[self.steps.len().saturating_sub(STEP_LIMIT)..]
    }
}
