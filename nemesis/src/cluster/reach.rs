//! Measures which nodes reach each other, to distinguish an unhealed partition from a firewall.
//!
//! - Before the load each pair is tried in both directions: at the SSH port, which does not disturb
//!   the system, and else at the system's port, because a security group may close SSH between
//!   nodes.
//! - A refused connection counts, since packets went both ways: nothing listens on a node that is
//!   no member yet. An accepted one is preferred, because a firewall may refuse too.
//! - A heal waits only for pairs that connected before, in the same direction and at the same port.
//!   The others are reported.

use std::{collections::BTreeMap, io, net::SocketAddr, time::Duration};

use harness_core::fault::NodeConnection;
use harness_lab::{Address, Node, TransportError, patience::scaled, remedy::chain};
use tokio::time::{Instant, sleep};

use super::{
    node::join_until,
    report::{HealOutcome, NodeFailure},
};

/// Open to the controller or a bastion, but not necessarily to other nodes.
const SSH_PORT: u16 = 22;
/// The port of the discard service, at which nothing listens on a node.
const CLOSED_PORT: u16 = 9;
/// Timeout of one connection attempt.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for measuring all pairs before the load.
const MEASURE_LIMIT: Duration = Duration::from_secs(20);
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// The result of a connection attempt between two nodes.
enum ConnectOutcome {
    Connected,
    Refused,
    /// No answer came.
    Silent(String),
}

/// A direction and a port in which a pair of nodes connects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PeerRoute {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) port: u16,
}

impl PeerRoute {
    /// The default for a pair without a recorded connection.
    pub(crate) fn by_ssh((from, to): (usize, usize)) -> Self {
        Self {
            from,
            to,
            port: SSH_PORT,
        }
    }

    /// Returns why the connection fails; `None` if packets pass in both directions.
    pub(crate) async fn blocked(self, nodes: &[Node]) -> Option<String> {
        match self.probe(nodes).await {
            ConnectOutcome::Connected | ConnectOutcome::Refused => None,
            ConnectOutcome::Silent(why) => Some(why),
        }
    }

    /// Whether the listener is sshd, which tolerates arbitrary bytes.
    pub(crate) fn is_ssh(self) -> bool {
        self.port == SSH_PORT
    }

    pub(crate) fn address(self, nodes: &[Node]) -> SocketAddr {
        SocketAddr::new(nodes[self.to].address, self.port)
    }

    async fn probe(self, nodes: &[Node]) -> ConnectOutcome {
        let (mut address, transport) = (self.address(nodes), &nodes[self.from].transport);
        let mut on_refusal = ConnectOutcome::Refused;
        // Without a firewall, only the peer itself can refuse. That proves as much, and sshd starts no processes for it.
        if self.is_ssh() && transport.is_pooled_container() {
            address.set_port(CLOSED_PORT);
            on_refusal = ConnectOutcome::Connected;
        }
        match transport
            .connect(&Address::Tcp(address), PROBE_TIMEOUT)
            .await
        {
            Ok(_) => ConnectOutcome::Connected,
            Err(TransportError::Refused { source, .. })
                if source.kind() == io::ErrorKind::ConnectionRefused =>
            {
                on_refusal
            }
            Err(error) => ConnectOutcome::Silent(chain(&error)),
        }
    }
}

/// The pairs of nodes that connected before the load, by index, the smaller first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Connections(BTreeMap<(usize, usize), PeerRoute>);

impl Connections {
    /// `port` is the one at which the system's members reach each other.
    pub(crate) async fn measure(nodes: &[Node], port: Option<u16>) -> Self {
        let mut ports = vec![SSH_PORT];
        ports.extend(port.filter(|port| *port != SSH_PORT));
        let all: Vec<usize> = (0..nodes.len()).collect();
        let jobs = pairs_of(&all).into_iter().map(|pair| {
            let (nodes, ports) = (nodes.to_vec(), ports.clone());
            (pair, async move { find(&nodes, pair, &ports).await })
        });
        let answers = join_until(jobs, Instant::now() + scaled(MEASURE_LIMIT)).await;
        let found = answers
            .into_iter()
            .filter_map(|(pair, route)| Some((pair, route??)));
        let found = Self(found.collect());
        let apart: Vec<String> = pairs_of(&all)
            .into_iter()
            .filter(|(a, b)| found.route(*a, *b).is_none())
            .map(|(a, b)| format!("{} and {}", nodes[a].name, nodes[b].name))
            .collect();
        if !apart.is_empty() {
            let ports: Vec<String> = ports.iter().map(u16::to_string).collect();
            tracing::warn!(
                "nodes that do not connect to each other at port {}, even without a fault: {}",
                ports.join(" or "),
                apart.join(", ")
            );
        }
        found
    }

    /// How two nodes connect; none if they did not before the load.
    pub(crate) fn route(&self, a: usize, b: usize) -> Option<PeerRoute> {
        self.0.get(&(a.min(b), a.max(b))).copied()
    }

    /// Converts these pairs to the ledger's format.
    pub(crate) fn record(&self, nodes: &[Node], pairs: &[(usize, usize)]) -> Vec<NodeConnection> {
        let name = |at: usize| nodes[at].name.to_string();
        let record = |(a, b): &(usize, usize)| {
            let route = self.route(*a, *b);
            NodeConnection {
                from: name(route.map_or(*a, |route| route.from)),
                to: name(route.map_or(*b, |route| route.to)),
                port: route.map(|route| route.port),
            }
        };
        pairs.iter().map(record).collect()
    }
}

async fn find(nodes: &[Node], (a, b): (usize, usize), ports: &[u16]) -> Option<PeerRoute> {
    let mut refused = None;
    for (from, to) in [(a, b), (b, a)] {
        for port in ports {
            let route = PeerRoute {
                from,
                to,
                port: *port,
            };
            match route.probe(nodes).await {
                ConnectOutcome::Connected => return Some(route),
                ConnectOutcome::Refused => refused = refused.or(Some(route)),
                ConnectOutcome::Silent(_) => {}
            }
        }
    }
    refused
}

/// All unordered pairs of these nodes.
pub(crate) fn pairs_of(nodes: &[usize]) -> Vec<(usize, usize)> {
    let later = |at: usize| nodes[at + 1..].iter().map(move |other| (nodes[at], *other));
    (0..nodes.len()).flat_map(later).collect()
}

/// Adds evidence about the pairs that a heal does not wait for.
pub(crate) fn note_unconnected(nodes: &[Node], apart: &[(usize, usize)], undone: &mut HealOutcome) {
    for (from, peers) in by_node(nodes, apart.iter().copied().map(PeerRoute::by_ssh)) {
        let text = format!("did not connect to {peers} before the load, so this was not checked");
        undone.add_evidence(nodes[from].name.as_str(), text);
    }
}

/// Waits until these pairs connect.
pub(crate) async fn await_connectivity(
    nodes: &[Node],
    routes: &[PeerRoute],
    deadline: Instant,
) -> HealOutcome {
    let (reached, lost) = connect(nodes, routes, deadline).await;
    let mut undone = HealOutcome::default();
    for (route, why) in lost {
        let peer = nodes[route.to].name.as_str();
        let text = format!("does not reach {peer} at port {}: {why}", route.port);
        let trouble = NodeFailure::lab(nodes[route.from].name.as_str(), text);
        undone.failures.push(trouble);
    }
    record_connected(nodes, &reached, &mut undone);
    undone
}

/// Reports which pairs connect. A failure is not an error, because the pair may never have connected.
pub(crate) async fn report_connectivity(
    nodes: &[Node],
    routes: &[PeerRoute],
    deadline: Instant,
) -> HealOutcome {
    let (reached, lost) = connect(nodes, routes, deadline).await;
    let mut undone = HealOutcome::default();
    record_connected(nodes, &reached, &mut undone);
    for (from, peers) in by_node(nodes, lost.iter().map(|(route, _)| *route)) {
        let text = format!(
            "does not connect to {peers} at port {SSH_PORT}, and no ledger says whether it did before any fault"
        );
        undone.add_evidence(nodes[from].name.as_str(), text);
    }
    undone
}

fn record_connected(nodes: &[Node], reached: &[PeerRoute], undone: &mut HealOutcome) {
    for (from, peers) in by_node(nodes, reached.iter().copied()) {
        let text = format!("connects to {peers} again");
        undone.add_evidence(nodes[from].name.as_str(), text);
    }
}

/// Names of the peers, by the node that connects.
fn by_node(nodes: &[Node], routes: impl Iterator<Item = PeerRoute>) -> BTreeMap<usize, String> {
    let mut by_node: BTreeMap<usize, Vec<&str>> = BTreeMap::new();
    for route in routes {
        let peers = by_node.entry(route.from).or_default();
        peers.push(nodes[route.to].name.as_str());
    }
    let joined = |(from, peers): (usize, Vec<&str>)| (from, peers.join(", "));
    by_node.into_iter().map(joined).collect()
}

/// Retries until the deadline. Returns the pairs that connect, and the others with their errors.
async fn connect(
    nodes: &[Node],
    routes: &[PeerRoute],
    deadline: Instant,
) -> (Vec<PeerRoute>, Vec<(PeerRoute, String)>) {
    let jobs = routes.iter().map(|route| {
        let (route, nodes) = (*route, nodes.to_vec());
        (route, async move {
            loop {
                match route.blocked(&nodes).await {
                    None => return Ok(()),
                    Some(why) if Instant::now() + RETRY_PAUSE >= deadline => return Err(why),
                    Some(_) => sleep(RETRY_PAUSE).await,
                }
            }
        })
    });
    let (mut reached, mut lost) = (Vec::new(), Vec::new());
    for (route, answer) in join_until(jobs, deadline).await {
        match answer {
            Some(Ok(())) => reached.push(route),
            Some(Err(why)) => lost.push((route, why)),
            None => lost.push((route, "no answer in time".to_owned())),
        }
    }
    (reached, lost)
}
