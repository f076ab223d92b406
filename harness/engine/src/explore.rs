//! An exploration: a campaign whose runs are chosen while it goes on. `workloads/explore.md` is the manual.
//!
//! ```text
//! vocabulary ──► draw ──► episode ──► run ──► feedback ──► knowledge ──► draw …
//!                                      └────► finding ──► replay, shrink ──► scenario
//! ```
//!
//! Plays and lanes are drawn without feedback, and `trial` divides the time among the three.
//!
//! 1. It knows no defect. Functions, log lines, files and states come from its own runs, and known signatures only
//!    decide what is not shrunk.
//! 2. An episode does only what an operator may do, and is an ordinary run with all checkers.
//! 3. Its folder, history, shards and page are those of a campaign. The rest of its state is in [`STATE`].
//!
//! The feedback follows Mallory (arXiv 2305.02601), on a program that is not instrumented.

use std::{collections::BTreeMap, path::Path};

use harness_config::options::unquoted;
use harness_core::order::OrderBy;
use harness_report::campaign::{
    CampaignPlan, Configuration, FORMAT_VERSION,
    exploration::{Exploration, OmittedEpisodes},
};
use harness_workloads::{
    systems::from_file,
    workload::{membership, set},
};

mod base;
mod draw;
mod draw_play;
mod episode;
mod feedback;
mod finding;
mod knowledge;
mod play;
mod series;
mod state;
#[cfg(test)]
mod tests;
mod trial;
mod vocabulary;

pub use feedback::states;
pub(crate) use series::execute;

use self::{
    state::SearchState,
    vocabulary::{Vocabulary, with_options},
};
use crate::{
    campaign::{absolute, stored::StoredCampaign},
    failure::Failure,
    options::declared,
    pool::{Labs, MAX_JOBS},
    request::RunRequest,
    run::{PreparedRun, copied_lab},
};

pub const STATE: &str = "search.json";
/// The folder of the tries' results, in the exploration's.
pub(crate) const TRIES: &str = "tries";
pub const MAX_EPISODES: usize = 100_000;
/// A light load: the fewest clients that the workload takes. Service past its bound is a finding.
const LOAD: [(&str, &str); 3] = [
    ("strict-service", "true"),
    ("rate", "5"),
    ("concurrency", "4"),
];
/// A change that a fault has left waiting takes this long. Machines keep the default. Raft takes 50 s to give up
/// the promotion of a member that is down, and a join that waits for that is no hang.
const CHANGE_TIMEOUT: &str = "75s";

/// The plan of an exploration. `given` has the options that choose the system and the lab; they are not varied.
pub fn plan(given: &RunRequest, mut exploration: Exploration) -> Result<CampaignPlan, Failure> {
    let mut request = RunRequest {
        in_pool: true,
        ..with_options(given, &LOAD)
    };
    let offered = PreparedRun::new(&request)?
        .config
        .system
        .offered_workloads();
    let offered = Vec::from_iter(offered.iter().map(|workload| workload.name));
    let best = [membership::DESCRIPTOR.name, set::DESCRIPTOR.name]
        .into_iter()
        .find(|name| offered.contains(name));
    request = request.with_given("workload", best.or(offered.first().copied()));
    let prepared = PreparedRun::new(&request)?;
    let (system, Some(lab)) = (prepared.config.system, &prepared.lab) else {
        return Err(Failure::usage(
            "system: an exploration injects faults, which a simulation does not take; choose another --system",
        ));
    };
    if prepared.config.workload.membership().is_none() {
        request = request.with("concurrency", "1n");
    } else if !lab.traits().has_machines && !given.options.contains_key("change-timeout") {
        request = request.with("change-timeout", CHANGE_TIMEOUT);
    }
    for (name, value) in system.short_timers {
        let shorter = request.clone().with(name, *value);
        if !request.options.contains_key(*name) && PreparedRun::new(&shorter).is_ok() {
            request = shorter;
            exploration.short_timers.push((*name).to_owned());
        }
    }
    let lab = request.options.remove("lab");
    let options = request
        .options
        .iter()
        .map(|(name, value)| (name.clone(), unquoted(value)));
    let options = BTreeMap::from_iter(options);
    let named = options.get("system").filter(|it| !from_file::is_path(it));
    let suite = Some(prepared.column()).filter(|_| lab.is_none());
    let parts = [named.map_or(system.name, String::as_str)]
        .into_iter()
        .chain(suite.as_deref());
    let parts = Vec::from_iter(parts);
    let plan = CampaignPlan {
        format_version: FORMAT_VERSION,
        name: format!("explore {}", parts.join(" ")),
        configurations: vec![Configuration {
            label: parts.join(" · "),
            system: system.name.to_owned(),
            simulated: false,
            files: options
                .iter()
                .filter_map(|(name, value)| {
                    Some((name.clone(), declared::with_paths(name, value, absolute)?))
                })
                .collect(),
            options,
        }],
        lab: lab.map(|file| absolute(Path::new(&unquoted(&file)))),
        fail_on_known: true,
        exploration: Some(exploration),
        ..CampaignPlan::default()
    };
    // Mistakes are refused before any lab is made.
    if let Some(file) = open(&plan)?.0.kept_file {
        SearchState::read(&file, system.name)?;
    }
    Ok(plan)
}

/// How many runs of this plan the machine takes at once. An exploration of a system that is cheap to sample mostly
/// waits for elections.
pub fn default_jobs(plan: &CampaignPlan, labs: Labs) -> usize {
    let is_cheap = |(_, vocabulary): (_, Vocabulary)| {
        vocabulary
            .plain_run
            .config
            .system
            .sample_interval_per_node
            .is_zero()
    };
    if labs
        == (Labs::PerSlot {
            are_machines: false,
        })
        && open(plan).is_ok_and(is_cheap)
    {
        return (labs.default_jobs() * 8 / 5).min(MAX_JOBS);
    }
    labs.default_jobs()
}

fn open(plan: &CampaignPlan) -> Result<(Exploration, Vocabulary), Failure> {
    let (Some(exploration), [configuration]) = (&plan.exploration, &plan.configurations[..]) else {
        return Err(Failure::usage(format!(
            "{} is no exploration; resume it with harness campaign --resume",
            plan.id
        )));
    };
    let vocabulary = Vocabulary::new(configuration, plan.lab.as_deref(), exploration)?;
    Ok((exploration.clone(), vocabulary))
}

/// What episodes will consist of, as a heading and its items.
pub fn outline(plan: &CampaignPlan) -> Result<[(&'static str, Vec<String>); 3], Failure> {
    let (_, vocabulary) = open(plan)?;
    let options = plan.configurations.iter().flat_map(|it| &it.options);
    let survey = vocabulary.survey().into_iter();
    Ok([
        (
            "options",
            options
                .map(|(name, value)| format!("{name} {value}"))
                .collect(),
        ),
        ("faults", vocabulary.faults()),
        (
            "survey",
            survey.map(|it| it.describe(&vocabulary.nodes)).collect(),
        ),
    ])
}

/// Joins what the shards have learnt and found.
pub(crate) fn merge(merged: &mut StoredCampaign, shards: &[StoredCampaign]) -> Result<(), Failure> {
    // The lab's file may be on the shards' machines only.
    if merged.plan.lab.as_ref().is_some_and(|file| !file.is_file()) {
        let mut folders = shards.iter().map(|shard| &shard.folder);
        merged.plan.lab = folders.find_map(|folder| copied_lab(folder));
    }
    let (_, vocabulary) = open(&merged.plan)?;
    let mut state = SearchState::default();
    let mut findings = Vec::new();
    let mut omitted = OmittedEpisodes::default();
    for shard in shards {
        if let Some(exploration) = &shard.plan.exploration {
            omitted.merge(&exploration.omitted);
        }
        let own = SearchState::of(shard)?;
        state.knowledge.system.clone_from(&own.knowledge.system);
        state.knowledge.format_version = own.knowledge.format_version;
        state.knowledge.merge(own.knowledge);
        state.surveyed = own.surveyed;
        findings.extend(own.findings);
        for (kind, spent) in own.spent {
            state
                .spent
                .entry(kind)
                .or_default()
                .add(spent.runs, spent.spent_ms);
        }
        for (figure, runs) in own.situations {
            let all = state.situations.entry(figure).or_default();
            *all = all.saturating_add(runs);
        }

        for note in &own.notes {
            state.add_note(note);
        }
    }
    if let Some(exploration) = &mut merged.plan.exploration {
        exploration.omitted = omitted;
    }
    findings.order_by_key(|finding| (finding.tries.is_empty(), finding.found_ms));
    findings
        .into_iter()
        .for_each(|finding| state.add_finding(finding));
    state.store(merged, &vocabulary)
}
