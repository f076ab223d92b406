//! Campaigns: the plan, a record of each run, the signatures of earlier campaigns, and the summary of all three.
//!
//! [`CampaignSummary`] is computed once and stored as `campaign.json`; [`page`] and [`text`] only format it.

pub mod comparison;
pub mod exploration;
pub mod page;
mod summary;
pub mod text;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    path::PathBuf,
    str::FromStr,
};

use harness_core::{order::OrderBy, verdict::Verdict};
use serde::{Deserialize, Serialize};

pub use summary::{
    CampaignSummary, ConfigurationSummary, KnownAs, RunCounts, SignatureGroup, SignatureRate,
};

use self::exploration::Exploration;
use crate::{model::warning::Warning, signature::Signature};

pub const FORMAT_VERSION: u32 = 1;
/// How many campaigns a history keeps.
const HISTORY_CAMPAIGNS: usize = 1000;

/// One combination of the matrix's axes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Configuration {
    /// System, workload, and the options that set it apart from the others.
    pub label: String,
    /// Without a version.
    pub system: String,
    pub simulated: bool,
    /// Options of `run`, as the campaign's file has them.
    pub options: BTreeMap<String, String>,
    /// The options that name files, with absolute paths.
    pub files: BTreeMap<String, String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PlannedRun {
    /// An index of [`CampaignPlan::configurations`].
    pub configuration: usize,
    pub seed: u64,
}

/// Every `of`-th run of a plan, starting with run `number` (from 1).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shard {
    pub number: usize,
    pub of: usize,
}

impl FromStr for Shard {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let numbers = text.split_once('/').map(|(i, n)| (i.parse(), n.parse()));
        match numbers {
            Some((Ok(number), Ok(of @ ..=1000))) if (1..=of).contains(&number) => {
                Ok(Self { number, of })
            }
            _ => Err("write I/N with I from 1 to N and N at most 1000, such as 2/4"),
        }
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.number, self.of)
    }
}

/// Everything that resuming needs; `plan.json`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct CampaignPlan {
    pub format_version: u32,
    /// The name of its folder.
    pub id: String,
    pub name: String,
    pub started_wall_ns: u64,
    pub configurations: Vec<Configuration>,
    /// The runs of all shards, in the order in which they start.
    pub runs: Vec<PlannedRun>,
    pub shard: Option<Shard>,
    /// In a merged campaign, the shards that were not given.
    pub missing_shards: Vec<Shard>,
    pub budget_ms: Option<u64>,
    pub jobs: usize,
    pub fail_on_known: bool,
    pub lab: Option<PathBuf>,
    pub known: Option<PathBuf>,
    pub history: Option<PathBuf>,
    /// Time used until the last orderly end; after a crash, [`CampaignRun::spent_ms`] is newer.
    pub spent_ms: u64,
    pub state: CampaignState,
    /// Set if the runs are episodes, which are chosen as it goes on. `runs` is empty then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exploration: Option<Exploration>,
}

impl CampaignPlan {
    /// The runs of this shard, each with its number among those of all shards.
    pub fn own_runs(&self) -> impl Iterator<Item = (usize, PlannedRun)> {
        let Shard { number, of } = self.shard.unwrap_or(Shard { number: 1, of: 1 });
        let numbered = (1..).zip(self.runs.iter().copied());
        numbered.skip(number.saturating_sub(1)).step_by(of.max(1))
    }

    /// Whether both are parts of one campaign. Labs and paths may differ between machines.
    pub fn has_runs_of(&self, other: &Self) -> bool {
        let [own, others] =
            [self, other].map(|plan| plan.configurations.iter().map(|it| &it.options));
        self.name == other.name && self.runs == other.runs && own.eq(others)
    }
}

/// From best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CampaignState {
    Complete,
    BudgetSpent,
    /// Running, interrupted or killed.
    #[default]
    Unfinished,
}

/// A run that ended by itself; one line of `runs.jsonl`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct CampaignRun {
    /// Its place in [`CampaignPlan::runs`], from 1.
    pub number: usize,
    pub configuration: usize,
    pub seed: String,
    /// `None` if the harness failed, or the cluster could not be formed.
    pub verdict: Option<Verdict>,
    /// The error, or why the verdict is unknown.
    pub reason: Option<String>,
    pub signatures: Vec<Signature>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Warning>,
    pub versions: String,
    /// As `--scenario` names it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scenario: Option<String>,
    /// The `log` patterns of known signatures that were found in its logs.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub logged: BTreeSet<String>,
    /// In an exploration, its changes and faults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub episode: Option<String>,
    pub command: String,
    /// Relative to the results folder.
    pub folder: Option<String>,
    pub started_wall_ns: u64,
    pub duration_ms: u64,
    /// Time that the campaign had used when this run ended.
    pub spent_ms: u64,
}

impl CampaignRun {
    pub fn outcome(&self) -> &'static str {
        self.verdict.map_or("error", Verdict::as_str)
    }

    /// The id of the stored run.
    pub fn id(&self) -> Option<&str> {
        self.folder.as_ref()?.rsplit('/').next()
    }
}

/// The signatures of campaigns, oldest first. It is small, so that CI can carry it from night to night.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SignatureHistory {
    pub format_version: u32,
    pub campaigns: Vec<PastCampaign>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PastCampaign {
    pub id: String,
    pub name: String,
    pub started_wall_ns: u64,
    pub signatures: Vec<PastSignature>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PastSignature {
    pub id: String,
    pub system: String,
    pub words: String,
    pub rate: SignatureRate,
    pub first_seen_wall_ns: u64,
    /// The labels of the configurations that showed it. Older histories lack them.
    #[serde(default)]
    pub configurations: Vec<String>,
}

impl SignatureHistory {
    /// Adds the campaign, or replaces its entry.
    pub fn record(&mut self, summary: &CampaignSummary) {
        let signatures = summary.signatures.iter().map(|group| PastSignature {
            id: group.id.clone(),
            system: group.system.clone(),
            words: group.words.clone(),
            rate: group.rate,
            first_seen_wall_ns: group.first_seen_wall_ns,
            configurations: group.configurations.keys().cloned().collect(),
        });
        self.format_version = FORMAT_VERSION;
        self.campaigns.retain(|past| past.id != summary.id);
        self.campaigns.push(PastCampaign {
            id: summary.id.clone(),
            name: summary.name.clone(),
            started_wall_ns: summary.started_wall_ns,
            signatures: signatures.collect(),
        });
        self.campaigns.order_by_key(|past| past.started_wall_ns);
        let excess = self.campaigns.len().saturating_sub(HISTORY_CAMPAIGNS);
        self.campaigns.drain(..excess);
    }
}
