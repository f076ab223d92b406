//! Arguments of `harness sweep`.

use std::path::PathBuf;

use clap::Args;
use harness_engine::options::default_restorable_system;

use super::{LabFlags, flags::SystemOptions};

#[derive(Args, Debug)]
pub struct SweepArgs {
    /// The system under test
    #[arg(
        long,
        env = "HARNESS_SYSTEM",
        default_value = default_restorable_system(),
        value_name = "NAME"
    )]
    pub system: String,
    /// The operation to interrupt: join, remove, failed-join, form (the first node's bootstrap), upgrade, lose, rebuild,
    /// recover, readdress, rename or rotate-certificate
    #[arg(long, value_name = "OP", required_unless_present = "resume")]
    pub op: Option<String>,
    /// Cause of a failed-join, if the system supports it: name-clash, unreachable-member, refused-address,
    /// unwritable-certificate, port-taken, schema-error, pre-init-hook, pre-join-hook or post-join-hook [default: the system's first]
    #[arg(long, value_name = "HOW")]
    pub fail_by: Option<String>,
    /// The release of an upgrade: a suite, a version or your own build
    #[arg(long, value_name = "RELEASE", requires = "op")]
    pub upgrade_to: Option<String>,
    /// Node that gets the fault: joiner, issuer (of the token), leader, follower, removed, first or subject (of a procedure). With --at, the default is
    /// the node that the operation is about
    #[arg(long, value_name = "WHO", required_unless_present_any = ["resume", "at"])]
    pub victim: Option<String>,
    /// The crash points: functions, or files for each distinct file operation and the acknowledgement [default: functions]
    #[arg(long, value_name = "WHAT")]
    pub at: Option<String>,
    /// Only points whose names match [default: the system's clustering functions]
    #[arg(long = "match", value_name = "REGEX", conflicts_with = "points")]
    pub pattern: Option<String>,
    /// Read the points' names from this file, one per line, instead of tracing
    #[arg(long, value_name = "FILE")]
    pub points: Option<PathBuf>,
    /// Fault to inject: kill, pause+partition (pause at the point, partition, then resume), lose-writes, lose-writes+names,
    /// lose-writes+tear, or power-cut. With --at files the default is lose-writes
    #[arg(
        long,
        value_name = "FAULT",
        default_value = "kill",
        default_value_if("at", "files", "lose-writes")
    )]
    pub fault: Option<String>,
    /// Initial cluster size [default: 3; 4 for remove; 1 for form]
    #[arg(long, value_name = "N")]
    pub members: Option<usize>,
    /// Clusters to run in parallel, on separate nodes [default: as many as fit in the lab]
    #[arg(long, value_name = "N")]
    pub parallel: Option<usize>,
    /// The same as --parallel; without --nodes or --lab, the built-in lab gets the nodes for them
    #[arg(long, short, value_name = "N", conflicts_with = "parallel")]
    pub jobs: Option<usize>,
    /// Only the first N points of the trace
    #[arg(long, value_name = "N", value_parser = clap::builder::RangedU64ValueParser::<usize>::new().range(1..))]
    pub first: Option<usize>,
    /// Maximum wait for the membership sources to be stable for two heartbeats
    #[arg(long, value_name = "TIME", default_value = "90s")]
    pub settle_limit: String,
    /// Timeout for the operation
    #[arg(long, value_name = "TIME", default_value = "45s")]
    pub op_timeout: String,
    /// Duration of the fault, unless the operation ends sooner
    #[arg(long, value_name = "TIME", default_value = "20s")]
    pub fault_on: String,
    /// Interval between reads of the membership sources
    #[arg(long, value_name = "TIME", default_value = "1s")]
    pub sample_interval: String,
    /// Skip the repairs (retry, forced removal, fresh join)
    #[arg(long)]
    pub no_mends: bool,
    /// Resume an interrupted sweep with its stored parameters: its folder, or "latest"
    #[arg(long, value_name = "DIR", conflicts_with_all = ["op", "at", "fail_by", "victim", "pattern", "points", "members", "first"])]
    pub resume: Option<PathBuf>,
    #[command(flatten)]
    pub consent: super::consent::ConsentArgs,
    /// Print one command that reproduces each distinct outcome
    #[arg(long)]
    pub minimal: bool,
    #[command(flatten)]
    pub choice: LabFlags,
    /// Folder that contains sweeps/
    #[arg(
        long,
        env = "HARNESS_RESULTS",
        value_name = "DIR",
        default_value = "results"
    )]
    pub results: PathBuf,
    /// Print results as JSON
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub system_options: SystemOptions,
}
