//! When each fault was planned, requested, observed and healed, with its evidence.
//!
//! A fault counts only if it took effect: it was observed, and no node healed it on its own.

use std::collections::BTreeMap;

use harness_core::{fault::FaultRecord, meta::PlannedFault, order::OrderBy};

use super::ReportInput;
use crate::{number, text};

/// A fault that was observed later than this after its injection is dated by the observation alone.
const OBSERVATION_LAG_NS: u64 = 5 * number::NS_PER_S;
/// Maximum number of faults in the table and the plots.
pub const ROW_LIMIT: usize = 500;
/// Pieces of evidence shown for one fault.
pub const EVIDENCE_LIMIT: usize = 12;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FaultRowState {
    /// Both the effect and the heal were observed.
    Healed,
    /// The effect was observed, the heal was not.
    NotHealed,
    /// The effect was never observed.
    NotObserved,
    /// A node undid it by itself.
    SelfHealed,
    /// Planned, but never injected.
    #[default]
    OnlyPlanned,
}

impl FaultRowState {
    #[must_use]
    pub fn words(self) -> &'static str {
        match self {
            Self::Healed => "took effect, then healed",
            Self::NotHealed => "took effect, not healed",
            Self::NotObserved => "effect not observed: does not count",
            Self::SelfHealed => "undone by the node itself: does not count",
            Self::OnlyPlanned => "planned, never injected",
        }
    }

    #[must_use]
    pub fn glyph(self) -> &'static str {
        match self {
            Self::Healed => "✓",
            Self::NotHealed => "✗",
            Self::NotObserved | Self::SelfHealed => "?",
            Self::OnlyPlanned => "–",
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FaultRow {
    pub anchor: String,
    /// Its number in the run, or in the plan if it was never injected.
    pub id: u32,
    pub kind: String,
    /// The hatch pattern that the ledger records for this kind.
    pub hatch: Option<u8>,
    pub label: String,
    /// The target nodes.
    pub nodes: Vec<String>,
    pub state: FaultRowState,
    /// Planned injection time, since the start of the run.
    pub planned_ns: Option<u64>,
    /// Its trigger, if any.
    pub waited: Option<TriggerView>,
    /// When the injection was requested.
    pub asked_ns: Option<u64>,
    /// When the effect was observed.
    pub observed_ns: Option<u64>,
    /// When the heal was requested.
    pub heal_asked_ns: Option<u64>,
    /// When the heal was observed.
    pub healed_ns: Option<u64>,
    /// Whether it still needs healing.
    pub open: bool,
    /// Pairs of node and observation.
    pub evidence: Vec<(String, String)>,
    pub evidence_left_out: usize,
    pub problems: Vec<String>,
}

/// The state of a fault's trigger.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TriggerView {
    /// The trigger has not fired.
    For(String),
    Fired(FiredView),
}

/// A trigger that fired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FiredView {
    pub what: String,
    /// Since the start of the run.
    pub at_ns: u64,
    /// Error bound of `at_ns`, if it comes from a node's clock or from polling.
    pub bound_ns: Option<u64>,
    /// Configured delay between trigger and injection.
    pub delay_ns: u64,
    /// Time from the due injection to the observed effect.
    pub late_ns: Option<u64>,
}

impl FaultRow {
    /// The interval in which the fault was observed to be active; until `end_ns` if no heal was observed.
    pub fn active_interval(&self, end_ns: u64) -> Option<(u64, u64)> {
        let start = self.observed_ns?;
        Some((start, self.healed_ns.unwrap_or(end_ns).max(start)))
    }

    /// When it took effect, if that was before `end_ns`. An operation that a fault ends can return before
    /// the fault is observed; the time of the trigger or of the request then counts.
    pub fn effect_before(&self, end_ns: u64) -> Option<u64> {
        let observed_ns = self.observed_ns?;
        let injected_ns = match &self.waited {
            Some(TriggerView::Fired(fired)) => Some(fired.at_ns.saturating_add(fired.delay_ns)),
            _ => self.asked_ns,
        };
        let prompt_ns =
            injected_ns.filter(|at_ns| observed_ns.saturating_sub(*at_ns) <= OBSERVATION_LAG_NS);
        std::iter::once(observed_ns)
            .chain(prompt_ns)
            .find(|at_ns| *at_ns <= end_ns)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultTable {
    /// In order of their numbers; those only planned last.
    pub rows: Vec<FaultRow>,
    /// Rows that are not shown.
    pub left_out: usize,
    /// Planned or done.
    pub total: u64,
    /// Faults whose effect was observed.
    pub observed: u64,
    /// Observed healed.
    pub healed: u64,
    /// Faults that took effect, by kind.
    pub effective_by_kind: BTreeMap<String, u64>,
    /// Faults that were planned or injected but never took effect.
    pub ineffective: u64,
}

impl FaultTable {
    pub(super) fn new(input: &ReportInput<'_>) -> Self {
        let load_ns = input
            .meta
            .phase("load")
            .and_then(|phase| u64::try_from(phase.start_ns).ok())
            .unwrap_or_default();
        let planned_ns = |id: u32| {
            let fault = input.plan.faults.iter().find(|fault| fault.id == id)?;
            Some(load_ns + fault.inject_ms * number::NS_PER_MS)
        };
        let mut rows: Vec<_> = input
            .faults
            .iter()
            .map(|record| {
                let id = record.planned;
                let planned = id.and_then(|id| input.plan.faults.iter().find(|f| f.id == id));
                row(record, planned, id.and_then(planned_ns))
            })
            .collect();
        let mut held_by_kind = BTreeMap::new();
        for record in input.faults.iter().filter(|record| record.took_effect()) {
            *held_by_kind
                .entry(text::clip(&record.kind, 40))
                .or_default() += 1;
        }
        for planned in &input.plan.faults {
            let done = |record: &FaultRecord| record.planned == Some(planned.id);
            if !input.faults.iter().any(done) {
                rows.push(only_planned(planned, planned_ns(planned.id)));
            }
        }
        let total = rows.len();
        let held: u64 = held_by_kind.values().sum();
        let mut anchors = text::Anchors::default();
        for row in &mut rows {
            row.anchor = anchors.claim(&row.anchor);
        }
        rows.truncate(ROW_LIMIT);
        let seen = |predicate: fn(&FaultRecord) -> bool| {
            input
                .faults
                .iter()
                .filter(|record| predicate(record))
                .count() as u64
        };
        Self {
            left_out: total - rows.len(),
            rows,
            total: total as u64,
            observed: seen(|record| record.observed_ns.is_some()),
            healed: seen(|record| record.healed_ns.is_some()),
            effective_by_kind: held_by_kind,
            ineffective: total as u64 - held,
        }
    }

    /// `3 of 3 observed, 3 healed`.
    pub fn line(&self) -> String {
        if self.total == 0 {
            "none".to_owned()
        } else {
            format!(
                "{} of {} observed, {} healed",
                number::count(self.observed),
                number::count(self.total),
                number::count(self.healed)
            )
        }
    }

    /// The fault kinds with their recorded hatch patterns.
    pub fn kinds(&self) -> BTreeMap<&str, Option<u8>> {
        let mut kinds = BTreeMap::new();
        for row in &self.rows {
            let hatch = kinds.entry(row.kind.as_str()).or_insert(None);
            *hatch = row.hatch.or(*hatch);
        }
        kinds
    }

    /// Names the faults active in the interval (`during fault 2 (…)`), or the time since the last heal.
    pub fn around(&self, start_ns: u64, end_ns: u64) -> Option<String> {
        self.around_nodes(start_ns, end_ns, &[])
    }

    /// Like [`Self::around`]; of several active faults, names one that was injected into these nodes.
    pub fn around_nodes(&self, start_ns: u64, end_ns: u64, nodes: &[String]) -> Option<String> {
        let mut during: Vec<_> = self
            .rows
            .iter()
            .filter(|row| {
                row.active_interval(u64::MAX)
                    .is_some_and(|(from, to)| from <= end_ns && start_ns < to)
            })
            .collect();
        during.order_by_key(|row| !row.nodes.iter().any(|node| nodes.contains(node)));
        match during.as_slice() {
            [] => {
                let last = self
                    .rows
                    .iter()
                    .filter(|row| row.healed_ns.is_some_and(|healed| healed <= start_ns))
                    .max_by_key(|row| row.healed_ns)?;
                let since = start_ns - last.healed_ns?;
                let delay = match since {
                    0 => "right".to_owned(),
                    since => number::duration(since),
                };
                Some(format!(
                    "{delay} after fault {} ({}) was healed",
                    last.id, last.label
                ))
            }
            [one] => Some(format!("during fault {} ({})", one.id, one.label)),
            [first, rest @ ..] => Some(format!(
                "during fault {} ({}) and {}",
                first.id,
                first.label,
                number::counted(rest.len() as u64, "other")
            )),
        }
    }
}

fn waited(record: Option<&FaultRecord>, planned: Option<&PlannedFault>) -> Option<TriggerView> {
    let Some((record, triggered)) =
        record.and_then(|record| Some((record, record.triggered.as_ref()?)))
    else {
        let trigger = planned?.trigger.as_ref()?;
        return Some(TriggerView::For(text::clip(&trigger.to_string(), 300)));
    };
    Some(TriggerView::Fired(FiredView {
        what: text::clip(&triggered.what, 300),
        at_ns: triggered.fired_ns,
        bound_ns: triggered.bound_ns,
        delay_ns: triggered.due_ns.saturating_sub(triggered.fired_ns),
        late_ns: record.late_ns(),
    }))
}

fn row(record: &FaultRecord, planned: Option<&PlannedFault>, planned_ns: Option<u64>) -> FaultRow {
    let state = if record.self_healed {
        FaultRowState::SelfHealed
    } else if record.observed_ns.is_none() {
        FaultRowState::NotObserved
    } else if record.healed_ns.is_some() {
        FaultRowState::Healed
    } else {
        FaultRowState::NotHealed
    };
    FaultRow {
        anchor: format!("fault-{}", record.id),
        id: record.id,
        kind: text::clip(&record.kind, 40),
        hatch: record.hatch,
        label: text::clip(&without_repeated_target(&record.label), text::VALUE_CHARS),
        nodes: record
            .nodes
            .iter()
            .map(|node| text::clip(node, 40))
            .collect(),
        state,
        planned_ns,
        waited: waited(Some(record), planned),
        asked_ns: record.asked_ns,
        observed_ns: record.observed_ns,
        heal_asked_ns: record.heal_asked_ns,
        healed_ns: record.healed_ns,
        open: record.needs_heal(),
        evidence: record
            .sentences()
            .take(EVIDENCE_LIMIT)
            .map(|seen| (text::clip(&seen.node, 40), text::clip(&seen.text, 300)))
            .collect(),
        evidence_left_out: record.sentences().count().saturating_sub(EVIDENCE_LIMIT),
        problems: record
            .problems
            .iter()
            .take(EVIDENCE_LIMIT)
            .map(|problem| text::clip(problem, 300))
            .collect(),
    }
}

fn only_planned(planned: &PlannedFault, at_ns: Option<u64>) -> FaultRow {
    let kind = text::clip(&planned.kind, 40);
    FaultRow {
        anchor: format!("planned-{}", planned.id),
        id: planned.id,
        label: format!("{kind} {}", text::clip(&planned.target, 80)),
        kind,
        state: FaultRowState::OnlyPlanned,
        planned_ns: at_ns,
        waited: waited(None, Some(planned)),
        ..FaultRow::default()
    }
}

/// Shortens `kill n2: n2` to `kill n2`. A stored label has the target and then the nodes it resolved to.
fn without_repeated_target(label: &str) -> String {
    let shortened = || {
        let (head, nodes) = label.split_once(": ")?;
        let (_, target) = head.split_once(' ')?;
        let rest = nodes.strip_prefix(&target.replace('+', " "))?;
        let no_more_nodes = rest.is_empty()
            || [", ", " at ", " ("]
                .iter()
                .any(|suffix| rest.starts_with(suffix));
        no_more_nodes.then(|| format!("{head}{rest}"))
    };
    shortened().unwrap_or_else(|| label.to_owned())
}
