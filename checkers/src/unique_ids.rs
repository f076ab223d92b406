//! Checks that a system never hands out the same identifier twice.
//!
//! `generate` returns an identifier of any type. Two equal acknowledged ones are a violation. Indeterminate
//! operations are ignored. A null, or identifiers of several types, make the verdict unknown.
//! Based on Jepsen's unique-ids.

use std::collections::HashMap;

use harness_core::{
    history::{Operation, Outcome},
    verdict::{Budget, CheckInput, CheckResult, Checker, Verdict},
};
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use crate::{
    descriptor::CheckerInfo,
    descriptor::names,
    reply::Types,
    selftest::{
        family::{Bug, Family},
        object::{self, BugSwitch, ObjectRequest, SimulatedObject},
    },
    verify::{self, Verifier},
    words::{self, TimeFormatter, end_ns},
};

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    name: "unique-ids",
    about: "no identifier is handed out twice",
    aliases: Vec::new,
    options: names::options::<()>,
    models: Vec::new,
    make: |_, _| Ok(Box::new(UniqueIds)),
    verifier: Verifier::Each(verify::classics::ids),
    planted: || vec![planted_bugs()],
};

/// Estimated memory per identifier.
const ENTRY_BYTES: usize = 64;

#[derive(Clone, Copy, Debug, Default)]
pub struct UniqueIds;

impl Checker for UniqueIds {
    fn name(&self) -> &'static str {
        CHECKER.name
    }

    fn check(&self, input: &CheckInput<'_>, budget: &dyn Budget) -> CheckResult {
        let attempts: Vec<&Operation> = input
            .history
            .operations
            .iter()
            .filter(|operation| &*operation.f == "generate")
            .collect();
        if let Err(limit) = budget.spend((attempts.len() * ENTRY_BYTES) as u64) {
            return CheckResult::unknown(
                self.name(),
                format!("{limit} while collecting identifiers"),
            );
        }
        let mut first: HashMap<&Value, &Operation> = HashMap::new();
        let mut twice: Vec<(&Operation, &Operation)> = Vec::new();
        let succeeded = attempts
            .iter()
            .copied()
            .filter(|one| one.outcome == Outcome::Ok);
        let (nulls, given): (Vec<_>, Vec<_>) = succeeded.partition(|one| one.output.is_null());
        let usual = given
            .first()
            .map_or(Types::NONE, |one| Types::of(&one.output));
        let mistyped = given
            .iter()
            .copied()
            .filter(|one| Types::of(&one.output) != usual);
        if let Some(unknown) =
            words::undecidable(self.name(), mistyped, &format!("{usual}, like the first"))
        {
            return unknown;
        }
        let acknowledged = given.len();
        for operation in given {
            let known = *first.entry(&operation.output).or_insert(operation);
            if !std::ptr::eq(known, operation) {
                twice.push((known, operation));
            }
        }
        let shown = words::plural(acknowledged, "identifier", "identifiers");
        let (verdict, summary) = if !twice.is_empty() {
            (
                Verdict::Invalid,
                format!(
                    "{} of {shown} had been handed out before",
                    words::count(twice.len() as u64)
                ),
            )
        } else if acknowledged == 0 {
            (Verdict::Unknown, "no identifier was handed out".to_owned())
        } else {
            (Verdict::Valid, format!("{shown}, all different"))
        };
        let mut result = CheckResult::new(self.name(), verdict, summary);
        result.looked_at = attempts.len() as u64;
        if verdict == Verdict::Unknown {
            words::nothing_judged(&mut result, input.history);
        }
        if let Some(first) = nulls.first() {
            words::unreadable(&mut result, nulls.len(), first, "an identifier");
        }
        for (one, other) in &twice {
            let clock = TimeFormatter::spanning([end_ns(one), end_ns(other)]);
            let story = format!(
                "Process {} was given {} at {}; process {} was given it again at {}.",
                words::process(one),
                words::show(&one.output),
                clock.at(end_ns(one)),
                words::process(other),
                clock.at(end_ns(other))
            );
            let title = "An identifier was handed out twice.";
            words::add_anomaly(&mut result, "duplicated", title, story, &[one, other]);
        }
        result.set_figure("attempt_count", attempts.len());
        result.set_figure("acknowledged_count", acknowledged);
        result.set_figure("duplicated_count", twice.len());
        names::qualify(words::finish(result), input, &["generate"])
    }
}

fn planted_bugs() -> Family {
    let bugs = vec![Bug::new("reused-id").found_by(CHECKER.name, &["duplicated"])];
    object::family::<SimulatedIds>(CHECKER.name, bugs)
}

/// Bug 0: an identifier is handed out again.
#[derive(Default)]
struct SimulatedIds {
    next: u64,
}

impl SimulatedObject for SimulatedIds {
    fn next_request(&mut self, _rng: &mut ChaCha8Rng, _process: usize) -> Option<ObjectRequest> {
        Some(ObjectRequest::reliable("generate", Value::Null))
    }

    fn apply(
        &mut self,
        rng: &mut ChaCha8Rng,
        _process: usize,
        _request: &ObjectRequest,
        bug: &mut BugSwitch,
    ) -> Result<Value, &'static str> {
        if self.next > 0 && bug.fires(0) {
            return Ok(json!(rng.random_range(0..self.next)));
        }
        self.next += 1;
        Ok(json!(self.next - 1))
    }
}
