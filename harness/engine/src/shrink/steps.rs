//! Divides the steps of a scenario into parts that a candidate keeps or drops. A part is a phase, or a single step if
//! the scenario has no phases.

use std::collections::BTreeSet;

use harness_config::yaml::Document;
use harness_run::scenario::{
    Scenario,
    script::{self, ScriptTarget},
};
use harness_workloads::scenario::{Condition, ScenarioFile, WrittenStep};

use crate::{failure::Failure, recorded::RecordedRun};

/// The run's scenario with its variant and suite applied. It has no options and lanes, since the run has recorded those.
pub(super) struct RecordedSteps(ScenarioFile);

impl RecordedSteps {
    /// `None` if the run had no steps.
    pub fn of(recorded: &RecordedRun, signature: &str) -> Result<Option<Self>, Failure> {
        let run = &recorded.run;
        let Some(scenario) = Scenario::of_run(&run.folder, &run.meta)?.filter(Scenario::has_steps)
        else {
            return Ok(None);
        };
        let mut file = scenario.written().clone();
        let variant = scenario.written_variant().cloned().unwrap_or_default();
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

    /// Each step with the name of its part. Steps before the first phase belong to no part, and are always kept.
    fn named(&self) -> impl Iterator<Item = (Option<String>, &WrittenStep)> {
        let has_phases = self.0.steps.iter().any(|step| step.phase.is_some());
        let noun = if has_phases { "phase" } else { "step" };
        let mut parts_begun = 0;
        let mut part = None;
        self.0.steps.iter().map(move |step| {
            if !has_phases || step.phase.is_some() {
                parts_begun += 1;
                part = Some(format!("{noun}-{parts_begun:02}"));
            }
            (part.clone(), step)
        })
    }

    /// The names of the parts. The last part comes first, because it is the most suspect.
    pub fn parts(&self) -> Vec<String> {
        let mut names = Vec::from_iter(self.named().filter_map(|(name, _)| name));
        names.dedup();
        names.reverse();
        names
    }

    /// The scenario with only these parts. A `heal` no longer names the faults that were dropped, and is dropped
    /// itself if it names no other fault.
    pub fn with_parts(&self, parts: &BTreeSet<String>) -> ScenarioFile {
        let mut steps = Vec::new();
        // The names that steps have given with `as`. A dropped step and a kept step may give the same name.
        let (mut dropped_names, mut kept_names) = (BTreeSet::new(), BTreeSet::new());
        for (part, step) in self.named() {
            if part.is_some_and(|part| !parts.contains(&part)) {
                dropped_names.extend(step.r#as.as_deref());
                continue;
            }
            let mut kept = step.clone();
            if let Some(healed) = &step.heal {
                let mut names: Vec<&str> = healed.split('+').map(str::trim).collect();
                names.retain(|name| kept_names.contains(name) || !dropped_names.contains(name));
                if names.is_empty() {
                    continue;
                }
                kept.heal = Some(names.join("+"));
            }
            kept_names.extend(step.r#as.as_deref());
            steps.push(kept);
        }
        ScenarioFile {
            steps,
            ..self.0.clone()
        }
    }

    pub fn text(&self, parts: &BTreeSet<String>) -> String {
        serde_yaml::to_string(&self.with_parts(parts)).unwrap_or_default()
    }

    /// Whether any steps are left, and no kept step uses a name that only a dropped step gave.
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
