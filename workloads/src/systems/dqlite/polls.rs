//! The connections over which a run asks each node for its leader and its members, about once a second.
//!
//! If a kept connection fails, the question is asked on a new one, so every error is that of a new connection.

use dqlite_wire::client::{ClientError, ConnectionLimits, Deadline, connect};
use harness_lab::Node;
use tokio::time::Instant;

use super::{paths, session::NodeConnector};
use crate::systems::kept_connections::{KeptConnection, KeptConnections};

/// The term that the node had stored when it last answered on the connection. The term of one process never goes back.
type LastTerm = Option<u64>;

pub(super) type PollConnection = KeptConnection<LastTerm>;
pub(super) type PollConnections = KeptConnections<LastTerm>;

pub(super) async fn open(node: &Node, deadline: Deadline) -> Result<PollConnection, ClientError> {
    let connector = NodeConnector::new(node, deadline.instant() - Instant::now());
    let address = paths::db_address(node);
    let connection = connect(&connector, &address, ConnectionLimits::default(), deadline).await?;
    Ok(PollConnection::new(address, connection))
}

/// The leader's address according to this node.
pub(super) async fn leader_according_to(
    polls: &PollConnections,
    node: &Node,
    deadline: Deadline,
) -> Option<String> {
    if let Some(mut poll) = polls.take(&paths::db_address(node))
        && let Ok(leader) = poll.connection.leader(deadline).await
    {
        polls.keep(poll);
        return Some(leader?.address);
    }
    let mut poll = open(node, deadline).await.ok()?;
    let leader = poll.connection.leader(deadline).await.ok()?;
    polls.keep(poll);
    Some(leader?.address)
}
