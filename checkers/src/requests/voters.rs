//! Which members had a vote, as far as the run read that.

use std::{collections::BTreeMap, sync::Arc};

use harness_core::{
    membership::roster::Roster,
    meta::observed::Observed,
    verdict::CheckInput,
    view::{Role, Source},
};

/// When a reading began, and the voters that it showed.
type VoterReading = (u64, Vec<String>);

/// The readings in the order of time, by the node that gave them. `None` stands for the run's own question to the
/// leader, which is the only source in a run without views.
pub(super) struct VoterReadings(BTreeMap<Option<Arc<str>>, Vec<VoterReading>>);

impl VoterReadings {
    pub fn of(input: &CheckInput<'_>, observed: &Observed) -> Self {
        let roster = Roster::of_run(input.meta, &[], &[], input.views);
        let mut by_node = BTreeMap::from([(None, observed.voters.clone())]);
        for view in input.views {
            if view.source != Source::Raft || view.is_history() {
                continue;
            }
            let Some(members) = view.members() else {
                continue;
            };
            let voters = members.iter().filter(|it| it.role == Some(Role::Voter));
            // A voter that is no node of the lab cannot be running.
            let names =
                voters.map(|voter| roster.known(voter).map(|id| roster.name(id).to_owned()));
            if let Some(names) = names.collect() {
                let readings: &mut Vec<_> = by_node.entry(Some(view.node.clone())).or_default();
                readings.push((view.start_ns, names));
            }
        }
        for readings in by_node.values_mut() {
            readings.sort_unstable();
        }
        Self(by_node)
    }

    /// The last reading in this time of each node that counts itself as a voter, except `down`. The view of another
    /// node may be old, because a spare gets no log.
    pub fn latest(&self, from_ns: u64, until_ns: u64, down: &str) -> Vec<&[String]> {
        let mut latest = Vec::new();
        for (node, readings) in &self.0 {
            let earlier = &readings[..readings.partition_point(|(at_ns, _)| *at_ns <= until_ns)];
            let Some((_, voters)) = earlier.last().filter(|(at_ns, _)| *at_ns >= from_ns) else {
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
