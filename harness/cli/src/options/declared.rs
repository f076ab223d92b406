//! The options that every run has, and the list of all options with those of systems and workloads.

use harness_workloads::{
    options::{OptionSpec, Type},
    systems, workload,
};

pub const COMMON: &[OptionSpec] = &[
    OptionSpec::new(
        "system",
        Type::Text("NAME"),
        "The system under test (see below); with --help, its own options are shown",
    ),
    OptionSpec::new(
        "workload",
        Type::Text("NAME"),
        "What clients do (see below); with --help, its own options are shown",
    ),
    OptionSpec::new(
        "nemesis",
        Type::List,
        "What breaks: a comma list of faults with targets, such as partition,kill:leader, or @FILE with lanes (see below)",
    )
    .default("none"),
    OptionSpec::new(
        "nodes",
        Type::Count("N"),
        "Nodes of the built-in lab [default: those that are up, else 5]",
    ),
    OptionSpec::new(
        "time-limit",
        Type::Text("TIME"),
        "How long load lasts, such as 60, 90s or 10m",
    )
    .default("60s"),
    OptionSpec::new(
        "seed",
        Type::Text("SEED"),
        "The seed of the plan and of what clients ask, such as 7 or 0x5eed42; a fresh one, which is printed, if not given",
    ),
    OptionSpec::new(
        "rate",
        Type::Number("PER_SECOND"),
        "Operations on data a second, all clients together; 0 for as many as they can [default: 100; 10 beside membership]",
    ),
    OptionSpec::new(
        "concurrency",
        Type::Text("N"),
        "Clients: a number, or a multiple of the nodes such as 2n",
    )
    .default("2n"),
    OptionSpec::new(
        "op-timeout",
        Type::Text("TIME"),
        "Deadline of each operation",
    )
    .default("5s"),
    OptionSpec::new(
        "recovery-timeout",
        Type::Text("TIME"),
        "How soon after healing every live node must accept a write",
    )
    .default("60s"),
    OptionSpec::new(
        "interval",
        Type::Text("TIME"),
        "How long each fault is on, and then off: one time for both, or ON/OFF such as 10s/5s",
    )
    .default("10s"),
    OptionSpec::new(
        "agent-heals-after",
        Type::Text("TIME"),
        "A node that has not heard from the harness for so long undoes its faults by itself, 5s at least",
    )
    .default("30s"),
    OptionSpec::new(
        "lab",
        Type::Path("FILE"),
        "The lab: a lab.yaml; without it, the lab that is up, else the built-in lab of containers",
    ),
    OptionSpec::new(
        "suite",
        Type::Text("SUITE"),
        "Debian suite of the built-in lab's nodes: bookworm, trixie or forky [default: bookworm, or the first that has the system]",
    ),
    OptionSpec::new(
        "results",
        Type::Path("DIR"),
        "The folder that gets runs/",
    )
    .default("results"),
    OptionSpec::new(
        "trace",
        Type::Switch,
        "Turn on the system's own traces (large logs)",
    )
    .default("false"),
    OptionSpec::new(
        "check-timeout",
        Type::Text("TIME"),
        "Time that each checker may take",
    )
    .default("120s"),
    OptionSpec::new(
        "check-memory",
        Type::Count("MIB"),
        "Memory that the whole command may take to judge and report, in MiB [default: 4096]; what does not fit is unknown",
    ),
];

/// An option with the name of the system or workload that declares it.
pub type Owned = (&'static str, &'static OptionSpec);

pub fn of_systems() -> impl Iterator<Item = Owned> {
    systems::ALL
        .iter()
        .flat_map(|system| system.options.iter().map(|option| (system.name, option)))
}

pub fn of_workloads() -> impl Iterator<Item = Owned> {
    workload::ALL.iter().flat_map(|workload| {
        workload
            .options
            .iter()
            .map(|option| (workload.name, option))
    })
}

/// Every declaration; a name that several systems have comes once for each.
pub fn all() -> impl Iterator<Item = &'static OptionSpec> {
    COMMON
        .iter()
        .chain(of_workloads().chain(of_systems()).map(|(_, option)| option))
}
