//! A witness within its run: its member, its times, and what the run recorded around it.

use std::{collections::BTreeMap, ops::RangeInclusive};

use harness_core::{
    facts::WitnessFacts,
    history::{Operation, Outcome},
    membership::{member_of, roster::host},
    meta::NodeMeta,
    text::stamp_in,
    verdict::Witness,
};
use harness_report::number::NS_PER_S;
use harness_run::load::{LoadedLog, LoadedRun};
use regex::bytes::Regex;
use serde_json::Value;

/// Nanoseconds since the start of the run.
pub(super) type Span = RangeInclusive<u64>;

const WHOLE_RUN: Span = 0..=u64::MAX;
/// Views are sampled, so the last one that names the leader can be this much older than an operation.
const VIEW_AGE_NS: u64 = 3 * NS_PER_S;

/// An operation without a completion may take effect at any later time.
pub(super) fn end_ns(operation: &Operation) -> u64 {
    operation.completed_ns.unwrap_or(u64::MAX)
}

/// The time from `start_ns` to `end_ns`, with a margin on both sides.
pub(super) fn widened(start_ns: u64, end_ns: u64, margin_ns: u64) -> Span {
    start_ns.saturating_sub(margin_ns)..=end_ns.saturating_add(margin_ns)
}

#[derive(Clone, Copy)]
pub(super) struct WitnessedSymptom<'a> {
    pub run: &'a LoadedRun,
    pub witness: &'a Witness,
    pub facts: &'a WitnessFacts,
    /// The checker that has the witness, and its figures.
    pub checker: &'a str,
    pub figures: &'a BTreeMap<String, Value>,
}

impl<'a> WitnessedSymptom<'a> {
    /// The member that the facts name, or else the witness's only node.
    pub fn member(self) -> Option<&'a str> {
        match (&self.facts.member, self.witness.nodes.as_slice()) {
            (Some(member), _) | (None, [member]) => Some(member),
            (None, _) => None,
        }
    }

    pub fn node(self, name: &str) -> Option<&'a NodeMeta> {
        self.run.meta.nodes.iter().find(|node| node.name == name)
    }

    /// The operations of the witness.
    pub fn operations(self) -> impl Iterator<Item = &'a Operation> {
        let all = self.run.history.operations.iter();
        all.filter(move |operation| self.involves(operation))
    }

    pub fn involves(self, operation: &Operation) -> bool {
        self.witness.operations.contains(&operation.index)
    }

    pub fn blames(self, operation: &Operation) -> bool {
        self.witness.culprits.contains(&operation.index)
    }

    /// The time of the witness, with a margin. A witness without times may have happened anywhere in the run.
    pub fn span(self, margin_ns: u64) -> Span {
        if !self.witness.has_times() {
            return WHOLE_RUN;
        }
        widened(self.witness.start_ns, self.witness.end_ns, margin_ns)
    }

    /// Whether the operation was invoked before the witness began, as far as that is known.
    pub fn comes_after(self, operation: &Operation) -> bool {
        !self.witness.has_times() || operation.invoked_ns <= self.witness.start_ns
    }

    /// When the witness or the first of its operations began.
    pub fn earliest_ns(self) -> u64 {
        let invoked = self.operations().map(|operation| operation.invoked_ns);
        invoked.fold(self.witness.start_ns, u64::min)
    }

    /// The time in which the failure came about: from `before_ns` ahead of its last culprit to the end of the culprits.
    /// A witness without culprits has its own start in their place.
    pub fn onset(self, before_ns: u64) -> Span {
        if !self.witness.has_times() {
            return WHOLE_RUN;
        }
        let (mut last_invoked_ns, mut last_end_ns) = (self.witness.start_ns, self.witness.start_ns);
        for culprit in self.operations().filter(|operation| self.blames(operation)) {
            last_invoked_ns = last_invoked_ns.max(culprit.invoked_ns);
            last_end_ns = last_end_ns.max(end_ns(culprit));
        }
        last_invoked_ns.saturating_sub(before_ns)..=last_end_ns
    }

    /// The longest time within `span` in which no operation named `f` ended ok.
    pub fn longest_stall_ns(self, f: &str, span: &Span) -> u64 {
        let all = self.run.history.operations.iter();
        let ok = all.filter(|operation| *operation.f == *f && operation.outcome == Outcome::Ok);
        let mut times = Vec::from_iter(ok.map(end_ns).filter(|ns| span.contains(ns)));
        times.extend([span.start(), span.end()]);
        times.sort_unstable();
        let gaps = times.windows(2).map(|pair| pair[1] - pair[0]);
        gaps.max().unwrap_or(0)
    }

    /// Whether the member that the operation is about led raft during the operation, or just before it.
    pub fn is_about_leader(self, operation: &Operation) -> bool {
        let node = member_of(operation).and_then(|name| self.node(name));
        let address = node.map(|node| host(&node.address));
        let during = operation.invoked_ns.saturating_sub(VIEW_AGE_NS)..=end_ns(operation);
        let views = self.run.views.iter();
        let views = views.filter(|view| during.contains(&view.end_ns));
        // A leader that removes itself may be named only by views that no longer list it. So its id may come from
        // another view than the one that names the leader.
        let listed = views.clone().filter_map(|view| view.members()).flatten();
        let own = listed.filter(|member| member.address.as_deref().map(host) == address);
        let own_ids = Vec::from_iter(own.filter_map(|member| member.raft_id));
        let mut leaders = views.filter_map(|view| view.raft?.leader);
        leaders.any(|id| own_ids.contains(&id))
    }

    /// Whether the log has a matching line that may have been written within `span`.
    pub fn has_line(self, log: &LoadedLog, regex: &Regex, span: &Span) -> bool {
        let offset_ns = self.node(&log.node).and_then(|node| node.clock_offset_ns);
        let started_wall_ns = self.run.meta.started_wall_ns;
        let start_on_node_ns = started_wall_ns.saturating_add_signed(offset_ns.unwrap_or(0));
        let mut last_stamp_ns = 0;
        // A line without a time stamp was written between the stamps around it, so the next stamp decides.
        let mut awaits_stamp = false;
        for line in log.bytes.split(|byte| *byte == b'\n') {
            let stamp_ns = stamp_in(line).map(|ns| ns.saturating_sub(start_on_node_ns));
            last_stamp_ns = stamp_ns.unwrap_or(last_stamp_ns);
            let is_match = awaits_stamp || (last_stamp_ns <= *span.end() && regex.is_match(line));
            if is_match && last_stamp_ns >= *span.start() {
                return true;
            }
            awaits_stamp = is_match && stamp_ns.is_none();
        }
        // No stamp follows, so the line may have been written at any later time.
        awaits_stamp
    }
}
