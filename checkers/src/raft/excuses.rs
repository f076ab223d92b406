//! The times in which something other than raft may have changed a node's folder.
//!
//! Those are a wipe or a damaged file until its heal, the last second before a power cut unless a client got its write
//! acknowledged, and all that precedes a recovery or a `shell` step that rewrote a folder.

use harness_core::{
    fault::FaultRecord,
    history::{Operation, Outcome},
    internal::{Effect, Effects},
    membership::{self, ChangeKind, procedure::ProcedureAttempt, shell},
    meta::record::MembershipSettings,
    operation::{ClusterChange, OperationKinds},
    verdict::CheckInput,
};

use super::FolderState;
use crate::words;

/// A write can be read this long before its sync has returned.
const SYNC_NS: u64 = 1_000_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FolderChange {
    /// The node is no member for certain, so its folder may be emptied.
    Outside,
    /// A member's folder was emptied.
    Wiped,
    /// A power cut follows, so what is read need not last.
    Unsynced,
    Damaged,
    /// An operator rewrote the logs. Nothing before is compared with anything after.
    Recovered,
    /// A recovery left the node in the old cluster.
    Dropped,
}

pub(super) struct Excuse {
    pub change: FolderChange,
    /// `None` for all nodes.
    pub node: Option<String>,
    pub from_ns: u64,
    pub until_ns: u64,
    /// Entries up to this index may stay as the change left them.
    pub last_index: u64,
    pub cause: String,
}

impl Excuse {
    pub fn is_of(&self, node: &str) -> bool {
        self.node.as_ref().is_none_or(|own| own == node)
    }

    pub fn covers(&self, node: &str, from_ns: u64, until_ns: u64) -> bool {
        self.from_ns <= until_ns && from_ns <= self.until_ns && self.is_of(node)
    }

    pub fn hides(&self, state: &FolderState) -> bool {
        !matches!(self.change, FolderChange::Outside | FolderChange::Wiped)
            && self.covers(&state.node, state.start_ns, state.end_ns)
    }

    pub fn describe(&self) -> Option<String> {
        let (node, cause) = (self.node.as_deref().unwrap_or("each node"), &self.cause);
        let what = match self.change {
            FolderChange::Outside => return None,
            FolderChange::Wiped => "may start again with an empty folder",
            FolderChange::Unsynced => {
                "may lose its last second of writes, unless they were acknowledged"
            }
            FolderChange::Damaged | FolderChange::Recovered => {
                "is judged by what it writes afterwards"
            }
            FolderChange::Dropped => "is not judged until it joins again",
        };
        Some(format!("{node} {what}, because of {cause}"))
    }
}

fn excuse(change: FolderChange, node: Option<&str>, span_ns: (u64, u64), cause: &str) -> Excuse {
    Excuse {
        change,
        node: node.map(str::to_owned),
        from_ns: span_ns.0,
        until_ns: span_ns.1,
        last_index: 0,
        cause: cause.to_owned(),
    }
}

pub(super) fn all(input: &CheckInput<'_>, states: &[FolderState]) -> Vec<Excuse> {
    let mut all = of_operations(input);
    for fault in input.faults {
        all.extend(
            fault
                .nodes
                .iter()
                .filter_map(|node| of_fault(input, fault, node)),
        );
    }
    let read = || states.iter().filter(|state| state.unread.is_none());
    let after = |node: &str, ns| read().find(|state| state.node == node && state.start_ns > ns);
    let nodes = || input.meta.nodes.iter().map(|node| node.name.as_str());
    for (start_ns, end_ns) in shell::steps_ns(input.meta) {
        let is_rewritten = |node| {
            let old = read().rfind(|state| state.node == node && state.end_ns < start_ns);
            old.zip(after(node, end_ns)).is_some_and(|(old, new)| {
                old.configurations.last() != new.configurations.last()
                    || new.term < old.term
                    || new.last_index() < old.last_index()
                    || new.flaws.len() > old.flaws.len()
            })
        };
        if nodes().any(is_rewritten) {
            all.push(excuse(
                FolderChange::Recovered,
                None,
                (start_ns, end_ns),
                "a shell step",
            ));
        }
    }
    for excuse in &mut all {
        if matches!(
            excuse.change,
            FolderChange::Damaged | FolderChange::Recovered
        ) {
            let own = nodes().filter(|node| excuse.is_of(node));
            let left = own.filter_map(|node| after(node, excuse.until_ns));
            excuse.last_index = left.map(FolderState::last_index).max().unwrap_or(0);
        }
    }
    all
}

fn of_fault(input: &CheckInput<'_>, fault: &FaultRecord, node: &str) -> Option<Excuse> {
    let (from_ns, healed_ns) = (fault.intended_ns, fault.healed_ns.unwrap_or(u64::MAX));
    let effects = Effects::of(&fault.kind);
    let (change, span_ns) = if effects.has(Effect::DeletesData) {
        (FolderChange::Wiped, (from_ns, healed_ns))
    } else if effects.has_any(&[Effect::LosesUnsyncedWrites, Effect::BootsNode]) {
        let fired_ns = fault.triggered.as_ref().map(|trigger| trigger.fired_ns);
        let from_ns = fired_ns.or(fault.asked_ns)?.saturating_sub(SYNC_NS);
        let until_ns = fault.observed_ns.unwrap_or(healed_ns);
        (FolderChange::Unsynced, (from_ns, until_ns))
    } else if effects.has(Effect::DamagesFile) {
        // Its heal may wipe the node even if no damage was observed. A process that runs on meets the damage only at its
        // next start.
        let meta = input.meta.nodes.iter().find(|meta| meta.name == node)?;
        let zero_ns = input.meta.started_on(meta);
        let exits = meta.exits.iter();
        let exits_ns = exits.map(|exit| exit.wall_ns.saturating_sub(zero_ns));
        let exit_ns = exits_ns.filter(|ns| *ns >= from_ns).min();
        let until_ns = healed_ns.max(exit_ns.unwrap_or(u64::MAX));
        (FolderChange::Damaged, (from_ns, until_ns))
    } else {
        return None;
    };
    let cause = format!("fault {} ({})", fault.id, fault.label);
    Some(excuse(change, Some(node), span_ns, &cause))
}

fn of_operations(input: &CheckInput<'_>) -> Vec<Excuse> {
    let operations = &input.history.operations;
    let kinds = OperationKinds::of(input.meta);
    let kind_of = |one: &Operation| membership::change(&one.f).map(|(kind, _)| kind);
    let is_join = |one: &Operation| {
        kind_of(one) == Some(ChangeKind::Join) || kinds.changes(&one.f, ClusterChange::Rejoin)
    };
    let joins = Vec::from_iter(
        operations
            .iter()
            .filter(|one| is_join(one) && one.outcome == Outcome::Ok),
    );
    let until_joined = |node: &str, from_ns| {
        let next = joins
            .iter()
            .find(|join| join.invoked_ns >= from_ns && join.input["member"] == node);
        (from_ns, next.map_or(u64::MAX, |join| words::end_ns(join)))
    };
    let mut all = Vec::new();
    let initial = MembershipSettings::initial_members_in(input.meta);
    for node in input.meta.nodes.iter().map(|node| node.name.as_str()) {
        if initial.as_ref().is_some_and(|names| !names.contains(&node)) {
            all.push(excuse(
                FolderChange::Outside,
                Some(node),
                until_joined(node, 0),
                "",
            ));
        }
    }
    for change in operations
        .iter()
        .filter(|one| is_join(one) || kind_of(one) == Some(ChangeKind::Remove))
    {
        let node = change.input["member"].as_str().unwrap_or_default();
        let span_ns = match change.outcome {
            Outcome::Fail => (change.invoked_ns, words::end_ns(change)),
            _ => until_joined(node, change.invoked_ns),
        };
        all.push(excuse(FolderChange::Outside, Some(node), span_ns, ""));
    }
    let attempts = ProcedureAttempt::all(operations, input.meta);
    for (at, attempt) in attempts.iter().enumerate() {
        let (f, from_ns) = (&attempt.operation.f, attempt.operation.invoked_ns);
        let cause = format!("operation {} ({f})", attempt.operation.index);
        let of_node =
            |change, node: &str| excuse(change, Some(node), until_joined(node, from_ns), &cause);
        if attempt.may_change(ClusterChange::RaftConfiguration) {
            let done = attempts[at..]
                .iter()
                .find(|later| later.operation.f == *f && later.operation.outcome == Outcome::Ok);
            let span_ns = (from_ns, done.map_or(u64::MAX, ProcedureAttempt::end_ns));
            all.push(excuse(FolderChange::Recovered, None, span_ns, &cause));
            all.extend(
                attempt
                    .removed()
                    .iter()
                    .map(|node| of_node(FolderChange::Dropped, node)),
            );
        }
        if attempt.may_change(ClusterChange::Wipe) {
            all.extend(
                attempt
                    .value
                    .nodes()
                    .map(|node| of_node(FolderChange::Wiped, node)),
            );
        }
    }
    all
}
