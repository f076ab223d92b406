//! Verifies witnesses of sets, bank accounts and queues.

use std::collections::{BTreeMap, HashSet};

use harness_core::{
    history::{Operation, Outcome},
    meta::record::{Account, DataSettings},
    verdict::{CheckInput, Witness},
};
use serde::Deserialize as _;
use serde_json::Value;

use super::Verification;

fn culprit<'a>(input: &CheckInput<'a>, witness: &Witness) -> Option<&'a Operation> {
    let index = witness.culprits.first()?;
    input
        .history
        .operations
        .iter()
        .find(|operation| operation.index == *index)
}

const NO_OPERATIONS: &str = "it names no operation of the history";

fn elements(operation: &Operation) -> &[Value] {
    operation
        .output
        .as_array()
        .map(Vec::as_slice)
        .unwrap_or_default()
}

/// Whether `bad` is a final read after which its node, its process or (without marks) any client read no more.
fn is_last_read(input: &CheckInput<'_>, bad: &Operation, add: &str, read: &str) -> bool {
    let all = || input.history.operations.iter();
    let succeeded = || all().filter(|one| one.outcome == Outcome::Ok);
    let phase = input.meta.phase("final-reads");
    let is_final = |one: &Operation| {
        phase.map_or(one.is_final(), |phase| {
            i128::from(phase.start_ns) <= i128::from(one.invoked_ns)
        })
    };
    let mut later =
        succeeded().filter(|one| *one.f == *read && Some(one.index) > bad.completed_index);
    if !all().any(|one| *one.f == *read && is_final(one)) {
        let mut adds = succeeded().filter(|one| *one.f == *add);
        return later.next().is_none() && adds.all(|one| one.completed_index < Some(bad.index));
    }
    let is_same_reader = |one: &Operation| match (phase, &bad.node) {
        (Some(_), Some(_)) => one.node == bad.node,
        _ => one.process == bad.process,
    };
    is_final(bad) && !later.any(|one| is_final(one) && is_same_reader(one))
}

/// A set: `lost`, `stale`, `duplicated`, `failed-present`, `unexpected`.
pub(crate) fn set(options: &Value, input: &CheckInput<'_>, witness: &Witness) -> Verification {
    let word = |name: &str, default: &'static str| {
        options
            .get(name)
            .and_then(Value::as_str)
            .unwrap_or(default)
            .to_owned()
    };
    let (add, read) = (word("add", "add"), word("read", "read"));
    let Some(bad) = culprit(input, witness) else {
        return Verification::Refuted(NO_OPERATIONS.to_owned());
    };
    let all = &input.history.operations;
    let reads = || {
        all.iter().filter(|other| {
            *other.f == *read && other.outcome == Outcome::Ok && other.output.is_array()
        })
    };
    let end = bad.completed_index.unwrap_or(u64::MAX);
    let type_of = |value: &Value| (std::mem::discriminant(value), value.is_f64());
    let adds = all.iter().filter(|other| *other.f == *add);
    let scalars = adds.filter(|other| !other.input.is_array());
    let added: HashSet<_> = scalars.map(|other| type_of(&other.input)).collect();
    let fits =
        |value: &Value| value.is_null() || added.is_empty() || added.contains(&type_of(value));
    let is_set = bad.output.is_array() || bad.output.is_null();
    if !is_set || !(elements(bad).is_empty() || elements(bad).iter().any(fits)) {
        return Verification::Refuted("that read is no list of the type that was added".to_owned());
    }
    match witness.kind.as_str() {
        "duplicated" => Verification::of(
            elements(bad)
                .iter()
                .enumerate()
                .any(|(at, value)| elements(bad)[..at].contains(value)),
            "that read has no element twice",
        ),
        "failed-present" | "unexpected" => {
            let explained = |value: &Value| {
                all.iter().any(|other| {
                    // An operation of any other name may be an add.
                    (*other.f == *add || (*other.f != *read && !value.is_null()))
                        && other.outcome != Outcome::Fail
                        && other.input == *value
                        && other.index < end
                })
            };
            Verification::of(
                !elements(bad).iter().all(explained),
                "every element of that read has an add that was invoked in time",
            )
        }
        "lost" | "stale" => {
            // Candidates: the elements that the witness's other operations added or read.
            let named = all.iter().filter(|other| {
                witness.operations.contains(&other.index) && other.index != bad.index
            });
            let candidates: Vec<&Value> = named
                .flat_map(|other| {
                    if *other.f == *add {
                        std::slice::from_ref(&*other.input)
                    } else {
                        elements(other)
                    }
                })
                .collect();
            let is_last = is_last_read(input, bad, &add, &read);
            let gone = |value: &Value| {
                let acknowledged = all.iter().any(|other| {
                    *other.f == *add
                        && other.input == *value
                        && other.outcome == Outcome::Ok
                        && other.completed_index.is_some_and(|ended| ended < bad.index)
                });
                let seen = reads().any(|other| {
                    elements(other).contains(value)
                        && other.completed_index.is_some_and(|ended| ended < bad.index)
                });
                let back =
                    reads().any(|other| other.index > bad.index && elements(other).contains(value));
                (acknowledged || seen)
                    && !elements(bad).contains(value)
                    && ((back && !is_last) == (witness.kind == "stale"))
            };
            Verification::of(
                candidates.into_iter().any(gone),
                "no element that it names was known before that read, missing in it, and gone",
            )
        }
        other => Verification::NotTried(format!("{other} is unknown to the verifier")),
    }
}

/// Accounts: `wrong-total`, `negative`, `null-balance`, `missing-account`, `unexpected-account`.
pub(crate) fn bank(options: &Value, input: &CheckInput<'_>, witness: &Witness) -> Verification {
    let Some(bad) = culprit(input, witness) else {
        return Verification::Refuted(NO_OPERATIONS.to_owned());
    };
    let recorded = DataSettings::of(input.meta);
    let balances = |operation: &Operation| -> BTreeMap<String, Value> {
        match &*operation.output {
            Value::Object(map) => map.clone().into_iter().collect(),
            _ => elements(operation)
                .iter()
                .enumerate()
                .map(|(at, balance)| (at.to_string(), balance.clone()))
                .collect(),
        }
    };
    // The sum of the balances; `None` if one is not an integer.
    let sum = |operation: &Operation| -> Option<i128> {
        let there = balances(operation);
        let there = there.values().filter(|balance| !balance.is_null());
        there.map(|balance| number(balance).map(i128::from)).sum()
    };
    let held = balances(bad);
    match witness.kind.as_str() {
        "wrong-total" => {
            let mut reads = input.history.operations.iter().filter(|other| {
                other.outcome == Outcome::Ok
                    && (other.output.is_object() || !elements(other).is_empty())
                    && &*other.f == "read"
            });
            let total = options["total"]
                .as_i64()
                .or(recorded.total)
                .map(i128::from)
                .or_else(|| reads.find_map(sum));
            Verification::of(
                total.is_some() && sum(bad).is_some() && sum(bad) != total,
                "the balances of that read add up",
            )
        }
        "negative" => Verification::of(
            held.values()
                .any(|value| number(value).is_some_and(|value| value < 0)),
            "no balance of that read is negative",
        ),
        "null-balance" => Verification::of(
            held.values().any(Value::is_null),
            "each account of that read has a balance",
        ),
        kind @ ("missing-account" | "unexpected-account") => {
            let given = Vec::<Account>::deserialize(&options["accounts"]).ok();
            let Some(accounts) = given.or(recorded.accounts) else {
                return Verification::NotTried("the accounts are not given".to_owned());
            };
            let names: Vec<String> = accounts.iter().map(ToString::to_string).collect();
            let proved = if kind == "missing-account" {
                names.iter().any(|name| !held.contains_key(name))
            } else {
                held.keys().any(|name| !names.contains(name))
            };
            Verification::of(proved, "that read has the expected accounts")
        }
        other => Verification::NotTried(format!("{other} is unknown to the verifier")),
    }
}

/// A whole number, however it is written.
pub(super) fn number(value: &Value) -> Option<i64> {
    let float = value.as_f64().filter(|float| float.fract() == 0.0);
    value
        .as_i64()
        .or_else(|| format!("{:.0}", float?).parse().ok())
}

/// Whether dequeues and drains with unknown results can explain all missing elements. Their times do not count
/// here: a request can take effect long after its client gave up, so no time makes a loss certain.
fn taken_unseen(all: &[Operation]) -> bool {
    let (mut left, mut unseen) = (BTreeMap::<String, i64>::new(), 0);
    for one in all {
        let known = one.outcome == Outcome::Ok;
        match &*one.f {
            "enqueue" if known => *left.entry(one.input.to_string()).or_default() += 1,
            "drain" if known && one.output.is_array() => {
                for value in elements(one) {
                    *left.entry(value.to_string()).or_default() -= 1;
                }
            }
            "drain" if one.outcome != Outcome::Fail => return true,
            "dequeue" if known => *left.entry(one.output.to_string()).or_default() -= 1,
            "dequeue" => unseen += i64::from(one.outcome == Outcome::Info),
            _ => {}
        }
    }
    left.values().map(|missing| 0.max(*missing)).sum::<i64>() <= unseen
}

/// A queue: `unexpected`, `duplicated`, `lost`.
pub(crate) fn queue(_options: &Value, input: &CheckInput<'_>, witness: &Witness) -> Verification {
    let Some(bad) = culprit(input, witness) else {
        return Verification::Refuted(NO_OPERATIONS.to_owned());
    };
    let all = &input.history.operations;
    let taken = |operation: &Operation| -> Vec<Value> {
        match (&*operation.f, operation.outcome) {
            ("dequeue", Outcome::Ok) if !operation.output.is_null() => {
                vec![Value::clone(&operation.output)]
            }
            ("drain", Outcome::Ok) => elements(operation).to_vec(),
            _ => Vec::new(),
        }
    };
    let tries = |value: &Value, before: u64| {
        all.iter()
            .filter(|other| {
                &*other.f == "enqueue"
                    && other.outcome != Outcome::Fail
                    && other.input == *value
                    && other.index < before
            })
            .count()
    };
    let times = |value: &Value| {
        all.iter()
            .flat_map(taken)
            .filter(|other| other == value)
            .count()
    };
    match witness.kind.as_str() {
        "unexpected" => {
            let end = bad.completed_index.unwrap_or(u64::MAX);
            Verification::of(
                taken(bad).iter().any(|value| tries(value, end) == 0),
                "every value it returned has an enqueue that was invoked in time",
            )
        }
        "duplicated" => Verification::of(
            taken(bad)
                .iter()
                .any(|value| times(value) > tries(value, u64::MAX)),
            "it was dequeued no more often than it was enqueued",
        ),
        "lost" => {
            let acknowledged = all
                .iter()
                .filter(|other| {
                    &*other.f == "enqueue"
                        && other.outcome == Outcome::Ok
                        && other.input == bad.input
                })
                .count();
            let ended = all
                .iter()
                .filter(|other| &*other.f == "enqueue" && other.outcome == Outcome::Ok)
                .filter_map(|other| other.completed_index)
                .max();
            let emptied = all.iter().any(|other| {
                let nothing = match (&*other.f, other.outcome) {
                    ("dequeue", Outcome::Ok) => other.output.is_null(),
                    ("drain", Outcome::Ok) => true,
                    ("dequeue" | "drain", Outcome::Fail) => {
                        let kind = other.error.as_ref().map(|error| &*error.kind);
                        matches!(kind.or(other.output.as_str()), Some("empty" | "exhausted"))
                    }
                    _ => false,
                };
                nothing && ended.is_none_or(|ended| ended < other.index)
            });
            Verification::of(
                emptied
                    && bad.outcome == Outcome::Ok
                    && times(&bad.input) < acknowledged
                    && !taken_unseen(all),
                "it was dequeued as often as acknowledged, an indeterminate dequeue may have taken it, or the queue was not emptied",
            )
        }
        other => Verification::NotTried(format!("{other} is unknown to the verifier")),
    }
}
