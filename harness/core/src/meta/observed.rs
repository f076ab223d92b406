//! What a run observed of its daemons: who led and voted, what each used, and which were started again.

use std::{collections::BTreeMap, fmt::Display};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Meta, ProcessExit};

/// The field of `workload_options` that holds [`Observed`]. Older runs lack it.
pub const OPTION: &str = "observed";
/// The field of `workload_options` with the name of each exit's process, if the system names them.
pub const EXITED: &str = "exited_processes";

/// An exit's key in [`EXITED`].
pub fn exit_key(exit: &ProcessExit) -> String {
    format!("{}@{}", exit.pid, exit.wall_ns)
}

/// `n1 (sentinel)` or `812 (sentinel)`: a node or a pid, with the name of the process if it has one.
pub fn with_process(what: &dyn Display, process: Option<&str>) -> String {
    process.map_or_else(|| what.to_string(), |name| format!("{what} ({name})"))
}

impl Meta {
    pub fn process_of(&self, exit: &ProcessExit) -> Option<&str> {
        self.workload_options.get(EXITED)?[exit_key(exit)].as_str()
    }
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

impl Observed {
    pub fn of(workload_options: &Value) -> Self {
        Self::deserialize(&workload_options[OPTION]).unwrap_or_default()
    }
}
