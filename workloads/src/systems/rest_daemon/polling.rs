//! Asks a daemon's own dqlite for its leader and its members, on connections that are kept between two polls.
//!
//! A run asks every node twice a second. The TLS handshake of a new connection, with the products' P-384 certificates,
//! costs the controller and the daemon many times as much as the question does.
//!
//! Contract:
//! - every answer is asked for anew; only the connection is kept;
//! - a kept connection that fails is replaced at once, so an error is that of a new connection, unless it is a timeout;
//! - a connection is used for [`KEPT_FOR`] at most, so a daemon that refuses new connections is noticed that much later.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Mutex,
    time::{Duration, Instant},
};

use dqlite_wire::{
    Server,
    client::{ClientError, Connection, LostCause, NodeAddress},
};
use harness_core::sync::Lock;
use harness_lab::Node;
use tokio::{task::JoinSet, time::timeout};

use super::{Product, RestDaemon};
use crate::sql::SqlStream;

const KEPT_FOR: Duration = Duration::from_secs(10);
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

struct KeptConnection {
    connection: Connection<SqlStream>,
    opened: Instant,
}

/// The idle connections, by the member's address. Each member has as many as there were questions at the same time.
#[derive(Default)]
pub(super) struct KeptConnections(Mutex<HashMap<String, Vec<KeptConnection>>>);

impl KeptConnections {
    fn take(&self, address: &str) -> Option<KeptConnection> {
        let mut all = self.0.locked();
        let idle = all.get_mut(address)?;
        idle.retain(|kept| kept.opened.elapsed() < KEPT_FOR);
        idle.pop()
    }

    /// The connection is kept again only if it gave an answer.
    async fn ask_on(
        &self,
        mut kept: KeptConnection,
        address: String,
        question: Question,
        limit: Duration,
    ) -> Result<OwnAnswer, ClientError> {
        let servers = match question {
            Question::Leader => Vec::new(),
            Question::LeaderAndServers => kept.connection.cluster(limit).await?,
        };
        let leader = kept.connection.leader(limit).await?;
        self.0.locked().entry(address).or_default().push(kept);
        Ok(OwnAnswer { leader, servers })
    }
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
            let answer = self
                .kept
                .ask_on(kept, address.clone(), question, limit)
                .await;
            if matches!(answer, Ok(_) | Err(ClientError::Lost(LostCause::Timeout))) {
                return answer;
            }
        }
        let fresh = KeptConnection {
            connection: self.own_dqlite(node, limit).await?,
            opened: Instant::now(),
        };
        self.kept.ask_on(fresh, address, question, limit).await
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

    /// Those of these members that answer promptly, on a kept connection, that they know no leader.
    pub(super) async fn without_leader(
        &self,
        addresses: &[String],
        limit: Duration,
    ) -> BTreeSet<String> {
        let mut questions = JoinSet::new();
        for address in addresses.iter().cloned() {
            let Some(kept) = self.kept.take(&address) else {
                continue;
            };
            let all = std::sync::Arc::clone(&self.kept);
            questions.spawn(async move {
                let answer = all.ask_on(kept, address.clone(), Question::Leader, limit);
                answer
                    .await
                    .is_ok_and(|it| it.leader.is_none())
                    .then_some(address)
            });
        }
        let mut found = BTreeSet::new();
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
