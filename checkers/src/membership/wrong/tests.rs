//! What the checker excuses, each beside a breach that the excuse must not hide.

use harness_core::{
    fault::FaultRecord,
    verdict::{Unlimited, Verdict},
    view::Role,
};

use super::{
    planted::{INTERVAL_NS, entry, refused, run_of},
    *,
};
use crate::selftest::family::SimulatedRun;

fn check(run: &SimulatedRun) -> CheckResult {
    run.with_input(|input| WrongRequests::default().check(input, &Unlimited))
}

/// The kind of the witness of a run with one request on n1; empty if the run is valid.
fn kind(edit: impl FnOnce(&mut WrongRecord), faults: &[FaultRecord]) -> String {
    let mut record = refused("n1");
    edit(&mut record);
    let mut run = run_of([record]);
    run.faults = faults.to_vec();
    let result = check(&run);
    assert_ne!(result.verdict, Verdict::Unknown, "{}", result.summary);
    let first = result.witnesses.first();
    first.map(|it| it.kind.clone()).unwrap_or_default()
}

fn fault(node: &str, from_ns: u64, until_ns: u64) -> FaultRecord {
    FaultRecord {
        nodes: vec![node.to_owned()],
        intended_ns: from_ns,
        observed_ns: Some(from_ns),
        heal_asked_ns: Some(until_ns),
        healed_ns: Some(until_ns),
        ..FaultRecord::default()
    }
}

#[test]
fn a_witness_names_the_request_the_answer_and_every_change() {
    let mut record = refused("n2");
    record.after.copies[0].members.remove(1);
    record.after.lasting_files.clear();
    let result = check(&run_of([record]));
    let witness = &result.witnesses[0];
    assert_eq!(
        witness.title,
        "The wrong request join-member changed the members."
    );
    assert_eq!(
        witness.story,
        "In operation 0 on n2, a member joins its cluster again. The product refused that: already a member. \
         Afterwards raft lacks n2. Afterwards control.socket is gone."
    );
}

#[test]
fn a_copy_may_catch_up_with_an_earlier_change() {
    let gains_member = |record: &mut WrongRecord| drop(record.before.copies[0].members.pop());
    assert_eq!(kind(gains_member, &[]), "");
    let loses_removed = |record: &mut WrongRecord| {
        record.members.pop();
        record.after.copies[0].members.pop();
    };
    assert_eq!(kind(loses_removed, &[]), "");
    let lists_member_twice =
        |record: &mut WrongRecord| record.after.copies[0].members.push(entry("n2", 9));
    assert_eq!(kind(lists_member_twice, &[]), "changed-members");
    let gains_removed = |record: &mut WrongRecord| {
        record.members.pop();
        record.before.copies[0].members.pop();
    };
    assert_eq!(kind(gains_removed, &[]), "changed-members");
}

#[test]
fn a_fault_excuses_effects_but_no_acceptance() {
    let during = [fault("n3", 0, 2 * INTERVAL_NS)];
    let stops = |record: &mut WrongRecord| record.not_serving = Some("no leader".to_owned());
    assert_eq!(kind(stops, &during), "");
    assert_eq!(kind(stops, &[fault("n3", 0, 1)]), "stopped-serving");
    let accepts = |record: &mut WrongRecord| record.answer = Answer::Accepted("done".to_owned());
    assert_eq!(kind(accepts, &during), "accepted");
    let stops_with_n3_down = |record: &mut WrongRecord| {
        stops(record);
        record.down = vec!["n3".to_owned()];
    };
    assert_eq!(kind(stops_with_n3_down, &during), "stopped-serving");
}

#[test]
fn roles_are_judged_only_at_rest() {
    let demotes =
        |record: &mut WrongRecord| record.after.copies[0].members[2].role = Some(Role::Spare);
    assert_eq!(kind(demotes, &[fault("n3", 0, 1)]), "changed-roles");
    assert_eq!(kind(demotes, &[fault("n3", 0, INTERVAL_NS - 1)]), "");
    let promotes =
        |record: &mut WrongRecord| record.before.copies[0].members[2].role = Some(Role::Spare);
    assert_eq!(kind(promotes, &[]), "");
}

#[test]
fn a_request_without_a_result_is_unknown() {
    let mut run = run_of([refused("n1")]);
    run.history.operations[0].outcome = Outcome::Info;
    assert_eq!(check(&run).verdict, Verdict::Unknown);
    run.history.operations[0].outcome = Outcome::Fail;
    assert_eq!(check(&run).verdict, Verdict::NotApplicable);
}

#[test]
fn each_planted_bug_gets_one_witness_of_its_kind_which_the_verifier_confirms() {
    let family = planted::family();
    let clean = (family.make)(1, None).unwrap();
    assert_eq!(check(&clean).verdict, Verdict::Valid);
    for (number, bug) in family.bugs.iter().enumerate() {
        let run = (family.make)(1, Some(number)).unwrap();
        let witnesses = check(&run).witnesses;
        let kinds = Vec::from_iter(witnesses.iter().map(|witness| witness.kind.as_str()));
        assert_eq!(kinds, bug.found_by[0].1, "{}", bug.name);
        let is_confirmed_by = |run: &SimulatedRun| {
            let options = serde_json::Value::Null;
            let found = run.with_input(|it| verify::wrong::witness(&options, it, &witnesses[0]));
            found == verify::Verification::Confirmed
        };
        assert!(is_confirmed_by(&run), "{}", bug.name);
        assert!(!is_confirmed_by(&clean), "{}", bug.name);
    }
}
