//! Collects the small files from which secrets are learnt, and the secrets of the product's answers, for a run or for all
//! runs of a campaign.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use harness_core::campaign::CampaignPlan;
use harness_run::{
    collect::CAPTURED,
    files,
    map::Mapped,
    scenario,
    store::{RunFolder, RunStore},
};
use harness_workloads::{
    api,
    systems::from_file::{self, STORED},
    workload::membership::data,
};
use serde_json::{Value, json};

use super::{HISTORY, Secrets, answers};
use crate::{
    failure::Failure,
    paths::{CAMPAIGN_PLAN, EXPLORATION_TRIES},
};

const META: &str = "meta.json";
const SYSTEM: &str = "system.yaml";
/// The folder of a system's `files` in a run.
const SYSTEM_FILES: &str = "system";

#[derive(Default)]
pub struct ConfigurationFiles {
    /// Each is named as in a run's folder. Most runs of a campaign have equal ones, which are kept once.
    files: BTreeSet<(PathBuf, Vec<u8>)>,
    /// Path and length of what was read, so that following a campaign does not read it again.
    read: BTreeSet<(PathBuf, u64)>,
    /// The secrets of the product's answers.
    answered: BTreeSet<String>,
    /// The runs of the workload `api`, each with the bytes of its history that were read.
    api_runs: BTreeMap<PathBuf, usize>,
}

/// The runs in a results folder; none if it cannot be read.
fn runs_in(results: &Path) -> Vec<RunFolder> {
    RunStore::new(results, None).folders().unwrap_or_default()
}

/// The runs that replayed the findings of an exploration.
pub fn tries_of(campaign: &Path) -> Vec<RunFolder> {
    runs_in(&campaign.join(EXPLORATION_TRIES))
}

/// Whether the run with this `meta.json` has the workload `api`. Other histories have no answers, and may have gigabytes.
fn has_api_calls(meta: &Value) -> bool {
    let workloads = [&meta["workload"], &meta["settings"][data::OPTION]["value"]];
    workloads.iter().any(|name| **name == api::DESCRIPTOR.name)
}

impl ConfigurationFiles {
    pub fn of_run(run: &Path) -> Self {
        let mut files = Self::default();
        files.add_run(run);
        files
    }

    pub fn iter(&self) -> impl Iterator<Item = (&Path, &[u8])> {
        let files = self.files.iter();
        files.map(|(name, bytes)| (name.as_path(), &bytes[..]))
    }

    pub fn secrets(&self) -> Result<Secrets, Failure> {
        self.secrets_with(&[])
    }

    /// The secrets, with further texts that are to be removed.
    pub fn secrets_with(&self, further: &[String]) -> Result<Secrets, Failure> {
        let files: Vec<_> = self.iter().collect();
        Secrets::find_with_answered(&files, &self.answered, further)
    }

    /// Grows whenever a file may have new secrets.
    pub fn count(&self) -> usize {
        self.files.len() + self.answered.len()
    }

    /// `None` also if it was read before. Opening a pipe would wait for a writer.
    fn read_new(&mut self, path: &Path) -> Option<Vec<u8>> {
        let file = path.metadata().ok().filter(fs::Metadata::is_file)?;
        if !self.read.insert((path.to_owned(), file.len())) {
            return None;
        }
        fs::read(path).ok()
    }

    /// Adds the file at `path`, if there is one, as `name`.
    pub fn add_file(&mut self, name: impl Into<PathBuf>, path: &Path) {
        if let Some(bytes) = self.read_new(path) {
            self.files.insert((name.into(), bytes));
        }
    }

    fn add_json(&mut self, name: &str, value: &Value) {
        self.files
            .insert((name.into(), value.to_string().into_bytes()));
    }

    pub fn add_run(&mut self, run: &Path) {
        // The rest of it differs in each run, and has no further secret.
        if let Some(bytes) = self.read_new(&run.join(META))
            && let Ok(meta) = serde_json::from_slice::<Value>(&bytes)
        {
            let part = json!({"config": meta["config"], "set": meta["settings"]["set"]["value"]});
            self.add_json(META, &part);
            if has_api_calls(&meta) {
                self.api_runs.entry(run.to_owned()).or_default();
            }
        }
        self.add_answers(run);
        for name in [SYSTEM, scenario::COPY, CAPTURED] {
            self.add_file(name, &run.join(name));
        }
        for (name, _) in files::tree(&run.join(SYSTEM_FILES)).unwrap_or_default() {
            let name = Path::new(SYSTEM_FILES).join(name);
            self.add_file(&name, &run.join(&name));
        }
    }

    /// Reads the lines that the run's history has gained. A run in progress may have written only a part of the last line.
    fn add_answers(&mut self, run: &Path) {
        if let Some(read_bytes) = self.api_runs.get_mut(run)
            && let Ok(history) = Mapped::open(&run.join(HISTORY))
            && let Some(unread) = history.get(*read_bytes..)
        {
            self.answered.extend(answers::in_history(unread));
            let last_line_end = unread.iter().rposition(|byte| *byte == b'\n');
            *read_bytes += last_line_end.unwrap_or_default();
        }
    }

    pub fn add_results(&mut self, results: &Path) {
        for run in runs_in(results) {
            self.add_run(run.folder());
        }
    }

    pub fn add_tries(&mut self, campaign: &Path) {
        self.add_results(&campaign.join(EXPLORATION_TRIES));
    }

    /// Adds a system by its name or the path of its file, for the time before any run has a copy.
    pub fn add_system(&mut self, system: &str) {
        if !from_file::is_path(system) {
            return self.add_json(META, &json!({"config": {STORED: {"name": system}}}));
        }
        self.add_file(SYSTEM, Path::new(system));
        if let Ok(loaded) = from_file::load(system) {
            for (name, text) in &loaded.definition.files {
                let name = Path::new(SYSTEM_FILES).join(name);
                self.files.insert((name, text.clone().into_bytes()));
            }
        }
    }

    pub fn add_plan(&mut self, plan: &CampaignPlan) {
        for configuration in &plan.configurations {
            self.add_json(CAMPAIGN_PLAN, &json!(configuration.options));
            let file = configuration.files.get("system");
            self.add_system(file.unwrap_or(&configuration.system));
        }
    }
}
