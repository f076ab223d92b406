//! The checkers of any workload go by what a run says about its operations, and not by their names.

use harness_checkers::{registry, selftest::families, verify::Verification};
use harness_core::{
    event::OpError,
    history::{History, Outcome},
    meta::{Meta, record::RunSettings},
    operation::{DataChange, OperationKind, OperationKinds},
    verdict::{CheckInput, CheckResult, Unlimited, Verdict},
};
use serde_json::{Value, json};

/// A simulated run of the checker's family, with one of its planted bugs.
fn planted(checker: &str, bug: usize) -> (History, Meta) {
    let mut all = families().into_iter();
    let family = all.find(|family| family.name == checker).unwrap();
    family.history(0, Some(bug)).unwrap()
}

/// Gives every data operation another name, and returns descriptions under the new names.
fn rename_operations(history: &mut History) -> Vec<OperationKind> {
    let (built_in, mut described) = (OperationKinds::default(), Vec::new());
    for operation in &mut history.operations {
        let mut kind = built_in.get(&operation.f).unwrap().clone();
        if kind.effect.is_on_data() {
            kind.f = format!("my-{}", kind.f);
            operation.f = kind.f.as_str().into();
            described.push(kind);
        }
    }
    described
}

/// Also has the verifier confirm each witness.
fn judge(checker: &str, options: &Value, history: &History, meta: &Meta) -> CheckResult {
    let input = CheckInput::of_history(history, meta);
    let made = registry::checker(checker, options).unwrap();
    let result = made.check(&input, &Unlimited);
    for finding in registry::verify(options, &input, &result) {
        assert_eq!(finding, Verification::Confirmed, "{result:?}");
    }
    result
}

#[test]
fn a_bug_is_found_under_any_names_once_the_run_describes_them() {
    let lost_writes = (0..4).map(|bug| ("lost-writes", Value::Null, bug));
    for (checker, options, bug) in lost_writes.chain([("service", json!({"strict": true}), 0)]) {
        let (mut history, mut meta) = planted(checker, bug);
        let expected = judge(checker, &options, &history, &meta);
        assert_eq!(expected.verdict, Verdict::Invalid, "{checker} {bug}");

        let described = rename_operations(&mut history);
        let undescribed = judge(checker, &options, &history, &meta);
        assert!(undescribed.witnesses.is_empty(), "{undescribed:?}");

        RunSettings::update(&mut meta, |settings| settings.operation_kinds = described);
        let found = judge(checker, &options, &history, &meta);
        assert_eq!(found.summary, expected.summary);
        assert_eq!(
            found.witnesses[0].operations,
            expected.witnesses[0].operations
        );
    }
}

#[test]
fn a_write_of_an_unknown_shape_is_never_called_kept() {
    let (history, mut meta) = planted("lost-writes", 2);
    let opaque = OperationKind::write("write", DataChange::Other);
    RunSettings::update(&mut meta, |settings| {
        settings.operation_kinds = vec![opaque]
    });
    let result = judge("lost-writes", &Value::Null, &history, &meta);
    assert_eq!(result.verdict, Verdict::Unknown, "{result:?}");
}

#[test]
fn a_write_that_the_data_declined_is_no_outage() {
    let (mut history, mut meta) = planted("service", 0);
    for operation in &mut history.operations {
        if operation.outcome == Outcome::Fail {
            operation.error = Some(OpError::new("exists", "").into());
        }
    }
    let options = json!({"strict": true});
    let verdict = |meta: &Meta| judge("service", &options, &history, meta).verdict;
    assert_eq!(verdict(&meta), Verdict::Invalid);
    let add = OperationKinds::default().get("add").unwrap().clone();
    RunSettings::update(&mut meta, |settings| {
        settings.operation_kinds = vec![add.or_declined_as("exists")];
    });
    assert_eq!(verdict(&meta), Verdict::Valid);
}
