//! Asks a daemon's own dqlite for its leader and its members, on connections that are kept between two polls.
//!
//! A run asks every node twice a second. The TLS handshake of a new connection, with the products' P-384 certificates,
//! costs the controller and the daemon many times as much as the question does.
//!
//! A kept connection that fails is replaced at once, so an error is that of a new connection, unless it is a timeout.

use std::{collections::BTreeMap, time::Duration};

use dqlite_wire::{
    Server,
    client::{ClientError, LostCause, NodeAddress},
};
use harness_lab::Node;
use tokio::{task::JoinSet, time::timeout};

use super::{Product, RestDaemon};
use crate::systems::kept_connections::{KeptConnection, KeptConnections};

/// How long a client's search for the leader waits for answers on kept connections, which only shorten that search.
const SHORTCUT_WAIT: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Question {
    Leader,
    LeaderAndServers,
}

pub(super) struct OwnAnswer {
    pub leader: Option<NodeAddress>,
    /// The node's configuration, committed or not. It is empty unless the question included it.
    pub servers: Vec<Server>,
}

async fn ask_on(
    all: &KeptConnections,
    mut kept: KeptConnection,
    question: Question,
    limit: Duration,
) -> Result<OwnAnswer, ClientError> {
    let servers = match question {
        Question::Leader => Vec::new(),
        Question::LeaderAndServers => kept.connection.cluster(limit).await?,
    };
    let leader = kept.connection.leader(limit).await?;
    all.keep(kept);
    Ok(OwnAnswer { leader, servers })
}

impl<P: Product> RestDaemon<P> {
    /// `limit` applies to connecting, and to each request.
    pub(super) async fn ask_own_dqlite(
        &self,
        node: &Node,
        question: Question,
        limit: Duration,
    ) -> Result<OwnAnswer, ClientError> {
        let address = self.address(node);
        if let Some(kept) = self.kept.take(&address) {
            let answer = ask_on(&self.kept, kept, question, limit).await;
            if matches!(answer, Ok(_) | Err(ClientError::Lost(LostCause::Timeout))) {
                return answer;
            }
        }
        let fresh = KeptConnection::new(address, self.own_dqlite(node, limit).await?);
        ask_on(&self.kept, fresh, question, limit).await
    }

    /// The servers of the leader that `first` names, if that node agrees that it leads.
    pub(super) async fn servers_of_named_leader(
        &self,
        first: &Node,
        limit: Duration,
    ) -> Option<Vec<Server>> {
        let named = self.ask_own_dqlite(first, Question::Leader, limit).await;
        let address = named.ok()?.leader?.address;
        let leader = self.node_at(&self.nodes, &address)?;
        let answer = self.ask_own_dqlite(leader, Question::LeaderAndServers, limit);
        let answer = answer.await.ok()?;
        (answer.leader?.address == address).then_some(answer.servers)
    }

    /// The leader's address according to each of these members that answers promptly, on a kept connection.
    pub(super) async fn named_leaders(
        &self,
        addresses: &[String],
        limit: Duration,
    ) -> BTreeMap<String, Option<String>> {
        let mut questions = JoinSet::new();
        for address in addresses.iter().cloned() {
            let Some(kept) = self.kept.take(&address) else {
                continue;
            };
            let all = std::sync::Arc::clone(&self.kept);
            questions.spawn(async move {
                let answer = ask_on(&all, kept, Question::Leader, limit).await.ok()?;
                Some((address, answer.leader.map(|leader| leader.address)))
            });
        }
        let mut found = BTreeMap::new();
        let collect = async {
            while let Some(answer) = questions.join_next().await {
                found.extend(answer.ok().flatten());
            }
        };
        let _ = timeout(SHORTCUT_WAIT, collect).await;
        // Late questions go on, because some daemons die if a client hangs up in the middle of a request.
        questions.detach_all();
        found
    }
}
