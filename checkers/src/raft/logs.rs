//! The rules that need no count of voters: well-formed logs, log matching, term and vote, and the configuration.

use std::collections::{BTreeSet, HashMap};

use harness_core::{
    fault::FaultRecord,
    internal::{Effect, Effects},
    view::{Member, Role, View},
};

use super::{
    Flaw, FolderState, RaftRule, Violation,
    epoch::{Epoch, overlaps},
    excuses::FolderChange,
};
use crate::words;

/// How long an undisturbed node may take to bring its files in line.
pub(super) const WRITE_NS: u64 = 5_000_000_000;
/// The same for a configuration, if the disk is seen to work, or the run ends.
const SHORT_WRITE_NS: u64 = 2_000_000_000;

const STALE: &str = "an older entry stays";

/// These leave a node's process and its disk at work.
const HOLD_NO_WRITES: [Effect; 2] = [Effect::ShiftsClock, Effect::MovesLeader];

/// Whether a fault may have held back the node's writes.
pub(super) fn is_held(epoch: &Epoch<'_>, node: &str, from_ns: u64, until_ns: u64) -> bool {
    let mut faults = epoch.input.faults.iter();
    faults.any(|fault| may_hold(fault, node, from_ns, until_ns))
}

fn may_hold(fault: &FaultRecord, node: &str, from_ns: u64, until_ns: u64) -> bool {
    fault.connections.is_none()
        && !Effects::of(&fault.kind).has_only(&HOLD_NO_WRITES)
        && !fault.never_fired()
        && overlaps(fault, from_ns, until_ns)
        && fault.nodes.iter().any(|name| name == node)
}

/// Whether a fault excuses a flaw in a node's last state. A fault that ends the process is never healed if raft refuses
/// the folder at the next start, so it does not excuse a broken log after that start.
fn is_held_at_end(epoch: &Epoch<'_>, last: &FolderState, flaw: &Flaw) -> bool {
    epoch.input.faults.iter().any(|fault| {
        let effects = Effects::of(&fault.kind);
        let was_started = effects.starts_new_process()
            && !effects.has(Effect::DeletesData)
            && fault.heal_asked_ns.is_some_and(|ns| ns < last.start_ns);
        may_hold(fault, &last.node, last.start_ns, last.end_ns) && !(was_started && flaw.breaks_log)
    })
}

/// Raft replaces several files to truncate or to install a snapshot, and appends nothing meanwhile. So a flaw counts
/// once the log has grown behind it, or it has lasted.
pub(super) fn malformed<'a>(
    epoch: &Epoch<'a>,
    states: &[&'a FolderState],
) -> Option<Violation<'a>> {
    for (at, first) in states.iter().enumerate() {
        let (node, before) = (&first.node, states[..at].last());
        let since_ns = before.map_or(0, |state| state.end_ns);
        let is_left_over = epoch.excuses.iter().any(|one| {
            matches!(one.change, FolderChange::Damaged | FolderChange::Recovered)
                && one.covers(node, since_ns, first.end_ns)
        });
        for flaw in &first.flaws {
            let has_it = |state: &FolderState| {
                state
                    .flaws
                    .iter()
                    .any(|other| (&other.kind, other.index) == (&flaw.kind, flaw.index))
            };
            if is_left_over
                || before.is_some_and(|state| has_it(state))
                || flaw
                    .index
                    .is_some_and(|index| index <= epoch.excused_index(first))
            {
                continue;
            }
            let proves = |later: &&&FolderState| {
                let from_ns = later.start_ns.saturating_sub(WRITE_NS);
                flaw.index.is_some() && later.last_index() > first.last_index()
                    || first.end_ns <= from_ns && !is_held(epoch, node, from_ns, later.end_ns)
                    || states.last() == Some(later) && !is_held_at_end(epoch, later, flaw)
            };
            let Some(later) = states[at + 1..]
                .iter()
                .take_while(|state| has_it(state))
                .find(proves)
            else {
                continue;
            };
            let story = format!(
                "The raft folder of {node} stays wrong: {}.",
                words::excerpt(flaw.text.as_bytes())
            );
            let violation =
                Violation::new(RaftRule::WellFormed, first, later, story).because(&flaw.kind);
            return Some(match flaw.index {
                Some(index) => violation.at(index).in_snapshot(epoch, index),
                None => violation,
            });
        }
    }
    None
}

/// By induction, prefixes are equal if each entry has the same content and follows the same term everywhere.
pub(super) fn mismatches<'a>(epoch: &Epoch<'a>) -> Vec<Violation<'a>> {
    let mut seen: HashMap<(u64, u64), (u32, &FolderState)> = HashMap::new();
    let mismatch = |&state: &&'a FolderState| {
        let excused = epoch.excused_index(state);
        let mut entries = state
            .new_entries()
            .filter(|(index, _)| excused == 0 || index - 1 > excused);
        entries.find_map(|(index, digest)| {
            let term = state.term_at(index)?;
            let (known, other) = *seen.entry((index, term)).or_insert((digest, state));
            let both = format!("{} and {} both have entry {index} of term {term}", state.node, other.node);
            match state.term_at(index - 1).zip(other.term_at(index - 1)) {
                Some((ours, theirs)) if ours != theirs => {
                    let story = format!("{both}, but the entry before it has term {ours} on {} and term {theirs} on {}.", state.node, other.node);
                    let (stale, other) = if ours < theirs { (state, other) } else { (other, state) };
                    let violation = Violation::new(RaftRule::Matching, stale, other, story);
                    Some(violation.because(STALE).at(index - 1).in_snapshot(epoch, index))
                }
                _ => (known != digest).then(|| {
                    let story = format!("{both}, with different contents.");
                    let holders = |digest| {
                        let nodes = epoch.logs.values();
                        nodes.filter(|all| all.iter().any(|one| one.digest_at(index) == Some(digest))).count()
                    };
                    let (rarer, other) = if holders(known) < holders(digest) { (other, state) } else { (state, other) };
                    Violation::new(RaftRule::Matching, rarer, other, story).at(index)
                }),
            }
        })
    };
    epoch.in_order.iter().filter_map(mismatch).collect()
}

/// All entries of a term come from one log, so the first has one index. This needs no entry that two logs share.
pub(super) fn shifted_terms<'a>(epoch: &Epoch<'a>) -> Vec<Violation<'a>> {
    let (mut seen, mut found) = (HashMap::new(), Vec::new());
    for &state in &epoch.in_order {
        let excused = epoch.excused_index(state).saturating_add(1);
        let starts = state.log.windows(2).filter(|pair| pair[0].1 < pair[1].1);
        for (start, term) in starts
            .map(|pair| (*pair[1].0.start(), pair[1].1))
            .filter(|(start, _)| *start > excused)
        {
            let (own, known) = ((start, state), *seen.entry(term).or_insert((start, state)));
            let ((early, other), (late, stale)) = if start < known.0 {
                (own, known)
            } else {
                (known, own)
            };
            if early < late {
                let story = format!(
                    "Term {term} begins at index {early} on {}, but at {late} on {}, which keeps an older entry before it.",
                    other.node, stale.node
                );
                let violation = Violation::new(RaftRule::Matching, stale, other, story);
                found.push(violation.because(STALE).at(early).in_snapshot(epoch, late));
            }
        }
    }
    found
}

pub(super) fn forgotten<'a>(
    (old, new): (&'a FolderState, &'a FolderState),
) -> Option<Violation<'a>> {
    let (node, term) = (&old.node, old.term);
    if new.term < term {
        let story = format!(
            "{node} had stored term {term}, and later term {}.",
            new.term
        );
        return Some(Violation::new(RaftRule::Term, new, old, story));
    }
    let vote = old
        .vote
        .filter(|_| new.term == term && new.vote != old.vote)?;
    let later = new
        .vote
        .map_or("none".to_owned(), |id| format!("one for {id}"));
    let story =
        format!("In term {term}, {node} had stored a vote for raft id {vote}, and later {later}.");
    Some(Violation::new(RaftRule::Vote, new, old, story))
}

/// A leader uses a configuration before it is stored and a follower after, so only a lasting difference counts.
pub(super) fn unlogged_configuration<'a>(epoch: &Epoch<'a>, node: &str) -> Option<Violation<'a>> {
    let roles = |members: &[Member]| -> BTreeSet<(&str, Option<Role>)> {
        members
            .iter()
            .filter_map(|one| Some((epoch.node_of(one)?, one.role)))
            .collect()
    };
    let is_own =
        |view: &&View| &*view.node == node && view.members().is_some_and(|all| !all.is_empty());
    let answers = Vec::from_iter(epoch.answers.iter().copied().filter(is_own));
    for same in answers.chunk_by(|one, next| one.reading == next.reading) {
        let (used, mut since) = (roles(same[0].members()?), None);
        for answer in same {
            let differs = |state: &&FolderState| {
                !state.members().is_empty()
                    && state
                        .configurations
                        .iter()
                        .all(|(_, all)| roles(all) != used)
            };
            let (first, old) =
                *since.get_or_insert((answer, epoch.around(node, answer.start_ns, answer.end_ns)));
            let around = epoch
                .around(node, first.start_ns, answer.end_ns)
                .filter(|states| {
                    states.iter().all(differs)
                        && !is_held(epoch, node, first.start_ns, answer.end_ns)
                });
            let (Some([.., old]), Some([.., new, _])) = (old, around) else {
                since = None;
                continue;
            };
            let is_sure = new.last_index() > old.last_index() || answers.last() == Some(answer);
            // Reads before and after the answers do not show what the log had between them.
            if new.start_ns > first.end_ns
                && answer.start_ns.saturating_sub(first.end_ns)
                    >= if is_sure { SHORT_WRITE_NS } else { WRITE_NS }
            {
                let list =
                    |all: &BTreeSet<(&str, Option<Role>)>| {
                        words::list(all.iter().map(|(node, role)| {
                            format!("{node} {}", role.map_or("", Role::as_str))
                        }))
                    };
                let (index, logged) = (new.configuration_index(), list(&roles(new.members())));
                let story = format!(
                    "{node} keeps answering with ({}), but its newest configuration, at index {index}, is ({logged}).",
                    list(&used)
                );
                return Some(Violation::new(RaftRule::Configuration, old, new, story));
            }
        }
    }
    None
}
