//! Arguments of `harness explore`.

use std::path::PathBuf;

use clap::{Args, Command, ValueEnum, builder::RangedU64ValueParser};
use harness_core::{campaign::Shard, seed::Seed};
use harness_engine::{explore::MAX_EPISODES, options::default_system, pool::MAX_JOBS};

use super::{
    LabFlags, SharedFlag,
    campaign::CampaignOutput,
    consent::ConsentArgs,
    flags::SystemOptions,
    headings::{Heading, with_headings, with_texts},
    shared::ChecksFlag,
};

const ABOUT: &str = "\
Search for defects; it chooses the changes, faults and moments

An exploration begins with the survey. It then makes many short runs, each in a lab of its own, and varies those that \
reached something new. It replays and shrinks each new failure, and writes it as a scenario. --workload, --nemesis and \
--only narrow the search.";

const HEADINGS: [Heading; 7] = [
    (
        "What to search",
        &[
            "system",
            "checks",
            "api_file",
            "workload",
            "rate",
            "nemesis",
            "only",
            "fail_by",
            "upgrade_to",
            "change_timeout",
            "kinds",
        ],
    ),
    (
        "How to search",
        &[
            "budget",
            "max_episodes",
            "stop_at_first",
            "no_shrink",
            "strategy",
            "seed",
            "kept",
            "shard",
        ],
    ),
    (
        "Testing a change",
        &["source", "base", "base_image", "overtime", "bisect"],
    ),
    (
        "Labs",
        &["jobs", "nodes", "lab", "provider", "suite", "with_file"],
    ),
    (
        "Checking",
        &["model", "checker_options", "known", "fail_on", "history"],
    ),
    ("Resuming", &["resume", "yes", "untrusted"]),
    ("Output", &["dry_run", "json", "annotations", "results"]),
];

const TEXTS: [(&str, &str); 6] = [
    ("nodes", "Number of nodes in each built-in lab [default: 5]"),
    (
        "lab",
        "A lab.yaml that each of the labs is made from [default: the built-in containers]",
    ),
    (
        "known",
        "File of known signatures, which are not shrunk [default: those that come with the harness]",
    ),
    (
        "fail_on",
        "Which signatures give exit code 1 [default: any, or as the search was started]",
    ),
    (
        "history",
        "Signatures of earlier searches and campaigns; this one's are added [default: campaigns/history.json in the results]",
    ),
    ("results", "Folder in whose campaigns/ the search is stored"),
];

const EXAMPLES: &str = "\
Examples:
  harness explore --system microcluster --budget 30m
  harness explore --system microcluster --source . --base main --budget 10m
  harness explore --system incus --only remove --nemesis kill:leader,partition
  harness explore --system dqlite@app --with-file my-build/ --stop-at-first
  harness explore --system ./mydb.yaml --kept kept.json --fail-on new
  harness explore --system etcd --workload stream --set snapshot-count=50
  harness explore --resume latest --budget 1h
  harness explore --system incus --shard 1/2 --results one

Faults and their targets: harness faults [NAME]";

/// Lays out the help of `explore`.
pub fn help(explore: Command) -> Command {
    with_headings(with_texts(explore, &TEXTS), &HEADINGS).long_about(ABOUT)
}

#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct ExploreArgs {
    #[arg(of_run_with_env(), default_value = default_system())]
    pub system: String,
    /// Time budget of each shard, without builds and images; it includes the time before --resume [default: 30m]
    #[arg(long, value_name = "TIME")]
    pub budget: Option<String>,
    /// Continue a search: its folder, its id or "latest"
    #[arg(long, value_name = "SEARCH", conflicts_with_all = ["strategy", "workload", "rate", "nemesis", "faults", "only", "checks", "api_file", "fail_by", "upgrade_to", "change_timeout", "model", "checker_options", "kept", "no_shrink", "kinds", "stop_at_first", "seed", "max_episodes", "shard", "dry_run", "base", "base_image"])]
    pub resume: Option<PathBuf>,
    /// Try each failure on this commit of --source too; only one that the change introduced gives exit code 1
    #[arg(long, value_name = "REF")]
    pub base: Option<String>,
    /// Compare with this image in place of a commit; the change is the image of --image or of the system's file
    #[arg(long, value_name = "IMAGE", conflicts_with = "base")]
    pub base_image: Option<String>,
    /// With --base: how long tries may go on past the budget to decide a failure [default: half of the budget]
    #[arg(long, value_name = "TIME")]
    pub overtime: Option<String>,
    /// For `git bisect run`: exit with 125, which skips the commit, if --source does not build or the result is unknown
    #[arg(long)]
    pub bisect: bool,
    /// How the runs are chosen
    #[arg(long, value_enum, default_value_t = StrategyChoice::Guided, value_name = "HOW")]
    pub strategy: StrategyChoice,
    /// Search only with this workload [default: all that the system offers]
    #[arg(of_run())]
    pub workload: Option<String>,
    /// Operations per second in lanes and plays [default: drawn for each run]
    #[arg(of_run(), value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub rate: Option<u32>,
    /// The faults to use, the most wanted first, as in harness run but without triggers. A fault with a target, such
    /// as kill:leader, goes only there [default: kill, partition, pause, stop, stall-io, lose-writes and power-cut,
    /// where offered]
    #[arg(of_run(), value_delimiter = ',', conflicts_with = "faults")]
    pub nemesis: Vec<String>,
    /// Now --nemesis
    #[arg(long, older(), value_delimiter = ',', value_name = "LIST")]
    pub faults: Vec<String>,
    /// Search only around this change: join, failed-join, remove, a procedure such as recover, or a check [default:
    /// all that the system offers]
    #[arg(of_run())]
    pub only: Option<String>,
    /// With --only failed-join: how the joins fail, such as name-clash [default: in each of the system's ways]
    #[arg(of_run(), requires = "only")]
    pub fail_by: Option<String>,
    /// The suite, version or own build that --only upgrade installs
    #[arg(of_run(), requires = "only", value_name = "RELEASE")]
    pub upgrade_to: Option<String>,
    /// Deadline of each join, remove and procedure [default: 75s; 60s on virtual machines]
    #[arg(of_run())]
    pub change_timeout: Option<String>,
    #[arg(of_run())]
    pub model: Option<String>,
    #[arg(of_run())]
    pub checker_options: Option<String>,
    /// Start from what earlier searches have stored in this file, and write it at the end
    #[arg(long, value_name = "FILE")]
    pub kept: Option<PathBuf>,
    /// Kinds of runs [default: the survey, and then the others; no survey with --nemesis; episodes with --only]
    #[arg(long, value_enum, value_delimiter = ',', value_name = "LIST")]
    pub kinds: Vec<KindChoice>,
    /// End at the first new failure; --resume shrinks it and searches for the next
    #[arg(long)]
    pub stop_at_first: bool,
    /// Do not replay and shrink new failures
    #[arg(long)]
    pub no_shrink: bool,
    /// Random seed of the search, such as 7 or 0x5eed42 [default: random]
    #[arg(of_run())]
    pub seed: Option<Seed>,
    /// Number of runs of all shards together, if the budget lasts
    #[arg(long, value_name = "N", value_parser = RangedU64ValueParser::<usize>::new().range(1..=MAX_EPISODES as u64))]
    pub max_episodes: Option<usize>,
    /// Runs at once, each in its own lab [default: as many as the measured load allows, from 1 to 12 per processor]
    #[arg(long, short, value_name = "N", value_parser = RangedU64ValueParser::<usize>::new().range(1..=MAX_JOBS as u64))]
    pub jobs: Option<usize>,
    /// Be the I-th of N searches that `harness campaign merge` joins
    #[arg(long, value_name = "I/N")]
    pub shard: Option<Shard>,
    /// Print the options, the faults and the first runs, and exit
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub checks: ChecksFlag,
    #[command(flatten)]
    pub choice: LabFlags,
    #[command(flatten)]
    pub consent: ConsentArgs,
    #[command(flatten)]
    pub output: CampaignOutput,
    #[command(flatten)]
    pub system_options: SystemOptions,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum StrategyChoice {
    /// Vary the runs that reached something new
    Guided,
    /// Draw each anew, without feedback
    Random,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum KindChoice {
    /// The situations of all checks
    Survey,
    /// Joins and removals, with faults at chosen points
    Episodes,
    /// Ordered cuts, crashes, stalls and single writes
    Plays,
    /// Faults on a schedule, beside each data workload
    Lanes,
}
