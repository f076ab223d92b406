//! The JSON payloads of the control frames.
//!
//! Unknown fields are ignored, so an older peer understands a newer one of the same protocol version. Paths
//! and arguments are UTF-8. Errors carry the errno if there is one.
//!
//! ```text
//! Open  {"exec":{"argv":["uname","-r"],"env":[],"stdin":false,"timeout_ms":30000,"output_limit_bytes":4194304}}
//! End   {"exec":{"ending":{"code":0},"stdout_dropped_bytes":0,"stderr_dropped_bytes":0,"duration_ns":1204311,"left_over":0}}
//! End   {"failed":{"errno":2,"message":"No such file or directory (os error 2)"}}
//! ```

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::{
    guard::{GuardEnd, GuardRequest},
    probe::{ProbeEnd, ProbeRequest},
    signal::{SignalEnd, SignalRequest},
    usage::{ProcessUsage, UsageRequest},
    watch::{WatchEnd, WatchRequest},
};

/// The controller's first frame.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Greeting {
    /// [`super::PROTOCOL_VERSION`] as the controller was built with.
    pub protocol: u32,
    /// The controller's version, for messages.
    pub version: String,
}

/// The agent's first frame.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// [`super::PROTOCOL_VERSION`] as the agent was built with.
    pub protocol: u32,
    /// The agent's version.
    pub version: String,
    /// The agent's process id.
    pub pid: u32,
    /// The user that it runs as.
    pub uid: u32,
    /// The kernel's boot id, which changes when the node reboots.
    pub boot_id: String,
    /// The host name.
    pub host: String,
    /// The kernel's release, such as `6.1.0-13-amd64`.
    pub release: String,
    /// The architecture, such as `x86_64`.
    pub machine: String,
    /// Path of the agent's binary on the node.
    pub executable: String,
}

/// The request that opens a stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum AgentRequest {
    /// Runs a command in a process group of its own; ends with [`End::Exec`].
    Exec(ExecRequest),
    /// Starts a daemon under a supervisor; ends with [`End::Spawned`].
    Spawn(SpawnRequest),
    /// Sends a file's bytes as data; ends with [`End::File`].
    ReadFile {
        path: String,
        offset_bytes: u64,
        limit_bytes: u64,
    },
    /// Takes data until `Eof` as a file's new content; ends with [`End::File`].
    WriteFile {
        path: String,
        /// Its permissions.
        mode: u32,
    },
    /// Calls `lstat`; ends with [`End::Stat`].
    Stat { path: String },
    /// Connects; then [`super::FrameKind::Opened`] and data both ways; ends with [`End::Closed`].
    Connect {
        target: ConnectTarget,
        timeout_ms: u64,
    },
    /// Reads the clocks; ends with [`End::Clock`].
    Clock,
    /// Watches functions of a program until the controller sends `Eof`; ends with [`End::Probed`]. See
    /// [`super::probe`].
    Probe(ProbeRequest),
    /// The same, but only the server of a supervised process counts, also after a restart.
    ProbeServer {
        probe: ProbeRequest,
        pid_file: String,
    },
    /// Sets the heal scripts and renews the lease; ends with [`End::Guarded`]. See [`super::guard`].
    Guard(GuardRequest),
    /// Signals a process, optionally at a given time; ends with [`End::Signalled`]. See [`super::signal`].
    Signal(SignalRequest),
    /// Reboots the node, which drops the connection. Ends with [`End::Failed`] on failure.
    Reboot,
    /// Watches logs or files until the controller sends `Eof`; [`super::FrameKind::Opened`], then
    /// [`End::Watched`]. See [`super::watch`].
    Watch(WatchRequest),
    /// Sends a [`FolderListing`](super::folder::FolderListing) as data; ends with [`End::File`].
    ListFolder {
        path: String,
        /// How the names of the files begin whose first bytes are wanted.
        heads: Vec<String>,
    },
    /// Measures a process; ends with [`End::Usage`].
    Usage(UsageRequest),
}

/// The released name of [`AgentRequest`].
pub use self::AgentRequest as Request;

/// A command to run to its end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExecRequest {
    /// Program and arguments.
    pub argv: Vec<String>,
    /// Variables in addition to the agent's own.
    pub env: Vec<(String, String)>,
    /// Whether data and an `Eof` for stdin follow; otherwise stdin is empty.
    pub stdin: bool,
    /// Measured on the node's monotonic clock.
    pub timeout_ms: u64,
    /// Bytes of each output that are sent; the rest is counted.
    pub output_limit_bytes: u64,
}

/// A daemon that outlives the agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpawnRequest {
    /// Program and arguments.
    pub argv: Vec<String>,
    /// Variables in addition to the agent's own.
    pub env: Vec<(String, String)>,
    /// Where `PID STARTTIME` goes.
    pub pid_file: String,
    /// Receives stdout and stderr, appended.
    pub log_file: String,
    /// Receives the exit status.
    pub exit_file: String,
}

/// Something on the node to connect to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ConnectTarget {
    /// A TCP address.
    Tcp(SocketAddr),
    /// A unix socket by path.
    Unix(String),
    /// An abstract unix socket by name, without the leading NUL byte.
    Abstract(String),
}

/// How a process ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ending {
    /// It exited by itself with this code.
    Code(i32),
    /// This signal ended it.
    Signal(i32),
    /// It ran out of time and was killed.
    TimedOut,
    /// Its stream was cancelled and it was killed.
    Cancelled,
}

/// How a stream ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum End {
    /// A command ended.
    Exec(ExecEnd),
    /// A daemon was started.
    Spawned {
        /// Its process id (not its supervisor's).
        pid: u32,
    },
    /// A file was read or written.
    File {
        /// Bytes sent or written.
        bytes: u64,
    },
    Stat(Stat),
    /// A connection was closed by both sides.
    Closed,
    /// The clocks were read.
    Clock(ClockReading),
    /// Probes were detached.
    Probed(ProbeEnd),
    /// The guard was updated.
    Guarded(GuardEnd),
    /// A process was signalled.
    Signalled(SignalEnd),
    /// The watch ended.
    Watched(WatchEnd),
    Failed(AgentFailure),
    /// A process was measured.
    Usage(ProcessUsage),
}

/// How a command ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExecEnd {
    /// How its process ended.
    pub ending: Ending,
    /// Bytes of standard output beyond the limit.
    pub stdout_dropped_bytes: u64,
    /// Bytes of standard error beyond the limit.
    pub stderr_dropped_bytes: u64,
    /// From its start to its end, on the node's monotonic clock.
    pub duration_ns: u64,
    /// Processes of its group that survived all attempts to kill them.
    pub left_over: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stat {
    pub size_bytes: u64,
    /// Its kind and permissions, as in `st_mode`.
    pub mode: u32,
    /// The user that owns it.
    pub uid: u32,
    /// The time of its last change of content, in nanoseconds since 1970.
    pub modified_ns: i64,
}

/// The node's clocks, read one right after the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockReading {
    /// `CLOCK_REALTIME` in nanoseconds.
    pub wall_ns: i64,
    /// `CLOCK_MONOTONIC` in nanoseconds.
    pub monotonic_ns: i64,
}

/// The error of a failed request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentFailure {
    /// `None` if the error did not come from the kernel.
    pub errno: Option<i32>,
    pub message: String,
}

/// The released name of [`AgentFailure`].
pub use self::AgentFailure as Failure;
