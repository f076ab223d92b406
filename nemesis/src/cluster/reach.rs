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

use harness_core::fault::Connection;
use harness_lab::{Address, Node, TransportError};
use tokio::time::{Instant, sleep};

use super::{
    node::each,
    report::{Trouble, Undone, with_sources},
};

/// Open to the controller or a bastion, but not necessarily to other nodes.
const SSH_PORT: u16 = 22;
/// Timeout of one connection attempt.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for measuring all pairs before the load.
const MEASURE_LIMIT: Duration = Duration::from_secs(20);
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// The result of a connection attempt between two nodes.
enum Probe {
    Connected,
    Refused,
    /// No answer came.
    Silent(String),
}

/// A direction and a port in which a pair of nodes connects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Way {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) port: u16,
}

impl Way {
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
            Probe::Connected | Probe::Refused => None,
            Probe::Silent(why) => Some(why),
        }
    }

    /// Whether the listener is sshd, which tolerates arbitrary bytes.
    pub(crate) fn is_ssh(self) -> bool {
        self.port == SSH_PORT
    }

    pub(crate) fn address(self, nodes: &[Node]) -> SocketAddr {
        SocketAddr::new(nodes[self.to].address, self.port)
    }

    async fn probe(self, nodes: &[Node]) -> Probe {
        let address = Address::Tcp(self.address(nodes));
        let transport = &nodes[self.from].transport;
        match transport.connect(&address, PROBE_TIMEOUT).await {
            Ok(_) => Probe::Connected,
            Err(TransportError::Refused { source, .. })
                if source.kind() == io::ErrorKind::ConnectionRefused =>
            {
                Probe::Refused
            }
            Err(error) => Probe::Silent(with_sources(&error)),
        }
    }
}

/// The pairs of nodes that connected before the load, by index, the smaller first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Connections(BTreeMap<(usize, usize), Way>);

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
        let answers = each(jobs, Instant::now() + MEASURE_LIMIT).await;
        let found = answers
            .into_iter()
            .filter_map(|(pair, way)| Some((pair, way??)));
        let found = Self(found.collect());
        let apart: Vec<String> = pairs_of(&all)
            .into_iter()
            .filter(|(a, b)| found.way(*a, *b).is_none())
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
    pub(crate) fn way(&self, a: usize, b: usize) -> Option<Way> {
        self.0.get(&(a.min(b), a.max(b))).copied()
    }

    /// Converts these pairs to the ledger's format.
    pub(crate) fn record(&self, nodes: &[Node], pairs: &[(usize, usize)]) -> Vec<Connection> {
        let name = |at: usize| nodes[at].name.to_string();
        let record = |(a, b): &(usize, usize)| {
            let way = self.way(*a, *b);
            Connection {
                from: name(way.map_or(*a, |way| way.from)),
                to: name(way.map_or(*b, |way| way.to)),
                port: way.map(|way| way.port),
            }
        };
        pairs.iter().map(record).collect()
    }
}

async fn find(nodes: &[Node], (a, b): (usize, usize), ports: &[u16]) -> Option<Way> {
    let mut refused = None;
    for (from, to) in [(a, b), (b, a)] {
        for port in ports {
            let way = Way {
                from,
                to,
                port: *port,
            };
            match way.probe(nodes).await {
                Probe::Connected => return Some(way),
                Probe::Refused => refused = refused.or(Some(way)),
                Probe::Silent(_) => {}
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
pub(crate) fn note_unconnected(nodes: &[Node], apart: &[(usize, usize)], undone: &mut Undone) {
    for (from, peers) in by_node(nodes, apart.iter().copied().map(Way::by_ssh)) {
        let text = format!("did not connect to {peers} before the load, so this was not checked");
        undone.saw(nodes[from].name.as_str(), text);
    }
}

/// Waits until these pairs connect.
pub(crate) async fn reach(nodes: &[Node], ways: &[Way], deadline: Instant) -> Undone {
    let (reached, lost) = connect(nodes, ways, deadline).await;
    let mut undone = Undone::default();
    for (way, why) in lost {
        let peer = nodes[way.to].name.as_str();
        let text = format!("does not reach {peer} at port {}: {why}", way.port);
        let trouble = Trouble::lab(nodes[way.from].name.as_str(), text);
        undone.troubles.push(trouble);
    }
    saw(nodes, &reached, &mut undone);
    undone
}

/// Reports which pairs connect. A failure is not an error, because the pair may never have connected.
pub(crate) async fn look(nodes: &[Node], ways: &[Way], deadline: Instant) -> Undone {
    let (reached, lost) = connect(nodes, ways, deadline).await;
    let mut undone = Undone::default();
    saw(nodes, &reached, &mut undone);
    for (from, peers) in by_node(nodes, lost.iter().map(|(way, _)| *way)) {
        let text = format!(
            "does not connect to {peers} at port {SSH_PORT}, and no ledger says whether it did before any fault"
        );
        undone.saw(nodes[from].name.as_str(), text);
    }
    undone
}

fn saw(nodes: &[Node], reached: &[Way], undone: &mut Undone) {
    for (from, peers) in by_node(nodes, reached.iter().copied()) {
        let text = format!("connects to {peers} again");
        undone.saw(nodes[from].name.as_str(), text);
    }
}

/// Names of the peers, by the node that connects.
fn by_node(nodes: &[Node], ways: impl Iterator<Item = Way>) -> BTreeMap<usize, String> {
    let mut by_node: BTreeMap<usize, Vec<&str>> = BTreeMap::new();
    for way in ways {
        let peers = by_node.entry(way.from).or_default();
        peers.push(nodes[way.to].name.as_str());
    }
    let joined = |(from, peers): (usize, Vec<&str>)| (from, peers.join(", "));
    by_node.into_iter().map(joined).collect()
}

/// Retries until the deadline. Returns the pairs that connect, and the others with their errors.
async fn connect(
    nodes: &[Node],
    ways: &[Way],
    deadline: Instant,
) -> (Vec<Way>, Vec<(Way, String)>) {
    let jobs = ways.iter().map(|way| {
        let (way, nodes) = (*way, nodes.to_vec());
        (way, async move {
            loop {
                match way.blocked(&nodes).await {
                    None => return Ok(()),
                    Some(why) if Instant::now() + RETRY_PAUSE >= deadline => return Err(why),
                    Some(_) => sleep(RETRY_PAUSE).await,
                }
            }
        })
    });
    let (mut reached, mut lost) = (Vec::new(), Vec::new());
    for (way, answer) in each(jobs, deadline).await {
        match answer {
            Some(Ok(())) => reached.push(way),
            Some(Err(why)) => lost.push((way, why)),
            None => lost.push((way, "no answer in time".to_owned())),
        }
    }
    (reached, lost)
}
