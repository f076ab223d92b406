//! The interface for all operations on a node.
//!
//! Contract of every implementation (the conformance suite checks it):
//! - a call returns by its timeout (plus [`TIMEOUT_GRACE`]); a command that ran out of time is
//!   killed with its whole process group before the call returns [`ExitStatus::TimedOut`];
//! - a command that a signal ended is [`ExitStatus::Signal`], never a code of 0;
//! - stdout and stderr are drained concurrently;
//! - output beyond the limit is counted and dropped, never buffered;
//! - a lost connection is [`TransportError::Lost`], and the next call reconnects.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    time::Duration,
};

use async_trait::async_trait;
use harness_core::frame::folder::{FolderListing, ListedFile};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncWrite};

use crate::{TransportError, agent::Agent, patience::scaled, probe::Probes, watch::Watches};

/// How long after its timeout a call may still take to clean up, at most.
pub const TIMEOUT_GRACE: Duration = Duration::from_secs(5);
pub const DEFAULT_EXEC_TIMEOUT: Duration = Duration::from_secs(30);
/// How much of each output stream a command keeps unless it asks for more.
pub const DEFAULT_OUTPUT_LIMIT_BYTES: usize = 4 * 1024 * 1024;

/// A command to run on a node; no shell is involved unless `argv` names one.
#[derive(Clone, Debug)]
pub struct Exec {
    /// Program and arguments.
    pub argv: Vec<String>,
    /// Variables set in addition to the agent's own environment.
    pub env: Vec<(String, String)>,
    /// Bytes for stdin, which is closed after them.
    pub stdin: Vec<u8>,
    pub timeout: Duration,
    /// Bytes kept of each of stdout and stderr.
    pub output_limit_bytes: usize,
}

impl Exec {
    /// A command with the default limits and no input.
    pub fn new<I, S>(argv: I) -> Self
    where
        I: IntoIterator<Item = S>,
        S: Into<String>,
    {
        Self {
            argv: argv.into_iter().map(Into::into).collect(),
            env: Vec::new(),
            stdin: Vec::new(),
            timeout: scaled(DEFAULT_EXEC_TIMEOUT),
            output_limit_bytes: DEFAULT_OUTPUT_LIMIT_BYTES,
        }
    }

    /// A shell script, run by `/bin/sh -c`.
    pub fn shell(script: impl Into<String>) -> Self {
        Self::new(["/bin/sh".into(), "-c".into(), script.into()])
    }

    #[must_use]
    pub fn stdin(mut self, bytes: impl Into<Vec<u8>>) -> Self {
        self.stdin = bytes.into();
        self
    }

    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }
}

/// How a command ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ExitStatus {
    /// It exited by itself with this code.
    Code(i32),
    /// This signal ended it.
    Signal(i32),
    /// It ran out of time and was killed, with its process group.
    TimedOut,
}

impl ExitStatus {
    /// Whether it exited by itself with code 0.
    #[must_use]
    pub fn success(self) -> bool {
        self == Self::Code(0)
    }
}

#[derive(Clone, Debug)]
pub struct Output {
    pub status: ExitStatus,
    /// The first bytes of stdout, up to the limit.
    pub stdout: Vec<u8>,
    /// The first bytes of stderr, up to the limit.
    pub stderr: Vec<u8>,
    /// Bytes of stdout beyond the limit, which were dropped.
    pub stdout_dropped_bytes: u64,
    /// Bytes of stderr beyond the limit, which were dropped.
    pub stderr_dropped_bytes: u64,
    /// Time from its start to its end, on the node's monotonic clock.
    pub duration: Duration,
}

impl Output {
    /// Stdout as text, with what is not UTF-8 replaced.
    pub fn stdout_text(&self) -> String {
        String::from_utf8_lossy(&self.stdout).into_owned()
    }

    /// Stderr as text, with what is not UTF-8 replaced.
    pub fn stderr_text(&self) -> String {
        String::from_utf8_lossy(&self.stderr).into_owned()
    }
}

/// A process that outlives the connection, in its own session.
///
/// The agent's supervisor starts it, writes `pid_file` (`PID STARTTIME`, the start time as
/// in field 22 of `/proc/PID/stat`) before the program runs, appends both outputs to `log_file`, and writes
/// `exit_file` when it ends (one JSON object: `{"pid":7,"code":0}` or `{"pid":7,"signal":9,"core":false}`,
/// with `wall_ns`).
#[derive(Clone, Debug)]
pub struct Daemon {
    /// Program and arguments.
    pub argv: Vec<String>,
    /// Variables set in addition to the agent's own environment.
    pub env: Vec<(String, String)>,
    /// Where its process id goes.
    pub pid_file: PathBuf,
    /// Where its stdout and stderr are appended.
    pub log_file: PathBuf,
    /// Where its end is recorded.
    pub exit_file: PathBuf,
}

/// Something on the node to connect to, as seen from the node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Address {
    /// A TCP address; the connection leaves from the node, so a partition of the node cuts it.
    Tcp(SocketAddr),
    /// A unix socket by path.
    Unix(PathBuf),
    /// An abstract unix socket by name, without the leading NUL byte.
    Abstract(String),
}

/// How far a node's wall clock is from the controller's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockOffset {
    /// Node's wall clock minus controller's, in nanoseconds.
    pub wall_offset_ns: i64,
    /// The node's `CLOCK_MONOTONIC` minus the controller's (not the run's clock), in nanoseconds.
    pub monotonic_offset_ns: i64,
    /// The true offsets lie within this many nanoseconds of the ones given (half the best round trip).
    pub bound_ns: u64,
}

/// A stream to something on a node.
pub trait NodeStream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> NodeStream for T {}

/// Everything that can be done on a node. See the module's contract.
#[async_trait]
pub trait Transport: Send + Sync {
    /// The node's name, for messages.
    fn node(&self) -> &str;

    /// Runs a command, then kills any processes left in its group. Start daemons with [`Transport::spawn`].
    async fn exec(&self, exec: Exec) -> Result<Output, TransportError>;

    /// Starts a process that outlives us, and returns its process id. See [`Daemon`].
    async fn spawn(&self, daemon: Daemon) -> Result<u32, TransportError>;

    /// Reads up to `limit_bytes` of a file from `offset_bytes` on; short reads mean the end of the file.
    async fn read_file(
        &self,
        path: &Path,
        offset_bytes: u64,
        limit_bytes: usize,
    ) -> Result<Vec<u8>, TransportError>;

    /// Lists a folder. A transport may add the first bytes of the files whose names begin with one of `heads`.
    async fn list_folder(
        &self,
        path: &Path,
        _heads: &[&str],
    ) -> Result<FolderListing, TransportError> {
        let mut listing = FolderListing::default();
        listing.path = path.display().to_string();
        let script = format!(
            "cd {} && exec stat -c '%i %s %.9Y+%.9Z %n' -- *",
            crate::shell::quote(&listing.path)
        );
        let output = self.exec(Exec::shell(script)).await?;
        if output.stdout_dropped_bytes > 0 {
            return Err(TransportError::Refused {
                node: self.node().to_owned(),
                what: format!("list {}", listing.path),
                source: std::io::Error::other("it holds too many files"),
            });
        }
        listing
            .files
            .extend(output.stdout_text().lines().filter_map(|line| {
                let (mut words, mut file) = (line.splitn(4, ' '), ListedFile::default());
                (file.inode, file.size_bytes) =
                    (words.next()?.parse().ok()?, words.next()?.parse().ok()?);
                file.times = words.next()?.to_owned();
                Some((words.next()?.to_owned(), file))
            }));
        Ok(listing)
    }

    /// Writes a whole file under a temporary name, then renames it into place. Makes parent folders.
    async fn write_file(&self, path: &Path, mode: u32, bytes: &[u8]) -> Result<(), TransportError>;

    /// Copies a local file to the node, over the bulk session.
    async fn upload(&self, local: &Path, remote: &Path, mode: u32) -> Result<u64, TransportError>;

    /// Copies a file of the node to a local one, over the bulk session; returns its size in bytes. A file
    /// larger than `limit_bytes` is [`TransportError::Refused`] with `EFBIG`, and nothing is left of it.
    async fn download(
        &self,
        remote: &Path,
        local: &Path,
        limit_bytes: u64,
    ) -> Result<u64, TransportError>;

    /// Connects from the node to an address.
    async fn connect(
        &self,
        address: &Address,
        timeout: Duration,
    ) -> Result<Box<dyn NodeStream>, TransportError>;

    /// Measures how far the node's clocks are from ours: the best of several round trips.
    async fn clock_offset(&self) -> Result<ClockOffset, TransportError>;

    /// Whether the node is a container that a pool has made on this machine. No firewall lies between such nodes.
    fn is_pooled_container(&self) -> bool {
        false
    }

    /// Probing functions of programs on the node; `None` if this transport cannot.
    fn probes(&self) -> Option<&dyn Probes> {
        None
    }

    /// The guard, timed signals and reboots; `None` if unsupported.
    fn agent(&self) -> Option<&dyn Agent> {
        None
    }

    /// Watching logs and files on the node; `None` if this transport cannot.
    fn watches(&self) -> Option<&dyn Watches> {
        None
    }

    /// Drops the sessions; the agent ends, daemons live on. The next call reconnects.
    async fn close(&self);
}
