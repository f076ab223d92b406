//! SIMULATION: a cluster whose membership is kept in a database, in truststores, in raft and in caches.
//!
//! Joins and removes update these sources with short delays, as real products do. Every running node can be
//! read. The first [`VOTERS`] servers in raft are voters, the next two stand-bys, and the rest spares.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use async_trait::async_trait;
use harness_capabilities::{
    CapabilityError, ChangeError, Invitation, Membership, ProcessEvidence, ReadCost, SourceStore,
    Sources, StoreReading,
};
use harness_core::{
    event::OpError,
    view::{Member, MemberState, Reading, Role, Source, UnreadKind},
};
use harness_core::{
    membership::refusal::{NoAnswer, Refusal},
    sync::Lock,
};
use harness_lab::Node;
use tokio::time::{Instant, sleep};

use super::{SimBug, VOTERS};

/// How long each step of a change takes.
const STEP: Duration = Duration::from_millis(10);
/// With the planted bug `resurrection`, the delay before a removed member returns.
const RESURRECTION_DELAY: Duration = Duration::from_millis(800);
/// Members that stand by to become voters.
const STAND_BYS: usize = 2;

const STORES: [SourceStore; 4] = [
    source_store(Source::Database, None),
    source_store(Source::Truststore, None),
    source_store(Source::Raft, Some("socket")),
    source_store(Source::Cache, Some("raft_nodes")),
];

const fn source_store(source: Source, label: Option<&'static str>) -> SourceStore {
    SourceStore {
        source,
        label,
        cost: ReadCost::Low,
    }
}

#[derive(Clone, Debug)]
struct Peer {
    raft_id: u64,
    name: String,
    address: String,
}

#[derive(Debug, Default)]
struct SimMembership {
    /// The table of members: whether each is pending.
    rows: BTreeMap<String, bool>,
    addresses: BTreeMap<String, String>,
    trust: BTreeMap<String, BTreeSet<String>>,
    raft: Vec<Peer>,
    caches: BTreeMap<String, Vec<Peer>>,
    running: BTreeSet<String>,
    tokens: BTreeMap<String, String>,
    /// Counter for tokens and raft ids.
    given: u64,
    first_joiner: Option<String>,
    returning: Vec<(Instant, Peer)>,
}

#[derive(Debug)]
pub struct SimCluster {
    plant: Option<SimBug>,
    state: Mutex<SimMembership>,
}

fn refused(kind: &str, message: impl Into<String>) -> ChangeError {
    ChangeError::Refused(OpError::new(kind, message))
}

impl SimMembership {
    fn number(&mut self) -> u64 {
        self.given += 1;
        self.given
    }

    fn add_row(&mut self, name: &str, address: &str, pending: bool) {
        self.rows.insert(name.to_owned(), pending);
        self.addresses.insert(name.to_owned(), address.to_owned());
    }

    /// Adds the joiner to every truststore, and fills the joiner's own.
    fn trust_everywhere(&mut self, name: &str) {
        for store in self.trust.values_mut() {
            store.insert(name.to_owned());
        }
        let all: BTreeSet<String> = self.rows.keys().cloned().collect();
        self.trust.insert(name.to_owned(), all);
    }

    fn refresh_caches(&mut self) {
        let raft = self.raft.clone();
        self.caches = self
            .running
            .iter()
            .map(|name| (name.clone(), raft.clone()))
            .collect();
    }

    fn add_to_raft(&mut self, peer: Peer) {
        self.raft.retain(|other| other.name != peer.name);
        self.raft.push(peer);
        self.refresh_caches();
    }

    fn forget(&mut self, name: &str, also_in_raft: bool) {
        self.rows.remove(name);
        for store in self.trust.values_mut() {
            store.remove(name);
        }
        if also_in_raft {
            self.raft.retain(|peer| peer.name != name);
        }
        self.refresh_caches();
    }

    fn resurrect_due(&mut self) {
        let now = Instant::now();
        let (due, later) = std::mem::take(&mut self.returning)
            .into_iter()
            .partition(|(at, _)| *at <= now);
        self.returning = later;
        let due: Vec<(Instant, Peer)> = due;
        for (_, peer) in due {
            self.add_row(&peer.name, &peer.address, false);
            self.trust_everywhere(&peer.name);
            self.add_to_raft(peer);
        }
    }
}

impl SimCluster {
    /// An empty cluster.
    pub fn new(plant: Option<SimBug>) -> Self {
        Self {
            plant,
            state: Mutex::default(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, SimMembership> {
        let mut state = self.state.locked();
        state.resurrect_due();
        state
    }

    pub fn form(&self, nodes: &[Node]) {
        let mut state = self.lock();
        *state = SimMembership::default();
        for node in nodes {
            let (name, address) = (node.name.as_str(), node.address.to_string());
            state.add_row(name, &address, false);
            state.running.insert(name.to_owned());
            state.trust_everywhere(name);
            let raft_id = state.number();
            state.add_to_raft(Peer {
                raft_id,
                name: name.to_owned(),
                address,
            });
        }
    }

    fn must_run(&self, via: &Node) -> Result<(), ChangeError> {
        let runs = self.lock().running.contains(via.name.as_str());
        runs.then_some(())
            .ok_or_else(|| refused("refused", format!("{} does not run", via.name)))
    }
}

fn peers(raft: &[Peer]) -> Vec<Member> {
    let role = |place: usize| match place {
        0..VOTERS => Role::Voter,
        _ if place < VOTERS + STAND_BYS => Role::StandBy,
        _ => Role::Spare,
    };
    raft.iter()
        .enumerate()
        .map(|(place, peer)| Member {
            address: Some(peer.address.clone()),
            raft_id: Some(peer.raft_id),
            role: Some(role(place)),
            ..Member::default()
        })
        .collect()
}

#[async_trait]
impl Membership for SimCluster {
    async fn stand_by(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
        let mut state = self.lock();
        state.running.remove(node.name.as_str());
        state.trust.remove(node.name.as_str());
        Ok(ProcessEvidence {
            pid: None,
            detail: "SIMULATION: wiped".to_owned(),
        })
    }

    fn joins_unwiped(&self) -> bool {
        true
    }

    async fn invite(
        &self,
        via: &Node,
        member: &Node,
        _deadline: Duration,
    ) -> Result<Invitation, ChangeError> {
        sleep(STEP).await;
        self.must_run(via)?;
        let mut state = self.lock();
        let token = format!("token {}", state.number());
        state
            .tokens
            .insert(token.clone(), member.name.as_str().to_owned());
        Ok(Invitation { token: Some(token) })
    }

    async fn join(
        &self,
        via: &Node,
        member: &Node,
        invitation: &Invitation,
        _deadline: Duration,
    ) -> Result<(), ChangeError> {
        self.must_run(via)?;
        let (name, address) = (member.name.as_str(), member.address.to_string());
        {
            let mut state = self.lock();
            let token = invitation.token.as_deref().unwrap_or_default();
            if state
                .tokens
                .get(token)
                .is_none_or(|for_whom| for_whom != name)
            {
                return Err(refused("bad-token", "the token is invalid"));
            }
            if state.rows.contains_key(name) {
                return Err(refused("exists", format!("{name} exists already")));
            }
            state.tokens.remove(token);
            state.add_row(name, &address, true);
        }
        sleep(STEP).await;
        self.lock().trust_everywhere(name);
        sleep(STEP).await;
        let first = {
            let mut state = self.lock();
            let first = state.first_joiner.get_or_insert_with(|| name.to_owned()) == name;
            first && self.plant.is_some()
        };
        if first && self.plant == Some(SimBug::HalfJoin) {
            return Err(ChangeError::Indeterminate(OpError::new(
                NoAnswer::ConnectionLost.as_str(),
                "SIMULATION: the joiner was killed",
            )));
        }
        {
            let mut state = self.lock();
            state.running.insert(name.to_owned());
            let raft_id = state.number();
            let peer = Peer {
                raft_id,
                name: name.to_owned(),
                address,
            };
            state.add_to_raft(peer);
        }
        sleep(STEP).await;
        let mut state = self.lock();
        state.rows.insert(name.to_owned(), false);
        if first && self.plant == Some(SimBug::LostMember) {
            state.raft.retain(|peer| peer.name != name);
            state.refresh_caches();
        }
        Ok(())
    }

    async fn remove(
        &self,
        via: &Node,
        member: &Node,
        _force: bool,
        _deadline: Duration,
    ) -> Result<(), ChangeError> {
        self.must_run(via)?;
        let name = member.name.as_str();
        let peer = {
            let state = self.lock();
            // A pending member is in no list, so it is not found, as in a real product.
            if state.rows.get(name) != Some(&false) {
                return Err(refused(
                    Refusal::NotFound.as_str(),
                    format!("{name} is not a member"),
                ));
            }
            state.raft.iter().find(|peer| peer.name == name).cloned()
        };
        sleep(STEP).await;
        let mut state = self.lock();
        state.running.remove(name);
        state.trust.remove(name);
        state.forget(name, self.plant != Some(SimBug::GhostAfterRemove));
        if let (Some(peer), Some(SimBug::Resurrection)) = (peer, self.plant) {
            state
                .returning
                .push((Instant::now() + RESURRECTION_DELAY, peer));
        }
        Ok(())
    }

    async fn list(&self, via: &Node, _deadline: Duration) -> Result<Vec<String>, ChangeError> {
        sleep(STEP).await;
        self.must_run(via)?;
        let state = self.lock();
        let full = state.rows.iter().filter(|(_, pending)| !**pending);
        Ok(full.map(|(name, _)| name.clone()).collect())
    }

    async fn can_access_data(&self, node: &Node, _deadline: Duration) -> Result<bool, ChangeError> {
        let state = self.lock();
        let name = node.name.as_str();
        Ok(state.running.contains(name) && state.raft.iter().any(|peer| peer.name == name))
    }
}

#[async_trait]
impl Sources for SimCluster {
    fn stores(&self) -> &[SourceStore] {
        &STORES
    }

    async fn read(
        &self,
        node: &Node,
        place: &SourceStore,
        _deadline: Duration,
    ) -> Vec<StoreReading> {
        let state = self.lock();
        let name = node.name.as_str();
        let reading = if state.running.contains(name) {
            Reading::Members(state.members(name, place.source))
        } else {
            Reading::Unread {
                kind: UnreadKind::Stopped,
                message: "SIMULATION: it does not run".to_owned(),
            }
        };
        vec![StoreReading::new(place.label, reading)]
    }
}

impl SimMembership {
    /// The members that a source lists on a running node.
    fn members(&self, node: &str, source: Source) -> Vec<Member> {
        match source {
            Source::Database => self
                .rows
                .iter()
                .map(|(name, pending)| Member {
                    name: Some(name.clone()),
                    address: self.addresses.get(name).cloned(),
                    state: Some(if *pending {
                        MemberState::Pending
                    } else {
                        MemberState::Active
                    }),
                    ..Member::default()
                })
                .collect(),
            Source::Truststore => self
                .trust
                .get(node)
                .into_iter()
                .flatten()
                .map(|name| Member {
                    name: Some(name.clone()),
                    fingerprint: Some(format!("certificate of {name}")),
                    ..Member::default()
                })
                .collect(),
            Source::Raft => peers(&self.raft),
            Source::Cache => peers(self.caches.get(node).map_or(&[], Vec::as_slice)),
        }
    }
}
