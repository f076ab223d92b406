//! Turns a campaign's file into its plan: validated configurations, and the order of the runs.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use harness_core::{
    campaign::{CampaignPlan, Configuration, FORMAT_VERSION, PlannedRun, Shard},
    length,
    order::OrderBy,
    seed::Seed,
};
use harness_workloads::systems;

use super::file::{CampaignFile, Combination};
pub use crate::stored_campaign::requests::{files, request};
use crate::{failure::Failure, observer, run::PreparedRun};

/// The options whose values begin a label.
const NAMED_FIRST: [&str; 4] = ["system", "suite", "workload", "nemesis"];
/// Seeds are not drawn, so that the shards of a campaign have the same plan.
const DEFAULT_FIRST_SEED: u64 = 1;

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
    let first_seed = options.first_seed.map_or(DEFAULT_FIRST_SEED, |seed| seed.0);
    let combinations = file.combinations(first_seed)?;
    let (distinct, configuration_of) = distinct_combinations(&combinations);
    let mut configurations = validate_all(file, &distinct, options.lab)?;
    complete_labels(&mut configurations, &distinct);
    let mut runs = ordered_runs(&combinations, &configuration_of);
    runs.truncate(max_runs.unwrap_or(usize::MAX));
    Ok(CampaignPlan {
        format_version: FORMAT_VERSION,
        name: file.name(),
        configurations,
        runs,
        shard: options.shard,
        budget_ms: budget.map(length::ms),
        fail_on_known: true,
        known: file.known(),
        ..CampaignPlan::default()
    })
}

/// Combinations with the same options are one configuration. Returns the first combination of each configuration,
/// and for each combination the index of its configuration.
fn distinct_combinations<'a, 'file>(
    combinations: &'a [Combination<'file>],
) -> (Vec<&'a Combination<'file>>, Vec<usize>) {
    let mut distinct = Vec::new();
    let mut index_by_options = BTreeMap::new();
    let mut configuration_of = Vec::new();
    for combination in combinations {
        let index = *index_by_options
            .entry(combination.options())
            .or_insert(distinct.len());
        if index == distinct.len() {
            distinct.push(combination);
        }
        configuration_of.push(index);
    }
    (distinct, configuration_of)
}

/// The order in which runs start: the lowest rank first. An earlier field outweighs all later ones. A budget that
/// ends early thereby cuts all configurations of one priority evenly.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct RunRank {
    priority: Reverse<i64>,
    /// Every configuration gets its first seed before any gets its second.
    seed_index: usize,
    /// The blocks of the matrix take turns, so that a large block does not hold up a small one.
    place_in_block: usize,
}

/// All runs in the order in which they start. A run that several blocks ask for is made once.
fn ordered_runs(combinations: &[Combination<'_>], configuration_of: &[usize]) -> Vec<PlannedRun> {
    let mut ranked = Vec::new();
    let mut count_by_block: BTreeMap<usize, usize> = BTreeMap::new();
    for (combination, &configuration) in combinations.iter().zip(configuration_of) {
        let place_in_block = count_by_block.entry(combination.block).or_default();
        for (seed_index, &seed) in combination.seeds.iter().enumerate() {
            let rank = RunRank {
                priority: Reverse(combination.priority),
                seed_index,
                place_in_block: *place_in_block,
            };
            ranked.push((
                rank,
                PlannedRun {
                    configuration,
                    seed,
                },
            ));
        }
        *place_in_block += 1;
    }
    ranked.order_by_key(|(rank, _)| *rank);
    let mut seen = BTreeSet::new();
    ranked
        .into_iter()
        .map(|(_, run)| run)
        .filter(|run| seen.insert(*run))
        .collect()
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

/// Makes the labels unique. Each gets its scenario, the options of its block, and the options in which the
/// configurations with that label differ.
fn complete_labels(all: &mut [Configuration], combinations: &[&Combination<'_>]) {
    let differing = differing_options_by_label(all);
    let mut taken = BTreeSet::new();
    for (number, (configuration, combination)) in (1..).zip(all.iter_mut().zip(combinations)) {
        let differing = &differing[&configuration.label];
        for (name, value) in &configuration.options {
            let is_shown_already = NAMED_FIRST.contains(&name.as_str());
            let sets_it_apart =
                name == "scenario" || combination.is_of_block(name) || differing.contains(name);
            if sets_it_apart && !is_shown_already {
                configuration.label += &format!(" · {name} {value}");
            }
        }
        if !taken.insert(configuration.label.clone()) {
            configuration.label += &format!(" ({number})");
        }
    }
}

/// For each label, the names of the options that do not have the same value in all its configurations.
fn differing_options_by_label(all: &[Configuration]) -> BTreeMap<String, BTreeSet<String>> {
    let mut first_by_label = BTreeMap::new();
    let mut differing: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for configuration in all {
        let own = &configuration.options;
        let first = *first_by_label.entry(&configuration.label).or_insert(own);
        let names = own.keys().chain(first.keys());
        differing
            .entry(configuration.label.clone())
            .or_default()
            .extend(
                names
                    .filter(|name| own.get(*name) != first.get(*name))
                    .cloned(),
            );
    }
    differing
}
