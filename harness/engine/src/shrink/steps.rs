//! The steps of a scenario as parts that a candidate keeps or drops: its phases, or without any, its single steps.

use std::collections::BTreeSet;

use harness_config::yaml::Document;
use harness_run::scenario::{
    Scenario,
    file::{Condition, ScenarioFile, WrittenStep},
    script::{self, ScriptTarget},
};

use crate::{failure::Failure, recorded::RecordedRun};

/// With its variant and suite applied, and without options and lanes, which the run has recorded.
pub(super) struct RecordedSteps(ScenarioFile);

impl RecordedSteps {
    /// `None` if the run had no steps.
    pub fn of(recorded: &RecordedRun, signature: &str) -> Result<Option<Self>, Failure> {
        let run = &recorded.run;
        let Some(scenario) = Scenario::of_run(&run.folder, &run.meta)?.filter(Scenario::has_steps)
        else {
            return Ok(None);
        };
        let (mut file, variant) = (
            ScenarioFile::clone(&scenario.file),
            scenario.variant().cloned().unwrap_or_default(),
        );
        let suite = recorded
            .config
            .values
            .text("suite")
            .unwrap_or(&run.meta.suite);
        file.constants
            .extend(file.suites.remove(suite).unwrap_or_default().constants);
        file.constants.extend(variant.constants);
        Ok(Some(Self(ScenarioFile {
            title: file.title,
            constants: file.constants,
            steps: variant.steps.unwrap_or(file.steps),
            skip: variant.skip.unwrap_or(file.skip),
            reproduced: vec![Condition {
                signature: Some(signature.to_owned()),
                ..Condition::default()
            }],
            ..ScenarioFile::default()
        })))
    }

    /// Each step with the name of its part. Steps before the first phase have none, and stay.
    fn named(&self) -> impl Iterator<Item = (Option<String>, &WrittenStep)> {
        let has_phases = self.0.steps.iter().any(|step| step.phase.is_some());
        let (noun, mut number) = (if has_phases { "phase" } else { "step" }, 0);
        self.0.steps.iter().map(move |step| {
            number += usize::from(!has_phases || step.phase.is_some());
            ((number > 0).then(|| format!("{noun}-{number:02}")), step)
        })
    }

    /// The last one first, as the most suspect.
    pub fn parts(&self) -> Vec<String> {
        let mut names = Vec::from_iter(self.named().filter_map(|(name, _)| name));
        names.dedup();
        names.reverse();
        names
    }

    /// A `heal` loses the names of the faults that were dropped.
    pub fn with_parts(&self, parts: &BTreeSet<String>) -> ScenarioFile {
        let (mut steps, mut dropped) = (Vec::new(), BTreeSet::new());
        for (part, step) in self.named() {
            if part.is_some_and(|part| !parts.contains(&part)) {
                dropped.extend(step.r#as.as_deref());
                continue;
            }
            let is_kept = |name: &&str| {
                !dropped.contains(name)
                    || steps
                        .iter()
                        .any(|kept: &WrittenStep| kept.r#as.as_deref() == Some(name))
            };
            let heal = step.heal.as_ref().map(|names| {
                Vec::from_iter(names.split('+').map(str::trim).filter(is_kept)).join("+")
            });
            if heal.as_deref() != Some("") {
                steps.push(WrittenStep {
                    heal,
                    ..step.clone()
                });
            }
        }
        ScenarioFile {
            steps,
            ..self.0.clone()
        }
    }

    pub fn text(&self, parts: &BTreeSet<String>) -> String {
        serde_yaml::to_string(&self.with_parts(parts)).unwrap_or_default()
    }

    /// Whether steps are left, and none uses a name that a dropped one gave.
    pub fn is_runnable(&self, parts: &BTreeSet<String>, recorded: &RecordedRun) -> bool {
        let nodes = Vec::from_iter(recorded.run.meta.nodes.iter().map(|node| node.name.clone()));
        let target = ScriptTarget {
            suite: "",
            nodes: &nodes,
            system: recorded.config.system,
            workload: &*recorded.config.workload,
            check_fault: &|_| Ok(()),
        };
        let scenario =
            Document::from_text("steps.yaml", &self.text(parts)).and_then(Scenario::parse);
        scenario
            .and_then(|scenario| script::compile(&scenario, &target))
            .is_ok_and(|script| !script.steps.is_empty())
    }
}
