//! Arguments of `harness trace`.

use clap::Args;

use super::{LabFlags, PointChoice};

#[derive(Args, Debug)]
pub struct TraceArgs {
    #[command(flatten)]
    pub choice: PointChoice,
    /// Duration of the trace; Ctrl-C ends it early [default: 10s]
    #[arg(long = "for", value_name = "TIME", conflicts_with = "op")]
    pub window: Option<String>,
    /// Trace one operation on all nodes of a fresh cluster: join, remove, failed-join, or a procedure such as recover
    #[arg(long, value_name = "OP", conflicts_with_all = ["node", "binary"])]
    pub op: Option<String>,
    /// Cause of a failed-join, if the system supports it: name-clash, unreachable-member, refused-address,
    /// unwritable-certificate, port-taken, schema-error, pre-init-hook, pre-join-hook or post-join-hook [default: the system's first]
    #[arg(long, value_name = "HOW", requires = "op")]
    pub fail_by: Option<String>,
    /// The release of an upgrade: a suite, a version or your own build
    #[arg(long, value_name = "RELEASE", requires = "op")]
    pub upgrade_to: Option<String>,
    /// With --op: initial cluster size [default: 3; 4 for remove]
    #[arg(long, value_name = "N", requires = "op")]
    pub members: Option<usize>,
    /// With --op: include functions that an idle cluster also calls
    #[arg(long, requires = "op")]
    pub keep_idle: bool,
    /// With --op: timeout for the operation [default: 45s]
    #[arg(long, value_name = "TIME", requires = "op")]
    pub op_timeout: Option<String>,
    #[command(flatten)]
    pub lab: LabFlags,
    /// Print JSON; with --op, one line for the operation and one for each function
    #[arg(long)]
    pub json: bool,
}
