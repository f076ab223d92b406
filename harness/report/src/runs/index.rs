//! The index of a results folder: all runs and campaigns in one page.
//!
//! The rows are embedded as JSON, and the script draws only the first page of those that match. So the time
//! to open it hardly depends on the number of runs.

use std::collections::{BTreeMap, BTreeSet};

use askama::Template;
use harness_core::{
    fault::FaultRecord,
    meta::{Meta, record::RecordedConfig},
    verdict::{Verdict, VerdictFile},
};
use serde::{Deserialize, Serialize};

use crate::{
    RenderError,
    campaign::CampaignSummary,
    model::headline::system_line,
    number,
    signature::{Signature, signatures},
    text,
};

/// Near the start of every index, to distinguish it from another `index.html`.
pub const MARKER: &str = r#"<meta name="generator" content="harness index">"#;
const JS: &str = include_str!("../../assets/index.js");
const FINDING_CHARS: usize = 200;

/// One run in the index and in `harness list`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct IndexedRun {
    pub id: String,
    /// `<system-workload-nemesis>`.
    pub name: String,
    /// Relative to the results folder.
    pub folder: String,
    pub verdict: Option<Verdict>,
    pub running: bool,
    /// The verdict covers only a part of the plan.
    #[serde(default)]
    pub interrupted: bool,
    /// The current phase of a running run.
    pub phase: Option<String>,
    pub has_report: bool,
    pub remarks: Vec<String>,
    /// Seconds since 1970.
    pub started_s: Option<u64>,
    /// Of all phases that ended. This and the following are `None` without a readable `meta.json`.
    pub duration_s: Option<u64>,
    pub system: Option<String>,
    pub workload: Option<String>,
    pub nemesis: Option<String>,
    pub suite: Option<String>,
    pub seed: Option<String>,
    pub simulated: Option<bool>,
    /// The first signature's words, or why the verdict is unknown.
    pub finding: Option<String>,
    pub signatures: Vec<Signature>,
    /// The system with its version.
    #[serde(default)]
    pub release: Option<String>,
    /// With its variant.
    #[serde(default)]
    pub scenario: Option<String>,
    /// The titles of the known defects among its signatures, by id. Set by the caller.
    #[serde(default)]
    pub known: BTreeMap<String, String>,
}

impl IndexedRun {
    /// Fills in what the run's files say.
    pub fn describe(&mut self, meta: &Meta, verdict: Option<&VerdictFile>, faults: &[FaultRecord]) {
        let start_ns = meta.phases.first().map(|phase| phase.start_ns);
        let end_ns = meta.phases.iter().filter_map(|phase| phase.end_ns).max();
        self.started_s = Some(meta.started_wall_ns / number::NS_PER_S);
        self.duration_s = start_ns
            .zip(end_ns)
            .map(|(start, end)| end.abs_diff(start) / number::NS_PER_S);
        self.phase = meta
            .phases
            .last()
            .filter(|_| self.running)
            .map(|phase| phase.name.clone());
        self.system = Some(meta.system.clone());
        self.release = Some(system_line(meta));
        let scenario = RecordedConfig::of(meta).scenario;
        let file = scenario
            .as_ref()
            .and_then(|tried| tried.name.rsplit('/').next());
        self.scenario = file.map(|name| text::clip(name, FINDING_CHARS));
        self.workload = Some(meta.workload.clone());
        self.nemesis = Some(meta.nemesis.join(", "));
        self.suite = Some(meta.suite.clone());
        self.seed = Some(number::seed(meta.seed));
        self.interrupted = meta.interrupted;
        self.simulated = Some(meta.simulated);
        self.signatures =
            verdict.map_or_else(Vec::new, |verdict| signatures(meta, verdict, faults));
        let mut results = verdict.iter().flat_map(|verdict| &verdict.results);
        let unknown = results.find(|result| result.verdict == Verdict::Unknown);
        self.finding = self
            .signatures
            .first()
            .map(|signature| signature.words.clone())
            .or_else(|| meta.harness_failures.first().cloned())
            .or_else(|| unknown.map(|result| format!("{}: {}", result.checker, result.summary)))
            .map(|finding| text::clip(&finding, FINDING_CHARS));
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct IndexedCampaign {
    pub name: String,
    /// Relative to the results folder.
    pub page: String,
    /// Seconds since 1970.
    pub started_s: u64,
    pub verdict: Verdict,
    pub headline: String,
    pub totals: String,
    pub systems: BTreeSet<String>,
    /// Ids.
    pub signatures: Vec<String>,
}

impl IndexedCampaign {
    pub fn new(summary: &CampaignSummary, folder: &str) -> Self {
        let shortfall = summary.shortfall().map(|why| format!(" · {why}"));
        Self {
            name: summary.title(),
            page: format!("{folder}/report.html"),
            started_s: summary.started_wall_ns / number::NS_PER_S,
            verdict: summary.verdict,
            headline: summary.headline(),
            totals: summary.totals() + &shortfall.unwrap_or_default(),
            systems: summary
                .configurations
                .iter()
                .map(|one| one.system.clone())
                .collect(),
            signatures: summary
                .signatures
                .iter()
                .map(|one| one.id.clone())
                .collect(),
        }
    }
}

/// Both lists are ordered newest first.
#[derive(Clone, Debug, Default, Serialize)]
pub struct ResultsIndex {
    pub runs: Vec<IndexedRun>,
    pub campaigns: Vec<IndexedCampaign>,
}

#[derive(Template)]
#[template(path = "index.html")]
struct IndexPage {
    marker: &'static str,
    policy: String,
    css: &'static str,
    js: &'static str,
    data: String,
    live: bool,
}

impl ResultsIndex {
    /// A `live` page asks its own server for `index.json` again and again; any other loads nothing.
    pub fn page(&self, live: bool) -> Result<String, RenderError> {
        let connect = if live { "; connect-src 'self'" } else { "" };
        let page = IndexPage {
            marker: MARKER,
            policy: super::policy(Some(JS)) + connect,
            css: super::CSS,
            js: JS,
            // No text of a run can end the script element.
            data: serde_json::to_string(self)?.replace('<', "\\u003c"),
            live,
        };
        Ok(page.render()?)
    }
}
