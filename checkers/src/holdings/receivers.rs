//! Decides whether a member could have been a *receiver*: a member to which an evacuation moves instances.
//!
//! That a member is online in a later audit does not prove this. The product moves instances only to members whose
//! last heartbeat is recent, and the leader sends the heartbeats.

use std::collections::BTreeSet;

use harness_core::{
    history::{Operation, Outcome},
    holdings::ObjectKind,
    verdict::CheckInput,
};

use super::events::{EventKind, HoldingsEvent};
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

    /// Whether the evacuation could certainly have used this member, which `audit` shows as online.
    pub fn was_available(&self, member: &str, evacuation: &Operation, audit: &Operation) -> bool {
        !self.may_have_seemed_offline(member, evacuation)
            && !self.has_returned(member, evacuation.invoked_ns, end_ns(audit))
    }

    /// Whether the member has joined or was restored in this time.
    fn has_returned(&self, member: &str, from_ns: u64, until_ns: u64) -> bool {
        let events = self.events.iter();
        let mut events =
            events.filter(|event| event.end_ns >= from_ns && event.start_ns <= until_ns);
        events.any(|event| match &event.kind {
            EventKind::Join(joiner) => joiner == member,
            EventKind::Request(request, operation) => {
                let is_about_member =
                    request.kind == ObjectKind::Member && request.object == member;
                is_about_member && operation.outcome != Outcome::Fail
            }
            _ => false,
        })
    }

    /// Whether the member may have missed heartbeats before or during the evacuation. Heartbeats continue if just one
    /// other member is disturbed, unless that member is the leader.
    fn may_have_seemed_offline(&self, member: &str, evacuation: &Operation) -> bool {
        let from_ns = evacuation.invoked_ns.saturating_sub(SEEMS_OFFLINE_NS);
        let until_ns = end_ns(evacuation);
        let disturbed: Vec<_> = self
            .disturbed_nodes(from_ns, until_ns)
            .into_iter()
            .collect();
        match disturbed[..] {
            [] => false,
            [only] => only == member || self.may_have_led(only, from_ns, until_ns),
            _ => true,
        }
    }

    /// The nodes that a fault or a procedure acted on in this time.
    fn disturbed_nodes(&self, from_ns: u64, until_ns: u64) -> BTreeSet<&'a str> {
        let mut nodes = BTreeSet::new();
        for fault in &self.timeline.faults {
            if fault.intended_ns <= until_ns && from_ns <= fault.healed_ns {
                nodes.extend(fault.nodes());
            }
        }
        for event in self.events {
            if let EventKind::Disturbance(node) = &event.kind
                && event.end_ns >= from_ns
                && event.start_ns <= until_ns
            {
                nodes.insert(node.as_str());
            }
        }
        nodes
    }

    /// Whether the node may have been the leader in this time. Any node may have been, while no leader was recorded.
    fn may_have_led(&self, node: &str, from_ns: u64, until_ns: u64) -> bool {
        let leaders = &self.timeline.observed.leaders;
        let count_until = |at_ns| leaders.partition_point(|(since_ns, _)| *since_ns <= at_ns);
        let during = &leaders[count_until(from_ns).saturating_sub(1)..count_until(until_ns)];
        let may_be_node = |(_, leader): &(u64, Option<String>)| {
            leader.as_deref().is_none_or(|leader| leader == node)
        };
        during.is_empty() || during.iter().any(may_be_node)
    }
}
