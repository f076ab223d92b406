//! Checks that a queue delivers each enqueued element exactly once, in any order, and nothing else.
//!
//! The operations are `enqueue`, `dequeue` (null, or a failure with the word `empty` or `exhausted`, means an
//! empty queue) and `drain` (returns a list). A value is:
//! - **lost** if it was acknowledged more often than it can have been dequeued;
//! - **duplicated** if it has more dequeues than possible enqueues, unless `at_least_once` is set;
//! - **unexpected** if it was dequeued before any enqueue of it that did not fail.
//!
//! Detecting a loss needs a drain or an empty dequeue that was invoked after the last acknowledged enqueue.
//! Without one the verdict is `unknown`. An indeterminate dequeue explains one missing element, an
//! indeterminate drain any number, if their times fit (see `excuses`); otherwise the verdict is `unknown`.
//! An `ok` drain without a list proves no loss and gives `unknown`, unless it
//! returns null and nothing is missing. Histories of `[key, value]` pairs are checked per key (see `keyed`).
//! A run is valid only if it has also finished its drain ([`DrainState`]). One that has not still proves a loss, if
//! nothing more came out while a member kept finding the queue empty. Based on Jepsen's total-queue, which allows duplicates.

mod excuses;
mod planted;

use std::collections::BTreeMap;

use harness_core::{
    facts::UnknownCause,
    history::{Operation, Outcome},
    length,
    meta::record::{DrainState, Measurements, keys},
    verdict::{Budget, CheckInput, CheckResult, Checker, Severity, Verdict},
};
use serde::Deserialize;

use crate::{
    descriptor::names,
    descriptor::{CheckerInfo, parse_options},
    final_reads::{self, ANSWER_LIMIT},
    keyed::{self, ValueRole, ValueShape},
    reach,
    reply::Types,
    verify::{self, Verifier},
    words::{self, TimeFormatter, end_ns},
};

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    name: NAME,
    about: "each enqueued element is dequeued once, in any order",
    aliases: Vec::new,
    options: names::options::<Options>,
    models: Vec::new,
    make: |_, options| Ok(Box::new(TotalQueue::new(parse_options(options)?))),
    verifier: Verifier::PerKey {
        has_keys: verify::keys::in_queue,
        each: verify::collections::queue,
    },
    planted: || vec![planted::family()],
};

pub const NAME: &str = "total-queue";
/// Error kind of a dequeue that found nothing.
pub const EMPTY: &str = "empty";
/// Jepsen's clients write one of these as the error or as the value of such a dequeue.
const EMPTY_WORDS: [&str; 2] = [EMPTY, "exhausted"];
/// The key under which a run's record stores [`Measurements::drain`].
pub const DRAINED: &str = keys::QUEUE_DRAINED;
const WITNESSES_PER_KIND: usize = 3;
/// Estimated memory per value.
const ENTRY_BYTES: usize = 160;

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// Whether the queue may deliver twice.
    pub at_least_once: bool,
}

#[derive(Clone, Debug, Default)]
pub struct TotalQueue {
    options: Options,
}

impl TotalQueue {
    pub fn new(options: Options) -> Self {
        Self { options }
    }
}

/// The operations on one value.
#[derive(Default)]
struct QueuedValue<'a> {
    acknowledged: Vec<&'a Operation>,
    /// Enqueues that may have taken effect.
    tried: usize,
    failed: Option<&'a Operation>,
    /// Index of the first enqueue's invocation that may have taken effect.
    first_try: Option<u64>,
    taken: Vec<&'a Operation>,
}

#[derive(Default)]
struct QueueAnalysis<'a> {
    /// By JSON text.
    values: BTreeMap<String, QueuedValue<'a>>,
    last_acknowledged: Option<u64>,
    /// The operation that was invoked last among those that found the queue empty.
    last_empty: Option<&'a Operation>,
    /// Dequeues and drains that may have taken elements without a record.
    indeterminate: Vec<&'a Operation>,
    /// How many elements may have been dequeued without a record. `None`: any number.
    unseen: Option<usize>,
    /// Successful drains that returned no list.
    opaque_drains: Vec<&'a Operation>,
    dequeues: usize,
}

/// Whether a failed operation gives an empty queue as its reason. An error counts before the value.
pub(crate) fn says_empty(failed: &Operation) -> bool {
    let value = failed.output.read();
    let word = match &failed.error {
        Some(error) => Some(&*error.kind),
        None => value.as_str(),
    };
    word.is_some_and(|word| EMPTY_WORDS.contains(&word))
}

fn analyze(operations: &[Operation]) -> QueueAnalysis<'_> {
    let mut analysis = QueueAnalysis {
        unseen: Some(0),
        ..QueueAnalysis::default()
    };
    for operation in operations {
        match &*operation.f {
            "enqueue" => {
                let fate = analysis
                    .values
                    .entry(operation.input.read().to_string())
                    .or_default();
                if operation.outcome == Outcome::Fail {
                    fate.failed = Some(operation);
                    continue;
                }
                fate.tried += 1;
                fate.first_try.get_or_insert(operation.index);
                if operation.outcome == Outcome::Ok {
                    fate.acknowledged.push(operation);
                    analysis.last_acknowledged =
                        analysis.last_acknowledged.max(operation.completed_index);
                }
            }
            f @ ("dequeue" | "drain") => {
                analysis.dequeues += 1;
                let drains = f == "drain";
                let nothing = match operation.outcome {
                    Outcome::Ok if drains => {
                        if !operation.output.is_array() {
                            analysis.unseen = None;
                            analysis.opaque_drains.push(operation);
                            analysis.indeterminate.push(operation);
                        }
                        for value in operation.output.as_array().into_iter().flatten() {
                            analysis
                                .values
                                .entry(value.to_string())
                                .or_default()
                                .taken
                                .push(operation);
                        }
                        true
                    }
                    Outcome::Ok if operation.output.is_null() => true,
                    Outcome::Ok => {
                        analysis
                            .values
                            .entry(operation.output.read().to_string())
                            .or_default()
                            .taken
                            .push(operation);
                        false
                    }
                    Outcome::Fail => says_empty(operation),
                    Outcome::Info => {
                        analysis.unseen =
                            analysis.unseen.filter(|_| !drains).map(|number| number + 1);
                        analysis.indeterminate.push(operation);
                        false
                    }
                };
                if nothing {
                    analysis.last_empty = Some(operation);
                }
            }
            _ => {}
        }
    }
    analysis
}

/// Whether a drain that ran to its limit found the queue empty for [`ANSWER_LIMIT`] after the last element. A member that
/// fails all the while keeps the drain from finishing, but is no reason for the others to lack the elements.
fn has_stayed_empty(input: &CheckInput<'_>) -> bool {
    let phase = input.meta.phase(final_reads::PHASE);
    let Some(phase) = phase.filter(|phase| phase.end_ns.is_some()) else {
        return false;
    };
    let start_ns = phase.start_ns.unsigned_abs();
    let mut nodes = input.meta.nodes.iter();
    if nodes.any(|node| reach::out_of_reach(input, &node.name, start_ns).is_some()) {
        return false;
    }
    let operations = input.history.operations.iter().rev();
    let of_drain = operations.take_while(|it| it.invoked_ns >= start_ns);
    let mut empty = of_drain
        .filter(|it| &*it.f == "dequeue")
        .take_while(|it| it.outcome != Outcome::Ok || it.output.is_null())
        .filter(|it| it.outcome == Outcome::Ok || says_empty(it));
    let (last, first) = (empty.next(), empty.last());
    last.zip(first).is_some_and(|(last, first)| {
        end_ns(last).saturating_sub(first.invoked_ns) >= length::ns(ANSWER_LIMIT)
    })
}

/// The result if elements came out with a type that none went in with.
fn mistyped(operations: &[Operation]) -> Option<CheckResult> {
    let enqueues = operations.iter().filter(|one| &*one.f == "enqueue");
    let enqueued: Types = enqueues.map(|one| Types::of(&one.input.read())).collect();
    let taken = |one: &Operation| match (&*one.f, one.outcome) {
        ("dequeue", Outcome::Ok) => Types::of(&one.output),
        ("drain", Outcome::Ok) => one
            .output
            .as_array()
            .into_iter()
            .flatten()
            .map(Types::of)
            .collect(),
        _ => Types::NONE,
    };
    let mistyped = operations.iter().filter(|one| !enqueued.admit(taken(one)));
    words::undecidable(CHECKER.name, mistyped, &enqueued.to_string())
}

impl Checker for TotalQueue {
    fn name(&self) -> &'static str {
        CHECKER.name
    }

    fn check(&self, input: &CheckInput<'_>, budget: &dyn Budget) -> CheckResult {
        let roles = [
            ("enqueue", ValueRole::Argument(ValueShape::Anything)),
            ("dequeue", ValueRole::Returns(ValueShape::Anything)),
            ("drain", ValueRole::Returns(ValueShape::Collection)),
        ];
        keyed::judge(self.name(), input, budget, &roles, |input, budget| {
            self.check_one(input, budget)
        })
    }
}

impl TotalQueue {
    fn check_one(&self, input: &CheckInput<'_>, budget: &dyn Budget) -> CheckResult {
        if let Some(unknown) = mistyped(&input.history.operations) {
            return unknown;
        }
        let analysis = analyze(&input.history.operations);
        if let Err(limit) = budget.spend((analysis.values.len() * ENTRY_BYTES) as u64) {
            return CheckResult::unknown(self.name(), format!("{limit} while collecting values"));
        }
        let acknowledged: usize = analysis
            .values
            .values()
            .map(|fate| fate.acknowledged.len())
            .sum();
        let (mut duplicated, mut unexpected) = (Vec::new(), Vec::new());
        let mut missing: Vec<&Operation> = Vec::new();
        for (value, fate) in &analysis.values {
            let early = fate.taken.iter().find(|taken| {
                let end = taken.completed_index.unwrap_or(u64::MAX);
                fate.first_try.is_none_or(|tried| tried > end)
            });
            if let Some(early) = early {
                unexpected.push((value, fate, *early));
            } else if fate.taken.len() > fate.tried && !self.options.at_least_once {
                duplicated.push((value, fate));
            }
            // Of equal elements, the earliest count as missing: most dequeues can have taken those.
            let short = fate.acknowledged.len().saturating_sub(fate.taken.len());
            missing.extend(&fate.acknowledged[..short]);
        }
        let is_cut_short = Measurements::of(input.meta).drain == Some(DrainState::Unfinished);
        let last_empty = analysis.last_empty.map(|operation| operation.index);
        let drained =
            (!is_cut_short || has_stayed_empty(input)) && last_empty > analysis.last_acknowledged;
        let unexcused = excuses::unexcused(&missing, &analysis.indeterminate, analysis.last_empty);
        let excused = analysis.unseen.unwrap_or(usize::MAX);
        let lost = if drained {
            missing.len().saturating_sub(excused)
        } else {
            0
        };
        let broken = lost + duplicated.len() + unexpected.len() > 0;
        let elements = words::plural(
            acknowledged,
            "acknowledged element",
            "acknowledged elements",
        );
        let (verdict, summary) = if broken {
            let found = words::tally(&[
                (lost, "lost"),
                (duplicated.len(), "duplicated"),
                (unexpected.len(), "unexpected"),
            ]);
            (Verdict::Invalid, format!("{found} of {elements}"))
        } else if acknowledged == 0 {
            (Verdict::Unknown, "no enqueue was acknowledged".to_owned())
        } else if is_cut_short {
            let left = words::count(missing.len() as u64);
            (
                Verdict::Unknown,
                format!("the drain did not finish, and {left} of {elements} had not come out"),
            )
        } else if !drained {
            (Verdict::Unknown, "no operation found the queue empty after the last acknowledged enqueue: a loss could not be seen".to_owned())
        } else if let Some(first) = unexcused.first() {
            (
                Verdict::Unknown,
                excuses::doubt(first, unexcused.len(), &elements),
            )
        } else if !missing.is_empty() {
            let left = words::count(missing.len() as u64);
            (
                Verdict::Valid,
                format!(
                    "{left} of {elements} did not come out, but indeterminate dequeues may have taken as many"
                ),
            )
        } else {
            (Verdict::Valid, format!("{elements} came out"))
        };
        let mut result = CheckResult::new(self.name(), verdict, summary);
        result.looked_at = (acknowledged + analysis.dequeues) as u64;
        let mut opaque = analysis.opaque_drains.iter();
        let opaque = opaque.find(|drain| !drain.output.is_null() || !missing.is_empty());
        if let Some(first) = opaque {
            let expected = "a list of elements";
            words::unreadable(&mut result, analysis.opaque_drains.len(), first, expected);
        } else if verdict == Verdict::Unknown && is_cut_short {
            result.set_cause(UnknownCause::NodeUnread);
        } else if verdict == Verdict::Unknown && drained && !unexcused.is_empty() {
            result.note("probably-lost", Severity::Error, result.summary.clone());
        } else if verdict == Verdict::Unknown {
            words::nothing_judged(&mut result, input.history);
        } else if verdict == Verdict::Valid && !missing.is_empty() {
            result.note("maybe-lost", Severity::Warning, result.summary.clone());
        }
        for (value, fate, early) in unexpected.iter().take(WITNESSES_PER_KIND) {
            let why = match fate.failed {
                _ if fate.first_try.is_some() => "its enqueue was invoked only later".to_owned(),
                Some(failed) => format!(
                    "process {} had tried to enqueue it, and that enqueue failed",
                    failed.process
                ),
                None => "no process ever tried to enqueue it".to_owned(),
            };
            report_violation(
                &mut result,
                "unexpected",
                "An element was dequeued that had not been enqueued.",
                fate.failed.as_slice(),
                early,
                &format!("dequeued {value}, but {why}"),
            );
        }
        for (value, fate) in duplicated.iter().take(WITNESSES_PER_KIND) {
            if let [before @ .., last] = fate.taken.as_slice() {
                let times = before.len() + 1;
                report_violation(
                    &mut result,
                    "duplicated",
                    "An element was dequeued too often.",
                    before,
                    last,
                    &format!(
                        "dequeued {value}, which was dequeued {times} times in all but enqueued at most {}",
                        words::plural(fate.tried, "time", "times")
                    ),
                );
            }
        }
        if lost > 0 {
            // The elements that no dequeue explains are the best witnesses.
            let is_excused =
                |put: &&&Operation| unexcused.iter().all(|other| other.index != put.index);
            let others = missing.iter().filter(is_excused);
            for put in unexcused.iter().chain(others).take(WITNESSES_PER_KIND) {
                report_violation(
                    &mut result,
                    "lost",
                    "An element was never dequeued.",
                    &[],
                    put,
                    &format!(
                        "enqueued {}; the queue was later found empty, but no process dequeued it",
                        put.input.read()
                    ),
                );
            }
        }
        result.set_figure("acknowledged_count", acknowledged);
        result.set_figure("missing_count", missing.len());
        result.set_figure("lost_count", lost);
        result.set_figure("duplicated_count", duplicated.len());
        if self.options.at_least_once {
            let again = analysis
                .values
                .values()
                .filter(|fate| fate.taken.len() > fate.tried);
            result.set_figure("redelivered_count", again.count());
        }
        result.set_figure("unexpected_count", unexpected.len());
        result.set_figure("unseen_dequeue_count", analysis.unseen);
        words::finish(result)
    }
}

fn report_violation(
    result: &mut CheckResult,
    kind: &str,
    title: &str,
    others: &[&Operation],
    culprit: &Operation,
    action: &str,
) {
    let clock = TimeFormatter::spanning([culprit.invoked_ns, end_ns(culprit)]);
    let story = format!(
        "Between {} and {} process {} {action}.",
        clock.at(culprit.invoked_ns),
        clock.at(end_ns(culprit)),
        words::process(culprit)
    );
    result.note(kind, Severity::Error, story.clone());
    let operations: Vec<&Operation> = others.iter().copied().chain([culprit]).collect();
    result
        .witnesses
        .push(words::blame_last(kind, title, story, &operations));
}
