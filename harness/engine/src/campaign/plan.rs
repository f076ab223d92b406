//! Turns a campaign's file into its plan: validated configurations, and the order of the runs.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use harness_core::{length, order::OrderBy, seed::Seed};
use harness_report::campaign::{CampaignPlan, Configuration, FORMAT_VERSION, PlannedRun, Shard};
use harness_workloads::systems;

use super::file::{CampaignFile, Combination};
use crate::{failure::Failure, observer, request::RunRequest, run::PreparedRun};

/// The options whose values begin a label.
const NAMED_FIRST: [&str; 4] = ["system", "suite", "workload", "nemesis"];

/// What the command adds to the file.
pub struct PlanOptions<'a> {
    pub max_runs: Option<usize>,
    pub first_seed: Option<Seed>,
    pub shard: Option<Shard>,
    pub lab: Option<&'a Path>,
}

pub fn plan(file: &CampaignFile, options: &PlanOptions<'_>) -> Result<CampaignPlan, Failure> {
    let budget = file.time_budget()?;
    let max_runs = options.max_runs.or(file.run_budget()?);
    let combinations = file.combinations(options.first_seed.map_or(1, |seed| seed.0))?;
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
    let mut configurations = validate_all(file, &distinct, options.lab)?;
    ranked.order_by_key(|(rank, _)| *rank);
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
        shard: options.shard,
        budget_ms: budget.map(length::ms),
        fail_on_known: true,
        known: file.known(),
        ..CampaignPlan::default()
    })
}

/// The error is that of the first bad combination in the file.
fn validate_all(
    file: &CampaignFile,
    combinations: &[&Combination<'_>],
    lab: Option<&Path>,
) -> Result<Vec<Configuration>, Failure> {
    let validated = combinations.iter().zip(1..).map(|(combination, number)| {
        observer::status(&format!(
            "validating configuration {number} of {}",
            combinations.len()
        ));
        validate(file, combination, lab)
    });
    let all = validated.collect();
    observer::clear();
    all
}

/// Prepares its first run, so that no mistake waits for the middle of the night.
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
    let prepared = PreparedRun::new(&request(&configuration, combination.seeds[0], lab))
        .map_err(|failure| file.refusal(combination, &failure.message))?;
    // A scenario or a default may have chosen these.
    prepared
        .config
        .system
        .name
        .clone_into(&mut configuration.system);
    configuration.simulated = prepared.config.system.simulated;
    let settings = prepared.settings(prepared.seed);
    let named = NAMED_FIRST.iter().filter_map(|name| {
        let written = configuration.options.get(*name).map(String::as_str);
        match written.or_else(|| settings.get(*name)?.value.as_str())? {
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

pub fn request(configuration: &Configuration, seed: u64, lab: Option<&Path>) -> RunRequest {
    let options = configuration
        .options
        .clone()
        .into_iter()
        .chain(files(configuration, lab));
    let request = RunRequest {
        options: options.map(|(name, text)| (name, text.into())).collect(),
        in_pool: true,
        ..RunRequest::default()
    };
    request.with("seed", Seed(seed).to_string())
}
