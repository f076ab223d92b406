//! The situations in which raft's rarer code runs. A brief one can pass between two reads.

use harness_core::history::{Operation, Outcome};

use super::{
    FolderState,
    commits::Commit,
    elections::Election,
    epoch::{Epoch, is_majority},
};

/// The figure that counts each, and its words.
pub const SITUATIONS: [(&str, &str); 5] = [
    ("cut_off_write_count", "a write to a cut-off leader"),
    ("truncation_count", "a truncation"),
    (
        "truncation_during_snapshot_count",
        "a truncation during a snapshot",
    ),
    ("installed_snapshot_count", "an installed snapshot"),
    (
        "election_with_uncommitted_configuration_count",
        "an election with an uncommitted configuration",
    ),
];

/// In the order of [`SITUATIONS`].
pub(super) fn count(
    epoch: &Epoch<'_>,
    writes: &[&Operation],
    commits: &[Commit<'_>],
    elections: &[Election<'_>],
) -> [usize; 5] {
    let (mut truncated, mut in_snapshot, mut installed) = (0, 0, 0);
    for (old, new) in epoch.steps() {
        let (index, term) = old.last();
        let is_replaced = |other: &&FolderState| {
            other.last_term() == new.last_term() && !other.holds(index, term)
        };
        if new.snapshot.0 > index
            && new
                .log
                .iter()
                .all(|(range, _)| *range.start() > new.snapshot.0)
        {
            installed += 1;
        } else if new.term > term
            // A truncation that is lost shows only in the other logs.
            && (!new.holds(index, term) || new.last_term() > term && epoch.in_order.iter().any(is_replaced))
        {
            truncated += 1;
            in_snapshot += usize::from(epoch.was_taking_snapshot(&new.node, term + 1));
        }
    }
    // A lost one can also break the log, which then is in no step.
    for (node, states) in &epoch.states {
        let overlap = states
            .iter()
            .flat_map(|state| state.log.windows(2))
            .find(|pair| pair[0].1 < pair[1].1 && pair[0].0.contains(pair[1].0.start()));
        truncated += usize::from(overlap.is_some());
        in_snapshot +=
            usize::from(overlap.is_some_and(|pair| epoch.was_taking_snapshot(node, pair[1].1)));
    }
    let has_uncommitted = |term: u64| {
        let earlier = commits.iter().filter(|commit| commit.by_term < term);
        let committed = earlier.map(|commit| commit.index).max().unwrap_or(u64::MAX);
        let mut before = epoch
            .logs
            .values()
            .filter_map(|all| all.iter().rfind(|state| state.last_term() < term));
        before.any(|state| state.configuration_index() > committed)
    };
    let terms = elections.chunk_by(|one, next| one.term == next.term);
    let uncommitted = terms.filter(|same| has_uncommitted(same[0].term)).count();
    let cut_off = writes
        .iter()
        .filter(|write| reached_cut_off_leader(epoch, write))
        .count();
    [cut_off, truncated, in_snapshot, installed, uncommitted]
}

/// Only a leader on its own side can make the log of a cut-off node grow.
fn reached_cut_off_leader(epoch: &Epoch<'_>, write: &Operation) -> bool {
    let (from_ns, until_ns) = (write.invoked_ns, crate::words::end_ns(write));
    let is_cut_off = |node: &&str| {
        let Some([old, .., new]) = epoch.around(node, from_ns, until_ns) else {
            return false;
        };
        let side = epoch.side(node, until_ns, until_ns);
        new.term_at(old.last_index().saturating_add(1)) == Some(old.term)
            && !is_majority(old.members(), &|voter| {
                epoch
                    .node_of(voter)
                    .is_none_or(|voter| side.contains(&voter))
            })
    };
    match epoch.origin(write) {
        Some(node) => write.outcome != Outcome::Fail && is_cut_off(&node),
        None => write.outcome == Outcome::Info && epoch.logs.keys().any(is_cut_off),
    }
}
