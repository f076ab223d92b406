//! `requests`: a valid request succeeds within a bound, on a cluster that can serve it.
//!
//! A *breach* is a request that must succeed, but fails, takes too long or lacks a promised effect.
//!
//! 1. A request is judged only if the run proves that it was valid and that the cluster could serve it. Otherwise it
//!    is skipped. The result counts the skipped failures by their reasons.
//! 2. A refusal that the system documents is no breach. Each system declares its refusals in its [`RequestRules`].
//! 3. Time counts only while the nodes had the processor. An error on a machine that was starved of processor time is
//!    only a warning.
//! 4. A signature names the request, the kind of breach, and whether a member was down. It has no error text.
//!
//! | module | job |
//! | --- | --- |
//! | `request` | lists the changes of the cluster, from the history and the scenario's steps |
//! | `conditions` | says when the cluster could serve, and which members it had |
//! | `changes` | judges joins, removals, roles, transfers and procedures |
//! | `assertions` | reports a failed assertion of a check |
//! | `hooks` | judges the hooks of joins and removals |
//! | `effects` | judges whether joins and removals have reached every member when they succeed |
//! | `starts` | judges the starts of daemons |
//! | `stops` | judges the graceful stops of daemons |
//! | `data` | judges reads and writes |
//! | `voters` | lists which members had a vote |
//!
//! The checker knows no names of procedures or data operations. It asks `OperationKinds`, so it also judges the
//! requests of a workload that a program adds.

mod assertions;
mod changes;
pub(crate) mod conditions;
mod data;
mod effects;
mod hooks;
mod planted;
pub(crate) mod request;
mod starts;
mod stops;
#[cfg(test)]
mod tests;
mod voters;

use std::collections::BTreeMap;

pub use harness_core::meta::record::requests::{DocumentedRefusal, RequestRules};
use harness_core::{
    facts::WitnessFacts,
    meta::record::requests,
    operation::OperationKinds,
    verdict::{Budget, CheckInput, CheckResult, Checker, Severity, Verdict, Witness},
};

use self::conditions::{Conditions, SkipReason};
use crate::{
    descriptor::{CheckerInfo, option_names, parse_options},
    processor::{ProcessorWaits, WaitedTime},
    service::MS,
    verify::{self, Verifier},
    words,
};

pub const NAME: &str = requests::CHECKER;
/// The kind of the warning about a failure on a starved machine.
const STARVED: &str = "starved";
/// A signature keeps this many witnesses, so that a frequent breach leaves room for the others.
const WITNESSES_PER_SIGNATURE: usize = 2;

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    options: option_names::<RequestRules>,
    verifier: Verifier::WithFacts(verify::requests::witness),
    planted: || vec![planted::family()],
    ..CheckerInfo::new(
        NAME,
        "a valid request succeeds within a bound, on a cluster that can serve it",
        |_, options| Ok(Box::new(RequestChecker(parse_options(options)?))),
    )
};

struct RequestChecker(RequestRules);

/// The run and the facts derived from it, which all modules of the checker read.
struct RunFacts<'a> {
    input: CheckInput<'a>,
    rules: &'a RequestRules,
    kinds: OperationKinds,
    conditions: Conditions<'a>,
    waits: ProcessorWaits,
}

impl RunFacts<'_> {
    fn bound_ns(&self) -> u64 {
        self.rules.bound_ms.saturating_mul(MS)
    }

    /// The longest wait for a processor among the nodes that a request needs: a majority of the members, each node that
    /// led in this time, and `node`. Returns `None` if none of these nodes was measured.
    fn longest_wait(&self, node: Option<&str>, from_ns: u64, until_ns: u64) -> Option<WaitedTime> {
        let members = self.conditions.members(from_ns);
        let mut needed: Vec<_> = self.conditions.deposed_leaders(from_ns, until_ns).collect();
        needed.extend(self.conditions.leader(until_ns));
        needed.extend(node);
        let of_needed = needed
            .iter()
            .filter_map(|node| self.waits.of_node(node, from_ns, until_ns));
        of_needed
            .chain(self.waits.of_majority(&members, from_ns, until_ns))
            .min_by_key(|time| time.counted_ns())
    }

    /// The part of this time in which the nodes that a request needs had the processor.
    fn counted_ns(&self, node: Option<&str>, from_ns: u64, until_ns: u64) -> u64 {
        let waited = self.longest_wait(node, from_ns, until_ns);
        waited.map_or(until_ns.saturating_sub(from_ns), WaitedTime::counted_ns)
    }
}

/// A request that did not get its expected outcome.
struct Breach {
    /// The name of the request.
    request: String,
    /// The words that follow the request's name in the signature, such as `fails`.
    verb: String,
    /// The member that was down during the request, if any.
    down: Option<String>,
    /// The member that the request was about.
    member: Option<String>,
    witness: Witness,
}

impl Breach {
    /// Ids of signatures are hashes of these words: never change them.
    fn detail(&self) -> String {
        let situation = match self.down {
            Some(_) => " with a member down",
            None => "",
        };
        format!("{} {}{situation}", self.request, self.verb)
    }
}

/// The counts of judged requests, and the breaches found so far.
#[derive(Default)]
struct Tally {
    changes: usize,
    starts: usize,
    data_requests: usize,
    breaches: Vec<Breach>,
    /// The number of failures that were not judged, for each reason.
    skipped: BTreeMap<SkipReason, usize>,
    /// A sentence for each failure that a starved machine may explain.
    starved: Vec<String>,
}

impl Tally {
    fn skip(&mut self, reason: SkipReason) {
        *self.skipped.entry(reason).or_default() += 1;
    }

    fn summary(&self) -> String {
        let changes = words::plural(self.changes, "change", "changes");
        let starts = words::plural(self.starts, "start", "starts");
        let data = words::plural(self.data_requests, "data request", "data requests");
        let skipped = match self.skipped.values().sum() {
            0 => String::new(),
            count => format!(
                "; {} not judged",
                words::plural(count, "failure", "failures")
            ),
        };
        format!("{changes}, {starts} and {data} ended as expected{skipped}")
    }

    fn into_result(self) -> CheckResult {
        let judged = self.changes + self.starts + self.data_requests;
        let mut result = match judged {
            0 => {
                let why = "no request met a cluster that could certainly serve it";
                CheckResult::new(NAME, Verdict::NotApplicable, why)
            }
            _ => CheckResult::new(NAME, Verdict::Valid, self.summary()),
        };
        result.looked_at = judged as u64;
        result.set_figure("change_count", self.changes);
        result.set_figure("start_count", self.starts);
        result.set_figure("data_request_count", self.data_requests);
        for (reason, count) in &self.skipped {
            let failures = words::plural(*count, "failure was", "failures were");
            let text = format!("{failures} not judged, because {}", reason.describe());
            result.note("not-judged", Severity::Info, text);
        }
        for text in self.starved {
            result.note(STARVED, Severity::Warning, text);
        }
        add_breaches(&mut result, self.breaches);
        words::finish(result)
    }
}

fn add_breaches(result: &mut CheckResult, breaches: Vec<Breach>) {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for breach in breaches {
        let detail = breach.detail();
        let count = counts.entry(detail.clone()).or_default();
        *count += 1;
        if *count > WITNESSES_PER_SIGNATURE {
            continue;
        }
        let mut facts = WitnessFacts::default();
        facts.detail = Some(detail);
        facts.subject = Some(breach.request);
        facts.member = breach.member;
        result.verdict = Verdict::Invalid;
        result.add_witness(breach.witness, facts);
    }
    if !counts.is_empty() {
        let describe = |(detail, count): (String, usize)| match count {
            1 => detail,
            _ => format!("{detail} ({} times)", words::count(count)),
        };
        result.summary = words::list(counts.into_iter().map(describe));
    }
}

impl Checker for RequestChecker {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, input: &CheckInput<'_>, budget: &dyn Budget) -> CheckResult {
        let kinds = OperationKinds::of(input.meta);
        let changes = request::changes(input, &kinds);
        let run = RunFacts {
            input: *input,
            rules: &self.0,
            conditions: Conditions::new(input, &self.0, &changes),
            kinds,
            waits: ProcessorWaits::of(input),
        };
        let mut tally = Tally::default();
        changes::judge(&run, &changes, &mut tally);
        assertions::judge(&run, &mut tally);
        hooks::judge(&run, &changes, &mut tally);
        effects::judge(&run, &changes, &mut tally);
        starts::judge(&run, &mut tally);
        stops::judge(&run, &mut tally);
        match data::judge(&run, budget, &mut tally) {
            Err(limit) if tally.breaches.is_empty() => {
                CheckResult::unknown(NAME, format!("{limit} while judging the data requests"))
            }
            _ => tally.into_result(),
        }
    }
}
