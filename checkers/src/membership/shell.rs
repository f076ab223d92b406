//! Members that changed after a scenario's `shell` step, in all sources alike.
//!
//! Such a step can rename, move, add or remove a member by the product's own commands, and the history does not
//! show it. The harness cannot tell an intended change from a defect, so the invariant that compares the
//! sources with the harness's record is unknown and says what changed. Sources that differ from each other are
//! still violations, and the other members are judged as usual.

use std::collections::BTreeSet;

use harness_core::{
    history::Outcome,
    membership::{
        procedure::{other_address, other_name},
        roster::host,
    },
    operation::ClusterChange,
    order::InsertAll,
    view::Member,
};

use super::{
    analysis::{MatchedView, MembershipAnalysis},
    judgement::InvariantJudgement,
    roster::Id,
    standing::{Change, MemberStatus},
};
use crate::words::{TimeFormatter, cut};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ShellEffect {
    Name(String),
    Address(String),
    Joined,
    Removed,
}

#[derive(Clone, Debug)]
pub(super) struct ShellChange {
    pub member: Id,
    /// Start of the first step that may have caused it.
    pub since_ns: u64,
    pub effect: ShellEffect,
}

impl ShellChange {
    pub fn is_join_or_remove(&self) -> bool {
        matches!(self.effect, ShellEffect::Joined | ShellEffect::Removed)
    }
}

/// Compares the last readings on the members with the harness's record.
pub(super) fn changes(analysis: &MembershipAnalysis<'_>) -> Vec<ShellChange> {
    let Some((first_ns, _)) = analysis.shell_steps.first() else {
        return Vec::new();
    };
    let status = |id: Id| analysis.status_at(id, analysis.horizon_ns).status;
    let last = |copy: &Vec<usize>| {
        let reading = &analysis.readings[*copy.last()?];
        let is_member = status(analysis.node_of(reading)?) == MemberStatus::In;
        copy.last()
            .copied()
            .filter(|_| is_member && reading.members.is_some())
    };
    let mut numbers: Vec<usize> = analysis.by_copy.iter().filter_map(last).collect();
    analysis.drop_raft_of_spares(&mut numbers);
    let mut readings: Vec<&MatchedView<'_>> = numbers
        .iter()
        .map(|number| &analysis.readings[*number])
        .collect();
    // A removed node keeps its old lists or has none, so it has no say, unless it leads a cluster of its own.
    let is_dropped = |id: Id| {
        let drops = |reading: &&MatchedView<'_>| {
            analysis
                .node_of(reading)
                .is_some_and(|node| reading.lists(node))
                && !reading.lists(id)
        };
        readings.iter().any(drops) && !readings.iter().any(|reading| leads(analysis, reading, id))
    };
    let dropped: BTreeSet<Id> = analysis
        .roster
        .ids()
        .filter(|id| is_dropped(*id))
        .insert_all();
    readings.retain(|reading| {
        analysis
            .node_of(reading)
            .is_some_and(|node| !dropped.contains(&node))
    });
    let mut changes = Vec::new();
    for member in analysis.roster.ids().filter(|_| !readings.is_empty()) {
        let all = |listed: bool| readings.iter().all(|one| one.lists(member) == listed);
        let effect = match status(member) {
            MemberStatus::In if all(false) => Some(ShellEffect::Removed),
            MemberStatus::Out if all(true) && !analysis.roster.is_foreign(member) => {
                Some(ShellEffect::Joined)
            }
            _ => None,
        };
        changes.extend(effect.and_then(|effect| {
            let since_ns = step_before(analysis, &readings, member, effect == ShellEffect::Joined)?;
            Some(ShellChange {
                member,
                since_ns,
                effect,
            })
        }));
        let entries: Vec<&Member> = readings
            .iter()
            .flat_map(|one| one.entries(member))
            .collect();
        let effects = new_identity(analysis, member, &entries);
        changes.extend(effects.into_iter().map(|effect| ShellChange {
            member,
            since_ns: *first_ns,
            effect,
        }));
    }
    changes
}

/// Whether this is a reading in which the node names itself as the leader.
fn leads(analysis: &MembershipAnalysis<'_>, reading: &MatchedView<'_>, node: Id) -> bool {
    let leader = reading.view.raft.and_then(|raft| raft.leader);
    analysis.node_of(reading) == Some(node)
        && leader.is_some()
        && reading.entries(node).any(|entry| entry.raft_id == leader)
}

/// The first step after the member's last change, unless it was already `listed` (or not) in one of these
/// copies ever since that change.
fn step_before(
    analysis: &MembershipAnalysis<'_>,
    last: &[&MatchedView<'_>],
    member: Id,
    listed: bool,
) -> Option<u64> {
    let changes = analysis.changes.of(member);
    let changed_ns = changes
        .filter(|change| change.operation.outcome != Outcome::Fail)
        .map(Change::end_ns)
        .max();
    let mut starts = analysis.shell_steps.iter().map(|(start_ns, _)| *start_ns);
    let start_ns = starts.find(|start_ns| changed_ns.is_none_or(|end_ns| end_ns <= *start_ns))?;
    let before: Vec<&MatchedView<'_>> = last
        .iter()
        .filter_map(|reading| {
            let copy = analysis.by_copy[reading.copy].iter().rev();
            copy.map(|number| &analysis.readings[*number])
                .find(|reading| reading.view.end_ns <= start_ns && reading.members.is_some())
        })
        .filter(|reading| changed_ns.is_none_or(|end_ns| end_ns <= reading.view.start_ns))
        .collect();
    let was_so = !before.is_empty() && before.iter().all(|one| one.lists(member) == listed);
    (!was_so).then_some(start_ns)
}

/// The name and the address that all entries give a node, where they are not the lab's. An entry without an
/// address is a certificate, whose name LXD and Incus keep when they rename its member.
fn new_identity(
    analysis: &MembershipAnalysis<'_>,
    id: Id,
    entries: &[&Member],
) -> Vec<ShellEffect> {
    let mut nodes = analysis.input.meta.nodes.iter();
    let Some(node) = nodes.find(|node| node.name == analysis.name(id)) else {
        return Vec::new();
    };
    let new = |values: BTreeSet<&str>, old: &str| {
        let only = values.first().filter(|_| values.len() == 1);
        only.filter(|value| **value != old && !old.is_empty())
            .map(|value| (*value).to_owned())
    };
    let named = entries.iter().filter(|entry| entry.address.is_some());
    let names = named.filter_map(|entry| entry.name.as_deref());
    let addresses = entries.iter().filter_map(|entry| entry.address.as_deref());
    // What a procedure gave the member is not the work of a step.
    let had = |change| {
        let mut attempts = analysis.procedures.iter();
        attempts.any(|attempt| attempt.may_change(change) && attempt.value.member == node.name)
    };
    let second = host(&node.address)
        .parse()
        .map(|first| other_address(first).to_string());
    let name = new(names.collect(), &node.name)
        .filter(|name| !(*name == other_name(&node.name) && had(ClusterChange::Name)))
        .map(ShellEffect::Name);
    let address = new(addresses.map(host).collect(), host(&node.address))
        .filter(|address| !(second.as_ref() == Ok(address) && had(ClusterChange::Address)));
    name.into_iter()
        .chain(address.map(ShellEffect::Address))
        .collect()
}

/// Makes an invariant unknown for each of the chosen changes.
pub(super) fn add_gaps(
    analysis: &MembershipAnalysis<'_>,
    mut judgement: InvariantJudgement,
    is_chosen: impl Fn(&ShellChange) -> bool,
) -> InvariantJudgement {
    for change in analysis.shell_changes.iter().filter(|one| is_chosen(one)) {
        let what = match &change.effect {
            ShellEffect::Name(name) => format!("has the member name {}", cut(name, 40)),
            ShellEffect::Address(address) => format!("has the address {}", cut(address, 40)),
            ShellEffect::Joined => "is a member".to_owned(),
            ShellEffect::Removed => "is no longer a member".to_owned(),
        };
        let why = format!(
            "{} {what} in all sources after the shell step at {}, which may have changed that",
            analysis.name(change.member),
            TimeFormatter::spanning([0, change.since_ns]).at(change.since_ns)
        );
        judgement.gaps.push(("changed-by-shell", why));
    }
    judgement
}
