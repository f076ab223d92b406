//! Signatures for runs that are unknown. A change can keep a checker from judging, for example if a kind of request
//! never succeeds. Beside a base whose runs are judged, that is a failure like any other.

use harness_core::{
    meta::Meta,
    operation::OperationKinds,
    signature::{ID_DIGITS, Signature},
    verdict::{CheckResult, Verdict, VerdictFile},
};
use harness_workloads::{membership::digest, scenario::ScenarioFile};

use crate::stored_campaign::is_expected_of_a_search;

/// No checker has a witness of this kind.
const KIND: &str = "unknown-verdict";

pub fn is_unknown(signature: &Signature) -> bool {
    signature.kind == KIND
}

/// One signature for each checker that could not judge.
pub fn signatures(meta: &Meta, verdict: &VerdictFile) -> Vec<Signature> {
    let results = unknown_results(verdict);
    results.map(|result| signature(meta, result)).collect()
}

/// The signature of the first checker that could not judge, unless the scenario itself explains that.
pub fn unexplained(
    meta: &Meta,
    verdict: &VerdictFile,
    scenario: &ScenarioFile,
) -> Option<Signature> {
    // In an invalid run, other checkers are often unknown because of the failure.
    if verdict.verdict != Verdict::Unknown || !scenario.skip.is_empty() {
        return None;
    }
    let mut steps = scenario.steps.iter();
    let has_obstacle = !scenario.lanes.is_empty()
        || steps.any(|step| step.fault.is_some() || step.fail_by.is_some());
    let kinds = OperationKinds::of(meta);
    unknown_results(verdict)
        .find(|result| !has_obstacle || !is_expected_of_a_search(result, &kinds))
        .map(|result| signature(meta, result))
}

fn unknown_results(verdict: &VerdictFile) -> impl Iterator<Item = &CheckResult> {
    let results = verdict.results.iter();
    results.filter(|result| result.verdict == Verdict::Unknown)
}

fn signature(meta: &Meta, result: &CheckResult) -> Signature {
    // Only a cause with a figure, such as the memory that was needed, is not stored as one word.
    let stored = serde_json::json!(result.cause());
    let cause = stored.as_str().unwrap_or("limit");
    let mut id = digest(&[&meta.system, &result.checker, KIND, cause].join("\n"));
    id.truncate(ID_DIGITS);
    Signature {
        id,
        words: format!("{}: the verdict is unknown ({cause})", result.checker),
        system: meta.system.clone(),
        checker: result.checker.clone(),
        kind: KIND.to_owned(),
        detail: Some(cause.to_owned()),
        ..Signature::default()
    }
}
