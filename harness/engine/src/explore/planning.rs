//! Makes the plan of an exploration: the options that all its runs have in common, and how many run at once.

use std::{collections::BTreeMap, path::Path, time::Duration};

use harness_config::options::unquoted;
use harness_core::campaign::{
    CampaignPlan, Configuration, FORMAT_VERSION, exploration::Exploration,
};
use harness_workloads::{
    holdings,
    systems::from_file,
    workload::{membership, set},
};

use super::{
    open,
    state::SearchState,
    survey::{self, Survey},
    vocabulary::{given, with_options},
};
use crate::{
    failure::Failure,
    options::{change, declared},
    paths::absolute,
    pool::{Labs, MAX_JOBS},
    request::RunRequest,
    run::PreparedRun,
};

/// A light load, with the fewest clients that the workload takes. A service that exceeds its bounds is a finding.
const LOAD: [(&str, &str); 3] = [
    ("strict-service", "true"),
    ("rate", "5"),
    ("concurrency", "4"),
];
/// The workloads that an exploration prefers, the best first. With `membership` it can make changes, and with `set`
/// its steps can send single writes.
const PREFERRED_WORKLOADS: [&str; 2] = [membership::DESCRIPTOR.name, set::DESCRIPTOR.name];
/// The deadline of a change on containers. It is shorter than the default, since a change that a fault has left
/// waiting takes all of it. But raft needs 50 s to give up the promotion of a member that is down, and a join that
/// waits for that does not hang.
const CHANGE_TIMEOUT: &str = "75s";
/// Runs of a system that is cheap to sample mostly wait for elections, so the machine can take more of them at once.
const JOBS_OF_CHEAP_SYSTEM_PERCENT: usize = 160;
/// The daemons of the other systems keep a processor busy while they form, and five clusters on two processors may fail to.
const JOBS_OF_COSTLY_SYSTEM_PERCENT: usize = 60;

/// The plan of an exploration. `given` has the options that choose the system and the lab; they are not varied.
pub fn plan(given: &RunRequest, mut exploration: Exploration) -> Result<CampaignPlan, Failure> {
    let mut request = with_load(given, &exploration)?;
    let prepared = PreparedRun::new(&request)?;
    let system = prepared.config.system;
    let Some(lab) = &prepared.lab else {
        return Err(Failure::usage(
            "system: a search injects faults, which a simulation does not take; choose another --system",
        ));
    };
    let keeps_timeout =
        lab.traits().has_machines || prepared.config.values.switch(holdings::OPTION.name);
    if prepared.config.workload.membership().is_none() {
        request = request.with("concurrency", "1n");
    } else if !keeps_timeout && !given.options.contains_key("change-timeout") {
        request = request.with("change-timeout", CHANGE_TIMEOUT);
    }
    for (name, value) in system.short_timers {
        let shorter = request.clone().with(name, *value);
        if !request.options.contains_key(*name) && PreparedRun::new(&shorter).is_ok() {
            request = shorter;
            exploration.short_timers.push((*name).to_owned());
        }
    }
    for name in given::CHANGE_OPTIONS {
        request = request.with_given(name, given.options.get(name).cloned());
    }
    let mut plan = plan_of(
        given::GivenLoad::store(given, request),
        &prepared,
        exploration,
    );
    // Opening the plan and the file of `--kept` refuses a mistake before any lab is made.
    let (mut exploration, vocabulary) = open(&plan)?;
    if let Some(file) = &exploration.kept_file {
        SearchState::read(file, system.name)?;
    }
    let survey = Survey::whole(&vocabulary, false);
    survey.validate(&vocabulary)?;
    if !survey::is_alone(&exploration)
        && !vocabulary.only_situations.is_empty()
        && survey.to_interrupt(&vocabulary).is_empty()
    {
        return Err(Failure::usage(
            "only: this check has no request that a fault could interrupt; try it with harness survey",
        ));
    }
    exploration.kinds = given::run_kinds(&vocabulary, &exploration.kinds)?;
    plan.exploration = Some(exploration);
    Ok(plan)
}

/// How long tries may go on past the budget to decide a finding, unless the user says otherwise: half of the budget.
pub fn default_overtime(plan: &CampaignPlan) -> Duration {
    Duration::from_millis(plan.budget_ms.unwrap_or(0) / 2)
}

/// Adds the exploration's load, and the best workload that the system offers.
fn with_load(given: &RunRequest, exploration: &Exploration) -> Result<RunRequest, Failure> {
    let mut request = RunRequest {
        in_pool: true,
        ..with_options(&given::without_change(given), &LOAD)
    };
    let system = PreparedRun::new(&request)?.config.system;
    let only = given.options.get("only").and_then(|only| only.as_str());
    if !survey::is_alone(exploration)
        && only.is_some_and(|only| change::implies_holdings(system, only))
    {
        request = request.with(holdings::OPTION.name, true);
    }
    let offered = system.offered_workloads();
    let offered: Vec<&str> = offered.iter().map(|workload| workload.name).collect();
    let preferred = PREFERRED_WORKLOADS
        .into_iter()
        .find(|name| offered.contains(name));
    Ok(request.with_given("workload", preferred.or(offered.first().copied())))
}

/// A campaign whose only configuration has the request's options.
fn plan_of(
    mut request: RunRequest,
    prepared: &PreparedRun,
    exploration: Exploration,
) -> CampaignPlan {
    let lab_file = request.options.remove("lab");
    let options: BTreeMap<String, String> = request
        .options
        .iter()
        .map(|(name, value)| (name.clone(), unquoted(value)))
        .collect();
    let files = options.iter().filter_map(|(name, value)| {
        let with_absolute_paths = declared::with_paths(name, value, absolute)?;
        Some((name.clone(), with_absolute_paths))
    });

    // The name has the system as it was typed, unless that is a path. On the user's own lab, the suite is unknown.
    let system = prepared.config.system.name;
    let mut name_parts = match options.get("system") {
        Some(typed) if !from_file::is_path(typed) => vec![typed.clone()],
        _ => vec![system.to_owned()],
    };
    if lab_file.is_none() {
        name_parts.push(prepared.column());
    }
    // A later exploration compares its signatures by this label, and one with another `--only` has tried other things.
    let mut label_parts = name_parts.clone();
    label_parts.extend(options.get("only").map(|only| format!("only {only}")));
    let command = if survey::is_alone(&exploration) {
        "survey"
    } else {
        "explore"
    };
    CampaignPlan {
        format_version: FORMAT_VERSION,
        name: format!("{command} {}", name_parts.join(" ")),
        configurations: vec![Configuration {
            label: label_parts.join(" · "),
            system: system.to_owned(),
            simulated: false,
            files: files.collect(),
            options,
        }],
        lab: lab_file.map(|file| absolute(Path::new(&unquoted(&file)))),
        fail_on_known: true,
        exploration: Some(exploration),
        ..CampaignPlan::default()
    }
}

/// How many runs of this plan the machine takes at once.
pub fn default_jobs(plan: &CampaignPlan, labs: Labs) -> usize {
    let containers = Labs::PerSlot {
        are_machines: false,
    };
    if labs != containers {
        return labs.default_jobs();
    }
    let percent = match is_cheap_to_sample(plan) {
        true => JOBS_OF_CHEAP_SYSTEM_PERCENT,
        false => JOBS_OF_COSTLY_SYSTEM_PERCENT,
    };
    (labs.default_jobs() * percent / 100).clamp(1, MAX_JOBS)
}

/// Whether the system's members can be read so cheaply that the sampler needs no longer interval for more nodes.
fn is_cheap_to_sample(plan: &CampaignPlan) -> bool {
    open(plan).is_ok_and(|(_, vocabulary)| {
        let system = vocabulary.plain_run.config.system;
        system.sample_interval_per_node.is_zero()
    })
}
