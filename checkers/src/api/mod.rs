//! `api`: a cluster is one machine to its user, so its answers need no expected values.
//!
//! | module | job |
//! | --- | --- |
//! | [`call`], `calls` | the operations of the workload, and reading them from a history |
//! | [`fields`], `items`, [`oracle`] | comparing answers |
//! | `moving` | what changes by itself |
//! | `judge` | what faults excuse |
//! | `failure`, `table` | the witness and the signature, and the answers side by side |
//! | `routes` | what became of each route |
//! | `behaviour` | what is compared with a base |
//!
//! The workload's tests plant a bug for each anomaly in a small product.

mod behaviour;
pub mod call;
mod calls;
mod failure;
pub mod fields;
mod items;
mod judge;
pub(crate) mod moving;
pub mod oracle;
mod planted;
pub(crate) mod receipt;
mod routes;
mod table;
#[cfg(test)]
mod tests;
mod verify;

use std::collections::BTreeSet;

use harness_core::{
    facts::WitnessFacts,
    history::{History, Outcome},
    internal::{Effect, Effects},
    meta::record::RunSettings,
    operation::{ClusterChange, OperationKinds},
    verdict::{Budget, CheckInput, CheckResult, Checker, Severity, Verdict, VerdictFile, Witness},
};
use serde::Deserialize;

use self::{
    behaviour::Behaviour, calls::Calls, failure::Failure, judge::Judge, oracle::Anomaly,
    routes::Reach,
};
pub use self::{
    behaviour::{Expectation, differences},
    failure::ShownFailure,
};
use crate::{
    descriptor::{CheckerInfo, option_names, parse_options},
    requests::{
        conditions::Conditions,
        request::{self, ChangeRequest},
    },
    verify::Verifier,
    words,
};

pub const NAME: &str = "api";
/// The figure with a [`ShownFailure`] for each witness.
const FAILURES: &str = "api_failures";
/// The figure with the result of each route.
const ROUTES: &str = "api_routes";
/// More than other checkers keep, because each witness has its own signature, and known ones must not crowd out a new one.
const MAX_WITNESSES: usize = 100;

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    options: option_names::<ApiChecker>,
    verifier: Verifier::All(verify::verify),
    planted: || vec![planted::family()],
    ..CheckerInfo::new(
        NAME,
        "all members answer the requests of the API as one machine would",
        |_, options| Ok(Box::new(parse_options::<ApiChecker>(options)?)),
    )
};

/// `None` for the witness of another checker.
pub fn shown_failure(verdict: &VerdictFile, witness: &Witness) -> Option<ShownFailure> {
    let result = verdict
        .results
        .iter()
        .find(|result| result.checker == NAME)?;
    let position = result.witnesses.iter().position(|own| own == witness)?;
    ShownFailure::deserialize(&result.figures.get(FAILURES)?[position]).ok()
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct ApiChecker {
    expect: Option<Expectation>,
}

impl Checker for ApiChecker {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, input: &CheckInput<'_>, budget: &dyn Budget) -> CheckResult {
        let calls = match calls::of(input.history) {
            Ok(calls) => calls,
            Err(why) => return CheckResult::unknown(NAME, why),
        };
        let changes = request::changes(input, &OperationKinds::of(input.meta));
        let rules = RunSettings::of(input.meta)
            .request_rules
            .unwrap_or_default();
        let judge = Judge {
            input,
            calls: &calls,
            conditions: Conditions::new(input, &rules, &changes),
            losses_ns: losses_ns(input, &changes),
        };
        let mut result = CheckResult::new(NAME, Verdict::Valid, "");
        let (mut failures, mut has_success) = (Vec::new(), false);
        let mut doubt = None;
        if let Some(expectation) = &self.expect {
            let behaviour = Behaviour::of(&calls);
            failures.extend(expectation.failure(&behaviour));
            doubt = (!behaviour.has_sent(expectation))
                .then(|| format!("{expectation}, but was never answered"));
        }
        for ended in calls.values().filter(|ended| judge.can_judge(ended)) {
            if let Err(limit) = budget.spend(0) {
                doubt = Some(format!("{limit} while comparing the answers"));
                break;
            }
            result.looked_at += 1;
            has_success |= ended
                .exchanges()
                .iter()
                .any(|(_, _, answer)| answer.is_success());
            failures.extend(judge.failure(ended));
        }
        if !has_success {
            doubt.get_or_insert(
                "no request succeeded while the cluster could certainly serve".to_owned(),
            );
        }
        add_routes(&mut result, &calls);
        add_deferrals(&mut result, &calls);
        if !failures.is_empty() {
            add_failures(&mut result, failures);
        } else if let Some(why) = doubt {
            (result.verdict, result.summary) = (Verdict::Unknown, why);
        }
        result
    }
}

impl Expectation {
    fn failure(&self, behaviour: &Behaviour<'_>) -> Option<Failure> {
        Some(Failure::of_outcomes(
            Anomaly::Unexpected,
            &self.to_string(),
            &[behaviour.breach(self)?],
        ))
    }

    /// What the checker would say of this expectation alone.
    pub fn result(&self, history: &History) -> CheckResult {
        let mut result = CheckResult::new(NAME, Verdict::Valid, "");
        if let Some(failure) = self.failure(&Behaviour::of(&calls::of(history).unwrap_or_default()))
        {
            add_failures(&mut result, vec![failure]);
        }
        result
    }
}

/// Gives the first failure of each signature a witness.
fn add_failures(result: &mut CheckResult, mut failures: Vec<Failure>) {
    let (mut details, mut shown) = (BTreeSet::new(), Vec::new());
    failures.retain(|failure| details.insert(failure.detail.clone()));
    result.verdict = Verdict::Invalid;
    result.summary = format!(
        "{}; {}",
        words::plural(failures.len(), "failure", "failures"),
        result.summary
    );
    for failure in failures.into_iter().take(MAX_WITNESSES) {
        let mut facts = WitnessFacts::default();
        facts.detail = Some(failure.detail);
        result.add_kept_witness(failure.witness, facts);
        shown.push(failure.shown);
    }
    result.set_figure(FAILURES, shown);
}

fn losses_ns(input: &CheckInput<'_>, changes: &[ChangeRequest<'_>]) -> Vec<(u64, u64)> {
    let losing = changes.iter().filter(|change| {
        let loses = change.removes(&change.member)
            || change.changes(ClusterChange::Wipe)
            || change.changes(ClusterChange::DropsOthers);
        loses && change.outcome != Outcome::Fail
    });
    let wipes = input
        .faults
        .iter()
        .filter(|fault| Effects::of(&fault.kind).has(Effect::DeletesData));
    let wipes = wipes.map(|fault| (fault.intended_ns, fault.healed_ns.unwrap_or(u64::MAX)));
    losing
        .map(|change| (change.start_ns, change.end_ns))
        .chain(wipes)
        .collect()
}

/// The client has already waited as asked, and followed each redirect that it may follow.
fn add_deferrals(result: &mut CheckResult, calls: &Calls<'_>) {
    let exchanges = calls.values().flat_map(|ended| ended.exchanges());
    let deferred: Vec<_> = exchanges
        .filter(|(_, _, answer)| answer.is_deferral())
        .collect();
    if let Some((request, members, answer)) = deferred.first() {
        let text = format!(
            "{} only said to ask later or elsewhere, and could not be compared. The first was for {} through {}: {answer}.",
            words::plural(deferred.len(), "answer", "answers"),
            request.label(),
            members.join(", "),
        );
        result.note("requests-deferred", Severity::Warning, text);
    }
}

fn add_routes(result: &mut CheckResult, calls: &Calls<'_>) {
    let routes = routes::results(calls);
    let count = |reach| routes.values().filter(|route| route.reach == reach).count();
    result.summary = format!(
        "of {} routes, {} succeeded, {} were refused and {} never sent; {} of {} calls judged",
        routes.len(),
        count(Reach::Succeeded),
        count(Reach::Refused),
        count(Reach::NeverSent),
        words::count(result.looked_at),
        words::count(calls.len()),
    );
    result.set_figure(ROUTES, routes);
}
