//! The parts of reading a source that do not depend on the product: raft's answer, and why a read failed.

use std::{fmt::Debug, time::Duration};

use dqlite_wire::client::{ClientError, LostCause, NotSentCause};
use harness_capabilities::{ReadCost, SourceStore, StoreReading};
use harness_core::{
    event::ANSWERED_ERROR,
    view::{Member, RaftPosition, Reading, Source, UnreadKind},
};
use harness_lab::Node;

use super::{
    Product, RestDaemon,
    polling::{OwnAnswer, Question},
    rest::RestError,
    wire,
};
use crate::systems::raft_disk;

/// Why a source could not be read.
#[derive(Debug)]
pub(crate) struct SourceReadError {
    pub kind: UnreadKind,
    pub message: String,
}

pub(crate) type SourceResult = Result<(Vec<Member>, Option<RaftPosition>), SourceReadError>;

pub(crate) const fn source_store(
    source: Source,
    label: Option<&'static str>,
    cost: ReadCost,
) -> SourceStore {
    SourceStore {
        source,
        label,
        cost,
    }
}

pub(crate) fn unread(kind: UnreadKind, message: impl Into<String>) -> SourceReadError {
    SourceReadError {
        kind,
        message: message.into(),
    }
}

pub(crate) fn malformed_value(what: &str, row: &impl Debug) -> SourceReadError {
    unread(UnreadKind::Error, format!("{what} is malformed: {row:?}"))
}

pub(crate) async fn read_within(
    deadline: Duration,
    store: &SourceStore,
    read: impl Future<Output = SourceResult>,
) -> Vec<StoreReading> {
    let read = tokio::time::timeout(deadline, read)
        .await
        .unwrap_or_else(|_| {
            let message = format!("no answer within {} ms", deadline.as_millis());
            Err(unread(UnreadKind::Timeout, message))
        });
    let (reading, raft) = match read {
        Ok((members, raft)) => (Reading::Members(members), raft),
        Err(SourceReadError { kind, message }) => (Reading::Unread { kind, message }, None),
    };
    vec![StoreReading {
        label: store.label,
        reading,
        raft,
    }]
}

impl<P: Product> RestDaemon<P> {
    /// Classifies a failed request. A source counts as `stopped` only if the process is gone.
    pub(crate) async fn why_unread(&self, node: &Node, error: RestError) -> SourceReadError {
        if !error.is_no_listener() {
            let kind = match error.kind() {
                "timeout" => UnreadKind::Timeout,
                ANSWERED_ERROR => UnreadKind::Refused,
                _ => UnreadKind::Error,
            };
            return unread(kind, error.describe());
        }
        match P::PROCESS.running_by_files(node).await {
            Ok(None) => unread(
                UnreadKind::Stopped,
                format!("{} is not running", P::PROCESS.program),
            ),
            Ok(Some(pid)) => unread(
                UnreadKind::Refused,
                format!("process {pid} is running but not listening on its socket"),
            ),
            Err(error) => unread(UnreadKind::Error, error.to_string()),
        }
    }

    /// The node's own raft configuration, committed or not. `clustered` is awaited only if the daemon serves
    /// no dqlite.
    pub(crate) async fn read_raft(
        &self,
        node: &Node,
        deadline: Duration,
        clustered: impl Future<Output = Result<bool, RestError>>,
    ) -> SourceResult {
        let error = match self.request_raft(node, deadline).await {
            Ok(answer) => return Ok(answer),
            Err(error) => error,
        };
        let kind = match &error {
            _ if wire::not_served(&error) => match clustered.await {
                Ok(false) => return Ok((Vec::new(), None)),
                Ok(true) => UnreadKind::Refused,
                Err(error) => return Err(self.why_unread(node, error).await),
            },
            ClientError::Lost(LostCause::Timeout)
            | ClientError::NotSent(NotSentCause::ConnectTimeout) => UnreadKind::Timeout,
            ClientError::Rejected { .. } => UnreadKind::Refused,
            _ => UnreadKind::Error,
        };
        Err(match std::error::Error::source(&error) {
            Some(cause) => unread(kind, format!("{error}: {cause}")),
            None => unread(kind, error.to_string()),
        })
    }

    async fn request_raft(
        &self,
        node: &Node,
        deadline: Duration,
    ) -> Result<(Vec<Member>, Option<RaftPosition>), ClientError> {
        let answer = self.ask_own_dqlite(node, Question::LeaderAndServers, deadline);
        let OwnAnswer { leader, servers } = answer.await?;
        // An LXD outside a cluster lists itself at the address `1`.
        let members: Vec<Member> = servers
            .iter()
            .filter(|server| server.address.contains(':'))
            .map(|server| raft_disk::member(server.id, &server.address, server.role))
            .collect();
        let position = leader
            .filter(|_| !members.is_empty())
            .map(|leader| RaftPosition {
                leader: Some(leader.id),
                ..RaftPosition::default()
            });
        Ok((members, position))
    }
}
