//! Turns a task into the request for a run. The task's trial goes to the run as a scenario in the campaign's folder.

use std::path::PathBuf;

use harness_core::verdict::Verdict;
use harness_workloads::scenario::{Condition, ScenarioFile};

use super::{Explorer, ExplorerTask};
use crate::{
    builds::BuildPaths,
    explore::{TRIES, random::episode::Episode, trial::Trial},
    failure::Failure,
    options::declared::CHECKS,
    paired::Side,
    request::RunRequest,
};

impl ExplorerTask {
    /// No two tasks that run at the same time have the same name.
    fn scenario_name(&self) -> String {
        match self {
            Self::Search { run, .. } => format!("episode-{}.yaml", run.number),
            Self::BaseWalk { serial, .. } => format!("base-walk-{serial}.yaml"),
            Self::Shrink { finding, .. } => format!("try-{finding}.yaml"),
            Self::Compare { serial, .. } | Self::Vary { serial, .. } => {
                format!("turn-{serial}.yaml")
            }
        }
    }
}

impl Explorer<'_> {
    pub(super) fn scenario_path(&self, task: &ExplorerTask) -> PathBuf {
        self.recorder.campaign.folder.join(task.scenario_name())
    }

    /// Writes the task's scenario, and returns the request that runs it.
    pub(super) fn request_for(&self, task: &ExplorerTask) -> Result<RunRequest, Failure> {
        self.write_scenario(task)?;
        let campaign = &self.recorder.campaign;
        let scenario = self.scenario_path(task);
        let mut request = RunRequest::default().with("scenario", scenario.to_string_lossy());
        if let Some(lab) = &campaign.plan.lab {
            request = request.with("lab", lab.to_string_lossy());
        }
        if let Some(base) = &self.exploration.base {
            request = request.watching_lines(base);
        }
        let base = self
            .exploration
            .base
            .as_ref()
            .filter(|_| task.side() == Side::Base);
        if let Some(base) = base {
            request = request.on_base(base);
        }
        // A walk has the steps of its checks, and any other run names a check as a procedure.
        if task.trial().as_walk().is_none() {
            let folders = self.vocabulary.plain_run.config.check_folders.iter();
            let folders = folders.chain(base.and_then(|base| base.checks.as_ref()));
            let folders = BuildPaths::from_iter(folders.cloned());
            request =
                request.with_given(CHECKS, (!folders.is_empty()).then(|| folders.to_string()));
        }
        request = self.with_options_of_walk(task, request);
        let ExplorerTask::Search { run, trial } = task else {
            return Ok(request.with("results", campaign.folder.join(TRIES).to_string_lossy()));
        };
        // A lab has only one saved cluster, and a run of another setting would replace it.
        let is_plain_episode = trial.as_episode().is_some_and(Episode::has_plain_setting);
        Ok(request
            .with("seed", run.seed.as_str())
            .with("coverage", self.watches_functions(trial))
            .with(
                "saved-cluster",
                self.vocabulary.offer.gains_by_restoring && is_plain_episode,
            )
            .with("results", campaign.results().to_string_lossy()))
    }

    /// Probes on the functions of a load halve the speed of all labs, since those share the program's file. So a search of
    /// data has them only in the runs that it learns from.
    fn watches_functions(&self, trial: &Trial) -> bool {
        match trial {
            // No episode is like a walk through the API, and its thousands of requests would pay for the probes.
            Trial::Walk(walk) if self.survey.goes_through_api(walk) => false,
            _ if !self.favours_data() => true,
            Trial::Walk(_) => false,
            Trial::Play(play) if play.has_lanes() => play.moves.is_empty(),
            Trial::Play(_) => self.state.knowledge.file_classes.is_empty(),
            _ => true,
        }
    }

    fn write_scenario(&self, task: &ExplorerTask) -> Result<(), Failure> {
        let condition = match task {
            ExplorerTask::Shrink { finding, .. } => Condition {
                signature: Some(self.state.findings[*finding].signature.id.clone()),
                ..Condition::default()
            },
            // The explorer reads the whole verdict. This is for the run's report, which begins with the outcome.
            _ => Condition {
                verdict: Some(Verdict::Invalid.as_str().to_owned()),
                ..Condition::default()
            },
        };
        // The base's own form of a check may not fit a situation of the change's.
        let scenario = task.trial().scenario(self.vocabulary_of(task.side()));
        let scenario = scenario.or_else(|| task.trial().scenario(&self.vocabulary));
        let scenario = scenario.map(|scenario| ScenarioFile {
            reproduced: vec![condition],
            ..scenario
        });
        let text = serde_yaml::to_string(&scenario)
            .map_err(|error| Failure::because("encode the episode", &error))?;
        self.recorder.campaign.write(&task.scenario_name(), &text)?;
        Ok(())
    }
}
