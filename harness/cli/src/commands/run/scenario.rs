//! What `--scenario` adds to a run, and what `harness scenario` needs to know about a run before it starts.

use harness_core::seed::Seed;
use harness_lab::{image::Suite, provider::LabSpec, yaml::YamlError};
use harness_nemesis::plan::Lane;
use harness_run::{
    scenario::{
        outcome::StepLog,
        script::{self, Script, ScriptTarget},
    },
    store::RunFolder,
};
use harness_workloads::options::OptionOrigin;
use serde_json::{Value, json};

use super::RunCommand;
use crate::{
    args::RunArgs,
    commands::{requested_faults::RequestedFaults, scenario::outcome_of},
    failure::Failure,
    options::{self, RunConfig, file},
    terminal,
};

/// Digits of an own build's hash in the name of its column.
const BUILD_DIGITS: usize = 8;

/// A validated try.
pub struct PlannedTry {
    pub column: String,
    pub simulated: bool,
    pub seed: Seed,
}

/// Validates a run as `--dry-run` does.
pub fn plan_try(args: RunArgs) -> Result<PlannedTry, Failure> {
    let (session, seed, _) = RunCommand::read(args)?;
    Ok(PlannedTry {
        column: session.column(),
        simulated: session.config.system.simulated,
        seed,
    })
}

/// Whether the suite has the system that a scenario tests there.
pub fn suite_has_system(scenario: &str, suite: Suite) -> Result<bool, Failure> {
    let mut values = harness_workloads::options::Values::default();
    values.set("scenario", scenario);
    values.set("suite", suite.name());
    let given = values.clone();
    options::scenario::merge(&mut values, &given)?;
    values.remove("suite");
    let config =
        RunConfig::new(values.clone()).map_err(|failure| file::with_origin(&values, failure))?;
    Ok(config
        .configured
        .software
        .is_some_and(|software| software.packages_in(suite).is_some()))
}

impl RunCommand {
    pub(super) fn compile_steps(&self) -> Result<Script, Failure> {
        let Some(named) = &self.scenario else {
            return Ok(Script::default());
        };
        // With another system or workload than the file's, a run may only want the steps.
        let is_overridden =
            ["system", "workload"]
                .iter()
                .any(|name| match self.config.values.origin(name) {
                    Some(OptionOrigin::Flag | OptionOrigin::Variable) => true,
                    Some(OptionOrigin::File(file, _)) => file != named.scenario.document.file(),
                    Some(OptionOrigin::Implied(_)) | None => false,
                });
        let workload = &*self.config.workload;
        let check_fault = |lane: &Lane| {
            let fault = RequestedFaults::of_lanes(vec![lane.clone()]);
            let checked = fault
                .check_workload(workload)
                .and_then(|()| fault.check_options(&self.config));
            checked.map_err(|failure| failure.message.trim_start_matches("nemesis: ").to_owned())
        };
        let recipe = self.spec.as_ref().and_then(LabSpec::recipe);
        let target = ScriptTarget {
            suite: recipe.map_or("", |recipe| recipe.suite().name()),
            nodes: &self.node_names(),
            system: self.config.system,
            workload,
            check_fault: &check_fault,
        };
        let usage = |error: YamlError| Failure::usage(error.to_string());
        let script = script::compile(&named.scenario, &target).map_err(usage)?;
        if !is_overridden {
            options::conditions::check_reproducible(&named.scenario, &self.config)
                .map_err(usage)?;
        }
        Ok(script)
    }

    /// The faults of lanes and of steps.
    pub(super) fn all_faults(&self) -> RequestedFaults {
        RequestedFaults::of_lanes(
            self.faults
                .lanes
                .iter()
                .chain(self.script.faults())
                .cloned()
                .collect(),
        )
    }

    /// What is tested, as the matrix names it: `trixie`, or `bookworm+my-raft@1a2b3c4d`.
    fn column(&self) -> String {
        let Some(spec) = &self.spec else {
            return "simulation".to_owned();
        };
        let Some(recipe) = spec.recipe() else {
            return format!("lab {}", spec.node_names().join("+"));
        };
        let builds = recipe.own_builds().iter();
        builds.fold(recipe.suite().to_string(), |column, build| {
            format!("{column}+{}@{:.BUILD_DIGITS$}", build.name(), build.sha256)
        })
    }

    /// `config.scenario` in `meta.json`.
    pub(super) fn scenario_json(&self) -> Option<Value> {
        let named = self.scenario.as_ref()?;
        Some(
            json!({"name": named.name(), "title": named.scenario.file.title, "column": self.column()}),
        )
    }

    pub(super) fn steps_json(&self) -> Value {
        self.script
            .steps
            .iter()
            .map(|step| json!({"line": step.line, "step": step.text}))
            .collect()
    }

    pub(super) fn print_planned_steps(&self) {
        if !self.script.steps.is_empty() {
            terminal::print("steps:");
        }
        for step in &self.script.steps {
            terminal::print(&format!("  line {:>3}  {}", step.line, step.text));
        }
    }

    /// Prints what the steps did, and whether the try reproduced its scenario.
    pub(super) fn print_try(&self, folder: &RunFolder) {
        let Some(named) = &self.scenario else { return };
        for step in StepLog::read(folder)
            .ok()
            .flatten()
            .unwrap_or_default()
            .steps
        {
            terminal::eprint(&format!("{:>7.2} s  {step}", step.start_ns as f64 / 1e9));
        }
        let end = outcome_of(folder.folder());
        terminal::eprint(&format!(
            "scenario {}: {}: {}",
            named.name(),
            end.outcome,
            end.why
        ));
    }
}
