//! The tries of scenarios: their requests, their outcomes, and how often each came.

pub mod base;
mod ended;
mod evidence;
mod released;

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use harness_core::{campaign::comparison::Base, exit::Exit, seed::Seed};
use harness_lab::image::Suite;
use harness_run::{
    load::LoadedRun,
    scenario::{
        Scenario,
        outcome::{self, Reproduction, TryOutcome},
    },
    store::RunFolder,
};
use serde_json::Value;

pub use self::released::run_all;
use crate::{
    builds::BuildPaths,
    checkout::{BaseCommit, Checkout, CheckoutBuilder},
    failure::{ClassifiedFailure, Failure, chain},
    image, observer,
    options::scenario::NamedScenario,
    pool::{ChildEnd, Labs, Pool},
    request::RunRequest,
    results::signatures::{self, Signature},
    run::PreparedRun,
};
pub use ended::{EndedTry, SignedTry, TryCounts};

/// Where and how tries are made.
pub struct TryOptions {
    /// The Debian suites; empty for the scenario's own suite.
    pub suites: Vec<String>,
    /// The values of `--with-file`, as [`BuildPaths`] parses them.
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
    judge_with_signatures(folder, scenario).0
}

fn judge_with_signatures(
    folder: &Path,
    scenario: Option<&Scenario>,
) -> (TryOutcome, Vec<Signature>) {
    let run = match LoadedRun::load_with_logs(RunFolder::at(folder)) {
        Ok(run) => run,
        Err(error) => return (TryOutcome::unknown(chain(&error)), Vec::new()),
    };
    let signatures = signatures::of_run(&run);
    let ids = Vec::from_iter(signatures.iter().map(|signature| signature.id.clone()));
    let scenario = match scenario {
        Some(given) => Ok(Some(given.clone())),
        None => Scenario::of_run(&run.folder, &run.meta),
    };
    let outcome = match scenario {
        Ok(Some(scenario)) => outcome::judge(&scenario, &run, &ids),
        Ok(None) => TryOutcome::unknown("the run has no scenario"),
        Err(error) => TryOutcome::unknown(error.to_string()),
    };
    (outcome, signatures)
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
    /// The checkout that `request` names, until it is built.
    checkout: Option<Checkout>,
}

impl ScenarioTries {
    /// Validates the first try. `overrides` has options that replace the scenario's.
    pub fn new(
        named: &NamedScenario,
        suite: Option<Suite>,
        options: &TryOptions,
        overrides: RunRequest,
    ) -> Result<Self, Failure> {
        harness_run::internal::require_failure(&named.scenario)?;
        let of_overrides = overrides.options.get(BuildPaths::OPTION);
        let of_overrides = of_overrides.and_then(Value::as_str);
        let builds: BuildPaths = BuildPaths::parse_all(&options.with_file)
            .into_iter()
            .chain(BuildPaths::parse(of_overrides.unwrap_or_default()))
            .collect();
        let path = |path: &Path| path.display().to_string();
        let mut request = overrides
            .with_builds(&builds)
            .with("scenario", named.name())
            .with_given("suite", suite.map(|suite| suite.to_string()))
            .with_given("lab", options.lab.as_deref().map(path))
            .with("results", path(&options.results));
        request.in_pool = true;
        let prepared = PreparedRun::new(&request)?;
        Ok(Self {
            name: named.name(),
            column: prepared.column(),
            simulated: prepared.config.system.simulated,
            looks_for_unformed: named.scenario.looks_for_unformed(),
            first_seed: prepared.seed,
            request,
            checkout: prepared.into_checkout(),
        })
    }

    /// Finds the commit that `--base` names in the checkout of the tries. Changes nothing, and needs no root.
    pub fn find_base(&self, reference: Option<&str>) -> Result<Option<BaseCommit>, Failure> {
        BaseCommit::find(self.checkout.as_ref(), reference)
    }

    fn build_with(
        &mut self,
        builder: &mut CheckoutBuilder,
        reference: Option<&str>,
    ) -> Result<Option<Base>, ClassifiedFailure> {
        let base = self.find_base(reference)?;
        let Some(checkout) = &self.checkout else {
            self.request = image::pinned(self.request.clone())?;
            self.column = PreparedRun::new(&self.request)?.column();
            return Ok(None);
        };
        let built = builder.build_with_base(checkout, base.as_ref())?;
        self.column = PreparedRun::new(&built.request)?.column();
        self.request = built.request;
        self.checkout = None;
        Ok(built.base)
    }

    /// Judges the try of this round by how its process ended.
    fn judge_child(&self, round: u64, child: &ChildEnd) -> SignedTry {
        let (end, signatures) = match &child.finished.folder {
            Some(folder) => judge_with_signatures(folder, None),
            None => {
                let mut end = TryOutcome::unknown(child.finished.error.clone());
                if self.looks_for_unformed && child.formed_no_cluster() {
                    end.outcome = Reproduction::Reproduced;
                }
                (end, Vec::from_iter(child.unformed_signature()))
            }
        };
        let ended = EndedTry {
            column: self.column.clone(),
            seed: self.seed(round).to_string(),
            folder: child.finished.folder.clone(),
            end,
        };
        SignedTry { ended, signatures }
    }

    /// Each round has the next seed, so that a change and its base are tried with the same seeds.
    fn seed(&self, round: u64) -> Seed {
        Seed(self.first_seed.0.wrapping_add(round))
    }

    pub fn request(&self, round: u64) -> RunRequest {
        self.request
            .clone()
            .with("seed", self.seed(round).to_string())
    }
}

/// Builds the checkout of each of these scenarios, all from one copy of its files. With a `reference`, it also builds
/// that base, and returns the base of each scenario.
pub fn build_all<'a>(
    scenarios: impl IntoIterator<Item = &'a mut ScenarioTries>,
    reference: Option<&str>,
) -> Result<Vec<Option<Base>>, ClassifiedFailure> {
    let mut builder = CheckoutBuilder::default();
    scenarios
        .into_iter()
        .map(|scenario| scenario.build_with(&mut builder, reference))
        .collect()
}

/// Runs these rounds of these scenarios. Also returns an exit code that outranks their outcomes, if there is one.
/// If no try could be made, the failure has the class of the first.
pub fn run_all_signed(
    planned: &[(&ScenarioTries, u64)],
    options: &TryOptions,
    on_end: &mut dyn FnMut(&ScenarioTries, &EndedTry, Duration),
) -> Result<(Vec<SignedTry>, Option<Exit>), ClassifiedFailure> {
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
    let ends = pool.run_listed("scenario", &requests, &mut |index, child| {
        let (scenario, round) = planned[index];
        let is_only_scenario = planned
            .iter()
            .all(|(other, _)| std::ptr::eq(*other, scenario));
        match (&child.finished.folder, child.finished.exit) {
            (None, Exit::Interrupted) => {}
            // The other tries of the same scenario would be refused too. After a try that ran, a refusal is an unknown try.
            (None, Exit::Usage) if ended.is_empty() && is_only_scenario => pool.stop(),
            _ => {
                let one = scenario.judge_child(round, child);
                on_end(scenario, &one.ended, child.finished.elapsed);
                ended.push(one);
            }
        }
    })?;
    let interrupted = pool.is_interrupted();
    pool.close()?;
    // A slot's own lab is gone with its faults.
    if matches!(labs, Labs::Single { .. }) && first_with(&ends, Exit::LabDirty).is_some() {
        observer::note("harness: faults are left on the nodes; harness lab heal");
        return Ok((ended, Some(Exit::LabDirty)));
    }
    if interrupted {
        return Ok((ended, Some(Exit::Interrupted)));
    }
    let failed = first_with(&ends, Exit::Usage).or(first_with(&ends, Exit::HarnessFailure));
    match failed {
        Some(failed) if !has_any_result(&ends, &ended) => Err(failed.failure()),
        _ => Ok((ended, None)),
    }
}

fn first_with(ends: &[ChildEnd], exit: Exit) -> Option<&ChildEnd> {
    ends.iter().find(|child| child.finished.exit == exit)
}

/// Whether any try stored a run, or was decided without one. If none did, the error of one is the command's error.
fn has_any_result(ends: &[ChildEnd], ended: &[SignedTry]) -> bool {
    let has_run = |child: &ChildEnd| child.finished.folder.is_some();
    let is_decided = |one: &SignedTry| one.ended.end.outcome != Reproduction::Unknown;
    ends.iter().any(has_run) || ended.iter().any(is_decided)
}

fn tries(count: usize) -> String {
    format!("{count} {}", if count == 1 { "try" } else { "tries" })
}
