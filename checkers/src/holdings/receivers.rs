//! Whether an evacuation could have used a member that is online in a later reading.
//!
//! The product gives instances only to members whose last heartbeat is recent, and the leader sends the heartbeats.

use std::collections::BTreeSet;

use harness_core::{
    history::{Operation, Outcome},
    holdings::ObjectKind,
    verdict::CheckInput,
};

use super::events::{Happening, HoldingsEvent};
use crate::{timeline::Timeline, words::end_ns};

/// How long after a fault a member may still seem offline: an election, and several rounds of heartbeats.
const SEEMS_OFFLINE_NS: u64 = 60_000_000_000;

pub(super) struct Receivers<'a> {
    timeline: Timeline<'a>,
    events: &'a [HoldingsEvent<'a>],
}

impl<'a> Receivers<'a> {
    pub fn new(input: &CheckInput<'a>, events: &'a [HoldingsEvent<'a>]) -> Self {
        Self {
            timeline: Timeline::of(input),
            events,
        }
    }

    pub fn was_available(&self, member: &str, evacuation: &Operation, reading: &Operation) -> bool {
        !self.may_have_seemed_offline(member, evacuation)
            && !self.has_returned(member, evacuation.invoked_ns, end_ns(reading))
    }

    /// Whether the member has joined or was restored in this time.
    fn has_returned(&self, member: &str, from_ns: u64, until_ns: u64) -> bool {
        let events = self.events.iter();
        let mut events = events.filter(|it| it.end_ns >= from_ns && it.start_ns <= until_ns);
        events.any(|event| match &event.what {
            Happening::Join(joiner) => joiner == member,
            Happening::Request(request, operation) => {
                let is_about_it = request.kind == ObjectKind::Member && request.object == member;
                is_about_it && operation.outcome != Outcome::Fail
            }
            _ => false,
        })
    }

    /// The heartbeats go on while only one other member is disturbed, unless that is the leader.
    fn may_have_seemed_offline(&self, member: &str, evacuation: &Operation) -> bool {
        let from_ns = evacuation.invoked_ns.saturating_sub(SEEMS_OFFLINE_NS);
        let until_ns = end_ns(evacuation);
        match Vec::from_iter(self.disturbed(from_ns, until_ns))[..] {
            [] => false,
            [only] => only == member || self.may_have_led(only, from_ns, until_ns),
            _ => true,
        }
    }

    /// The nodes that a fault or a procedure acted on in this time.
    fn disturbed(&self, from_ns: u64, until_ns: u64) -> BTreeSet<&'a str> {
        let mut nodes = BTreeSet::new();
        for fault in &self.timeline.faults {
            if fault.intended_ns <= until_ns && from_ns <= fault.healed_ns {
                nodes.extend(fault.nodes());
            }
        }
        for event in self.events {
            if let Happening::Disturbance(node) = &event.what
                && event.end_ns >= from_ns
                && event.start_ns <= until_ns
            {
                nodes.insert(node.as_str());
            }
        }
        nodes
    }

    /// It is true also if the run has not recorded a leader for all of this time.
    fn may_have_led(&self, node: &str, from_ns: u64, until_ns: u64) -> bool {
        let leaders = &self.timeline.observed.leaders;
        let count_until = |at_ns| leaders.partition_point(|(since_ns, _)| *since_ns <= at_ns);
        let during = &leaders[count_until(from_ns).saturating_sub(1)..count_until(until_ns)];
        let may_be_it = |(_, leader): &(u64, Option<String>)| {
            leader.as_deref().is_none_or(|leader| leader == node)
        };
        during.is_empty() || during.iter().any(may_be_it)
    }
}
