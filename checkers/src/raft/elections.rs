//! Only a majority elects.
//!
//! A term has had an election once a log has an entry of it, or a node leads in it. A vote is stored before it is
//! sent. So a voter is ruled out if it has no such vote afterwards, or if a partition kept it away all the time.

use std::collections::BTreeMap;

use harness_core::view::{Member, View};

use super::{
    FolderState, RaftRule, Violation,
    commits::{Commit, Proof},
    epoch::{Epoch, is_majority, show_each_configuration, voters},
};

pub(super) struct Election<'a> {
    pub term: u64,
    /// It was over by then.
    end_ns: u64,
    /// The answer in which the winner names itself.
    claim: Option<&'a View>,
    state: &'a FolderState,
}

impl<'a> Election<'a> {
    /// The winner's folder in that term, if it named itself.
    pub fn leader(&self) -> Option<&'a FolderState> {
        (self.claim.is_some() && self.state.term == self.term).then_some(self.state)
    }
}

pub(super) fn known<'a>(epoch: &Epoch<'a>) -> Vec<Election<'a>> {
    let mut all = BTreeMap::new();
    let mut add = |term: u64, end_ns, claim: Option<&'a View>, state| {
        all.entry((term, claim.map(|view| &*view.node)))
            .or_insert(Election {
                term,
                end_ns,
                claim,
                state,
            });
    };
    for &view in epoch.answers {
        if let (Some(position), Some(members)) = (view.raft, view.members())
            && position.leader.is_some()
            && position.leader == epoch.id_of(&view.node, members)
            && let Some([old, .., new]) = epoch.around(&view.node, view.start_ns, view.end_ns)
            && let Some(term) = position.term.or((old.term == new.term).then_some(new.term))
        {
            add(term, view.end_ns, Some(view), *new);
        }
    }
    for &state in &epoch.in_order {
        add(state.last_term(), state.end_ns, None, state);
    }
    let first_terms = epoch
        .logs
        .values()
        .map(|states| states[0])
        .filter(|state| !epoch.may_forget(&state.node, state.start_ns, state.end_ns));
    let first_term = first_terms.map(|state| state.term).max().unwrap_or(0);
    all.into_values()
        .filter(|election| election.term > first_term)
        .collect()
}

pub(super) fn by_minority<'a>(
    epoch: &Epoch<'a>,
    commits: &[Commit<'a>],
    election: &Election<'a>,
) -> Option<Violation<'a>> {
    let term = election.term;
    // A sole voter leads without an election.
    let in_term = epoch.in_order.iter().filter(|state| state.term == term);
    if in_term
        .flat_map(|state| &state.configurations)
        .any(|(_, all)| voters(all).count() == 1)
    {
        return None;
    }
    let earlier = commits
        .iter()
        .filter(|commit| commit.term < term && matches!(commit.proof, Proof::Majority));
    let committed = earlier
        .max_by_key(|commit| commit.index)
        .map(|commit| commit.state);
    let shown = election.state;
    let mut candidates = vec![&*shown.node];
    if election.claim.is_none() {
        let in_term = || epoch.in_order.iter().filter(|state| state.term == term);
        let named = in_term().flat_map(|state| voters(state.members()));
        // The winner may have given up its role before any folder was read. It has stored its own vote, though.
        let voted = in_term().filter(|state| state.vote.is_some());
        let named = named.filter_map(|voter| epoch.node_of(voter));
        for node in named.chain(voted.map(|state| &*state.node)) {
            candidates.extend((!candidates.contains(&node)).then_some(node));
        }
    }
    let mut defeats = Vec::new();
    for node in candidates {
        defeats.push(defeat(epoch, election, node, committed)?);
    }
    let best = defeats
        .into_iter()
        .max_by_key(|defeat| defeat.votes.len())?;
    let story = format!(
        "Term {term} has a leader, but {} can have had {} of the voters {}.",
        best.node,
        if best.votes.is_empty() {
            "none".to_owned()
        } else {
            format!("only {}", best.votes.join(", "))
        },
        epoch.voter_names(best.members)
    );
    let mut violation = Violation::new(RaftRule::Election, shown, best.before, story);
    violation.since_ns = best.before.start_ns;
    violation.blamed.extend(best.votes);
    if let Some(committed) = committed.filter(|_| best.is_outdated) {
        let index = committed.configuration_index();
        violation.story +=
            &format!(" Its log lacks their configuration, which was committed at index {index}.");
        violation = violation
            .because("with an outdated configuration")
            .at(index);
    }
    Some(violation)
}

struct Defeat<'a> {
    node: &'a str,
    /// The node's last state before the term.
    before: &'a FolderState,
    members: &'a [Member],
    votes: Vec<&'a str>,
    is_outdated: bool,
}

/// Why `node` cannot have won; `None` if it can, or too little is known.
fn defeat<'a>(
    epoch: &Epoch<'a>,
    election: &Election<'a>,
    node: &'a str,
    committed: Option<&'a FolderState>,
) -> Option<Defeat<'a>> {
    let (term, end_ns) = (election.term, election.end_ns);
    let before = *epoch
        .logs_of(node)
        .iter()
        .rfind(|state| state.term < term && state.end_ns <= end_ns)?;
    let states = epoch
        .around(node, before.end_ns, end_ns)
        .filter(|states| show_each_configuration(states))?;
    let own = states.iter().flat_map(|state| &state.configurations);
    let oldest = committed.map_or(0, FolderState::configuration_index);
    // A snapshot may have a configuration under an earlier index.
    let current = own.filter(|(index, all)| {
        *index >= oldest || committed.is_some_and(|state| state.members() == all)
    });
    let mut configurations = Vec::from_iter(current.map(|(_, all)| all.as_slice()));
    let is_outdated = configurations.is_empty();
    configurations.extend(committed.map(FolderState::members));
    configurations.extend(
        election
            .claim
            .filter(|_| !is_outdated)
            .and_then(View::members),
    );
    let side = epoch.side(node, before.start_ns, end_ns);
    let may_have_voted = |voter: &str, members: &[Member]| {
        let id = epoch.id_of(node, members);
        let refutes = |state: &&FolderState| {
            let has_no_vote = state.term < term || state.term == term && state.vote.is_none();
            (has_no_vote && state.start_ns >= end_ns
                || state.term == term && state.vote.is_some() && state.vote != id)
                && !epoch.may_forget(
                    voter,
                    before.start_ns.min(state.start_ns),
                    end_ns.max(state.end_ns),
                )
        };
        side.contains(&voter) && !epoch.logs_of(voter).iter().any(refutes)
    };
    let wins = |all: &&[Member]| {
        is_majority(all, &|voter| {
            epoch
                .node_of(voter)
                .is_none_or(|voter| may_have_voted(voter, all))
        })
    };
    let members = *configurations
        .first()
        .filter(|_| !configurations.iter().any(wins))?;
    let votes = voters(members).filter_map(|voter| epoch.node_of(voter));
    let votes = votes
        .filter(|voter| may_have_voted(voter, members))
        .collect();
    Some(Defeat {
        node,
        before,
        members,
        votes,
        is_outdated,
    })
}
