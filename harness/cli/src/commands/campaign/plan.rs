//! Turns a campaign's file into its plan: validated configurations, and the order of the runs.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::atomic::{AtomicUsize, Ordering},
    thread,
};

use harness_core::{exit::Exit, seed::Seed};
use harness_lab::yaml::YamlError;
use harness_report::campaign::{CampaignPlan, Configuration, FORMAT_VERSION, PlannedRun};
use harness_workloads::{options::unquoted, systems};

use super::file::{CampaignFile, Combination};
use crate::{
    args::campaign::CampaignArgs,
    failure::Failure,
    options::file::NO_FILE,
    pool::{self, Labs},
    progress::ProgressDisplay,
};

/// The options whose values begin a label.
const NAMED_FIRST: [&str; 4] = ["system", "suite", "workload", "nemesis"];

pub fn usage(error: YamlError) -> Failure {
    Failure::usage(error.to_string())
}

pub fn plan(file: &CampaignFile, args: &CampaignArgs) -> Result<CampaignPlan, Failure> {
    let budget = file.time_budget().map_err(usage)?;
    let max_runs = args.max_runs.or(file.run_budget().map_err(usage)?);
    let combinations = file
        .combinations(args.first_seed.map_or(1, |seed| seed.0))
        .map_err(usage)?;
    let mut distinct = Vec::new();
    let mut numbers = BTreeMap::new();
    let mut ranked = Vec::new();
    let mut places: BTreeMap<usize, usize> = BTreeMap::new();
    for combination in &combinations {
        let configuration = *numbers.entry(combination.options()).or_insert_with(|| {
            distinct.push(combination);
            distinct.len() - 1
        });
        // Seed by seed, and blocks in turn, so that a budget cuts all of one priority evenly.
        let place = places.entry(combination.block).or_default();
        *place += 1;
        for (round, &seed) in combination.seeds.iter().enumerate() {
            let rank = (Reverse(combination.priority), round, *place);
            ranked.push((
                rank,
                PlannedRun {
                    configuration,
                    seed,
                },
            ));
        }
    }
    let mut configurations = validate_all(file, &distinct, args.lab.as_deref())?;
    ranked.sort_by_key(|(rank, _)| *rank);
    let mut seen = BTreeSet::new();
    let runs = ranked
        .into_iter()
        .map(|(_, run)| run)
        .filter(|run| seen.insert(*run));
    complete_labels(&mut configurations, &distinct);
    Ok(CampaignPlan {
        format_version: FORMAT_VERSION,
        name: file.name(),
        configurations,
        runs: runs.take(max_runs.unwrap_or(usize::MAX)).collect(),
        shard: args.shard,
        budget_ms: budget.map(super::milliseconds),
        fail_on_known: true,
        known: file.known(),
        ..CampaignPlan::default()
    })
}

/// Validates on all processors. The error is that of the first bad combination in the file.
fn validate_all(
    file: &CampaignFile,
    combinations: &[&Combination<'_>],
    lab: Option<&Path>,
) -> Result<Vec<Configuration>, Failure> {
    let (display, next) = (ProgressDisplay::new(), AtomicUsize::new(0));
    let count = combinations.len();
    let work = || {
        let mut ends = Vec::new();
        loop {
            let index = next.fetch_add(1, Ordering::SeqCst);
            let Some(combination) = combinations.get(index) else {
                return ends;
            };
            display.set_status(&format!(
                "validating configuration {} of {count}",
                index + 1
            ));
            let end = validate(file, combination, lab);
            if end.is_err() {
                next.store(count, Ordering::SeqCst);
            }
            ends.push((index, end));
        }
    };
    let joined: thread::Result<Vec<_>> = thread::scope(|scope| {
        let threads = (0..Labs::None.default_jobs()).map(|_| scope.spawn(work));
        let threads: Vec<_> = threads.collect();
        threads.into_iter().map(|thread| thread.join()).collect()
    });
    display.clear();
    let joined = joined.map_err(|_| Failure::harness("a thread of the validation panicked"))?;
    let ends: BTreeMap<_, _> = joined.into_iter().flatten().collect();
    ends.into_values().collect()
}

/// Asks `run` itself, so that no mistake waits for the middle of the night.
fn validate(
    file: &CampaignFile,
    combination: &Combination<'_>,
    lab: Option<&Path>,
) -> Result<Configuration, Failure> {
    let options = combination.options();
    let files = options
        .iter()
        .filter_map(|(name, value)| Some((name.clone(), file.resolved(name, value)?)));
    let is_simulated = |name: &String| systems::named(name).is_ok_and(|system| system.simulated);
    let mut configuration = Configuration {
        label: String::new(),
        system: String::new(),
        simulated: options.get("system").is_some_and(is_simulated),
        files: files.collect(),
        options,
    };
    let end = pool::dry_run(&arguments(&configuration, combination.seeds[0], lab))?;
    if end.exit != Exit::Valid {
        return Err(usage(file.refusal(combination, &end.error())));
    }
    // A scenario or a default may have chosen these.
    configuration.system = unquoted(&end.json["config"]["system"]);
    configuration.simulated = is_simulated(&configuration.system);
    let named = NAMED_FIRST.iter().filter_map(|name| {
        let written = configuration.options.get(*name).map(String::as_str);
        match written.or(end.json["settings"][name]["value"].as_str())? {
            "none" => Some("nemesis none"),
            value => Some(value),
        }
    });
    configuration.label = named.collect::<Vec<_>>().join(" · ");
    Ok(configuration)
}

/// Adds to each label the options of its block, and those in which configurations with that label differ.
fn complete_labels(all: &mut [Configuration], combinations: &[&Combination<'_>]) {
    // By label, the options of its first configuration, and the names of those in which another differs.
    let mut groups = BTreeMap::new();
    for own in all.iter() {
        let group = groups.entry(&own.label);
        let (first, differing) = group.or_insert((&own.options, BTreeSet::new()));
        let names = own.options.keys().chain(first.keys());
        differing.extend(names.filter(|name| own.options.get(*name) != first.get(*name)));
    }
    let (mut labels, mut taken) = (Vec::new(), BTreeSet::new());
    for (index, own) in all.iter().enumerate() {
        let mut label = own.label.clone();
        for (name, value) in &own.options {
            if !NAMED_FIRST.contains(&name.as_str())
                && (name == "scenario"
                    || combinations[index].is_of_block(name)
                    || groups[&own.label].1.contains(name))
            {
                label += &format!(" · {name} {value}");
            }
        }
        if !taken.insert(label.clone()) {
            label += &format!(" ({})", index + 1);
        }
        labels.push(label);
    }
    for (configuration, label) in all.iter_mut().zip(labels) {
        configuration.label = label;
    }
}

/// The options that name files, the lab among them.
pub fn files(configuration: &Configuration, lab: Option<&Path>) -> BTreeMap<String, String> {
    let lab = lab.filter(|_| !configuration.simulated);
    let mut files = configuration.files.clone();
    files.extend(lab.map(|path| ("lab".to_owned(), path.display().to_string())));
    files
}

/// The arguments of one run.
pub fn arguments(configuration: &Configuration, seed: u64, lab: Option<&Path>) -> Vec<String> {
    let mut options = configuration.options.clone();
    options.extend(files(configuration, lab));
    options.insert("seed".to_owned(), Seed(seed).to_string());
    options.insert("config".to_owned(), NO_FILE.to_owned());
    let flags = options
        .iter()
        .map(|(name, value)| format!("--{name}={value}"));
    std::iter::once("run".to_owned()).chain(flags).collect()
}
