//! A stored run as the input of new runs: its options, its fault schedule and its failures.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use harness_config::yaml::{Document, YamlError};
use harness_core::{
    length,
    meta::{Meta, PlannedFault, record::SettingOrigin},
    seed::Seed,
    verdict::{Verdict, VerdictFile},
};
use harness_lab::{inventory, provider::LabSpec};
use harness_nemesis::{
    plan::{
        self,
        lanes::recorded::{RecordedLane, recorded_lanes},
    },
    targeting::Target,
};
use harness_report::signature::signatures;
use harness_run::{judge::Judging, load::LoadedRun, shrink::search::Recurrence, store::RunFolder};
use harness_workloads::systems::catalog;
use serde::Serialize;
use serde_json::Value;

use crate::{
    builds::BuildPaths,
    changed_lines,
    effects::StoredEffects,
    failure::{Failure, chain},
    observer,
    options::{CHECK_MEMORY_MIB, RunConfig, common_default, faults::RequestedFaults, file},
    pool::{Finished, Labs},
    request::{OptionMap, RunRequest},
    results::{
        self,
        signatures::{Signature, command_line, of_run},
    },
    run::relocated,
};

/// A stored run, and where to run it again. What is left out is as recorded.
pub struct RecordedRunChoice {
    /// Its folder, its id, or `latest`.
    pub run: String,
    pub results: PathBuf,
    /// A lab.yaml, or `none` for the built-in lab.
    pub lab: Option<String>,
    pub suite: Option<String>,
    /// Own builds, or `none`.
    pub with_file: Vec<String>,
}

pub struct RecordedRun {
    pub run: LoadedRun,
    /// Without `nemesis`, which the plan replaces.
    pub options: OptionMap,
    pub config: RunConfig,
    pub lanes: BTreeMap<u32, RecordedLane>,
    /// The nodes of the lab that the new runs get.
    pub nodes: Vec<String>,
}

impl RecordedRun {
    /// Reads the small files of the run and checks that it can be run again. Changes nothing.
    pub fn open(args: &RecordedRunChoice) -> Result<Self, Failure> {
        let folder = results::store(&args.results)
            .open(&args.run)
            .map_err(|error| {
                if !Path::new(&args.run).is_file() {
                    return Failure::usage(chain(&error));
                }
                Failure::usage(format!(
                    "{} is a file; name the run's folder, after unpacking an export with tar -xf",
                    args.run
                ))
            })?;
        let mut run = LoadedRun::load_without_history(results::require_finished(folder)?)
            .map_err(Failure::usage_of)?;
        let path = results::display_path(run.folder.folder());
        let unusable = |problem: String| Failure::usage(format!("{}: {problem}", path.display()));
        let mut options = recorded_options(&run).map_err(unusable)?;
        let lanes = recorded_lane_names(&run, options.remove("nemesis").as_ref());
        choose_lab(&mut options, args, &run.meta);
        keep_recorded_defaults(&mut options, &run.meta);
        let config = configure(&options).map_err(|failure| unusable(failure.message))?;
        let nodes = match &config.lab {
            Some(lab) => inventory::read(lab, catalog())
                .map_err(|error| Failure::usage(format!("{}; or name another lab with --lab FILE, or the built-in one with --lab none", chain(&error))))?
                .node_names(),
            None => node_names(config.nodes.unwrap_or_default()),
        };
        // A sweep may have had the cluster on other nodes than the lab's first.
        if config.has_single_change() {
            for fault in &mut run.plan.faults {
                let mut renamed = run.meta.nodes.iter().zip(&nodes);
                if let Some((_, name)) = renamed.find(|(node, _)| node.name == fault.target) {
                    fault.target.clone_from(name);
                }
            }
        }
        let recorded = Self {
            run,
            options,
            config,
            lanes,
            nodes,
        };
        recorded
            .check(&recorded.config, &recorded.run.plan.faults, &recorded.nodes)
            .map_err(|failure| unusable(failure.message))?;
        Ok(recorded)
    }

    pub fn labs(&self) -> Result<Labs, Failure> {
        let labs = Labs::of(self.config.system.simulated, self.config.lab.as_deref())?;
        Ok(labs.with_provider(self.config.values.text("provider")))
    }

    /// What the run's files would make its tries execute and delete.
    pub fn effects(&self, args: &RecordedRunChoice) -> Result<StoredEffects, Failure> {
        let given = [
            args.lab.as_ref().map(|_| "lab"),
            args.with_file.first().map(|_| "with-file"),
        ];
        // Faults are the harness's own.
        let request = self.request(self.options.clone(), &[], &args.results);
        let mut effects = StoredEffects::of(self.run.folder.folder());
        effects.add_run(&request, &Vec::from_iter(given.into_iter().flatten()));
        Ok(effects)
    }

    /// The verdict to compare new runs with. A run of another build is judged again, in memory, because that
    /// build may have described the same failure differently.
    pub fn verdict(&self) -> Result<VerdictFile, Failure> {
        let is_of_this_build = self.run.meta.git_commit.as_deref() == crate::GIT_COMMIT;
        if let (Some(stored), true) = (&self.run.verdict, is_of_this_build) {
            return Ok(stored.clone());
        }
        let limits = results::limits(
            common_default("check-timeout").unwrap_or_default(),
            CHECK_MEMORY_MIB,
        )?;
        let today = Judging::new(limits)
            .folder(self.run.folder.clone())?
            .verdict;
        match &self.run.verdict {
            Some(stored) if stored.verdict != today.verdict => {
                observer::note(&format!(
                    "warning: the run was judged {}, and its files are {} today; the stored verdict is used",
                    stored.verdict.as_str(),
                    today.verdict.as_str()
                ));
                Ok(stored.clone())
            }
            _ => Ok(today),
        }
    }

    pub fn signatures(&self, verdict: &VerdictFile) -> Vec<Signature> {
        signatures(&self.run.meta, verdict, &self.run.faults)
    }

    /// Refuses what `harness run` would refuse on these nodes.
    pub fn check(
        &self,
        config: &RunConfig,
        faults: &[PlannedFault],
        nodes: &[String],
    ) -> Result<(), Failure> {
        config.check_nodes(nodes, None)?;
        let Some(lanes) = lanes_text(faults, &self.lanes) else {
            return Ok(());
        };
        let names: Vec<&str> = nodes.iter().map(String::as_str).collect();
        let load_ms = length::ms(config.time_limit);
        Document::from_text("plan.json", &lanes)
            .and_then(plan::parse_lanes)
            .and_then(|file| plan::schedule_lanes(Seed(0), &file, &names, load_ms))
            .map(drop)
            .map_err(without_position)
    }

    /// A run with these options and faults, which is stored in `results`.
    pub fn request(
        &self,
        options: OptionMap,
        faults: &[PlannedFault],
        results: &Path,
    ) -> RunRequest {
        RunRequest {
            lanes: lanes_text(faults, &self.lanes),
            ..RunRequest::from(options).with("results", results.to_string_lossy())
        }
    }
}

/// A lanes file with these faults; `None` if there are none.
pub(crate) fn lanes_text(
    faults: &[PlannedFault],
    lanes: &BTreeMap<u32, RecordedLane>,
) -> Option<String> {
    let file = BTreeMap::from([("lanes", recorded_lanes(faults, lanes))]);
    (!faults.is_empty()).then(|| serde_yaml::to_string(&file).unwrap_or_default())
}

/// The nodes of the built-in lab. For a simulation, which has no faults, only their number matters.
pub fn node_names(nodes: usize) -> Vec<String> {
    (1..=nodes).map(|number| format!("n{number}")).collect()
}

pub fn configure(options: &OptionMap) -> Result<RunConfig, Failure> {
    let values = RunRequest::from(options.clone()).values();
    RunConfig::new(values.map_err(|error| Failure::usage(format!("meta.json: {error}")))?)
}

/// For YAML that was generated from a file: its line numbers are not that file's.
fn without_position(mut error: YamlError) -> Failure {
    error.position = None;
    error.into()
}

/// The options in the run's repeat line.
fn recorded_options(run: &LoadedRun) -> Result<OptionMap, String> {
    let line = relocated(&run.meta, run.folder.folder());
    let pairs = match line.split_first() {
        None => {
            return Err(
                "meta.json has no repeat line; name a folder that harness run wrote".to_owned(),
            );
        }
        Some((command, pairs)) if command == "run" && run.folder.path("plan.json").is_file() => {
            pairs
        }
        Some((command, _)) => {
            let problem = if command == "run" {
                "it has no plan.json"
            } else {
                "harness run did not make it"
            };
            return Err(format!("{problem}; repeat it with {}", command_line(&line)));
        }
    };
    let mut options = OptionMap::new();
    for pair in pairs.chunks(2) {
        let (Some(name), Some(text)) = (pair[0].strip_prefix("--"), pair.get(1)) else {
            return Err(format!(
                "meta.json: repeat: {:?} is not an option with a value; restore the file",
                pair[0]
            ));
        };
        let copy = run.folder.path(&format!("{name}.yaml"));
        let value = match text.parse() {
            _ if copy.is_file() => copy.display().to_string().into(),
            Ok(scalar @ (Value::Number(_) | Value::Bool(_))) => scalar,
            _ => text.as_str().into(),
        };
        options.insert(name.to_owned(), value);
    }
    for unwanted in ["config", "results", "interval"] {
        options.remove(unwanted);
    }
    Ok(options)
}

/// Applies the command's own options, and names the size and suite of a built-in lab.
fn choose_lab(options: &mut OptionMap, args: &RecordedRunChoice, meta: &Meta) {
    if args.lab.is_some() {
        options.retain(|name, _| !["nodes", "suite", "provider"].contains(&name.as_str()));
    }
    let with_file =
        (!args.with_file.is_empty()).then(|| BuildPaths::parse_all(&args.with_file).to_string());
    for (name, given) in [
        ("lab", &args.lab),
        ("suite", &args.suite),
        ("with-file", &with_file),
    ] {
        match given.as_deref() {
            None => None,
            Some(file::NO_FILE) => options.remove(name),
            Some(value) => options.insert(name.to_owned(), value.into()),
        };
    }
    // The file is in the cache of the machine that made the run, and describes only the builds that were compared.
    let is_there = |file: &Value| file.as_str().is_some_and(|file| Path::new(file).is_file());
    options.retain(|name, file| name != changed_lines::OPTION || is_there(file));
    if !options.contains_key("lab") {
        if args.lab.is_some() && options.contains_key("scenario") && !meta.simulated {
            // Otherwise a lab that the scenario names would apply.
            let usual = LabSpec::default().kind().name();
            options.insert("provider".to_owned(), usual.into());
        }
        options
            .entry("nodes".to_owned())
            .or_insert(meta.nodes.len().into());
        if !meta.suite.is_empty() {
            options
                .entry("suite".to_owned())
                .or_insert(meta.suite.as_str().into());
        }
    }
}

/// The repeat line leaves out defaults. This adds those that have changed since.
fn keep_recorded_defaults(options: &mut OptionMap, meta: &Meta) {
    let Ok(today) = configure(options) else {
        return;
    };
    for (name, setting) in &meta.settings {
        if setting.origin() == SettingOrigin::Default
            && name != "results"
            && today
                .values
                .get(name)
                .is_some_and(|value| *value != setting.value)
        {
            options.entry(name.clone()).or_insert(setting.value.clone());
        }
    }
}

/// The lanes of the plan. A run whose lanes file is lost gets names from the kinds of its faults.
fn recorded_lane_names(run: &LoadedRun, nemesis: Option<&Value>) -> BTreeMap<u32, RecordedLane> {
    let nemesis = match nemesis.and_then(Value::as_str) {
        Some(list) if !list.starts_with('@') => list.to_owned(),
        _ => format!("@{}", run.folder.path("lanes.yaml").display()),
    };
    let requested = match Document::read(&run.folder.path("scenario.yaml")) {
        Ok(scenario) if nemesis == "none" => RequestedFaults::of_scenario(&scenario).ok(),
        _ => RequestedFaults::read(&nemesis).ok(),
    };
    let describe = |fault: &PlannedFault| {
        let name = requested.as_ref().and_then(|all| all.name(fault.lane));
        let lane = requested
            .as_ref()
            .and_then(|all| all.lanes.get(fault.lane as usize));
        let lane = RecordedLane {
            name: name.map_or_else(
                || format!("{}-{}", fault.kind, u64::from(fault.lane) + 1),
                str::to_owned,
            ),
            is_drawn: lane.is_some_and(|lane| lane.target == Target::Random),
        };
        (fault.lane, lane)
    };
    run.plan.faults.iter().map(describe).collect()
}

/// A new run that reached a verdict.
pub struct JudgedTry {
    pub meta: Meta,
    pub verdict: VerdictFile,
    pub signatures: Vec<Signature>,
}

impl JudgedTry {
    /// An error says why there is no verdict to rely on.
    pub fn read(end: &Finished) -> Result<Self, String> {
        let folder = end.folder.as_ref().ok_or_else(|| end.error.clone())?;
        let run = LoadedRun::load_without_history(RunFolder::at(folder))
            .map_err(|error| chain(&error))?;
        let signatures = of_run(&run);
        // A crash that keeps a fault from being healed is still a finding.
        if !end.is_judged() && (signatures.is_empty() || run.meta.interrupted) {
            return Err(run
                .meta
                .harness_failures
                .first()
                .cloned()
                .unwrap_or_else(|| end.error.clone()));
        }
        Ok(Self {
            verdict: run.verdict.ok_or_else(|| end.error.clone())?,
            meta: run.meta,
            signatures,
        })
    }

    pub fn recurrence(&self, wanted: &Signature) -> Recurrence {
        let mut results = self.verdict.results.iter();
        // A cluster that does not form has no checker, and any verdict shows that it formed.
        let has_judged = wanted.checker.is_empty()
            || results.any(|result| {
                result.checker == wanted.checker && result.verdict != Verdict::Unknown
            });
        if self
            .signatures
            .iter()
            .any(|signature| signature.has_id(&wanted.id))
        {
            Recurrence::Reproduced
        } else if !has_judged || !self.meta.harness_failures.is_empty() {
            Recurrence::Undecided
        } else {
            Recurrence::Missed
        }
    }

    /// For example `invalid 1a2b3c4d`.
    pub fn summary(&self) -> String {
        let ids = self
            .signatures
            .iter()
            .map(|signature| signature.id.as_str());
        [self.verdict.verdict.as_str()]
            .into_iter()
            .chain(ids)
            .collect::<Vec<_>>()
            .join(" ")
    }
}

/// A version, or a fact about the lab, in which a new run differs from the recorded one.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct VersionDifference {
    name: String,
    recorded: Option<String>,
    now: Option<String>,
}

impl std::fmt::Display for VersionDifference {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let [recorded, now] =
            [&self.recorded, &self.now].map(|value| value.as_deref().unwrap_or("absent"));
        write!(f, "{} was {recorded}, is {now}", self.name)
    }
}

pub fn version_differences(recorded: &Meta, now: &Meta) -> Vec<VersionDifference> {
    let [recorded, now] = [recorded, now].map(|meta| {
        let kernels: BTreeSet<&str> = meta.nodes.iter().map(|node| node.kernel.as_str()).collect();
        let mut facts = meta.system_versions.clone();
        let others = [
            (
                "harness",
                meta.git_commit
                    .as_ref()
                    .unwrap_or(&meta.harness_version)
                    .clone(),
            ),
            ("suite", meta.suite.clone()),
            ("image", meta.image_hash.clone()),
            ("provider", meta.provider.clone()),
            ("kernel", Vec::from_iter(kernels).join(", ")),
        ];
        facts.extend(others.map(|(name, value)| (name.to_owned(), value)));
        facts.retain(|_, value| !value.is_empty());
        facts
    });
    let names: BTreeSet<&String> = recorded.keys().chain(now.keys()).collect();
    names
        .into_iter()
        .map(|name| VersionDifference {
            name: name.clone(),
            recorded: recorded.get(name).cloned(),
            now: now.get(name).cloned(),
        })
        .filter(|difference| difference.recorded != difference.now)
        .collect()
}
