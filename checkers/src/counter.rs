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
//! With `linearizable: false` a stale read is a warning, unless it is a member's last of the run, or a process's
//! last with Jepsen's `:final?`. Without such final reads, a stale read cannot be told from a loss, and the verdict
//! is unknown.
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
    /// Leaving out acknowledged adds explains it.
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

/// The first read that lacked adds, and the last that lacked another amount than the final read. A sum does not show
/// which adds it has lost, but these two show when.
fn reads_around_loss<'a>(
    loss: &OutOfBounds<'a>,
    stale: &[OutOfBounds<'a>],
) -> Option<[&'a Operation; 2]> {
    let lost = loss.lack();
    let differs = |one: &&OutOfBounds<'a>| one.lack().high < lost.low || lost.high < one.lack().low;
    let first = stale.first()?;
    let last = stale.iter().rfind(differs).unwrap_or(first);
    Some([first.read, last.read])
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

/// The change to the counter. `None`: not an update. `Some(None)`: the amount is not an integer.
fn amount(operation: &Operation) -> Option<Option<i64>> {
    let given = operation.input.read();
    let by = match &*given {
        Value::Null => Some(1),
        given => words::whole(given),
    };
    match &*operation.f {
        "add" => Some(words::whole(&given)),
        "increment" => Some(by),
        "decrement" => Some(by.and_then(i64::checked_neg)),
        _ => None,
    }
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

fn check_one(input: &CheckInput<'_>, budget: &dyn Budget, allows_stale: bool) -> CheckResult {
    let operations = &input.history.operations;
    let mut steps: Vec<(u64, CounterEvent<'_>)> = Vec::new();
    let (mut reads, mut adds, mut read_attempted) = (0, 0_u64, false);
    let mut malformed: Vec<&Operation> = Vec::new();
    for operation in operations {
        let begin = operation.index;
        let ok = operation.outcome == Outcome::Ok;
        if &*operation.f == "read" {
            read_attempted = true;
            let seen = words::whole(&operation.output.read());
            match (seen, operation.completed_index) {
                _ if !ok => {}
                (Some(seen), Some(end)) => {
                    steps.push((begin, CounterEvent::ReadBegins(reads)));
                    steps.push((end, CounterEvent::ReadEnds(reads, operation, seen)));
                    reads += 1;
                }
                _ => malformed.push(operation),
            }
        } else if let Some(amount) = amount(operation) {
            let Some(amount) = amount else {
                if operation.outcome == Outcome::Fail {
                    continue;
                }
                let why = format!(
                    "operation {} changes the counter by {}, which is not a whole number: any sum may be right",
                    operation.index,
                    words::show(&operation.input)
                );
                let mut result = CheckResult::unknown(CHECKER.name, &*why);
                result.note("unreadable", Severity::Error, why);
                return result;
            };
            adds += u64::from(ok);
            if operation.outcome != Outcome::Fail {
                steps.push((begin, CounterEvent::AddInvoked(amount)));
            }
            if let Some(end) = operation.completed_index.filter(|_| ok) {
                steps.push((end, CounterEvent::AddAcknowledged(amount)));
            }
        }
    }
    if let Err(limit) = budget.spend((steps.len() * size_of::<(u64, CounterEvent<'_>)>()) as u64) {
        return CheckResult::unknown(CHECKER.name, format!("{limit} while collecting reads"));
    }
    steps.order_by_key(|(index, _)| *index);
    let (outside, largest) = walk(steps, reads);
    let last_reads = last_reads(input);
    let last = &last_reads.indices;
    let is_loss = |one: &OutOfBounds<'_>| one.lacks_adds && last.contains(&one.read.index);
    let (stale, mut violations): (Vec<_>, Vec<_>) = outside
        .into_iter()
        .partition(|one| allows_stale && one.lacks_adds && !is_loss(one));
    violations.order_by_key(|one| !is_loss(one));
    let shown = words::plural(reads, "read", "reads");
    let (verdict, summary) = if let Some(loss) = violations.first().filter(|one| is_loss(one)) {
        let (seen, least) = (loss.seen, loss.bounds.low);
        (
            Verdict::Invalid,
            format!("the counter ends at {seen}, but adds of {least} were acknowledged"),
        )
    } else if !violations.is_empty() {
        (
            Verdict::Invalid,
            format!(
                "{} of {shown} out of bounds",
                words::count(violations.len() as u64)
            ),
        )
    } else if reads == 0 && adds > 0 && !read_attempted {
        (
            Verdict::Valid,
            "no read was attempted, so the adds were not checked".to_owned(),
        )
    } else if reads == 0 {
        (Verdict::Unknown, "no read succeeded".to_owned())
    } else if !stale.is_empty() && last.is_empty() {
        (
            Verdict::Unknown,
            "reads lack acknowledged adds, and no final read shows whether those are lost"
                .to_owned(),
        )
    } else if !stale.is_empty() {
        let count = words::count(stale.len() as u64);
        (
            Verdict::Valid,
            format!("{count} of {shown} lacked acknowledged adds, which the final reads have"),
        )
    } else {
        (Verdict::Valid, format!("{shown} within bounds"))
    };
    let mut result = CheckResult::new(CHECKER.name, verdict, summary);
    result.looked_at = reads as u64 + adds;
    for one in &violations {
        let OutOfBounds {
            read, seen, bounds, ..
        } = one;
        let clock = TimeFormatter::spanning([read.invoked_ns, end_ns(read)]);
        let mut story = format!(
            "Process {} read {seen} between {} and {}; what was added allows {} to {}.",
            words::process(read),
            clock.at(read.invoked_ns),
            clock.at(end_ns(read)),
            bounds.low,
            bounds.high
        );
        let mut shown = vec![*read];
        let (kind, title) = if is_loss(one) {
            if let Some([first, last]) = reads_around_loss(one, &stale) {
                story += &format!(
                    " Reads began to lack adds at {}, and their lack last changed at {}.",
                    words::seconds(first.invoked_ns),
                    words::seconds(last.invoked_ns)
                );
                shown.splice(..0, [first, last]);
                shown.dedup_by_key(|read| read.index);
            }
            ("lost", "The counter has lost acknowledged adds.")
        } else {
            ("out-of-bounds", "A read of the counter is out of bounds.")
        };
        words::add_anomaly(&mut result, kind, title, story, &shown);
    }
    if !stale.is_empty() && !last_reads.unread.is_empty() {
        let readers = words::list(last_reads.unread.iter().cloned());
        let text =
            format!("no final read through {readers} succeeded: a loss there could not be seen");
        words::left_out(&mut result, "not-read", text);
    }
    if result.verdict == Verdict::Valid && !stale.is_empty() {
        result.note("stale", Severity::Warning, result.summary.clone());
    }
    if !read_attempted {
        result.note(
            "no-read",
            Severity::Warning,
            "no read was attempted, so a wrong sum could not be detected",
        );
    }
    if let Some(first) = malformed.first() {
        words::unreadable(&mut result, malformed.len(), first, "a whole number");
    } else if result.verdict == Verdict::Unknown && stale.is_empty() {
        words::nothing_judged(&mut result, input.history);
    }
    result.set_figure("read_count", reads);
    result.set_figure("add_count", adds);
    result.set_figure("out_of_bounds_count", violations.len());
    result.set_figure("largest_span", u64::try_from(largest).unwrap_or(u64::MAX));
    words::finish(result)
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

/// Reads out of bounds, and the largest distance between bounds.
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
