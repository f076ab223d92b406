//! The witnesses of a loss say when it happened, so that a known defect cannot hide a loss at another time.

use harness_checkers::{registry, verify::Verification};
use harness_core::{
    format::{self, Format},
    meta::{Meta, Phase},
    verdict::{CheckInput, Unlimited},
};
use serde_json::{Value, json};

const SECOND_NS: u64 = 1_000_000_000;
const FINAL_READ_S: u64 = 100;

/// Judges operations of one client, each with its second. Returns the seconds of each witness's operations.
fn witnessed(checker: &str, options: Value, operations: &[(u64, &str, String)]) -> Vec<Vec<u64>> {
    let mut text = String::new();
    for (second, f, value) in operations {
        let input = if *f == "read" { "nil" } else { value };
        for (kind, value) in [("invoke", input), ("ok", value)] {
            let time = second * SECOND_NS;
            text += &format!(
                "{{:process 0, :node \"n1\", :time {time}, :type :{kind}, :f :{f}, :value {value}}}\n"
            );
        }
    }
    let history = format::read(text.as_bytes(), Format::Edn).unwrap();
    let mut meta = Meta::default();
    meta.phases.push(Phase {
        name: "final-reads".to_owned(),
        start_ns: (FINAL_READ_S * SECOND_NS) as i64,
        end_ns: None,
    });
    let input = CheckInput::of_history(&history, &meta);
    let judge = registry::checker(checker, &options).unwrap();
    let result = judge.check(&input, &Unlimited);
    for finding in registry::verify(&options, &input, &result) {
        assert_eq!(finding, Verification::Confirmed, "{result:?}");
    }
    let second_of = |index: &u64| {
        let mut all = history.operations.iter();
        all.find(|one| one.index == *index).unwrap().invoked_ns / SECOND_NS
    };
    let witnesses = result.witnesses.iter();
    witnesses
        .map(|witness| witness.operations.iter().map(second_of).collect())
        .collect()
}

#[test]
fn each_stretch_of_lost_elements_has_a_witness_with_its_first_and_last_add() {
    let is_lost = |second: &u64| (10..=20).contains(second) || *second == 45;
    let mut operations = Vec::from_iter((0..60).map(|second| (second, "add", second.to_string())));
    let kept = Vec::from_iter((0..60).filter(|second| !is_lost(second)));
    operations.push((FINAL_READ_S, "read", json!(kept).to_string()));
    assert_eq!(
        witnessed("set-full", Value::Null, &operations),
        [vec![10, 20, FINAL_READ_S], vec![45, FINAL_READ_S]]
    );
}

#[test]
fn of_more_losses_than_witnesses_the_first_and_the_last_are_witnessed() {
    let is_lost = |second: &u64| second.is_multiple_of(5) || *second > 50;
    let mut operations: Vec<_> = (0..60)
        .map(|second| (second, "add", second.to_string()))
        .collect();
    let kept: Vec<u64> = (0..60).filter(|second| !is_lost(second)).collect();
    operations.push((FINAL_READ_S, "read", json!(kept).to_string()));
    let witnesses = witnessed("set-full", Value::Null, &operations);
    assert_eq!(witnesses.first().unwrap(), &[0, FINAL_READ_S]);
    assert_eq!(witnesses.last().unwrap(), &[50, 59, FINAL_READ_S]);
}

/// The witnesses of a counter that gets an add and a read each second. `next_sum` gets the second and the last sum.
fn witnessed_counter(next_sum: fn(u64, u64) -> u64) -> Vec<Vec<u64>> {
    let (mut operations, mut sum) = (Vec::new(), 0);
    for second in 0..60 {
        sum = next_sum(second, sum);
        operations.push((second, "add", "1".to_owned()));
        operations.push((second, "read", sum.to_string()));
    }
    operations.push((FINAL_READ_S, "read", sum.to_string()));
    witnessed("counter", json!({"linearizable": false}), &operations)
}

#[test]
fn a_counters_witness_has_the_reads_between_which_it_lost_adds() {
    assert_eq!(
        witnessed_counter(|second, sum| sum + u64::from(!(10..=20).contains(&second))),
        [[10, 10, 19, FINAL_READ_S]]
    );
}

#[test]
fn the_witness_of_a_counter_that_was_destroyed_begins_with_its_first_add() {
    assert_eq!(
        witnessed_counter(|second, sum| if second == 30 { 0 } else { sum + 1 }),
        [[0, 30, FINAL_READ_S]]
    );
}
