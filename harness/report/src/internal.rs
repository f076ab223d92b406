//! What only the harness's own crates use. It may change in any release.

use crate::{
    Model, ReportInput,
    model::{finding::KnownDefect, scenario::ScenarioStepRow},
};

/// Like [`Model::with_steps`], but the signatures of one known defect share a finding.
pub fn model_with_known_defects(
    input: &ReportInput<'_>,
    interventions: Option<&[ScenarioStepRow]>,
    known_defect: KnownDefect<'_>,
) -> Model {
    Model::with_known_defects(input, interventions, known_defect)
}
