//! Roles in raft: how many a cluster settles on, and which nodes are spares.

use std::collections::{BTreeMap, BTreeSet};

use super::roster::Id;
use crate::view::{Member, RaftPosition, Role};

/// go-dqlite keeps a single voter in a smaller cluster.
const MEMBERS_FOR_VOTERS: usize = 3;

/// The voters and stand-bys that a cluster of this size settles on. `None` if it is so small that it has one
/// voter, and the other member keeps any role.
pub fn wanted(members: usize, max_voters: usize, max_standby: usize) -> Option<(usize, usize)> {
    (members >= MEMBERS_FOR_VOTERS).then(|| {
        let voters = members.min(max_voters);
        (voters, (members - voters).min(max_standby))
    })
}

/// The roles in one reading of raft on one node.
#[derive(Clone, Debug)]
pub struct RaftRoles {
    node: Id,
    roles: BTreeMap<Id, Role>,
    /// Term and index of the configuration's entry, which order two logs.
    entry: Option<(Option<u64>, u64)>,
    leads: bool,
}

impl RaftRoles {
    pub fn new<'a>(
        node: Id,
        members: impl IntoIterator<Item = (Id, &'a Member)>,
        position: Option<RaftPosition>,
    ) -> Self {
        let position = position.unwrap_or_default();
        let (mut roles, mut leads) = (BTreeMap::new(), false);
        for (id, member) in members {
            leads |= id == node && position.leader.is_some() && position.leader == member.raft_id;
            if let Some(role) = member.role {
                roles.entry(id).or_insert(role);
            }
        }
        Self {
            node,
            roles,
            entry: position.index.map(|index| (position.entry_term, index)),
            leads,
        }
    }

    fn gives(&self, id: Id, role: Role) -> bool {
        self.roles.get(&id) == Some(&role)
    }
}

/// The nodes whose view of raft is legitimately stale, because they are spares and receive no log.
///
/// These are the members that every voter lists as spares. A node counts as a voter if its own view says so,
/// unless a newer configuration makes it a spare: the entry that demotes a voter is not sent to it. A
/// configuration is newer if it has a later entry, or if it is the leader's.
pub fn spares(rafts: &[RaftRoles]) -> BTreeSet<Id> {
    let demoted = |node: Id| {
        let own = || rafts.iter().filter(move |raft| raft.node == node);
        let entry = own().filter_map(|raft| raft.entry).max();
        let leads = own().any(|raft| raft.leads);
        rafts.iter().any(|other| {
            let newer = (entry.is_some() && other.entry > entry) || (other.leads && !leads);
            newer && other.gives(node, Role::Spare)
        })
    };
    let voters: Vec<&RaftRoles> = rafts
        .iter()
        .filter(|raft| raft.gives(raft.node, Role::Voter) && !demoted(raft.node))
        .collect();
    let listed = voters.iter().flat_map(|raft| raft.roles.keys().copied());
    listed
        .filter(|id| voters.iter().all(|raft| raft.gives(*id, Role::Spare)))
        .collect()
}

#[cfg(test)]
mod tests {
    use Role::{Spare, Voter};

    use super::*;

    #[test]
    fn expected_roles_match_lxd() {
        for (members, max_voters, max_standby, roles) in [
            (1, 3, 2, None),
            (2, 3, 2, None),
            (3, 3, 2, Some((3, 0))),
            (4, 3, 2, Some((3, 1))),
            (7, 3, 2, Some((3, 2))),
            (4, 5, 0, Some((4, 0))),
        ] {
            assert_eq!(wanted(members, max_voters, max_standby), roles, "{members}");
        }
    }

    /// Node `n` has the raft id `n + 1`.
    fn raft(node: Id, roles: &[Role], index: Option<u64>, leader: Option<u64>) -> RaftRoles {
        let member = |(role, raft_id): (&Role, u64)| Member {
            role: Some(*role),
            raft_id: Some(raft_id),
            ..Member::default()
        };
        let members: Vec<Member> = roles.iter().zip(1..).map(member).collect();
        let position = RaftPosition {
            index,
            leader,
            ..RaftPosition::default()
        };
        RaftRoles::new(node, members.iter().enumerate(), Some(position))
    }

    #[test]
    fn a_voter_that_missed_its_demotion_is_a_spare() {
        for (own_index, index, leader, is_spare) in [
            (Some(272), Some(273), None, true),
            // A configuration from a snapshot has no index.
            (Some(272), None, Some(1), true),
            (None, None, Some(1), true),
            (None, Some(273), None, false),
            (Some(274), Some(273), None, false),
            (None, None, None, false),
        ] {
            let rafts = [
                raft(0, &[Voter, Spare], index, leader),
                raft(1, &[Voter, Voter], own_index, None),
            ];
            let found = spares(&rafts).contains(&1);
            assert_eq!(found, is_spare, "{own_index:?} {index:?} {leader:?}");
        }
    }
}
