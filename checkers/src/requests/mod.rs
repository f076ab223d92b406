//! `requests`: a valid request succeeds within a bound, on a cluster that can serve it.
//!
//! 1. A request is judged only if the run proves both: that it was valid, and that the cluster could serve it.
//!    In doubt it is left out. The result counts the failures that were left out, by their reasons.
//! 2. What a system documents as refused is valid. Each system declares that in its [`RequestRules`].
//! 3. Time counts only while the nodes had the processor. An error on a starved machine is a warning.
//! 4. A signature names the request, the kind of breach, and whether a member was down. It has no error text.
//!
//! | module | job |
//! | --- | --- |
//! | `request` | lists the changes of the cluster, from the history and the scenario's steps |
//! | `conditions` | says when the cluster could serve, and which members it had |
//! | `changes` | judges joins, removals, roles, transfers and procedures |
//! | `assertions` | judges the assertion of a check that has failed |
//! | `hooks` | judges the hooks of joins and removals |
//! | `effects` | judges whether joins and removals have reached every member when they succeed |
//! | `starts` | judges the starts of daemons |
//! | `stops` | judges their graceful stops |
//! | `data` | judges reads and writes |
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

use self::conditions::{Conditions, Hindrance};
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

/// What the parts of the checker share.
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

    /// The longest wait for a processor among those that a request needs: a majority of the members, each node that
    /// led in this time, and `node`. `None` if none of them was measured.
    fn waited(&self, node: Option<&str>, from_ns: u64, until_ns: u64) -> Option<WaitedTime> {
        let members = self.conditions.members(from_ns);
        let mut needed = Vec::from_iter(self.conditions.lost_leads(from_ns, until_ns));
        needed.extend(self.conditions.leader(until_ns));
        needed.extend(node);
        let own = needed
            .iter()
            .filter_map(|node| self.waits.of_node(node, from_ns, until_ns));
        own.chain(self.waits.of_majority(&members, from_ns, until_ns))
            .min_by_key(|time| time.counted_ns())
    }

    /// The part of this time in which those nodes had the processor.
    fn counted_ns(&self, node: Option<&str>, from_ns: u64, until_ns: u64) -> u64 {
        let waited = self.waited(node, from_ns, until_ns);
        waited.map_or(until_ns.saturating_sub(from_ns), WaitedTime::counted_ns)
    }
}

/// A request that did not get its expected outcome.
struct Breach {
    /// The name of the request.
    request: String,
    /// What it did, for the signature: `fails`.
    verb: String,
    /// The member that was down.
    down: Option<String>,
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

/// What has been judged so far.
#[derive(Default)]
struct Tally {
    changes: usize,
    starts: usize,
    data_requests: usize,
    breaches: Vec<Breach>,
    /// The failures that were not judged.
    left_out: BTreeMap<Hindrance, usize>,
    /// A sentence for each failure that a starved machine may explain.
    starved: Vec<String>,
}

impl Tally {
    fn leave_out(&mut self, hindrance: Hindrance) {
        *self.left_out.entry(hindrance).or_default() += 1;
    }

    fn summary(&self) -> String {
        let counts = [
            words::plural(self.changes, "change", "changes"),
            words::plural(self.starts, "start", "starts"),
            words::plural(self.data_requests, "data request", "data requests"),
        ];
        let [changes, starts, data] = counts;
        let left_out = match self.left_out.values().sum() {
            0 => String::new(),
            count => format!(
                "; {} not judged",
                words::plural(count, "failure", "failures")
            ),
        };
        format!("{changes}, {starts} and {data} ended as expected{left_out}")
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
        for (hindrance, count) in &self.left_out {
            let failures = words::plural(*count, "failure was", "failures were");
            let text = format!("{failures} not judged, because {}", hindrance.reason());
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
