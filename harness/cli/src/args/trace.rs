//! Arguments of `harness trace`.

use clap::{ArgGroup, Args};

use super::{ChangeFlags, LabFlags, PointChoice};

#[derive(Args, Debug)]
#[command(
    mut_group("change", |group| group.conflicts_with_all(["window", "node", "binary"])),
    group = ArgGroup::new("of_change").args(["change_timeout", "op_timeout", "keep_idle"]).multiple(true).requires("change")
)]
pub struct TraceArgs {
    #[command(flatten)]
    pub choice: PointChoice,
    /// Duration of the trace; Ctrl-C ends it early [default: 10s]
    #[arg(long = "for", value_name = "TIME")]
    pub window: Option<String>,
    #[command(flatten)]
    pub change: ChangeFlags,
    /// With --only: include functions that an idle cluster also calls
    #[arg(long)]
    pub keep_idle: bool,
    #[command(flatten)]
    pub lab: LabFlags,
    /// Print JSON; with --only, one line for the change and one for each function
    #[arg(long)]
    pub json: bool,
}
