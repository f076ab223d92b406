//! The layout of `harness run --help`, and the one-screen version that `-h` prints.

use clap::Command;
use harness_workloads::{systems, workload};

use super::{
    flags::choices_help,
    headings::{Heading, with_headings},
};

/// Headings with their options. The options of the workload and the system follow under their own headings.
const GROUPS: [Heading; 5] = [
    (
        "What to run",
        &[
            "system",
            "workload",
            "time-limit",
            "seed",
            "repeat",
            "rate",
            "concurrency",
            "skip-operations",
            "sql",
            "ballast",
            "saved-cluster",
            "coverage",
            "op-timeout",
            "config",
            "scenario",
            "variant",
            "checks",
            "api-file",
        ],
    ),
    (
        "Faults",
        &[
            "nemesis",
            "interval",
            "restarts",
            "sync-formed",
            "agent-heals-after",
        ],
    ),
    (
        "Lab",
        &[
            "nodes",
            "lab",
            "provider",
            "suite",
            "with-file",
            "source",
            "upgrade-from",
            "build-packages",
            "build-command",
            "changed-lines",
            "down",
            "leave_running",
        ],
    ),
    (
        "Checking",
        &[
            "model",
            "checker-options",
            "recovery-timeout",
            "service-bounds",
            "strict-service",
            "check-timeout",
            "check-memory",
            "fail_on",
            "known",
            "bisect",
        ],
    ),
    ("Output", &["dry_run", "json", "results", "trace"]),
];

const EXAMPLES: &str = "\
Examples:
  harness run --system sim --workload set --plant lost-write --time-limit 5s
  harness run --workload bank --nemesis partition,kill:leader --time-limit 2m
  harness run --workload set --nemesis kill:n2,partition:n1+n3 --repeat 10
  harness run --nodes 12 --parallel-join 8
  harness run --system lxd --nodes 6 --nemesis kill:subject@join+0ms..1500ms

Faults and the syntax of --nemesis: harness faults [NAME]";

/// Puts the options of `run` under headings and appends the lists and examples.
pub fn grouped(run: Command) -> Command {
    with_headings(run, &GROUPS)
        .after_long_help(format!("{}\n{EXAMPLES}", choices_help()))
        .after_help(format!(
            "{EXAMPLES}\nAll options: harness run [--system NAME] [--workload NAME] --help"
        ))
}

/// Keeps only the most used options, with one line each.
pub fn shortened(run: Command) -> Command {
    run.mut_args(|flag| match summary(flag.get_id().as_str()) {
        Some(summary) => flag.help(summary).hide_env(true),
        None => flag.hide(true),
    })
}

fn summary(id: &str) -> Option<String> {
    let choices = |names: Vec<&str>| Some(names.join(", ").replacen(',', " (default),", 1));
    let text = match id {
        "system" => return choices(systems::SYSTEMS.all().iter().map(|it| it.name).collect()),
        "workload" => return choices(workload::WORKLOADS.all().iter().map(|it| it.name).collect()),
        "time-limit" => "Duration of the load, such as 5m",
        "seed" => "Repeat the fault plan of an earlier run",
        "repeat" => "Run N times, with consecutive seeds",
        "nemesis" => "Faults to inject, or @FILE",
        "interval" => "Time on and off, such as 10s/5s",
        "nodes" => "Number of nodes in the built-in lab",
        "lab" => "Use the nodes of a lab.yaml",
        "down" => "Take the lab down afterwards",
        "dry_run" => "Print the configuration and the fault plan, and exit",
        "json" => "Print results as JSON",
        "results" => "Folder that contains runs/",
        _ => return None,
    };
    Some(match harness_engine::options::common_default(id) {
        Some(default) => format!("{text} [default: {default}]"),
        None => text.to_owned(),
    })
}
