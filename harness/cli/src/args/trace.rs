//! Arguments of `harness trace`.

use clap::{ArgGroup, Args, Command};

use super::{
    ChangeFlags, LabFlags, PointChoice,
    headings::{Heading, with_headings, with_texts},
};

const HEADINGS: [Heading; 4] = [
    ("What to watch", &["system", "pattern"]),
    (
        "One node of the running lab, for a time",
        &["node", "binary", "window"],
    ),
    (
        "All nodes of a fresh cluster, during one change",
        &[
            "only",
            "checks",
            "api_file",
            "fail_by",
            "upgrade_to",
            "initial",
            "change_timeout",
            "keep_idle",
        ],
    ),
    (
        "Lab, with --only",
        &["nodes", "lab", "provider", "suite", "with_file", "source"],
    ),
];

const TEXTS: [(&str, &str); 2] = [
    (
        "system",
        "The system whose functions are traced [default: dqlite; lxd with --only]",
    ),
    ("node", "The node to trace [default: the first]"),
];

const EXAMPLES: &str = "\
Examples:
  harness trace --node n2 --match go-dqlite/ --for 20s
  harness trace --system incus --only join";

/// Lays out the help of `trace`.
pub fn help(trace: Command) -> Command {
    with_headings(with_texts(trace, &TEXTS), &HEADINGS).after_help(EXAMPLES)
}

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
    /// Include functions that an idle cluster also calls
    #[arg(long)]
    pub keep_idle: bool,
    #[command(flatten)]
    pub lab: LabFlags,
    /// Print JSON; with --only, one line for the change and one for each function
    #[arg(long)]
    pub json: bool,
}
