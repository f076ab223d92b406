//! Faults as steps of a finding: which faults are shown, when each took effect, and its sentence.

use std::cmp::Reverse;

use harness_core::{
    fault::FaultRecord,
    internal::{Effect, Effects},
    meta::record::RecordedConfig,
    order::OrderBy,
};

use super::{Action, FindingInput, steps::Draft};
use crate::{
    model::fault::{FaultRow, TriggerView},
    number, text,
};

/// Random faults mostly have nothing to do with a failure, so a finding shows only a few of them.
const FAULT_LIMIT: usize = 3;
/// Each fault of a scenario was aimed at the failure, so a finding shows more of them.
const AIMED_FAULT_LIMIT: usize = 6;

/// The time in which a fault may have caused a failure.
#[derive(Clone, Copy)]
pub(super) struct SuspectTime {
    /// A fault that was healed before this time is not shown, even if no other is suspect.
    pub since_ns: u64,
    pub from_ns: u64,
    /// The end of the last operation that is involved. If that end shows that a fault had taken effect, the fault is
    /// dated before it.
    pub ended_ns: u64,
    pub to_ns: u64,
}

/// A fault with the time at which it took effect.
type DatedFault<'a> = (&'a FaultRow, u64);

impl FindingInput<'_> {
    /// The faults that were active in that time, preferring those on `nodes` and then the latest. If no fault was
    /// active, the last fault before that time.
    pub(super) fn suspect_faults(&self, time: SuspectTime, nodes: &[String]) -> Vec<Draft> {
        let effect_ns = |row| {
            self.effect_ns(row, time.ended_ns)
                .or_else(|| self.effect_ns(row, time.to_ns))
        };
        let rows = self.faults.rows.iter();
        let begun: Vec<DatedFault<'_>> = rows
            .filter(|row| row.healed_ns.is_none_or(|ns| ns >= time.since_ns))
            .filter_map(|row| Some((row, effect_ns(row)?)))
            .collect();
        let is_on_nodes = |row: &FaultRow| row.nodes.iter().any(|node| nodes.contains(node));

        let mut shown = begun.clone();
        let is_scenario = RecordedConfig::of(self.input.meta).scenario.is_some();
        let limit = if is_scenario {
            AIMED_FAULT_LIMIT
        } else {
            shown.retain(|(row, _)| row.healed_ns.is_none_or(|ns| ns >= time.from_ns));
            FAULT_LIMIT
        };
        shown.order_by_key(|(row, at_ns)| (Reverse(is_on_nodes(row)), Reverse(*at_ns)));
        shown.truncate(limit);
        if shown.is_empty() {
            shown.extend(begun.iter().max_by_key(|(row, _)| row.healed_ns));
        }

        // Damage to a file can outlast its heal and reach other nodes, so one such fault is always shown.
        let damaging = begun
            .iter()
            .filter(|(row, _)| self.record(row).is_some_and(|fault| fault.damaged_a_file()));
        if let Some(damage) = damaging.max_by_key(|(row, at_ns)| (is_on_nodes(row), *at_ns))
            && !shown.contains(damage)
        {
            shown.push(*damage);
        }
        let shown = shown.into_iter();
        shown
            .map(|(row, at_ns)| self.fault_step(row, at_ns))
            .collect()
    }

    pub(super) fn fault_step(&self, row: &FaultRow, at_ns: u64) -> Draft {
        let planned = self.record(row).and_then(|fault| fault.planned);
        let mut plan = self.input.plan.faults.iter();
        let is_leader = plan.any(|fault| Some(fault.id) == planned && fault.target == "leader");
        let process = self.record(row).and_then(|fault| fault.facts().process);
        let text = fault_words(row, is_leader, self.function(row), process);
        let mut draft = Draft::new(Some(at_ns), text, &row.anchor, format!("fault {}", row.id));
        draft.step.action = Action::new(&row.kind, &row.nodes);
        draft
    }

    fn record(&self, row: &FaultRow) -> Option<&FaultRecord> {
        self.input.faults.iter().find(|fault| fault.id == row.id)
    }

    /// The function at whose entry the fault was seen to take effect, if it has a crash point.
    fn function(&self, row: &FaultRow) -> Option<String> {
        let observed = self.record(row).filter(|fault| fault.observed_ns.is_some());
        Some(text::clip(&observed?.facts().function?, text::VALUE_CHARS))
    }

    /// When the fault took effect, if that was before `end_ns`. A fault at a crash point takes effect when its probe
    /// fires, although the harness observes that only later.
    pub(super) fn effect_ns(&self, row: &FaultRow, end_ns: u64) -> Option<u64> {
        match (&row.waited, self.function(row)) {
            (Some(TriggerView::Fired(fired)), Some(_)) => {
                Some(fired.at_ns).filter(|ns| *ns <= end_ns)
            }
            _ => row.effect_before(end_ns),
        }
    }
}

/// The effects that one word describes.
const PARTICIPLES: [(Effect, &str); 3] = [
    (Effect::KillsProcess, "killed"),
    (Effect::StopsProcess, "stopped"),
    (Effect::FreezesProcess, "paused"),
];

/// A sentence such as `n4 is killed at the entry of cluster.Join, and runs again at 11.00 s.`
fn fault_words(
    row: &FaultRow,
    is_leader: bool,
    function: Option<String>,
    process: Option<String>,
) -> String {
    let healed = row.healed_ns.map(number::instant);
    let effects = Effects::of(&row.kind);
    let participle = PARTICIPLES
        .iter()
        .find(|(effect, _)| effects.has_only(&[*effect]));
    let Some((_, participle)) = participle.filter(|_| !row.nodes.is_empty()) else {
        let end = healed.map_or_else(|| "never healed".to_owned(), |at| format!("until {at}"));
        return format!("Fault: {}, {end}.", row.label);
    };
    let mut nodes = text::clip(&row.nodes.join(", "), text::VALUE_CHARS);
    if is_leader {
        nodes += ", the leader,";
    }
    if let Some(name) = &process {
        nodes = format!("The {} on {nodes}", text::clip(name, text::VALUE_CHARS));
    }
    let (is, runs) = match (row.nodes.len(), process) {
        (1, _) | (_, Some(_)) => ("is", "runs"),
        _ => ("are", "run"),
    };
    let place = function.map_or_else(String::new, |name| format!(" at the entry of {name}"));
    let end = healed.map_or_else(String::new, |at| format!(", and {runs} again at {at}"));
    format!("{nodes} {is} {participle}{place}{end}.")
}
