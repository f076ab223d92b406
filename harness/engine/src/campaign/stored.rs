//! A campaign's folder, `RESULTS/campaigns/ID/`. Its runs are ordinary ones, in `RESULTS/runs/`.
//!
//! `plan.json` and `runs.jsonl` are the record; the page and the summaries are made from them. A line of
//! `runs.jsonl` is synced when its run ends, so a crash loses only the runs in progress.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Write as _},
    path::{Component, Path, PathBuf},
};

use harness_core::{
    membership::{JOIN, REMOVE, RETRY_UNWIPED, procedure},
    text::decode,
    verdict::{CheckResult, Verdict},
};
use harness_report::{
    campaign::{
        CampaignPlan, CampaignRun, CampaignSummary, FORMAT_VERSION, KnownAs, SignatureHistory,
        page, text,
    },
    text::slug,
};
use harness_run::{
    files::{self, FileOwner},
    load::LoadedRun,
    store::{LATEST, RunFolder},
    utc,
};
use rustix::fs::{FlockOperation, flock};
use serde::{Serialize, de::DeserializeOwned};

use crate::{
    export::{configuration::ConfigurationFiles, secrets::Secrets},
    failure::{Failure, is_unwritable, write_remedy},
    results::{
        PAGE,
        known::{KnownSignatures, scenario_of, versions_of},
        signatures::{self, Signature},
    },
};

pub(crate) const CAMPAIGNS: &str = "campaigns";
pub(crate) const PLAN: &str = "plan.json";
pub(crate) const JOURNAL: &str = "runs.jsonl";
pub(crate) const KNOWN: &str = "known.yaml";
/// The signatures of earlier campaigns, beside their folders.
pub(crate) const HISTORY: &str = "history.json";
/// The copy of the campaign's file.
pub const SOURCE: &str = "campaign.yaml";

pub struct StoredCampaign {
    pub folder: PathBuf,
    pub plan: CampaignPlan,
    /// By number; a run that was made again replaces its error.
    pub runs: BTreeMap<usize, CampaignRun>,
    pub known: KnownSignatures,
    _lock: File,
}

pub fn unwritable(path: &Path) -> impl Fn(io::Error) -> Failure {
    move |error| {
        Failure::harness(format!(
            "cannot write {}: {error}; {}",
            path.display(),
            write_remedy(&error)
        ))
    }
}

fn write_json(path: &Path, value: &impl Serialize) -> Result<(), Failure> {
    files::write_json(path, value, FileOwner::from_sudo()).map_err(unwritable(path))
}

pub(crate) fn read_json<T: DeserializeOwned>(path: &Path, remedy: &str) -> Result<T, Failure> {
    let bad = |why: String| Failure::usage(format!("{}: {why}; {remedy}", path.display()));
    let bytes = fs::read(path).map_err(|error| bad(error.to_string()))?;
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

fn history_path(plan: &CampaignPlan, results: &Path) -> PathBuf {
    plan.history
        .clone()
        .unwrap_or_else(|| results.join(CAMPAIGNS).join(HISTORY))
}

/// Empty for a shard, which cannot be compared with whole campaigns.
pub fn read_history(plan: &CampaignPlan, results: &Path) -> Result<SignatureHistory, Failure> {
    let path = history_path(plan, results);
    if plan.shard.is_some() || !path.exists() {
        return Ok(SignatureHistory::default());
    }
    read_json(
        &path,
        "move it away to start a new history, or name another file with --history",
    )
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

/// The folders of the campaigns in a results folder, oldest first.
fn all_in(results: &Path) -> Vec<PathBuf> {
    let mut all = files::paths_in(&results.join(CAMPAIGNS));
    all.retain(|path| !path.ends_with(LATEST) && path.join(JOURNAL).is_file());
    all
}

/// Finds a campaign by folder, by results folder (its newest), by a unique part of its id, or as `latest`.
pub fn find(which: &Path, results: &Path) -> Result<PathBuf, Failure> {
    let newest = |results: &Path| {
        // An archive may have dropped the link, or replaced it with a copy.
        let link = results.join(CAMPAIGNS).join(LATEST);
        (link.is_symlink() && link.exists())
            .then_some(link)
            .or_else(|| all_in(results).pop())
    };
    let mut found: Vec<PathBuf> = if which.join(JOURNAL).is_file() {
        vec![which.to_owned()]
    } else if which == Path::new(LATEST) {
        newest(results).into_iter().collect()
    } else if which.is_dir() {
        newest(which).into_iter().collect()
    } else {
        let part = which.to_string_lossy();
        let has_part = |path: &PathBuf| {
            path.file_name()
                .is_some_and(|id| id.to_string_lossy().contains(&*part))
        };
        all_in(results).into_iter().filter(has_part).collect()
    };
    if let Some(exact) = found.iter().find(|path| path.ends_with(which)) {
        found = vec![exact.clone()];
    }
    let problem = match found.as_slice() {
        [one] => return Ok(super::absolute(one)),
        [] => "is no stored campaign".to_owned(),
        several => format!("matches {} campaigns", several.len()),
    };
    Err(Failure::usage(format!(
        "{} {problem}; name a folder in {}, or other results with --results",
        which.display(),
        results.join(CAMPAIGNS).display()
    )))
}

impl StoredCampaign {
    /// Makes the folder. Its name follows from the plan, so merging the same shards again replaces it.
    pub fn create(
        results: &Path,
        mut plan: CampaignPlan,
        known: KnownSignatures,
    ) -> Result<Self, Failure> {
        let shard = plan.shard.map(|it| format!("-{}of{}", it.number, it.of));
        plan.id = format!(
            "{}-{:06}-{}{}",
            utc::compact(plan.started_wall_ns),
            plan.started_wall_ns / 1000 % 1_000_000,
            slug(&plan.name),
            shard.unwrap_or_default()
        );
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
            folder: super::absolute(&folder),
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
        if plan
            .runs
            .iter()
            .any(|run| run.configuration >= plan.configurations.len())
        {
            return Err(Failure::usage(format!(
                "{} is damaged; {remedy}",
                folder.join(PLAN).display()
            )));
        }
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
        let campaigns = self.folder.parent().filter(|it| it.ends_with(CAMPAIGNS));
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
            let _ = crate::results::store(self.results()).repair_latest();
        }
        Ok(())
    }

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

    /// Writes `campaign.json`, `summary.md` and the page.
    pub fn write_reports(&self) -> Result<CampaignSummary, Failure> {
        self.write_reports_with(&crate::results::flag(self.results()))
    }

    /// As [`Self::write_reports`]. The page's commands find the results by `results_flag`.
    pub(crate) fn write_reports_with(
        &self,
        results_flag: &str,
    ) -> Result<CampaignSummary, Failure> {
        let known = |run: &CampaignRun, signature: &Signature| {
            let entry = self.known.find(run, signature)?.clone();
            Some(KnownAs {
                title: entry.title,
                link: entry.link,
            })
        };
        let history = read_history(&self.plan, self.results())?;
        let summary = CampaignSummary::with_known_runs(
            &self.plan,
            self.runs.values().cloned().collect(),
            &known,
            &history,
        );
        let report_of = |run: &CampaignRun| {
            let address = format!("../../{}/{PAGE}", run.folder.as_ref()?);
            self.folder.join(&address).is_file().then_some(address)
        };
        write_json(&self.folder.join("campaign.json"), &summary)?;
        let comment = self
            .secrets(&summary)?
            .redact_markdown(&text::markdown(&summary));
        self.write("summary.md", &comment)?;
        let page = page::render_with(&summary, &report_of, results_flag)
            .map_err(|error| Failure::because("the page cannot be made", &error))?;
        self.write(PAGE, &page)?;
        Ok(summary)
    }

    /// The secrets of the options, and of the runs that a summary quotes.
    fn secrets(&self, summary: &CampaignSummary) -> Result<Secrets, Failure> {
        let mut files = ConfigurationFiles::default();
        files.add_plan(&self.plan);
        files.add_tries(&self.folder);
        for index in 0..self.plan.configurations.len() {
            let runs = self.runs.values().filter(|run| run.configuration == index);
            for (nth, run) in runs.enumerate() {
                let mut groups = summary.signatures.iter();
                let is_example = groups.any(|group| group.example.as_deref() == run.id());
                if let Some(folder) = &run.folder
                    && (nth == 0 || is_example || run.reason.is_some())
                {
                    files.add_run(&self.results().join(folder));
                }
            }
        }
        files.secrets()
    }

    /// GitHub's workflow commands, without secrets.
    pub fn annotations(&self, summary: &CampaignSummary) -> Result<Vec<String>, Failure> {
        let secrets = self.secrets(summary)?;
        let redact = |line: &String| {
            let plain = line.replace("%0A", "\n").replace("%25", "%");
            match secrets.redact_string(&plain, false) {
                clean if clean == plain => line.clone(),
                clean => clean.replace('%', "%25").replace('\n', "%0A"),
            }
        };
        Ok(text::annotations(summary).iter().map(redact).collect())
    }

    pub fn add_to_history(&self, summary: &CampaignSummary) -> Result<(), Failure> {
        if self.plan.shard.is_some() || summary.counts.judged() == 0 {
            return Ok(());
        }
        let path = history_path(&self.plan, self.results());
        let parent = path.with_file_name("");
        files::make_folder(&parent, FileOwner::from_sudo()).map_err(unwritable(&path))?;
        // Campaigns that end together must not lose each other's entries. Our own folder is locked already.
        let guard = File::open(&parent).map_err(unwritable(&path))?;
        if super::absolute(&parent) != self.folder {
            let _ = flock(&guard, FlockOperation::LockExclusive);
        }
        let mut history = read_history(&self.plan, self.results())?;
        history.record(summary);
        write_json(&path, &history)
    }
}

fn journal_line(run: &CampaignRun) -> String {
    format!("{}\n", serde_json::json!(run))
}

pub(crate) fn read_journal(
    path: &Path,
    plan: &CampaignPlan,
) -> Result<BTreeMap<usize, CampaignRun>, Failure> {
    let bytes =
        fs::read(path).map_err(|error| Failure::usage(format!("{}: {error}", path.display())))?;
    let text = decode(&bytes).unwrap_or_else(|_| String::from_utf8_lossy(&bytes).into_owned());
    let fits = |run: &CampaignRun| {
        let planned = plan.runs.get(run.number.wrapping_sub(1));
        // A merge copies to this path.
        let mut parts = run.folder.iter().flat_map(|it| Path::new(it).components());
        let is_episode = plan.exploration.is_some()
            && run.number <= crate::explore::MAX_EPISODES
            && run.configuration < plan.configurations.len();
        (is_episode || planned.is_some_and(|it| it.configuration == run.configuration))
            && parts.all(|part| matches!(part, Component::Normal(_)))
    };
    let mut runs = BTreeMap::new();
    for (number, line) in (1..).zip(text.split_inclusive('\n')) {
        if let Some(run) = serde_json::from_str(line).ok().filter(fits) {
            runs.insert(run.number, run);
        } else if line.ends_with('\n') && !line.trim().is_empty() {
            return Err(Failure::usage(format!(
                "{}:{number}: this is no run of the campaign; remove the line, and --resume makes the run again",
                path.display()
            )));
        }
    }
    Ok(runs)
}

/// Whether the result is unknown only because a trigger did not fire, a kind of change never succeeded, or a fault was
/// too short to judge a restart during it.
fn is_expected_of_a_search(result: &CheckResult) -> bool {
    let by_f = result.figures.get("by_f").and_then(|it| it.as_object());
    let is_change = |f: &str| [JOIN, REMOVE].contains(&f) || procedure::named(f).is_some();
    match (result.checker.as_str(), by_f) {
        ("stats", Some(by_f)) => {
            let mut never = by_f.iter().filter(|(_, counts)| counts["ok"] == 0);
            !by_f.is_empty() && never.all(|(f, _)| is_change(f) || f == RETRY_UNWIPED)
        }
        (checker, _) => ["faults", "restart-one-restores"].contains(&checker),
    }
}

/// Fills in verdict, signatures and versions from the stored run.
pub fn copy_verdict(stored: &LoadedRun, run: &mut CampaignRun) {
    let Some(file) = &stored.verdict else { return };
    let undecided = file
        .results
        .iter()
        .filter(|result| result.verdict == Verdict::Unknown);
    let names: Vec<_> = undecided
        .clone()
        .map(|result| result.checker.as_str())
        .collect();
    run.verdict = Some(file.verdict);
    run.reason = (file.verdict == Verdict::Unknown).then(|| match undecided.clone().next() {
        Some(only) if names.len() == 1 => format!("{}: {}", only.checker, only.summary),
        Some(first) => format!(
            "{}: {}; also unknown: {}",
            first.checker,
            first.summary,
            names[1..].join(", ")
        ),
        None => "no checker applied".to_owned(),
    });
    if run.episode.is_some() && undecided.clone().all(is_expected_of_a_search) {
        run.reason = None;
    }
    if stored.meta.interrupted {
        // A part of a run can show a failure, but not that there is none.
        run.verdict = run.verdict.filter(|verdict| *verdict == Verdict::Invalid);
        run.reason = Some("the run was interrupted".to_owned());
    }
    run.signatures = signatures::of_run(stored);
    run.warnings = harness_report::model::warning::of_verdict(file);
    run.scenario = scenario_of(stored);
    run.versions = versions_of(stored);
}
