//! What a run observed of its daemons: who led and voted, what each used, and which were started again.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The field of `workload_options` that holds [`Observed`]. Older runs lack it.
pub const OPTION: &str = "observed";

/// Times are nanoseconds of the history, and each list is in their order.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Observed {
    /// Each change of the leader that most nodes name during the load; `None` if they name none.
    pub leaders: Vec<(u64, Option<String>)>,
    pub voters: Vec<(u64, Vec<String>)>,
    /// Nodes whose daemon had exited by itself.
    pub restarts: Vec<(u64, String)>,
    /// By node.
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
