//! What a process and its descendants use, read from `/proc` by the agent itself. A shell script that reads the same
//! every two seconds would cost more than an idle daemon.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct UsageRequest {
    pub pid: u32,
    /// A folder whose size is wanted too.
    pub data_folder: Option<String>,
}

/// All numbers cover the process and its descendants.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ProcessUsage {
    /// Resident memory that no file backs. It is 0 if the process has ended.
    pub memory_kib: u64,
    pub descriptors: u64,
    /// The space of the folder on its own file system, as `du -skx` counts it. `None` if the folder is not there.
    pub data_kib: Option<u64>,
    /// For each thread, by its id, the time that it has spent on a run queue. Empty if the kernel does not count that.
    pub queued_ns: BTreeMap<u32, u64>,
    /// For each processor of the node, the time that the host of a virtual machine gave to others.
    pub stolen_ns: Vec<u64>,
    /// The device and the inode of the program that the process runs, or if it is an init, that its child runs.
    #[serde(default)]
    pub program: Option<(u64, u64)>,
}
