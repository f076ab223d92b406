//! Arguments of `harness campaign`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum, builder::RangedU64ValueParser};
use harness_core::{campaign::Shard, seed::Seed};
use harness_engine::{campaign::Judgement, pool::MAX_JOBS};

const EXAMPLES: &str = "\
A campaign's file; each option of `harness run` can be an axis:
  budget: { time: 1h }
  seeds: 5
  matrix:
    - suite: [bookworm, trixie]
      nemesis: [partition, kill]

Examples:
  harness campaign nightly.yaml --dry-run
  harness campaign nightly.yaml --fail-on new
  harness campaign --resume latest
  harness campaign nightly.yaml --shard 1/2 --results one
  harness campaign merge one two";

#[derive(Args, Debug)]
#[command(
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true,
    after_help = EXAMPLES
)]
pub struct CampaignArgs {
    #[command(subcommand)]
    pub command: Option<CampaignCommand>,
    /// The campaign, in YAML
    #[arg(value_name = "FILE", required_unless_present = "resume")]
    pub file: Option<PathBuf>,
    /// Continue a campaign with its stored plan: its folder, its id or "latest"
    #[arg(long, value_name = "CAMPAIGN", conflicts_with_all = ["file", "shard", "first_seed", "max_runs", "dry_run"])]
    pub resume: Option<PathBuf>,
    /// Runs at once, each in its own lab [default: as many as the measured load allows, from 1 to 12 per processor]
    #[arg(long, short, value_name = "N", value_parser = RangedU64ValueParser::<usize>::new().range(1..=MAX_JOBS as u64))]
    pub jobs: Option<usize>,
    /// Make only the I-th of N equal parts of the runs
    #[arg(long, value_name = "I/N")]
    pub shard: Option<Shard>,
    /// Time budget of each shard, instead of the file's; it includes the time before --resume
    #[arg(long, value_name = "TIME")]
    pub budget: Option<String>,
    /// Number of runs of all shards together, instead of the file's budget
    #[arg(long, value_name = "N", value_parser = RangedU64ValueParser::<usize>::new().range(1..))]
    pub max_runs: Option<usize>,
    /// Where `seeds: N` starts to count [default: 1]
    #[arg(long, value_name = "SEED")]
    pub first_seed: Option<Seed>,
    /// A lab.yaml that each of the labs is made from [default: the built-in containers]
    #[arg(long, env = "HARNESS_LAB", value_name = "FILE")]
    pub lab: Option<PathBuf>,
    /// Validate every configuration, print the runs in their order, and exit
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub consent: super::consent::ConsentArgs,
    #[command(flatten)]
    pub output: CampaignOutput,
}

#[derive(Subcommand, Debug)]
pub enum CampaignCommand {
    /// Join shards, with their runs, into one campaign
    Merge {
        /// Folders of the shards' campaigns, or their results folders
        #[arg(required = true, value_name = "SHARD")]
        shards: Vec<PathBuf>,
        #[command(flatten)]
        output: CampaignOutput,
    },
    /// Group a campaign's stored runs again, and write its page
    Report {
        /// Its folder, its id or "latest"
        #[arg(default_value = "latest", value_name = "CAMPAIGN")]
        campaign: PathBuf,
        #[command(flatten)]
        output: CampaignOutput,
    },
    /// Copy a campaign, its runs and its findings without secrets, for CI to publish
    Export(CampaignExportArgs),
}

#[derive(Args, Debug)]
pub struct CampaignExportArgs {
    /// Its folder, its id or "latest"
    #[arg(default_value = "latest", value_name = "CAMPAIGN")]
    pub campaign: PathBuf,
    /// A new or empty folder for the page, the summary, the findings and results.tar.gz
    #[arg(long, short, value_name = "DIR")]
    pub output: PathBuf,
    /// Commands name this checkout in place of its build on this machine
    #[arg(long, default_value = ".", value_name = "DIR")]
    pub source: String,
    /// Also remove this text, for secrets that are not recognized; can be repeated
    #[arg(long, value_name = "TEXT")]
    pub redact: Vec<String>,
    /// Also pack the nodes' data folders and cores, which hold keys and are not redacted
    #[arg(long)]
    pub with_node_files: bool,
    #[command(flatten)]
    pub results: super::ResultsFolder,
}

#[derive(Args, Debug)]
pub struct CampaignOutput {
    /// File of known signatures, instead of the campaign's
    #[arg(long, value_name = "FILE")]
    pub known: Option<PathBuf>,
    /// Which signatures give exit code 1 [default: any, or as the campaign was started]
    #[arg(long, value_name = "WHICH")]
    pub fail_on: Option<FailOn>,
    /// Signatures of earlier campaigns; this one is added [default: campaigns/history.json in the results]
    #[arg(long, value_name = "FILE")]
    pub history: Option<PathBuf>,
    #[command(flatten)]
    pub results: super::ResultsFolder,
    /// Also print annotations for GitHub Actions
    #[arg(long, conflicts_with = "json")]
    pub annotations: bool,
    /// Print results as JSON
    #[arg(long)]
    pub json: bool,
}

impl CampaignOutput {
    pub fn judgement(&self) -> Judgement {
        Judgement {
            known: self.known.clone(),
            fail_on_known: self.fail_on.map(|which| which == FailOn::Any),
            history: self.history.clone(),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum FailOn {
    Any,
    New,
}
