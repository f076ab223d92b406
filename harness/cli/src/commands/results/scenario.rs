//! What a report shows of scenarios: the one that a run tried, and smaller ones from `harness shrink`.

use harness_core::verdict::VerdictFile;
use harness_report::{
    Model,
    model::{
        headline::SuggestedCommand,
        scenario::{ScenarioStepRow, ScenarioView},
    },
    text::{shell_word, slug},
};
use harness_run::{
    load::LoadedRun,
    scenario::{
        COPY, Scenario,
        outcome::{self, Reproduction, StepLog},
    },
};

use super::display_path;
use crate::failure::chain;

/// `None` unless the run is a try of a scenario. An unreadable scenario does not prevent the report.
pub(super) fn tried(run: &LoadedRun, verdict: &VerdictFile, model: &Model) -> Option<ScenarioView> {
    // `judge_with` reports an unreadable log.
    let log = StepLog::read(&run.folder)
        .ok()
        .flatten()
        .unwrap_or_default();
    let steps = log.steps.into_iter().map(|record| ScenarioStepRow {
        line: record.line,
        step: record.step,
        start_ns: record.start_ns,
        end_ns: record.end_ns,
        outcome: record.outcome,
        answer: record.answer,
    });
    let scenario = match Scenario::of_run(&run.folder, &run.meta) {
        Ok(scenario) => scenario?,
        Err(error) => {
            return Some(ScenarioView {
                title: COPY.to_owned(),
                outcome: Reproduction::Unknown.to_string(),
                why: chain(&error),
                facts: Vec::new(),
                steps: steps.collect(),
            });
        }
    };
    let signatures: Vec<String> = model.signatures.iter().map(|one| one.id.clone()).collect();
    let judged = outcome::judge_with(&scenario, run, Some(verdict), &signatures);
    let variant = scenario
        .variant()
        .map(|one| format!("{}. {}", one.name, one.summary));
    let file = std::sync::Arc::unwrap_or_clone(scenario.file);
    let mut facts = vec![
        ("variant", variant.unwrap_or_default()),
        ("summary", file.summary),
        ("symptoms", file.symptoms),
        ("root cause", file.root_cause),
        ("affected", file.versions.affected),
        ("fixed", file.versions.fixed),
        ("link", file.link),
    ];
    facts.retain(|(_, text)| !text.is_empty());
    Some(ScenarioView {
        title: file.title,
        outcome: judged.outcome.to_string(),
        why: judged.why,
        facts,
        steps: steps.collect(),
    })
}

/// The command for the scenario that `harness shrink` left in the run's results folder, if there is one.
pub(super) fn shrunk(run: &LoadedRun, model: &Model) -> Option<SuggestedCommand> {
    // A run is at RESULTS/runs/NAME/ID.
    let results = run.folder.folder().ancestors().nth(3)?;
    let id = slug(&run.meta.id);
    let file = model
        .signatures
        .iter()
        .map(|signature| results.join(format!("shrinks/{id}-{}/shrunk.yaml", signature.id)))
        .find(|file| file.is_file())?;
    let file = shell_word(&display_path(&file).display().to_string());
    Some(SuggestedCommand {
        purpose: "Run the smaller scenario that harness shrink found",
        verb: "shrunk",
        line: format!("harness scenario run {file}"),
    })
}
