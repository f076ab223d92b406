//! Finds the plainest proof of a witness of `raft-rules` in the reads of raft's folders. A proof that needs a change
//! of voters is not tried.

use harness_core::{
    verdict::{CheckInput, Witness},
    view::{Role, View},
};
use serde_json::Value;

use super::Verification;
use crate::raft::{self, FolderState};

pub(crate) fn verify(_options: &Value, input: &CheckInput<'_>, witness: &Witness) -> Verification {
    let (all, answers) = raft::decode(input).unwrap_or_default();
    let is_named = |state: &&FolderState| {
        witness.nodes.contains(&state.node)
            && witness.start_ns <= state.start_ns
            && state.end_ns <= witness.end_ns
    };
    let states = Vec::from_iter(all.iter().filter(is_named));
    let proves: fn(&FolderState, &FolderState) -> bool = match witness.kind.as_str() {
        "term-forgotten" => |old, new| new.term < old.term,
        "vote-forgotten" => {
            |old, new| old.term == new.term && old.vote.is_some() && old.vote != new.vote
        }
        "malformed-log" => |old, new| !old.flaws.is_empty() && !new.flaws.is_empty(),
        "logs-differ" => |old, new| differ(old, new) || differ(new, old),
        _ if counts_prove(input, witness, &all, &answers) == Some(true) => {
            return Verification::Confirmed;
        }
        _ => return Verification::NotTried("it needs more than a count of voters".to_owned()),
    };
    let is_proved =
        (0..states.len()).any(|at| states[..at].iter().any(|old| proves(old, states[at])));
    Verification::of(is_proved, "no two reads of these nodes show that")
}

fn term(state: &FolderState, index: u64) -> Option<u64> {
    let found = state.log.iter().find(|(range, _)| range.contains(&index));
    found
        .map(|(_, term)| *term)
        .or((state.snapshot.0 == index).then_some(state.snapshot.1))
}

fn counts_prove(
    input: &CheckInput<'_>,
    witness: &Witness,
    all: &[FolderState],
    answers: &[View],
) -> Option<bool> {
    let whole = || all.iter().filter(|state| state.has_whole_log());
    let wrong = whole().rfind(|state| {
        witness.nodes.first() == Some(&state.node) && state.end_ns <= witness.end_ns
    })?;
    let (_, members) = wrong.configurations.last()?;
    let voters = members
        .iter()
        .filter(|one| one.role == Some(Role::Voter))
        .count();
    let is_majority = |counts: &dyn Fn(&[&FolderState]) -> bool| {
        let nodes = input
            .meta
            .nodes
            .iter()
            .map(|node| Vec::from_iter(whole().filter(|state| state.node == node.name)));
        2 * nodes.filter(|states| counts(states)).count() > voters
    };
    let operation = input
        .history
        .operations
        .iter()
        .find(|one| witness.operations.contains(&one.index));
    Some(match witness.kind.as_str() {
        "minority-commit" => {
            let (from_ns, until_ns) = (operation?.invoked_ns, operation?.completed_ns?);
            !is_majority(&|states| {
                let old = states.iter().rfind(|state| state.end_ns <= from_ns);
                let new = states.iter().find(|state| state.start_ns >= until_ns);
                old.zip(new).is_none_or(|(old, new)| old.log != new.log)
            })
        }
        "minority-election" => !members.iter().any(|winner| {
            is_majority(&|states| {
                let mut late = states
                    .iter()
                    .filter(|state| state.start_ns >= witness.end_ns);
                late.all(|state| {
                    state.term > wrong.term
                        || (state.term, state.vote) == (wrong.term, winner.raft_id)
                })
            })
        }),
        "committed-entry-lost" => whole()
            .filter(|state| state.end_ns < wrong.start_ns)
            .filter_map(|state| state.log.last())
            .any(|(range, of_entry)| {
                let has = |state: &FolderState| term(state, *range.end()) == Some(*of_entry);
                let commits = |state: &&FolderState| {
                    has(state) && (state.term == *of_entry || operation.is_some())
                };
                let is_bound = wrong.log.last().is_some_and(|(_, last)| last > of_entry)
                    || whole().any(|old| {
                        old.node == wrong.node && old.end_ns < wrong.start_ns && has(old)
                    });
                *range.end() > wrong.snapshot.0
                    && !has(wrong)
                    && is_bound
                    && is_majority(&|states| states.iter().any(commits))
            }),
        _ => answers.iter().chain(input.views).any(|view| {
            *view.node == wrong.node
                && view.label.as_deref() == Some(raft::ANSWER)
                && (witness.start_ns..witness.end_ns).contains(&view.start_ns)
                && view.members().is_some_and(|used| used != members)
        }),
    })
}

fn differ(one: &FolderState, other: &FolderState) -> bool {
    let digests = |state: &FolderState| {
        let indexes = state.log.iter().flat_map(|(range, _)| range.clone());
        Vec::from_iter(indexes.rev().zip(state.digests.iter().rev().copied()))
    };
    let theirs = digests(other);
    let is_shifted = other.log.iter().any(|(range, new)| {
        term(one, *range.start()).is_some_and(|old| old < *new)
            && one.log.iter().any(|(_, later)| later == new)
    });
    is_shifted
        || digests(one).into_iter().any(|(index, digest)| {
            let before = index.saturating_sub(1);
            term(one, index) == term(other, index)
                && (term(one, before)
                    .zip(term(other, before))
                    .is_some_and(|(ours, theirs)| ours != theirs)
                    || theirs
                        .iter()
                        .any(|entry| entry.0 == index && entry.1 != digest))
        })
}
