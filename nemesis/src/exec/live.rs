//! The active faults, for the progress display and the heartbeat.

use std::{collections::BTreeMap, sync::Mutex};

use harness_core::sync::Lock;

use crate::fault::Fault;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Not observed yet.
    Injecting,
    /// A probe is armed and has not fired yet.
    Armed,
    /// Observed to take effect.
    Observed,
    /// Not observed, but it may be in effect anyway.
    NotObserved,
    Healing,
    /// The heal failed.
    HealFailed,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ActiveFault {
    /// Its number in this run.
    pub fault: u32,
    pub kind: &'static Fault,
    /// For example `partition leader: n2 | n1 n3 n4 n5`.
    pub label: String,
    /// The nodes that it is injected into, by name.
    pub nodes: Vec<String>,
    /// When its intent was recorded, since the start of the run.
    pub since_ns: u64,
    pub stage: Stage,
}

/// The active faults, by number. Reading them never waits for a node.
#[derive(Debug, Default)]
pub struct ActiveFaults {
    faults: Mutex<BTreeMap<u32, ActiveFault>>,
}

impl ActiveFaults {
    /// The currently active faults, sorted by number.
    pub fn snapshot(&self) -> Vec<ActiveFault> {
        self.faults.locked().values().cloned().collect()
    }

    pub(super) fn enter(&self, fault: ActiveFault) {
        self.faults.locked().insert(fault.fault, fault);
    }

    pub(super) fn stage(&self, fault: u32, stage: Stage) {
        if let Some(fault) = self.faults.locked().get_mut(&fault) {
            fault.stage = stage;
        }
    }

    pub(super) fn leave(&self, fault: u32) {
        self.faults.locked().remove(&fault);
    }
}
