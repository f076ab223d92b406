//! What `--scenario` adds to a run, and what `harness scenario` needs to know about a run before it starts.

use harness_config::options::OptionOrigin;
use harness_core::meta::record::RecordedScenario;
use harness_lab::{image::Suite, provider::LabSpec};
use harness_nemesis::plan::Lane;
use harness_run::scenario::{
    Scenario,
    script::{self, Script, ScriptTarget},
};

use super::PreparedRun;
use crate::{
    failure::Failure,
    options::{self, RunConfig, faults::RequestedFaults, file},
};

/// Digits of an own build's hash in the name of its column.
const BUILD_DIGITS: usize = 8;

/// Whether the suite has the system that a scenario tests there.
pub fn suite_has_system(scenario: &str, suite: Suite) -> Result<bool, Failure> {
    let mut values = harness_config::options::Values::default();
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

impl PreparedRun {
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
        let script = self.compile(&named.scenario)?;
        if !is_overridden {
            options::conditions::check_reproducible(&named.scenario, &self.config)?;
        }
        Ok(script)
    }

    /// Validates the steps of any scenario against this run's nodes, system and workload.
    pub(crate) fn compile(&self, scenario: &Scenario) -> Result<Script, Failure> {
        let workload = &*self.config.workload;
        let check_fault = |lane: &Lane| {
            let fault = RequestedFaults::of_lanes(vec![lane.clone()]);
            let checked = fault
                .check_workload(workload)
                .and_then(|()| fault.check_options(&self.config));
            checked.map_err(|failure| failure.problem_of("nemesis").to_owned())
        };
        let recipe = self.lab.as_ref().and_then(LabSpec::recipe);
        let target = ScriptTarget {
            suite: recipe.map_or("", |recipe| recipe.suite().name()),
            nodes: &self.node_names(),
            system: self.config.system,
            workload,
            check_fault: &check_fault,
        };
        Ok(script::compile(scenario, &target)?)
    }

    /// The faults of lanes and of steps.
    pub fn all_faults(&self) -> RequestedFaults {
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
    pub fn column(&self) -> String {
        let Some(spec) = &self.lab else {
            return "simulation".to_owned();
        };
        let Some(recipe) = spec.recipe() else {
            return format!("lab {}", spec.node_names().join("+"));
        };
        let builds = recipe.own_builds().iter();
        let product = recipe.product().map(|image| format!("+{}", image.label()));
        let plain = format!("{}{}", recipe.suite(), product.unwrap_or_default());
        builds.fold(plain, |column, build| {
            format!("{column}+{}@{:.BUILD_DIGITS$}", build.name(), build.sha256)
        })
    }

    /// The scenario of this run, as its configuration stores it.
    pub(super) fn recorded_scenario(&self) -> Option<RecordedScenario> {
        let named = self.scenario.as_ref()?;
        let title = named.scenario.written().title.clone();
        Some(RecordedScenario::new(named.name(), title, self.column()))
    }
}
