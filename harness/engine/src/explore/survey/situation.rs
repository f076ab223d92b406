//! A situation of the survey, and what the steps of its check say about it.

use harness_core::{membership::wrong::WRONG_REQUEST, operation::ClusterChange};
use harness_workloads::{
    check::{
        Check,
        situation::{Circumstances, ClusterState, USUAL_MEMBERS},
    },
    scenario::{Expected, NodeRole, WrittenStep},
};
use serde::{Deserialize, Serialize};

use super::released::StoredSituation;
use crate::explore::vocabulary::procedure::NamedProcedure;

/// One check, on a cluster of one size, in one state and one setting. It is stored in `search.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "StoredSituation")]
pub struct SurveySituation {
    pub check: String,
    #[serde(flatten)]
    pub at: Circumstances,
}

impl SurveySituation {
    /// Such as `remove-leader-via-follower/3/all-up`. A setting other than the plain one is a fourth part.
    pub fn name(&self) -> String {
        format!("{}/{}", self.check, self.at)
    }

    /// Whether a sound product may just as well refuse the check. Only the base can then show that its success is new.
    pub fn may_be_refused(&self, check: &Check) -> bool {
        let has_dead_member = self.at.state.has_dead_member();
        check.written_steps().any(|step| match &step.remove {
            _ if step.expected() != Expected::Ok => false,
            Some(member) if step.force => member != NodeRole::Down.as_str(),
            // With fewer members, a product may have a single voter, and may refuse to give up a member.
            Some(_) => has_dead_member || self.at.members < USUAL_MEMBERS,
            None if step.join.is_some() || step.transfer.is_some() => has_dead_member,
            None => NamedProcedure::of_step(step).is_some_and(|(it, _)| it.may_be_refused()),
        })
    }

    /// Whether no other situation can follow it on its cluster. The end of the run completes such a procedure.
    pub fn ends_walk(&self, check: &Check) -> bool {
        use ClusterChange::{Name, RaftConfiguration, Wipe};
        self.at.state == ClusterState::QuorumLost
            || changes_any(check, &[Wipe, RaftConfiguration, Name])
    }

    /// Whether it can be made several times in a row, and is short enough for that.
    pub fn can_follow_itself(&self, check: &Check) -> bool {
        let is_plain = |step: &WrittenStep| {
            let is_special = step.background || step.fail_by.is_some() || step.load.is_some();
            NamedProcedure::of_step(step).is_none() && !is_special
        };
        !self.ends_walk(check)
            && !check.is_tour()
            && !check.sends_to_api()
            && check.written_steps().all(is_plain)
    }
}

/// Whether a procedure of the check makes one of these changes.
pub fn changes_any(check: &Check, changes: &[ClusterChange]) -> bool {
    let mut procedures = check.written_steps().filter_map(NamedProcedure::of_step);
    procedures.any(|(procedure, _)| changes.iter().any(|change| procedure.has(*change)))
}

/// The wrong requests that a step names.
pub fn wrong_requests_of(step: &WrittenStep) -> impl Iterator<Item = &str> {
    let text = step
        .procedure
        .as_deref()
        .and_then(|it| it.strip_prefix(WRONG_REQUEST));
    let list = text.and_then(|text| text.splitn(3, ':').nth(2));
    list.into_iter().flat_map(|list| list.split('+'))
}
