//! Checks that each read of a counter lies within the bounds that the adds allow.
//!
//! ```text
//! add 1 ├─ ok ─┤   add 5 ├──────── info ─────────
//! read                 ├─── → 1 … 6 ───┤   add 2 ├─ ok ─┤
//! ```
//!
//! An add *must* count if it was acknowledged before the read was invoked. It *may* count if it was invoked
//! before the read completed and did not fail. The lower bound sums the former and the negative ones among
//! the latter; the upper bound takes the positive ones instead. Based on Jepsen's counter, extended to
//! negative adds. Reads are checked one at a time, which is necessary but not sufficient for linearizability.
//!
//! With `linearizable: false` a stale read is only a warning, unless it is a final read. A final read is a member's
//! last read of the run, or a process's last read with Jepsen's `:final?`. Without final reads, a stale read cannot be
//! distinguished from a loss, and the verdict is unknown.
//!
//! A read of null counts as 0: most stores have no key before the first add, nor after they have lost it.
//!
//! A history with adds but no attempt to read is valid, as in Jepsen, with a warning. The verdict is unknown
//! if all reads failed or a value is not an integer. `[key, n]` pairs are checked per key (see `keyed`).

use harness_core::{
    history::{Operation, Outcome},
    order::OrderBy,
    verdict::{Budget, CheckInput, CheckResult, Checker, Severity, Verdict},
};
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    descriptor::{CheckerInfo, names, parse_options},
    final_reads,
    keyed::{self, ValueRole, ValueShape},
    selftest::{
        family::{Bug, Family},
        object::{self, BugSwitch, ObjectRequest, SimulatedObject},
    },
    set_full::last_reads::LastReads,
    verify::{self, Verifier},
    words::{self, TimeFormatter, end_ns},
};

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    name: "counter",
    about: "each read lies within the bounds that the adds allow",
    aliases: Vec::new,
    options: names::options::<Options>,
    models: Vec::new,
    make: |_, options| Ok(Box::new(parse_options::<Options>(options)?)),
    verifier: Verifier::PerKey {
        has_keys: verify::keys::in_counter,
        each: verify::classics::counter,
    },
    planted: || vec![planted_bugs()],
};

#[derive(Clone, Copy, Debug, Default)]
pub struct Counter;

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Options {
    /// Whether a stale read is invalid, which is the default.
    linearizable: Option<bool>,
}

struct OutOfBounds<'a> {
    read: &'a Operation,
    seen: i64,
    bounds: Bounds,
    /// Whether the value would be possible if some acknowledged adds were left out.
    lacks_adds: bool,
}

impl OutOfBounds<'_> {
    /// The least and the most that the read can lack. Adds of unknown outcome make the difference.
    fn lack(&self) -> Bounds {
        Bounds {
            low: self.bounds.low - i128::from(self.seen),
            high: self.bounds.high - i128::from(self.seen),
        }
    }
}

/// The first read that lacked adds, and the last read that lacked another amount than the final read does. A sum does
/// not show which adds it has lost, but these two reads show when it lost them.
fn reads_around_loss<'a>(
    loss: &OutOfBounds<'a>,
    stale: &[OutOfBounds<'a>],
) -> Option<[&'a Operation; 2]> {
    let lost = loss.lack();
    let differs =
        |read: &&OutOfBounds<'a>| read.lack().high < lost.low || lost.high < read.lack().low;
    let first = stale.first()?;
    let last = stale.iter().rfind(differs).unwrap_or(first);
    Some([first.read, last.read])
}

/// The acknowledged add with which the sum first exceeded `sum`. A later read of `sum` lacks that add or an earlier one,
/// so the loss reaches back at least so far. `None` if the counter can also fall.
fn first_add_beyond(operations: &[Operation], sum: i64) -> Option<&Operation> {
    let (mut acknowledged, mut first) = (0_i128, None);
    for operation in operations {
        match update_of(operation) {
            Some(Update::By(amount)) if amount < 0 => return None,
            Some(Update::By(amount)) if operation.outcome == Outcome::Ok => {
                acknowledged += i128::from(amount);
            }
            _ => {}
        }
        if acknowledged > i128::from(sum) {
            first.get_or_insert(operation);
        }
    }
    first
}

#[derive(Clone, Copy, Default)]
struct Bounds {
    low: i128,
    high: i128,
}

enum CounterEvent<'a> {
    /// An add is invoked: it may count from here on.
    AddInvoked(i64),
    /// An add is acknowledged: it must count in all reads invoked later.
    AddAcknowledged(i64),
    ReadBegins(usize),
    ReadEnds(usize, &'a Operation, i64),
}

/// What an operation other than a read does to the counter.
enum Update {
    By(i64),
    /// The amount is not a whole number.
    Unreadable,
}

/// `None` if the operation does not change the counter.
fn update_of(operation: &Operation) -> Option<Update> {
    let given = operation.input.read();
    let given_or_one = match &*given {
        Value::Null => Some(1),
        given => words::whole(given),
    };
    let amount = match &*operation.f {
        "add" => words::whole(&given),
        "increment" => given_or_one,
        "decrement" => given_or_one.and_then(i64::checked_neg),
        _ => return None,
    };
    Some(amount.map_or(Update::Unreadable, Update::By))
}

impl Checker for Counter {
    fn name(&self) -> &'static str {
        CHECKER.name
    }

    fn check(&self, input: &CheckInput<'_>, budget: &dyn Budget) -> CheckResult {
        Options::default().check(input, budget)
    }
}

impl Checker for Options {
    fn name(&self) -> &'static str {
        CHECKER.name
    }

    fn check(&self, input: &CheckInput<'_>, budget: &dyn Budget) -> CheckResult {
        let roles = [
            ("add", ValueRole::Argument(ValueShape::Integer)),
            ("increment", ValueRole::Argument(ValueShape::Amount)),
            ("decrement", ValueRole::Argument(ValueShape::Amount)),
            ("read", ValueRole::Returns(ValueShape::Integer)),
        ];
        keyed::judge(self.name(), input, budget, &roles, |input, budget| {
            check_one(input, budget, self.linearizable == Some(false))
        })
    }
}

/// The events of one counter's history, and the counts of its operations.
#[derive(Default)]
struct CounterHistory<'a> {
    /// Each event with its index in the history.
    events: Vec<(u64, CounterEvent<'a>)>,
    /// The reads that returned a whole number.
    reads: usize,
    acknowledged_adds: u64,
    was_read_attempted: bool,
    /// The reads that returned something else than a whole number.
    malformed_reads: Vec<&'a Operation>,
}

impl<'a> CounterHistory<'a> {
    /// Fails with the first update that may have taken effect, and whose amount is not a whole number.
    fn of(operations: &'a [Operation]) -> Result<Self, &'a Operation> {
        let mut history = Self::default();
        for operation in operations {
            if &*operation.f == "read" {
                history.add_read(operation);
            } else if operation.outcome != Outcome::Fail {
                match update_of(operation) {
                    Some(Update::By(amount)) => history.add_update(operation, amount),
                    Some(Update::Unreadable) => return Err(operation),
                    None => {}
                }
            }
        }
        Ok(history)
    }

    fn add_read(&mut self, read: &'a Operation) {
        self.was_read_attempted = true;
        if read.outcome != Outcome::Ok {
            return;
        }
        let sum = match &*read.output.read() {
            Value::Null => Some(0),
            sum => words::whole(sum),
        };
        let (Some(seen), Some(end)) = (sum, read.completed_index) else {
            self.malformed_reads.push(read);
            return;
        };
        let number = self.reads;
        self.events
            .push((read.index, CounterEvent::ReadBegins(number)));
        self.events
            .push((end, CounterEvent::ReadEnds(number, read, seen)));
        self.reads += 1;
    }

    fn add_update(&mut self, update: &Operation, amount: i64) {
        self.events
            .push((update.index, CounterEvent::AddInvoked(amount)));
        if update.outcome != Outcome::Ok {
            return;
        }
        self.acknowledged_adds += 1;
        if let Some(end) = update.completed_index {
            self.events
                .push((end, CounterEvent::AddAcknowledged(amount)));
        }
    }
}

/// The reads that are out of bounds, by what they mean.
#[derive(Default)]
struct WrongReads<'a> {
    /// Final reads that lack acknowledged adds.
    losses: Vec<OutOfBounds<'a>>,
    /// Other reads that lack acknowledged adds, if stale reads are allowed.
    stale: Vec<OutOfBounds<'a>>,
    others: Vec<OutOfBounds<'a>>,
}

impl<'a> WrongReads<'a> {
    fn classify(all: Vec<OutOfBounds<'a>>, last_reads: &LastReads, allows_stale: bool) -> Self {
        let mut wrong = Self::default();
        for read in all {
            if read.lacks_adds && last_reads.indices.contains(&read.read.index) {
                wrong.losses.push(read);
            } else if read.lacks_adds && allows_stale {
                wrong.stale.push(read);
            } else {
                wrong.others.push(read);
            }
        }
        wrong
    }

    fn violations(&self) -> usize {
        self.losses.len() + self.others.len()
    }
}

fn check_one(input: &CheckInput<'_>, budget: &dyn Budget, allows_stale: bool) -> CheckResult {
    let mut history = match CounterHistory::of(&input.history.operations) {
        Ok(history) => history,
        Err(update) => return unknown_because_of(update),
    };
    let mut events = std::mem::take(&mut history.events);
    if let Err(limit) = budget.spend(size_of_val(events.as_slice()) as u64) {
        return CheckResult::unknown(CHECKER.name, format!("{limit} while collecting reads"));
    }
    events.order_by_key(|(index, _)| *index);
    let (outside, largest_span) = walk(events, history.reads);
    let last_reads = last_reads(input);
    let wrong = WrongReads::classify(outside, &last_reads, allows_stale);

    let (verdict, summary) = verdict_of(&history, &wrong, &last_reads);
    let mut result = CheckResult::new(CHECKER.name, verdict, summary);
    result.looked_at = history.reads as u64 + history.acknowledged_adds;
    add_witnesses(&mut result, &wrong, &input.history.operations);
    if !wrong.stale.is_empty() {
        note_stale_reads(&mut result, &last_reads);
    }
    if !history.was_read_attempted {
        let text = "no read was attempted, so a wrong sum could not be detected";
        result.note("no-read", Severity::Warning, text);
    }
    if let Some(first) = history.malformed_reads.first() {
        let count = history.malformed_reads.len();
        words::unreadable(&mut result, count, first, "a whole number");
    } else if result.verdict == Verdict::Unknown && wrong.stale.is_empty() {
        words::nothing_judged(&mut result, input.history);
    }
    result.set_figure("read_count", history.reads);
    result.set_figure("add_count", history.acknowledged_adds);
    result.set_figure("out_of_bounds_count", wrong.violations());
    result.set_figure(
        "largest_span",
        u64::try_from(largest_span).unwrap_or(u64::MAX),
    );
    words::finish(result)
}

fn unknown_because_of(unreadable_update: &Operation) -> CheckResult {
    let why = format!(
        "operation {} changes the counter by {}, which is not a whole number: any sum may be right",
        unreadable_update.index,
        words::show(&unreadable_update.input)
    );
    let mut result = CheckResult::unknown(CHECKER.name, &*why);
    result.note("unreadable", Severity::Error, why);
    result
}

/// The verdict and its summary.
fn verdict_of(
    history: &CounterHistory<'_>,
    wrong: &WrongReads<'_>,
    last_reads: &LastReads,
) -> (Verdict, String) {
    let all_reads = words::plural(history.reads, "read", "reads");
    if let Some(loss) = wrong.losses.first() {
        let (seen, least) = (loss.seen, loss.bounds.low);
        let summary = format!("the counter ends at {seen}, but adds of {least} were acknowledged");
        return (Verdict::Invalid, summary);
    }
    if !wrong.others.is_empty() {
        let count = words::count(wrong.others.len() as u64);
        return (
            Verdict::Invalid,
            format!("{count} of {all_reads} out of bounds"),
        );
    }
    if !history.was_read_attempted && history.acknowledged_adds > 0 {
        let summary = "no read was attempted, so the adds were not checked";
        return (Verdict::Valid, summary.to_owned());
    }
    if history.reads == 0 {
        return (Verdict::Unknown, "no read succeeded".to_owned());
    }
    if wrong.stale.is_empty() {
        return (Verdict::Valid, format!("{all_reads} within bounds"));
    }
    if last_reads.indices.is_empty() {
        let summary =
            "reads lack acknowledged adds, and no final read shows whether those are lost";
        return (Verdict::Unknown, summary.to_owned());
    }
    let count = words::count(wrong.stale.len() as u64);
    let summary =
        format!("{count} of {all_reads} lacked acknowledged adds, which the final reads have");
    (Verdict::Valid, summary)
}

fn add_witnesses(result: &mut CheckResult, wrong: &WrongReads<'_>, operations: &[Operation]) {
    let lacking = wrong.losses.iter().chain(&wrong.stale);
    let lowest = lacking.map(|read| read.seen).min();
    let oldest_lost = lowest.and_then(|sum| first_add_beyond(operations, sum));
    for loss in &wrong.losses {
        let mut story = story_of(loss);
        let mut shown = vec![loss.read];
        if let Some([first, last]) = reads_around_loss(loss, &wrong.stale) {
            story += &format!(
                " Reads began to lack adds at {}, and their lack last changed at {}.",
                words::seconds(first.invoked_ns),
                words::seconds(last.invoked_ns)
            );
            shown = vec![first, last, loss.read];
            shown.dedup_by_key(|read| read.index);
        }
        if let Some(add) = oldest_lost {
            story += &format!(
                " The lowest read lacks an add from {} or earlier.",
                words::seconds(add.invoked_ns)
            );
            shown.insert(0, add);
        }
        let title = "The counter has lost acknowledged adds.";
        words::add_anomaly(result, "lost", title, story, &shown);
    }
    for other in &wrong.others {
        let title = "A read of the counter is out of bounds.";
        words::add_anomaly(
            result,
            "out-of-bounds",
            title,
            story_of(other),
            &[other.read],
        );
    }
}

fn story_of(wrong: &OutOfBounds<'_>) -> String {
    let read = wrong.read;
    let clock = TimeFormatter::spanning([read.invoked_ns, end_ns(read)]);
    format!(
        "Process {} read {} between {} and {}; what was added allows {} to {}.",
        words::process(read),
        wrong.seen,
        clock.at(read.invoked_ns),
        clock.at(end_ns(read)),
        wrong.bounds.low,
        wrong.bounds.high
    )
}

/// Stale reads are harmless only if the final reads show that nothing was lost.
fn note_stale_reads(result: &mut CheckResult, last_reads: &LastReads) {
    if !last_reads.unread.is_empty() {
        let readers = words::list(last_reads.unread.iter().cloned());
        let text =
            format!("no final read through {readers} succeeded: a loss there could not be seen");
        words::left_out(result, "not-read", text);
    }
    if result.verdict == Verdict::Valid {
        result.note("stale", Severity::Warning, result.summary.clone());
    }
}

/// The reads that must have every acknowledged add. In a run, `final-reads` reports the members that were not read.
fn last_reads(input: &CheckInput<'_>) -> LastReads {
    let is_read = |operation: &&Operation| &*operation.f == "read";
    if final_reads::are_marked(input) {
        let reads = Vec::from_iter(input.history.operations.iter().filter(is_read));
        return LastReads::among(&reads, None, input.meta);
    }
    let tries = final_reads::last_tries(input).into_values().flatten();
    let reads = tries.map(|(_, read)| read).filter(is_read);
    let answered = reads.filter(|read| read.outcome == Outcome::Ok);
    LastReads {
        indices: answered.map(|read| read.index).collect(),
        unread: Vec::new(),
    }
}

/// Goes through the events in order. Returns the reads that are out of bounds, and the widest bounds of any read.
fn walk(steps: Vec<(u64, CounterEvent<'_>)>, reads: usize) -> (Vec<OutOfBounds<'_>>, i128) {
    // Sums of the negative (`low`) and positive (`high`) adds that must count, and of those that may.
    let (mut sure, mut possible) = (Bounds::default(), Bounds::default());
    let mut at_begin = vec![Bounds::default(); reads];
    let (mut violations, mut largest) = (Vec::new(), 0);
    let add = |bounds: &mut Bounds, amount: i64| {
        if amount < 0 {
            bounds.low += i128::from(amount);
        } else {
            bounds.high += i128::from(amount);
        }
    };
    for (_, step) in steps {
        match step {
            CounterEvent::AddInvoked(amount) => add(&mut possible, amount),
            CounterEvent::AddAcknowledged(amount) => add(&mut sure, amount),
            CounterEvent::ReadBegins(read) => at_begin[read] = sure,
            CounterEvent::ReadEnds(read, operation, seen) => {
                let started = at_begin[read];
                let bounds = Bounds {
                    low: started.high + possible.low,
                    high: possible.high + started.low,
                };
                largest = largest.max(bounds.high - bounds.low);
                if !(bounds.low..=bounds.high).contains(&i128::from(seen)) {
                    violations.push(OutOfBounds {
                        read: operation,
                        seen,
                        bounds,
                        lacks_adds: (possible.low..=possible.high).contains(&i128::from(seen)),
                    });
                }
            }
        }
    }
    (violations, largest)
}

fn planted_bugs() -> Family {
    let bugs = vec![
        Bug::new("forgotten-add").found_by(CHECKER.name, &["out-of-bounds"]),
        Bug::new("double-add").found_by(CHECKER.name, &["out-of-bounds"]),
    ];
    object::family::<SimulatedCounter>(CHECKER.name, bugs)
}

const LAST_READS: usize = 2;
/// Large enough that the small adds cannot mask a bug.
const LARGE: i64 = 1_000;

/// Bugs: 0 an add is forgotten, 1 an add counts twice.
#[derive(Default)]
struct SimulatedCounter {
    sum: i64,
}

impl SimulatedObject for SimulatedCounter {
    fn next_request(&mut self, rng: &mut ChaCha8Rng, _process: usize) -> Option<ObjectRequest> {
        if rng.random() {
            return Some(ObjectRequest::reliable("read", Value::Null));
        }
        let small = rng.random_range(-3..=5);
        // Large adds always complete: an indeterminate one would widen the bounds.
        if rng.random_range(0..4) == 0 {
            return Some(ObjectRequest::reliable("add", json!(LARGE)));
        }
        Some(ObjectRequest::unreliable("add", json!(small)))
    }

    fn apply(
        &mut self,
        _rng: &mut ChaCha8Rng,
        _process: usize,
        request: &ObjectRequest,
        bug: &mut BugSwitch,
    ) -> Result<Value, &'static str> {
        let Some(amount) = request.input.as_i64() else {
            return Ok(json!(self.sum));
        };
        let large = amount == LARGE;
        if large && bug.fires(0) {
            return Ok(request.input.clone());
        }
        self.sum += amount;
        if large && bug.fires(1) {
            self.sum += amount;
        }
        Ok(request.input.clone())
    }

    fn final_request(&mut self, number: usize, _bug: &mut BugSwitch) -> Option<ObjectRequest> {
        (number < LAST_READS).then(|| ObjectRequest::reliable("read", Value::Null))
    }
}
