//! The plan of a campaign and the records of its runs, as `plan.json` and `runs.jsonl` store them.
//!
//! The engine makes and executes a plan, and the report summarises it.

pub mod comparison;
pub mod exploration;
pub mod lines;
mod run;
mod wording;

use std::{collections::BTreeMap, fmt, path::PathBuf, str::FromStr};

use serde::{Deserialize, Serialize};

use self::exploration::Exploration;
pub use self::run::{CampaignRun, RunCounts, SignatureRate};

pub const FORMAT_VERSION: u32 = 1;
/// The error of `Shard::from_str` repeats this number.
const MAX_SHARDS: usize = 1000;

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
            Some((Ok(number), Ok(of @ ..=MAX_SHARDS))) if (1..=of).contains(&number) => {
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
