//! `meta.json`: what was run, on what, and when; and `plan.json`: the faults as planned.

pub mod observed;
pub(crate) mod own_builds;
pub mod record;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use crate::trigger::{FunctionEntry, Moment, OperationPhase, Trigger};
use crate::{membership::known::KnownBehaviour, replica::Replica, trigger::FaultStep};

/// The version of `meta.json` and `plan.json`.
pub const FORMAT_VERSION: u32 = 1;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Phase {
    /// `form`, `load`, `heal`, `recover`, `settle`, `probes`, `final-reads`, `collect`, `check`. `settle` can
    /// come twice.
    pub name: String,
    /// Nanoseconds since the run started; negative before it (forming the cluster).
    pub start_ns: i64,
    /// `None` while the phase runs, or if the controller was killed during it.
    pub end_ns: Option<i64>,
}

/// How a process of the system ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessExit {
    /// Its process id on the node.
    pub pid: u32,
    /// Its exit code, if it exited by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<i32>,
    /// The signal that ended it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signal: Option<i32>,
    /// Whether the kernel reported a core dump.
    #[serde(default)]
    pub core: bool,
    /// Nanoseconds since 1970 on the node's wall clock.
    pub wall_ns: u64,
    /// Whether the harness ended it, by a fault or at the end of the run.
    pub expected: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct NodeMeta {
    pub name: String,
    /// The address that other nodes use.
    pub address: String,
    /// Versions by package or program.
    #[serde(default)]
    pub versions: BTreeMap<String, String>,
    /// Kernel release.
    #[serde(default)]
    pub kernel: String,
    /// The node's wall clock minus the controller's.
    #[serde(default)]
    pub clock_offset_ns: Option<i64>,
    /// Error bound of the offset: half the shortest round trip.
    #[serde(default)]
    pub clock_bound_ns: Option<u64>,
    /// Exits of the system's processes during the run.
    #[serde(default)]
    pub exits: Vec<ProcessExit>,
    /// Core dumps that were found, by path.
    #[serde(default)]
    pub core_dumps: Vec<String>,
    /// Whether `core_pattern` and the size limit would let the harness find a core dump.
    #[serde(default)]
    pub cores_visible: Option<bool>,
    /// Why core dumps would be lost.
    #[serde(default)]
    pub cores_reason: String,
    /// Periods in which the node was unreachable for reasons other than an injected fault.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outages: Vec<Outage>,
    /// Data that could not be collected at the end of the run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unread: Vec<Unread>,
}

/// A period in which a node did not respond to the harness.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outage {
    /// When it had answered last, nanoseconds since the run started.
    pub from_ns: u64,
    /// When it answered again; none if it had not when the run was over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_ns: Option<u64>,
    /// Whether the node rebooted meanwhile and came back without the system running.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restarted: bool,
}

/// Data that could not be collected from a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unread {
    pub what: NodeData,
    /// Why it was not read.
    pub why: String,
}

/// The data collected from every node at the end of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NodeData {
    /// How the system's processes ended.
    Exits,
    CoreDumps,
    /// The system's logs.
    Logs,
}

/// An option's value in a run, and where it came from.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Setting {
    /// The value as it is written in `harness.yaml`.
    pub value: Value,
    /// `--time-limit`, `HARNESS_TIME_LIMIT`, `harness.yaml:3` or `default`.
    pub from: String,
}

impl NodeData {
    /// The name used in messages.
    pub fn words(self) -> &'static str {
        match self {
            Self::Exits => "how processes ended",
            Self::CoreDumps => "core dumps",
            Self::Logs => "logs",
        }
    }
}

/// `meta.json`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Meta {
    /// [`FORMAT_VERSION`].
    pub format_version: u32,
    /// The run's identity: `<UTC time>-<id>`.
    pub id: String,
    /// Version of the harness.
    pub harness_version: String,
    /// Its git commit, if it was built in a checkout; with `-dirty`.
    #[serde(default)]
    pub git_commit: Option<String>,
    /// The system under test: `dqlite`.
    pub system: String,
    /// Whether the system is simulated, which all output must show.
    #[serde(default)]
    pub simulated: bool,
    /// Versions of the system, the same on all nodes or joined by `, `.
    #[serde(default)]
    pub system_versions: BTreeMap<String, String>,
    /// The generation of that version, if the system's releases store membership in different ways.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub system_generation: Option<String>,
    /// Explanations for witnesses of membership; `None` in runs of versions that did not store them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub known_behaviour: Option<KnownBehaviour>,
    pub workload: String,
    /// The requested nemeses, or `none`.
    pub nemesis: Vec<String>,
    #[serde(default)]
    pub provider: String,
    /// Suite of the image.
    #[serde(default)]
    pub suite: String,
    /// Hash of the image's recipe.
    #[serde(default)]
    pub image_hash: String,
    pub nodes: Vec<NodeMeta>,
    /// Each node's copy of the database at the end of the run; empty if the system was not dumped.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replicas: Vec<Replica>,
    pub seed: u64,
    /// The requested load duration.
    pub time_limit_s: f64,
    /// Nanoseconds since 1970 when the run started: time 0 of the history.
    pub started_wall_ns: u64,
    pub phases: Vec<Phase>,
    /// The configuration as merged. Read it through [`record::RecordedConfig`].
    #[serde(default)]
    pub config: Value,
    /// The configuration by option name; empty in older runs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub settings: BTreeMap<String, Setting>,
    /// The run's settings and measurements for its checkers. Read and write them through [`record`].
    #[serde(default)]
    pub workload_options: Value,
    /// The command line as typed.
    #[serde(default)]
    pub command_line: Vec<String>,
    /// Arguments of `harness` that repeat the run with its seed.
    #[serde(default)]
    pub repeat: Vec<String>,
    #[serde(default)]
    pub interrupted: bool,
    /// Errors of the harness itself.
    #[serde(default)]
    pub harness_failures: Vec<String>,
    /// Whether faults were left that could not be healed.
    #[serde(default)]
    pub lab_dirty: bool,
    /// Kernel, CPUs and memory of the controller.
    #[serde(default)]
    pub environment: BTreeMap<String, String>,
    /// The length in bytes of each file that checkers read, by its path in the run's folder. Empty if the run
    /// did not reach its end, and in older runs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub files: BTreeMap<String, u64>,
    /// The checkers that the run called for; empty in older runs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checkers: Vec<RecordedChecker>,
}

/// A checker of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RecordedChecker {
    pub name: String,
    /// As `--options` takes them; null for the defaults.
    #[serde(default)]
    pub options: Value,
}

impl Meta {
    /// The run's start on the wall clock of a node.
    pub fn started_on(&self, node: &NodeMeta) -> u64 {
        let offset_ns = node.clock_offset_ns.unwrap_or(0);
        self.started_wall_ns.saturating_add_signed(offset_ns)
    }

    /// The phase of that name, if the run came to it.
    pub fn phase(&self, name: &str) -> Option<&Phase> {
        self.phases.iter().find(|phase| phase.name == name)
    }
}

/// A planned fault. All random choices are fixed here; targets like `leader` are resolved at injection.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PlannedFault {
    /// Its number, from 1.
    pub id: u32,
    /// Which lane it is in; faults of one lane never overlap.
    pub lane: u32,
    /// As on the command line: `partition`, `kill`, `loss`.
    pub kind: String,
    /// For example `{"share":"30%"}`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub options: BTreeMap<String, String>,
    /// The target's name, such as `leader` or `n1+n2|n3`.
    pub target: String,
    /// When to inject it, milliseconds of load time.
    pub inject_ms: u64,
    /// When to heal it.
    pub heal_ms: u64,
    /// A permutation of the nodes' ordinals: the order in which a target takes nodes.
    pub order: Vec<u32>,
    /// Awaited from `inject_ms` on. Once it fires, the fault is active for `heal_ms - inject_ms`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trigger: Option<Trigger>,
    /// Heals the fault at this step of another fault, or when its duration ends, whichever comes first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<FaultStep>,
}

impl PlannedFault {
    /// As on the command line: `loss/share=30%`.
    pub fn kind_with_options(&self) -> String {
        let options = self.options.iter();
        options.fold(self.kind.clone(), |text, (name, value)| {
            format!("{text}/{name}={value}")
        })
    }
}

/// `plan.json`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Plan {
    /// [`FORMAT_VERSION`].
    pub format_version: u32,
    /// The seed that it was drawn from.
    pub seed: u64,
    /// In the order of their injection.
    pub faults: Vec<PlannedFault>,
}
