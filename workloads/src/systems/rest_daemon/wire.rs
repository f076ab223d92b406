//! dqlite inside a daemon, reached as members reach it: through the daemon's HTTPS interface.
//!
//! Each daemon also has an abstract unix socket for dqlite, but dqlite checks the peer's credentials and
//! disconnects every other process. So the harness connects as members do: TCP from the node, TLS with that
//! node's certificate, and a POST with `Upgrade: dqlite`.
//!
//! | caller | connects to | consequence |
//! | --- | --- | --- |
//! | readers of `raft` | the node itself | each node's own view, also a follower's |
//! | data clients | the node itself, then its leader | cut off if the node is partitioned or no longer trusted |

use std::{collections::BTreeMap, io, net::SocketAddr, path::Path, time::Duration};

use async_trait::async_trait;
use dqlite_wire::client::{
    ClientError, Connection, ConnectionLimits, Connector, Deadline, DiscoverError, DiscoverOptions,
    LeaderConnection, NotSentCause, connect, connect_leader,
};
use harness_capabilities::{CapabilityError, Leader, ProcessEvidence, Transfer};
use harness_core::length;
use harness_lab::{Address, Node, NodeStream, TransportError, patience::scaled};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    task::JoinSet,
    time::{Instant, sleep},
};
use tokio_openssl::SslStream;

use super::{Product, RestDaemon, polling::Question, tls::Credentials};
use crate::{
    sql::{LeaderConnector, SqlStream},
    systems::node_queries::{most_common_answer, socket_address},
};

/// Timeout per node when querying several for the leader. It includes a TLS handshake with a busy daemon.
const QUERY_TIMEOUT: Duration = Duration::from_millis(2000);
/// Timeout per node during leader discovery.
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(2000);
/// Longest certificate or key that is read, in bytes.
const PEM_LIMIT_BYTES: usize = 64 * 1024;
/// Limit for the headers of the upgrade response.
const HEAD_LIMIT_BYTES: usize = 4096;
/// The version of the upgrade that the daemons speak.
const UPGRADE_VERSION: u32 = 1;
/// How long finding the leader may take.
const FIND_TIMEOUT: Duration = Duration::from_secs(5);
/// Raft itself abandons a leadership transfer after an election timeout.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(10);
/// Time for most members to recognize the new leader.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

fn other(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::other(error)
}

fn as_io(error: TransportError) -> io::Error {
    match error {
        TransportError::Refused { source, .. } => source,
        TransportError::TimedOut { .. } => io::Error::new(io::ErrorKind::TimedOut, error),
        error => io::Error::other(error),
    }
}

/// Succeeds if the upgrade response has status 101.
fn upgraded(head: &str) -> io::Result<()> {
    let line = head.lines().next().unwrap_or_default();
    let message = format!("the daemon answered the upgrade with {line:?}");
    match line.split_whitespace().nth(1) {
        Some("101") => Ok(()),
        Some("403") => Err(io::Error::new(io::ErrorKind::PermissionDenied, message)),
        _ => Err(other(message)),
    }
}

/// The first address is the client's own node. `named` has the leaders that some members have just named.
///
/// The own node's leader takes that node's place, and members without a leader are left out. Any other member's answer
/// does not count, since the client may be cut off from it.
fn seeds_worth_a_handshake(
    addresses: Vec<String>,
    named: &BTreeMap<String, Option<String>>,
) -> Vec<String> {
    let seeds = addresses.into_iter().enumerate();
    let worthwhile = seeds.filter_map(|(position, address)| match named.get(&address) {
        Some(None) => None,
        Some(Some(leader)) if position == 0 => Some(leader.clone()),
        _ => Some(address),
    });
    worthwhile.collect()
}

impl<P: Product> RestDaemon<P> {
    pub(super) async fn pem(&self, node: &Node, name: &str) -> io::Result<Vec<u8>> {
        let path = self.options.state_folder().join(name);
        let read = node
            .transport
            .read_file(Path::new(&path), 0, PEM_LIMIT_BYTES);
        read.await.map_err(as_io)
    }

    /// Starts TLS with the node's certificate. The peer must present the cluster certificate.
    async fn tls(
        &self,
        node: &Node,
        stream: Box<dyn NodeStream>,
    ) -> io::Result<SslStream<SqlStream>> {
        let certificate = self.pem(node, "server.crt").await?;
        let key = self.pem(node, "server.key").await?;
        // An unclustered daemon presents its server certificate.
        let peer = match self.pem(node, "cluster.crt").await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => certificate.clone(),
            read => read?,
        };
        let credentials = Credentials {
            certificate,
            key,
            peer,
        };
        let client = self.tls.of(node.ordinal, credentials)?;
        client.connect(stream).await
    }

    /// A stream of dqlite's protocol from a node to the member at an address.
    async fn dqlite(
        &self,
        node: &Node,
        address: SocketAddr,
        timeout: Duration,
    ) -> io::Result<SqlStream> {
        let member = Address::Tcp(address);
        let plain = node.transport.connect(&member, timeout).await;
        let mut stream = self.tls(node, plain.map_err(as_io)?).await?;
        let request = format!(
            "POST {} HTTP/1.1\r\nHost: {address}\r\nUpgrade: dqlite\r\nX-Dqlite-Version: {UPGRADE_VERSION}\r\nContent-Length: 0\r\n\r\n",
            P::DQLITE_PATH
        );
        stream.write_all(request.as_bytes()).await?;
        stream.flush().await?;
        // dqlite sends nothing before a request, so this cannot consume protocol bytes.
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            if head.len() > HEAD_LIMIT_BYTES {
                return Err(other("the headers of the upgrade response are too long"));
            }
            if stream.read_buf(&mut head).await? == 0 {
                break;
            }
            // A response that refuses the upgrade may have a body.
            if head.windows(4).any(|window| window == b"\r\n\r\n") {
                break;
            }
        }
        upgraded(&String::from_utf8_lossy(&head))?;
        Ok(Box::new(stream))
    }

    /// Whether at least one of the other nodes refuses this node's certificate, and none lets it in.
    pub(crate) async fn is_forbidden(&self, node: &Node, timeout: Duration) -> bool {
        let mut queries = JoinSet::new();
        for other in self.nodes.iter().filter(|other| other.name != node.name) {
            let (this, node) = (self.clone(), node.clone());
            let address = self.socket(other);
            queries.spawn(tokio::time::timeout(timeout, async move {
                this.dqlite(&node, address, timeout).await.map(drop)
            }));
        }
        let mut forbidden = false;
        while let Some(answer) = queries.join_next().await {
            match answer {
                Ok(Ok(Ok(()))) => return false,
                Ok(Ok(Err(error))) if error.kind() == io::ErrorKind::PermissionDenied => {
                    forbidden = true;
                }
                _ => {}
            }
        }
        forbidden
    }

    /// A connection to the node's own dqlite.
    pub(crate) async fn own_dqlite(
        &self,
        node: &Node,
        deadline: Duration,
    ) -> Result<Connection<SqlStream>, ClientError> {
        let from = DaemonConnector {
            daemon: self,
            node,
            timeout: deadline,
        };
        let until = Deadline::after(deadline);
        connect(
            &from,
            &self.address(node),
            ConnectionLimits::default(),
            until,
        )
        .await
    }

    /// A connection to the leader, for a client on `node`.
    pub(crate) async fn leading_dqlite(
        &self,
        node: &Node,
        nodes: &[Node],
        timeout: Duration,
    ) -> Result<LeaderConnection<SqlStream>, DiscoverError> {
        let deadline = Deadline::after(timeout);
        // Start at the next node, so that clients do not all query the same one first.
        let others = nodes.iter().cycle().skip(node.ordinal + 1);
        let others = others
            .take(nodes.len())
            .filter(|other| other.name != node.name);
        let addresses = Vec::from_iter([node].into_iter().chain(others).map(|it| self.address(it)));
        let named = self.named_leaders(&addresses, scaled(QUERY_TIMEOUT)).await;
        let seeds = seeds_worth_a_handshake(addresses, &named);
        let options = DiscoverOptions {
            attempt_timeout: ATTEMPT_TIMEOUT.min(timeout),
            limits: ConnectionLimits::default(),
        };
        let from = DaemonConnector {
            daemon: self,
            node,
            timeout: options.attempt_timeout,
        };
        connect_leader(&from, &seeds, options, deadline).await
    }

    /// The leader's address according to most of the responding nodes; `None` on a tie.
    pub(crate) async fn leader_address(&self, nodes: &[Node]) -> Option<String> {
        let timeout = scaled(QUERY_TIMEOUT);
        let queries = nodes.iter().map(|node| {
            let (this, node) = (self.clone(), node.clone());
            async move {
                let answer = this.ask_own_dqlite(&node, Question::Leader, timeout).await;
                Some(answer.ok()?.leader?.address)
            }
        });
        most_common_answer(queries, timeout).await
    }

    /// The servers in the leader's raft configuration.
    pub(crate) async fn servers_of_leader(
        &self,
        nodes: &[Node],
    ) -> Result<Vec<dqlite_wire::Server>, String> {
        let first = nodes.first().ok_or("there is no node")?;
        if let Some(servers) = self
            .servers_of_named_leader(first, scaled(QUERY_TIMEOUT))
            .await
        {
            return Ok(servers);
        }
        let found = self.leading_dqlite(first, nodes, ATTEMPT_TIMEOUT).await;
        let mut leader = found.map_err(|error| error.to_string())?;
        let servers = leader.connection.cluster(ATTEMPT_TIMEOUT).await;
        servers.map_err(|error| error.to_string())
    }

    /// Sends dqlite's TRANSFER to the leader: the products have no command for it.
    pub(crate) async fn request_transfer(
        &self,
        nodes: &[Node],
        to: &Node,
    ) -> Result<(), CapabilityError> {
        let address = self.address(to);
        let failed = |detail: String| CapabilityError::failed("hand leadership over", to, detail);
        let mut leader = self
            .leading_dqlite(to, nodes, FIND_TIMEOUT)
            .await
            .map_err(|error| failed(error.to_string()))?;
        let servers = leader.connection.cluster(FIND_TIMEOUT).await;
        let servers = servers.map_err(|error| failed(error.to_string()))?;
        let target = servers
            .iter()
            .find(|server| server.address == address)
            .ok_or_else(|| failed(format!("the leader lists no member at {address}")))?;
        // dqlite refuses a transfer to the leader itself.
        if target.id == leader.node.id {
            return Ok(());
        }
        if target.role != Some(dqlite_wire::Role::Voter) {
            return Err(failed(format!(
                "{} has no vote, so it cannot lead",
                to.name
            )));
        }
        leader
            .connection
            .transfer(target.id, Deadline::after(TRANSFER_TIMEOUT))
            .await
            .map_err(|error| failed(error.to_string()))
    }

    /// The node that a member's address belongs to.
    pub(crate) fn node_at<'a>(&self, nodes: &'a [Node], address: &str) -> Option<&'a Node> {
        let address: SocketAddr = address.parse().ok()?;
        nodes
            .iter()
            .find(|node| node.member_address() == address.ip())
    }
}

#[async_trait]
impl<P: Product> Leader for RestDaemon<P> {
    async fn leader(&self, nodes: &[Node]) -> Option<Node> {
        let address = self.leader_address(nodes).await?;
        self.node_at(&self.nodes, &address).cloned()
    }

    async fn voters(&self, nodes: &[Node]) -> Option<Vec<Node>> {
        let servers = self.servers_of_leader(nodes).await.ok()?;
        let voters = servers
            .iter()
            .filter(|server| server.role == Some(dqlite_wire::Role::Voter));
        Some(
            voters
                .filter_map(|server| self.node_at(&self.nodes, &server.address).cloned())
                .collect(),
        )
    }
}

#[async_trait]
impl<P: Product> Transfer for RestDaemon<P> {
    async fn transfer(
        &self,
        nodes: &[Node],
        to: &Node,
    ) -> Result<ProcessEvidence, CapabilityError> {
        let address = self.address(to);
        self.request_transfer(nodes, to).await?;
        let until = Instant::now() + CONFIRM_TIMEOUT;
        while Instant::now() < until {
            if self.leader_address(nodes).await.as_ref() == Some(&address) {
                let detail = format!("{} leads ({address})", to.name);
                return Ok(ProcessEvidence { pid: None, detail });
            }
            sleep(POLL_INTERVAL).await;
        }
        Err(CapabilityError::NotObserved {
            what: format!("most members to call {address} the leader"),
            node: to.name.to_string(),
            waited_ms: length::ms(CONFIRM_TIMEOUT),
        })
    }
}

/// Connects from one node.
struct DaemonConnector<'a, P> {
    daemon: &'a RestDaemon<P>,
    node: &'a Node,
    timeout: Duration,
}

impl<P: Product> Connector for DaemonConnector<'_, P> {
    type Stream = SqlStream;

    async fn connect(&self, address: &str) -> io::Result<SqlStream> {
        let address = socket_address(address)?;
        self.daemon.dqlite(self.node, address, self.timeout).await
    }
}

#[async_trait]
impl<P: Product> LeaderConnector for RestDaemon<P> {
    async fn to_leader(
        &self,
        node: &Node,
        nodes: &[Node],
        timeout: Duration,
    ) -> Result<LeaderConnection<SqlStream>, DiscoverError> {
        self.leading_dqlite(node, nodes, timeout).await
    }
}

/// Whether connecting failed for a reason other than a timeout: there is no listener, the daemon has no
/// certificate yet, or it does not serve dqlite.
pub(crate) fn not_served(error: &ClientError) -> bool {
    matches!(error, ClientError::NotSent(NotSentCause::Connect { source, .. }) if source.kind() != io::ErrorKind::TimedOut)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_goes_straight_to_the_leader_of_its_own_node_only() {
        for (named, expected) in [
            (vec![], vec!["own", "b", "c"]),
            (vec![("own", Some("c")), ("b", None)], vec!["c", "c"]),
            (vec![("own", None), ("b", Some("c"))], vec!["b", "c"]),
        ] {
            let owned = |(member, leader): (&str, Option<&str>)| {
                (member.to_owned(), leader.map(str::to_owned))
            };
            let named = named.into_iter().map(owned).collect();
            let addresses = ["own", "b", "c"].map(str::to_owned).into();
            assert_eq!(seeds_worth_a_handshake(addresses, &named), expected);
        }
    }

    #[test]
    fn only_101_is_an_upgrade() {
        assert!(upgraded("HTTP/1.1 101 Switching Protocols\r\nUpgrade: dqlite\r\n\r\n").is_ok());
        for head in [
            "HTTP/1.1 403 Forbidden\r\n\r\n",
            "HTTP/1.1 200 OK\r\nX: 101\r\n\r\n",
            "",
        ] {
            assert!(upgraded(head).is_err(), "{head:?}");
        }
    }
}
