//! Connections to dqlite's wire protocol, made from a node.
//!
//! A client's connections originate on its node, like an application's, so partitioning the node cuts off its
//! clients too. Leader discovery starts at that node and continues with the others, because stand-bys and
//! spares do not know the leader.

use std::{collections::BTreeSet, io, sync::Arc, time::Duration};

use async_trait::async_trait;
use dqlite_wire::{
    Role,
    client::{
        ClientError, ConnectionLimits, Connector, Deadline, DiscoverError, DiscoverOptions,
        LeaderConnection, connect, connect_leader,
    },
    outcome::Sent,
    wire::response::Server,
};
use harness_capabilities::ChangeError;
use harness_core::order::OrderBy;
use harness_lab::{Address, Node, TransportError};

use super::{
    outcome, paths,
    polls::{self, PollConnections},
    sources,
};
use crate::{
    sql::{LeaderConnector, SqlStream},
    systems::node_queries::{most_common_answer, socket_address},
};

/// Timeout per node when querying several.
const QUERY_TIMEOUT: Duration = Duration::from_millis(800);
/// Timeout per node during leader discovery.
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(1500);

/// Pause between rounds of leader discovery.
const DISCOVERY_PAUSE: Duration = Duration::from_millis(100);

/// TCP from the client's node to this address of a node: dqlite's own, or that of a gateway, which always answers as the leader.
pub(super) struct OverTcp(pub fn(&Node) -> String);

#[async_trait]
impl LeaderConnector for OverTcp {
    async fn to_leader(
        &self,
        node: &Node,
        nodes: &[Node],
        timeout: Duration,
    ) -> Result<LeaderConnection<SqlStream>, DiscoverError> {
        discover(node, nodes, self.0, timeout).await
    }
}

/// Connects from one node.
pub struct NodeConnector<'a> {
    node: &'a Node,
    timeout: Duration,
}

impl<'a> NodeConnector<'a> {
    pub fn new(node: &'a Node, timeout: Duration) -> Self {
        Self { node, timeout }
    }
}

impl Connector for NodeConnector<'_> {
    type Stream = SqlStream;

    async fn connect(&self, address: &str) -> io::Result<SqlStream> {
        let address = socket_address(address)?;
        match self
            .node
            .transport
            .connect(&Address::Tcp(address), self.timeout)
            .await
        {
            Ok(stream) => Ok(stream),
            Err(TransportError::Refused { source, .. }) => Err(source),
            Err(error) => Err(io::Error::other(error)),
        }
    }
}

/// One member as dqlite lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RaftMember {
    /// Its raft id.
    pub id: u64,
    pub address: String,
    pub role: Option<Role>,
}

impl From<Server> for RaftMember {
    fn from(server: Server) -> Self {
        Self {
            id: server.id,
            address: server.address,
            role: server.role,
        }
    }
}

impl RaftMember {
    pub fn is_voter(&self) -> bool {
        self.role == Some(Role::Voter)
    }
}

/// Connects to the leader from `node`, asking that node first.
pub async fn to_leader(
    node: &Node,
    nodes: &[Node],
    timeout: Duration,
) -> Result<LeaderConnection<SqlStream>, DiscoverError> {
    discover(node, nodes, paths::db_address, timeout).await
}

async fn discover(
    node: &Node,
    nodes: &[Node],
    address: fn(&Node) -> String,
    timeout: Duration,
) -> Result<LeaderConnection<SqlStream>, DiscoverError> {
    let mut seeds = vec![address(node)];
    // Start at the next node, so that clients do not all query the same one first.
    let others = nodes
        .iter()
        .cycle()
        .skip(node.ordinal + 1)
        .take(nodes.len())
        .filter(|other| other.name != node.name);
    seeds.extend(others.map(address));
    let options = DiscoverOptions {
        attempt_timeout: ATTEMPT_TIMEOUT.min(timeout),
        limits: ConnectionLimits::default(),
    };
    connect_leader(
        &NodeConnector::new(node, options.attempt_timeout),
        &seeds,
        options,
        Deadline::after(timeout),
    )
    .await
}

pub type LeaderSession = LeaderConnection<SqlStream>;

/// The members in one node's own configuration, committed or not.
pub async fn members_at(node: &Node, deadline: Deadline) -> Result<Vec<RaftMember>, ClientError> {
    let deadline = deadline.within(ATTEMPT_TIMEOUT);
    let connector = NodeConnector::new(node, ATTEMPT_TIMEOUT);
    let address = paths::db_address(node);
    let mut connection =
        connect(&connector, &address, ConnectionLimits::default(), deadline).await?;
    let servers = connection.cluster(deadline).await?;
    Ok(servers.into_iter().map(RaftMember::from).collect())
}

/// The members as the leader lists them.
/// Errors: always a refusal, since the request is read-only.
pub async fn members(
    leader: &mut LeaderSession,
    deadline: Deadline,
) -> Result<Vec<RaftMember>, ChangeError> {
    let servers = leader
        .connection
        .cluster(deadline.within(ATTEMPT_TIMEOUT))
        .await
        .map_err(|error| outcome::from_wire_error(&error, Sent::ReadOnly))?;
    Ok(servers.into_iter().map(RaftMember::from).collect())
}

/// Connects from `via` to its cluster's leader, retrying until the deadline as go-dqlite does.
/// Errors: always a refusal, since all requests are read-only.
pub async fn leader_via(via: &Node, deadline: Deadline) -> Result<LeaderSession, ChangeError> {
    loop {
        let last = match discover_via(via, deadline).await {
            Ok(leader) => return Ok(leader),
            Err(error) => error,
        };
        let is_over = deadline.within(DISCOVERY_PAUSE * 2) >= deadline;
        if is_over || !outcome::is_retryable(&last) {
            return Err(last);
        }
        tokio::time::sleep(DISCOVERY_PAUSE).await;
    }
}

async fn discover_via(via: &Node, deadline: Deadline) -> Result<LeaderSession, ChangeError> {
    let mut members = members_at(via, deadline)
        .await
        .map_err(|error| outcome::from_wire_error(&error, Sent::ReadOnly))?;
    // Only voters know the leader.
    members.order_by_key(|member| !member.is_voter());
    let mut seeds = vec![paths::db_address(via)];
    seeds.extend(members.into_iter().map(|member| member.address));
    // A spare receives no entries, so its configuration is stale or empty; `cluster.yaml` has the members.
    let cached = sources::cluster_yaml_of(via).await.unwrap_or_default();
    seeds.extend(cached.into_iter().filter_map(|member| member.address));
    let mut seen = BTreeSet::new();
    seeds.retain(|address| seen.insert(address.clone()));
    let options = DiscoverOptions {
        attempt_timeout: ATTEMPT_TIMEOUT,
        limits: ConnectionLimits::default(),
    };
    connect_leader(
        &NodeConnector::new(via, ATTEMPT_TIMEOUT),
        &seeds,
        options,
        deadline,
    )
    .await
    .map_err(|error| outcome::from_discovery_error(&error))
}

/// The leader's address according to most of the responding nodes; `None` on a tie.
pub async fn leader_address(nodes: &[Node]) -> Option<String> {
    polled_leader_address(&Arc::default(), nodes).await
}

/// As [`leader_address`], over connections that stay open.
pub(super) async fn polled_leader_address(
    polls: &Arc<PollConnections>,
    nodes: &[Node],
) -> Option<String> {
    let deadline = Deadline::after(QUERY_TIMEOUT);
    let queries = nodes.iter().map(|node| {
        let (polls, node) = (Arc::clone(polls), node.clone());
        async move { polls::leader_according_to(&polls, &node, deadline).await }
    });
    most_common_answer(queries, QUERY_TIMEOUT).await
}

/// The members as the leader lists them.
pub async fn cluster(nodes: &[Node]) -> Result<Vec<RaftMember>, ClusterError> {
    let mut last = ClusterError::NoNodes;
    for node in nodes {
        match tokio::time::timeout(QUERY_TIMEOUT * 2, cluster_from(node, nodes)).await {
            Ok(Ok(members)) => return Ok(members),
            Ok(Err(error)) => last = error,
            Err(_) => last = ClusterError::TimedOut,
        }
    }
    Err(last)
}

async fn cluster_from(node: &Node, nodes: &[Node]) -> Result<Vec<RaftMember>, ClusterError> {
    let mut leader = to_leader(node, nodes, QUERY_TIMEOUT).await?;
    let servers = leader.connection.cluster(QUERY_TIMEOUT).await?;
    Ok(servers.into_iter().map(RaftMember::from).collect())
}

/// Why the members could not be listed.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    #[error("there is no node to ask")]
    NoNodes,
    /// No leader was found.
    #[error(transparent)]
    Leader(#[from] DiscoverError),
    #[error("the leader did not list the members")]
    Request(#[from] ClientError),
    #[error("no node listed the members in time")]
    TimedOut,
}
