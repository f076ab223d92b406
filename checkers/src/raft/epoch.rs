//! The part of a run between two recoveries, in which all logs descend from one.

use std::collections::BTreeMap;

use harness_core::{
    fault::FaultRecord,
    history::Operation,
    internal::{Effect, Effects},
    membership::{procedure::other_address, roster::host},
    verdict::CheckInput,
    view::{Member, Role, View},
};

use super::{
    FolderState,
    excuses::{Excuse, FolderChange},
};

pub(super) struct Epoch<'a> {
    pub input: &'a CheckInput<'a>,
    pub excuses: &'a [Excuse],
    pub answers: &'a [&'a View],
    /// By node, in the order of time.
    pub states: BTreeMap<&'a str, Vec<&'a FolderState>>,
    /// Those of `states` with a whole log.
    pub logs: BTreeMap<&'a str, Vec<&'a FolderState>>,
    /// The same, of all nodes.
    pub in_order: Vec<&'a FolderState>,
    hosts: Vec<(String, &'a str)>,
}

pub(super) fn voters(members: &[Member]) -> impl Iterator<Item = &Member> {
    members.iter().filter(|one| one.role == Some(Role::Voter))
}

pub(super) fn is_majority(members: &[Member], counts: &dyn Fn(&Member) -> bool) -> bool {
    2 * voters(members).filter(|voter| counts(voter)).count() > voters(members).count()
}

/// Whether successive states show each configuration that their node had. One can pass unseen in entries that a
/// snapshot replaced between two reads, or that only an excused read had as new.
pub(super) fn show_each_configuration(states: &[&FolderState]) -> bool {
    states.windows(2).all(|pair| {
        let first_new = pair[1].new_entries().next();
        pair[0].configurations.last() == pair[1].configurations.last()
            || first_new.is_some_and(|(index, _)| index - 1 <= pair[0].last_index())
    })
}

pub(super) fn overlaps(fault: &FaultRecord, from_ns: u64, until_ns: u64) -> bool {
    fault.intended_ns <= until_ns && fault.healed_ns.is_none_or(|ns| from_ns <= ns)
}

impl<'a> Epoch<'a> {
    pub fn new(
        input: &'a CheckInput<'a>,
        excuses: &'a [Excuse],
        answers: &'a [&'a View],
        states: &[&'a FolderState],
    ) -> Self {
        let mut epoch = Self {
            input,
            excuses,
            answers,
            states: BTreeMap::new(),
            logs: BTreeMap::new(),
            in_order: Vec::new(),
            hosts: Vec::new(),
        };
        for node in &input.meta.nodes {
            let first = host(&node.address);
            epoch.hosts.push((first.to_owned(), &node.name));
            let second = first.parse().map(|first| other_address(first).to_string());
            epoch.hosts.extend(second.map(|host| (host, &*node.name)));
        }
        for state in states {
            if !epoch.is_of_own_cluster(state) {
                epoch.states.entry(&state.node).or_default().push(state);
                if state.has_whole_log() {
                    epoch.logs.entry(&state.node).or_default().push(state);
                    epoch.in_order.push(state);
                }
            }
        }
        epoch
    }

    /// Some products run raft alone until they join.
    fn is_of_own_cluster(&self, state: &FolderState) -> bool {
        let [only] = state.members() else {
            return false;
        };
        self.node_of(only).is_none_or(|node| {
            node == state.node && self.may_forget(node, state.start_ns, state.end_ns)
        })
    }

    pub fn node_of(&self, member: &Member) -> Option<&'a str> {
        let wanted = host(member.address.as_deref()?);
        let found = self.hosts.iter().find(|(host, _)| host == wanted);
        found.map(|(_, node)| *node)
    }

    /// The node from which the client spoke to the leader. That is known only where the harness speaks dqlite's
    /// protocol itself, and so has answers.
    pub fn origin<'b>(&self, operation: &'b Operation) -> Option<&'b str> {
        operation
            .node
            .as_deref()
            .filter(|_| !self.answers.is_empty())
    }

    pub fn id_of(&self, node: &str, members: &[Member]) -> Option<u64> {
        members
            .iter()
            .find(|one| self.node_of(one) == Some(node))?
            .raft_id
    }

    pub fn voter_names(&self, members: &[Member]) -> String {
        Vec::from_iter(voters(members).map(|one| self.node_of(one).unwrap_or("?"))).join(", ")
    }

    /// The faults that took effect on the node, in the order of the ledger.
    pub fn faults_on(&self, node: &str) -> impl DoubleEndedIterator<Item = &'a FaultRecord> {
        self.input
            .faults
            .iter()
            .filter(move |fault| fault.took_effect() && fault.nodes.iter().any(|name| name == node))
    }

    /// Whether the node may have lost what it had synced.
    pub fn may_forget(&self, node: &str, from_ns: u64, until_ns: u64) -> bool {
        let mut all = self.excuses.iter();
        all.any(|one| one.change != FolderChange::Unsynced && one.covers(node, from_ns, until_ns))
    }

    /// The index up to which damage or a recovery excuses this log.
    pub fn excused_index(&self, state: &FolderState) -> u64 {
        let earlier = self
            .excuses
            .iter()
            .filter(|one| one.until_ns < state.start_ns && one.is_of(&state.node));
        let latest = earlier
            .filter(|one| one.last_index > 0)
            .max_by_key(|one| one.until_ns);
        latest.map_or(0, |one| one.last_index)
    }

    /// Successive states of a node, between which only raft changed its folder.
    pub fn steps(&self) -> impl Iterator<Item = (&'a FolderState, &'a FolderState)> {
        let pairs = self.logs.values().flat_map(|all| all.windows(2));
        pairs
            .map(|pair| (pair[0], pair[1]))
            .filter(|(old, new)| !self.may_forget(&old.node, old.start_ns, new.end_ns))
    }

    pub fn logs_of(&self, node: &str) -> &[&'a FolderState] {
        self.logs.get(node).map_or(&[], Vec::as_slice)
    }

    /// The node's states from the last before an interval to the first after it, if it has both and forgot nothing.
    pub fn around(&self, node: &str, from_ns: u64, until_ns: u64) -> Option<&[&'a FolderState]> {
        let all = self.logs_of(node);
        let first = all
            .partition_point(|state| state.end_ns <= from_ns)
            .checked_sub(1)?;
        let last = all.partition_point(|state| state.start_ns < until_ns);
        let states = all.get(first..=last)?;
        (!self.may_forget(node, states.first()?.start_ns, states.last()?.end_ns)).then_some(states)
    }

    /// The nodes that `node` may have reached at some time of an interval, also through others.
    pub fn side(&self, node: &'a str, from_ns: u64, until_ns: u64) -> Vec<&'a str> {
        let faults = || self.input.faults.iter();
        let is_in_force = |cut: &&FaultRecord| {
            // A boot clears the rules, and a new address escapes them.
            let has_booted = faults().any(|fault| {
                Effects::of(&fault.kind).has(Effect::BootsNode)
                    && overlaps(fault, cut.intended_ns, until_ns)
            });
            let was_recovered = self.excuses.iter().any(|excuse| {
                excuse.change == FolderChange::Recovered
                    && excuse.covers(node, cut.intended_ns, until_ns)
            });
            cut.took_effect()
                && cut.observed_ns <= Some(from_ns)
                && cut.heal_asked_ns.is_none_or(|ns| until_ns <= ns)
                && !has_booted
                && !was_recovered
        };
        let cuts = Vec::from_iter(
            faults()
                .filter(is_in_force)
                .flat_map(|cut| cut.connections.iter().flatten()),
        );
        let (mut side, mut visited) = (vec![node], 0);
        while let Some(&near) = side.get(visited) {
            for far in self.input.meta.nodes.iter().map(|far| far.name.as_str()) {
                let is_cut = cuts
                    .iter()
                    .any(|cut| [(near, far), (far, near)].contains(&(&cut.from, &cut.to)));
                if !is_cut && !side.contains(&far) {
                    side.push(far);
                }
            }
            visited += 1;
        }
        side
    }

    /// Whether the node was taking a snapshot when the first entry of `term` reached it.
    pub fn was_taking_snapshot(&self, node: &str, term: u64) -> bool {
        let all = self.states.get(node).map_or(&[][..], Vec::as_slice);
        let first = all.iter().position(|state| state.last_term() >= term);
        let Some([old, later @ ..]) = first.and_then(|at| all.get(at.checked_sub(1)?..)) else {
            return false;
        };
        let next = later.iter().find(|state| state.snapshot != old.snapshot);
        // When a stall ends, the snapshot that it held back and the next can both be written between two reads.
        let was_stalled = self.input.faults.iter().any(|fault| {
            Effects::of(&fault.kind).has(Effect::HoldsWrites)
                && fault.nodes.contains(&old.node)
                && overlaps(fault, old.start_ns, later[0].end_ns)
        });
        old.is_writing_snapshot
            || was_stalled && later[0].snapshot != old.snapshot
            || next.map_or(later[0].is_writing_snapshot, |next| next.snapshot.1 < term)
    }
}
