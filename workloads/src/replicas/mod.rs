//! Dumps each node's copy of the database at one position in the replicated log, for `replica-divergence`.
//!
//! dqlite's protocol does not report the applied index, so the position is proven with markers: numbered rows
//! written through the leader. A round writes a marker and dumps each node until its copy has that marker.
//!
//! One round is not enough, because a client's timed-out write may still commit between two dumps. A copy
//! counts as being at marker `n` only if its tables were the same in round `n - 1`, which ended before the
//! marker was written, and in round `n`.

mod dump;

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use harness_checkers::completeness::Copies;
use harness_core::replica::Replica;
use harness_lab::patience::scaled;
use tokio::time::{Instant, sleep, timeout};

pub use self::dump::Dump;
use self::dump::{DatabaseContents, MARKER_TABLE};

/// Two rounds suffice unless a copy lags or a late write changes it.
const ROUND_LIMIT: u64 = 4;
/// How long a node may take to apply a marker. A follower learns of a commit with the next heartbeat.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Timeout of each call of a [`ReplicatedDatabase`].
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// A replicated SQLite database. Errors are fragments that follow "n1 was not compared: ".
#[async_trait]
pub trait ReplicatedDatabase: Send + Sync {
    /// Commits each statement through the leader. Returns the nodes to which the leader sends its log.
    async fn write(&self, statements: &[String]) -> Result<Vec<String>, String>;

    /// The node's own copy, read without consulting the leader.
    async fn dump(&self, node: &str) -> Result<Dump, String>;
}

/// Returns one replica per node, in order. A failure becomes [`Replica::skipped`].
pub async fn collect(database: Arc<dyn ReplicatedDatabase>, nodes: &[String]) -> Vec<Replica> {
    dump_all(database, nodes).await.replicas
}

#[non_exhaustive]
pub struct Dumps {
    pub replicas: Vec<Replica>,
    /// Of the nodes that should have a copy, those that could be judged, and the others.
    pub copies: Copies,
}

/// Like [`collect`], and tells a node that lags or does not answer from one that has no copy.
pub async fn dump_all(database: Arc<dyn ReplicatedDatabase>, nodes: &[String]) -> Dumps {
    let mut copies: Vec<NodeCopy> = nodes.iter().map(|_| NodeCopy::default()).collect();
    for marker in 1..=ROUND_LIMIT {
        let replicating = match bounded(database.write(&marker_statements(marker))).await {
            Ok(replicating) => replicating,
            Err(error) => {
                for copy in copies.iter_mut().filter(|copy| copy.is_pending()) {
                    copy.skipped = Some(format!("no marker could be written: {error}"));
                }
                break;
            }
        };
        let mut reads = Vec::new();
        for (node, copy) in nodes.iter().zip(&mut copies) {
            if !replicating.contains(node) {
                copy.receives_no_log = true;
                copy.exclude("it is a spare or not a member, so it receives no log".to_owned());
            } else if !copy.excluded {
                let read = read_at(Arc::clone(&database), node.clone(), marker);
                reads.push((copy, tokio::spawn(read)));
            }
        }
        for (copy, read) in reads {
            match read.await.unwrap_or_else(|error| Err(error.to_string())) {
                Ok(contents) => copy.update(contents, marker),
                Err(error) => copy.exclude(error),
            }
        }
        if !copies.iter().any(NodeCopy::is_pending) {
            break;
        }
    }
    let named = nodes.iter().zip(&copies);
    let replicas = Vec::from_iter(named.clone().map(|(node, copy)| copy.digest(node, &copies)));
    let holders = named.filter(|(_, copy)| !copy.receives_no_log);
    let is_judged = |node: &str| {
        let mut own = replicas.iter().filter(|replica| replica.node == node);
        own.any(|replica| replica.marker.is_some() || !replica.corruption.is_empty())
    };
    Dumps {
        copies: Copies::of(holders.map(|(node, _)| node.clone()), is_judged),
        replicas,
    }
}

/// The second insert tells the followers that the first is committed, which saves waiting for a heartbeat.
fn marker_statements(marker: u64) -> [String; 3] {
    [
        format!("CREATE TABLE IF NOT EXISTS {MARKER_TABLE} (n INTEGER)"),
        format!("INSERT INTO {MARKER_TABLE} VALUES ({marker})"),
        format!("INSERT INTO {MARKER_TABLE} VALUES (0)"),
    ]
}

async fn bounded<T>(request: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    let late = |_| format!("no answer within {} s", scaled(REQUEST_TIMEOUT).as_secs());
    timeout(scaled(REQUEST_TIMEOUT), request)
        .await
        .map_err(late)?
}

/// Dumps a node until it has the marker or is corrupt. After the timeout, returns the lagging copy.
async fn read_at(
    database: Arc<dyn ReplicatedDatabase>,
    node: String,
    marker: u64,
) -> Result<DatabaseContents, String> {
    let until = Instant::now() + scaled(CATCH_UP_TIMEOUT);
    loop {
        let dump = bounded(database.dump(&node)).await;
        let dump = dump.map_err(|error| format!("its dump failed: {error}"))?;
        let contents = tokio::task::spawn_blocking(move || dump.read())
            .await
            .map_err(|error| error.to_string())?
            .map_err(|error| format!("the harness could not open its dump: {error}"))?;
        let is_final = contents.marker == Some(marker) || !contents.corruption.is_empty();
        if is_final || Instant::now() >= until {
            return Ok(contents);
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// What the rounds so far have shown of one node.
#[derive(Default)]
struct NodeCopy {
    contents: DatabaseContents,
    /// The marker at which `contents` is proven.
    marker: Option<u64>,
    skipped: Option<String>,
    /// The node is not dumped again.
    excluded: bool,
    receives_no_log: bool,
}

impl NodeCopy {
    fn is_pending(&self) -> bool {
        !self.excluded && self.marker.is_none()
    }

    fn exclude(&mut self, why: String) {
        self.excluded = true;
        self.marker = None;
        self.skipped = Some(why);
    }

    fn update(&mut self, contents: DatabaseContents, marker: u64) {
        let before = std::mem::replace(&mut self.contents, contents);
        if !self.contents.corruption.is_empty() {
            return self.exclude("it is corrupt".to_owned());
        }
        let why = if self.contents.marker != Some(marker) || before.marker != Some(marker - 1) {
            Some("it lags behind the leader")
        } else if before.tables != self.contents.tables {
            Some("its tables were still changing")
        } else {
            None
        };
        self.marker = why.is_none().then_some(marker);
        self.skipped = why.map(str::to_owned);
    }

    fn digest(&self, node: &str, all: &[Self]) -> Replica {
        let peers: Vec<&DatabaseContents> = all
            .iter()
            .filter(|peer| peer.marker.is_some() && peer.marker == self.marker)
            .map(|peer| &peer.contents)
            .collect();
        Replica {
            node: node.to_owned(),
            marker: self.marker,
            skipped: self.skipped.clone(),
            corruption: self.contents.corruption.clone(),
            tables: self.contents.digests(&peers),
        }
    }
}
