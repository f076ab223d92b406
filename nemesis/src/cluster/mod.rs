//! The nodes of a run, and the state that overlapping faults share: a process or rule that one fault
//! releases may still be held by another. This module knows no particular fault.

pub mod action;
pub mod guard;
pub mod journal;
pub mod network;
pub mod nft;
pub mod node;
pub mod process;
pub mod reach;
pub mod rejoin;
pub mod report;
pub mod signal;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use harness_capabilities::Capabilities;
use harness_core::sync::Lock;
use harness_lab::Node;
use tokio::sync::{Mutex, OwnedRwLockWriteGuard, RwLock, RwLockReadGuard};

use self::{
    action::Members, guard::Guards, network::PartitionState, process::Processes, reach::Connections,
};

pub(crate) struct FaultCluster {
    pub nodes: Vec<Node>,
    pub capabilities: Capabilities,
    /// As measured before the load.
    pub connections: Arc<Connections>,
    pub network: Arc<PartitionState>,
    pub processes: Arc<Processes>,
    pub guards: Arc<Guards>,
    /// One for each node; locked while a script injects or heals there.
    pub scripted: Vec<Mutex<ScriptedFaults>>,
    /// One for each node; locked for writing while a fault boots it.
    boots: Vec<Arc<RwLock<()>>>,
    /// The faults that have halted machines, each with its locks of `boots`.
    halted: std::sync::Mutex<BTreeMap<u32, Vec<OwnedRwLockWriteGuard<()>>>>,
    /// Locked from the permission for a wipe until its end, so that two cannot both count on the same voters.
    pub wiping: Mutex<()>,
}

/// The active scripted faults of one node, by number.
#[derive(Default)]
pub(crate) struct ScriptedFaults {
    /// The owner of each exclusive part of the node.
    pub owners: BTreeMap<&'static str, u32>,
    /// Faults injected here, each with the node's wipe count at that time.
    pub injected: BTreeMap<u32, u64>,
    /// The faults that killed the process and hold it down.
    pub down: BTreeSet<u32>,
}

/// Keeps faults from booting some nodes until it is dropped.
pub(crate) type NoBoot<'a> = Vec<RwLockReadGuard<'a, ()>>;

impl FaultCluster {
    pub fn new(
        nodes: Vec<Node>,
        capabilities: Capabilities,
        members: Option<Arc<dyn Members>>,
        connections: Connections,
        guards: Arc<Guards>,
    ) -> Self {
        let connections = Arc::new(connections);
        Self {
            network: PartitionState::new(nodes.clone(), Arc::clone(&connections)),
            processes: Processes::new(nodes.clone(), capabilities.clone(), members),
            scripted: nodes.iter().map(|_| Mutex::default()).collect(),
            boots: nodes.iter().map(|_| Arc::default()).collect(),
            halted: std::sync::Mutex::default(),
            wiping: Mutex::default(),
            nodes,
            capabilities,
            connections,
            guards,
        }
    }

    pub fn name(&self, at: usize) -> &str {
        self.nodes[at].name.as_str()
    }

    pub fn index_of(&self, name: &str) -> Option<usize> {
        node::index_of(&self.nodes, name)
    }

    /// Refuses every injection from now on.
    pub fn close(&self) {
        self.network.close();
        self.processes.close();
    }

    /// Waits until no fault is booting these nodes.
    pub async fn defer_boots(&self, nodes: &[usize]) -> NoBoot<'_> {
        let mut locks = Vec::new();
        // In ascending order, here and in `begin_boot`, so that they cannot deadlock.
        for at in BTreeSet::from_iter(nodes) {
            locks.push(self.boots[*at].read().await);
        }
        locks
    }

    /// The nodes that a fault is booting now.
    pub fn booting(&self) -> Vec<usize> {
        let is_booting = |at: &usize| self.boots[*at].try_read().is_err();
        (0..self.nodes.len()).filter(is_booting).collect()
    }

    /// Marks these nodes as booting until the result is dropped.
    pub async fn begin_boot(&self, nodes: &[usize]) -> Vec<OwnedRwLockWriteGuard<()>> {
        let mut locks = Vec::new();
        for at in BTreeSet::from_iter(nodes) {
            locks.push(Arc::clone(&self.boots[*at]).write_owned().await);
        }
        locks
    }

    /// Marks these nodes as booting until [`Self::release_machines`].
    pub async fn hold_machines(&self, fault: u32, nodes: &[usize]) {
        let locks = self.begin_boot(nodes).await;
        self.halted.locked().insert(fault, locks);
    }

    /// Whether the fault's machines still have to be run again.
    pub fn holds_machines(&self, fault: u32) -> bool {
        self.halted.locked().contains_key(&fault)
    }

    /// Other faults stop waiting for these machines, even if they are not back.
    pub fn release_machines(&self, fault: u32, are_back: bool) {
        let mut halted = self.halted.locked();
        if are_back {
            halted.remove(&fault);
        } else if let Some(locks) = halted.get_mut(&fault) {
            locks.clear();
        }
    }
}
