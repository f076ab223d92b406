//! The step `wait: settled`: waits until the members have caught up with all that happened before it.
//!
//! A member has caught up if it accepts a write, and each of its sources lists exactly the members, none as pending.
//! If the step waits for all members, their sources must also show as many voters as the system aims at, and none as
//! offline. Before that, a cluster of three does not tolerate a fault, and LXD refuses some requests. A node whose join
//! was made to fail counts as no member. A product without a leader may list only the members that run, so its sources
//! need not have those that the step does not wait for.
//!
//! This is less than the rest that the checkers need, which must also last. It is enough for the next request.

use std::{collections::BTreeSet, time::Duration};

use harness_capabilities::ReadCost;
use harness_core::{
    history::{self, Outcome},
    membership::{JoinValue, member_of, roles},
    view::{Member, MemberState, Role, Source},
};
use harness_lab::Node;
use harness_nemesis::exec::is_same_node;
use serde::Deserialize as _;
use tokio::time::Instant;

use super::{
    actions::{StepAttempt, StepCluster, WITHIN},
    checks::read_stores,
};

impl StepCluster {
    /// Waits for each of these members in turn. Without `within`, the step may take the system's settle time, and at
    /// least as long as other steps.
    pub(super) async fn settled(&self, asked: &[Node], within: Option<Duration>) -> StepAttempt {
        let settle = self.system.timing().map(|timing| timing.settle);
        let deadline = Instant::now() + within.unwrap_or(WITHIN.max(settle.unwrap_or_default()));
        let left = || deadline.saturating_duration_since(Instant::now());
        let failed_joiners = self.failed_joiners()?;
        let is_member = |node: &Node| !failed_joiners.contains(node.name.as_str());
        let members = Vec::from_iter(self.current_members().into_iter().filter(is_member));
        let asked = Vec::from_iter(asked.iter().filter(|node| is_member(node)).cloned());
        let all_run = asked.len() == members.len();
        let expected = ExpectedList {
            voters: self.wanted_voters(&members).filter(|_| all_run),
            members: &members,
            required: match self.system.capabilities().leader {
                Some(_) => &members,
                None => &asked,
            },
        };
        for node in &asked {
            let mut result = self
                .poll(left(), || self.write(std::slice::from_ref(node)))
                .await?;
            // The sources of fixed members never change.
            if result.0 == Outcome::Ok && self.members.is_some() {
                result = self.poll(left(), || self.lists(node, &expected)).await?;
            }
            if result.0 != Outcome::Ok {
                return Ok(result);
            }
        }
        let result = self.poll(left(), || self.voters_follow(&asked)).await?;
        if result.0 != Outcome::Ok {
            return Ok(result);
        }
        match members.first().filter(|_| all_run) {
            Some(node) => {
                self.poll(left(), || self.lists_all_online(node, &members))
                    .await
            }
            None => Ok((Outcome::Ok, String::new())),
        }
    }

    /// `ok` unless one of these nodes is a voter of dqlite and knows no leader. After its start, a node passes writes
    /// on to the leader up to a second before the leader reaches it. Until then, its vote is missing from the quorum.
    async fn voters_follow(&self, nodes: &[Node]) -> StepAttempt {
        let has_raft_files = nodes.iter().any(|it| self.system.raft_folder(it).is_some());
        let Some(leader) = self.system.capabilities().leader.filter(|_| has_raft_files) else {
            return Ok((Outcome::Ok, String::new()));
        };
        let voters = leader.voters(nodes).await.unwrap_or_default();
        for voter in voters {
            let is_asked = nodes.iter().any(|node| node.name == voter.name);
            if is_asked && leader.leader(std::slice::from_ref(&voter)).await.is_none() {
                let text = format!("the voter {} knows no leader", voter.name);
                return Ok((Outcome::Fail, text));
            }
        }
        Ok((Outcome::Ok, String::new()))
    }

    /// `ok` unless the product's own list on the node has a member as offline. That list is a costly cache.
    async fn lists_all_online(&self, node: &Node, members: &[Node]) -> StepAttempt {
        let Some(sources) = self.system.capabilities().sources else {
            return Ok((Outcome::Ok, String::new()));
        };
        let mut lists = sources.stores().to_vec();
        lists.retain(|store| store.source == Source::Cache && store.cost == ReadCost::High);
        let copies = read_stores(&*sources, node, &lists).await;
        let is_offline = |member: &&Node| {
            let mut entries = copies.iter().flatten();
            entries.any(|listed| listed.online == Some(false) && is_same_node(listed, member))
        };
        Ok(match members.iter().find(is_offline) {
            Some(member) => (
                Outcome::Fail,
                format!("{} lists {} as offline", node.name, member.name),
            ),
            None => (Outcome::Ok, String::new()),
        })
    }

    /// The nodes whose last change is a join that was made to fail, and has an unknown outcome. The product must revert
    /// such a join.
    pub(super) fn failed_joiners(&self) -> Result<BTreeSet<String>, String> {
        let history = history::pair(self.recorder.changes()).map_err(|error| error.to_string())?;
        let mut nodes = BTreeSet::new();
        for operation in &history.operations {
            let Some(name) = member_of(operation) else {
                continue;
            };
            let join = JoinValue::deserialize(&*operation.input).ok();
            let was_made_to_fail = join.is_some_and(|join| join.obstacle().is_some());
            if operation.outcome == Outcome::Info && was_made_to_fail {
                nodes.insert(name.to_owned());
            } else if operation.outcome != Outcome::Fail {
                nodes.remove(name);
            }
        }
        Ok(nodes)
    }

    /// `None` if the system has no target for a cluster of this size.
    fn wanted_voters(&self, members: &[Node]) -> Option<usize> {
        let max_voters = self.system.timing()?.max_voters?;
        roles::wanted(members.len(), max_voters, 0).map(|(voters, _)| voters)
    }

    /// `ok` if every source that can be read on the node shows what is expected.
    async fn lists(&self, node: &Node, expected: &ExpectedList<'_>) -> StepAttempt {
        let readable = self.system.capabilities().sources;
        let stores = readable.iter().flat_map(|sources| sources.stores());
        let sources: BTreeSet<Source> = stores.map(|store| store.source).collect();
        // The database comes before raft, which does not know of evacuations.
        let mut evacuated = 0;
        for source in sources {
            for copy in self.read(node, source).await? {
                let is_evacuated = |listed: &&Member| listed.state == Some(MemberState::Evacuated);
                evacuated = evacuated.max(copy.iter().filter(is_evacuated).count());
                if let Some(difference) = expected.difference(source, &copy, evacuated) {
                    let text = format!("{source} of {} {difference}", node.name);
                    return Ok((Outcome::Fail, text));
                }
            }
        }
        Ok((Outcome::Ok, String::new()))
    }
}

/// What each source of a settled cluster shows.
struct ExpectedList<'a> {
    members: &'a [Node],
    /// The members that no source may lack.
    required: &'a [Node],
    /// The number of voters in raft, if the step waits for it.
    voters: Option<usize>,
}

impl ExpectedList<'_> {
    /// The first way in which a copy of the source differs, as the end of a sentence. The `evacuated` members need not
    /// vote.
    fn difference(&self, source: Source, copy: &[Member], evacuated: usize) -> Option<String> {
        let mut members = self.members.len();
        for node in self.members {
            match copy.iter().find(|listed| is_same_node(listed, node)) {
                None if self.required.iter().all(|it| it.name != node.name) => members -= 1,
                None => return Some(format!("does not list {}", node.name)),
                Some(listed) if listed.state == Some(MemberState::Pending) => {
                    return Some(format!("lists {} as pending", node.name));
                }
                Some(_) => {}
            }
        }
        if copy.len() != members {
            let listed = copy.len();
            return Some(format!("has {listed} entries for {members} members"));
        }
        let is_voter = |listed: &&Member| listed.role == Some(Role::Voter);
        let voters = copy.iter().filter(is_voter).count();
        let eligible = copy.len().saturating_sub(evacuated);
        let is_allowed = |wanted: usize| (wanted.min(eligible)..=wanted).contains(&voters);
        match self.voters {
            Some(wanted) if source == Source::Raft && !is_allowed(wanted) => {
                Some(format!("has {voters} of {wanted} voters"))
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use harness_workloads::systems::sim;

    use super::*;

    #[test]
    fn a_source_is_settled_only_with_exactly_the_members_and_their_voters() {
        let nodes = sim::nodes(4);
        let expected = ExpectedList {
            members: &nodes[..3],
            required: &nodes[..3],
            voters: Some(3),
        };
        let listing = |count: usize| -> Vec<Member> {
            let entry = |node: &Node| Member {
                name: Some(node.name.to_string()),
                role: Some(Role::Voter),
                ..Member::default()
            };
            nodes[..count].iter().map(entry).collect()
        };
        let (mut pending, mut spare) = (listing(3), listing(3));
        pending[2].state = Some(MemberState::Pending);
        spare[2].role = Some(Role::Spare);
        for (source, copy, difference) in [
            (Source::Raft, listing(3), None),
            (Source::Raft, listing(2), Some("does not list sim3")),
            (
                Source::Raft,
                listing(4),
                Some("has 4 entries for 3 members"),
            ),
            (Source::Database, pending, Some("lists sim3 as pending")),
            (Source::Raft, spare.clone(), Some("has 2 of 3 voters")),
            (Source::Database, spare.clone(), None),
        ] {
            assert_eq!(expected.difference(source, &copy, 0).as_deref(), difference);
        }
        // An evacuated member excuses one missing voter, and no more.
        assert_eq!(expected.difference(Source::Raft, &spare, 1), None);
        spare[1].role = Some(Role::Spare);
        assert!(expected.difference(Source::Raft, &spare, 1).is_some());

        // A member that is down excuses only its own absence.
        let one_down = ExpectedList {
            required: &nodes[..2],
            ..expected
        };
        let is_settled = |count| {
            one_down
                .difference(Source::Database, &listing(count), 0)
                .is_none()
        };
        assert_eq!([1, 2, 3, 4].map(is_settled), [false, true, true, false]);
    }
}
