//! A membership witness is confirmed on the mutated run. It is refuted on the original run, or if its times
//! and operations are removed.

use harness_checkers::{
    membership::MembershipChecker,
    registry::verify,
    selftest::membership::{ModelRun, Mutation, TABLE, run},
    verify::Verification,
};
use harness_core::verdict::{CheckInput, CheckResult, Checker, Unlimited, Verdict};
use serde_json::Value;

/// Pairs of an original run and its mutated copy.
fn broken(mutation: &Mutation) -> impl Iterator<Item = (ModelRun, ModelRun)> {
    let both = |seed| {
        let whole = run(seed, mutation.layout, mutation.profile);
        let mut broken = run(seed, mutation.layout, mutation.profile);
        (mutation.breaks)(&mut broken).then_some((whole, broken))
    };
    (0..)
        .filter_map(both)
        .take(crate::common::repetitions(1, 30))
}

fn findings(run: &ModelRun, result: &CheckResult) -> Vec<Verification> {
    let history = run.history();
    let input = CheckInput {
        views: &run.views,
        faults: &run.faults,
        ..CheckInput::of_history(&history, &run.meta)
    };
    verify(&Value::Null, &input, result)
}

fn is_refuted(finding: &Verification) -> bool {
    matches!(finding, Verification::Refuted(_))
}

#[test]
fn witnesses_hold_only_on_the_mutated_run() {
    for mutation in TABLE {
        for (whole, broken) in broken(&mutation) {
            let results = broken.judge();
            let invalid = |result: &&CheckResult| result.verdict == Verdict::Invalid;
            for result in results.iter().filter(invalid) {
                let context = || {
                    format!(
                        "{}: {} {:#?}",
                        mutation.name, result.checker, result.witnesses
                    )
                };
                let found = findings(&broken, result);
                assert!(!found.is_empty(), "{}", context());
                assert!(
                    found.iter().all(|one| *one == Verification::Confirmed),
                    "{found:?} {}",
                    context()
                );
                let before = findings(&whole, result);
                assert!(before.iter().all(is_refuted), "{before:?} {}", context());
            }
        }
    }
}

#[test]
fn the_combined_checker_is_verified_too() {
    for mutation in TABLE {
        for (_, broken) in broken(&mutation).take(1) {
            let history = broken.history();
            let input = CheckInput {
                views: &broken.views,
                faults: &broken.faults,
                ..CheckInput::of_history(&history, &broken.meta)
            };
            let result = MembershipChecker.check(&input, &Unlimited);
            let found = verify(&Value::Null, &input, &result);
            let confirmed = found.iter().all(|one| *one == Verification::Confirmed);
            assert!(
                confirmed && !found.is_empty(),
                "{}: {found:?}",
                mutation.name
            );
        }
    }
}

#[test]
fn a_claim_needs_its_time_or_its_operations() {
    for mutation in TABLE {
        for (_, broken) in broken(&mutation).take(1) {
            for mut result in broken.judge() {
                for witness in &mut result.witnesses {
                    (witness.start_ns, witness.end_ns) = (0, 0);
                    witness.operations.clear();
                    witness.culprits.clear();
                    // This kind identifies its faults by their target nodes.
                    witness.nodes.retain(|_| witness.kind != "not-restored");
                }
                let found = findings(&broken, &result);
                assert!(
                    found.iter().all(is_refuted),
                    "{}: {} {found:?}",
                    mutation.name,
                    result.checker
                );
            }
        }
    }
}
