//! Applies, observes and removes cuts between nodes.
//!
//! - A node's rules are always rendered from all active cuts, under its lock, so healing one cut
//!   leaves the others.
//! - A cut is observed once every node has dropped packets of every peer. Idle pairs are made to
//!   connect; a connection that succeeds disproves the cut.
//! - It is healed once the rules are gone and every pair that no other fault cuts connects again.
//! - Pairs that did not connect before the load are cut too, but prove nothing: see
//!   [`super::reach`].

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::{
        Arc, Mutex as StdMutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use harness_core::{
    fault::{Evidence, NodeConnection},
    order::InsertAll,
    sync::Lock,
};
use harness_lab::{Exec, Node, patience::scaled};
use tokio::{
    sync::Mutex,
    task::JoinSet,
    time::{Instant, sleep},
};

use super::{
    nft,
    node::{CLOSED, join_until, run},
    reach::{Connections, PeerRoute, await_connectivity, note_unconnected},
    report::{HealOutcome, NodeFailure},
};
use crate::targeting::cut::{Cut, Drops};

const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to poll for dropped packets.
const OBSERVE_LIMIT: Duration = Duration::from_secs(5);
const OBSERVE_PAUSE: Duration = Duration::from_millis(100);
/// How long to retry a node that does not answer.
const ANSWER_LIMIT: Duration = Duration::from_secs(10);
/// How long a node that booted may be without our rules.
const RESTORE_PAUSE: Duration = Duration::from_secs(2);
/// Pause before a failed change of rules is retried.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// The network between the nodes, with its active cuts.
pub(crate) struct PartitionState {
    nodes: Vec<Node>,
    /// Measured before the load.
    connections: Arc<Connections>,
    /// One for each node; held while its rules are changed.
    locks: Vec<Mutex<()>>,
    cuts: StdMutex<BTreeMap<u32, Cut>>,
    /// Set once the final heal has begun; read and set under the lock of `cuts`.
    closed: AtomicBool,
}

impl PartitionState {
    pub(crate) fn new(nodes: Vec<Node>, connections: Arc<Connections>) -> Arc<Self> {
        Arc::new(Self {
            locks: nodes.iter().map(|_| Mutex::new(())).collect(),
            nodes,
            connections,
            cuts: StdMutex::new(BTreeMap::new()),
            closed: AtomicBool::new(false),
        })
    }

    fn name(&self, node: usize) -> &str {
        self.nodes[node].name.as_str()
    }

    fn names(&self, nodes: &[usize]) -> String {
        let names: Vec<&str> = nodes.iter().map(|node| self.name(*node)).collect();
        names.join(", ")
    }

    fn cuts<T>(&self, change: impl FnOnce(&mut BTreeMap<u32, Cut>) -> T) -> T {
        change(&mut self.cuts.locked())
    }

    /// The connections that a cut breaks, for the ledger, so that a later heal can verify them.
    pub(crate) fn connections(&self, cut: &Cut) -> Vec<NodeConnection> {
        self.connections.record(&self.nodes, &cut.pairs())
    }

    /// Refuses all further cuts.
    pub(crate) fn close(&self) {
        self.cuts(|_| self.closed.store(true, Ordering::Relaxed));
    }

    fn union(&self) -> Cut {
        self.cuts(|cuts| Cut::union(cuts.values()))
    }

    /// Applies a cut on all its nodes concurrently, and returns the failures.
    pub(crate) async fn inject(self: &Arc<Self>, fault: u32, cut: &Cut) -> Vec<NodeFailure> {
        let accepted = self.cuts(|cuts| {
            let open = !self.closed.load(Ordering::Relaxed);
            if open {
                cuts.insert(fault, cut.clone());
            }
            open
        });
        if !accepted {
            return vec![NodeFailure::lab("no node was cut off", CLOSED)];
        }
        let jobs = cut.nodes().into_iter().map(|node| {
            let network = Arc::clone(self);
            (node, async move { network.inject_node(node).await })
        });
        let deadline = Instant::now() + scaled(ANSWER_LIMIT + COMMAND_TIMEOUT);
        let mut troubles = Vec::new();
        for (node, answer) in join_until(jobs, deadline).await {
            match answer {
                Some(Ok(())) => {}
                Some(Err(trouble)) => troubles.push(trouble),
                None => troubles.push(NodeFailure::lab(
                    self.name(node),
                    "no answer to nft in time",
                )),
            }
        }
        troubles
    }

    async fn inject_node(&self, node: usize) -> Result<(), NodeFailure> {
        let last = Instant::now() + scaled(ANSWER_LIMIT);
        loop {
            match self.apply(node).await {
                Err(_) if Instant::now() + RETRY_PAUSE < last => sleep(RETRY_PAUSE).await,
                answer => return answer.map(drop),
            }
        }
    }

    /// Installs the union of all cuts on a node. Returns the peers that it now drops.
    async fn apply(&self, node: usize) -> Result<Vec<usize>, NodeFailure> {
        let _lock = self.locks[node].lock().await;
        let union = self.union();
        let peers = union.peers(node);
        let addresses: BTreeMap<IpAddr, Drops> = union
            .drops(node)
            .map(|(peer, drops)| (self.nodes[peer].address, drops))
            .insert_all();
        let exec = Exec::shell(nft::APPLY)
            .stdin(nft::render(&addresses))
            .timeout(scaled(COMMAND_TIMEOUT));
        run(&self.nodes[node], exec).await?;
        Ok(peers)
    }

    /// Restores the rules that these nodes lost by booting. A failure shows when the cuts are
    /// rechecked.
    pub(crate) async fn restore_rules(&self, nodes: &[usize]) {
        for node in nodes {
            if self.union().peers(*node).is_empty() {
                continue;
            }
            if let Err(trouble) = self.inject_node(*node).await {
                tracing::warn!(%trouble, "cannot restore the rules after a reboot");
            }
        }
    }

    /// Waits until the cut is observed on each of its nodes.
    pub(crate) async fn observe(self: &Arc<Self>, cut: &Cut) -> Result<Vec<Evidence>, String> {
        let mut jobs = Vec::new();
        for node in cut.nodes() {
            let mut peers = cut.peers(node);
            peers.retain(|peer| self.connections.route(node, *peer).is_some());
            if !peers.is_empty() {
                let network = Arc::clone(self);
                jobs.push((
                    node,
                    async move { network.observe_node(node, &peers).await },
                ));
            }
        }
        if jobs.is_empty() {
            return Err(
                "none of the nodes that it separates connected to each other before the load"
                    .to_owned(),
            );
        }
        // The last poll may start just before the timeout and still wait for the node's answer.
        let deadline = Instant::now() + scaled(ANSWER_LIMIT + COMMAND_TIMEOUT);
        let mut evidence = Vec::new();
        let mut failures = Vec::new();
        for (node, answer) in join_until(jobs, deadline).await {
            let name = self.name(node).to_owned();
            match answer {
                Some(Ok(text)) => evidence.push(Evidence { node: name, text }),
                Some(Err(failure)) => failures.push(failure),
                None => failures.push(format!("{name} did not report its dropped packets")),
            }
        }
        if failures.is_empty() {
            Ok(evidence)
        } else {
            Err(failures.join("; "))
        }
    }

    async fn observe_node(
        self: &Arc<Self>,
        node: usize,
        peers: &[usize],
    ) -> Result<String, String> {
        let last = Instant::now() + scaled(ANSWER_LIMIT);
        let mut until = Instant::now() + scaled(OBSERVE_LIMIT);
        let mut probes: JoinSet<(usize, Option<String>)> = JoinSet::new();
        loop {
            let failure = match self.dropped(node, peers).await {
                Ok(dropped) => {
                    let unseen: Vec<usize> = dropped
                        .iter()
                        .filter_map(|(peer, count)| (*count == 0).then_some(*peer))
                        .collect();
                    if unseen.is_empty() {
                        return Ok(self.describe_dropped(&dropped));
                    }
                    while let Some(Ok((peer, blocked))) = probes.try_join_next() {
                        if blocked.is_none() {
                            return Err(format!(
                                "{} still reaches {}",
                                self.name(node),
                                self.name(peer)
                            ));
                        }
                    }
                    // Counters are reset whenever a node's rules change, so one round of probes is
                    // not enough.
                    if probes.is_empty() {
                        probes = self.start_probes(node, &unseen);
                    }
                    let (name, peers) = (self.name(node), self.names(&unseen));
                    format!("{name} dropped no packet of {peers}")
                }
                Err(failure) => {
                    // Probes from while the node did not answer prove nothing.
                    probes = JoinSet::new();
                    until = last.min(Instant::now() + scaled(OBSERVE_LIMIT));
                    failure
                }
            };
            if Instant::now() >= until {
                return Err(failure);
            }
            sleep(OBSERVE_PAUSE).await;
        }
    }

    /// How many packets of each of these peers a node dropped.
    async fn dropped(&self, node: usize, peers: &[usize]) -> Result<Vec<(usize, u64)>, String> {
        let output = run(&self.nodes[node], shell(nft::LIST_TABLE))
            .await
            .map_err(|trouble| trouble.to_string())?;
        let packets = nft::counters(&output.stdout)
            .map_err(|error| format!("{}: {error}", self.name(node)))?;
        let count = |peer: &usize| packets.get(&self.nodes[*peer].address).copied();
        let dropped = peers.iter().map(|p| (*p, count(p).unwrap_or_default()));
        Ok(dropped.collect())
    }

    fn describe_dropped(&self, dropped: &[(usize, u64)]) -> String {
        let each: Vec<String> = dropped
            .iter()
            .map(|(peer, count)| format!("{count} {}", self.name(*peer)))
            .collect();
        let sum = dropped
            .iter()
            .fold(0, |sum: u64, (_, count)| sum.saturating_add(*count));
        let plural = if sum == 1 { "" } else { "s" };
        format!("{sum} packet{plural} dropped ({})", each.join(", "))
    }

    /// Reports nodes that lost the rules of this cut, for example when a firewall was reloaded.
    /// Nodes that do not answer by the deadline are ignored.
    pub(crate) async fn lapsed(self: &Arc<Self>, cut: &Cut, deadline: Instant) -> Option<String> {
        let jobs = cut.nodes().into_iter().map(|node| {
            let (network, peers) = (Arc::clone(self), cut.peers(node));
            (node, async move {
                let lost = network.lost_rules(node, &peers).await;
                if lost.is_empty() {
                    return lost;
                }
                // A node that has just booted gets them back.
                sleep(RESTORE_PAUSE).await;
                network.lost_rules(node, &peers).await
            })
        });
        let mut lapsed = Vec::new();
        for (node, lost) in join_until(jobs, deadline).await {
            let lost = lost.unwrap_or_default();
            if !lost.is_empty() {
                let (name, peers) = (self.name(node), self.names(&lost));
                lapsed.push(format!("{name} has lost its rules against {peers}"));
            }
        }
        (!lapsed.is_empty()).then(|| lapsed.join("; "))
    }

    async fn lost_rules(&self, node: usize, peers: &[usize]) -> Vec<usize> {
        let node = &self.nodes[node];
        let listed = run(node, shell(nft::LIST_TABLE)).await;
        let rules = match listed.map(|output| nft::counters(&output.stdout)) {
            Ok(Ok(rules)) => rules,
            // There is no table, or no answer.
            _ if has_table(node).await.is_ok_and(|there| !there) => BTreeMap::new(),
            _ => return Vec::new(),
        };
        let lost = |peer: &usize| !rules.contains_key(&self.nodes[*peer].address);
        peers.iter().copied().filter(lost).collect()
    }

    /// Generates traffic between a node and its peers. Where only the peer can connect, both directions
    /// are tried: the node's own packets would be lost before any is counted as coming from the peer.
    fn start_probes(
        self: &Arc<Self>,
        node: usize,
        peers: &[usize],
    ) -> JoinSet<(usize, Option<String>)> {
        let mut probes: JoinSet<(usize, Option<String>)> = JoinSet::new();
        for peer in peers.iter().copied() {
            let Some(route) = self.connections.route(node, peer) else {
                continue;
            };
            let own = PeerRoute {
                from: node,
                to: peer,
                port: route.port,
            };
            for route in BTreeSet::from([own, route]) {
                let network = Arc::clone(self);
                probes.spawn(async move { (peer, route.blocked(&network.nodes).await) });
            }
        }
        probes
    }

    /// Removes this fault's cut, and waits until the pairs that no other fault cuts connect again.
    pub(crate) async fn heal(
        self: &Arc<Self>,
        fault: u32,
        cut: &Cut,
        deadline: Instant,
    ) -> HealOutcome {
        self.cuts(|cuts| cuts.remove(&fault));
        // Half the time for the rules, so that a node that hangs leaves time to see the others connect.
        let now = Instant::now();
        let rules_deadline = now + deadline.saturating_duration_since(now) / 2;
        let jobs = cut.nodes().into_iter().map(|node| {
            let network = Arc::clone(self);
            (node, async move {
                network.heal_node(node, rules_deadline).await
            })
        });
        let mut undone = HealOutcome::default();
        for (node, answer) in join_until(jobs, rules_deadline).await {
            match answer {
                Some(Ok(text)) => undone.add_evidence(self.name(node), text),
                Some(Err(trouble)) => undone.failures.push(trouble),
                None => undone.failures.push(NodeFailure::lab(
                    self.name(node),
                    "no answer to nft in time",
                )),
            }
        }
        let failed = |node: usize| undone.failures.iter().any(|t| t.node == self.name(node));
        let union = self.union();
        let pairs: Vec<(usize, usize)> = cut
            .pairs()
            .into_iter()
            .filter(|(a, b)| !union.separates(*a, *b) && !failed(*a) && !failed(*b))
            .collect();
        let route = |(a, b): &(usize, usize)| self.connections.route(*a, *b);
        let apart: Vec<_> = pairs
            .iter()
            .copied()
            .filter(|p| route(p).is_none())
            .collect();
        let routes: Vec<PeerRoute> = pairs.iter().filter_map(route).collect();
        undone.extend(await_connectivity(&self.nodes, &routes, deadline).await);
        note_unconnected(&self.nodes, &apart, &mut undone);
        undone
    }

    async fn heal_node(&self, node: usize, deadline: Instant) -> Result<String, NodeFailure> {
        loop {
            match self.try_heal_node(node).await {
                Err(_) if Instant::now() + RETRY_PAUSE < deadline => sleep(RETRY_PAUSE).await,
                answer => return answer,
            }
        }
    }

    async fn try_heal_node(&self, node: usize) -> Result<String, NodeFailure> {
        let still = self.apply(node).await?;
        if !still.is_empty() {
            let peers = self.names(&still);
            return Ok(format!(
                "rules removed; another fault still cuts it from {peers}"
            ));
        }
        // Another lane may have cut the node since; the table is then expected.
        if has_table(&self.nodes[node]).await? && self.union().peers(node).is_empty() {
            let text = "table inet harness is still there";
            return Err(NodeFailure::lab(self.name(node), text));
        }
        Ok("table inet harness is gone".to_owned())
    }
}

/// Whether our table is on the node.
pub(crate) async fn has_table(node: &Node) -> Result<bool, NodeFailure> {
    let output = run(node, shell(nft::LIST_TABLES)).await?;
    nft::has_table(&output.stdout)
        .map_err(|error| NodeFailure::lab(node.name.as_str(), error.to_string()))
}

/// Removes our table with all its rules, and confirms that it is gone.
pub(crate) async fn remove_table(node: &Node) -> Result<String, NodeFailure> {
    run(node, shell(nft::HEAL)).await?;
    if has_table(node).await? {
        return Err(NodeFailure::lab(
            node.name.as_str(),
            "table inet harness is still there",
        ));
    }
    Ok("table inet harness is gone".to_owned())
}

fn shell(script: &str) -> Exec {
    Exec::shell(script).timeout(scaled(COMMAND_TIMEOUT))
}
