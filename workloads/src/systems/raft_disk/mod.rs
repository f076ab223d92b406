//! Raft's configurations in a node's data folder, live or stopped, read over the node's transport.
//!
//! A read covers a listing, `metadata1|2`, each snapshot's `.meta` and data header, all closed segments, and
//! the used part of open ones (8 MiB each, mostly zeros). The small files come with the
//! listing. Closed segments are cached by name, inode, size and times. An open one is read on from its last batch.
//!
//! Contract:
//! - nothing on the node is modified, and raft's clean-up at startup is not anticipated;
//! - a folder that changes during a read is retried a bounded number of times, then reported as unread;
//! - a missing folder, or one without a configuration, is a successful read with no members;
//! - if raft would refuse to start or would set entries aside, its members are unread, with raft's message, and a
//!   [`FolderWatch`] reports the flaw;
//! - only a configuration from the log gets an index, **never one from a snapshot**. Raft 0.15 (bookworm)
//!   snapshots the newest configuration, committed or not, under the index of the last committed one, which
//!   is undetectable once the log is trimmed (`dqlite_wire`'s fixture `bookworm-mispaired`). Comparing by
//!   that index would make healthy nodes contradict each other. Differing members still show without an
//!   index;
//! - `committed` is set only where raft would assume it: for the first entry, entries covered by a snapshot
//!   that matches the log, and changes followed by a later change; see [`dqlite_wire::raft::folder`].

mod convert;
mod fetch;
mod state;
#[cfg(test)]
mod tests;

use std::{
    collections::HashMap,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use dqlite_wire::raft::{Folder, ProblemSeverity};
use harness_capabilities::StoreReading;
use harness_core::view::{Reading, UnreadKind};
use harness_lab::Node;
use tokio::sync::Mutex;

use self::fetch::SegmentCache;

pub use self::{
    convert::{OLDER_LIMIT, member},
    state::FolderWatch,
};

/// The label of the node's active configuration.
pub const LABEL: &str = "disk";
/// Maximum number of folders whose closed segments are cached.
const CACHED_FOLDERS: usize = 256;

/// Reads a folder without a cache. Returns at least one reading, the newest configuration first.
pub async fn read(node: &Node, folder: &Path, deadline: Duration) -> Vec<StoreReading> {
    FolderReader::default().read(node, folder, deadline).await
}

/// A node's name and a folder on it.
type FolderOnNode = (String, PathBuf);

/// Reads folders repeatedly, caching closed segments.
#[derive(Default)]
pub struct FolderReader {
    caches: Mutex<HashMap<FolderOnNode, Arc<Mutex<SegmentCache>>>>,
}

impl FolderReader {
    /// Reads a folder. Returns at least one reading: the newest configuration, labelled [`LABEL`], then older
    /// ones that the log holds, labelled [`LOG`](harness_core::view::LOG), the newest of them first.
    pub async fn read(&self, node: &Node, folder: &Path, deadline: Duration) -> Vec<StoreReading> {
        match tokio::time::timeout(deadline, self.read_unbounded(node, folder)).await {
            Ok(Ok(read)) => convert::readings(&read),
            Ok(Err((kind, message))) => vec![unread(kind, message)],
            Err(_) => vec![unread(
                UnreadKind::Timeout,
                format!(
                    "{} was not read within {} ms",
                    folder.display(),
                    deadline.as_millis()
                ),
            )],
        }
    }

    async fn read_unbounded(
        &self,
        node: &Node,
        folder: &Path,
    ) -> Result<Folder, (UnreadKind, String)> {
        let cache = self.cache_for(node, folder).await;
        // Decoded segments stay cached even if the deadline cancels this read.
        let mut cache = cache.lock().await;
        // On a live node these problems can be transient. Auto-recovery counts too: without the affected segment,
        // the folder shows an older configuration than the node's active one.
        let unfit = |read: &Folder| {
            let mut problems = read.problems.iter();
            problems
                .find(|problem| problem.severity >= ProblemSeverity::AutoRecovery)
                .map(ToString::to_string)
        };
        fetch::retried(node, folder, &mut cache, unfit).await
    }

    async fn cache_for(&self, node: &Node, folder: &Path) -> Arc<Mutex<SegmentCache>> {
        let key = (node.name.to_string(), folder.to_owned());
        let mut all = self.caches.lock().await;
        if all.len() >= CACHED_FOLDERS && !all.contains_key(&key) {
            all.clear();
        }
        all.entry(key).or_default().clone()
    }
}

fn unread(kind: UnreadKind, message: String) -> StoreReading {
    StoreReading {
        label: Some(LABEL),
        reading: Reading::Unread { kind, message },
        raft: None,
    }
}
