//! Generates the load's joins and removes, from a state machine per node.
//!
//! ```text
//!  standing by ──join──▶ ok: a member ──remove──▶ ok: standing by again (wiped before its next join)
//!       ▲                fail: standing by        fail: still a member; by force next time
//!       │                info: in doubt           info: in doubt
//!       └──────────────── ok ◀── remove by force ── in doubt
//! ```
//!
//! Contract:
//! - a member has at most one operation in flight, and the canary has none;
//! - removes never take the certain members below the floor; nodes in doubt or being removed do not count;
//! - a possible member never joins: a node in doubt is removed first, and skipped after [`TRIES`] refusals
//!   (the final phase retries it);
//! - a forced removal that was refused because the member leads is followed by a plain one, without a backoff;
//! - changes are sequential unless `concurrent` is allowed; a batch of joins counts as one change;
//! - the joins of a batch are invoked back to back, once each has a free thread.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use harness_core::{
    event::{Event, EventType},
    generator::{Context, Generator, Next, OpSpec},
    length,
    membership::{ChangeKind, FailBy, JOIN, JoinValue, REMOVE, RemoveValue, refusal::Refusal},
    seed::{Seed, Stream},
};
use rand::{Rng, seq::IndexedRandom};
use rand_chacha::ChaCha8Rng;

use super::{AllowedChange, MembershipParameters, NodeAssignment};

/// Consecutive unsuccessful changes after which the load skips a member.
pub const TRIES: u32 = 3;
/// Backoff after an unsuccessful change of a member, multiplied by the number of consecutive ones.
pub const PAUSE: Duration = Duration::from_secs(5);
/// If `force` is allowed, one in this many removes is forced.
const FORCE_ONE_IN: u32 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ExpectedStatus {
    In,
    Out(OutReason),
    InDoubt,
}

/// Why a node is out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OutReason {
    Never,
    JoinFailed,
    Removed,
}

#[derive(Clone, Debug)]
struct NodeModel {
    status: ExpectedStatus,
    busy: bool,
    /// Consecutive unsuccessful changes.
    tries: u32,
    /// Its last change was refused because it leads.
    leads: bool,
    not_before_ns: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct PlannedChange {
    kind: ChangeKind,
    member: Arc<str>,
    force: bool,
    batch: Option<(u64, usize)>,
}

enum Decision {
    /// Invoke this change, then the remaining joins of its batch.
    Do(PlannedChange, Vec<Arc<str>>),
    /// Wait until this time, or until an operation completes.
    Wait(Option<u64>),
}

pub struct ChangeGenerator {
    parameters: MembershipParameters,
    floor: usize,
    nodes: BTreeMap<Arc<str>, NodeModel>,
    stream: Stream,
    pauses: Stream,
    count: u64,
    batches: u64,
    /// The remaining joins of the current batch; `batch` has its number and size.
    rest: Vec<Arc<str>>,
    batch: (u64, usize),
    next_ns: u64,
    /// Changes in flight, by thread.
    in_flight: BTreeMap<usize, PlannedChange>,
}

impl ChangeGenerator {
    pub fn new(parameters: &MembershipParameters, cast: &NodeAssignment, seed: Seed) -> Self {
        let node = |status| NodeModel {
            status,
            busy: false,
            tries: 0,
            leads: false,
            not_before_ns: 0,
        };
        let members = cast.initial.iter().map(|name| (name, ExpectedStatus::In));
        let others = cast
            .standing_by
            .iter()
            .map(|name| (name, ExpectedStatus::Out(OutReason::Never)));
        Self {
            parameters: parameters.clone(),
            floor: cast.floor,
            nodes: members
                .chain(others)
                .map(|(name, status)| (Arc::clone(name), node(status)))
                .collect(),
            stream: seed.stream("workload/changes"),
            pauses: seed.stream("workload/changes/pauses"),
            count: 0,
            batches: 0,
            rest: Vec::new(),
            batch: (0, 0),
            next_ns: 0,
            in_flight: BTreeMap::new(),
        }
    }

    /// The number of certain members that are not being removed.
    pub fn members(&self) -> usize {
        self.nodes
            .values()
            .filter(|node| node.status == ExpectedStatus::In && !node.busy)
            .count()
    }

    pub(super) fn is_idle(&self) -> bool {
        self.in_flight.is_empty() && !self.has_batch()
    }

    /// Whether joins of a batch have yet to begin.
    pub(super) fn has_batch(&self) -> bool {
        !self.rest.is_empty()
    }

    /// The members; `None` while a node is in doubt.
    pub(super) fn known_members(&self) -> Option<Vec<String>> {
        let mut members = Vec::new();
        for (name, node) in &self.nodes {
            match node.status {
                ExpectedStatus::In => members.push(name.to_string()),
                ExpectedStatus::Out(_) => {}
                ExpectedStatus::InDoubt => return None,
            }
        }
        Some(members)
    }

    /// A recovery has dropped the node, which stands by from now on.
    pub(super) fn set_dropped(&mut self, name: &str) {
        if let Some(node) = self.nodes.get_mut(name) {
            (node.status, node.tries) = (ExpectedStatus::Out(OutReason::Never), 0);
        }
    }

    /// How the next join should fail, and the member that it conflicts with.
    fn failure(&self) -> Option<(FailBy, &str)> {
        let by = self.parameters.fail_by?;
        let (member, _) = self
            .nodes
            .iter()
            .find(|(_, node)| node.status == ExpectedStatus::In)?;
        Some((by, member))
    }

    fn may_join(&self, reason: OutReason) -> bool {
        match reason {
            OutReason::Never => true,
            OutReason::JoinFailed => self.parameters.allows(AllowedChange::RetryFailed),
            OutReason::Removed => self.parameters.allows(AllowedChange::Rejoin),
        }
    }

    /// The idle nodes that satisfy `wanted` and have tries left, and the time at which the next backoff ends.
    fn ready(
        &self,
        now_ns: u64,
        wanted: impl Fn(&NodeModel) -> bool,
    ) -> (Vec<Arc<str>>, Option<u64>) {
        let mut ready = Vec::new();
        let mut later_ns = None;
        for (name, node) in &self.nodes {
            if node.busy || node.tries >= TRIES || !wanted(node) {
                continue;
            }
            if node.not_before_ns <= now_ns {
                ready.push(Arc::clone(name));
            } else {
                let at_ns = node.not_before_ns;
                later_ns = Some(later_ns.map_or(at_ns, |soonest: u64| soonest.min(at_ns)));
            }
        }
        (ready, later_ns)
    }

    fn decide(&self, context: &Context<'_>) -> Decision {
        let now_ns = context.time_ns;
        if let Some((member, rest)) = self.rest.split_first() {
            return Decision::Do(self.join(member, Some(self.batch)), rest.to_vec());
        }
        if !self.in_flight.is_empty() && !self.parameters.allows(AllowedChange::Concurrent) {
            return Decision::Wait(None);
        }
        if now_ns < self.next_ns {
            return Decision::Wait(Some(self.next_ns));
        }
        let joinable = |node: &NodeModel| matches!(node.status, ExpectedStatus::Out(reason) if self.may_join(reason));
        let (mut joiners, join_ns) = self.ready(now_ns, joinable);
        let removable = self.members() > self.floor;
        let (members, remove_ns) = self.ready(now_ns, |node| {
            removable && node.status == ExpectedStatus::In
        });
        let in_doubt = |node: &NodeModel| {
            self.parameters.allows(AllowedChange::RetryFailed)
                && node.status == ExpectedStatus::InDoubt
        };
        let (doubtful, doubt_ns) = self.ready(now_ns, in_doubt);
        let mut rng = self.stream.draw(self.count);
        // A batch waits until it is full, unless nothing else could ever fill it.
        let wanted = self.parameters.parallel_join;
        let busy = self.nodes.values().any(|node| node.busy);
        let full = joiners.len() >= wanted;
        let never_fuller = !busy && members.is_empty() && remove_ns.is_none() && join_ns.is_none();
        let size = joiners.len().min(wanted);
        let free = context.free.intersection(context.threads).len();
        let mut kinds = Vec::new();
        if size > 0 && (full || never_fuller) && free >= size {
            kinds.push(0);
        }
        if !members.is_empty() {
            kinds.push(1);
        }
        if !doubtful.is_empty() {
            kinds.push(2);
        }
        match kinds.choose(&mut rng) {
            Some(0) => {
                let mut chosen = Vec::new();
                for _ in 0..size {
                    chosen.push(joiners.swap_remove(rng.random_range(0..joiners.len())));
                }
                let batch = (size > 1).then_some((self.batches + 1, size));
                let first = chosen.remove(0);
                Decision::Do(self.join(&first, batch), chosen)
            }
            Some(1) => self.decide_remove(members.choose(&mut rng), &mut rng),
            Some(_) => self.decide_remove(doubtful.choose(&mut rng), &mut rng),
            None => {
                let soonest = [join_ns, remove_ns, doubt_ns].into_iter().flatten().min();
                Decision::Wait(soonest)
            }
        }
    }

    fn join(&self, member: &Arc<str>, batch: Option<(u64, usize)>) -> PlannedChange {
        PlannedChange {
            kind: ChangeKind::Join,
            member: Arc::clone(member),
            force: false,
            batch,
        }
    }

    fn decide_remove(&self, member: Option<&Arc<str>>, rng: &mut ChaCha8Rng) -> Decision {
        let Some(member) = member else {
            return Decision::Wait(None);
        };
        let node = &self.nodes[member];
        let refused = node.tries > 0 && self.parameters.allows(AllowedChange::RemoveDead);
        let drawn =
            rng.random_ratio(1, FORCE_ONE_IN) && self.parameters.allows(AllowedChange::Force);
        let remove = PlannedChange {
            kind: ChangeKind::Remove,
            member: Arc::clone(member),
            force: !node.leads && (node.status == ExpectedStatus::InDoubt || refused || drawn),
            batch: None,
        };
        Decision::Do(remove, Vec::new())
    }

    fn pause_ns(&self) -> u64 {
        let uniform: f64 = self.pauses.draw(self.count).random();
        let mean = self.parameters.change_interval.as_secs_f64();
        let pause = Duration::try_from_secs_f64(-(1.0 - uniform).ln() * mean);
        length::ns(pause.unwrap_or(Duration::ZERO))
    }

    fn ended(&mut self, change: &PlannedChange, event: &Event) {
        let (time_ns, event_type) = (event.time_ns, event.event_type);
        let Some(node) = self.nodes.get_mut(&change.member) else {
            return;
        };
        node.busy = false;
        node.leads = Refusal::of(event.error.as_ref()) == Some(Refusal::Leads);
        if event_type == EventType::Ok {
            node.tries = 0;
            node.not_before_ns = 0;
        } else if node.leads && change.force {
            // The cluster works now. After a backoff the next fault would often have begun.
            self.next_ns = time_ns;
        } else {
            node.tries += 1;
            let pause_ns = length::ns(PAUSE).saturating_mul(u64::from(node.tries));
            node.not_before_ns = time_ns.saturating_add(pause_ns);
        }
        let before = node.status;
        node.status = match (change.kind, event_type) {
            (ChangeKind::Join, EventType::Ok) => ExpectedStatus::In,
            // Removing a node in doubt prepares a retry of its join.
            (ChangeKind::Remove, EventType::Ok) if before == ExpectedStatus::InDoubt => {
                ExpectedStatus::Out(OutReason::JoinFailed)
            }
            (ChangeKind::Remove, EventType::Ok) => ExpectedStatus::Out(OutReason::Removed),
            (ChangeKind::Join, EventType::Fail) => ExpectedStatus::Out(OutReason::JoinFailed),
            (ChangeKind::Remove, EventType::Fail) => before,
            (_, EventType::Info | EventType::Invoke) => {
                // A node that newly becomes indeterminate gets a full set of tries.
                if before != ExpectedStatus::InDoubt {
                    node.tries = 0;
                }
                ExpectedStatus::InDoubt
            }
        };
    }
}

fn spec(change: &PlannedChange, failure: Option<(FailBy, &str)>) -> OpSpec {
    let member = change.member.to_string();
    match change.kind {
        ChangeKind::Join => {
            let mut join = JoinValue {
                member,
                batch: change.batch.map(|(number, _)| number),
                together: change.batch.map(|(_, size)| size),
                ..JoinValue::default()
            };
            if let Some((by, other)) = failure {
                join.make_fail(by, other);
            }
            OpSpec::new(JOIN, join)
        }
        ChangeKind::Remove => OpSpec::new(
            REMOVE,
            RemoveValue {
                member,
                force: change.force,
            },
        ),
    }
}

impl Generator for ChangeGenerator {
    fn peek(&self, context: &Context<'_>) -> Next {
        if context.free_thread().is_none() {
            return Next::Pending { until_ns: None };
        }
        match self.decide(context) {
            Decision::Do(change, _) => spec(&change, self.failure()).now(context),
            Decision::Wait(until_ns) => Next::Pending { until_ns },
        }
    }

    fn commit(&mut self, context: &Context<'_>, op: &harness_core::generator::Op) {
        let Decision::Do(change, rest) = self.decide(context) else {
            return;
        };
        if let Some(node) = self.nodes.get_mut(&change.member) {
            node.busy = true;
        }
        if let Some((number, size)) = change.batch {
            self.batches = number;
            self.batch = (number, size);
            // Reserve the rest of the batch.
            for member in &rest {
                if let Some(node) = self.nodes.get_mut(member) {
                    node.busy = true;
                }
            }
        }
        if change.kind == ChangeKind::Join {
            // Only the first join fails.
            self.parameters.fail_by = None;
        }
        self.rest = rest;
        self.in_flight.insert(op.thread, change);
        self.next_ns = context.time_ns.saturating_add(self.pause_ns());
        self.count += 1;
    }

    fn update(&mut self, _context: &Context<'_>, thread: usize, event: &Event) {
        if event.event_type == EventType::Invoke {
            return;
        }
        if let Some(change) = self.in_flight.remove(&thread) {
            self.ended(&change, event);
        }
    }
}

#[cfg(test)]
mod tests {
    use harness_core::event::Process;

    use super::*;
    use crate::client::op_error;

    #[test]
    fn a_leader_in_doubt_is_removed_without_force() {
        let nodes = ["n1", "n2", "n3", "n4", "n5"].map(Arc::from);
        let parameters = MembershipParameters::default();
        let assignment = parameters.assign_nodes(&nodes).unwrap();
        let mut generator = ChangeGenerator::new(&parameters, &assignment, Seed(1));
        for (event_type, kind, is_forced) in [
            (EventType::Info, "leadership-lost", false),
            (EventType::Fail, Refusal::Leads.as_str(), true),
            (EventType::Fail, "busy", false),
            (EventType::Ok, "", true),
        ] {
            let mut rng = generator.stream.draw(0);
            let Decision::Do(remove, _) = generator.decide_remove(Some(&nodes[1]), &mut rng) else {
                panic!("no removal");
            };
            assert_eq!(remove.force, is_forced, "{kind}");
            let end = Event {
                index: 0,
                time_ns: 0,
                process: Process::Client(0),
                node: None,
                event_type,
                f: REMOVE.into(),
                value: serde_json::Value::Null,
                error: Some(op_error(kind, String::new())),
            };
            let tries = generator.nodes[&nodes[1]].tries;
            generator.ended(&remove, &end);
            assert_eq!(generator.nodes[&nodes[1]].tries > tries, kind == "busy");
        }
    }
}
