//! A campaign's folder, `RESULTS/campaigns/ID/`. Its runs are ordinary ones, in `RESULTS/runs/`.
//!
//! `plan.json` and `runs.jsonl` are the record; the page and the summaries are made from them. A line of
//! `runs.jsonl` is synced when its run ends, so a crash loses only the runs in progress.
//!
//! An exploration is stored in the same way. So this module is below both `explore` and `campaign`, and
//! `campaign::stored` has its public paths.

mod find;
mod journal;
pub(crate) mod recorder;
mod reports;
pub(crate) mod requests;
mod verdict;

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::Write as _,
    path::{Path, PathBuf},
};

use harness_core::{
    campaign::{CampaignPlan, CampaignRun, FORMAT_VERSION, PlannedRun},
    text::decode,
};
use harness_report::text::slug;
use harness_run::{
    files::{self, FileOwner},
    load::LoadedRun,
    store::{LATEST, RunFolder},
    utc,
};
use rustix::fs::{FlockOperation, flock};
use serde::{Serialize, de::DeserializeOwned};

use self::journal::journal_line;
pub use self::{find::find, reports::read_history, verdict::copy_verdict};
pub(crate) use self::{journal::read_journal, verdict::is_expected_of_a_search};
pub(crate) use crate::paths::CAMPAIGN_PLAN as PLAN;
use crate::{
    failure::{Failure, is_unwritable, unwritable},
    paths::{SEARCH_STATE, absolute},
    results::{self, PAGE, known::KnownSignatures},
};

pub(crate) const CAMPAIGNS: &str = "campaigns";
pub(crate) const JOURNAL: &str = "runs.jsonl";
pub(crate) const KNOWN: &str = "known.yaml";
/// The signatures of earlier campaigns, beside their folders.
pub(crate) const HISTORY: &str = "history.json";
/// The copy of the campaign's file.
pub const SOURCE: &str = "campaign.yaml";
/// The highest number that an episode of an exploration can have.
pub const MAX_EPISODES: usize = 100_000;

/// The open folder of a campaign. No other process can open it meanwhile.
pub struct StoredCampaign {
    pub folder: PathBuf,
    pub plan: CampaignPlan,
    /// By number; a run that was made again replaces its error.
    pub runs: BTreeMap<usize, CampaignRun>,
    pub known: KnownSignatures,
    _lock: File,
}

fn write_json(path: &Path, value: &impl Serialize) -> Result<(), Failure> {
    files::write_json(path, value, FileOwner::from_sudo()).map_err(unwritable(path))
}

/// Reads a file of a campaign, unless a newer harness wrote it. `remedy` ends the error for a damaged file.
pub(crate) fn read_json<T: DeserializeOwned>(path: &Path, remedy: &str) -> Result<T, Failure> {
    let bad = |why: String| Failure::usage(format!("{}: {why}; {remedy}", path.display()));
    let bytes = files::read(path).map_err(|error| bad(error.to_string()))?;
    let text = decode(&bytes).map_err(|error| bad(error.reason))?;
    let value: serde_json::Value =
        serde_json::from_str(&text).map_err(|error| bad(error.to_string()))?;
    if value["format_version"].as_u64() > Some(FORMAT_VERSION.into()) {
        return Err(Failure::usage(format!(
            "{} is of a newer harness; use the one that wrote it",
            path.display()
        )));
    }
    serde_json::from_str(&text).map_err(|error| bad(error.to_string()))
}

fn lock(folder: &Path) -> Result<File, Failure> {
    let file = File::open(folder).map_err(unwritable(folder))?;
    match flock(&file, FlockOperation::NonBlockingLockExclusive) {
        Err(rustix::io::Errno::WOULDBLOCK) => Err(Failure::usage(format!(
            "{} is still running; wait until it ends, or open its {PAGE}, which follows the runs",
            folder.display()
        ))),
        _ => Ok(file),
    }
}

/// The name of a campaign's folder. The microseconds keep apart campaigns that start in the same second.
fn id_of(plan: &CampaignPlan) -> String {
    let microseconds = plan.started_wall_ns / 1000 % 1_000_000;
    let shard = plan
        .shard
        .map(|shard| format!("-{}of{}", shard.number, shard.of));
    format!(
        "{}-{microseconds:06}-{}{}",
        utc::compact(plan.started_wall_ns),
        slug(&plan.name),
        shard.unwrap_or_default()
    )
}

impl StoredCampaign {
    /// Makes the folder. Its name follows from the plan, so merging the same shards again replaces it.
    pub fn create(
        results: &Path,
        mut plan: CampaignPlan,
        known: KnownSignatures,
    ) -> Result<Self, Failure> {
        plan.id = id_of(&plan);
        let folder = results.join(CAMPAIGNS).join(&plan.id);
        let owner = FileOwner::from_sudo();
        files::make_folder(&folder, owner).map_err(|error| {
            let message = format!(
                "cannot create {}: {error}; choose another folder with --results DIR",
                folder.display()
            );
            if is_unwritable(&error) {
                Failure::harness(message)
            } else {
                Failure::usage(message)
            }
        })?;
        let campaign = Self {
            _lock: lock(&folder)?,
            folder: absolute(&folder),
            plan,
            runs: BTreeMap::new(),
            known,
        };
        campaign.save()?;
        let link = folder.with_file_name(LATEST);
        if link.is_symlink() || !link.exists() {
            files::link_atomic(Path::new(&campaign.plan.id), &link, owner)
                .map_err(unwritable(&link))?;
        }
        Ok(campaign)
    }

    /// `known` replaces the campaign's file of known signatures. If that is gone, its copy applies.
    pub fn open(folder: &Path, known: Option<&Path>) -> Result<Self, Failure> {
        let lock = lock(folder)?;
        let remedy = "restore the file, or start the campaign again";
        let plan: CampaignPlan = read_json(&folder.join(PLAN), remedy)?;
        let has_configuration = |run: &PlannedRun| run.configuration < plan.configurations.len();
        if !plan.runs.iter().all(has_configuration) {
            return Err(Failure::usage(format!(
                "{} is damaged; {remedy}",
                folder.join(PLAN).display()
            )));
        }
        // It is read only after labs were opened and the plan was changed.
        let search = folder.join(SEARCH_STATE);
        files::refuse_endless(&search)
            .map_err(|error| Failure::usage(format!("{}: {error}", search.display())))?;
        let copy = folder.join(KNOWN);
        let stored = plan.known.iter().chain([&copy]).find(|path| path.is_file());
        let known = known
            .or(stored.map(PathBuf::as_path))
            .map(KnownSignatures::read);
        Ok(Self {
            folder: folder.to_owned(),
            runs: read_journal(&folder.join(JOURNAL), &plan)?,
            known: known.transpose()?.unwrap_or_default(),
            plan,
            _lock: lock,
        })
    }

    /// The results folder around it; the folder itself if it was copied out of one.
    pub fn results(&self) -> &Path {
        let parent = self.folder.parent();
        let campaigns = parent.filter(|parent| parent.ends_with(CAMPAIGNS));
        campaigns.and_then(Path::parent).unwrap_or(&self.folder)
    }

    pub fn write(&self, name: &str, text: &str) -> Result<(), Failure> {
        let path = self.folder.join(name);
        files::write_atomic(&path, text.as_bytes(), FileOwner::from_sudo())
            .map_err(unwritable(&path))
    }

    pub fn save_plan(&self) -> Result<(), Failure> {
        write_json(&self.folder.join(PLAN), &self.plan)
    }

    /// Writes the whole record, which also drops a line that a crash has torn.
    pub fn save(&self) -> Result<(), Failure> {
        self.save_plan()?;
        let known =
            serde_yaml::to_string(&self.known).map_err(|error| Failure::because(KNOWN, &error))?;
        self.write(KNOWN, &known)?;
        self.write(
            JOURNAL,
            &self.runs.values().map(journal_line).collect::<String>(),
        )
    }

    /// Adds the record of a run, and syncs it to the disk.
    pub fn append(&mut self, run: CampaignRun) -> Result<(), Failure> {
        let path = self.folder.join(JOURNAL);
        let line = journal_line(&run);
        self.runs.insert(run.number, run);
        let file = File::options().append(true).open(&path);
        file.and_then(|mut file| {
            file.write_all(line.as_bytes())
                .and_then(|()| file.sync_data())
        })
        .map_err(unwritable(&path))
    }

    /// Counts an episode without a record of it, and deletes its run.
    pub fn omit(&mut self, run: &CampaignRun) -> Result<(), Failure> {
        if let Some(exploration) = &mut self.plan.exploration {
            exploration.omitted.add(run);
        }
        self.plan.spent_ms = run.spent_ms;
        self.save_plan()?;
        if let Some(folder) = &run.folder
            && fs::remove_dir_all(self.results().join(folder)).is_ok()
        {
            let _ = results::store(self.results()).repair_latest();
        }
        Ok(())
    }

    /// The time that the campaign has used. After a crash, the last run knows more of it than the plan.
    pub fn spent_ms(&self) -> u64 {
        self.runs
            .values()
            .map(|run| run.spent_ms)
            .fold(self.plan.spent_ms, u64::max)
    }

    /// Reads the verdicts again, as `harness check` may have changed them. A pruned run keeps its record.
    pub fn reread_runs(&mut self) {
        let results = self.results().to_owned();
        for run in self.runs.values_mut().filter(|run| run.verdict.is_some()) {
            if let Some(folder) = &run.folder
                && let Ok(stored) =
                    LoadedRun::load_without_history(RunFolder::at(&results.join(folder)))
            {
                copy_verdict(&stored, run);
            }
        }
    }

    /// Completes the runs' records for the known signatures, which may have changed since the runs ended.
    pub fn observe_runs(&mut self) {
        let results = self.results().to_owned();
        for run in self.runs.values_mut() {
            self.known.observe(run, &results);
        }
    }
}
