//! Detects keyed histories and extracts one key's operations.
//!
//! A history is keyed if all updates are `[key, argument]`, all queries `[key, null]` and all results
//! `[key, result]`. Except for locks, there must be a query, since updates alone are ambiguous.

use harness_core::{
    history::{History, Operation, Outcome},
    verdict::{CheckInput, Witness},
};
use serde_json::Value;

fn key_and_value(value: &Value) -> Option<(&Value, &Value)> {
    let array = value.as_array().filter(|array| array.len() == 2)?;
    let word = array[0].is_string() || array[0].is_number() || array[0].is_boolean();
    word.then(|| (&array[0], &array[1]))
}

/// Whether a result, without its key, has the object's type. `None` if `f` is not a query.
fn is_valid_result(object: &str, f: &str, answer: &Value) -> Option<bool> {
    Some(match (object, f) {
        ("set" | "membership", "read" | "list") | ("list" | "reverse", "read") => {
            answer.is_array() || answer.is_null()
        }
        ("queue", "drain") => answer.is_array() || answer.is_null(),
        ("counter", "read") => answer.is_i64() || answer.is_null(),
        ("queue", "dequeue") | ("stack", "pop") => true,
        _ => return None,
    })
}

/// Whether an argument, without its key, has the object's type. `None` if `f` is not an update.
fn is_valid_argument(object: &str, f: &str, given: &Value) -> Option<bool> {
    Some(match (object, f) {
        ("mutex" | "owned-mutex", "acquire" | "release") => given.is_null(),
        ("counter", "add") => given.is_i64(),
        ("counter", "increment" | "decrement") => given.is_i64() || given.is_null(),
        ("set", "add" | "remove")
        | ("membership", "join" | "remove")
        | ("list", "append")
        | ("queue", "enqueue")
        | ("stack", "push")
        | ("reverse", "write") => true,
        _ => return None,
    })
}

/// Whether values carry keys. `object` is a model of `linearizable`, or `reverse`. `f` maps an operation's
/// name to the model's name for it, or to `None` to skip it.
pub(super) fn are_present<'a>(
    object: &str,
    operations: impl Iterator<Item = &'a Operation>,
    f: impl Fn(&'a str) -> Option<&'a str>,
) -> bool {
    let mut proved = object.ends_with("mutex");
    for operation in operations {
        let Some(f) = f(&operation.f) else { continue };
        let Some((key, given)) = key_and_value(&operation.input) else {
            return false;
        };
        let fits = match (
            is_valid_result(object, f, &Value::Null),
            is_valid_argument(object, f, given),
        ) {
            (Some(_), _) => {
                proved = true;
                given.is_null()
                    && (operation.outcome != Outcome::Ok
                        || key_and_value(&operation.output).is_some_and(|(of, answer)| {
                            of == key && is_valid_result(object, f, answer) == Some(true)
                        }))
            }
            (None, takes) => takes == Some(true),
        };
        if !fits {
            return false;
        }
    }
    proved
}

pub(crate) fn in_set(options: &Value, input: &CheckInput<'_>) -> bool {
    let renamed = |f: &'static str| options.get(f).and_then(Value::as_str).unwrap_or(f);
    are_present("set", input.history.operations.iter(), |own| {
        ["add", "read"].into_iter().find(|f| renamed(f) == own)
    })
}

pub(crate) fn in_counter(_options: &Value, input: &CheckInput<'_>) -> bool {
    in_operations("counter", &["add", "increment", "decrement", "read"], input)
}

pub(crate) fn in_queue(_options: &Value, input: &CheckInput<'_>) -> bool {
    in_operations("queue", &["enqueue", "dequeue", "drain"], input)
}

pub(crate) fn in_causal_reverse(_options: &Value, input: &CheckInput<'_>) -> bool {
    in_operations("reverse", &["write", "read"], input)
}

fn in_operations(object: &str, kinds: &[&str], input: &CheckInput<'_>) -> bool {
    are_present(object, input.history.operations.iter(), |f| {
        kinds.contains(&f).then_some(f)
    })
}

/// The history of the culprit's key, with keys stripped.
pub(super) fn part(history: &History, witness: &Witness) -> History {
    let all = &history.operations;
    let culprit = all
        .iter()
        .find(|one| witness.culprits.contains(&one.index))
        .and_then(|one| key_and_value(&one.input));
    let Some((key, _)) = culprit else {
        return History::default();
    };
    let bare = |value: &Value| match key_and_value(value) {
        Some((of, inner)) if of == key => inner.clone(),
        _ => value.clone(),
    };
    let of_key = |one: &&Operation| key_and_value(&one.input).is_some_and(|(of, _)| of == key);
    let operations = all.iter().filter(of_key).map(|one| {
        let mut stripped = one.clone();
        *stripped.input = bare(&one.input);
        *stripped.output = bare(&one.output);
        stripped
    });
    History {
        operations: operations.collect(),
        ..History::default()
    }
}
