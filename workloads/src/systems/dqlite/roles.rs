//! Roles and leadership over the wire: ASSIGN and TRANSFER, as an application sends them to the leader.
//!
//! go-dqlite's leader adjusts roles every [`super::ROLES_PERIOD`], which may undo an assignment made here.

use std::{collections::BTreeSet, time::Duration};

use async_trait::async_trait;
use dqlite_wire::{Role, client::Deadline, outcome::Sent};
use harness_capabilities::{CapabilityError, ChangeError, ProcessEvidence, Transfer};
use harness_core::{
    membership::refusal::{NOT_A_MEMBER, Refusal},
    order::OrderBy,
};
use harness_lab::Node;

use super::{
    Dqlite, outcome, paths,
    session::{self, RaftMember},
};

/// Raft itself abandons a leadership transfer after an election timeout (3 s).
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);

/// On a busy machine a hand-over can fail by chance, so a leader with a single successor tries it again.
const FEWEST_HAND_OVERS: usize = 2;

/// The attempts of one removal to move the leadership away.
#[derive(Default)]
pub(super) struct FailedHandOvers {
    successors: BTreeSet<u64>,
    errors: Vec<String>,
}

impl Dqlite {
    /// Assigns a role to `member` through `via`, and waits until the change is committed.
    /// Errors: [`ChangeError::Refused`] if the node is not a member, already has that role, or the leader refuses;
    /// otherwise indeterminate.
    pub async fn assign_role(
        &self,
        via: &Node,
        member: &Node,
        role: Role,
        deadline: Duration,
    ) -> Result<(), ChangeError> {
        let deadline = Deadline::after(deadline);
        let mut leader = session::leader_via(via, deadline).await?;
        let members = session::members(&mut leader, deadline).await?;
        let target = find_member(&members, member)?;
        leader
            .connection
            .assign(target.id, role, deadline)
            .await
            .map_err(|error| outcome::from_wire_error(&error, Sent::Membership))
    }

    /// Transfers leadership to `to`, or to any other voter, through `via`. Returns the new leader's address
    /// once that node reports itself as leader.
    /// Errors: [`ChangeError::Refused`] if there is no such voter or no leader; otherwise indeterminate.
    pub async fn transfer_leadership(
        &self,
        via: &Node,
        to: Option<&Node>,
        deadline: Duration,
    ) -> Result<String, ChangeError> {
        let deadline = Deadline::after(deadline);
        let mut leader = session::leader_via(via, deadline).await?;
        let members = session::members(&mut leader, deadline).await?;
        let before = leader.node.address.clone();
        let target = match to {
            Some(node) => {
                let member = find_member(&members, node)?;
                if member.address == before {
                    return Ok(before);
                }
                if !member.is_voter() {
                    let message = format!("{} has no vote, so it cannot lead", node.name);
                    return Err(outcome::refused("no-voter", message));
                }
                member
            }
            None => successors(&members, leader.node.id, &BTreeSet::new())
                .into_iter()
                .find(|successor| successor.is_voter())
                .ok_or_else(|| outcome::refused("no-voter", "there is no other voter"))?,
        };
        let within = deadline.within(TRANSFER_TIMEOUT);
        leader
            .connection
            .transfer(target.id, within)
            .await
            .map_err(|error| outcome::from_wire_error(&error, Sent::Transfer))?;
        let now = session::leader_via(via, deadline)
            .await
            .map_err(|error| ChangeError::Indeterminate(error.into_cause()))?;
        Ok(now.node.address)
    }

    /// Tries once to move leadership away from a leader that is to be removed. Prefers a voter, and otherwise
    /// promotes a member first.
    pub(super) async fn make_another_lead(
        &self,
        leader: &mut session::LeaderSession,
        members: &[RaftMember],
        failed: &mut FailedHandOvers,
        deadline: Deadline,
    ) -> Result<(), ChangeError> {
        let mut candidates = successors(members, leader.node.id, &failed.successors);
        if candidates.is_empty() && failed.errors.len() < FEWEST_HAND_OVERS {
            candidates = successors(members, leader.node.id, &BTreeSet::new());
        }
        let Some(successor) = candidates.first() else {
            let cause = failed.errors.last().map(|error| format!(": {error}"));
            let message = format!(
                "{} leads, and no other member could take its place{}",
                leader.node.address,
                cause.unwrap_or_default()
            );
            return Err(outcome::refused(Refusal::Leads.as_str(), message));
        };
        let within = deadline.within(TRANSFER_TIMEOUT);
        let connection = &mut leader.connection;
        let mut handed = Ok(());
        if !successor.is_voter() {
            handed = connection.assign(successor.id, Role::Voter, within).await;
        }
        if handed.is_ok() {
            handed = connection.transfer(successor.id, within).await;
        }
        if let Err(error) = handed {
            failed.successors.insert(successor.id);
            failed.errors.push(error.to_string());
        }
        // The caller finds the leader again, since a transfer may succeed although its response is lost.
        Ok(())
    }
}

/// Timeout for a transfer, including leader discovery before and after it.
const HAND_OVER_LIMIT: Duration = Duration::from_secs(15);

#[async_trait]
impl Transfer for Dqlite {
    async fn transfer(
        &self,
        _nodes: &[Node],
        to: &Node,
    ) -> Result<ProcessEvidence, CapabilityError> {
        let handed = self
            .transfer_leadership(to, Some(to), HAND_OVER_LIMIT)
            .await;
        let detail = match handed {
            Ok(address) if address == paths::db_address(to) => {
                let detail = format!("{} leads ({address})", to.name);
                return Ok(ProcessEvidence { pid: None, detail });
            }
            Ok(address) => format!("{address} became the leader instead"),
            Err(error) => error.to_string(),
        };
        Err(CapabilityError::failed("hand leadership over", to, detail))
    }
}

pub(super) fn find_member<'a>(
    members: &'a [RaftMember],
    node: &Node,
) -> Result<&'a RaftMember, ChangeError> {
    let address = paths::db_address(node);
    members
        .iter()
        .find(|member| member.address == address)
        .ok_or_else(|| {
            let message = format!("the leader lists no member at {address}");
            outcome::refused(NOT_A_MEMBER, message)
        })
}

/// Candidates to succeed `leader`: voters, then stand-bys, then spares, each in raft's order.
fn successors<'a>(
    members: &'a [RaftMember],
    leader: u64,
    tried: &BTreeSet<u64>,
) -> Vec<&'a RaftMember> {
    let mut candidates: Vec<&RaftMember> = members
        .iter()
        .filter(|member| member.id != leader && !tried.contains(&member.id))
        .collect();
    candidates.order_by_key(|member| member.role.map_or(u64::MAX, Role::wire_code));
    candidates
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn successors_prefer_voters_and_skip_leader_and_tried_ids() {
        let member = |id, role| RaftMember {
            id,
            address: format!("10.0.0.{id}:9001"),
            role: Some(role),
        };
        let members = [
            member(1, Role::Spare),
            member(2, Role::Voter),
            member(3, Role::StandBy),
            member(4, Role::Voter),
            member(5, Role::Voter),
        ];
        let ids = |tried: &[u64]| -> Vec<u64> {
            successors(&members, 4, &tried.iter().copied().collect())
                .iter()
                .map(|member| member.id)
                .collect()
        };
        assert_eq!(ids(&[]), [2, 5, 3, 1]);
        assert_eq!(ids(&[2, 5]), [3, 1]);
        assert!(ids(&[1, 2, 3, 5]).is_empty());
    }
}
