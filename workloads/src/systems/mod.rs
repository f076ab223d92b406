//! The systems under test: how each is installed, formed, observed and torn down.
//!
//! Each is a folder with a [`SystemDescriptor`], or a YAML file ([`from_file`]), listed in [`SYSTEMS`].
//! The other modules here are shared by them.
//!
//! Contract:
//! - a system only performs actions and reports observations; it never chooses faults or verdicts;
//! - a missing capability is `None`, and a fault that needs it is refused before the run starts;
//! - data is wiped only after the process is confirmed gone.

use std::{collections::BTreeMap, path::PathBuf, sync::Arc, time::Duration};

use async_trait::async_trait;
use harness_capabilities::{Capabilities, CapabilityError};
use harness_checkers::{membership::RestRule, revisions::AnsweredRevision, service::ServiceBounds};
use harness_config::{options::OptionError, yaml::YamlError};
use harness_core::{
    meta::{
        Meta, ProcessExit,
        record::requests::{FailureDomains, RequestRules},
    },
    registered::Registered,
};
use harness_lab::{
    Address, Node,
    doctor::SystemNeeds,
    image::{Software, SoftwareCatalog, Suite},
};
use serde_json::Value;
use thiserror::Error;

use crate::{
    check::{interface::Interface, tour},
    client::Clients,
    holdings::Holdings,
    procedures::own::OwnProcedure,
    promise::Promise,
    replicas::ReplicatedDatabase,
    workload::Workload,
};

pub mod alterations;
pub mod certificate;
mod cluster_yaml;
pub(crate) mod data_layer;
pub mod data_mount;
mod descriptor;
mod failure_domains;
pub mod from_file;
pub mod http;
mod kept_connections;
pub mod leftovers;
pub mod lxd_family;
mod node_queries;
#[doc(hidden)]
pub mod offer;
pub mod procedures;
pub mod raft_disk;
pub mod rest_daemon;
pub mod sampling;
pub mod save_restore;
pub mod scripts;
mod service_bounds;
mod storage;
pub mod supervised;
pub mod wrong;

pub use descriptor::{ByHand, Configured, OptionValues, Symptom, SystemDescriptor};

pub mod dqlite;
pub mod incus;
pub mod lxd;
pub mod microcluster;
pub mod sim;

/// The built-in systems, and those that the program added.
pub static SYSTEMS: Registered<SystemDescriptor> = Registered::new(|| built_in().collect());
/// Their software.
pub static SOFTWARE: Registered<Software> =
    Registered::new(|| built_in().flat_map(|system| system.software).collect());

/// The default of `sweep` and `trace --only`.
pub static DEFAULT_OF_SWEEPS: &SystemDescriptor = &lxd::DESCRIPTOR;

/// A system whose driver is written in Rust.
struct Driver {
    descriptor: &'static SystemDescriptor,
    own_procedures: Vec<OwnProcedure>,
}

/// The first is the default of the other commands.
fn drivers() -> [Driver; 5] {
    let plain = |descriptor| Driver {
        descriptor,
        own_procedures: Vec::new(),
    };
    [
        plain(&dqlite::DESCRIPTOR),
        plain(&lxd::DESCRIPTOR),
        plain(&incus::DESCRIPTOR),
        Driver {
            descriptor: &microcluster::DESCRIPTOR,
            own_procedures: microcluster::own_procedures().collect(),
        },
        plain(&sim::DESCRIPTOR),
    ]
}

fn built_in() -> impl Iterator<Item = &'static SystemDescriptor> {
    let in_rust = drivers().map(|driver| driver.descriptor);
    in_rust.into_iter().chain(from_file::built_in())
}

/// The system that a value of `--system` means: as for [`named`], or the path of its file.
pub fn given(value: &str) -> Result<&'static SystemDescriptor, OptionError> {
    let system = match from_file::is_path(value) {
        true => &from_file::load(value)?.descriptor,
        false => named(value)?,
    };
    register_procedures(system);
    Ok(system)
}

/// Options may name the system's own procedures, and are read before the system is configured.
fn register_procedures(system: &SystemDescriptor) {
    from_file::of(system).inspect(|loaded| loaded.register_procedures());
    for driver in drivers() {
        if driver.descriptor.name == system.name {
            driver
                .own_procedures
                .into_iter()
                .for_each(OwnProcedure::register);
        }
    }
    tour::register(system, &[]).expect("a test reads the built-in checks");
}

/// The system of a stored run or ledger, whose `config` has the system's file if it came from one.
pub fn stored(name: &str, config: &Value) -> Option<&'static SystemDescriptor> {
    let of_file = from_file::of_config(config).map(|loaded| &loaded.descriptor);
    let system = of_file.or_else(|| named(name).ok())?;
    register_procedures(system);
    Some(system)
}

/// The system that `NAME` or `NAME@VERSION` means.
pub fn named(name: &str) -> Result<&'static SystemDescriptor, OptionError> {
    let found = SYSTEMS
        .all()
        .iter()
        .find(|system| system.name == name || system.version(name).is_some());
    found.copied().ok_or_else(|| {
        let names: Vec<&str> = SYSTEMS
            .all()
            .iter()
            .flat_map(|system| system.names())
            .collect();
        let names = names.join(", ");
        OptionError::new(
            "system",
            format!("there is no system {name:?}; there are {names}, or name a YAML file"),
        )
    })
}

/// Drops the built-in system of this name, if a program that adds its own may be older than it.
#[doc(hidden)]
pub fn yield_name(name: &str) {
    const NEWER: [&str; 1] = ["galera"];
    for system in from_file::built_in().filter(|it| it.name == name && NEWER.contains(&name)) {
        SYSTEMS.remove(system);
        system.software.iter().for_each(|it| SOFTWARE.remove(it));
    }
}

/// Everything that an image can hold.
pub fn catalog() -> SoftwareCatalog {
    SOFTWARE.all()
}

/// Adds the facts about a run's system that older versions did not store.
pub fn complete(meta: &mut Meta) {
    if let Ok(system) = named(&meta.system) {
        meta.known_behaviour
            .get_or_insert_with(system.known_behaviour);
    }
}

/// A setup failure. It is not a verdict on consistency: the run exits with 255 and keeps the logs.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SystemError {
    #[error(transparent)]
    Capability(#[from] CapabilityError),
    #[error("{node} has no {program}: {remedy}")]
    NotInstalled {
        node: String,
        program: String,
        remedy: String,
    },
    #[error("the cluster did not form{}: {detail}", within(*.waited))]
    NotFormed {
        /// Zero if a step has failed, so that waiting was of no use.
        waited: Duration,
        /// The last observed state or error.
        detail: String,
    },
    #[error("the workload's data could not be set up: {detail}")]
    NotPrepared { detail: String },
}

fn within(waited: Duration) -> String {
    if waited.is_zero() {
        return String::new();
    }
    format!(" within {} s", waited.as_secs())
}

/// Parses `PACKAGE VERSION` lines. A package without a version is not installed.
fn packages(text: &str) -> BTreeMap<String, String> {
    text.lines()
        .filter_map(|line| line.split_once(' '))
        .map(|(package, version)| (package.to_owned(), version.trim().to_owned()))
        .filter(|(_, version)| !version.is_empty())
        .collect()
}

/// A cluster's timing and target number of voters, derived from its options. Used by checkers and waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SystemTiming {
    /// How long after a disturbance its sources of membership may still differ.
    pub settle: Duration,
    /// The target number of voters, given enough members; `None` if the system has no target.
    pub max_voters: Option<usize>,
    /// The interval at which the system reconciles its sources.
    pub heartbeat: Duration,
    /// When a wait may end before the settle time; `None` if it never may.
    pub rest: Option<RestRule>,
}

/// What the source of a product in Go needs to compile, besides Go and a C compiler.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct GoNeeds {
    pub suite: Suite,
    /// The Debian packages with the headers of its C libraries.
    pub libraries: &'static [&'static str],
    /// Build tags, separated by commas.
    pub tags: &'static str,
}

impl GoNeeds {
    pub const fn new(suite: Suite, libraries: &'static [&'static str], tags: &'static str) -> Self {
        Self {
            suite,
            libraries,
            tags,
        }
    }
}

/// A system under test on the nodes of a lab.
#[async_trait]
pub trait System: Send + Sync {
    /// Its name, as in `--system`.
    fn name(&self) -> &'static str;

    /// Whether it is a simulation: then every output says so.
    fn simulated(&self) -> bool {
        false
    }

    /// The capabilities available to the nemesis.
    fn capabilities(&self) -> Capabilities;

    /// Whether a crash at this function during a join or remove may leave partial state. `file` is the
    /// function's source file according to the program's symbol table.
    fn is_crash_point(&self, name: &str, file: Option<&str>) -> bool {
        let _ = (name, file);
        false
    }

    /// Saving and restoring a cluster, if supported.
    fn save_restore(&self) -> Option<Arc<dyn save_restore::SaveRestore>> {
        None
    }

    /// Upgrades, recoveries and the like, if it has any.
    fn procedures(&self) -> Option<Arc<dyn procedures::Procedures>> {
        None
    }

    /// Its instances and volumes, if its clusters are formed with any.
    fn holdings(&self) -> Option<Arc<dyn Holdings>> {
        None
    }

    /// Access to each node's copy of the workload's database, if supported.
    fn replicas(&self) -> Option<Arc<dyn ReplicatedDatabase>> {
        None
    }

    /// The folder of raft's files, if the system embeds dqlite or cowsql. `raft-rules` then judges its runs.
    fn raft_folder(&self, _node: &Node) -> Option<PathBuf> {
        None
    }

    /// `None` if the system's membership is not checked.
    fn timing(&self) -> Option<SystemTiming> {
        None
    }

    /// The longest time that the product waits for a member before it gives up. `harness explore` makes some faults
    /// last longer than this, since the code that gives up runs in no other test.
    fn longest_timeout(&self) -> Option<Duration> {
        None
    }

    /// Options with which the log is cut after a few entries, so that a joiner gets the data as a snapshot. Empty if the
    /// product has no such options.
    fn short_log(&self) -> OptionValues {
        &[]
    }

    /// How well it must serve while faults leave it a majority.
    fn service_bounds(&self) -> ServiceBounds {
        ServiceBounds::default()
    }

    /// Which requests must succeed, how soon, and which refusals the product documents.
    fn request_rules(&self) -> RequestRules {
        let mut rules = RequestRules::default();
        if let Some(timing) = self.timing() {
            rules.recovery_ms = rules
                .recovery_ms
                .max(harness_core::length::ms(timing.settle));
        }
        rules
    }

    /// The failure domain of each node, if they have any. What the product promises may depend on its `versions`.
    fn failure_domains(&self, _versions: &BTreeMap<String, String>) -> Option<FailureDomains> {
        None
    }

    /// Requirements on the machines; `None` if the system needs no machines.
    fn needs(&self) -> Option<SystemNeeds> {
        None
    }

    /// Set if the programs of [`Self::needs`] are written in Go. A checkout that has them then needs no settings.
    fn go_needs(&self) -> Option<GoNeeds> {
        None
    }

    /// The variables that its programs need on a node, for a scenario's `shell` steps.
    fn variables(&self) -> Vec<(String, String)> {
        Vec::new()
    }

    /// Name and value of what the product handed out and this node may have logged, such as join tokens.
    async fn captured_values(&self, _node: &Node) -> Vec<(String, String)> {
        Vec::new()
    }

    /// What its options change on the nodes to provoke failures, one sentence each, for the story of a failure.
    fn standing_obstacles(&self) -> Vec<String> {
        Vec::new()
    }

    /// Checks that it is installed, and returns versions by package or program.
    async fn versions(&self, _node: &Node) -> Result<BTreeMap<String, String>, SystemError> {
        Ok(BTreeMap::new())
    }

    /// Kills the system and removes its data.
    async fn wipe(&self, node: &Node) -> Result<(), SystemError>;

    /// Forms a cluster of these nodes, bootstrapping the first, and waits until roles have settled.
    /// The lab may have further nodes.
    async fn form(&self, nodes: &[Node]) -> Result<(), SystemError>;

    /// Creates what a workload needs, such as tables.
    async fn prepare(
        &self,
        _nodes: &[Node],
        _workload: &Arc<dyn Workload>,
    ) -> Result<(), SystemError> {
        Ok(())
    }

    /// Whether it has clients for the data that the workload `membership` writes beside its changes.
    fn has_clients(&self) -> bool {
        true
    }

    /// Whether a read returns every write that was acknowledged before it began. A stale read of a set is then
    /// invalid, and otherwise a warning.
    fn has_fresh_reads(&self) -> bool {
        false
    }

    /// What the product promises about its data, unless options say otherwise.
    #[doc(hidden)]
    fn promise(&self) -> Promise {
        Promise::default()
    }

    /// What a search may try beside a data workload.
    #[doc(hidden)]
    fn search_scope(&self) -> offer::SearchScope {
        offer::SearchScope::default()
    }

    /// The values on which all members must agree at rest, by their names, as this member has them now. An error says
    /// why a value could not be read.
    #[doc(hidden)]
    async fn digests(&self, _member: &Node) -> BTreeMap<String, Result<String, String>> {
        BTreeMap::new()
    }

    /// Takes the revisions that its clients' answers have carried since `origin`, which is time 0 of the history.
    #[doc(hidden)]
    fn take_revisions(&self, _origin: std::time::Instant) -> Vec<AnsweredRevision> {
        Vec::new()
    }

    /// Whether a single write is slow, as when a program starts for it.
    #[doc(hidden)]
    fn has_slow_writes(&self) -> bool {
        false
    }

    /// The size of the smallest cluster in which all its processes run.
    #[doc(hidden)]
    fn fewest_nodes(&self) -> usize {
        1
    }

    /// Refuses a cluster of a size that its processes do not fit.
    #[doc(hidden)]
    fn check_nodes(&self, _count: usize) -> Result<(), YamlError> {
        Ok(())
    }

    /// Where its HTTP API listens on this node, for a workload that brings its own client. `None` if it has no such API.
    fn api_address(&self, _node: &Node) -> Option<Address> {
        None
    }

    /// The text with the value of each of the system's own options that it names in braces.
    #[doc(hidden)]
    fn insert_options(&self, text: &str) -> String {
        text.to_owned()
    }

    /// How checks ask its members, if that takes more than plain HTTP.
    #[doc(hidden)]
    fn interface(&self) -> Option<Arc<dyn Interface>> {
        None
    }

    /// Clients that do a workload's operations, unless the workload has [its own](crate::workload::OwnClient).
    fn clients(&self, nodes: &[Node], workload: &Arc<dyn Workload>) -> Arc<dyn Clients>;

    /// Clients for the `availability` operation, a write through the system's user-facing interface.
    /// There is one thread per node, in the order of `nodes`.
    fn probes(&self, nodes: &[Node]) -> Arc<dyn Clients>;

    /// The process exits on a node so far. `expected` is set only for an exit by design: the caller knows the faults.
    async fn exits(&self, _node: &Node) -> Result<Vec<ProcessExit>, SystemError> {
        Ok(Vec::new())
    }

    /// The core dumps on the node, including those of earlier runs.
    async fn core_dumps(&self, _node: &Node) -> Result<Vec<CoreDump>, SystemError> {
        Ok(Vec::new())
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CoreDump {
    pub path: PathBuf,
    /// When it was written, nanoseconds since 1970 on the node's clock.
    pub wall_ns: u64,
}
