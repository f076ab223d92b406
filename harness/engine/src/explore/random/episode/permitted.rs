//! Decides whether an operator may do what an episode does. A failure after anything else would not be a defect of
//! the system.
//!
//! 1. A join wipes its node, so a node joins only if it is certainly not a member.
//! 2. Force is used only on a node whose earlier change failed or had a fault.
//! 3. A removal or a procedure leaves at least two other members.
//! 4. A procedure needs as many members as it says, and no node in doubt. It comes last, so that the run can finish it.

use super::{Episode, MAX_FAULTS, MAX_ROUNDS, Request};

/// The members that must remain besides the subject of a removal or a procedure.
const MIN_OTHER_MEMBERS: usize = 2;

/// What is certain about a node, assuming that each change without a fault succeeds.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ExpectedStanding {
    In,
    Out,
    InDoubt,
}

impl Episode {
    /// Whether the episode keeps the rules and the limits, on `nodes` nodes of which the first `initial` are members.
    pub fn is_permitted(&self, initial: usize, nodes: usize) -> bool {
        let is_within_limits =
            (1..=MAX_ROUNDS).contains(&self.rounds.len()) && self.faults().count() <= MAX_FAULTS;
        if !is_within_limits {
            return false;
        }
        let mut standings = vec![ExpectedStanding::In; initial.min(nodes)];
        standings.resize(nodes, ExpectedStanding::Out);
        for (index, round) in self.rounds.iter().enumerate() {
            let Some(node) = round.change.subject() else {
                continue;
            };
            let is_last = index + 1 == self.rounds.len();
            if node >= nodes || !may_request(&round.change, standings[node], &standings, is_last) {
                return false;
            }
            standings[node] = if round.faults.is_empty() {
                standing_after(&round.change)
            } else {
                ExpectedStanding::InDoubt
            };
        }
        true
    }
}

/// `subject` is the standing of the change's node, and `all` has the standings of all nodes.
fn may_request(
    change: &Request,
    subject: ExpectedStanding,
    all: &[ExpectedStanding],
    is_last_round: bool,
) -> bool {
    let is_member = |standing: &&ExpectedStanding| **standing == ExpectedStanding::In;
    let members = all.iter().filter(is_member).count();
    let can_be_spared = subject == ExpectedStanding::In && members > MIN_OTHER_MEMBERS;
    let needs_repair = subject == ExpectedStanding::InDoubt && members > 0;
    let has_doubt = all.contains(&ExpectedStanding::InDoubt);
    match change {
        Request::Join(..) => subject == ExpectedStanding::Out,
        Request::Remove(_) => can_be_spared || needs_repair,
        Request::ForceRemove(_) => needs_repair,
        Request::Leave(_) => can_be_spared,
        Request::Procedure(_, procedure) => {
            can_be_spared && members >= procedure.members_min() && !has_doubt && is_last_round
        }
        _ => false,
    }
}

/// The standing of the change's node if no fault disturbs the change.
fn standing_after(change: &Request) -> ExpectedStanding {
    match change {
        Request::Join(_, Some(_)) => ExpectedStanding::InDoubt,
        Request::Remove(_) | Request::ForceRemove(_) | Request::Leave(_) => ExpectedStanding::Out,
        _ => ExpectedStanding::In,
    }
}
