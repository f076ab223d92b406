//! Arguments of `harness sweep`.

use std::path::PathBuf;

use clap::{Args, Command};
use harness_engine::options::default_restorable_system;
use harness_nemesis::{fault::AtFunction, faults::FAULTS};

use super::{
    ChangeFlags, LabFlags, ResultsFolder, SharedFlag,
    flags::{SystemOptions, procedures_help},
    headings::{Heading, with_headings, with_texts},
};

const ABOUT: &str = "\
Inject a fault at every crash point of one change

A sweep traces the change to find the functions that one node enters. For each of them, it restores a fresh cluster, \
makes the change, and injects the fault there. It then reports what the change left behind, and which repair was enough.";

const HEADINGS: [Heading; 6] = [
    (
        "The change",
        &[
            "system",
            "only",
            "checks",
            "api_file",
            "fail_by",
            "upgrade_to",
            "initial",
            "change_timeout",
            "workload",
            "rate",
        ],
    ),
    (
        "The fault and its points",
        &["nemesis", "interval", "at", "pattern", "points", "first"],
    ),
    (
        "After each point",
        &["settle_limit", "sample_interval", "no_repairs"],
    ),
    (
        "Lab",
        &[
            "jobs",
            "nodes",
            "lab",
            "provider",
            "suite",
            "with_file",
            "source",
        ],
    ),
    ("Resuming", &["resume", "yes", "untrusted"]),
    ("Output", &["dry_run", "minimal", "json", "results"]),
];

const TEXTS: [(&str, &str); 2] = [
    (
        "nodes",
        "Number of nodes in the built-in lab; each cluster takes its members and a joiner [default: as running, else 5]",
    ),
    ("results", "Folder in whose sweeps/ the sweep is stored"),
];

const EXAMPLES: &str = "\
Examples:
  harness sweep --system lxd --only join --nemesis kill:leader --dry-run
  harness sweep --system dqlite --only remove --nemesis partition
  harness sweep --system dqlite --only form --at files
  harness sweep --resume latest";

/// Lays out the help of `sweep`.
pub fn help(sweep: Command) -> Command {
    let usable = FAULTS.all().iter();
    let usable = usable.filter(|fault| !matches!(fault.at_function, AtFunction::Refused(_)));
    let faults = Vec::from_iter(usable.map(|fault| fault.name)).join(", ");
    let lists = format!(
        "Faults that can be injected at a crash point (harness faults NAME has their options):\n  {faults}\n\n\
         Procedures, for --only:\n{}",
        procedures_help()
    );
    with_headings(with_texts(sweep, &TEXTS), &HEADINGS)
        .long_about(ABOUT)
        .after_long_help(format!("{lists}\n{EXAMPLES}"))
}

#[derive(Args, Debug)]
#[command(after_help = EXAMPLES, mut_arg("only", |flag| flag.required_unless_present_any(["op", "resume"])))]
pub struct SweepArgs {
    #[arg(of_run_with_env(), default_value = default_restorable_system())]
    pub system: String,
    #[command(flatten)]
    pub change: ChangeFlags,
    /// The workload whose data judges a restart or a procedure of the product's own [default: set]
    #[arg(of_run())]
    pub workload: Option<String>,
    /// Operations per second of that workload, which goes on during a procedure [default: 100 for a procedure of a system's file]
    #[arg(of_run(), value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub rate: Option<u32>,
    /// The fault at each point, with its options, as in harness run. The target is the node whose points are swept:
    /// subject (the node that the change is about), leader, follower, issuer (of a join's token), or a node's name.
    /// FAULT/process=NAME sweeps that process [default: kill:subject; lose-writes:subject with --at files]
    #[arg(of_run(), value_name = "FAULT[:TARGET]", conflicts_with_all = ["fault", "victim"])]
    pub nemesis: Option<String>,
    /// How long the fault stays on, unless the change ends sooner [default: 20s]
    #[arg(of_run(), conflicts_with = "fault_on")]
    pub interval: Option<String>,
    /// The crash points: functions, or files for each distinct file operation and the acknowledgement [default: functions]
    #[arg(long, value_name = "WHAT")]
    pub at: Option<String>,
    /// Only points whose names match [default: the system's clustering functions]
    #[arg(long = "match", value_name = "REGEX", conflicts_with = "points")]
    pub pattern: Option<String>,
    /// Read the points' names from this file, one per line, instead of tracing
    #[arg(long, value_name = "FILE")]
    pub points: Option<PathBuf>,
    /// Only the first N points of the trace
    #[arg(long, value_name = "N", value_parser = clap::builder::RangedU64ValueParser::<usize>::new().range(1..))]
    pub first: Option<usize>,
    /// Points at once, each on its own nodes; without --nodes or --lab, the built-in lab gets those [default: as many as fit in the lab]
    #[arg(long, short, value_name = "N", conflicts_with = "parallel")]
    pub jobs: Option<usize>,
    /// Maximum wait for the membership sources to be stable for two heartbeats
    #[arg(long, value_name = "TIME", default_value = "90s")]
    pub settle_limit: String,
    /// How often the sources of membership are read; costly ones every tenth time
    #[arg(of_run(), default_value = "1s")]
    pub sample_interval: String,
    /// Do not try the repairs: a retry, a forced removal and a fresh join
    #[arg(long, alias = "no-mends")]
    pub no_repairs: bool,
    /// Resume an interrupted sweep with its stored parameters: its folder, or "latest"
    #[arg(long, value_name = "DIR", conflicts_with_all = [
        "only", "op", "at", "fail_by", "upgrade_to", "nemesis", "victim", "pattern", "points", "initial", "members", "first", "dry_run", "workload", "rate"
    ])]
    pub resume: Option<PathBuf>,
    #[command(flatten)]
    pub consent: super::consent::ConsentArgs,
    /// Print one command that reproduces each distinct outcome
    #[arg(long)]
    pub minimal: bool,
    /// Print the options, the lab and how the points are chosen, and exit
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub choice: LabFlags,
    #[command(flatten)]
    pub results: ResultsFolder,
    /// Print results as JSON
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub system_options: SystemOptions,
    /// Now --nemesis FAULT
    #[arg(
        long,
        older(),
        default_value = "kill",
        default_value_if("at", "files", "lose-writes")
    )]
    pub fault: Option<String>,
    /// Now --nemesis FAULT:TARGET
    #[arg(long, older(), value_name = "TARGET")]
    pub victim: Option<String>,
    /// Now --interval
    #[arg(long, older(), value_name = "TIME", default_value = "20s")]
    pub fault_on: String,
    /// As --jobs, but it never adds nodes to the lab
    #[arg(long, older(), value_name = "N")]
    pub parallel: Option<usize>,
}
