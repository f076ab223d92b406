//! What is made from a campaign's record: its summaries, its page, and its entry in the history of signatures.

use std::{
    collections::BTreeMap,
    fs::File,
    path::{Path, PathBuf},
};

use harness_core::{
    campaign::{CampaignPlan, CampaignRun},
    signature::Signature,
};
use harness_report::campaign::{CampaignSummary, KnownAs, SignatureHistory, page, text};
use harness_run::files::{self, FileOwner};
use rustix::fs::{FlockOperation, flock};
use serde::Deserialize;

use super::{CAMPAIGNS, HISTORY, StoredCampaign, read_json, write_json};
use crate::{
    failure::{Failure, unwritable},
    paths::{self, absolute},
    results::{self, PAGE},
    secrets::{ConfigurationFiles, Secrets},
};

/// What the page shows of `survey.json`.
#[derive(Deserialize)]
struct SurveyedSteps {
    situations: Vec<SurveyedSituation>,
}

#[derive(Deserialize)]
struct SurveyedSituation {
    tried: Option<StoppedStep>,
}

#[derive(Deserialize)]
struct StoppedStep {
    signatures: Vec<String>,
    why: Option<String>,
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

impl StoredCampaign {
    /// Writes `campaign.json`, `summary.md` and the page.
    pub fn write_reports(&self) -> Result<CampaignSummary, Failure> {
        self.write_reports_with(&results::flag(self.results()))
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
        self.write(PAGE, &self.page(&summary, &report_of, results_flag)?)?;
        Ok(summary)
    }

    pub(crate) fn page(
        &self,
        summary: &CampaignSummary,
        report_of: &dyn Fn(&CampaignRun) -> Option<String>,
        results_flag: &str,
    ) -> Result<String, Failure> {
        page::render_with_steps(summary, report_of, results_flag, &self.failed_steps())
            .map_err(|error| Failure::because("the page cannot be made", &error))
    }

    /// Where the survey's situations have stopped, by the ids of their signatures. Empty without a readable survey.
    fn failed_steps(&self) -> BTreeMap<String, String> {
        let survey = read_json::<SurveyedSteps>(&self.folder.join(paths::SURVEY_REPORT), "");
        let situations = survey.into_iter().flat_map(|survey| survey.situations);
        let mut steps = BTreeMap::new();
        for tried in situations.filter_map(|situation| situation.tried) {
            if let Some(why) = tried.why {
                steps.extend(tried.signatures.into_iter().map(|id| (id, why.clone())));
            }
        }
        steps
    }

    /// The secrets of the options, and of the runs that a summary quotes.
    fn secrets(&self, summary: &CampaignSummary) -> Result<Secrets, Failure> {
        let mut files = ConfigurationFiles::default();
        files.add_plan(&self.plan);
        files.add_tries(&self.folder);
        for index in 0..self.plan.configurations.len() {
            let runs = self.runs.values().filter(|run| run.configuration == index);
            for (nth, run) in runs.enumerate() {
                // The runs of a configuration have the same options, so its first run stands for all of them.
                if let Some(folder) = &run.folder
                    && (nth == 0 || is_quoted(run, summary))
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
        // Secrets are looked for in the text as it was before it was escaped for a workflow command.
        let redact = |line: &String| {
            let plain = line.replace("%0A", "\n").replace("%25", "%");
            match secrets.redact_string(&plain, false) {
                clean if clean == plain => line.clone(),
                clean => clean.replace('%', "%25").replace('\n', "%0A"),
            }
        };
        Ok(text::annotations(summary).iter().map(redact).collect())
    }

    /// Does nothing for a shard, or for a campaign without a judged run.
    pub fn add_to_history(&self, summary: &CampaignSummary) -> Result<(), Failure> {
        if self.plan.shard.is_some() || summary.counts.judged() == 0 {
            return Ok(());
        }
        let path = history_path(&self.plan, self.results());
        let parent = path.with_file_name("");
        files::make_folder(&parent, FileOwner::from_sudo()).map_err(unwritable(&path))?;
        // Campaigns that end together must not lose each other's entries. Our own folder is locked already.
        let guard = File::open(&parent).map_err(unwritable(&path))?;
        if absolute(&parent) != self.folder {
            let _ = flock(&guard, FlockOperation::LockExclusive);
        }
        let mut history = read_history(&self.plan, self.results())?;
        history.record(summary);
        write_json(&path, &history)
    }
}

/// Whether the summary shows text of this run: its command as the example of a signature, or its reason.
fn is_quoted(run: &CampaignRun, summary: &CampaignSummary) -> bool {
    let mut groups = summary.signatures.iter();
    run.reason.is_some() || groups.any(|group| group.example.as_deref() == run.id())
}
