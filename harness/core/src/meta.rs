//! `meta.json`: what was run, on what, and when; and `plan.json`: the faults as planned.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use crate::trigger::{FunctionEntry, Moment, OperationPhase, Trigger};
use crate::{membership::known::KnownBehaviour, trigger::FaultStep};

/// The version of `meta.json` and `plan.json`.
pub const FORMAT_VERSION: u32 = 1;

/// A stretch of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Phase {
    /// `form`, `load`, `heal`, `recover`, `settle`, `probes`, `final-reads`, `collect`, `check`. `settle` can come twice.
    pub name: String,
    /// Nanoseconds since the run began; negative before it (forming the cluster).
    pub start_ns: i64,
    /// None while it goes on, or if the controller was killed in it.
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
    /// Whether the kernel says that it wrote a core dump.
    #[serde(default)]
    pub core: bool,
    /// Nanoseconds since 1970 on the node's wall clock.
    pub wall_ns: u64,
    /// Whether we ended it: by a fault, or when the run was over.
    pub expected: bool,
}

/// What is known of one node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct NodeMeta {
    pub name: String,
    /// Its address among the nodes.
    pub address: String,
    /// Versions by package or program.
    #[serde(default)]
    pub versions: BTreeMap<String, String>,
    /// Kernel release.
    #[serde(default)]
    pub kernel: String,
    /// Node's wall clock minus ours, nanoseconds, and the bound of its error.
    #[serde(default)]
    pub clock_offset_ns: Option<i64>,
    /// Half the best round trip, nanoseconds.
    #[serde(default)]
    pub clock_bound_ns: Option<u64>,
    /// How processes of the system ended while the run went on.
    #[serde(default)]
    pub exits: Vec<ProcessExit>,
    /// Core dumps that were found, by path.
    #[serde(default)]
    pub core_dumps: Vec<String>,
    /// Whether a core dump would have been seen: `core_pattern` keeps it where we look, and the limit allows it.
    #[serde(default)]
    pub cores_visible: Option<bool>,
    /// Why core dumps would be lost.
    #[serde(default)]
    pub cores_reason: String,
    /// Times at which the harness did not reach it, and no fault of the harness was why.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outages: Vec<Outage>,
    /// What was to be read on it when the run was over, and could not be.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unread: Vec<Unread>,
}

/// A time at which a node did not answer the harness.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outage {
    /// When it had answered last, nanoseconds since the run began.
    pub from_ns: u64,
    /// When it answered again; none if it had not when the run was over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_ns: Option<u64>,
    /// Whether it had been started anew meanwhile, with nothing of the system running on it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restarted: bool,
}

/// Something on a node that was not read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unread {
    pub what: NodeData,
    /// Why it was not read.
    pub why: String,
}

/// What is read on every node when a run is over.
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
    /// For people.
    #[must_use]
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
    /// Whether it is a simulation: said everywhere.
    #[serde(default)]
    pub simulated: bool,
    /// Versions of the system, the same on all nodes or joined by `, `.
    #[serde(default)]
    pub system_versions: BTreeMap<String, String>,
    /// Explanations for witnesses of membership; `None` in runs of versions that did not store them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub known_behaviour: Option<KnownBehaviour>,
    pub workload: String,
    /// The nemeses as asked, `none` if none.
    pub nemesis: Vec<String>,
    /// Provider, image and suite.
    #[serde(default)]
    pub provider: String,
    /// Suite of the image.
    #[serde(default)]
    pub suite: String,
    /// Hash of the image's recipe.
    #[serde(default)]
    pub image_hash: String,
    pub nodes: Vec<NodeMeta>,
    pub seed: u64,
    /// Seconds that load lasts, as asked.
    pub time_limit_s: f64,
    /// Nanoseconds since 1970 when the run began: time 0 of the history.
    pub started_wall_ns: u64,
    /// What it went through.
    pub phases: Vec<Phase>,
    /// The configuration as merged.
    #[serde(default)]
    pub config: Value,
    /// The same by the names that users write; runs of older versions have none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub settings: BTreeMap<String, Setting>,
    /// What the workload's checkers need to know, such as `{"total":100}`.
    #[serde(default)]
    pub workload_options: Value,
    /// The command line as typed, and the one that repeats the run.
    #[serde(default)]
    pub command_line: Vec<String>,
    /// Arguments of `harness` that repeat the run with its seed.
    #[serde(default)]
    pub repeat: Vec<String>,
    /// Whether somebody interrupted it.
    #[serde(default)]
    pub interrupted: bool,
    /// What went wrong with the harness itself.
    #[serde(default)]
    pub harness_failures: Vec<String>,
    /// Whether faults were left that could not be healed.
    #[serde(default)]
    pub lab_dirty: bool,
    /// Kernel, processors and memory of the controller.
    #[serde(default)]
    pub environment: BTreeMap<String, String>,
}

impl Meta {
    /// The phase of that name, if the run came to it.
    #[must_use]
    pub fn phase(&self, name: &str) -> Option<&Phase> {
        self.phases.iter().find(|phase| phase.name == name)
    }
}

/// One fault as planned. Targets like `leader` are resolved when it is injected; what chance decides is decided here.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PlannedFault {
    /// Its number, from 1.
    pub id: u32,
    /// Which lane it is in; faults of one lane never overlap.
    pub lane: u32,
    /// As on the command line: `partition`, `kill`, `loss`.
    pub kind: String,
    /// What was chosen about it: `{"share":"30%"}`.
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
    /// What it waits for from `inject_ms` on, if not for that time alone. Then it is on for as long as `heal_ms` is after `inject_ms`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trigger: Option<Trigger>,
    /// What its healing waits for; it is healed at the latest when its time is over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<FaultStep>,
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
