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
    internal::Effect,
    membership,
    meta::{
        observed::with_process,
        record::{Measurements, MembershipSettings},
    },
    operation::OperationKinds,
    verdict::CheckInput,
};

use crate::timeline::{FOREVER, InjectedFault, Timeline, back_off_ns};

/// The bounds allow for this much of TCP's back-off.
const ALLOWED_BACK_OFF_NS: u64 = 5_000_000_000;

#[derive(Clone, Copy, PartialEq)]
enum Touched<'a> {
    Node(&'a str),
    Link(&'a str, &'a str),
    /// It may or may not vote.
    Changing(&'a str),
    All,
}

/// What was touched, with the start and the end of that time.
type Touch<'a> = (u64, u64, Touched<'a>);

pub(super) struct Majorities<'a> {
    input: CheckInput<'a>,
    pub timeline: Timeline<'a>,
    touches: Vec<Touch<'a>>,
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
fn end_of_effect_ns(fault: &InjectedFault<'_>, all: &[InjectedFault<'_>]) -> u64 {
    if !fault.record.facts().waits_for_cold_start {
        return fault.healed_ns;
    }
    all.iter()
        .filter(|other| other.record.keeps_node_down)
        .filter(|other| {
            other
                .record
                .observed_ns
                .is_some_and(|ns| ns <= fault.healed_ns)
        })
        .map(|other| other.healed_ns)
        .fold(fault.healed_ns, u64::max)
}

/// TCP doubles its pause after each loss, so a link can stay silent after its heal for as long as it was cut.
/// A further cut in that time adds to it. `touches` are in the order of their starts.
fn add_back_off(touches: &mut [Touch<'_>]) {
    let mut silent = BTreeMap::new();
    for (start_ns, end_ns, what) in touches {
        let Touched::Link(from, to) = *what else {
            continue;
        };
        let (since_ns, until_ns) = silent.entry((from, to)).or_insert((0, 0));
        if *until_ns < *start_ns {
            *since_ns = *start_ns;
        }
        let pause_ns = back_off_ns(end_ns.saturating_sub(*since_ns));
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

fn touches_of_faults<'a>(timeline: &Timeline<'a>) -> Vec<Touch<'a>> {
    let mut touches = Vec::new();
    for fault in &timeline.faults {
        let mut touched: Vec<_> = links(fault.record).collect();
        if fault.effects.has(Effect::MovesLeader) {
            touched.push(Touched::All);
        } else if touched.is_empty() {
            touched.extend(fault.nodes().map(Touched::Node));
        }
        let (start_ns, end_ns) = (fault.injected_ns, end_of_effect_ns(fault, &timeline.faults));
        touches.extend(touched.into_iter().map(|what| (start_ns, end_ns, what)));
    }
    add_back_off(&mut touches);
    touches
}

/// An exit touches its node until another process runs there.
fn touches_of_failures<'a>(input: &CheckInput<'a>, timeline: &Timeline<'a>) -> Vec<Touch<'a>> {
    let mut touches = Vec::new();
    for own in &timeline.exits {
        let daemon = with_process(&own.node.name, input.meta.process_of(own.exit));
        let mut samples = timeline.observed.usage.get(&daemon).into_iter().flatten();
        let running = samples.find(|sample| sample.at_ns > own.at_ns && sample.pid != own.exit.pid);
        let end_ns = running.map_or(FOREVER, |sample| sample.at_ns);
        touches.push((own.at_ns, end_ns, Touched::Node(&own.node.name)));
    }
    for (node, outage) in &timeline.outages {
        let end_ns = outage.until_ns.filter(|_| !outage.restarted);
        touches.push((
            outage.from_ns,
            end_ns.unwrap_or(FOREVER),
            Touched::Node(&node.name),
        ));
    }
    touches
}

/// A change touches its member until a change of that member has succeeded, and the voters have been read again.
fn touches_of_changes<'a>(input: &CheckInput<'a>, timeline: &Timeline<'a>) -> Vec<Touch<'a>> {
    let kinds = OperationKinds::of(input.meta);
    let operations = input.history.operations.iter();
    let changes: Vec<_> = operations
        .filter(|operation| {
            operation.outcome != Outcome::Fail
                && kinds.changes_cluster(&operation.f)
                && !membership::wrong::must_not_disturb(operation)
        })
        .collect();
    let mut touches = Vec::new();
    for (position, change) in changes.iter().enumerate() {
        let member = membership::member_of(change).filter(|_| !kinds.is_procedure(&change.f));
        let success = changes[position..]
            .iter()
            .find(|next| next.outcome == Outcome::Ok && membership::member_of(next) == member);
        let next_reading = member.and(success).and_then(|success| {
            let mut readings = timeline.observed.voters.iter();
            readings.find(|(at_ns, _)| Some(*at_ns) > success.completed_ns)
        });
        touches.push((
            change.invoked_ns,
            next_reading.map_or(FOREVER, |(at_ns, _)| *at_ns),
            member.map_or(Touched::All, Touched::Changing),
        ));
    }
    touches
}

impl<'a> Majorities<'a> {
    pub fn of(input: &CheckInput<'a>) -> Self {
        let timeline = Timeline::of(input);
        let interventions_ns = Measurements::of(input.meta).interventions_ns;
        let steps_ns = timeline.shell_steps_ns.iter().chain(&interventions_ns);
        let mut touches: Vec<_> = steps_ns
            .map(|&(start_ns, end_ns)| (start_ns, end_ns, Touched::All))
            .collect();
        touches.extend(touches_of_faults(&timeline));
        touches.extend(touches_of_failures(input, &timeline));
        touches.extend(touches_of_changes(input, &timeline));
        Self {
            input: *input,
            timeline,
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
        let all = &self.timeline.observed.voters;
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
            .timeline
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
            let (start_ns, leader) = (cut.observed_ns?, self.timeline.leader(cut.asked_ns?)?);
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
            let faults = self.timeline.faults.iter();
            let boots = faults
                .filter(|fault| fault.effects.has(Effect::BootsNode) && fault.healed_ns > start_ns);
            let until_ns = active.filter_map(|fault| fault.heal_asked_ns).min()?;
            let until_ns = boots
                .filter_map(|boot| boot.record.asked_ns)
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
        let all = all
            .each_ref()
            .map(|fault| InjectedFault::of(fault).unwrap());
        let ends = all.each_ref().map(|fault| end_of_effect_ns(fault, &all));
        assert_eq!(ends, [30, 9, 30, 90, 50]);
    }
}
