//! Runs tries as child `harness run` commands, judges them, and counts their outcomes.

use std::{
    fmt,
    path::{Path, PathBuf},
};

use clap::{Args as _, FromArgMatches as _};
use harness_core::{exit::Exit, rate::Rate, seed::Seed};
use harness_lab::image::Suite;
use harness_report::text::{clip, one_line};
use harness_run::{
    load::LoadedRun,
    scenario::{
        Scenario,
        outcome::{self, Reproduction, TryOutcome},
    },
    store::RunFolder,
};
use serde::Serialize;
use serde_json::{Value, json};

use crate::{
    args::{RunArgs, scenario::TryArgs},
    commands::run::{PlannedTry, plan_try},
    failure::{Failure, chain},
    options::{file::NO_FILE, scenario::NamedScenario},
    pool::{Labs, Pool},
    signatures, terminal,
};

/// How much of a try's reason is printed; `--json` has all of it.
const REASON_CHARS: usize = 400;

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
pub fn suites(args: &TryArgs) -> Result<Vec<Option<Suite>>, Failure> {
    let mut suites = Vec::new();
    for name in &args.suite {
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

pub fn run_arguments(named: &NamedScenario) -> Vec<String> {
    ["run", "--config", NO_FILE, "--scenario", &named.name()]
        .map(str::to_owned)
        .into()
}

/// Parses a child's arguments as the child will: without variables.
pub fn parse_run(arguments: &[String]) -> Result<RunArgs, Failure> {
    let command = RunArgs::augment_args(clap::Command::new("run"))
        .disable_help_flag(true)
        .mut_args(|flag| flag.env(None));
    let parsed = command
        .try_get_matches_from(arguments)
        .and_then(|matches| RunArgs::from_arg_matches(&matches));
    parsed.map_err(|error| {
        let message = error.to_string();
        let problem = message.lines().next().unwrap_or_default().trim_start_matches("error: ");
        Failure::usage(format!("{problem}; after -- come only options of `harness run --help` that `harness scenario run` lacks"))
    })
}

/// The tries of one scenario on one suite.
pub struct TryCommand {
    pub name: String,
    pub planned: PlannedTry,
    without_seed: Vec<String>,
}

impl TryCommand {
    pub fn new(
        named: &NamedScenario,
        suite: Option<Suite>,
        args: &TryArgs,
        seed: Option<&str>,
        overrides: &[String],
    ) -> Result<Self, Failure> {
        let flag = |name: &str, value: Option<String>| {
            value
                .map(|value| [format!("--{name}"), value])
                .into_iter()
                .flatten()
        };
        let mut without_seed = run_arguments(named);
        without_seed.extend(flag("suite", suite.map(|suite| suite.to_string())));
        without_seed.extend(flag(
            "with-file",
            Some(args.with_file.join(",")).filter(|list| !list.is_empty()),
        ));
        without_seed.extend(flag(
            "lab",
            args.lab.as_ref().map(|lab| lab.display().to_string()),
        ));
        without_seed.extend(flag("results", Some(args.results.display().to_string())));
        without_seed.extend_from_slice(overrides);
        let first: Vec<String> = without_seed
            .iter()
            .cloned()
            .chain(flag("seed", seed.map(str::to_owned)))
            .collect();
        let run = parse_run(&first)?;
        let has_lab = run.options.0.get("lab").is_some();
        if run.repeat > 1 || run.dry_run || run.json || has_lab != args.lab.is_some() {
            return Err(Failure::usage(
                "write --repeat, --dry-run, --json and --lab before the --",
            ));
        }
        if run.leave_running {
            return Err(Failure::usage(format!(
                "leave-running: the labs of tries are taken down; use harness run --scenario {} --leave-running",
                named.name()
            )));
        }
        let command = Self {
            name: named.name(),
            planned: plan_try(run)?,
            without_seed,
        };
        parse_run(&command.arguments(0))?;
        Ok(command)
    }

    fn seed(&self, round: u64) -> Seed {
        Seed(self.planned.seed.0.wrapping_add(round))
    }

    pub fn arguments(&self, round: u64) -> Vec<String> {
        [
            &self.without_seed[..],
            &["--seed".to_owned(), self.seed(round).to_string()],
        ]
        .concat()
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

/// Runs these rounds of these commands. Also returns an exit code that outranks their outcomes, if there is one.
pub fn run_all(
    planned: &[(&TryCommand, u64)],
    args: &TryArgs,
    print: fn(&str),
) -> Result<(Vec<EndedTry>, Option<Exit>), Failure> {
    let simulated = planned.iter().all(|(command, _)| command.planned.simulated);
    let (labs, count) = (Labs::of(simulated, args.lab.as_deref())?, planned.len());
    let jobs = usize::from(args.jobs).min(count);
    let pool = Pool::open(labs, jobs)?;
    terminal::eprint(&format!("running {}, {jobs} at a time", tries(count)));
    let with_json = |(command, round): &(&TryCommand, u64)| {
        [command.arguments(*round), vec!["--json".to_owned()]].concat()
    };
    let commands: Vec<_> = planned.iter().map(with_json).collect();
    let mut ended = Vec::new();
    let ends = pool.run_all(&commands, |index, child| {
        let (command, round) = planned[index];
        let end = match (&child.folder, child.exit) {
            (Some(folder), _) => outcome_of(folder),
            (None, Exit::Interrupted) => return,
            // The other tries of the same command would be refused too.
            (None, Exit::Usage)
                if planned
                    .iter()
                    .all(|(other, _)| std::ptr::eq(*other, command)) =>
            {
                return pool.stop();
            }
            (None, _) => TryOutcome::unknown(child.error()),
        };
        let (column, seed) = (
            command.planned.column.clone(),
            command.seed(round).to_string(),
        );
        print(&format!(
            "try {} of {count}: {}  ({} on {column}, seed {seed}, {} s)",
            ended.len() + 1,
            end.outcome,
            command.name,
            child.elapsed.as_secs()
        ));
        print(&format!("  {}", clip(&one_line(&end.why), REASON_CHARS)));
        if let Some(folder) = &child.folder {
            print(&format!("  {}", folder.display()));
        }
        ended.push(EndedTry {
            column,
            seed,
            folder: child.folder.clone(),
            end,
        });
    })?;
    let interrupted = pool.is_interrupted();
    pool.close()?;
    let exited = |exit| ends.iter().find(|child| child.exit == exit);
    // A slot's own lab is gone with its faults.
    if matches!(labs, Labs::Single { .. }) && exited(Exit::LabDirty).is_some() {
        terminal::eprint("harness: faults are left on the nodes; harness lab heal");
        return Ok((ended, Some(Exit::LabDirty)));
    }
    if let Some(failed) = exited(Exit::Usage).or(exited(Exit::HarnessFailure))
        && !interrupted
        && ends.iter().all(|child| child.folder.is_none())
    {
        return Err(Failure {
            exit: failed.exit,
            message: failed.error(),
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
        Self {
            rate: Rate {
                seen,
                tries: seen + count(Reproduction::NotReproduced),
            },
            false_alarms: count(Reproduction::FalseAlarm),
            unknown: count(Reproduction::Unknown),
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
            "false_alarms": self.false_alarms, "unknown": self.unknown, "tries": ended,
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
            (self.false_alarms, "false alarm"),
            (self.unknown, "unknown"),
        ] {
            parts.extend((count > 0).then(|| format!("{what} in {}", tries(count))));
        }
        match parts.is_empty() {
            true => f.write_str("not tried"),
            false => f.write_str(&parts.join(", ")),
        }
    }
}
