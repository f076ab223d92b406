//! The harness's repairs of members in doubt after the load, and their result.
//!
//! The final phase joins and removes these members, so the state that the load left is the one before it.

use harness_core::{
    history::Outcome,
    membership::{ChangeKind, Purpose, RETRY_UNWIPED},
};

use super::{
    matrix::Matrix,
    roster::{Id, MemberNames},
    standing::ChangeView,
};

/// Members that are named, at most.
const NAMED_LIMIT: usize = 6;

/// The repairs, and the state after them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FinalRepairs {
    /// Time of the last reading before the repairs.
    until: String,
    /// The successful steps per member: `n4 (wiped and joined, removed)`.
    done: Vec<String>,
    /// The state at the end.
    pub after: Matrix,
}

fn is_repair(change: &ChangeView) -> bool {
    change.purpose == Purpose::Retry && change.outcome != Outcome::Fail
}

/// When the final phase started to change members, if it repaired something.
pub(super) fn repairs_start_ns(changes: &[ChangeView]) -> Option<u64> {
    changes.iter().find(|change| is_repair(change))?;
    let by_harness = changes
        .iter()
        .filter(|change| change.purpose != Purpose::Load);
    by_harness.map(|change| change.start_ns).min()
}

impl FinalRepairs {
    pub(super) fn new(
        roster: &MemberNames,
        changes: &[ChangeView],
        before: &Matrix,
        after: Matrix,
    ) -> Self {
        let repairs = || changes.iter().filter(|change| is_repair(change));
        let mut members: Vec<Id> = repairs().map(|change| change.member).collect();
        members.sort_unstable();
        members.dedup();
        let one = |id: &Id| {
            let worked: Vec<&str> = repairs()
                .filter(|change| change.member == *id && change.outcome == Outcome::Ok)
                .map(|change| match change.kind {
                    ChangeKind::Join if change.f == RETRY_UNWIPED => "joined without wiping",
                    ChangeKind::Join => "wiped and joined",
                    ChangeKind::Remove => "removed",
                })
                .collect();
            let worked = match worked.as_slice() {
                [] => "nothing worked".to_owned(),
                worked => worked.join(", "),
            };
            format!("{} ({worked})", roster.members[*id].name)
        };
        Self {
            until: before.until.clone(),
            done: members.iter().map(one).collect(),
            after,
        }
    }

    /// Describes the repairs and their result.
    pub fn words(&self) -> String {
        let mut named = self.done[..self.done.len().min(NAMED_LIMIT)].join(", ");
        if self.done.len() > NAMED_LIMIT {
            named.push_str(&format!(" and {} more", self.done.len() - NAMED_LIMIT));
        }
        format!(
            "The table shows the state at {}, before the harness's final repairs: {named}. After the repairs: {}",
            self.until,
            self.after.words()
        )
    }
}
