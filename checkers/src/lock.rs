//! Checks that a lock has at most one owner at a time.
//!
//! ```text
//! p1  acquire ├─ ok ─┤ ═══════ surely has it ═══════ ├─ release ─┤
//! p2                      acquire ├─ ok ─┤ ═══ …                    ← two owners
//! ```
//!
//! A process certainly holds the lock from the completion of an `ok` `acquire` until it next invokes a
//! `release` or `acquire` that does not fail, or else to the end. Such intervals must not overlap. A process
//! must also not have more `ok` releases than possible acquisitions. Indeterminate operations prove nothing
//! (a release that timed out may be retried), and reentrant acquisition is allowed. An operation's value
//! identifies the lock; without values there is a single lock.
//!
//! A lock with a lease passes on when its holder is paused or cut off for that long. That is invalid too, since two
//! processes then act as owners. With the option `lease_ms` it has a kind of its own, `lease-expired`, so that knowing
//! it hides no lock that is given away earlier.
//!
//! This is only mutual exclusion, which has small witnesses. For linearizability, use `linearizable` with
//! the model `mutex` or `owned-mutex`.

use std::{collections::HashMap, time::Duration};

use harness_core::{
    event::Process,
    history::{Operation, Outcome},
    length,
    order::OrderBy,
    verdict::{Budget, CheckInput, CheckResult, Checker, Verdict},
};
use rand_chacha::ChaCha8Rng;
use serde::Deserialize;
use serde_json::Value;

use crate::{
    descriptor::{CheckerInfo, names, parse_options},
    selftest::{
        family::{ANY_KIND, Bug, Family, Judge},
        object::{self, BugSwitch, ObjectRequest, SimulatedObject},
    },
    verify::{self, Verifier},
    words::{self, TimeFormatter, end_ns},
};

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    name: "lock",
    about: "a lock has one owner at a time",
    aliases: Vec::new,
    options: names::options::<LeaseOptions>,
    models: Vec::new,
    make: |_, options| Ok(Box::new(LeasedLockChecker(parse_options(options)?))),
    verifier: Verifier::Each(verify::classics::lock),
    planted: || vec![planted_bugs()],
};

pub(crate) const LEASE_EXPIRED: &str = "lease-expired";
/// Estimated memory per hold.
const HOLD_BYTES: usize = 64;

#[derive(Clone, Copy, Debug, Default)]
pub struct LockChecker;

/// The released name of [`LockChecker`].
pub use self::LockChecker as Lock;

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct LeaseOptions {
    /// After this long, the product may give the lock of a holder that it does not hear from to another.
    lease_ms: Option<u64>,
    /// What the product documents about that, with its source. It is added to the witnesses of `lease-expired`.
    explanation: Option<String>,
}

/// [`LockChecker`] with options.
struct LeasedLockChecker(LeaseOptions);

/// An interval in which a process certainly held the lock.
struct LockHold<'a> {
    acquire: &'a Operation,
    release: Option<&'a Operation>,
    /// The holder's first release that failed, and so did not end the hold.
    failed_release: Option<&'a Operation>,
    from: u64,
    to: u64,
}

impl LockHold<'_> {
    /// What the holder did to give the lock up, as the rest of a sentence about the holder.
    fn describe_end(&self, clock: TimeFormatter) -> String {
        let Some(failed) = self.failed_release else {
            return match self.release {
                Some(release) => format!(
                    "began to release it only at {}",
                    clock.at(release.invoked_ns)
                ),
                None if self.to == u64::MAX => "never released it".to_owned(),
                None => "had not released it".to_owned(),
            };
        };
        let reason = failed.error.as_ref().map(|error| {
            let text = if error.message.is_empty() {
                &error.kind
            } else {
                &error.message
            };
            format!(" ({})", words::error_excerpt(text))
        });
        format!(
            "asked to release it at {}, which failed at {}{}",
            clock.at(failed.invoked_ns),
            clock.at(end_ns(failed)),
            reason.unwrap_or_default()
        )
    }
}

impl Checker for LockChecker {
    fn name(&self) -> &'static str {
        CHECKER.name
    }

    fn check(&self, input: &CheckInput<'_>, budget: &dyn Budget) -> CheckResult {
        LeasedLockChecker(LeaseOptions::default()).check(input, budget)
    }
}

impl LeasedLockChecker {
    /// The lease, if it can have run out before the second process got the lock.
    fn expired_lease(&self, first: &LockHold<'_>, second: &LockHold<'_>) -> Option<Duration> {
        let age_ns = end_ns(second.acquire).saturating_sub(first.acquire.invoked_ns);
        let lease = self.0.lease_ms.map(Duration::from_millis);
        lease.filter(|lease| Duration::from_nanos(age_ns) >= *lease)
    }

    fn add_overlap(&self, result: &mut CheckResult, first: &LockHold<'_>, second: &LockHold<'_>) {
        let (one, other) = (first.acquire, second.acquire);
        let clock = TimeFormatter::spanning([end_ns(one), end_ns(other)]);
        let until = first.describe_end(clock);
        let story = format!(
            "Process {} got the lock at {} and {until}; process {} got it at {}.",
            words::process(one),
            clock.at(end_ns(one)),
            words::process(other),
            clock.at(end_ns(other))
        );
        let involved: Vec<&Operation> =
            [Some(one), first.failed_release, first.release, Some(other)]
                .into_iter()
                .flatten()
                .collect();
        let Some(lease) = self.expired_lease(first, second) else {
            let title = "Two processes held the lock at once.";
            return words::add_anomaly(result, "two-owners", title, story, &involved);
        };
        let title = "A process held the lock past its lease, and another got it.";
        let story = format!("{story} The lease is {}.", length::write(lease));
        let shown = result.witnesses.len();
        words::add_anomaly(result, LEASE_EXPIRED, title, story, &involved);
        if let Some(witness) = result.witnesses.get_mut(shown) {
            witness.explanation.clone_from(&self.0.explanation);
        }
    }
}

impl Checker for LeasedLockChecker {
    fn name(&self) -> &'static str {
        CHECKER.name
    }

    fn check(&self, input: &CheckInput<'_>, budget: &dyn Budget) -> CheckResult {
        let operations = &input.history.operations;
        let mut holds: HashMap<&Value, Vec<LockHold<'_>>> = HashMap::new();
        let mut held: HashMap<(&Value, Process), usize> = HashMap::new();
        // Acquisitions that may have succeeded, minus acknowledged releases.
        let mut may_have: HashMap<(&Value, Process), usize> = HashMap::new();
        let mut not_held: Vec<&Operation> = Vec::new();
        let mut acquired = 0_usize;
        for operation in operations {
            let key = (&*operation.input, operation.process);
            let (acquires, releases) = (&*operation.f == "acquire", &*operation.f == "release");
            if operation.outcome == Outcome::Fail || !(acquires || releases) {
                if let Some(&at) = held.get(&key).filter(|_| releases)
                    && let Some(of_lock) = holds.get_mut(&*operation.input)
                {
                    of_lock[at].failed_release.get_or_insert(operation);
                }
                continue;
            }
            // The process's next operation on the lock ends its certain hold.
            if let Some(at) = held.remove(&key)
                && let Some(of_lock) = holds.get_mut(&*operation.input)
            {
                of_lock[at].to = operation.index;
                of_lock[at].release = Some(operation).filter(|_| releases);
            }
            let ok = operation.outcome == Outcome::Ok;
            let may = may_have.entry(key).or_default();
            if acquires {
                *may += 1;
            } else if ok && *may == 0 {
                not_held.push(operation);
            } else if ok {
                *may -= 1;
            }
            if acquires && ok {
                acquired += 1;
                let of_lock = holds.entry(&operation.input).or_default();
                held.insert(key, of_lock.len());
                of_lock.push(LockHold {
                    acquire: operation,
                    release: None,
                    failed_release: None,
                    from: operation.completed_index.unwrap_or(operation.index),
                    to: u64::MAX,
                });
            }
        }
        if let Err(limit) = budget.spend((acquired * HOLD_BYTES) as u64) {
            return CheckResult::unknown(self.name(), format!("{limit} while collecting owners"));
        }
        let mut overlaps = overlaps(&mut holds);
        // Only the first few are shown, and an expired lease must not take the place of a worse one.
        overlaps.order_by_key(|(first, second)| {
            (self.expired_lease(first, second).is_some(), second.from)
        });
        let violations = overlaps.len() + not_held.len();
        let shown = words::plural(acquired, "acquisition", "acquisitions");
        let (verdict, summary) = if violations > 0 {
            (
                Verdict::Invalid,
                format!(
                    "{} of {shown} while another process held the lock, {} by a non-owner",
                    words::count(overlaps.len() as u64),
                    words::plural(not_held.len(), "release", "releases")
                ),
            )
        } else if acquired == 0 {
            (Verdict::Unknown, "no process acquired the lock".to_owned())
        } else {
            (Verdict::Valid, format!("{shown}, one owner at a time"))
        };
        let mut result = CheckResult::new(self.name(), verdict, summary);
        result.looked_at = operations.len() as u64;
        if verdict == Verdict::Unknown {
            words::nothing_judged(&mut result, input.history);
        }
        for (first, second) in &overlaps {
            self.add_overlap(&mut result, first, second);
        }
        for release in not_held {
            let clock = TimeFormatter::spanning([release.invoked_ns, end_ns(release)]);
            let story = format!(
                "Process {} released the lock at {} successfully, although it did not hold it.",
                words::process(release),
                clock.at(end_ns(release))
            );
            let title = "A process released a lock that it did not hold.";
            words::add_anomaly(&mut result, "not-owner", title, story, &[release]);
        }
        result.set_figure("acquired_count", acquired);
        result.set_figure("two_owners_count", overlaps.len());
        names::qualify(words::finish(result), input, &["acquire", "release"])
    }
}

/// Overlapping holds of one lock. Each hold is paired with the earlier hold that ends last.
fn overlaps<'a, 'b>(
    holds: &'b mut HashMap<&Value, Vec<LockHold<'a>>>,
) -> Vec<(&'b LockHold<'a>, &'b LockHold<'a>)> {
    let mut found = Vec::new();
    for of_lock in holds.values_mut() {
        of_lock.order_by_key(|hold| hold.from);
        let mut farthest: Option<&LockHold<'_>> = None;
        for hold in of_lock.iter() {
            if let Some(before) = farthest.filter(|before| hold.from < before.to) {
                found.push((before, hold));
            }
            if farthest.is_none_or(|before| before.to < hold.to) {
                farthest = Some(hold);
            }
        }
    }
    found
}

fn planted_bugs() -> Family {
    let judges = vec![
        Judge::new(CHECKER.name),
        Judge::with_model("linearizable", "owned-mutex"),
    ];
    let bugs = vec![
        Bug::new("two-owners")
            .found_by(CHECKER.name, &["two-owners"])
            .found_by("linearizable", ANY_KIND),
    ];
    Family::of_operations("lock", judges, bugs, object::histories::<SimulatedLock>())
}

/// Bug 0: the lock is given to a second process.
#[derive(Default)]
struct SimulatedLock {
    owner: Option<usize>,
    /// Per process: it believes that it holds the lock and has not invoked a release.
    has: Vec<bool>,
    /// Both owners, once the bug is planted: they keep the lock for ever.
    double_owners: Option<[usize; 2]>,
}

impl SimulatedObject for SimulatedLock {
    fn next_request(&mut self, _rng: &mut ChaCha8Rng, process: usize) -> Option<ObjectRequest> {
        if self.has.len() <= process {
            self.has.resize(process + 1, false);
        }
        if self
            .double_owners
            .is_some_and(|both| both.contains(&process))
        {
            return None;
        }
        let holds = std::mem::take(&mut self.has[process]);
        let f = if holds { "release" } else { "acquire" };
        Some(ObjectRequest::reliable(f, Value::Null))
    }

    fn apply(
        &mut self,
        _rng: &mut ChaCha8Rng,
        process: usize,
        request: &ObjectRequest,
        bug: &mut BugSwitch,
    ) -> Result<Value, &'static str> {
        if request.f == "release" {
            if self.owner == Some(process) {
                self.owner = None;
            }
            return Ok(Value::Null);
        }
        match self.owner {
            None => self.owner = Some(process),
            Some(owner) if self.has[owner] && bug.fires(0) => {
                self.double_owners = Some([owner, process]);
            }
            Some(_) => return Err("held"),
        }
        self.has[process] = true;
        Ok(Value::Null)
    }
}
