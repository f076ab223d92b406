//! The options that every run has, and the list of all options with those of systems and workloads.

use std::path::{Path, PathBuf};

use harness_config::options::{OptionSpec, Type};
use harness_lab::image::product::ProductImage;
use harness_workloads::{
    sql::variety,
    systems::{self, from_file},
    workload,
};

use crate::{builds::BuildPaths, changed_lines};

/// The option that names folders of checks.
pub(crate) const CHECKS: &str = "checks";

pub const COMMON: &[OptionSpec] = &[
    OptionSpec::new(
        "system",
        Type::Text("NAME"),
        "System under test, or the path of its YAML file; --system NAME --help shows its options",
    ),
    OptionSpec::new(
        "workload",
        Type::Text("NAME"),
        "Workload; --workload NAME --help shows its options",
    ),
    OptionSpec::new(
        "nemesis",
        Type::List,
        "Faults to inject; for example partition,kill:leader. @FILE reads lanes from a YAML file",
    )
    .default("none"),
    OptionSpec::new(
        "scenario",
        Type::Path("NAME|FILE"),
        "Take options, lanes and steps from a scenario; see `harness scenario`",
    ),
    OptionSpec::new("variant", Type::Text("NAME"), "Variant of the scenario"),
    OptionSpec::new(
        CHECKS,
        Type::Paths("DIR"),
        "A folder of your own checks, besides harness-checks in --source or beside the system's file; repeatable",
    ),
    OptionSpec::new(
        harness_workloads::api::OPTION,
        Type::Path("FILE"),
        "For the workload api: the product's description in OpenAPI 3 or Swagger 2, or your notes on its API [default: as found in --source]",
    ),
    OptionSpec::new(
        "nodes",
        Type::Count("N"),
        "Number of nodes in the built-in lab [default: as running, else 5]",
    ),
    OptionSpec::new(
        "time-limit",
        Type::Text("TIME"),
        "Duration of the load, such as 90s, 10min or 1m30s",
    )
    .default("60s"),
    OptionSpec::new(
        "seed",
        Type::Text("SEED"),
        "Random seed, such as 7 or 0x5eed42; it determines the fault plan and the operations [default: random]",
    ),
    OptionSpec::new(
        "rate",
        Type::Number("PER_SECOND"),
        "Data operations per second, over all clients; 0 is unlimited [default: 100, or 10 for membership]",
    ),
    OptionSpec::new(
        "concurrency",
        Type::Text("N"),
        "Number of clients; 2n means two per node",
    )
    .default("2n"),
    OptionSpec::new(
        "skip-operations",
        Type::List,
        "Kinds of operations that the load leaves out, such as read,remove",
    ),
    variety::STYLES_OPTION,
    variety::BALLAST_OPTION,
    OptionSpec::new(
        "saved-cluster",
        Type::Switch,
        "Restore the cluster from copies on the nodes instead of forming it; the first run saves them",
    ),
    OptionSpec::new(
        "coverage",
        Type::Switch,
        "Record the system's cluster functions that each node enters, and with --data-layer its file operations",
    ),
    OptionSpec::new(
        changed_lines::OPTION,
        Type::Path("FILE"),
        "Where the changed lines are in the builds of a comparison; --base makes this file and gives it to its runs",
    ),
    OptionSpec::new(
        "op-timeout",
        Type::Text("TIME"),
        "Timeout for each read or write of data; --change-timeout is for joins and removes",
    )
    .default("5s"),
    OptionSpec::new(
        "recovery-timeout",
        Type::Text("TIME"),
        "How soon after healing every live node must accept a write",
    )
    .default("60s"),
    OptionSpec::new(
        "model",
        Type::Text("NAME"),
        "Consistency model that the product promises, such as snapshot-isolation or linearizable [default: the system's]",
    ),
    OptionSpec::new(
        "checker-options",
        Type::Text("JSON"),
        r#"Options by checker, such as '{"total-queue":{"at_least_once":true}}'; `harness check --help` lists them"#,
    ),
    OptionSpec::new(
        "service-bounds",
        Type::List,
        "Bounds on the service during faults, such as no-write=20s,leader-changes=3,cut-off-leader=10s [default: the system's]",
    ),
    OptionSpec::new(
        "strict-service",
        Type::Switch,
        "Exceeding a bound on the service is invalid, not a warning",
    ),
    OptionSpec::new(
        "sync-formed",
        Type::Switch,
        "Sync the data folders after forming, so that a power cut meets a cluster that is no longer new",
    ),
    OptionSpec::new(
        "restarts",
        Type::Count("N"),
        "How often in a row a member that exits by itself is started again; the exit is still reported",
    )
    .default("3"),
    OptionSpec::new(
        "interval",
        Type::Text("TIME"),
        "Time each fault is on; it is then off for as long, or write ON/OFF such as 10s/5s",
    )
    .default("10s"),
    OptionSpec::new(
        "agent-heals-after",
        Type::Text("TIME"),
        "A node heals its own faults after this long without contact to the harness; at least 5s",
    )
    .default("30s"),
    OptionSpec::new(
        "lab",
        Type::Path("FILE"),
        "A lab.yaml that describes the nodes; without it, the running lab or else the built-in containers",
    ),
    OptionSpec::new(
        "provider",
        Type::Text("NAME"),
        "Nodes of the built-in lab: lxc for containers, or qemu for virtual machines [default: lxc]",
    ),
    OptionSpec::new(
        "suite",
        Type::Text("SUITE"),
        "Debian suite of the built-in lab's nodes: bookworm, trixie or forky [default: bookworm, or the first that has the system]",
    ),
    OptionSpec::new(
        "with-file",
        Type::Paths("DEB-OR-FOLDER"),
        "Your own build to install in the image: a .deb file, or a folder to lay over its root; repeatable",
    ),
    OptionSpec::new(
        "source",
        Type::Path("DIR"),
        "A checkout to build in a container and to test, with its uncommitted changes",
    ),
    OptionSpec::new(
        BuildPaths::UPGRADE_FROM,
        Type::Paths("DEB-OR-FOLDER"),
        "Form the cluster on this build, and upgrade it member by member to that of --with-file or --source",
    ),
    OptionSpec::new(
        "build-packages",
        Type::List,
        "Debian packages of the container that builds --source [default: as in its harness.yaml]",
    ),
    OptionSpec::new(
        "build-command",
        Type::Text("COMMAND"),
        "Builds --source and installs it into $DESTDIR [default: as in its harness.yaml]",
    ),
    OptionSpec::new(
        "results",
        Type::Path("DIR"),
        "Folder that contains runs/, sweeps/ and campaigns/",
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
        "Timeout for each checker",
    )
    .default("120s"),
    OptionSpec::new(
        "check-memory",
        Type::Count("MIB"),
        "Memory limit for checking and reporting, in MiB; a check that needs more is unknown [default: 4096]",
    ),
];

pub fn common_default(name: &str) -> Option<&'static str> {
    COMMON.iter().find(|option| option.name == name)?.default
}

/// An option with the name of the system or workload that declares it.
pub type OwnedOption = (&'static str, &'static OptionSpec);

pub fn of_systems() -> impl Iterator<Item = OwnedOption> {
    systems::SYSTEMS
        .all()
        .iter()
        .flat_map(|system| system.options.iter().map(|option| (system.name, option)))
}

pub fn of_workloads() -> impl Iterator<Item = OwnedOption> {
    workload::WORKLOADS.all().iter().flat_map(|workload| {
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

/// An option's value with each path replaced, if it names files.
pub(crate) fn with_paths(
    option: &str,
    value: &str,
    replace: impl Fn(&Path) -> PathBuf,
) -> Option<String> {
    let replaced = |path: &str| replace(Path::new(path)).display().to_string();
    match all().find(|known| known.name == option)?.value {
        _ if option == "nemesis" => Some(format!("@{}", replaced(value.strip_prefix('@')?))),
        _ if option == "system" && from_file::is_path(value) => Some(replaced(value)),
        _ if option == from_file::format::IMAGE => {
            let image = ProductImage::parse(value, &replace).ok()?;
            image.path().map(|_| image.to_string())
        }
        _ if option == "scenario" && !value.contains(['.', '/']) => None,
        _ if option == "source" && value == super::file::NO_FILE => None,
        _ if option == BuildPaths::UPGRADE_FROM && value == BuildPaths::BASE => None,
        Type::Paths(_) => Some(BuildPaths::parse(value).map(&replace).to_string()),
        Type::Path(_) | Type::File => Some(replaced(value)),
        _ => None,
    }
}
