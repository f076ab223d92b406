//! Runs checkers: limits of time and memory, checkers that crash, results trimmed and merged.
//!
//! Laws: a checker that panics is `unknown` and says so; each checker has a time of its own, and all that the process holds counts
//! against the limit of memory; the same run and the same checkers give the same verdict, unless a limit is reached.

use std::{
    any::Any,
    convert::Infallible,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use harness_core::verdict::{
    Budget, CheckInput, CheckResult, Checker, Exhausted, FORMAT_VERSION, HistoryBytes, NOTE_LIMIT,
    Note, Severity, Verdict, VerdictFile, WITNESS_LIMIT,
};

use crate::{
    memory::{MemoryLimits, MemoryUse, Refusal},
    worker::panic_text,
};

/// Time between two looks at what the process takes: one costs as much as some hundred steps of a checker.
const MEASURE_EVERY: Duration = Duration::from_millis(2);

/// Limits of judging.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// How long each checker may take.
    pub time: Duration,
    /// How much memory the whole process may take, in bytes.
    pub memory_bytes: u64,
    /// What sets that, as a refusal names it: a flag, where there is one.
    pub memory_set_by: &'static str,
}

impl Limits {
    /// The same without a limit of time.
    #[must_use]
    pub fn of_memory(self) -> Self {
        Self {
            time: Duration::MAX,
            ..self
        }
    }
}

/// What is left of the limits for one checker, or for loading.
#[derive(Debug)]
pub struct LimitedBudget {
    start: Instant,
    end: Option<Instant>,
    memory: MemoryLimits,
    measured: Mutex<Measured>,
}

#[derive(Debug, Default)]
struct Measured {
    /// What the process takes, and when that was measured.
    memory: Option<(Instant, MemoryUse)>,
    /// The largest need that was refused.
    refusal: Option<Refusal>,
}

impl LimitedBudget {
    /// Time counts from now. A time too long for the clock is no limit.
    #[must_use]
    pub fn start(limits: Limits) -> Self {
        let start = Instant::now();
        Self {
            start,
            end: start.checked_add(limits.time),
            memory: MemoryLimits::new(limits.memory_bytes, limits.memory_set_by),
            measured: Mutex::default(),
        }
    }

    /// Why memory was refused, if it was.
    #[must_use]
    pub fn refusal(&self) -> Option<Refusal> {
        self.measured().refusal
    }

    fn measured(&self) -> MutexGuard<'_, Measured> {
        self.measured.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Budget for LimitedBudget {
    fn spend(&self, memory_bytes: u64) -> Result<(), Exhausted> {
        let now = Instant::now();
        let mut measured = self.measured();
        let memory = match measured.memory {
            Some((then, memory)) if now < then + MEASURE_EVERY => memory,
            _ => {
                let memory = MemoryUse::now();
                measured.memory = Some((now, memory));
                memory
            }
        };
        if let Some(refusal) = self.memory.refusal(memory, memory_bytes) {
            let known = measured.refusal.map_or(0, |known| known.needed_bytes);
            if refusal.needed_bytes > known {
                measured.refusal = Some(refusal);
            }
            return Err(Exhausted::Memory);
        }
        if self.end.is_some_and(|end| now >= end) {
            return Err(Exhausted::Time);
        }
        Ok(())
    }
}

pub(crate) fn judge_one(
    checker: &dyn Checker,
    input: &CheckInput<'_>,
    limits: Limits,
) -> CheckResult {
    let Ok(result) = run_checker::<Infallible>(checker.name(), limits, |budget| {
        Ok(checker.check(input, budget))
    });
    result
}

/// Runs a checker's fast path, which may decline the input (`None`). Also returns the reader's remarks.
pub(crate) fn judge_bytes(
    checker: &dyn Checker,
    source: &HistoryBytes<'_>,
    limits: Limits,
) -> Option<(CheckResult, Vec<String>)> {
    let mut remarks = Vec::new();
    let result = run_checker::<()>(checker.name(), limits, |budget| {
        let (result, noticed) = checker.check_bytes(source, budget).ok_or(())?;
        remarks = noticed;
        Ok(result)
    });
    Some((result.ok()?, remarks))
}

/// Gives a checker its budget, turns its panic into unknown, and trims its result.
fn run_checker<Declined>(
    name: &str,
    limits: Limits,
    check: impl FnOnce(&dyn Budget) -> Result<CheckResult, Declined>,
) -> Result<CheckResult, Declined> {
    let budget = LimitedBudget::start(limits);
    let result = catch_unwind(AssertUnwindSafe(|| check(&budget)))
        .unwrap_or_else(|panic| Ok(crashed(name, &*panic)))?;
    Ok(finish(result, &budget))
}

fn crashed(name: &str, panic: &(dyn Any + Send)) -> CheckResult {
    let text = panic_text(panic);
    let summary = format!("the checker crashed: {text}");
    let mut result = CheckResult::new(name, Verdict::Unknown, summary.clone());
    result.notes.push(Note {
        kind: "checker-crashed".to_owned(),
        severity: Severity::Error,
        text: summary,
    });
    result
}

/// Fills in how long it took and why it had too little memory, and keeps to the limits of a result.
fn finish(mut result: CheckResult, budget: &LimitedBudget) -> CheckResult {
    result.duration_ms = budget.start.elapsed().as_secs_f64() * 1000.0;
    if let Some(refusal) = budget.refusal()
        && result.verdict == Verdict::Unknown
    {
        result.summary = format!("{}: {refusal}", result.summary);
    }
    if result.notes.len() > NOTE_LIMIT {
        let more = result.notes.len() - (NOTE_LIMIT - 1);
        result.notes.truncate(NOTE_LIMIT - 1);
        result.notes.push(Note {
            kind: "more-notes".to_owned(),
            severity: Severity::Info,
            text: format!("There were {more} more notes."),
        });
    }
    result.witnesses.truncate(WITNESS_LIMIT);
    result
}

/// Runs the checkers in order, and merges their verdicts.
#[must_use]
pub fn judge(checkers: &[Box<dyn Checker>], input: &CheckInput<'_>, limits: Limits) -> VerdictFile {
    let results = checkers
        .iter()
        .map(|checker| judge_one(checker.as_ref(), input, limits));
    merge(results.collect())
}

/// A verdict file of results.
#[must_use]
pub fn merge(results: Vec<CheckResult>) -> VerdictFile {
    VerdictFile {
        format_version: FORMAT_VERSION,
        verdict: Verdict::merge(results.iter().map(|result| result.verdict)),
        results,
    }
}
