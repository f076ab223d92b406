//! Brute-force linearizability (Wing and Gong 1993) over minimal models.
//!
//! Callers must reject operations that the model lacks ([`kinds`]). Such an operation fits no order, so every
//! witness would be confirmed.

use std::collections::HashSet;

use harness_core::{
    event::Process,
    history::{Operation, Outcome},
    order::OrderBy,
};
use serde_json::{Value, json};

/// The maximum number of search steps.
const TRIES_LIMIT: usize = 2_000_000;
/// The largest history to search: one mask bit per operation.
const OPERATIONS_LIMIT: usize = 128;

/// One operation of one object.
#[derive(Clone, Debug)]
pub(super) struct ModelOp<'a> {
    pub operation: &'a Operation,
    pub argument: Value,
    pub result: Value,
    /// It must appear in the linearization.
    pub required: bool,
}

/// The kinds of operations that the object has; None if the model is not known here.
pub(super) fn kinds(model: &str) -> Option<&'static [&'static str]> {
    Some(match model {
        "register" => &["read", "r", "get", "write", "w", "put", "set"],
        "cas-register" => &["read", "r", "get", "write", "w", "put", "set", "cas"],
        "key-value" => &["read", "r", "get", "write", "w", "put", "set", "append"],
        "mutex" | "owned-mutex" => &["acquire", "release"],
        "counter" => &["add", "increment", "decrement", "read"],
        "set" => &["add", "remove", "read", "list"],
        "list" => &["append", "read"],
        "queue" => &["enqueue", "dequeue"],
        "stack" => &["push", "pop"],
        "multi-register" => &["txn"],
        "membership" => &["join", "remove", "read", "list"],
        _ => return None,
    })
}

/// Whether the operation is a read.
pub(super) fn is_read(f: &str) -> bool {
    matches!(f, "read" | "r" | "get" | "list")
}

/// Whether the result has a valid shape: a read of a collection returns a list or null.
pub(super) fn fits(model: &str, act: &ModelOp<'_>) -> bool {
    let holds = matches!(model, "set" | "membership" | "list") && is_read(&act.operation.f);
    let known = act.operation.outcome == Outcome::Ok;
    !(holds && known) || act.result.is_array() || act.result.is_null()
}

/// A string unchanged, null as the empty string, anything else as its JSON.
fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// Elements without an order, each once.
fn sorted(mut all: Vec<Value>) -> Value {
    all.order_by_key(Value::to_string);
    all.dedup();
    all.into()
}

fn elements(value: &Value) -> Vec<Value> {
    value.as_array().cloned().unwrap_or_default()
}

/// Whether a linearization exists; `None` if a limit is reached.
pub(super) fn exists(model: &str, initial: &Value, acts: &[ModelOp<'_>]) -> Option<bool> {
    if acts.len() > OPERATIONS_LIMIT {
        return None;
    }
    let mut seen = HashSet::new();
    let mut tries = 0;
    search(model, initial, 0, acts, &mut seen, &mut tries)
}

fn search(
    model: &str,
    state: &Value,
    done: u128,
    acts: &[ModelOp<'_>],
    seen: &mut HashSet<(u128, String)>,
    tries: &mut usize,
) -> Option<bool> {
    *tries += 1;
    if *tries > TRIES_LIMIT {
        return None;
    }
    let open = |at: usize| done & (1 << at) == 0;
    let owed = (0..acts.len()).any(|at| open(at) && acts[at].required);
    if !owed {
        return Some(true);
    }
    if !seen.insert((done, state.to_string())) {
        return Some(false);
    }
    // The next operation must be invoked before any remaining required one completes.
    let first_end = (0..acts.len())
        .filter(|at| open(*at) && acts[*at].required)
        .filter_map(|at| acts[at].operation.completed_index)
        .min()
        .unwrap_or(u64::MAX);
    for at in 0..acts.len() {
        if !open(at) || acts[at].operation.index > first_end {
            continue;
        }
        if let Some(after) = step(model, state, &acts[at])
            && search(model, &after, done | (1 << at), acts, seen, tries)?
        {
            return Some(true);
        }
    }
    Some(false)
}

/// The state after the operation; `None` if its result is impossible.
fn step(model: &str, state: &Value, act: &ModelOp<'_>) -> Option<Value> {
    let known = act.operation.outcome == Outcome::Ok;
    let returns = |answer: &Value| !known || *answer == act.result;
    let argument = &act.argument;
    let list = || elements(state);
    match (model, &*act.operation.f) {
        ("key-value", "read" | "r" | "get") => {
            (!known || text(state) == text(&act.result)).then(|| state.clone())
        }
        ("key-value", "write" | "w" | "put" | "set") => Some(json!(text(argument))),
        ("key-value", "append") => Some(json!(text(state) + &text(argument))),
        ("register" | "cas-register", "read" | "r" | "get") => {
            returns(state).then(|| state.clone())
        }
        ("register" | "cas-register", "write" | "w" | "put" | "set") => Some(argument.clone()),
        ("cas-register", "cas") if act.operation.outcome == Outcome::Fail => {
            (argument.get(0) != Some(state)).then(|| state.clone())
        }
        ("cas-register", "cas") => (argument.get(0) == Some(state)).then(|| argument[1].clone()),
        ("mutex", "acquire") => (*state == json!(false)).then_some(Value::Bool(true)),
        ("mutex", "release") => (*state == json!(true)).then_some(Value::Bool(false)),
        ("owned-mutex", "acquire") => state.is_null().then(|| owner(act)),
        ("owned-mutex", "release") => (*state == owner(act)).then_some(Value::Null),
        ("multi-register", "txn") => transaction(state, act, known),
        ("counter", "add") => plus(state, argument.as_i64()?),
        ("counter", "increment") => plus(state, by(argument)?),
        ("counter", "decrement") => plus(state, by(argument)?.checked_neg()?),
        ("counter", "read") => returns(state).then(|| state.clone()),
        ("list", "read") => {
            (!known || Value::from(elements(&act.result)) == *state).then(|| state.clone())
        }
        ("set" | "membership", "read" | "list") => {
            (!known || sorted(elements(&act.result)) == *state).then(|| state.clone())
        }
        ("set", "add") | ("membership", "join") => {
            let mut all = list();
            all.push(argument.clone());
            Some(sorted(all))
        }
        ("set" | "membership", "remove") => {
            let mut all = list();
            all.retain(|other| other != argument);
            Some(all.into())
        }
        ("list", "append") | ("queue", "enqueue") | ("stack", "push") => {
            let mut all = list();
            all.push(argument.clone());
            Some(all.into())
        }
        ("queue", "dequeue") => {
            let mut all = list();
            let first = if all.is_empty() {
                Value::Null
            } else {
                all.remove(0)
            };
            returns(&first).then(|| all.into())
        }
        ("stack", "pop") => {
            let mut all = list();
            let last = all.pop().unwrap_or_default();
            returns(&last).then(|| all.into())
        }
        _ => None,
    }
}

fn by(argument: &Value) -> Option<i64> {
    if argument.is_null() {
        Some(1)
    } else {
        argument.as_i64()
    }
}

fn plus(state: &Value, amount: i64) -> Option<Value> {
    Some(json!(state.as_i64()?.checked_add(amount)?))
}

/// The operation's process as a lock owner.
fn owner(act: &ModelOp<'_>) -> Value {
    match act.operation.process {
        Process::Client(number) => json!(number),
        Process::Nemesis => json!("nemesis"),
    }
}

/// Applies a multi-register transaction, from its result if it has one. Reads are checked only if `known`.
fn transaction(state: &Value, act: &ModelOp<'_>, known: bool) -> Option<Value> {
    let mut registers = state.as_object()?.clone();
    let has_result = known && act.result.is_array();
    let steps = if has_result {
        &act.result
    } else {
        &act.argument
    };
    for step in elements(steps) {
        let key = match step.get(1)? {
            Value::String(name) => name.clone(),
            other => other.to_string(),
        };
        let value = step.get(2)?.clone();
        match step.get(0)?.as_str()? {
            "w" | "write" => {
                registers.insert(key, value);
            }
            "r" | "read" => {
                if known && registers.get(&key).cloned().unwrap_or_default() != value {
                    return None;
                }
            }
            _ => return None,
        }
    }
    Some(registers.into())
}

/// The model's initial state.
pub(super) fn initial(model: &str, given: &Value) -> Option<Value> {
    Some(match (model, given) {
        ("key-value", given) => json!(text(given)),
        ("set" | "membership", given) => sorted(elements(given)),
        ("register" | "cas-register" | "owned-mutex", given) => given.clone(),
        ("multi-register", Value::Null) => json!({}),
        ("mutex", Value::Null) => json!(false),
        ("counter", Value::Null) => json!(0),
        ("list" | "queue" | "stack", Value::Null) => json!([]),
        ("multi-register" | "mutex" | "counter" | "list" | "queue" | "stack", given) => {
            given.clone()
        }
        _ => return None,
    })
}
