//! The tries of scenarios: their requests, their outcomes, and how often each came.

pub mod base;
mod evidence;

use std::{
    fmt,
    path::{Path, PathBuf},
    time::Duration,
};

use harness_core::{exit::Exit, rate::Rate, seed::Seed};
use harness_lab::image::Suite;
use harness_report::campaign::comparison::Base;
use harness_run::{
    load::LoadedRun,
    scenario::{
        Scenario,
        outcome::{self, Reproduction, TryOutcome},
    },
    store::RunFolder,
    unformed,
};
use serde::Serialize;
use serde_json::{Value, json};

use crate::{
    failure::{Failure, chain},
    observer,
    options::scenario::NamedScenario,
    pool::{Labs, Pool},
    request::RunRequest,
    results::{
        known::KnownSignatures,
        signatures::{self, Signature},
    },
    run::PreparedRun,
};

/// Where and how tries are made.
pub struct TryOptions {
    /// Empty for the scenario's own.
    pub suites: Vec<String>,
    pub with_file: Vec<String>,
    pub lab: Option<PathBuf>,
    pub jobs: usize,
    pub results: PathBuf,
}

/// Judges a stored try by its own copy of the scenario.
pub fn outcome_of(folder: &Path) -> TryOutcome {
    judge(folder, None)
}

/// Judges a stored try by the conditions of `scenario`, or else of its own copy.
pub fn judge(folder: &Path, scenario: Option<&Scenario>) -> TryOutcome {
    let run = match LoadedRun::load_with_logs(RunFolder::at(folder)) {
        Ok(run) => run,
        Err(error) => return TryOutcome::unknown(chain(&error)),
    };
    let ids: Vec<String> = signatures::of_run(&run)
        .into_iter()
        .map(|signature| signature.id)
        .collect();
    match scenario.map_or_else(
        || Scenario::of_run(&run.folder, &run.meta),
        |given| Ok(Some(given.clone())),
    ) {
        Ok(Some(scenario)) => outcome::judge(&scenario, &run, &ids),
        Ok(None) => TryOutcome::unknown("the run has no scenario"),
        Err(error) => TryOutcome::unknown(error.to_string()),
    }
}

/// The suites of `--suite`; without it, one `None` for the scenario's own.
pub fn suites(options: &TryOptions) -> Result<Vec<Option<Suite>>, Failure> {
    let mut suites = Vec::new();
    for name in &options.suites {
        let suite = name
            .trim()
            .parse::<Suite>()
            .map_err(|error| Failure::usage(format!("suite: {error}")))?;
        if !suites.contains(&Some(suite)) {
            suites.push(Some(suite));
        }
    }
    Ok(if suites.is_empty() {
        vec![None]
    } else {
        suites
    })
}

/// The tries of one scenario on one suite.
pub struct ScenarioTries {
    pub name: String,
    /// What is tested, as the matrix names it.
    pub column: String,
    simulated: bool,
    looks_for_unformed: bool,
    first_seed: Seed,
    request: RunRequest,
}

impl ScenarioTries {
    /// Validates the first try. `overrides` has options that replace the scenario's.
    pub fn new(
        named: &NamedScenario,
        suite: Option<Suite>,
        options: &TryOptions,
        overrides: RunRequest,
    ) -> Result<Self, Failure> {
        let mut request = RunRequest {
            in_pool: true,
            ..overrides
        };
        let further_builds = request.options.get("with-file").and_then(Value::as_str);
        let builds: Vec<&str> = options
            .with_file
            .iter()
            .map(String::as_str)
            .chain(further_builds)
            .collect();
        let path = |path: &Path| path.display().to_string();
        let builds = Some(builds.join(",")).filter(|list| !list.is_empty());
        request = request
            .with_given("with-file", builds)
            .with("scenario", named.name())
            .with_given("suite", suite.map(|suite| suite.to_string()))
            .with_given("lab", options.lab.as_deref().map(path))
            .with("results", path(&options.results));
        let prepared = PreparedRun::new(&request)?;
        Ok(Self {
            name: named.name(),
            column: prepared.column(),
            simulated: prepared.config.system.simulated,
            looks_for_unformed: named.scenario.looks_for_unformed(),
            first_seed: prepared.seed,
            request,
        })
    }

    /// Builds the checkout of `source` if there is one, and this base of it.
    pub fn build(&mut self, reference: Option<&str>) -> Result<Option<Base>, Failure> {
        let (request, base) = crate::source::build_with_base(&self.request, reference)?;
        if request != self.request {
            (self.column, self.request) = (PreparedRun::new(&request)?.column(), request);
        }
        Ok(base)
    }

    /// The outcome of a try that ended with this error, and has no verdict.
    fn unjudged(&self, error: String) -> TryOutcome {
        let mut end = TryOutcome::unknown(error);
        if self.looks_for_unformed && unformed::is_cause_of(&end.why) {
            end.outcome = Reproduction::Reproduced;
        }
        end
    }

    fn seed(&self, round: u64) -> Seed {
        Seed(self.first_seed.0.wrapping_add(round))
    }

    pub fn request(&self, round: u64) -> RunRequest {
        self.request
            .clone()
            .with("seed", self.seed(round).to_string())
    }
}

#[derive(Serialize)]
pub struct EndedTry {
    #[serde(skip)]
    pub column: String,
    pub seed: String,
    /// `None` if the run failed before it was judged.
    pub folder: Option<PathBuf>,
    #[serde(flatten)]
    pub end: TryOutcome,
}

impl EndedTry {
    fn signatures(&self) -> Vec<Signature> {
        let Some(folder) = &self.folder else {
            return Vec::from_iter(unformed::signature(&self.end.why));
        };
        let run = LoadedRun::load_without_history(RunFolder::at(folder));
        run.map_or_else(|_| Vec::new(), |run| signatures::of_run(&run))
    }

    /// Whether its run has a signature that no known defect explains.
    pub fn has_new_failure(&self) -> bool {
        let load = |folder| LoadedRun::load_with_logs(RunFolder::at(folder)).ok();
        let Some(run) = self.folder.as_deref().and_then(load) else {
            return false;
        };
        let known = KnownSignatures::built_in();
        let mut all = signatures::of_run(&run).into_iter();
        all.any(|signature| known.find_in(&run, &signature).is_none())
    }
}

/// Runs these rounds of these scenarios. Also returns an exit code that outranks their outcomes, if there is one.
pub fn run_all(
    planned: &[(&ScenarioTries, u64)],
    options: &TryOptions,
    on_end: &mut dyn FnMut(&ScenarioTries, &EndedTry, Duration),
) -> Result<(Vec<EndedTry>, Option<Exit>), Failure> {
    let simulated = planned.iter().all(|(scenario, _)| scenario.simulated);
    let (labs, count) = (Labs::of(simulated, options.lab.as_deref())?, planned.len());
    let jobs = options.jobs.min(count);
    let pool = Pool::open(labs, jobs)?;
    observer::note(&format!("running {}, {jobs} at a time", tries(count)));
    let requests: Vec<_> = planned
        .iter()
        .map(|(tries, round)| tries.request(*round))
        .collect();
    let mut ended = Vec::new();
    let ends = pool.run_all("scenario", &requests, &mut |index, child| {
        let (scenario, round) = planned[index];
        let end = match (&child.folder, child.exit) {
            (Some(folder), _) => outcome_of(folder),
            (None, Exit::Interrupted) => return,
            // The other tries of the same scenario would be refused too. After a try that ran, a refusal is an unknown try.
            (None, Exit::Usage)
                if ended.is_empty()
                    && planned
                        .iter()
                        .all(|(other, _)| std::ptr::eq(*other, scenario)) =>
            {
                return pool.stop();
            }
            (None, _) => scenario.unjudged(child.error.clone()),
        };
        let one = EndedTry {
            column: scenario.column.clone(),
            seed: scenario.seed(round).to_string(),
            folder: child.folder.clone(),
            end,
        };
        on_end(scenario, &one, child.elapsed);
        ended.push(one);
    })?;
    let interrupted = pool.is_interrupted();
    pool.close()?;
    let exited = |exit| ends.iter().find(|child| child.exit == exit);
    // A slot's own lab is gone with its faults.
    if matches!(labs, Labs::Single { .. }) && exited(Exit::LabDirty).is_some() {
        observer::note("harness: faults are left on the nodes; harness lab heal");
        return Ok((ended, Some(Exit::LabDirty)));
    }
    if let Some(failed) = exited(Exit::Usage).or(exited(Exit::HarnessFailure))
        && !interrupted
        && ends.iter().all(|child| child.folder.is_none())
        && ended
            .iter()
            .all(|one| one.end.outcome == Reproduction::Unknown)
    {
        return Err(Failure {
            exit: failed.exit,
            message: failed.error.clone(),
        });
    }
    Ok((ended, interrupted.then_some(Exit::Interrupted)))
}

fn tries(count: usize) -> String {
    format!("{count} {}", if count == 1 { "try" } else { "tries" })
}

pub struct TryCounts {
    /// Among the decided tries.
    pub rate: Rate,
    false_alarms: usize,
    unknown: usize,
    /// The tries that did not reproduce the scenario, and are invalid all the same.
    other_failures: usize,
}

impl TryCounts {
    pub fn of(ended: &[&EndedTry]) -> Self {
        let count = |outcome| {
            ended
                .iter()
                .filter(|one| one.end.outcome == outcome)
                .count()
        };
        let seen = count(Reproduction::Reproduced);
        let has_other_failure = |one: &&&EndedTry| {
            one.end.outcome == Reproduction::NotReproduced && !one.signatures().is_empty()
        };
        Self {
            rate: Rate {
                seen,
                tries: seen + count(Reproduction::NotReproduced),
            },
            false_alarms: count(Reproduction::FalseAlarm),
            unknown: count(Reproduction::Unknown),
            other_failures: ended.iter().filter(has_other_failure).count(),
        }
    }

    fn outcome(&self) -> Reproduction {
        match self.rate {
            Rate { tries: 0, .. } => Reproduction::Unknown,
            Rate { seen: 0, .. } => Reproduction::NotReproduced,
            _ => Reproduction::Reproduced,
        }
    }

    /// Merged like verdicts: one undecided try may hide the failure.
    pub fn exit(&self) -> Exit {
        match self.outcome() {
            Reproduction::Reproduced => Exit::Invalid,
            Reproduction::NotReproduced if self.unknown == 0 => Exit::Valid,
            _ => Exit::Unknown,
        }
    }

    pub fn json(&self, ended: &[&EndedTry]) -> Value {
        json!({
            "outcome": self.outcome(), "reproduced": self.rate.seen, "decided": self.rate.tries, "interval": self.rate.interval(),
            "false_alarms": self.false_alarms, "unknown": self.unknown, "other_failures": self.other_failures, "tries": ended,
        })
    }
}

impl fmt::Display for TryCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = match self.outcome() {
            Reproduction::Reproduced => vec![format!("reproduced {}", self.rate)],
            Reproduction::NotReproduced => vec![format!(
                "not in {} (0–{:.0} %)",
                tries(self.rate.tries),
                self.rate.interval().1 * 100.0
            )],
            _ => Vec::new(),
        };
        for (count, what) in [
            (self.other_failures, "another failure"),
            (self.false_alarms, "false alarm"),
            (self.unknown, "unknown"),
        ] {
            parts.extend((count > 0).then(|| format!("{what} in {}", tries(count))));
        }
        if parts.is_empty() {
            f.write_str("not tried")
        } else {
            f.write_str(&parts.join(", "))
        }
    }
}
