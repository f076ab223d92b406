//! Watching a node's files: the messages of [`super::message::AgentRequest::Watch`].
//!
//! After the agent sends `Opened`, no event is missed. The stream ends at the nth match, or when the
//! controller sends `Eof`:
//!
//! ```text
//! Open   {"watch":{"what":{"log":{"paths":["/srv/harness/dqlite/dqlite.log"],"pattern":"became leader"}},"nth":1}}
//! Opened
//! End    {"watched":{"hit":{"path":"/srv/harness/dqlite/dqlite.log","text":"… became leader","monotonic_ns":5120004,"wall_ns":1763800000000000000},"seen":1}}
//! ```
//!
//! Only events after `Opened` count. A log and its parent directories are followed across renaming, removal,
//! truncation and re-creation, without polling.

use serde::{Deserialize, Serialize};

/// Only this prefix of a log line is matched.
pub const MAX_LINE_BYTES: usize = 64 * 1024;
/// Reported lines and paths are truncated to this length.
pub const MAX_REPORTED_CHARS: usize = 300;
/// Maximum number of files followed at once.
pub const MAX_PATHS: usize = 64;
/// Maximum number of directories that a glob may traverse.
pub const MAX_FOLDERS: usize = 4096;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchRequest {
    pub what: WatchTarget,
    /// The match that ends the watch, from 1.
    pub nth: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WatchTarget {
    /// Lines that are appended to files; the files may not be there yet.
    Log {
        /// The files; 1 to [`MAX_PATHS`].
        paths: Vec<String>,
        /// A regular expression that matches somewhere in the line.
        pattern: String,
    },
    /// Files that match a glob.
    File {
        /// An absolute path: `*` and `?` match within a name, `**` across directories.
        glob: String,
        event: FileEvent,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FileEvent {
    /// Created or renamed to this name.
    Created,
    /// Written or truncated.
    Changed,
    /// Deleted or renamed away.
    Removed,
}

impl FileEvent {
    /// All variants with their names.
    pub const ALL: [(Self, &'static str); 3] = [
        (Self::Created, "created"),
        (Self::Changed, "changed"),
        (Self::Removed, "removed"),
    ];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Created => "created",
            Self::Changed => "changed",
            Self::Removed => "removed",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchHit {
    pub path: String,
    /// The log line, possibly truncated; empty for a file event.
    pub text: String,
    /// When it was noticed: the node's `CLOCK_MONOTONIC` in nanoseconds.
    pub monotonic_ns: i64,
    /// The same on the node's wall clock, in nanoseconds since 1970.
    pub wall_ns: i64,
}

/// The result of a watch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchEnd {
    /// The nth match, if it occurred.
    pub hit: Option<WatchHit>,
    /// Number of matches.
    pub seen: u64,
}
