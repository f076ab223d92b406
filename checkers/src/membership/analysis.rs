//! The input that all invariants share, computed once: roster, joins and removes, readings, quiet windows.
//!
//! A **copy** is one source (with its label) on one node. A **reading** is one view of a copy, with its
//! members matched to the roster.

use std::{
    cell::OnceCell,
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

use harness_core::{
    facts::UnknownCause,
    fault::FaultRecord,
    history::Operation,
    membership::{
        observations::Observations,
        procedure::ProcedureAttempt,
        roles::{self, RaftRoles},
        roster::{Id, Roster},
        standing::{Change, Changes, MemberStatus, StatusWithCause},
        stripes::{Stripes, stripes},
    },
    operation::ClusterChange,
    order::OrderBy,
    verdict::CheckInput,
    view::{Member, Source, UnreadKind, View},
};

use super::{
    disturbance::{self, Disturbance, QuietWindow},
    rules::MembershipRules,
    shell::{self, ShellChange},
};
use crate::{
    processor::ProcessorWaits,
    timeline::{InjectedFault, Timeline},
    words::TimeFormatter,
};

/// One node's copy of a source.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct CopyKey {
    pub source: Source,
    pub label: Option<Arc<str>>,
    /// `None` if the node is not in the lab.
    pub node: Option<Id>,
}

/// A view with its members matched.
#[derive(Debug)]
pub(super) struct MatchedView<'a> {
    pub view: &'a View,
    /// Index of the copy that was read.
    pub copy: usize,
    /// The listed members, sorted; `None` if the read failed.
    pub members: Option<Vec<(Id, &'a Member)>>,
}

impl<'a> MatchedView<'a> {
    /// Entries of one member: more than one if the source lists it twice.
    pub fn entries(&self, id: Id) -> impl Iterator<Item = &'a Member> {
        self.members
            .iter()
            .flatten()
            .filter(move |(other, _)| *other == id)
            .map(|(_, member)| *member)
    }

    pub fn lists(&self, id: Id) -> bool {
        self.entries(id).next().is_some()
    }

    /// The listed members, without duplicates.
    pub fn ids(&self) -> Vec<Id> {
        let mut ids: Vec<Id> = self.members.iter().flatten().map(|(id, _)| *id).collect();
        ids.dedup();
        ids
    }

    pub fn stopped(&self) -> bool {
        matches!(
            self.view.reading,
            harness_core::view::Reading::Unread {
                kind: UnreadKind::Stopped,
                ..
            }
        )
    }
}

/// The contents of all copies on live members in a quiet window.
#[derive(Debug)]
pub(super) struct SettledState<'a> {
    pub window: QuietWindow,
    /// Indices of readings, one per copy.
    pub readings: Vec<usize>,
    /// Start of the interval in which all these readings held.
    pub since_ns: u64,
    /// End of that interval.
    pub until_ns: u64,
    pub live: Vec<Id>,
    /// By id.
    pub statuses: Vec<StatusWithCause<'a>>,
}

/// The input of every invariant. `quiet::analyse` makes it.
pub(super) struct MembershipAnalysis<'a> {
    pub input: CheckInput<'a>,
    pub rules: MembershipRules,
    pub roster: Roster,
    pub changes: Changes<'a>,
    pub copies: Vec<CopyKey>,
    /// Sorted by start time.
    pub readings: Vec<MatchedView<'a>>,
    /// Indices of readings per copy, by start time. Older configurations from raft's log are excluded.
    pub by_copy: Vec<Vec<usize>>,
    /// The same indices, grouped by sample.
    pub by_sample: Vec<Vec<usize>>,
    pub disturbances: Vec<Disturbance>,
    /// Start and end of each `shell` step.
    pub shell_steps: Vec<(u64, u64)>,
    pub shell_changes: Vec<ShellChange>,
    pub procedures: Vec<ProcedureAttempt<'a>>,
    pub windows: Vec<QuietWindow>,
    /// Quiet windows that could be judged, in order.
    pub settled: Vec<SettledState<'a>>,
    /// Why the end of the run could not be judged at quiescence, if so.
    pub unsettled: Option<String>,
    pub unsettled_cause: UnknownCause,
    /// End of the last recorded view or operation.
    pub horizon_ns: u64,
    pub waits: ProcessorWaits,
    stripes: OnceCell<BTreeMap<Id, Stripes>>,
}

impl<'a> MembershipAnalysis<'a> {
    /// Indexes the views and finds the disturbances; `windows` and `settled` are left empty.
    pub fn new(input: &CheckInput<'a>) -> Self {
        let rules = MembershipRules::new(input.meta, input.views);
        let operations = &input.history.operations;
        let first_members = rules.initial_members.as_deref();
        let mut roster = Roster::of_run(
            input.meta,
            first_members.unwrap_or_default(),
            operations,
            input.views,
        );
        let (copies, readings) = match_views(input.views, &mut roster);
        let mut by_place = vec![Vec::new(); copies.len()];
        let mut samples: HashMap<u64, usize> = HashMap::new();
        let mut by_sample: Vec<Vec<usize>> = Vec::new();
        let current = |(_, reading): &(usize, &MatchedView<'_>)| !reading.view.is_history();
        for (number, reading) in readings.iter().enumerate().filter(current) {
            by_place[reading.copy].push(number);
            let sample = *samples.entry(reading.view.sample).or_insert_with(|| {
                by_sample.push(Vec::new());
                by_sample.len() - 1
            });
            by_sample[sample].push(number);
        }
        let changes = Changes::new(operations, first_members, &roster, input.views);
        let horizon_ns = readings
            .iter()
            .map(|reading| reading.view.end_ns)
            .chain(
                operations
                    .iter()
                    .filter_map(|operation| operation.completed_ns),
            )
            .max()
            .unwrap_or(0);
        let timeline = Timeline::of(input);
        let disturbances = disturbance::disturbances(input, &changes.all, &timeline);
        let mut analysis = Self {
            input: *input,
            rules,
            roster,
            changes,
            copies,
            readings,
            by_copy: by_place,
            by_sample,
            disturbances,
            shell_steps: timeline.shell_steps_ns,
            shell_changes: Vec::new(),
            procedures: ProcedureAttempt::all(operations, input.meta),
            windows: Vec::new(),
            settled: Vec::new(),
            unsettled: None,
            unsettled_cause: UnknownCause::Other,
            horizon_ns,
            waits: ProcessorWaits::of(input),
            stripes: OnceCell::new(),
        };
        analysis.shell_changes = shell::changes(&analysis);
        analysis
    }

    pub fn name(&self, id: Id) -> &str {
        self.roster.name(id)
    }

    /// `database of n1`.
    pub fn copy_name(&self, copy: usize) -> String {
        let Some(copy) = self.copies.get(copy) else {
            return String::new();
        };
        let label = copy
            .label
            .as_ref()
            .map_or_else(String::new, |label| format!(" ({label})"));
        let node = copy.node.map_or("another machine", |node| self.name(node));
        format!("{}{label} of {node}", copy.source)
    }

    pub fn node_of(&self, reading: &MatchedView<'_>) -> Option<Id> {
        self.copies.get(reading.copy).and_then(|copy| copy.node)
    }

    pub fn status_at(&self, member: Id, at_ns: u64) -> StatusWithCause<'a> {
        let status = self.changes.status_at(member, at_ns);
        if self
            .changed_by_shell_ns(member)
            .is_some_and(|since_ns| since_ns <= at_ns)
        {
            return StatusWithCause {
                status: MemberStatus::Indeterminate,
                cause: None,
                ..status
            };
        }
        status
    }

    /// Start of the `shell` step after which the member joined or left without an operation.
    pub fn changed_by_shell_ns(&self, member: Id) -> Option<u64> {
        let mut changes = self.shell_changes.iter();
        let change = changes.find(|change| change.member == member && change.is_join_or_remove());
        change.map(|change| change.since_ns)
    }

    /// Drops the readings of raft on spares, which are legitimately stale.
    pub fn drop_raft_of_spares(&self, readings: &mut Vec<usize>) {
        let of_raft = |number: &usize| {
            let reading = &self.readings[*number];
            let node = self.node_of(reading)?;
            (reading.view.source == Source::Raft).then_some((node, reading))
        };
        let rafts: Vec<RaftRoles> = readings
            .iter()
            .filter_map(of_raft)
            .map(|(node, reading)| {
                let members = reading.members.iter().flatten().copied();
                RaftRoles::new(node, members, reading.view.raft)
            })
            .collect();
        let spares: BTreeSet<Id> = roles::spares(&rafts);
        readings.retain(|number| of_raft(number).is_none_or(|(node, _)| !spares.contains(&node)));
    }

    /// The readings of a sample that lie in a window.
    pub fn inside(&self, sample: &[usize], window: QuietWindow) -> Vec<usize> {
        let inside = |number: &usize| {
            let view = self.readings[*number].view;
            window.start_ns <= view.start_ns && view.end_ns <= window.end_ns
        };
        sample.iter().copied().filter(inside).collect()
    }

    /// Whether a node was certainly a member throughout.
    pub fn stayed(&self, node: Id, from_ns: u64, until_ns: u64) -> bool {
        let is_wiped = self.procedures.iter().any(|it| {
            it.may_change(ClusterChange::Wipe)
                && it.value.nodes().any(|name| name == self.name(node))
                && it.operation.invoked_ns <= until_ns
                && from_ns < it.end_ns()
        });
        !is_wiped && self.changes.stayed(node, from_ns, until_ns)
    }

    /// Whether a procedure had begun by then that writes a whole configuration into raft's log, outside any term.
    pub fn is_rewritten_by(&self, at_ns: u64) -> bool {
        self.procedures.iter().any(|it| {
            it.may_change(ClusterChange::RaftConfiguration) && it.operation.invoked_ns <= at_ns
        })
    }

    /// A member's presence in each source over time.
    pub fn stripes(&self, member: Id) -> Option<&Stripes> {
        let all = self.stripes.get_or_init(|| {
            let mut roster = self.roster.clone();
            let seen = Observations::new(self.input.views, u64::MAX, &mut roster, &self.changes);
            let members: Vec<Id> = roster.ids().collect();
            stripes(&seen, &roster, &self.changes, &members, seen.until_ns)
        });
        all.get(&member)
    }

    /// Faults that may have been active in the interval.
    pub fn faults_during(&self, from_ns: u64, until_ns: u64) -> Vec<&'a FaultRecord> {
        let injected = self.input.faults.iter().filter_map(InjectedFault::of);
        let active = injected.filter(|fault| {
            let (start_ns, end_ns) = disturbance::fault_interval(fault);
            start_ns <= until_ns && end_ns >= from_ns
        });
        active.map(|fault| fault.record).collect()
    }

    /// Describes an operation, its outcome and the faults active during it. Ends with a full stop.
    pub fn describe_change(&self, change: &Change<'_>) -> String {
        let operation = change.operation;
        let end_ns = operation.completed_ns.unwrap_or(self.horizon_ns);
        let clock = TimeFormatter::spanning([operation.invoked_ns, end_ns]);
        let member = self.name(change.member);
        let mut text = format!(
            "Operation {} ({} {member}) ran from {} to {} and ended {}{}.",
            operation.index,
            operation.f,
            clock.at(operation.invoked_ns),
            clock.at(end_ns),
            operation.outcome.as_str(),
            error_suffix(operation)
        );
        for fault in self
            .faults_during(operation.invoked_ns, end_ns)
            .iter()
            .take(FAULTS_NAMED)
        {
            let seen = fault.observed_ns.map_or_else(
                || "was injected, but its effect was not observed".to_owned(),
                |at| format!("was observed at {}", clock.at(at)),
            );
            text.push_str(&format!(
                " Meanwhile fault {} ({}) {seen}.",
                fault.id, fault.label
            ));
        }
        text
    }
}

/// Maximum number of faults named in the description of an operation.
const FAULTS_NAMED: usize = 2;

/// `: timeout: no answer in 30 s`, or nothing.
pub(super) fn error_suffix(operation: &Operation) -> String {
    operation.error.as_ref().map_or_else(String::new, |error| {
        format!(
            ": {}: {}",
            crate::words::cut(&error.kind, 40),
            crate::words::excerpt(error.message.as_bytes())
        )
    })
}

fn match_views<'a>(views: &'a [View], roster: &mut Roster) -> (Vec<CopyKey>, Vec<MatchedView<'a>>) {
    let mut numbers: HashMap<(Source, Option<&str>, &str), usize> = HashMap::new();
    let mut copies: Vec<CopyKey> = Vec::new();
    let mut readings: Vec<MatchedView<'a>> = Vec::with_capacity(views.len());
    for view in views {
        let key = (view.source, view.label.as_deref(), &*view.node);
        let copy = *numbers.entry(key).or_insert_with(|| {
            copies.push(CopyKey {
                source: view.source,
                label: view.label.clone(),
                node: roster.named(&view.node),
            });
            copies.len() - 1
        });
        let members = view.members().map(|members| {
            let mut members: Vec<(Id, &Member)> = members
                .iter()
                .map(|member| (roster.resolve(member), member))
                .collect();
            members.sort_unstable();
            members
        });
        readings.push(MatchedView {
            view,
            copy,
            members,
        });
    }
    readings.order_by_key(|reading| (reading.view.start_ns, reading.view.end_ns));
    (copies, readings)
}
