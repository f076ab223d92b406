//! Joins the shards of a campaign. The shards are only read.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
};

use harness_core::campaign::{CampaignPlan, CampaignState, Shard};
use harness_run::{
    files::{self, FileOwner, make_folder},
    load::LoadedRun,
    store::RunFolder,
};

use super::Judgement;
use crate::{
    explore,
    failure::{Failure, unwritable},
    stored_campaign::{self, SOURCE, StoredCampaign, recorder::repeat_command},
};

/// Makes one campaign in `results` from the `named` shards, with a copy of each of their runs.
pub fn merge(
    named: &[PathBuf],
    judgement: &Judgement,
    results: &Path,
) -> Result<StoredCampaign, Failure> {
    let folders = named
        .iter()
        .map(|which| stored_campaign::find(which, results));
    let folders: BTreeSet<PathBuf> = folders.collect::<Result<_, _>>()?;
    let shards = folders
        .iter()
        .map(|folder| StoredCampaign::open(folder, judgement.known.as_deref()));
    let shards: Vec<StoredCampaign> = shards.collect::<Result<_, _>>()?;
    let first = shards
        .first()
        .ok_or_else(|| Failure::usage("name the shards to merge"))?;
    let mut plan = merged_plan(first, &shards)?;
    judgement.apply(&mut plan, results)?;
    let mut merged = StoredCampaign::create(results, plan, first.known.clone())?;
    if let Ok(source) = files::read_text(&first.folder.join(SOURCE)) {
        merged.write(SOURCE, &source)?;
    }
    for shard in &shards {
        for folder in shard.runs.values().filter_map(|run| run.folder.as_ref()) {
            let (from, to) = (shard.results().join(folder), merged.results().join(folder));
            if from.is_dir() {
                copy_missing(&from, &to).map_err(unwritable(&to))?;
            }
        }
        merged.runs.extend(shard.runs.clone());
    }
    merged.observe_runs();
    point_commands_at_copies(&mut merged);
    if merged.plan.exploration.is_some() {
        explore::merge(&mut merged, &shards)?;
    }
    Ok(merged)
}

/// The command of a run names files in its folder, which was in a shard until now.
fn point_commands_at_copies(merged: &mut StoredCampaign) {
    let results = merged.results().to_owned();
    for run in merged.runs.values_mut() {
        if let Some(folder) = &run.folder
            && let Ok(copy) = LoadedRun::load_without_history(RunFolder::at(&results.join(folder)))
        {
            run.command = repeat_command(&copy);
        }
    }
}

/// The plan of the whole campaign. Refuses shards that do not belong together, and notes those that are missing.
fn merged_plan(first: &StoredCampaign, shards: &[StoredCampaign]) -> Result<CampaignPlan, Failure> {
    let of = first.plan.shard.map_or(0, |shard| shard.of);
    let mut plan = CampaignPlan {
        shard: None,
        history: None,
        jobs: 0,
        ..first.plan.clone()
    };
    let mut given = BTreeMap::new();
    for campaign in shards {
        let refuse = |why: String| {
            Err(Failure::usage(format!(
                "{} {why}",
                campaign.folder.display()
            )))
        };
        let Some(shard) = campaign.plan.shard else {
            return refuse("is a whole campaign; name only those that ran with --shard".to_owned());
        };
        if shard.of != of || !campaign.plan.has_runs_of(&plan) {
            return refuse(format!(
                "has another plan than {}; give all shards the same file, --first-seed, --max-runs and number of shards",
                first.folder.display()
            ));
        }
        if let Some(other) = given.insert(shard.number, &campaign.folder) {
            return refuse(format!(
                "and {} are both shard {shard}; leave one out",
                other.display()
            ));
        }
        plan.started_wall_ns = plan.started_wall_ns.min(campaign.plan.started_wall_ns);
        plan.spent_ms = plan.spent_ms.max(campaign.spent_ms());
        plan.state = plan.state.max(campaign.plan.state);
        plan.jobs += campaign.plan.jobs;
    }
    for number in (1..=of).filter(|number| !given.contains_key(number)) {
        plan.missing_shards.push(Shard { number, of });
        plan.state = CampaignState::Unfinished;
    }
    Ok(plan)
}

/// Copies the folders and regular files that `to` lacks.
fn copy_missing(from: &Path, to: &Path) -> io::Result<()> {
    let owner = FileOwner::from_sudo();
    make_folder(to, owner)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (kind, target) = (entry.file_type()?, to.join(entry.file_name()));
        if kind.is_dir() {
            copy_missing(&entry.path(), &target)?;
        } else if kind.is_file() && !target.exists() {
            link_or_copy(&entry.path(), &target, owner)?;
        }
    }
    Ok(())
}

/// A hard link is as good as a copy, because the files of a finished run are only ever replaced.
fn link_or_copy(file: &Path, target: &Path, owner: Option<FileOwner>) -> io::Result<()> {
    if fs::hard_link(file, target).is_ok() {
        return Ok(());
    }
    // An interrupted copy must not have the name of the file, or the next merge would keep it.
    let partial = target.with_file_name(".partial");
    fs::copy(file, &partial)?;
    if let Some(owner) = owner {
        owner.chown(&partial)?;
    }
    fs::rename(&partial, target)
}
