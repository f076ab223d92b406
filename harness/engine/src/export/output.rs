//! Redacts the output of a campaign while it runs, for the log of a CI job.

use std::path::{Path, PathBuf};

use harness_core::campaign::CampaignPlan;
use harness_run::store::LATEST;

use super::paths::PublishedPaths;
use crate::{
    explore,
    failure::Failure,
    options::file::CONFIG_FILE,
    secrets::{ConfigurationFiles, Secrets},
    stored_campaign::{self, PLAN},
};

/// Learns secrets from the runs in a results folder as they appear. A run stores what it captured before its
/// campaign prints anything about it.
pub struct OutputFilter {
    results: PathBuf,
    source: String,
    files: ConfigurationFiles,
    secrets: Secrets,
    paths: PublishedPaths,
}

impl OutputFilter {
    /// `system` is a name or a file, for the output before the first run. `source` is the folder by which commands
    /// are to name the checkout.
    pub fn new(results: &Path, system: Option<&str>, source: &str) -> Result<Self, Failure> {
        let mut files = ConfigurationFiles::default();
        files.add_file(CONFIG_FILE, Path::new(CONFIG_FILE));
        if let Some(system) = system {
            files.add_system(system);
        }
        Ok(Self {
            results: results.to_owned(),
            source: source.to_owned(),
            secrets: files.secrets()?,
            paths: PublishedPaths::new(results, None, source),
            files,
        })
    }

    fn learn(&mut self) -> Result<(), Failure> {
        let known = self.files.count();
        self.files.add_results(&self.results);
        if let Ok(campaign) = stored_campaign::find(Path::new(LATEST), &self.results) {
            self.files.add_tries(&campaign);
            let plan: CampaignPlan =
                stored_campaign::read_json(&campaign.join(PLAN), "restore the file")?;
            self.files.add_plan(&plan);
            self.paths = PublishedPaths::new(&self.results, Some(&plan), &self.source);
        }
        if self.files.count() > known {
            self.secrets = self.files.secrets()?;
        }
        Ok(())
    }

    /// Give it whole messages: a key of several lines is recognized by its first.
    pub fn redact(&mut self, output: &[u8]) -> Result<String, Failure> {
        self.learn()?;
        let text = self.paths.in_text(&String::from_utf8_lossy(output));
        Ok(self.secrets.redact_string(&text, true))
    }

    /// As [`Self::redact`], but JSON stays well formed.
    pub fn redact_json(&mut self, json: &[u8]) -> Result<Vec<u8>, Failure> {
        self.learn()?;
        let clean = self.secrets.redact_file(Path::new(explore::STATE), json);
        Ok(clean.unwrap_or_default().into_owned())
    }
}
