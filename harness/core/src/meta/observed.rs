//! What a run observed of its daemons: who led and voted, what each used, and which were started again.

use std::{collections::BTreeMap, fmt::Display};

use serde::{Deserialize, Serialize};

use super::{ProcessExit, record::keys};

/// The key under which a run's record stores [`Observed`].
pub const OPTION: &str = keys::OBSERVED;
/// The key under which a run's record stores the name of each exit's process.
pub const EXITED: &str = keys::EXITED_PROCESSES;

/// An exit's key in [`Measurements::exited_processes`](super::record::Measurements::exited_processes).
pub fn exit_key(exit: &ProcessExit) -> String {
    format!("{}@{}", exit.pid, exit.wall_ns)
}

/// `n1 (sentinel)` or `812 (sentinel)`: a node or a pid, with the name of the process if it has one.
pub fn with_process(what: &dyn Display, process: Option<&str>) -> String {
    process.map_or_else(|| what.to_string(), |name| format!("{what} ({name})"))
}

/// Times are nanoseconds of the history, and each list is in their order.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Observed {
    /// Each change of the leader that most nodes name during the load; `None` if they name none.
    pub leaders: Vec<(u64, Option<String>)>,
    pub voters: Vec<(u64, Vec<String>)>,
    /// For each named process that only some nodes run, those nodes. Service may need a majority of each.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub roles: Vec<Vec<String>>,
    /// Nodes whose daemon had exited by itself.
    pub restarts: Vec<(u64, String)>,
    /// By node, [with the process](with_process).
    pub usage: BTreeMap<String, Vec<Usage>>,
}

/// Of a daemon with its child processes.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Usage {
    pub at_ns: u64,
    pub pid: u32,
    /// Resident and not backed by a file.
    pub memory_kib: Option<u64>,
    pub descriptors: Option<u64>,
    pub data_kib: Option<u64>,
}
