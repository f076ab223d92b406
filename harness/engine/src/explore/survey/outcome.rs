//! Reads from a stored walk how each of its situations ended, and which of them each signature belongs to.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::{Range, RangeInclusive},
};

use harness_checkers::api::{call::Origin, shown_failure};
use harness_core::{
    history::{History, Outcome},
    signature::{self, Signature},
    verdict::Witness,
};
use harness_report::text::one_line;
use harness_run::{
    load::LoadedRun,
    scenario::outcome::{StepLog, StepRecord},
};
use serde::{Deserialize, Serialize};

use super::{
    focus::origin_at,
    steps::{WalkScript, WalkStep},
    walk::Walk,
};
use crate::explore::{base::site::signed, vocabulary::Vocabulary};

/// The parts of a situation, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Stage {
    /// The cluster is brought to the situation's size and state.
    Preparation,
    Request,
    /// The cluster is repaired if it needs that, and settles.
    Aftermath,
}

/// How a situation ended. It leaves out texts and times, which differ between any two runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "end")]
pub enum SituationOutcome {
    /// Every step ended as expected.
    Completed,
    /// A step of this stage ended otherwise, with this answer.
    Stopped { stage: Stage, answer: Outcome },
    /// A step could not be tried, which says nothing about the system.
    NotReached,
}

impl Stage {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Preparation => "preparation",
            Self::Request => "request",
            Self::Aftermath => "aftermath",
        }
    }
}

impl SituationOutcome {
    /// Whether the product answered the request itself with an error.
    pub(super) fn is_refusal(self) -> bool {
        matches!(self, Self::Stopped { stage: Stage::Request, answer } if answer != Outcome::Ok)
    }

    /// The outcome as a part of a signature. Unlike [`Self::words`], it never changes.
    pub(super) fn key(self) -> String {
        match self {
            Self::Completed => "completed".to_owned(),
            Self::Stopped { stage, answer } => format!("{}:{}", stage.as_str(), answer.as_str()),
            Self::NotReached => "not-reached".to_owned(),
        }
    }

    pub(super) fn words(self) -> &'static str {
        let (stage, answer) = match self {
            Self::Completed => return "it succeeds",
            Self::NotReached => return "it was not reached",
            Self::Stopped { stage, answer } => (stage, answer),
        };
        match (stage, answer) {
            (Stage::Preparation, _) => "the cluster does not get into this state",
            (Stage::Request, Outcome::Ok) => "the request succeeds although it was made to fail",
            (Stage::Request, Outcome::Fail) => "the request fails",
            (Stage::Request, Outcome::Info) => "the request ends with an unknown outcome",
            (Stage::Aftermath, _) => "the cluster does not settle afterwards",
        }
    }
}

/// One situation that a walk has begun.
#[derive(Clone, Debug)]
pub struct EndedSituation {
    pub outcome: SituationOutcome,
    /// The step that did not end as expected, with its answer, for a person.
    pub last_step: Option<String>,
    /// Whether that step is one that no sound product may refuse: an assertion, or a command.
    pub is_at_assertion: bool,
    pub span_ns: Range<u64>,
}

/// The situations of a walk that a signature belongs to, by their indices.
#[derive(Debug, PartialEq, Eq)]
pub enum Culprits {
    /// Each of these has shown it. The earliest comes first.
    Each(Vec<usize>),
    /// The run does not show during which of these it came about.
    OneOf(RangeInclusive<usize>),
}

impl Culprits {
    pub fn contains(&self, index: usize) -> bool {
        match self {
            Self::Each(indices) => indices.contains(&index),
            Self::OneOf(span) => span.contains(&index),
        }
    }

    /// A situation that may repeat the failure on its own.
    pub fn first_certain(&self) -> Option<usize> {
        match self {
            Self::Each(indices) => indices.first().copied(),
            Self::OneOf(_) => None,
        }
    }
}

/// What became of a walk.
pub struct WalkEnd {
    pub(super) script: WalkScript,
    /// One for each step that ran, in the order of the script.
    pub(super) records: Vec<StepRecord>,
    /// The situations that were begun, in the order of the walk. All but the last were completed.
    pub situations: Vec<EndedSituation>,
    /// The run's signatures, each with the situations that it belongs to.
    pub signatures: Vec<(Signature, Culprits)>,
    /// The ids of those that only the final probes have shown, such as a second attempt at a join.
    pub of_probes: Vec<String>,
    /// In a walk through the API, by their ids: what makes their calls again, or the calls during which they began.
    pub origins: BTreeMap<String, Origin>,
}

impl WalkEnd {
    /// `None` if the run has no record of its steps.
    pub fn read(walk: &Walk, run: &LoadedRun, vocabulary: &Vocabulary) -> Option<Self> {
        let log = StepLog::read(&run.folder).ok()??;
        if log.steps.is_empty() {
            return None;
        }
        let mut end = Self::of_records(walk.script(vocabulary)?, log.steps, log.stopped_line);
        let probes = run.meta.phases.iter().find(|phase| phase.name == "probes");
        let is_in_probes = |witness: &&Witness| {
            probes.is_some_and(|probes| signed(witness.start_ns) >= probes.start_ns)
        };
        if let Some(verdict) = &run.verdict {
            for group in signature::grouped(&run.meta, verdict, &run.faults) {
                let mut witnesses = Vec::from_iter(group.own.iter().map(|(witness, _)| *witness));
                // A line of a log has no time, but the crash that is its symptom has.
                if !witnesses.iter().any(|witness| witness.has_times()) {
                    witnesses = group.all;
                }
                if witnesses.iter().all(is_in_probes) {
                    end.of_probes.push(group.signature.id.clone());
                }
                let shown = group.root.and_then(|root| shown_failure(verdict, root));
                let origin = shown.map(|shown| shown.origin).or_else(|| {
                    let timed = witnesses.iter().filter(|witness| witness.has_times());
                    let began_ns = timed.map(|witness| witness.start_ns).min();
                    origin_at(&run.history, began_ns.unwrap_or(u64::MAX))
                });
                if let Some(origin) = origin {
                    end.origins.insert(group.signature.id.clone(), origin);
                }
                let timed = witnesses.into_iter().filter(|witness| witness.has_times());
                let onsets_ns: Vec<_> = timed
                    .map(|witness| onset_ns(witness, &run.history))
                    .collect();
                let culprits = end.culprits(&onsets_ns);
                end.signatures.push((group.signature, culprits));
            }
        }
        Some(end)
    }

    pub(super) fn of_records(
        script: WalkScript,
        records: Vec<StepRecord>,
        stopped_line: Option<usize>,
    ) -> Self {
        let mut situations: Vec<EndedSituation> = Vec::new();
        for (position, (step, record)) in script.steps.iter().zip(&records).enumerate() {
            if step.situation == situations.len() {
                situations.push(EndedSituation {
                    outcome: SituationOutcome::NotReached,
                    last_step: None,
                    is_at_assertion: false,
                    span_ns: record.start_ns..record.end_ns,
                });
            }
            let situation = &mut situations[step.situation];
            situation.span_ns.end = situation.span_ns.end.max(record.end_ns);
            if Some(record.line) == stopped_line {
                if let Some(answer) = record.outcome {
                    let stage = step.stage;
                    situation.outcome = SituationOutcome::Stopped { stage, answer };
                }
                let written = &step.written;
                situation.last_step = Some(describe(step, record));
                situation.is_at_assertion =
                    written.is_assertion() || (written.shell.is_some() && written.expect.is_none());
                break;
            }
            let next = script.steps.get(position + 1);
            if next.is_none_or(|next| next.situation != step.situation) {
                situation.outcome = SituationOutcome::Completed;
            }
        }
        Self {
            script,
            records,
            situations,
            signatures: Vec::new(),
            of_probes: Vec::new(),
            origins: BTreeMap::new(),
        }
    }

    /// The outcome of the walk's last situation, if the walk got that far.
    pub fn last_outcome(&self, walk: &Walk) -> SituationOutcome {
        let begun = self.situations.len();
        let ended = self.situations.last();
        let ended = ended.filter(|_| walk.is_like_last(begun - 1));
        ended.map_or(SituationOutcome::NotReached, |ended| ended.outcome)
    }

    /// The situations of a failure, given the time in which each of its witnesses came about. What comes after the steps
    /// belongs to the last situation. A failure without times belongs to a situation only if that one stopped the walk.
    pub(super) fn culprits(&self, onsets_ns: &[RangeInclusive<u64>]) -> Culprits {
        let situation_at = |at_ns: u64| {
            let mut situations = self.situations.iter();
            situations.rposition(|situation| situation.span_ns.start <= at_ns)
        };
        let spans = onsets_ns.iter().filter_map(|onset_ns| {
            let last = situation_at(*onset_ns.end())?;
            Some((situation_at(*onset_ns.start()).unwrap_or(0), last))
        });
        let (within_one, wider): (BTreeSet<_>, BTreeSet<_>) =
            spans.partition(|(first, last)| first == last);
        if !within_one.is_empty() {
            return Culprits::Each(within_one.into_iter().map(|(only, _)| only).collect());
        }
        if let Some((first, last)) = wider.into_iter().min_by_key(|(first, last)| last - first) {
            return Culprits::OneOf(first..=last);
        }
        let has_stopped =
            |ended: &EndedSituation| matches!(ended.outcome, SituationOutcome::Stopped { .. });
        Culprits::Each(
            self.situations
                .iter()
                .position(has_stopped)
                .into_iter()
                .collect(),
        )
    }
}

/// The time in which the failure of a witness came about. Usually that is its start. But the witness of a lost write starts
/// with the write, and the loss came at any time from the last sound operation to the first wrong one.
pub(super) fn onset_ns(witness: &Witness, history: &History) -> RangeInclusive<u64> {
    let invoked_ns = |index: &u64| {
        let operations = &history.operations;
        let position = operations.binary_search_by_key(index, |operation| operation.index);
        Some(operations[position.ok()?].invoked_ns)
    };
    let between_operations = || {
        let wrong_ns = witness.culprits.iter().filter_map(invoked_ns).min()?;
        let all_ns = witness.operations.iter().filter_map(invoked_ns);
        let sound_ns = all_ns.filter(|at_ns| *at_ns < wrong_ns).max()?;
        Some(sound_ns..=wrong_ns)
    };
    between_operations().unwrap_or(witness.start_ns..=witness.start_ns)
}

/// Where the step is written, and how it has ended. A comparison has further lines, with what was expected and what came.
fn describe(step: &WalkStep, record: &StepRecord) -> String {
    let Some(place) = &step.place else {
        return one_line(&record.to_string());
    };
    let is_question =
        step.written.compares() || (step.written.shell.is_some() && step.written.is_assertion());
    match record.outcome {
        Some(_) if is_question => format!("{place}: {}", record.answer),
        outcome => {
            let outcome = outcome.map_or("not done", Outcome::as_str);
            one_line(&format!(
                "{place}: {}: {outcome} ({})",
                record.step, record.answer
            ))
        }
    }
}
