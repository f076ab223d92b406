//! Reads from a stored run what it reached, and the points at which a further fault could be injected.
//!
//! A point counts only if it was passed after the run's last fault took effect. A variation of the episode keeps all
//! those faults, and a new fault at an earlier point could keep their triggers from firing.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use harness_core::{
    meta::NodeMeta,
    order::OrderBy,
    trigger::{FILE_POINT, MemberCondition},
};
use harness_report::{model::log::LogClock, wall};
use harness_run::{
    coverage::{Coverage, Entered},
    load::LoadedRun,
    scenario::outcome::StepLog,
};
use harness_workloads::scenario::WrittenStep;
use serde::{Deserialize, Serialize};

mod membership;
mod words;

pub use self::membership::states;
use self::membership::{current_views, entry_of, position_of};
use super::episode::{Cue, Episode};
use crate::explore::vocabulary::is_writable;

/// A phrase is taken only from the start of a line, and only from the first lines of a log.
const MAX_LINE_BYTES: usize = 400;
const MAX_LINES_PER_LOG: usize = 20_000;
/// The last round lasts this long beyond the last step, so that it includes the start of the recovery.
const LAST_ROUND_TAIL_NS: u64 = 1_000_000_000;

/// A moment on a node that a trigger can wait for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Point {
    pub node: usize,
    pub cue: Cue,
    /// The process that entered the cue's function, if the system names its processes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub process: Option<String>,
}

impl Point {
    pub fn new(node: usize, cue: Cue) -> Self {
        Self {
            node,
            cue,
            process: None,
        }
    }
}

/// What one run has shown.
#[derive(Debug, Default)]
pub struct RunFeedback {
    /// The episode as it happened: without the faults that took no effect, and the rounds that were not begun.
    pub episode: Episode,
    /// The digests of the states of membership.
    pub states: BTreeSet<String>,
    /// The functions that some node entered.
    pub functions: BTreeSet<String>,
    pub file_classes: BTreeSet<String>,
    /// The functions that had a probe.
    pub watched: BTreeSet<String>,
    /// The points, each with the index of its round.
    pub points: BTreeSet<(usize, Point)>,
    /// Why probes could not be placed or read.
    pub problems: Vec<String>,
}

/// When the rounds of an episode ran.
struct RoundTimes {
    /// The start of each round that was begun, and then the end of the last round.
    bounds_ns: Vec<u64>,
    /// When the last fault took effect, if any fault did.
    last_fault_ns: Option<u64>,
}

impl RoundTimes {
    /// `written` are the scenario's steps, and `log` has a record for each of them that ran, in the same order.
    fn new(written: &[WrittenStep], log: &StepLog, last_fault_ns: Option<u64>) -> Self {
        let starts_ns = log
            .steps
            .iter()
            .zip(written)
            .filter(|(_, step)| step.phase.is_some())
            .map(|(record, _)| record.start_ns);
        let last_step_ns = log.steps.iter().map(|record| record.end_ns).max();
        let end_ns = last_step_ns.map(|at_ns| at_ns + LAST_ROUND_TAIL_NS);
        Self {
            bounds_ns: starts_ns.chain(end_ns).collect(),
            last_fault_ns,
        }
    }

    fn starts_ns(&self) -> impl Iterator<Item = u64> {
        self.bounds_ns.windows(2).map(|bounds| bounds[0])
    }

    /// The round to which a point at this time belongs. `None` if a point at this time does not count.
    fn round_of_point(&self, at_ns: u64) -> Option<usize> {
        if self.last_fault_ns.is_some_and(|fault_ns| at_ns < fault_ns) {
            return None;
        }
        let mut rounds = self.bounds_ns.windows(2);
        rounds.position(|bounds| (bounds[0]..bounds[1]).contains(&at_ns))
    }
}

impl RunFeedback {
    /// A play has no rounds, so its feedback has no points.
    pub fn of_play(run: &LoadedRun) -> Self {
        Self::of_episode(&Episode::default(), &[], run)
    }

    /// `written` are the steps of the episode's scenario. A file of the run that cannot be read gives no feedback.
    pub fn of_episode(episode: &Episode, written: &[WrittenStep], run: &LoadedRun) -> Self {
        let log = StepLog::read(&run.folder).ok().flatten();
        let mut log = log.unwrap_or_default();
        let coverage = Coverage::read(&run.folder).ok().flatten();
        let coverage = coverage.unwrap_or_default();

        // In the order of the scenario's lines, the faults have the same positions as in the episode.
        log.faults.order_by_key(|fault| fault.line);
        let effects_ns = effect_times_ns(&log, run);
        let last_fault_ns = effects_ns.values().copied().max();
        let times = RoundTimes::new(written, &log, last_fault_ns);
        let mut episode = episode.with_faults(|position| effects_ns.contains_key(&position));
        episode.rounds.truncate(times.starts_ns().count());

        let names = coverage.entered.iter().map(|entered| &entered.name);
        let functions = names.filter(|name| !name.starts_with(FILE_POINT));
        let mut feedback = Self {
            episode,
            states: states(&run.views, &run.meta.nodes),
            functions: functions.cloned().collect(),
            file_classes: words::file_classes(&coverage),
            watched: coverage.watched.into_iter().collect(),
            points: BTreeSet::new(),
            problems: coverage.problems,
        };
        feedback.add_points(&coverage.entered, run, &run.meta.nodes, &times);
        feedback
    }

    /// The points of an episode of one round, taken from a longer run that made the same change during `span_ns`.
    /// `nodes` are that run's nodes, in the order in which the episode numbers them.
    pub fn of_span(
        episode: Episode,
        span_ns: Range<u64>,
        nodes: &[NodeMeta],
        run: &LoadedRun,
    ) -> Self {
        let coverage = Coverage::read(&run.folder).ok().flatten();
        let times = RoundTimes {
            bounds_ns: vec![span_ns.start, span_ns.end],
            last_fault_ns: None,
        };
        let mut feedback = Self {
            episode,
            ..Self::default()
        };
        feedback.add_points(&coverage.unwrap_or_default().entered, run, nodes, &times);
        feedback
    }

    fn add_points(
        &mut self,
        entries: &[Entered],
        run: &LoadedRun,
        nodes: &[NodeMeta],
        times: &RoundTimes,
    ) {
        for entered in entries {
            self.add_entry_points(entered, nodes, times);
        }
        self.add_view_points(run, nodes, times);
        self.add_log_points(run, nodes, times);
        self.points.retain(|(_, point)| is_writable(&point.cue));
    }

    /// Adds for each round the first time that counts at which a node reached a function or a file operation.
    fn add_entry_points(&mut self, entered: &Entered, nodes: &[NodeMeta], times: &RoundTimes) {
        let Some(node) = position_of(&entered.node, nodes) else {
            return;
        };
        for (round, start_ns) in times.starts_ns().enumerate() {
            // A trigger counts the entries from the start of its round, including those before the last fault.
            let mut since_start = entered.at_ns.iter().filter(|at_ns| **at_ns >= start_ns);
            let counts = |at_ns: &u64| times.round_of_point(*at_ns) == Some(round);
            if let Some(earlier_entries) = since_start.position(counts) {
                let cue = Cue::Entry(entered.name.clone(), earlier_entries as u64 + 1);
                let process = entered.process.clone();
                self.points.insert((round, Point { node, cue, process }));
            }
        }
    }

    /// Adds a point for each log line that has a phrase to wait for.
    fn add_log_points(&mut self, run: &LoadedRun, nodes: &[NodeMeta], times: &RoundTimes) {
        for log in &run.logs {
            let Some(node) = position_of(&log.node, nodes) else {
                continue;
            };
            let clock = LogClock::of(&run.meta, &nodes[node]);
            let lines = log.bytes.split(|byte| *byte == b'\n');
            for line in lines.take(MAX_LINES_PER_LOG) {
                let text = String::from_utf8_lossy(&line[..line.len().min(MAX_LINE_BYTES)]);
                if let Some(stamp) = wall::stamp_in(line)
                    && let Ok(at_ns) = u64::try_from(clock.of_run(stamp))
                    && let Some(round) = times.round_of_point(at_ns)
                    && let Some(phrase) = words::phrase(&text)
                {
                    let cue = Cue::Log(node, phrase.to_owned());
                    self.points.insert((round, Point::new(node, cue)));
                }
            }
        }
    }

    /// Adds a point wherever a node's copy of a source begins to show the subject of a round in some state.
    fn add_view_points(&mut self, run: &LoadedRun, nodes: &[NodeMeta], times: &RoundTimes) {
        for (index, round) in self.episode.rounds.iter().enumerate() {
            let Some(subject) = round.change.subject() else {
                continue;
            };
            // For each copy of a source and each state, whether the copy's previous view showed that state.
            let mut previous = BTreeMap::new();
            for (view, members) in current_views(&run.views) {
                let entry = entry_of(subject, members, nodes);
                let is_in_round = times.round_of_point(view.start_ns) == Some(index);
                for (state, _) in MemberCondition::ALL {
                    let holds = state.is(entry);
                    let key = (&view.node, view.source, &view.label, state);
                    let has_begun = previous.insert(key, holds) == Some(false) && holds;
                    if has_begun
                        && is_in_round
                        && let Some(node) = position_of(&view.node, nodes)
                    {
                        let cue = Cue::View(view.source, subject, state);
                        self.points.insert((index, Point::new(node, cue)));
                    }
                }
            }
        }
    }
}

/// When the faults of the steps took effect, by their position in `log.faults`. A fault without effect has no entry.
fn effect_times_ns(log: &StepLog, run: &LoadedRun) -> BTreeMap<usize, u64> {
    let mut times_ns = BTreeMap::new();
    for (position, of_step) in log.faults.iter().enumerate() {
        let at_ns = run
            .faults
            .iter()
            .filter(|fault| fault.took_effect())
            .filter(|fault| {
                fault
                    .planned
                    .is_some_and(|id| of_step.planned.contains(&id))
            })
            .find_map(|fault| fault.observed_ns);
        if let Some(at_ns) = at_ns {
            times_ns.insert(position, at_ns);
        }
    }
    times_ns
}
