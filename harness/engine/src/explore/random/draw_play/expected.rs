//! The state that the cluster should be in after the moves that have been drawn so far.
//!
//! It only guides the draws. The real cluster may differ, for example after a join that failed, and no verdict
//! depends on this state.

use std::collections::BTreeSet;

use crate::explore::random::{episode::Victim, play::FaultSlot};

/// The first three members are the voters of a new cluster. A play changes only the roles of the other members.
pub const CORE_VOTERS: usize = 3;

#[derive(Default)]
pub struct ExpectedCluster {
    /// Positions of nodes in the lab, in the order in which the nodes joined.
    pub members: Vec<usize>,
    /// The first members vote, up to this number.
    pub max_voters: usize,
    /// The first node that has never been a member.
    pub next_joiner: usize,
    /// The faults in force, with one entry for each of their targets.
    pub faults: Vec<(FaultSlot, Victim)>,
}

impl ExpectedCluster {
    /// A cluster of the lab's first `members` nodes, without faults.
    pub fn new(members: usize, max_voters: usize) -> Self {
        Self {
            members: (0..members).collect(),
            max_voters,
            next_joiner: members,
            faults: Vec::new(),
        }
    }

    pub fn voters(&self) -> &[usize] {
        &self.members[..self.max_voters.min(self.members.len())]
    }

    /// Whether a majority of the voters should be working and connected.
    pub fn has_quorum(&self) -> bool {
        let voters = self.voters();
        let mut lost_voters = BTreeSet::new();
        let mut lost_leaders = 0;
        for (slot, target) in &self.faults {
            match target {
                Victim::All | Victim::Majority => return false,
                // A stall holds only some files, so a single stalled node is counted as working.
                _ if *slot == FaultSlot::Stall => {}
                Victim::Node(node) if voters.contains(node) => {
                    lost_voters.insert(node);
                }
                Victim::Node(_) => {}
                // Each fault of the leader hits a further voter, since another voter leads afterwards.
                _ => lost_leaders += 1,
            }
        }
        (lost_voters.len() + lost_leaders) * 2 < voters.len()
    }

    pub fn is_stalled(&self) -> bool {
        let mut faults = self.faults.iter();
        faults.any(|(slot, _)| *slot == FaultSlot::Stall)
    }

    pub fn is_cut_off(&self, node: Victim) -> bool {
        self.faults.contains(&(FaultSlot::Partition, node))
    }

    /// Whether none of the first three members has left.
    pub fn has_all_core_voters(&self) -> bool {
        let first = self.members.iter().copied().take(CORE_VOTERS);
        first.eq(0..CORE_VOTERS)
    }

    pub fn heal(&mut self, slot: FaultSlot) {
        self.faults.retain(|(other, _)| *other != slot);
    }

    /// Replaces the fault in the slot by a fault of these targets.
    pub fn inject(&mut self, slot: FaultSlot, targets: &[Victim]) {
        self.heal(slot);
        let entries = targets.iter().map(|target| (slot, *target));
        self.faults.extend(entries);
    }
}
