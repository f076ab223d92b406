//! Lists which members had a vote over time, according to the readings that the run took.

use std::{collections::BTreeMap, sync::Arc};

use harness_core::{
    membership::roster::Roster,
    meta::observed::Observed,
    verdict::CheckInput,
    view::{Role, Source},
};

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct VoterReading {
    start_ns: u64,
    voters: Vec<String>,
}

/// The readings in the order of time, by the node that gave them. `None` stands for the run's own question to the
/// leader, which is the only source in a run without views.
pub(super) struct VoterReadings(BTreeMap<Option<Arc<str>>, Vec<VoterReading>>);

impl VoterReadings {
    pub fn of(input: &CheckInput<'_>, observed: &Observed) -> Self {
        let roster = Roster::of_run(input.meta, &[], &[], input.views);
        let of_leader = observed
            .voters
            .iter()
            .map(|(start_ns, voters)| VoterReading {
                start_ns: *start_ns,
                voters: voters.clone(),
            });
        let mut by_node = BTreeMap::from([(None, of_leader.collect())]);
        for view in input.views {
            if view.source != Source::Raft || view.is_history() {
                continue;
            }
            let Some(members) = view.members() else {
                continue;
            };
            let voters = members
                .iter()
                .filter(|member| member.role == Some(Role::Voter));
            // A voter that is no node of the lab cannot be running.
            let names =
                voters.map(|voter| roster.known(voter).map(|id| roster.name(id).to_owned()));
            if let Some(names) = names.collect() {
                let readings: &mut Vec<_> = by_node.entry(Some(view.node.clone())).or_default();
                readings.push(VoterReading {
                    start_ns: view.start_ns,
                    voters: names,
                });
            }
        }
        for readings in by_node.values_mut() {
            readings.sort_unstable();
        }
        Self(by_node)
    }

    /// The last reading in this time of each node that counts itself as a voter, except `down`. The view of a node without
    /// a vote may be outdated, because a spare gets no log.
    pub fn latest(&self, from_ns: u64, until_ns: u64, down: &str) -> Vec<&[String]> {
        let mut latest = Vec::new();
        for (node, readings) in &self.0 {
            let earlier =
                &readings[..readings.partition_point(|reading| reading.start_ns <= until_ns)];
            let last = earlier.last().filter(|reading| reading.start_ns >= from_ns);
            let Some(VoterReading { voters, .. }) = last else {
                continue;
            };
            let votes = |node: &str| node != down && voters.iter().any(|voter| voter == node);
            if node.as_deref().is_none_or(votes) {
                latest.push(voters.as_slice());
            }
        }
        latest
    }
}
