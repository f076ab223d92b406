//! The sources of membership in `dqlite-demo`: raft's configuration, live and on disk, and `cluster.yaml`.
//!
//! | source | label | read from | on a stopped node |
//! | --- | --- | --- | --- |
//! | `raft` | `socket` | a CLUSTER request from the node to its own listener | `stopped` |
//! | `raft` | `disk`, `log` | its data folder: see [`raft_disk`] | read |
//! | `cache` | `cluster.yaml` | go-dqlite's cached members, refreshed every [`super::ROLES_PERIOD`] | read |
//!
//! CLUSTER returns neither index nor term, so the term is read from the metadata files before and after it.
//! Raft persists a term before acting in it: if both reads agree, the responses belong to that term.
//!
//! **A leader is recorded only if it names itself.** A follower in a new term names the old leader until the
//! new one contacts it, which would falsely show two leaders in one term. A follower's answer is therefore
//! stored separately, in [`RaftPosition::follows`].

use std::time::Duration;

use async_trait::async_trait;
use dqlite_wire::{
    client::{ClientError, Deadline, LostCause, NotSentCause},
    raft::{Metadata, metadata::METADATA_BYTES},
};
use harness_capabilities::{ReadCost, SourceStore, Sources, Start, StoreReading};
use harness_core::view::{Member, RaftPosition, Reading, Source, UnreadKind};
use harness_lab::{Node, remedy};

use super::{
    Dqlite, outcome, paths,
    polls::{self, PollConnection},
};
use crate::systems::{cluster_yaml, raft_disk};

/// The label of the node's own answer.
pub const SOCKET: &str = "socket";
/// The label of go-dqlite's file.
pub const CLUSTER_YAML: &str = cluster_yaml::LABEL;

const STORES: [SourceStore; 3] = [
    SourceStore {
        source: Source::Raft,
        label: Some(SOCKET),
        cost: ReadCost::Low,
    },
    SourceStore {
        source: Source::Raft,
        label: Some(raft_disk::LABEL),
        cost: ReadCost::High,
    },
    SourceStore {
        source: Source::Cache,
        label: Some(CLUSTER_YAML),
        cost: ReadCost::Low,
    },
];

/// The term in the newest valid metadata file.
fn term_in(files: [&[u8]; 2]) -> Option<u64> {
    let whole = files
        .into_iter()
        .filter_map(|bytes| Metadata::decode(bytes).ok());
    whole
        .max_by_key(|metadata| metadata.version)
        .map(|metadata| metadata.term)
}

async fn term(node: &Node) -> Option<u64> {
    let folder = paths::data_folder(node);
    let limit_bytes = usize::try_from(METADATA_BYTES).ok()?;
    let file = async |name| {
        node.transport
            .read_file(&folder.join(name), 0, limit_bytes)
            .await
            .unwrap_or_default()
    };
    let (one, two) = tokio::join!(file("metadata1"), file("metadata2"));
    term_in([&one, &two])
}

fn unread(kind: UnreadKind, message: String) -> Reading {
    Reading::Unread { kind, message }
}

fn kind(error: &ClientError) -> UnreadKind {
    match error {
        ClientError::Rejected { .. } => UnreadKind::Refused,
        ClientError::Lost(LostCause::Timeout)
        | ClientError::NotSent(NotSentCause::ConnectTimeout | NotSentCause::DeadlineOver) => {
            UnreadKind::Timeout
        }
        ClientError::NotSent(_) | ClientError::Lost(_) => UnreadKind::Error,
    }
}

/// The position has a term only if that is still the one which the connection has noted.
async fn query(
    poll: &mut PollConnection,
    node: &Node,
    deadline: Deadline,
) -> Result<(Vec<Member>, RaftPosition), ClientError> {
    let leader = poll.connection.leader(deadline).await?;
    let servers = poll.connection.cluster(deadline).await?;
    let before = std::mem::replace(&mut poll.note, term(node).await);
    let members = servers
        .iter()
        .map(|server| raft_disk::member(server.id, &server.address, server.role))
        .collect();
    let (itself, other) = match leader {
        Some(leader) if leader.address == paths::db_address(node) => (Some(leader.id), None),
        other => (None, other.map(|leader| leader.id)),
    };
    let position = RaftPosition {
        term: before.filter(|_| before == poll.note),
        leader: itself,
        follows: other,
        ..RaftPosition::default()
    };
    Ok((members, position))
}

impl Dqlite {
    async fn query_socket(
        &self,
        node: &Node,
        deadline: Deadline,
    ) -> Result<(Vec<Member>, RaftPosition), ClientError> {
        if let Some(mut poll) = self.polls.take(&paths::db_address(node))
            && let Ok((members, position)) = query(&mut poll, node, deadline).await
            && position.term.is_some()
        {
            self.polls.keep(poll);
            return Ok((members, position));
        }
        let mut poll = polls::open(node, deadline).await?;
        poll.note = term(node).await;
        let answer = query(&mut poll, node, deadline).await?;
        self.polls.keep(poll);
        Ok(answer)
    }

    async fn read_socket(&self, node: &Node, deadline: Deadline) -> StoreReading {
        let label = Some(SOCKET);
        let error = match self.query_socket(node, deadline).await {
            Ok((members, position)) => {
                return StoreReading {
                    label,
                    reading: Reading::Members(members),
                    raft: Some(position),
                };
            }
            Err(error) => error,
        };
        let mut reading = unread(kind(&error), remedy::chain(&error));
        if outcome::is_no_listener(&error) && matches!(self.is_running(node).await, Ok(false)) {
            let message = format!("no {} runs on {}", paths::PROGRAM, node.name);
            reading = unread(UnreadKind::Stopped, message);
        }
        StoreReading::new(label, reading)
    }

    async fn read_yaml(&self, node: &Node) -> StoreReading {
        StoreReading::new(
            Some(CLUSTER_YAML),
            match cluster_yaml_of(node).await {
                Ok(members) => Reading::Members(members),
                Err(message) => unread(UnreadKind::Error, message),
            },
        )
    }
}

/// The members in a node's `cluster.yaml`; empty for a node that stands by.
pub(super) async fn cluster_yaml_of(node: &Node) -> Result<Vec<Member>, String> {
    cluster_yaml::read(node, &paths::data_folder(node)).await
}

#[async_trait]
impl Sources for Dqlite {
    fn stores(&self) -> &[SourceStore] {
        &STORES
    }

    async fn read(
        &self,
        node: &Node,
        store: &SourceStore,
        deadline: Duration,
    ) -> Vec<StoreReading> {
        let reading = async {
            match (store.source, store.label) {
                (Source::Raft, Some(SOCKET)) => {
                    vec![self.read_socket(node, Deadline::after(deadline)).await]
                }
                (Source::Raft, _) => {
                    let folder = paths::data_folder(node);
                    self.disk.read(node, &folder, deadline).await
                }
                _ => vec![self.read_yaml(node).await],
            }
        };
        match tokio::time::timeout(deadline, reading).await {
            Ok(readings) => readings,
            Err(_) => vec![StoreReading::new(
                store.label,
                unread(
                    UnreadKind::Timeout,
                    format!("no answer within {} ms", deadline.as_millis()),
                ),
            )],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn term_comes_from_the_newest_valid_metadata() {
        let file = |version: u64, term: u64| -> Vec<u8> {
            let words = [1, version, term, 0];
            words
                .iter()
                .flat_map(|word: &u64| word.to_le_bytes())
                .collect()
        };
        let (older, newer) = (file(4, 2), file(5, 3));
        for (files, expected) in [
            ([&older[..], &newer[..]], Some(3)),
            ([&newer[..], &older[..]], Some(3)),
            ([&older[..], &newer[..31]], Some(2)),
            ([&[], &[]], None),
        ] {
            assert_eq!(term_in(files), expected);
        }
    }

    #[test]
    fn socket_errors_map_to_unread_kinds() {
        let table = [
            (ClientError::Lost(LostCause::Timeout), UnreadKind::Timeout),
            (
                ClientError::NotSent(NotSentCause::ConnectTimeout),
                UnreadKind::Timeout,
            ),
            (ClientError::Lost(LostCause::Closed), UnreadKind::Error),
            (
                ClientError::Rejected {
                    code: 1,
                    message: String::new(),
                },
                UnreadKind::Refused,
            ),
        ];
        for (error, expected) in table {
            assert_eq!(kind(&error), expected, "{error:?}");
        }
    }
}
