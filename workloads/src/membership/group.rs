//! The current members, as far as the harness's own operations show. Shared by all clients of a run.

use std::{
    collections::BTreeMap,
    sync::{
        Mutex,
        atomic::{AtomicUsize, Ordering},
    },
};

use harness_capabilities::Invitation;
use harness_core::sync::Lock;
use harness_lab::Node;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrackedStatus {
    /// Certainly a member.
    In,
    /// Certainly not a member.
    Out,
    /// Its last change is indeterminate or in progress.
    InDoubt,
    /// It may be listed, but a procedure keeps it down, so no heal may start it.
    Down,
}

#[derive(Clone, Copy, Debug)]
struct TrackedNode {
    status: TrackedStatus,
    /// Prepared to join, and no join has started since.
    ready: bool,
    wipe_count: u64,
    /// Incremented on every update of the entry.
    generation: u64,
}

#[derive(Debug)]
pub struct MemberTracker {
    nodes: Vec<Node>,
    entries: Mutex<BTreeMap<String, TrackedNode>>,
    turn: AtomicUsize,
    /// For each node that has joined in this run, the invitation of its last join.
    invitations: Mutex<BTreeMap<String, Invitation>>,
}

/// A certain member, with its generation at the time it was chosen.
#[derive(Clone, Debug)]
pub struct ChosenMember {
    pub node: Node,
    generation: u64,
}

impl MemberTracker {
    /// The first `initial` nodes are members, all others stand by.
    pub fn new(nodes: &[Node], initial: usize) -> Self {
        let entry = |(index, node): (usize, &Node)| {
            let inside = index < initial;
            let entry = TrackedNode {
                status: if inside {
                    TrackedStatus::In
                } else {
                    TrackedStatus::Out
                },
                ready: !inside,
                wipe_count: 0,
                generation: 0,
            };
            (node.name.to_string(), entry)
        };
        Self {
            nodes: nodes.to_vec(),
            entries: Mutex::new(nodes.iter().enumerate().map(entry).collect()),
            turn: AtomicUsize::new(0),
            invitations: Mutex::default(),
        }
    }

    fn change(&self, name: &str, change: impl FnOnce(&mut TrackedNode)) {
        if let Some(entry) = self.entries.locked().get_mut(name) {
            change(entry);
            entry.generation += 1;
        }
    }

    pub fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    pub fn node(&self, name: &str) -> Option<&Node> {
        self.nodes.iter().find(|node| node.name.as_str() == name)
    }

    /// A node that is not in the lab counts as out.
    pub fn status(&self, name: &str) -> TrackedStatus {
        self.entries
            .locked()
            .get(name)
            .map_or(TrackedStatus::Out, |entry| entry.status)
    }

    /// Whether the node was prepared to join and is untouched since.
    pub fn is_ready(&self, name: &str) -> bool {
        self.entries
            .locked()
            .get(name)
            .is_some_and(|entry| entry.ready)
    }

    /// The number of wipes of the node, including incomplete ones.
    pub fn wipe_count(&self, name: &str) -> u64 {
        self.entries
            .locked()
            .get(name)
            .map_or(0, |entry| entry.wipe_count)
    }

    pub fn begin_wiping(&self, name: &str) {
        self.change(name, |entry| {
            entry.ready = false;
            entry.wipe_count += 1;
        });
    }

    /// The node must be prepared again before it joins.
    pub fn set_unready(&self, name: &str) {
        self.change(name, |entry| entry.ready = false);
    }

    pub fn set_ready(&self, name: &str) {
        self.change(name, |entry| entry.ready = true);
    }

    /// Marks the node as in doubt for a join or remove, and returns its previous status.
    pub fn begin_change(&self, name: &str) -> TrackedStatus {
        let before = self.status(name);
        self.change(name, |entry| entry.status = TrackedStatus::InDoubt);
        before
    }

    /// Like `begin_change`, and also marks the node as no longer ready.
    pub fn begin_joining(&self, name: &str) -> TrackedStatus {
        self.change(name, |entry| entry.ready = false);
        self.begin_change(name)
    }

    pub(crate) fn keep_invitation(&self, name: &str, invitation: Invitation) {
        let mut invitations = self.invitations.locked();
        invitations.insert(name.to_owned(), invitation);
    }

    /// `None` if the node has not joined in this run.
    pub(crate) fn last_invitation(&self, name: &str) -> Option<Invitation> {
        self.invitations.locked().get(name).cloned()
    }

    /// Records the node's status after a change.
    pub fn end_change(&self, name: &str, status: TrackedStatus) {
        self.change(name, |entry| entry.status = status);
    }

    /// The certain members except `except`, rotated on every call.
    pub fn certain_members(&self, except: Option<&str>) -> Vec<ChosenMember> {
        let entries = self.entries.locked();
        let mut certain: Vec<ChosenMember> = self
            .nodes
            .iter()
            .filter(|node| except != Some(node.name.as_str()))
            .filter_map(|node| {
                let entry = entries.get(node.name.as_str())?;
                (entry.status == TrackedStatus::In).then(|| ChosenMember {
                    node: node.clone(),
                    generation: entry.generation,
                })
            })
            .collect();
        if !certain.is_empty() {
            let turn = self.turn.fetch_add(1, Ordering::Relaxed);
            let count = certain.len();
            certain.rotate_left(turn % count);
        }
        certain
    }

    /// Whether the node has been a member continuously since it was chosen.
    pub fn stayed(&self, chosen: &ChosenMember) -> bool {
        self.entries
            .locked()
            .get(chosen.node.name.as_str())
            .is_some_and(|entry| {
                entry.status == TrackedStatus::In && entry.generation == chosen.generation
            })
    }

    /// Names of nodes that are members, or may be.
    pub fn members(&self) -> Vec<String> {
        self.entries
            .locked()
            .iter()
            .filter(|(_, entry)| matches!(entry.status, TrackedStatus::In | TrackedStatus::InDoubt))
            .map(|(name, _)| name.clone())
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::systems::sim;

    #[test]
    fn concurrent_removal_is_detected() {
        let group = MemberTracker::new(&sim::nodes(4), 2);
        let chosen = group.certain_members(Some("sim1"));
        assert_eq!(chosen.len(), 1);
        assert!(group.stayed(&chosen[0]));
        assert_eq!(group.begin_change("sim2"), TrackedStatus::In);
        assert!(!group.stayed(&chosen[0]));
        assert_eq!(group.members(), ["sim1", "sim2"]);
        // The remove was refused, so sim2 is a member again, but its responses in between are not trusted.
        group.end_change("sim2", TrackedStatus::In);
        assert!(!group.stayed(&chosen[0]));
        assert!(group.stayed(&group.certain_members(Some("sim1"))[0]));
    }

    #[test]
    fn members_rotate_and_a_join_clears_readiness() {
        let group = MemberTracker::new(&sim::nodes(4), 2);
        let first = |group: &MemberTracker| group.certain_members(None)[0].node.name.to_string();
        assert_ne!(first(&group), first(&group));
        assert!(group.is_ready("sim3") && !group.is_ready("sim1"));
        group.begin_joining("sim3");
        assert!(!group.is_ready("sim3"));
        group.end_change("sim3", TrackedStatus::Out);
        assert!(!group.is_ready("sim3"));
        // A partly wiped node is not ready.
        group.begin_wiping("sim3");
        assert!(!group.is_ready("sim3"));
        assert_eq!(group.wipe_count("sim3"), 1);
        group.set_ready("sim3");
        assert!(group.is_ready("sim3"));
        assert_eq!(group.members(), ["sim1", "sim2"]);
    }
}
