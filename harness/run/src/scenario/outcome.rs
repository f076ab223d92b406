//! Decides from a stored try whether it reproduced its scenario.
//!
//! Conditions have three values, like verdicts. A try counts either way only if its faults took effect and no
//! false alarm holds. It is "not reproduced" only if it also ran to its end and every condition was decided.

use std::{collections::BTreeSet, fmt};

use harness_checkers::{crashes::CORES_LOST, membership::procedures::STEPS_FILE, registry};
use harness_core::{
    history::Outcome,
    meta::record::requests::StepFacts,
    signature::{Signature, signatures},
    text::without_colours,
    verdict::{COMPLETENESS, CheckResult, Verdict, VerdictFile},
};
use harness_workloads::scenario::{Condition, Expected, FinalPhase};
use serde::{Deserialize, Serialize};

use super::{Scenario, conditions::require_failure, pattern};
use crate::{
    load::LoadedRun,
    store::{RunFolder, StoreError},
};

const FORMAT_VERSION: u32 = 1;
/// How much of a log line is quoted.
const QUOTED_BYTES: usize = 300;

/// What the steps of a try did.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct StepLog {
    format_version: u32,
    pub steps: Vec<StepRecord>,
    /// The steps that can change a node and are in neither history nor ledger, with the names of picked nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub interventions: Vec<StepRecord>,
    /// Why the steps ended early.
    pub stopped: Option<String>,
    /// Whether that was an `assert`.
    pub assertion_failed: bool,
    /// The line of the step that did not end as expected.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopped_line: Option<usize>,
    pub faults: Vec<RequiredFault>,
    /// Whether there are steps that assert something, and all of them need what the system lacks.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) has_skipped_assertions: bool,
    /// These go into the run's record.
    #[serde(skip)]
    pub(crate) facts: StepFacts,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StepRecord {
    pub line: usize,
    pub step: String,
    pub name: Option<String>,
    pub start_ns: u64,
    pub end_ns: u64,
    /// `None` if the step could not be tried.
    pub outcome: Option<Outcome>,
    pub answer: String,
}

/// A step's fault, which must take effect at least once.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RequiredFault {
    pub line: usize,
    pub fault: String,
    /// `planned` in the ledger, for each time that the step ran.
    pub planned: Vec<u32>,
}

impl fmt::Display for StepRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let outcome = self.outcome.map_or("not done", Outcome::as_str);
        write!(f, "line {}: {}: {outcome}", self.line, self.step)?;
        match self.answer.as_str() {
            "" => Ok(()),
            answer => write!(f, " ({})", without_colours(answer)),
        }
    }
}

impl StepLog {
    pub fn read(folder: &RunFolder) -> Result<Option<Self>, StoreError> {
        folder.read_json(STEPS_FILE)
    }

    pub(crate) fn write(mut self, folder: &RunFolder) -> Result<(), StoreError> {
        self.format_version = FORMAT_VERSION;
        folder.write(
            STEPS_FILE,
            format!("{:#}\n", serde_json::json!(self)).as_bytes(),
        )
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reproduction {
    Reproduced,
    NotReproduced,
    FalseAlarm,
    Unknown,
}

impl fmt::Display for Reproduction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Reproduced => "reproduced",
            Self::NotReproduced => "not reproduced",
            Self::FalseAlarm => "false alarm",
            Self::Unknown => "could not tell",
        })
    }
}

#[derive(Clone, Debug, Serialize)]
pub struct TryOutcome {
    pub outcome: Reproduction,
    pub why: String,
}

impl TryOutcome {
    pub fn unknown(why: impl Into<String>) -> Self {
        Self {
            outcome: Reproduction::Unknown,
            why: why.into(),
        }
    }
}

/// Whether a condition that names this checker or invariant is about the result of that name.
pub fn is_result_of(named: &str, result: &str) -> bool {
    named == result || registry::info(result).is_some_and(|info| info.name == named)
}

/// Ordered so that "all" is the minimum and "any" the maximum.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Truth {
    False,
    Undecided,
    True,
}

struct StoredTry<'a> {
    run: &'a LoadedRun,
    verdict: Option<&'a VerdictFile>,
    log: StepLog,
    signatures: &'a [String],
    skipped_phases: &'a [FinalPhase],
}

/// `signatures` are the ids of the run's signatures.
pub fn judge(scenario: &Scenario, run: &LoadedRun, signatures: &[String]) -> TryOutcome {
    judge_with(scenario, run, run.verdict.as_ref(), signatures)
}

/// Like [`judge`], with a verdict that is not stored yet.
pub fn judge_with(
    scenario: &Scenario,
    run: &LoadedRun,
    verdict: Option<&VerdictFile>,
    signatures: &[String],
) -> TryOutcome {
    if require_failure(scenario).is_err() {
        return TryOutcome::unknown(
            "the scenario names no failure, so only the run's verdict counts",
        );
    }
    let log = match StepLog::read(&run.folder) {
        Ok(None) if scenario.has_steps() => {
            return TryOutcome::unknown("the run ended before its steps did");
        }
        Ok(log) => log.unwrap_or_default(),
        Err(error) => return TryOutcome::unknown(harness_lab::remedy::chain(&error)),
    };
    let stored = StoredTry {
        run,
        verdict,
        log,
        signatures,
        skipped_phases: scenario.skip(),
    };
    let (failure, evidence) = match &stored.log.stopped {
        Some(step) if stored.log.assertion_failed => (Truth::True, step.clone()),
        _ => stored.any(scenario.reproduced().0),
    };
    let gap = stored.gap().filter(|_| failure != Truth::True);
    if let Some(why) = gap.or_else(|| stored.missed_fault()) {
        return TryOutcome::unknown(why);
    }
    let (outcome, mut why) = match (failure, stored.any(&scenario.false_alarm().0.when)) {
        (_, (Truth::True, alarm)) => (Reproduction::FalseAlarm, alarm),
        (Truth::False, _) if evidence.is_empty() && stored.log.has_skipped_assertions => (
            Reproduction::Unknown,
            "every assertion was passed over, since the system lacks what it needs".to_owned(),
        ),
        (Truth::False, _) if evidence.is_empty() => (
            Reproduction::NotReproduced,
            "every assertion held".to_owned(),
        ),
        (Truth::False, _) => (Reproduction::NotReproduced, evidence),
        (Truth::Undecided, _) => (Reproduction::Unknown, evidence),
        (Truth::True, (Truth::Undecided, why)) => (
            Reproduction::Unknown,
            format!("it may be a false alarm: {why}"),
        ),
        (Truth::True, (Truth::False, _)) => (Reproduction::Reproduced, evidence),
    };
    if outcome == Reproduction::NotReproduced && !signatures.is_empty() {
        why = format!(
            "the run failed in another way ({}); {why}",
            signatures.join(", ")
        );
    }
    TryOutcome { outcome, why }
}

impl StoredTry<'_> {
    fn result(&self, checker: &str) -> Option<&CheckResult> {
        self.verdict?
            .results
            .iter()
            .find(|result| result.checker == checker)
    }

    /// Why the absence of the failure would prove nothing.
    fn gap(&self) -> Option<String> {
        let meta = &self.run.meta;
        if meta.interrupted {
            return Some("the run was interrupted".to_owned());
        }
        if let Some(why) = self.log.stopped.as_ref().or(meta.harness_failures.first()) {
            return Some(why.clone());
        }
        match self.result(COMPLETENESS) {
            Some(result) => (result.verdict == Verdict::Unknown).then(|| result.summary.clone()),
            None => Some("the run was not judged".to_owned()),
        }
    }

    /// Describes a step or lane none of whose faults took effect.
    fn missed_fault(&self) -> Option<String> {
        let effective = self.run.faults.iter().filter(|fault| fault.took_effect());
        let hit: BTreeSet<u32> = effective.filter_map(|fault| fault.planned).collect();
        for RequiredFault {
            line,
            fault,
            planned,
        } in &self.log.faults
        {
            // A failed assertion does not depend on the steps after it.
            let is_excused = planned.is_empty() && self.log.assertion_failed;
            if !is_excused && !planned.iter().any(|id| hit.contains(id)) {
                let mut records = self.run.faults.iter();
                let record =
                    records.find(|record| record.planned.is_some_and(|id| planned.contains(&id)));
                let why = record
                    .and_then(|record| record.problems.first())
                    .or(self.log.stopped.as_ref());
                let why = why.map(|why| format!(": {why}")).unwrap_or_default();
                return Some(format!("line {line}: {fault} never took effect{why}"));
            }
        }
        let plan = &self.run.plan.faults;
        let lanes: BTreeSet<u32> = plan
            .iter()
            .filter(|fault| hit.contains(&fault.id))
            .map(|fault| fault.lane)
            .collect();
        let missed = plan.iter().find(|fault| !lanes.contains(&fault.lane))?;
        Some(format!(
            "{}:{} never took effect",
            missed.kind, missed.target
        ))
    }

    fn any(&self, conditions: &[Condition]) -> (Truth, String) {
        self.combine(conditions, Truth::False, Ord::max)
    }

    /// The combined value, with the reasons of the conditions that have it.
    fn combine(
        &self,
        conditions: &[Condition],
        empty: Truth,
        merge: fn(Truth, Truth) -> Truth,
    ) -> (Truth, String) {
        let each: Vec<_> = conditions
            .iter()
            .map(|condition| self.evaluate(condition))
            .collect();
        let truth = each.iter().map(|(truth, _)| *truth).fold(empty, merge);
        let reasons: Vec<String> = each
            .into_iter()
            .filter(|(one, _)| *one == truth)
            .map(|(_, why)| why)
            .collect();
        (truth, reasons.join("; "))
    }

    fn evaluate(&self, condition: &Condition) -> (Truth, String) {
        let wanted = condition
            .matches
            .as_deref()
            .and_then(|text| pattern(text).ok());
        let matches = |text: &str| {
            wanted
                .as_ref()
                .is_none_or(|wanted| wanted.is_match(super::shell::without_names(text).as_bytes()))
        };
        if let Some(name) = condition.invariant.as_ref().or(condition.checker.as_ref()) {
            self.checker(name, condition.witness.as_deref(), matches)
        } else if let Some(name) = &condition.step {
            self.step(name, condition.outcome.unwrap_or(Expected::Ok), matches)
        } else if let Some(text) = &condition.log {
            self.log_line(text)
        } else if let Some(id) = &condition.signature {
            self.signature(id)
        } else if let Some(wanted) = &condition.verdict {
            let verdict = self.verdict.map_or(Verdict::Unknown, |file| file.verdict);
            let truth = match verdict {
                _ if verdict.as_str() == wanted => Truth::True,
                Verdict::Unknown => Truth::Undecided,
                _ => Truth::False,
            };
            (truth, format!("the run is {}", verdict.as_str()))
        } else if let Some(inner) = &condition.not {
            match self.evaluate(inner) {
                (Truth::True, why) => (Truth::False, why),
                (Truth::False, why) => (Truth::True, why),
                undecided => undecided,
            }
        } else if condition.all.is_empty() {
            self.any(&condition.any)
        } else {
            self.combine(&condition.all, Truth::True, Ord::min)
        }
    }

    /// An id does not say which checker makes it, so any checker that could not judge may have missed it.
    fn signature(&self, id: &str) -> (Truth, String) {
        let start = id.to_ascii_lowercase();
        let of_run = |verdict| signatures(&self.run.meta, verdict, &self.run.faults);
        let all = self.verdict.map(of_run).unwrap_or_default();
        let general_ids = all.iter().map(Signature::general_id);
        let mut ids = self.signatures.iter().cloned().chain(general_ids);
        if let Some(own) = ids.find(|own| own.starts_with(&start)) {
            return (Truth::True, format!("signature {own}"));
        }
        let mut results = self.verdict.iter().flat_map(|file| &file.results);
        match results.find(|result| result.verdict == Verdict::Unknown) {
            Some(CheckResult {
                checker, summary, ..
            }) => (
                Truth::Undecided,
                format!("no signature {id}, but {checker} is unknown: {summary}"),
            ),
            None => (Truth::False, format!("no signature {id}")),
        }
    }

    /// A name such as `membership` stands for several results, of which one must be invalid.
    fn checker(
        &self,
        name: &str,
        kind: Option<&str>,
        matches: impl Fn(&str) -> bool,
    ) -> (Truth, String) {
        let results = self.verdict.iter().flat_map(|file| &file.results);
        let each: Vec<_> = results
            .filter(|result| is_result_of(name, &result.checker))
            .map(|result| self.finding(result, kind, &matches))
            .collect();
        let Some(truth) = each.iter().map(|(truth, _)| *truth).max() else {
            return self.absent_checker(name);
        };
        if truth == Truth::False && each.len() > 1 {
            return (truth, format!("{name} found no such violation"));
        }
        let first = each.into_iter().find(|(one, _)| *one == truth);
        (truth, first.map(|(_, why)| why).unwrap_or_default())
    }

    /// A run has all checkers that apply to it, except those that only its final reads call for.
    fn absent_checker(&self, name: &str) -> (Truth, String) {
        let lacks_final_reads = self.skipped_phases.contains(&FinalPhase::FinalReads);
        if self.verdict.is_none() || lacks_final_reads {
            return (Truth::Undecided, format!("{name} did not judge this run"));
        }
        (Truth::False, format!("{name} does not apply to this run"))
    }

    fn finding(
        &self,
        result: &CheckResult,
        kind: Option<&str>,
        matches: impl Fn(&str) -> bool,
    ) -> (Truth, String) {
        let name = result.checker.as_str();
        let is_meant = (kind.is_none() && matches(&result.summary))
            || result.witnesses.iter().any(|witness| {
                kind.is_none_or(|kind| kind == witness.kind)
                    && (matches(&witness.title) || matches(&witness.story))
            });
        let summary = &result.summary;
        match result.verdict {
            Verdict::Invalid if is_meant => (Truth::True, format!("{name}: {summary}")),
            Verdict::Invalid => (
                Truth::False,
                format!("{name} found something else: {summary}"),
            ),
            Verdict::Valid
                if kind == Some("core-dump")
                    && result.notes.iter().any(|note| note.kind == CORES_LOST) =>
            {
                (Truth::Undecided, format!("{name}: {summary}"))
            }
            Verdict::Unknown => (Truth::Undecided, format!("{name} is unknown: {summary}")),
            Verdict::NotApplicable => (Truth::False, format!("{name} does not apply: {summary}")),
            Verdict::Valid => (Truth::False, format!("{name} is valid")),
        }
    }

    fn step(
        &self,
        name: &str,
        expected: Expected,
        matches: impl Fn(&str) -> bool,
    ) -> (Truth, String) {
        let mut result = (Truth::Undecided, format!("the step {name} was not done"));
        for record in &self.log.steps {
            let Some(outcome) = record
                .outcome
                .filter(|_| record.name.as_deref() == Some(name))
            else {
                continue;
            };
            let answer = without_colours(&record.answer);
            let why = format!("{name}: {} ({answer})", outcome.as_str());
            if expected.accepts(outcome) && matches(&record.answer) {
                return (Truth::True, why);
            }
            result = (Truth::False, why);
        }
        result
    }

    fn log_line(&self, text: &str) -> (Truth, String) {
        let (Ok(wanted), false) = (pattern(text), self.run.logs.is_empty()) else {
            return (Truth::Undecided, "the run has no logs".to_owned());
        };
        for log in &self.run.logs {
            if let Some(found) = wanted.find(&log.bytes) {
                let rest = log.bytes[found.start()..].iter().copied();
                let line: Vec<u8> = rest
                    .take_while(|byte| *byte != b'\n')
                    .take(QUOTED_BYTES)
                    .collect();
                return (
                    Truth::True,
                    format!("{} logged {}", log.node, String::from_utf8_lossy(&line)),
                );
            }
        }
        (Truth::False, format!("no log matches {text}"))
    }
}
