//! dqlite's options, packages and known symptoms.

use std::{sync::Arc, time::Duration};

use harness_config::options::{OptionError, OptionSpec, Type, Values};
use harness_core::meta::Meta;
use harness_lab::image::{Software, Suite};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{
    Dqlite, DqliteOptions,
    app::{self, AppOptions},
    facts,
};
use crate::{
    systems::{
        Configured, Symptom, SystemDescriptor,
        failure_domains::{self, DomainList},
        storage::{self, Storage},
    },
    workload,
};

pub static DESCRIPTOR: SystemDescriptor = SystemDescriptor {
    name: "dqlite",
    description: "Debian's dqlite-demo, on go-dqlite",
    simulated: false,
    options: &[
        storage::SIZE_OPTION,
        storage::LAYER_OPTION,
        SETTLE_OPTION,
        app::VOTERS,
        app::STAND_BYS,
        app::THRESHOLD,
        app::TRAILING,
        app::ROLES_INTERVAL,
        app::LATENCY,
        app::AUTO_RECOVERY,
        app::DRIVER,
        failure_domains::OPTION,
        POISON_OPTION,
    ],
    software: &[
        Software {
            name: "dqlite",
            packages: &[
                (Suite::Bookworm, PACKAGES),
                (Suite::Trixie, PACKAGES),
                (Suite::Forky, PACKAGES),
            ],
            for_own_build: &[],
            program: None,
        },
        app::SOFTWARE,
    ],
    join_failures: &[],
    workloads: workload::BUILT_IN,
    sample_interval_per_node: Duration::ZERO,
    configure,
    // A heal sends no wrong request, so the suite does not matter to it.
    restore: |config| {
        let stored = StoredOptions::deserialize(config).ok()?;
        Some(configured(stored, None))
    },
    known_behaviour: facts::known_behaviour,
    explain,
    log_errors: &[],
    checkers: |_| Vec::new(),
    short_timers: &[
        (app::ROLES_INTERVAL.name, "1s"),
        (app::LATENCY.name, "70ms"),
        (POISON_OPTION.name, "true"),
    ],
    settings: &[
        &[(app::THRESHOLD.name, "4"), (app::TRAILING.name, "4")],
        &[(app::STAND_BYS.name, "0")],
        &[(app::THRESHOLD.name, "8"), (app::TRAILING.name, "512")],
        &[(app::VOTERS.name, "5")],
        // Roles stay as they are assigned.
        &[
            (app::ROLES_INTERVAL.name, "10m"),
            (SETTLE_OPTION.name, "45s"),
        ],
        // The same with a spare, which gets a role only if a member hands it over.
        &[
            (app::ROLES_INTERVAL.name, "10m"),
            (SETTLE_OPTION.name, "45s"),
            (app::STAND_BYS.name, "1"),
        ],
        // The fourth member brings a further domain, so one of the first two must give it its vote.
        &[(failure_domains::OPTION.name, "1,1,2,3,2")],
    ],
    by_hand: &[
        [
            "join",
            "{node}",
            "dqlite-demo --api {address}:8001 --db {address}:9001 --join MEMBER:9001",
        ],
        [
            "remove",
            "a member",
            "dqlite -s MEMBER:9001 demo '.remove {address}:9001'",
        ],
        ["remove", "{node}", "pkill dqlite-"],
        [
            "force-remove",
            "a member",
            "dqlite -s MEMBER:9001 demo '.remove {address}:9001'",
        ],
        ["stop", "{node}", "pkill dqlite-"],
        ["kill", "{node}", "pkill -KILL dqlite-"],
        ["pause", "{node}", "pkill -STOP dqlite-"],
    ],
};

/// Holds `dqlite-demo` and the `dqlite` shell.
const PACKAGES: &[&str] = &["go-dqlite"];

/// The `config` of a run.
#[derive(Serialize, Deserialize)]
struct StoredOptions {
    #[serde(flatten)]
    released: DqliteOptions,
    #[serde(default, skip_serializing_if = "DomainList::is_empty")]
    failure_domains: DomainList,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    poisons_memory: bool,
}

const POISON_OPTION: OptionSpec = OptionSpec::new(
    "poison-memory",
    Type::Switch,
    "dqlite: malloc and free overwrite their memory, so that a use of freed or unset memory does visible harm",
);

const SETTLE_OPTION: OptionSpec = OptionSpec::new(
    "settle",
    Type::Text("TIME"),
    "How long dqlite's sources may differ after a change or a fault [default: the roles interval and 15s; at least 45s with a lower --snapshot-trailing]",
);

fn configure(values: &mut Values) -> Result<Configured, OptionError> {
    let storage = Storage::from_values(values)?;
    let options = DqliteOptions {
        trace: values.switch("trace"),
        data_size_bytes: storage.size_bytes,
        data_layer: storage.layer,
        settle: values.time(SETTLE_OPTION.name)?,
        app: AppOptions::from_values(values)?,
    };
    let stored = StoredOptions {
        released: options,
        failure_domains: DomainList::from_values(values)?,
        poisons_memory: values.switch(POISON_OPTION.name),
    };
    Ok(configured(stored, suite_of(values)))
}

/// Bookworm is the default suite of a built-in lab.
pub(super) fn suite_of(values: &Values) -> Option<Suite> {
    match values.text("suite") {
        Some(name) => name.parse().ok(),
        None => values.get("lab").is_none().then_some(Suite::Bookworm),
    }
}

fn configured(stored: StoredOptions, suite: Option<Suite>) -> Configured {
    let options = stored.released;
    Configured {
        software: DESCRIPTOR
            .software
            .iter()
            .find(|software| software.program.is_some() == options.app.is_some()),
        stored: json!(stored),
        make: Arc::new(move |nodes, _| {
            Arc::new(Dqlite {
                suite,
                failure_domains: stored.failure_domains.clone(),
                poisons_memory: stored.poisons_memory,
                ..Dqlite::new(nodes, options)
            })
        }),
    }
}

fn explain(meta: &Meta, symptom: Symptom) -> Option<&'static str> {
    match symptom {
        Symptom::StaleRead => Some(STALE_READS),
        Symptom::NoRecovery => Some(LONELY_RESTART),
        Symptom::Segfault => sends_missing_snapshots(meta).then_some(RAFT_MISSING_SNAPSHOT),
    }
}

/// dqlite's gateway answers a query if the node believes that it leads; no round of heartbeats confirms that.
const STALE_READS: &str = "A dqlite leader answers reads from its own state without asking \
a quorum, so a leader that was cut off goes on answering, with old values, until it notices (about an election timeout, 3 s by default).";

/// Observed on go-dqlite 1.11.5.
const LONELY_RESTART: &str = "A go-dqlite node keeps the addresses of the others in cluster.yaml, which it refreshes every 30 s. \
One that is stopped before the first refresh and has handed over its role asks only the nodes that it knew when it was made: the first node asks \
only itself, and finds no leader (its log says: no known leader).";

/// In raft 0.15, loading a snapshot succeeds without reading anything if there is none yet.
const RAFT_MISSING_SNAPSHOT: &str = "A raft 0.15 leader whose own write failed drops the entry from its log, finds that a follower needs what it no longer has, and \
sends a snapshot instead. Where it has none yet it sends uninitialized memory, and dies of SIGSEGV (libraft, sendSnapshotGetCb).";

/// The package and version of raft with that defect.
const RAFT_WITHOUT_CHECK: (&str, &str) = ("libraft2", "0.15.");

/// Whether the run has that raft and makes writes fail.
fn sends_missing_snapshots(meta: &Meta) -> bool {
    let (library, version) = RAFT_WITHOUT_CHECK;
    let has_it = meta.nodes.iter().any(|node| {
        let found = node.versions.get(library);
        found.is_some_and(|found| found.starts_with(version))
    });
    has_it && meta.nemesis.iter().any(|fault| fault == "io-error")
}
