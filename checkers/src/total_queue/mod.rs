//! Checks that a queue delivers each enqueued element exactly once, in any order, and nothing else.
//!
//! The operations are `enqueue`, `dequeue` (null or a failure of kind `empty` means an empty queue) and
//! `drain` (returns a list). A value is:
//! - **lost** if it was acknowledged more often than it can have been dequeued;
//! - **duplicated** if it has more dequeues than possible enqueues, unless `at_least_once` is set;
//! - **unexpected** if it was dequeued before any enqueue of it that did not fail.
//!
//! Detecting a loss needs a drain or an empty dequeue that was invoked after the last acknowledged enqueue.
//! Without one the verdict is `unknown`. An indeterminate dequeue explains one missing element, an
//! indeterminate drain any number. An `ok` drain without a list proves no loss and gives `unknown`, unless it
//! returns null and nothing is missing. Histories of `[key, value]` pairs are checked per key (see `keyed`).
//! A run must also have finished its drain ([`DRAINED`]). Based on Jepsen's total-queue, which allows duplicates.

use std::collections::{BTreeMap, VecDeque};

use harness_core::{
    facts::UnknownCause,
    history::{Operation, Outcome},
    verdict::{Budget, CheckInput, CheckResult, Checker, Severity, Verdict},
};
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    descriptor::names,
    descriptor::{CheckerInfo, parse_options},
    keyed::{self, ValueRole, ValueShape},
    reply::Types,
    selftest::{
        family::{ANY_KIND, Bug, Family, Judge},
        object::{self, BugSwitch, ObjectRequest, SimulatedObject},
    },
    verify::{self, Verifier},
    words::{self, TimeFormatter, end_ns},
};

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    name: "total-queue",
    about: "each enqueued element is dequeued once, in any order",
    aliases: Vec::new,
    options: names::options::<Options>,
    models: Vec::new,
    make: |_, options| Ok(Box::new(TotalQueue::new(parse_options(options)?))),
    verifier: Verifier::PerKey {
        has_keys: verify::keys::in_queue,
        each: verify::collections::queue,
    },
    planted: || vec![planted_bugs()],
};

/// Error kind of a dequeue that found nothing.
pub const EMPTY: &str = "empty";
/// The field of `workload_options` that says whether a run has finished its drain.
pub const DRAINED: &str = "queue_drained";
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
    /// Index of the last invocation that found the queue empty.
    last_empty: Option<u64>,
    /// How many elements may have been dequeued without a record. `None`: any number.
    unseen: Option<usize>,
    /// Successful drains that returned no list.
    opaque_drains: Vec<&'a Operation>,
    dequeues: usize,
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
                    Outcome::Fail => operation
                        .error
                        .as_ref()
                        .is_some_and(|error| error.kind == EMPTY),
                    Outcome::Info => {
                        analysis.unseen =
                            analysis.unseen.filter(|_| !drains).map(|number| number + 1);
                        false
                    }
                };
                if nothing {
                    analysis.last_empty = analysis.last_empty.max(Some(operation.index));
                }
            }
            _ => {}
        }
    }
    analysis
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
        let (mut missing, mut duplicated, mut unexpected) = (Vec::new(), Vec::new(), Vec::new());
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
            let short = fate.acknowledged.len().saturating_sub(fate.taken.len());
            missing.extend(std::iter::repeat_n((value, fate), short));
        }
        let is_cut_short = input.meta.workload_options[DRAINED] == false;
        let drained = !is_cut_short && analysis.last_empty > analysis.last_acknowledged;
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
            for (value, fate) in missing.iter().take(WITNESSES_PER_KIND) {
                if let Some(put) = fate.acknowledged.last() {
                    report_violation(
                        &mut result,
                        "lost",
                        "An element was never dequeued.",
                        &[],
                        put,
                        &format!(
                            "enqueued {value}; the queue was later found empty, but no process dequeued it"
                        ),
                    );
                }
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

fn planted_bugs() -> Family {
    let judges = vec![Judge::new(CHECKER.name), Judge::new("fifo-queue")];
    let bugs = vec![
        Bug::new("lost-element")
            .found_by(CHECKER.name, &["lost"])
            .found_by("fifo-queue", ANY_KIND),
        Bug::new("delivered-twice")
            .found_by(CHECKER.name, &["duplicated"])
            .found_by("fifo-queue", ANY_KIND),
        Bug::new("from-nowhere")
            .found_by(CHECKER.name, &["unexpected"])
            .found_by("fifo-queue", ANY_KIND),
        Bug::new("overtaken").found_by("fifo-queue", ANY_KIND),
        Bug::new("unsaid-drain")
            .found_by(CHECKER.name, &["unreadable"])
            .found_by("fifo-queue", &["model"]),
    ];
    Family::of_operations("queue", judges, bugs, object::histories::<SimulatedQueue>())
}

/// Bugs: 0 an element is lost, 1 one is delivered twice, 2 one is invented, 3 the newest overtakes the rest,
/// 4 a drain does not return its elements.
#[derive(Default)]
struct SimulatedQueue {
    held: VecDeque<u64>,
    next: u64,
    emptied: bool,
}

/// Minimum queue length for bug 3, so that the enqueues of the first and last element do not overlap.
const OVERTAKES_FROM: usize = 8;

impl SimulatedObject for SimulatedQueue {
    fn next_request(&mut self, rng: &mut ChaCha8Rng, _process: usize) -> Option<ObjectRequest> {
        if rng.random_range(0..5) < 2 {
            return Some(ObjectRequest::reliable("dequeue", Value::Null));
        }
        self.next += 1;
        Some(ObjectRequest::unreliable("enqueue", json!(self.next)))
    }

    fn apply(
        &mut self,
        _rng: &mut ChaCha8Rng,
        _process: usize,
        request: &ObjectRequest,
        bug: &mut BugSwitch,
    ) -> Result<Value, &'static str> {
        if let Some(element) = request.input.as_u64() {
            if !bug.fires(0) {
                self.held.push_back(element);
            }
            return Ok(request.input.clone());
        }
        if request.f == "drain" {
            self.held.clear();
            self.emptied = true;
            return Ok(json!("exhausted"));
        }
        if bug.fires(2) {
            return Ok(json!(1_000_000));
        }
        let enough = self.held.len() >= OVERTAKES_FROM;
        if enough && bug.fires(3) {
            return Ok(json!(self.held.pop_back()));
        }
        match self.held.pop_front() {
            Some(element) => {
                if bug.fires(1) {
                    self.held.push_front(element);
                }
                Ok(json!(element))
            }
            None => {
                self.emptied = true;
                Err(EMPTY)
            }
        }
    }

    fn final_request(&mut self, number: usize, bug: &mut BugSwitch) -> Option<ObjectRequest> {
        if number == 0 {
            self.emptied = false;
            if bug.fires(4) {
                return Some(ObjectRequest::unreliable("drain", Value::Null));
            }
        }
        (!self.emptied).then(|| ObjectRequest::reliable("dequeue", Value::Null))
    }
}
