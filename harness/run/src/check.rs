//! Runs checkers within time and memory limits, and trims and merges their results.
//!
//! A checker that panics gives `unknown` with the panic message. The time limit applies per checker, the
//! memory limit to the whole process. Verdicts are deterministic unless a limit is reached.

use std::{
    any::Any,
    convert::Infallible,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Mutex, MutexGuard},
    time::{Duration, Instant},
};

use harness_core::{
    facts::UnknownCause,
    sync::Lock,
    verdict::{
        Budget, CheckInput, CheckResult, Checker, Exhausted, FORMAT_VERSION, HistoryBytes,
        NOTE_LIMIT, Severity, Verdict, VerdictFile, WITNESS_LIMIT,
    },
};

use crate::{
    memory::{MemoryLimits, MemoryRefusal, MemoryUse},
    worker::panic_text,
};

/// Minimum interval between memory measurements, each of which costs several hundred checker steps.
const MEASURE_EVERY: Duration = Duration::from_millis(2);

#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// How long each checker may take.
    pub time: Duration,
    /// How much memory the whole process may take, in bytes.
    pub memory_bytes: u64,
    /// The flag or command that sets the memory limit, for error messages.
    pub memory_set_by: &'static str,
}

impl Limits {
    /// The same without a limit of time.
    #[must_use]
    pub fn memory_only(self) -> Self {
        Self {
            time: Duration::MAX,
            ..self
        }
    }
}

/// The budget of one checker, or of loading a history.
#[derive(Debug)]
pub struct LimitedBudget {
    start: Instant,
    end: Option<Instant>,
    memory: MemoryLimits,
    measured: Mutex<MemoryMeasurement>,
}

#[derive(Debug, Default)]
struct MemoryMeasurement {
    /// The last measurement and its time.
    memory: Option<(Instant, MemoryUse)>,
    /// The largest refused request.
    refusal: Option<MemoryRefusal>,
}

impl LimitedBudget {
    /// Time counts from now. A time too long for the clock is no limit.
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
    pub fn refusal(&self) -> Option<MemoryRefusal> {
        self.measured().refusal
    }

    /// The limit that was reached, if any.
    pub(crate) fn cause(&self) -> UnknownCause {
        match self.refusal() {
            Some(refusal) => refusal.cause(),
            None if self.end.is_some_and(|end| Instant::now() >= end) => UnknownCause::Limit,
            None => UnknownCause::Other,
        }
    }

    fn measured(&self) -> MutexGuard<'_, MemoryMeasurement> {
        self.measured.locked()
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
    let mut result = CheckResult::unknown(name, summary.clone());
    result.note("checker-crashed", Severity::Error, summary);
    result
}

/// Adds the duration and any memory refusal, and truncates notes and witnesses.
fn finish(mut result: CheckResult, budget: &LimitedBudget) -> CheckResult {
    result.duration_ms = budget.start.elapsed().as_secs_f64() * 1000.0;
    result.set_cause(budget.cause());
    if let Some(refusal) = budget.refusal()
        && result.verdict == Verdict::Unknown
    {
        result.summary = format!("{}: {refusal}", result.summary);
    }
    if result.notes.len() > NOTE_LIMIT {
        let more = result.notes.len() - (NOTE_LIMIT - 1);
        result.notes.truncate(NOTE_LIMIT - 1);
        result.note(
            "more-notes",
            Severity::Info,
            format!("There were {more} more notes."),
        );
    }
    if !harness_checkers::internal::limits_own_witnesses(&result.checker) {
        result.witnesses.truncate(WITNESS_LIMIT);
    }
    result
}

/// Runs the checkers in order, and merges their verdicts.
pub fn judge(checkers: &[Box<dyn Checker>], input: &CheckInput<'_>, limits: Limits) -> VerdictFile {
    let results = checkers
        .iter()
        .map(|checker| judge_one(checker.as_ref(), input, limits));
    merge(results.collect())
}

/// Merges results into a verdict file.
pub fn merge(results: Vec<CheckResult>) -> VerdictFile {
    VerdictFile {
        format_version: FORMAT_VERSION,
        verdict: Verdict::merge(results.iter().map(|result| result.verdict)),
        results,
    }
}
