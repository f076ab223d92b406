//! What was committed stays, and only a majority commits.
//!
//! No file has the commit index. An entry is known to be committed if a majority stored it within its term, if a
//! snapshot ends with it, or if a later leader served a read with it: a leader first applies the log that it inherits.

use std::collections::{BTreeMap, HashMap};

use harness_core::{
    history::{Operation, Outcome},
    operation::{Effect, OperationKinds},
    view::Member,
};

use super::{
    FolderState, RaftRule, Violation,
    elections::Election,
    epoch::{Epoch, is_majority, show_each_configuration, voters},
    excuses::FolderChange,
};
use crate::words;

#[derive(Clone, Copy)]
pub(super) enum Proof<'a> {
    Majority,
    Snapshot,
    Read(&'a Operation),
}

pub(super) struct Commit<'a> {
    pub index: u64,
    pub term: u64,
    /// It was committed in this term at the latest.
    pub by_term: u64,
    /// A state that has the entry.
    pub state: &'a FolderState,
    pub proof: Proof<'a>,
}

/// The last known commit for each term.
pub(super) fn known<'a>(epoch: &Epoch<'a>) -> Vec<Commit<'a>> {
    let mut commits: BTreeMap<(u64, u64), Commit<'a>> = BTreeMap::new();
    let mut add = |(index, term), by_term, state, proof| {
        let is_further = commits
            .get(&(term, by_term))
            .is_none_or(|known| known.index < index);
        if is_further && index > epoch.excused_index(state) {
            commits.insert(
                (term, by_term),
                Commit {
                    index,
                    term,
                    by_term,
                    state,
                    proof,
                },
            );
        }
    };
    let mut stored: HashMap<(&str, u64), u64> = HashMap::new();
    for &state in &epoch.in_order {
        let (last, term) = state.last();
        if term == state.term {
            stored.insert((&state.node, term), last);
            let reach = |voter: &Member| {
                stored
                    .get(&(epoch.node_of(voter)?, term))
                    .map(|index| last.min(*index))
            };
            let is_committed = |index: &u64| {
                *index >= state.configuration_index()
                    && state.term_at(*index) == Some(term)
                    && is_majority(state.members(), &|voter| reach(voter) >= Some(*index))
            };
            if let Some(index) = voters(state.members())
                .filter_map(reach)
                .filter(is_committed)
                .max()
            {
                add((index, term), term, state, Proof::Majority);
            }
        }
        add(state.snapshot, state.term, state, Proof::Snapshot);
    }
    let kinds = OperationKinds::of(epoch.input.meta);
    for read in &epoch.input.history.operations {
        if read.outcome == Outcome::Ok
            && kinds.effect(&read.f) == Some(&Effect::Read)
            && let Some(state) = inherited_log(epoch, read)
        {
            add(state.last(), state.term, state, Proof::Read(read));
        }
    }
    commits.into_values().collect()
}

/// The log that a read was served from, if all voters in reach had it and were in a later term.
fn inherited_log<'a>(epoch: &Epoch<'a>, read: &'a Operation) -> Option<&'a FolderState> {
    let node = epoch.origin(read)?;
    let (from_ns, until_ns) = (read.invoked_ns, read.completed_ns?);
    let own = epoch.around(node, from_ns, until_ns)?[0];
    let is_same = |state: &&FolderState| (state.last(), state.term) == (own.last(), own.term);
    let around = |node: &str| epoch.around(node, from_ns, until_ns);
    let mut side = epoch.side(node, from_ns, until_ns);
    side.retain(|node| voters(own.members()).any(|voter| epoch.node_of(voter) == Some(node)));
    // The leader may have been given a write just after the read. Without a majority, that committed nothing.
    let has_changed = |voter: &Member| {
        epoch.node_of(voter).is_none_or(|node| {
            side.contains(&node) && !around(node).is_some_and(|all| all.iter().all(is_same))
        })
    };
    let had_it = |node: &&str| around(node).is_some_and(|all| is_same(&all[0]));
    (own.last_term() < own.term
        && side.contains(&node)
        && side.iter().all(had_it)
        && !is_majority(own.members(), &has_changed))
    .then_some(own)
}

pub(super) fn lost<'a>(
    epoch: &Epoch<'a>,
    commits: &[Commit<'a>],
    elections: &[Election<'a>],
) -> Vec<Violation<'a>> {
    let violation =
        |commit: &Commit<'a>, index: u64, state: &'a FolderState, holder, what: &str| {
            let proof = match commit.proof {
                Proof::Majority => format!(
                    "a majority of {} stored it in that term",
                    epoch.voter_names(commit.state.members())
                ),
                Proof::Snapshot => format!("a snapshot of {} covers it", commit.state.node),
                Proof::Read(_) => format!(
                    "the leader of term {} served a read with it",
                    commit.by_term
                ),
            };
            let story = format!(
                "Entry {index} of term {} was committed: {proof}. {} {what}.",
                commit.term, state.node
            );
            let mut violation = Violation::new(RaftRule::Durable, state, holder, story).at(index);
            if let Proof::Read(read) = commit.proof {
                violation.operation = Some(read);
                violation = violation.because("committed in a later term");
            }
            violation
        };
    let mut found = Vec::new();
    for (old, new) in epoch
        .steps()
        .filter(|(old, new)| !new.holds(old.last_index(), old.last_term()))
    {
        // A log that is older than the commit may still be cut by a leader that is older too.
        let mut binding = commits
            .iter()
            .filter(|commit| commit.by_term <= old.last_term());
        found.extend(binding.find_map(|commit| {
            let index = commit.index.min(old.last_index());
            let is_lost = old.term_at(index) == Some(commit.term) && !new.holds(index, commit.term);
            (is_lost && !is_weakened(epoch, commit, new)).then(|| {
                violation(commit, index, new, old, "had it, and later did not")
                    .because("gone from a disk")
            })
        }));
    }
    for &state in &epoch.in_order {
        let excused = epoch.excused_index(state);
        let lacks = |commit: &&Commit<'_>| {
            commit.by_term < state.last_term()
                && commit.index > excused
                && !state.holds(commit.index, commit.term)
                && !is_weakened(epoch, commit, state)
        };
        found.extend(commits.iter().find(lacks).map(|commit| {
            let what = format!("has entries of term {} without it", state.last_term());
            violation(commit, commit.index, state, commit.state, &what)
        }));
    }
    // Followers that know of the commit may shut down, so that such a leader never writes.
    for state in elections.iter().filter_map(Election::leader) {
        let contradicts = |commit: &&Commit<'_>| {
            commit.by_term < state.term
                && commit.index > epoch.excused_index(state)
                && state.term_at(commit.index) > Some(commit.term)
                && !super::logs::is_held(epoch, &state.node, state.start_ns, state.end_ns)
                && !is_weakened(epoch, commit, state)
        };
        found.extend(commits.iter().find(contradicts).map(|commit| {
            let what = format!("leads term {} without it", state.term);
            violation(commit, commit.index, state, commit.state, &what)
        }));
    }
    found
}

/// Whether our own damage left the entry on too few voters.
fn is_weakened(epoch: &Epoch<'_>, commit: &Commit<'_>, until: &FolderState) -> bool {
    let is_harmed = |node: &str| {
        let mut harm = epoch
            .excuses
            .iter()
            .filter(|one| matches!(one.change, FolderChange::Wiped | FolderChange::Damaged));
        harm.any(|one| one.covers(node, commit.state.start_ns, until.end_ns))
    };
    let keeps = |node: &str| {
        !is_harmed(node)
            && epoch
                .logs_of(node)
                .iter()
                .any(|state| state.term_at(commit.index) == Some(commit.term))
    };
    let members = commit.state.members();
    voters(members)
        .filter_map(|voter| epoch.node_of(voter))
        .any(is_harmed)
        && !is_majority(members, &|voter| epoch.node_of(voter).is_some_and(keeps))
}

/// An acknowledged write has changed the logs of a majority, within reach of its client.
pub(super) fn by_minority<'a>(epoch: &Epoch<'a>, write: &'a Operation) -> Option<Violation<'a>> {
    let (from_ns, until_ns) = (
        write.invoked_ns,
        write
            .completed_ns
            .filter(|_| write.outcome == Outcome::Ok)?,
    );
    let side = match epoch.origin(write) {
        Some(node) => epoch.side(node, from_ns, until_ns),
        None => epoch
            .input
            .meta
            .nodes
            .iter()
            .map(|node| &*node.name)
            .collect(),
    };
    let around = |node: &str| epoch.around(node, from_ns, until_ns);
    let may_have_stored = |node: &&str| {
        around(node).is_none_or(|all| all.iter().any(|state| state.last() != all[0].last()))
    };
    let storing = Vec::from_iter(side.iter().copied().filter(may_have_stored));
    let counts = |voter: &Member| {
        epoch
            .node_of(voter)
            .is_none_or(|node| storing.contains(&node))
    };
    // A node whose log is unknown may have had any configuration.
    for node in &storing {
        let states = around(node).unwrap_or(epoch.logs_of(node));
        let is_unknown = states.iter().all(|state| state.start_ns < until_ns);
        if is_unknown
            || !show_each_configuration(states)
            || states
                .iter()
                .flat_map(|state| &state.configurations)
                .any(|(_, all)| is_majority(all, &counts))
        {
            return None;
        }
    }
    let known = storing.iter().chain(&side).filter_map(|node| around(node));
    let states = known
        .into_iter()
        .find(|states| !states[0].members().is_empty())?;
    let (old, new) = (states[0], *states.last()?);
    let stored = if storing.is_empty() {
        "no node".to_owned()
    } else {
        format!("only {}", storing.join(", "))
    };
    let story = format!(
        "Operation {} ({}) was acknowledged, but {stored} can have stored it. The voters are {}.",
        write.index,
        write.f,
        epoch.voter_names(new.members())
    );
    let mut violation =
        Violation::new(RaftRule::Commit, new, old, story).at(old.last_index().saturating_add(1));
    (violation.operation, violation.since_ns) = (Some(write), words::end_ns(write));
    violation.blamed.extend(storing);
    Some(violation)
}
