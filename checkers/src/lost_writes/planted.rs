//! Simulated runs that lose one write, and the verifier of their witnesses.

use harness_core::{
    history::{Operation, Outcome},
    verdict::{CheckInput, Witness},
};
use serde_json::{Value, json};

use super::{LOST, NAME, OPTION, RECEIPTS, items};
use crate::{
    final_reads,
    selftest::family::{Bug, Family, Judge, SimulatedRun},
    verify::Finding,
};

/// The verifier tries every choice among up to this many indeterminate transfers.
const CHOICES_MAX: usize = 16;

pub(super) fn verify(_options: &Value, input: &CheckInput<'_>, witness: &Witness) -> Finding {
    let all = input.history.operations.iter();
    let named = Vec::from_iter(
        all.clone()
            .filter(|one| one.outcome == Outcome::Ok && witness.operations.contains(&one.index)),
    );
    let new_value = |write: &Operation| write.input[1].get(1).unwrap_or(&write.input[1]).clone();
    let is_proved = match named[..] {
        [write, read] if &*read.f == RECEIPTS => {
            let pair = json!(format!("{}={}", write.input[0], new_value(write)));
            !items(&read.output).contains(write.output.get("receipt").unwrap_or(&pair))
        }
        [write, read] if &*read.f == "txn" => items(&write.input).iter().any(|step| {
            let lacks = |list: &Value| list[1] == step[1] && !items(&list[2]).contains(&step[2]);
            step[0] == "append" && items(&read.output).iter().any(lacks)
        }),
        [write, read] => all
            .filter(|one| &*one.f != "read" && one.outcome != Outcome::Fail)
            .filter(|one| json!([one.input[0], new_value(one)]) == *read.output)
            .all(|one| one.outcome == Outcome::Ok && one.completed_index < Some(write.index)),
        [read] => {
            let [done, open] = [Outcome::Ok, Outcome::Info].map(|outcome| {
                Vec::from_iter(
                    all.clone()
                        .filter(|one| &*one.f == "transfer" && one.outcome == outcome),
                )
            });
            if open.len() > CHOICES_MAX {
                return Finding::NotTried("too many transfers are indeterminate".to_owned());
            }
            let options = &input.meta.workload_options;
            let accounts = items(&options["accounts"]).len();
            let mut choices = Vec::from_iter(0..1_u32 << open.len());
            for account in 0..accounts {
                let gain = |one: &&Operation| {
                    let sign = i64::from(one.input["to"] == account)
                        - i64::from(one.input["from"] == account);
                    sign * one.input["amount"].as_i64().unwrap_or(0)
                };
                let certain = options["total"].as_i64().unwrap_or(0) / accounts as i64
                    + done.iter().map(gain).sum::<i64>();
                let balance = read
                    .output
                    .get(account)
                    .unwrap_or(&read.output[account.to_string()]);
                choices.retain(|choice| {
                    let chosen = (0..open.len()).filter(|at| choice >> at & 1 == 1);
                    *balance == certain + chosen.map(|at| gain(&open[at])).sum::<i64>()
                });
            }
            choices.is_empty()
        }
        _ => false,
    };
    Finding::of(
        is_proved,
        "the final read does not lack an acknowledged write",
    )
}

/// Three writes. The first is indeterminate, and the bug loses the second.
fn simulate(seed: u64, bug: Option<usize>) -> SimulatedRun {
    let shape = bug.map_or(seed % 4, |bug| bug as u64);
    let mut run = SimulatedRun::with_phase(final_reads::PHASE, 10);
    run.meta.workload_options = json!({"accounts": [0, 1], "total": 20, OPTION: true});
    let mut kept = Vec::new();
    for (value, outcome, is_kept) in [
        (1, Outcome::Info, seed % 8 < 4),
        (2, Outcome::Ok, bug.is_none()),
        (4, Outcome::Ok, true),
    ] {
        let (f, input) = match shape {
            0 => ("txn", json!([["append", 0, value]])),
            1 => ("transfer", json!({"from": 0, "to": 1, "amount": value})),
            2 => ("write", json!([value, value])),
            _ => ("write", json!([0, value])),
        };
        run.push(value * 2, "n1", f, outcome, [input.clone(), input]);
        kept.extend(is_kept.then_some(value));
        if (shape, value) == (3, 2) {
            run.push(
                5,
                "n2",
                "read",
                Outcome::Ok,
                [json!([0, null]), json!([0, null])],
            );
        }
    }
    let mut read = |f, input, output| run.push(10, "n1", f, Outcome::Ok, [input, output]);
    let moved: u64 = kept.iter().sum();
    match shape {
        0 => read("txn", json!([["r", 0, null]]), json!([["r", 0, kept]])),
        1 => read(
            "read",
            Value::Null,
            json!({"0": 10 - moved, "1": 10 + moved}),
        ),
        2 => {
            for key in [2, 4] {
                read(
                    "read",
                    json!([key, null]),
                    json!([key, kept.contains(&key).then_some(key)]),
                );
            }
        }
        _ => {
            read("read", json!([0, null]), json!([0, 4]));
            read(
                RECEIPTS,
                Value::Null,
                kept.iter().map(|value| format!("0={value}")).collect(),
            );
        }
    }
    run
}

pub(super) fn family() -> Family {
    let bugs = [
        "lost-append",
        "lost-transfer",
        "lost-last-write",
        "lost-and-overwritten",
    ];
    Family {
        name: NAME,
        judge_all: None,
        judges: vec![Judge::new(NAME)],
        bugs: bugs
            .map(|name| Bug::new(name).found_by(NAME, &[LOST]))
            .into(),
        make: Box::new(|seed, bug| Some(simulate(seed, bug))),
    }
}
