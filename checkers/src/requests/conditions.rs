//! Decides when the cluster could certainly serve a request, and which members it had.
//!
//! Everything that may keep a cluster from serving is a *disruption*, with a start and an end:
//!
//! | cause | the disruption lasts |
//! | --- | --- |
//! | a daemon is killed or stopped | until the cluster has recovered; the member then counts as down |
//! | a daemon is started, the leader or a role is changed, a procedure has ended | until the cluster has recovered |
//! | a fault of the network, a pause, a slow disk | beyond its heal for as long as it was in force, and then for the time to recover |
//! | any other fault, a `shell` step, a node that was out of reach | for the rest of the run |
//! | a join or removal | while it runs |
//! | a request about holdings whose outcome is unknown | for the rest of the run |
//! | a change of unknown outcome | until a later change of that member has succeeded, and the time to recover |
//!
//! A cluster has recovered after the system's time to recover, or once a step has seen every running member serve.

use harness_core::{
    fault::FaultRecord,
    history::Outcome,
    holdings::Request,
    internal::{Effect, Effects},
    meta::{
        Meta,
        record::{Measurements, MembershipSettings, requests::RequestRules},
    },
    operation::{ClusterChange, OperationKinds},
    verdict::CheckInput,
};

use super::{
    request::{Action, ChangeRequest},
    voters::VoterReadings,
};
use crate::{
    service::MS,
    timeline::{FOREVER, InjectedFault, Timeline, back_off_ns},
};

/// Faults with these effects delay or drop work, but damage nothing.
const DELAYING_EFFECTS: [Effect; 7] = [
    Effect::CutsLinks,
    Effect::DegradesLinks,
    Effect::FreezesProcess,
    Effect::HaltsMachine,
    Effect::LimitsProcessor,
    Effect::SlowsDisk,
    Effect::HoldsWrites,
];
/// How long before the record of its exit a daemon may have stopped answering, as while it writes a core dump.
const DYING_NS: u64 = 2_000 * MS;

/// Why a request was not judged. If several disruptions overlap a change or a data request, the first variant that
/// applies is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SkipReason {
    NotValid,
    ExpectedToFail,
    PossibleDamage,
    IndeterminateChange,
    UnexpectedExit,
    Fault,
    OtherChange,
    MixedReleases,
    MemberDown,
    Election,
    ShortDeadline,
    NotPrepared,
}

impl SkipReason {
    /// Completes "it was not judged, because".
    pub fn describe(self) -> &'static str {
        match self {
            Self::NotValid => "the request was not one that must succeed",
            Self::ExpectedToFail => "the scenario expects the failure",
            Self::PossibleDamage => "a fault or a shell step may have done lasting harm",
            Self::IndeterminateChange => "an earlier change had an unknown outcome",
            Self::UnexpectedExit => "a daemon had exited by itself",
            Self::Fault => "a fault was in force or had just been healed",
            Self::OtherChange => "another change was under way or had just ended",
            Self::MixedReleases => "the members ran different releases",
            Self::MemberDown => "a member that the request may need was down",
            Self::Election => "the leader changed",
            Self::ShortDeadline => "the deadline came before the bound",
            Self::NotPrepared => "the node could not be made ready for the request",
        }
    }
}

struct Disruption {
    from_ns: u64,
    until_ns: u64,
    reason: SkipReason,
    /// The position of the change that caused the disruption. A change does not disrupt itself.
    cause: Option<usize>,
}

impl Disruption {
    /// A disruption that no change has caused.
    fn new(from_ns: u64, until_ns: u64, reason: SkipReason) -> Self {
        Self {
            from_ns,
            until_ns,
            reason,
            cause: None,
        }
    }
}

/// A time in which a node had no daemon.
struct DownTime<'a> {
    node: &'a str,
    from_ns: u64,
    until_ns: u64,
}

pub(crate) struct Conditions<'a> {
    meta: &'a Meta,
    changes: &'a [ChangeRequest<'a>],
    recovery_ns: u64,
    initial_members: Vec<&'a str>,
    /// The start and end of each step that saw every running member serve.
    settled_ns: Vec<(u64, u64)>,
    /// The start and end of each step that the scenario expects to fail.
    expected_failures_ns: Vec<(u64, u64)>,
    disruptions: Vec<Disruption>,
    down_times: Vec<DownTime<'a>>,
    timeline: Timeline<'a>,
    voters: VoterReadings,
}

/// Whether the fault leaves a member down until its heal, and does nothing else.
pub(super) fn ends_daemon(fault: &FaultRecord) -> bool {
    Effects::of(&fault.kind).has_only(&[Effect::KillsProcess, Effect::StopsProcess])
}

/// Whether the heal of this fault starts a daemon on files that are as the daemon left them.
pub(super) fn restarts_daemon(fault: &FaultRecord) -> bool {
    fault.took_effect() && Effects::of(&fault.kind).only_ends_process()
}

impl<'a> Conditions<'a> {
    pub fn new(
        input: &CheckInput<'a>,
        rules: &RequestRules,
        changes: &'a [ChangeRequest<'a>],
    ) -> Self {
        let (meta, timeline) = (input.meta, Timeline::of(input));
        let measured = Measurements::of(meta);
        let all_nodes = || meta.nodes.iter().map(|node| &*node.name).collect();
        let mut conditions = Self {
            meta,
            changes,
            recovery_ns: rules.recovery_ms.saturating_mul(MS),
            initial_members: MembershipSettings::initial_members_in(meta).unwrap_or_else(all_nodes),
            settled_ns: measured.step_facts.settled_ns,
            expected_failures_ns: measured.step_facts.expected_failures_ns,
            disruptions: Vec::new(),
            down_times: Vec::new(),
            voters: VoterReadings::of(input, &timeline.observed),
            timeline,
        };
        for (start_ns, _) in conditions.timeline.shell_steps_ns.clone() {
            conditions.add(start_ns, FOREVER, SkipReason::PossibleDamage);
        }
        for fault in conditions.timeline.faults.clone() {
            conditions.add_fault(fault);
        }
        let failures = conditions.failures_of_nodes();
        conditions.disruptions.extend(failures);
        conditions.add_interrupted_requests(input);
        for position in 0..changes.len() {
            conditions.add_change(position);
        }
        conditions
    }

    fn add(&mut self, from_ns: u64, until_ns: u64, reason: SkipReason) {
        self.disruptions
            .push(Disruption::new(from_ns, until_ns, reason));
    }

    /// When the cluster has certainly recovered from what happened at this time.
    fn recovered_ns(&self, event_ns: u64) -> u64 {
        let later = self.settled_ns.iter();
        let later = later.filter(|(start_ns, _)| *start_ns >= event_ns);
        let ends = later.map(|(_, end_ns)| *end_ns);
        ends.fold(event_ns.saturating_add(self.recovery_ns), u64::min)
    }

    fn add_fault(&mut self, fault: InjectedFault<'a>) {
        let (record, effects) = (fault.record, fault.effects);
        let (start_ns, healed_ns) = (fault.intended_ns, fault.healed_ns);
        // If only one of a node's processes has ended, its member is neither up nor down.
        let is_whole_node = record.took_effect() && record.facts().process.is_none();
        if ends_daemon(record) && is_whole_node {
            let ended_ns = record.observed_ns.unwrap_or(FOREVER);
            let started_ns = record.heal_asked_ns.unwrap_or(healed_ns);
            self.add(start_ns, self.recovered_ns(ended_ns), SkipReason::Fault);
            self.add(started_ns, self.recovered_ns(healed_ns), SkipReason::Fault);
            self.down_times.extend(fault.nodes().map(|node| DownTime {
                node,
                from_ns: start_ns,
                until_ns: healed_ns,
            }));
        } else if effects.only_ends_process() || effects.has_only(&[Effect::MovesLeader]) {
            self.add(start_ns, self.recovered_ns(healed_ns), SkipReason::Fault);
        } else if effects.has_only(&DELAYING_EFFECTS) {
            let silent_ns = back_off_ns(healed_ns.saturating_sub(start_ns));
            let after_ns = silent_ns.saturating_add(self.recovery_ns);
            let until_ns = healed_ns.saturating_add(after_ns);
            self.add(start_ns, until_ns, SkipReason::Fault);
        } else {
            self.add(start_ns, FOREVER, SkipReason::PossibleDamage);
        }
    }

    /// The disruptions by unreachable nodes and unexpected exits. The checkers `completeness` and `crashes` report
    /// those failures.
    fn failures_of_nodes(&self) -> Vec<Disruption> {
        let mut disruptions = Vec::new();
        for (_, outage) in &self.timeline.outages {
            disruptions.push(Disruption::new(
                outage.from_ns,
                FOREVER,
                SkipReason::PossibleDamage,
            ));
        }
        for exit in &self.timeline.exits {
            let mut restarts = self.timeline.observed.restarts.iter();
            let restart =
                restarts.find(|(at_ns, name)| *at_ns >= exit.at_ns && *name == exit.node.name);
            let until_ns = restart.map_or(FOREVER, |(at_ns, _)| self.recovered_ns(*at_ns));
            let from_ns = exit.at_ns.saturating_sub(DYING_NS);
            disruptions.push(Disruption::new(
                from_ns,
                until_ns,
                SkipReason::UnexpectedExit,
            ));
        }
        disruptions
    }

    /// A request about holdings whose outcome is unknown may leave remnants that block later requests. The checker
    /// `holdings` judges those remnants.
    fn add_interrupted_requests(&mut self, input: &CheckInput<'_>) {
        let kinds = OperationKinds::of(input.meta);
        let mut operations = input.history.operations.iter();
        let first = operations.find(|operation| {
            operation.outcome == Outcome::Info && Request::of(operation, &kinds).is_some()
        });
        if let Some(ended_ns) = first.and_then(|first| first.completed_ns) {
            self.add(
                ended_ns.saturating_add(1),
                FOREVER,
                SkipReason::IndeterminateChange,
            );
        }
    }

    fn add_change(&mut self, position: usize) {
        let changes = self.changes;
        let change = &changes[position];
        let until_ns = match change.action {
            Action::Join | Action::Remove => change.end_ns,
            _ => self.recovered_ns(change.end_ns),
        };
        let mut disruptions = vec![(until_ns, SkipReason::OtherChange)];
        if is_indeterminate(change) {
            disruptions.push((
                self.indeterminate_until_ns(position),
                SkipReason::IndeterminateChange,
            ));
        }
        if change.changes(ClusterChange::Release) {
            disruptions.push((self.end_of_upgrade_ns(position), SkipReason::MixedReleases));
        }
        for (until_ns, reason) in disruptions {
            self.disruptions.push(Disruption {
                from_ns: change.start_ns,
                until_ns,
                reason,
                cause: Some(position),
            });
        }
        if change.changes(ClusterChange::Wipe) && !change.changes(ClusterChange::Rejoin) {
            for node in std::iter::once(&change.member).chain(change.others()) {
                let mut later = changes[position..].iter();
                let removal = later.find(|later| later.is_ok() && later.removes(node));
                self.down_times.push(DownTime {
                    node,
                    from_ns: change.end_ns,
                    until_ns: removal.map_or(FOREVER, |removal| removal.end_ns),
                });
            }
        }
    }

    /// When the effect of an indeterminate change is known again. Only a later successful join or removal of the same
    /// member shows that, so every other kind of change stays indeterminate for the rest of the run.
    fn indeterminate_until_ns(&self, position: usize) -> u64 {
        let is_join_or_remove = |change: &ChangeRequest<'_>| {
            matches!(
                change.action,
                Action::Join | Action::HinderedJoin | Action::Remove
            )
        };
        let indeterminate = &self.changes[position];
        if !is_join_or_remove(indeterminate) {
            return FOREVER;
        }
        let repair = self.changes[position + 1..].iter().find(|later| {
            later.member == indeterminate.member
                && is_join_or_remove(later)
                && !is_indeterminate(later)
                && later.is_ok()
        });
        repair.map_or(FOREVER, |repair| self.recovered_ns(repair.end_ns))
    }

    /// When every node has got the release of this upgrade.
    fn end_of_upgrade_ns(&self, position: usize) -> u64 {
        let release = |change: &ChangeRequest<'_>| Some(change.operation?.input["to"].clone());
        let wanted = release(&self.changes[position]);
        let upgraded_ns = |node: &String| {
            let upgrade = self.changes.iter().find(|change| {
                change.is_ok()
                    && change.changes(ClusterChange::Release)
                    && release(change) == wanted
                    && (change.member == *node || change.others().contains(node))
            });
            upgrade.map_or(FOREVER, |upgrade| upgrade.end_ns)
        };
        let each = self.meta.nodes.iter().map(|node| upgraded_ns(&node.name));
        each.max().unwrap_or(FOREVER)
    }

    /// The reason of each disruption in this time. `own` is the position of the change that is judged.
    pub fn skip_reasons(
        &self,
        from_ns: u64,
        until_ns: u64,
        own: Option<usize>,
    ) -> impl Iterator<Item = SkipReason> {
        let during = self.disruptions.iter().filter(move |disruption| {
            let is_own = own.is_some() && disruption.cause == own;
            disruption.from_ns <= until_ns && from_ns < disruption.until_ns && !is_own
        });
        during.map(|disruption| disruption.reason)
    }

    /// Returns a reason if the logs may be damaged, so that a missing line proves nothing. Faults at any time count,
    /// because a later fault such as a power cut can remove earlier lines.
    pub fn damage_to_logs(&self) -> Option<SkipReason> {
        let mut at_any_time = self.skip_reasons(0, FOREVER, None);
        at_any_time.find(|reason| *reason == SkipReason::PossibleDamage)
    }

    /// When the last disruption before this time ended. Returns `None` if a disruption is in force.
    pub fn undisrupted_since_ns(&self, at_ns: u64) -> Option<u64> {
        let begun = self
            .disruptions
            .iter()
            .filter(|disruption| disruption.from_ns <= at_ns);
        let last_end_ns = begun
            .map(|disruption| disruption.until_ns)
            .max()
            .unwrap_or(0);
        (last_end_ns <= at_ns).then_some(last_end_ns)
    }

    /// Whether a step that must not succeed ran at this time.
    pub fn expects_failure(&self, at_ns: u64) -> bool {
        let mut steps = self.expected_failures_ns.iter();
        steps.any(|(start_ns, end_ns)| (*start_ns..=*end_ns).contains(&at_ns))
    }

    /// The members according to the changes that had succeeded by this time.
    pub fn members(&self, at_ns: u64) -> Vec<&'a str> {
        let mut members = self.initial_members.clone();
        for change in self.changes {
            if !change.is_ok() || change.end_ns > at_ns {
                continue;
            }
            members.retain(|member| !change.removes(member));
            let is_join = matches!(change.action, Action::Join | Action::HinderedJoin);
            if is_join && !members.contains(&&*change.member) {
                members.push(&change.member);
            }
        }
        members
    }

    /// The nodes that had no daemon at this time, members or not.
    pub fn down_nodes(&self, at_ns: u64) -> Vec<&'a str> {
        let times = self.down_times.iter();
        let during = times.filter(|time| (time.from_ns..time.until_ns).contains(&at_ns));
        let mut nodes: Vec<_> = during.map(|time| time.node).collect();
        nodes.sort_unstable();
        nodes.dedup();
        nodes
    }

    pub fn down_members(&self, at_ns: u64) -> Vec<&'a str> {
        let mut down = self.down_nodes(at_ns);
        if !down.is_empty() {
            let members = self.members(at_ns);
            down.retain(|node| members.contains(node));
        }
        down
    }

    /// Whether the voters had a majority without `down`, also once `leaving` has lost its vote. Only readings after
    /// the last change count. Without such a reading the result is `false`.
    pub fn has_majority(&self, at_ns: u64, down: &str, leaving: Option<&str>) -> bool {
        let ends = self.changes.iter().map(|change| change.end_ns);
        let changed_ns = ends.filter(|end_ns| *end_ns <= at_ns).max().unwrap_or(0);
        let readings = self.voters.latest(changed_ns, at_ns, down);
        let is_enough = |voters: &[String], without: Option<&str>| {
            let voters = voters
                .iter()
                .filter(|voter| Some(voter.as_str()) != without);
            let running = voters.clone().filter(|voter| *voter != down);
            running.count() * 2 > voters.count()
        };
        let holds = |voters: &&[String]| is_enough(voters, None) && is_enough(voters, leaving);
        !readings.is_empty() && readings.iter().all(holds)
    }

    /// The nodes that were seen to lose leadership in this time.
    pub fn deposed_leaders(&self, from_ns: u64, until_ns: u64) -> impl Iterator<Item = &str> {
        self.timeline
            .observed
            .leaders
            .windows(2)
            .filter_map(move |pair| {
                let [(_, leader), (lost_ns, _)] = pair else {
                    return None;
                };
                leader
                    .as_deref()
                    .filter(|_| (from_ns..=until_ns).contains(lost_ns))
            })
    }

    pub fn leader(&self, at_ns: u64) -> Option<&str> {
        self.timeline.leader(at_ns)
    }
}

/// Whether the change's effect on the members is unknown: it may have been applied in part, or its node has joined
/// under another name.
fn is_indeterminate(change: &ChangeRequest<'_>) -> bool {
    let has_taken_other_name = change
        .operation
        .is_some_and(|operation| operation.input["under"].is_string());
    match (&change.action, change.outcome) {
        (_, Outcome::Ok) => has_taken_other_name,
        (Action::HinderedJoin | Action::Procedure { .. }, _) | (_, Outcome::Info) => true,
        (_, Outcome::Fail) => false,
    }
}
