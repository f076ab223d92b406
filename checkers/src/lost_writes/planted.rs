//! Simulated runs that lose one write.

use harness_core::{
    history::Outcome,
    meta::record::{Account, DataSettings, RunSettings},
};
use serde_json::{Value, json};

use super::{LOST, NAME, RECEIPTS};
use crate::{
    final_reads,
    selftest::family::{Bug, Family, Judge, SimulatedRun},
};

/// What the writes of a run change, in the order of the family's bugs.
#[derive(Clone, Copy, PartialEq)]
enum WrittenData {
    List,
    Accounts,
    /// Each write has a register of its own.
    Registers,
    /// A later write hides a loss, so only the receipts show it.
    OneRegister,
}

/// Three writes. The first is indeterminate, and the bug loses the second.
fn simulate(seed: u64, bug: Option<usize>) -> SimulatedRun {
    use WrittenData::{Accounts, List, OneRegister, Registers};
    let data = [List, Accounts, Registers, OneRegister][bug.unwrap_or((seed % 4) as usize)];
    let mut run = SimulatedRun::with_phase(final_reads::PHASE, 10);
    DataSettings::update(&mut run.meta, |bank| {
        bank.accounts = Some(Account::numbered(2));
        bank.total = Some(20);
    });
    RunSettings::update(&mut run.meta, |settings| settings.checks_lost_writes = true);
    let mut kept = Vec::new();
    for (value, outcome, is_kept) in [
        (1, Outcome::Info, seed % 8 < 4),
        (2, Outcome::Ok, bug.is_none()),
        (4, Outcome::Ok, true),
    ] {
        let (f, input) = match data {
            List => ("txn", json!([["append", 0, value]])),
            Accounts => ("transfer", json!({"from": 0, "to": 1, "amount": value})),
            Registers => ("write", json!([value, value])),
            OneRegister => ("write", json!([0, value])),
        };
        run.push(value * 2, "n1", f, outcome, [input.clone(), input]);
        kept.extend(is_kept.then_some(value));
        if (data, value) == (OneRegister, 2) {
            // This read misses the second write, so `linearizable` must ask whether that write was lost.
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
    match data {
        List => read("txn", json!([["r", 0, null]]), json!([["r", 0, kept]])),
        Accounts => read(
            "read",
            Value::Null,
            json!({"0": 10 - moved, "1": 10 + moved}),
        ),
        Registers => {
            for key in [2, 4] {
                read(
                    "read",
                    json!([key, null]),
                    json!([key, kept.contains(&key).then_some(key)]),
                );
            }
        }
        OneRegister => {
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
