//! When a majority of the voters was connected and untouched. In doubt there was none.
//!
//! A node is touched by a fault other than a partition, by its own exit, and by its join or removal. From the first
//! procedure on, all are: an upgrade or a recovery may stop the service by design.
//!
//! If only some voters hold a copy of the data, the run does not know which. So a majority must then be so large that
//! it has most of the copies wherever they are.

use std::{collections::BTreeMap, num::NonZeroUsize};

use harness_core::{
    fault::FaultRecord,
    history::Outcome,
    membership,
    meta::{
        observed::{Observed, with_process},
        record::{Measurements, MembershipSettings},
    },
    operation::OperationKinds,
    verdict::CheckInput,
};

/// The bounds allow for this much of TCP's back-off.
const ALLOWED_BACK_OFF_NS: u64 = 5_000_000_000;
const LONGEST_BACK_OFF_NS: u64 = 120_000_000_000;

#[derive(Clone, Copy, PartialEq)]
enum Touched<'a> {
    Node(&'a str),
    Link(&'a str, &'a str),
    /// It may or may not vote.
    Changing(&'a str),
    All,
}

pub(super) struct Timeline<'a> {
    input: CheckInput<'a>,
    pub observed: Observed,
    /// Each with its start and end.
    touches: Vec<(u64, u64, Touched<'a>)>,
    replicas: Option<NonZeroUsize>,
}

fn links(fault: &FaultRecord) -> impl Iterator<Item = Touched<'_>> {
    fault
        .connections
        .iter()
        .flatten()
        .map(|link| Touched::Link(&link.from, &link.to))
}

/// A member that waits for a cold start stays down until the faults that hold the other members down have ended too.
fn end_of_effect_ns(fault: &FaultRecord, all: &[FaultRecord]) -> u64 {
    let healed_ns = |fault: &FaultRecord| fault.healed_ns.unwrap_or(u64::MAX);
    if !fault.facts().waits_for_cold_start {
        return healed_ns(fault);
    }
    let earlier = all
        .iter()
        .filter(|other| other.keeps_node_down)
        .filter(|other| other.observed_ns.is_some_and(|ns| ns <= healed_ns(fault)));
    earlier.map(healed_ns).fold(healed_ns(fault), u64::max)
}

/// TCP doubles its pause after each loss, so a link can stay silent after its heal for as long as it was cut.
/// A further cut in that time adds to it. `touches` are in the order of their starts.
fn add_back_off(touches: &mut [(u64, u64, Touched<'_>)]) {
    let mut silent = BTreeMap::new();
    for (start_ns, end_ns, what) in touches {
        let Touched::Link(from, to) = *what else {
            continue;
        };
        let (since_ns, until_ns) = silent.entry((from, to)).or_insert((0, 0));
        if *until_ns < *start_ns {
            *since_ns = *start_ns;
        }
        let pause_ns = end_ns.saturating_sub(*since_ns).min(LONGEST_BACK_OFF_NS);
        *end_ns = end_ns.saturating_add(pause_ns.saturating_sub(ALLOWED_BACK_OFF_NS));
        *until_ns = (*end_ns).max(*until_ns);
    }
}

fn is_cut(touched: &[Touched<'_>], one: &str, other: &str) -> bool {
    touched.contains(&Touched::Link(one, other)) || touched.contains(&Touched::Link(other, one))
}

/// Whether `count` of the nodes reach `node` and each other.
fn has_group(touched: &[Touched<'_>], node: &str, nodes: &[&str], count: usize) -> bool {
    let peers = Vec::from_iter(
        nodes
            .iter()
            .copied()
            .filter(|peer| !is_cut(touched, node, peer)),
    );
    count == 0
        || (count - 1..peers.len()).any(|at| has_group(touched, peers[at], &peers[..at], count - 1))
}

impl<'a> Timeline<'a> {
    pub fn of(input: &CheckInput<'a>) -> Self {
        let (meta, observed) = (input.meta, Observed::of_run(input.meta));
        let measured = Measurements::of(meta);
        let steps = measured
            .shell_steps_ns
            .into_iter()
            .chain(measured.interventions_ns);
        let mut touches =
            Vec::from_iter(steps.map(|(start_ns, end_ns)| (start_ns, end_ns, Touched::All)));
        for fault in input.faults {
            let Some(asked_ns) = fault.asked_ns.or(fault.observed_ns) else {
                continue;
            };
            let start_ns = fault
                .triggered
                .as_ref()
                .map_or(asked_ns, |trigger| trigger.due_ns.min(asked_ns));
            let mut touched = Vec::from_iter(links(fault));
            if fault.kind == "leader-transfer" {
                touched.push(Touched::All);
            } else if touched.is_empty() {
                touched.extend(fault.nodes.iter().map(|node| Touched::Node(node)));
            }
            let end_ns = end_of_effect_ns(fault, input.faults);
            touches.extend(touched.into_iter().map(|what| (start_ns, end_ns, what)));
        }
        add_back_off(&mut touches);
        for node in &meta.nodes {
            let what = Touched::Node(&node.name);
            let zero_ns = meta
                .started_wall_ns
                .saturating_add_signed(node.clock_offset_ns.unwrap_or(0));
            for exit in node.exits.iter().filter(|exit| !exit.expected) {
                let at_ns = exit.wall_ns.saturating_sub(zero_ns);
                let daemon = with_process(&node.name, meta.process_of(exit));
                let mut samples = observed.usage.get(&daemon).into_iter().flatten();
                let running = samples.find(|sample| sample.at_ns > at_ns && sample.pid != exit.pid);
                touches.push((at_ns, running.map_or(u64::MAX, |sample| sample.at_ns), what));
            }
            for outage in &node.outages {
                touches.push((
                    outage.from_ns,
                    outage
                        .until_ns
                        .filter(|_| !outage.restarted)
                        .unwrap_or(u64::MAX),
                    what,
                ));
            }
        }
        let (operations, kinds) = (input.history.operations.iter(), OperationKinds::of(meta));
        let changes = Vec::from_iter(operations.filter(|one| {
            one.outcome != Outcome::Fail
                && kinds.changes_cluster(&one.f)
                && !membership::wrong::must_not_disturb(one)
        }));
        for (at, change) in changes.iter().enumerate() {
            let member = membership::member_of(change).filter(|_| !kinds.is_procedure(&change.f));
            // It lasts until a change of that member has succeeded, and the voters have been read again.
            let done = changes[at..]
                .iter()
                .find(|next| next.outcome == Outcome::Ok && membership::member_of(next) == member);
            let read = member.and(done).and_then(|done| {
                observed
                    .voters
                    .iter()
                    .find(|(at_ns, _)| Some(*at_ns) > done.completed_ns)
            });
            touches.push((
                change.invoked_ns,
                read.map_or(u64::MAX, |(at_ns, _)| *at_ns),
                member.map_or(Touched::All, Touched::Changing),
            ));
        }
        Self {
            input: *input,
            observed,
            touches,
            replicas: None,
        }
    }

    pub fn with_replicas(self, replicas: Option<NonZeroUsize>) -> Self {
        Self { replicas, ..self }
    }

    /// How many of so many voters are sure to be able to serve.
    fn majority_of(&self, voter_count: usize) -> usize {
        let majority = voter_count / 2 + 1;
        self.replicas.map_or(majority, |replicas| {
            let dispensable = (replicas.get() - 1) / 2;
            majority.max(voter_count.saturating_sub(dispensable))
        })
    }

    fn nodes(&self) -> impl Iterator<Item = &str> {
        self.input.meta.nodes.iter().map(|node| &*node.name)
    }

    /// The voters as last read before this time, and as read next: they changed at some time between.
    fn voters(&self, at_ns: u64) -> Vec<Vec<&str>> {
        let all = &self.observed.voters;
        if all.is_empty() {
            let initial = MembershipSettings::initial_members_in(self.input.meta);
            return vec![
                self.nodes()
                    .filter(|node| initial.as_ref().is_none_or(|names| names.contains(node)))
                    .collect(),
            ];
        }
        let last = all
            .partition_point(|(read_ns, _)| *read_ns <= at_ns)
            .saturating_sub(1);
        all[last..]
            .iter()
            .take(2)
            .map(|(_, names)| names.iter().map(String::as_str).collect())
            .collect()
    }

    pub fn leader(&self, at_ns: u64) -> Option<&str> {
        let before = self
            .observed
            .leaders
            .iter()
            .rfind(|(since_ns, _)| *since_ns <= at_ns);
        before?.1.as_deref()
    }

    /// The untouched nodes that reach one connected and untouched majority throughout this time.
    pub fn healthy(&self, from_ns: u64, until_ns: u64) -> Vec<&str> {
        let during = self
            .touches
            .iter()
            .filter(|(start_ns, end_ns, _)| *start_ns < until_ns && *end_ns > from_ns);
        let touched = Vec::from_iter(during.map(|(.., what)| *what));
        let is_untouched = |node: &&str| {
            [Touched::Node(node), Touched::Changing(node), Touched::All]
                .iter()
                .all(|what| !touched.contains(what))
        };
        let mut nodes = Vec::from_iter(self.nodes().filter(is_untouched));
        let roles = self
            .observed
            .roles
            .iter()
            .map(|names| names.iter().map(String::as_str).collect());
        for mut voters in self.voters(from_ns).into_iter().chain(roles) {
            let may_vote = self
                .nodes()
                .filter(|node| voters.contains(node) || touched.contains(&Touched::Changing(node)));
            let majority = self.majority_of(may_vote.count());
            voters.retain(is_untouched);
            nodes.retain(|node| has_group(&touched, node, &voters, majority));
        }
        nodes
    }

    /// Whether nothing gave a reason to replace this leader.
    pub fn could_lead(&self, leader: &str, from_ns: u64, until_ns: u64) -> bool {
        self.healthy(from_ns, until_ns).contains(&leader)
    }

    /// The longest parts of this time that have healthy nodes, with those.
    pub fn healthy_spans(&self, from_ns: u64, until_ns: u64) -> Vec<(u64, u64, Vec<&str>)> {
        let edges = self
            .touches
            .iter()
            .flat_map(|(start_ns, end_ns, _)| [*start_ns, *end_ns]);
        let mut edges = Vec::from_iter(
            edges
                .filter(|ns| (from_ns..until_ns).contains(ns))
                .chain([from_ns, until_ns]),
        );
        edges.sort_unstable();
        edges.dedup();
        let spans = edges.iter().enumerate().filter_map(|(at, &start_ns)| {
            let ends = &edges[at + 1..];
            let end_ns = *ends
                [..ends.partition_point(|end_ns| !self.healthy(start_ns, *end_ns).is_empty())]
                .last()?;
            Some((start_ns, end_ns, self.healthy(start_ns, end_ns)))
        });
        spans.collect()
    }

    /// Start and end of each time in which partitions certainly left a leader no path to a majority.
    pub fn cut_off_leaders(&self) -> impl Iterator<Item = (u64, u64, &str)> {
        let cuts = self
            .input
            .faults
            .iter()
            .filter(|fault| fault.took_effect() && links(fault).next().is_some());
        cuts.clone().filter_map(move |cut| {
            let (start_ns, leader) = (cut.observed_ns?, self.leader(cut.asked_ns?)?);
            let active = cuts.clone().filter(|other| {
                other.observed_ns <= cut.observed_ns && other.heal_asked_ns > cut.observed_ns
            });
            let touched = Vec::from_iter(active.clone().flat_map(links));
            let mut side = vec![leader];
            while let Some(next) = self.nodes().find(|node| {
                !side.contains(node) && side.iter().any(|own| !is_cut(&touched, own, node))
            }) {
                side.push(next);
            }
            let is_minority = |voters: &Vec<&str>| {
                side.iter().filter(|node| voters.contains(node)).count() * 2 <= voters.len()
            };
            // A boot clears the rules of a partition.
            let boots = self.input.faults.iter().filter(|fault| {
                ["reboot", "power-cut"].contains(&&*fault.kind)
                    && fault.healed_ns.is_none_or(|ns| ns > start_ns)
            });
            let until_ns = active.filter_map(|fault| fault.heal_asked_ns).min()?;
            let until_ns = boots
                .filter_map(|boot| boot.asked_ns)
                .fold(until_ns, u64::min);
            self.voters(start_ns)
                .iter()
                .all(is_minority)
                .then_some((start_ns, until_ns, leader))
        })
    }
}

#[cfg(test)]
mod tests {
    use harness_core::{facts::FaultFacts, fault::Evidence};

    use super::*;

    fn kill(observed_ns: u64, healed_ns: u64, waits: bool) -> FaultRecord {
        FaultRecord {
            observed_ns: Some(observed_ns),
            healed_ns: Some(healed_ns),
            keeps_node_down: true,
            evidence: vec![Evidence {
                node: "n1".to_owned(),
                text: FaultFacts::text(|facts| facts.waits_for_cold_start = waits),
            }],
            ..FaultRecord::default()
        }
    }

    #[test]
    fn only_a_member_that_waits_is_excused_and_only_until_the_cold_start() {
        let partition = FaultRecord {
            keeps_node_down: false,
            ..kill(4, 90, false)
        };
        let all = [
            kill(1, 5, true),
            kill(2, 9, false),
            kill(3, 30, false),
            partition,
            kill(40, 50, false),
        ];
        let ends = all.each_ref().map(|fault| end_of_effect_ns(fault, &all));
        assert_eq!(ends, [30, 9, 30, 90, 50]);
    }
}
