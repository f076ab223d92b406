//! Copies what a stored run says about its result into the campaign's record of it.

use harness_core::{
    campaign::CampaignRun,
    membership::{self, Purpose},
    operation::OperationKinds,
    verdict::{CheckResult, Severity, Verdict},
};
use harness_report::model::warning;
use harness_run::load::LoadedRun;

use crate::results::{
    known::{scenario_of, versions_of},
    signatures,
};

/// Fills in verdict, signatures and versions from the stored run.
pub fn copy_verdict(stored: &LoadedRun, run: &mut CampaignRun) {
    let Some(file) = &stored.verdict else { return };
    let undecided: Vec<&CheckResult> = file
        .results
        .iter()
        .filter(|result| result.verdict == Verdict::Unknown)
        .collect();
    let kinds = OperationKinds::of(&stored.meta);
    let is_expected = run.episode.is_some()
        && undecided
            .iter()
            .all(|result| is_expected_of_a_search(result, &kinds));
    run.verdict = Some(file.verdict);
    run.reason = (file.verdict == Verdict::Unknown && !is_expected).then(|| reason_of(&undecided));
    if stored.meta.interrupted {
        // A part of a run can show a failure, but not that there is none.
        run.verdict = run.verdict.filter(|verdict| *verdict == Verdict::Invalid);
        run.reason = Some("the run was interrupted".to_owned());
    }
    run.signatures = signatures::of_run(stored);
    run.warnings = warning::of_verdict(file);
    run.scenario = scenario_of(stored);
    run.versions = versions_of(stored);
}

/// Why a run is unknown, from the results of the checkers that could not decide.
fn reason_of(undecided: &[&CheckResult]) -> String {
    let Some((first, others)) = undecided.split_first() else {
        return "no checker applied".to_owned();
    };
    let reason = format!("{}: {}", first.checker, first.summary);
    if others.is_empty() {
        return reason;
    }
    let names = Vec::from_iter(others.iter().map(|result| result.checker.as_str()));
    format!("{reason}; also unknown: {}", names.join(", "))
}

/// Whether the result is unknown only because a trigger did not fire, a kind of change never began or never
/// succeeded, or a fault was too short to judge a restart during it.
pub(crate) fn is_expected_of_a_search(result: &CheckResult, kinds: &OperationKinds) -> bool {
    let by_f = result.figures.get("by_f").and_then(|it| it.as_object());
    let is_change = |f: &str| {
        matches!(membership::change(f), Some((_, Purpose::Load))) || kinds.is_procedure(f)
    };
    match (result.checker.as_str(), by_f) {
        ("stats", Some(by_f)) => {
            let mut never = by_f.iter().filter(|(_, counts)| counts["ok"] == 0);
            !by_f.is_empty() && never.all(|(f, _)| is_change(f) || kinds.may_be_refused(f))
        }
        ("procedures", _) => {
            let mut gaps = result
                .notes
                .iter()
                .filter(|note| note.severity == Severity::Error);
            !result.notes.is_empty() && gaps.all(|note| note.kind == "not-tried")
        }
        (checker, _) => ["faults", "restart-one-restores"].contains(&checker),
    }
}
