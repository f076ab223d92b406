//! Verifies witnesses of linearizability.
//!
//! A read of a wrong value is proved by at most three operations:
//!
//! - no possible write of the value was invoked before the read ended; or
//! - another value was read or written after all those writes had ended and before the read started.
//!
//! Other witnesses are verified by brute force over the key's history up to the culprit's completion. They
//! are not tried if the verifier's model lacks one of the operations.

use harness_core::{
    format::MISMATCH,
    history::{Operation, Outcome},
    verdict::{CheckInput, Witness},
};
use serde_json::{Value, json};

use super::{
    Verification, keys,
    order::{self, ModelOp},
};

/// The default model of the checker.
const MODEL: &str = "cas-register";

pub(crate) fn queue(options: &Value, input: &CheckInput<'_>, witness: &Witness) -> Verification {
    let mut options = options.clone();
    if options.is_null() {
        options = json!({});
    }
    options["model"] = json!("queue");
    self::witness(&options, input, witness)
}

pub(crate) fn witness(options: &Value, input: &CheckInput<'_>, witness: &Witness) -> Verification {
    let operations = &input.history.operations;
    let find = |index: &u64| {
        operations
            .iter()
            .find(|operation| operation.index == *index)
    };
    let Some(culprit) = witness.culprits.first().and_then(find) else {
        return Verification::Refuted("it names no operation of the history".to_owned());
    };
    if witness.operations.iter().any(|index| find(index).is_none()) {
        return Verification::Refuted(
            "it names an operation that is not in the history".to_owned(),
        );
    }
    let model = options
        .get("model")
        .and_then(Value::as_str)
        .unwrap_or(MODEL);
    let counted = counted(options, operations);
    let given = initial_value(options, model, &counted, culprit);
    let (Some(initial), Some(kinds)) = (order::initial(model, given), order::kinds(model)) else {
        return Verification::NotTried(format!("the model {model} is unknown to the verifier"));
    };
    if let Some(strange) = counted.iter().find(|one| !kinds.contains(&&*one.f)) {
        return Verification::NotTried(format!(
            "{} is not an operation of the verifier's {model} model",
            strange.f
        ));
    }
    let acts = acts(options, model, counted, culprit);
    if let Some(strange) = acts.iter().find(|act| !order::fits(model, act)) {
        return Verification::NotTried(format!(
            "{} is not a possible result of {model}",
            strange.result
        ));
    }
    let Some(target) = acts.iter().find(|act| act.operation.index == culprit.index) else {
        return Verification::Refuted("the culprit is not among its key's operations".to_owned());
    };
    let registers = matches!(model, "register" | "cas-register");
    if registers && witness.kind != "not-linearizable" {
        let Some(value) = observed_value(target) else {
            return Verification::Refuted("the culprit saw nothing".to_owned());
        };
        return wrong_value(&initial, &acts, target, &value, witness);
    }
    let until = culprit.completed_index.unwrap_or(u64::MAX);
    let mut prefix: Vec<ModelOp<'_>> = acts
        .into_iter()
        .filter(|act| act.operation.index < until)
        .collect();
    if let Some(some) = restrict_to_witness(model, &prefix, witness) {
        // A stack witness may omit operations that the proof needs.
        let whole = std::mem::replace(&mut prefix, some);
        let exists = || order::exists(model, &initial, &cut(prefix.clone(), until));
        if model == "stack" && exists() != Some(false) {
            prefix = whole;
        }
    }
    match order::exists(model, &initial, &cut(prefix, until)) {
        Some(exists) => Verification::of(!exists, "there is a legal order"),
        None => Verification::NotTried("too many operations to try all orders".to_owned()),
    }
}

/// Makes operations that are in flight at `until` optional, and drops optional reads.
fn cut(acts: Vec<ModelOp<'_>>, until: u64) -> Vec<ModelOp<'_>> {
    acts.into_iter()
        .map(|act| ModelOp {
            required: act.required
                && act
                    .operation
                    .completed_index
                    .is_some_and(|end| end <= until),
            ..act
        })
        .filter(|act| act.required || !order::is_read(&act.operation.f))
        .collect()
}

/// Restricts a queue or stack to the witness's values. Removing a value preserves linearizability.
fn restrict_to_witness<'a>(
    model: &str,
    acts: &[ModelOp<'a>],
    witness: &Witness,
) -> Option<Vec<ModelOp<'a>>> {
    if !matches!(model, "queue" | "stack") {
        return None;
    }
    let value = |act: &ModelOp<'_>| match &*act.operation.f {
        "enqueue" | "push" => act.argument.clone(),
        _ => act.result.clone(),
    };
    let named: Vec<Value> = acts
        .iter()
        .filter(|act| witness.operations.contains(&act.operation.index))
        .map(value)
        .collect();
    // An empty take depends on all values.
    (!named.iter().any(Value::is_null)).then(|| {
        acts.iter()
            .filter(|act| named.contains(&value(act)))
            .cloned()
            .collect()
    })
}

/// The operations that the `ignore` option does not exclude.
fn counted<'a>(options: &Value, operations: &'a [Operation]) -> Vec<&'a Operation> {
    let ignored = |operation: &Operation| {
        options.get("ignore").and_then(Value::as_array).map_or_else(
            || ["availability", "receipts"].contains(&&*operation.f),
            |ignore| ignore.iter().any(|f| *f == *operation.f),
        )
    };
    operations
        .iter()
        .filter(|operation| !ignored(operation))
        .collect()
}

/// The initial value of the culprit's key, from the `initial` option.
fn initial_value<'a>(
    options: &'a Value,
    model: &str,
    counted: &[&Operation],
    culprit: &Operation,
) -> &'a Value {
    let given = options.get("initial").unwrap_or(&Value::Null);
    let whole = options.get("partition") == Some(&Value::Bool(false));
    let value_of = |operation: &Operation| match &operation.input[0] {
        Value::String(name) => given.get(name),
        key => given.get(key.to_string()),
    };
    let by_key = given.is_object()
        && !whole
        && has_keys(options, model, counted)
        && counted
            .iter()
            .any(|operation| value_of(operation).is_some());
    match by_key {
        true => value_of(culprit).unwrap_or(&Value::Null),
        false => given,
    }
}

/// Whether values carry keys.
fn has_keys(options: &Value, model: &str, counted: &[&Operation]) -> bool {
    let two = |value: &Value| value.as_array().is_some_and(|array| array.len() == 2);
    let looks = |operation: &&Operation| {
        two(&operation.input)
            && match &*operation.f {
                "read" | "r" | "get" => operation.input[1].is_null(),
                "cas" => two(&operation.input[1]),
                _ => true,
            }
    };
    let registers = matches!(model, "register" | "cas-register" | "key-value");
    match options.get("keyed").and_then(Value::as_str) {
        Some("yes") => true,
        Some("no") => false,
        _ if registers => counted.iter().all(looks),
        _ => keys::are_present(model, counted.iter().copied(), Some),
    }
}

/// The operations on the culprit's key.
fn acts<'a>(
    options: &Value,
    model: &str,
    counted: Vec<&'a Operation>,
    culprit: &Operation,
) -> Vec<ModelOp<'a>> {
    let keyed = has_keys(options, model, &counted);
    // An unpartitioned store can still be verified by key.
    let whole = options.get("partition") == Some(&Value::Bool(false)) && model == "key-value";
    let keyed = keyed || whole;
    let silent_null = options.get("null_matches_any") == Some(&Value::Bool(true));
    counted
        .into_iter()
        .filter(|operation| !keyed || operation.input[0] == culprit.input[0])
        .map(|operation| {
            let inner = |value: &Value| match value.as_array().map(Vec::as_slice) {
                Some([key, inner]) if keyed && *key == operation.input[0] => inner.clone(),
                _ => value.clone(),
            };
            let mut result = inner(&operation.output);
            if silent_null && let ("multi-register", Some(steps)) = (model, result.as_array_mut()) {
                let reads = |step: &Value| matches!(step[0].as_str(), Some("r" | "read"));
                steps.retain(|step| !(reads(step) && step[2].is_null()));
            }
            let has_key = operation.output.as_array().map(Vec::len) == Some(2)
                && operation.output[0] == operation.input[0];
            let argument = match (!keyed || has_key) && is_stored_value(operation, &result) {
                true => result.clone(),
                false => inner(&operation.input),
            };
            ModelOp {
                operation,
                argument,
                result,
                required: operation.outcome != Outcome::Info,
            }
        })
        .filter(|act| match act.operation.outcome {
            Outcome::Fail => {
                model == "cas-register"
                    && &*act.operation.f == "cas"
                    && observes(options, act.operation)
            }
            Outcome::Info => !order::is_read(&act.operation.f),
            Outcome::Ok => {
                let silent = silent_null && matches!(model, "register" | "cas-register");
                !(silent && order::is_read(&act.operation.f) && act.result.is_null())
            }
        })
        .collect()
}

/// Whether the result of a write or compare-and-set is what it stored, and not just an acknowledgement.
fn is_stored_value(operation: &Operation, result: &Value) -> bool {
    let says_ok = result.as_str().map(str::to_lowercase).as_deref() == Some("ok");
    let acknowledges = result.is_null() || result.as_bool() == Some(true) || says_ok;
    match (operation.outcome, &*operation.f) {
        (Outcome::Ok, "write" | "w" | "put" | "set") => !acknowledges,
        (Outcome::Ok, "cas") => result.as_array().map(Vec::len) == Some(2),
        _ => false,
    }
}

/// Whether a compare-and-set failed because it saw another value.
fn observes(options: &Value, operation: &Operation) -> bool {
    let kind = operation.error.as_ref().map(|error| error.kind.as_str());
    options
        .get("observing_failures")
        .and_then(Value::as_array)
        .map_or(kind == Some(MISMATCH), |kinds| {
            kinds.iter().any(|known| known.as_str() == kind)
        })
}

/// The value that a register was seen to have.
fn observed_value(act: &ModelOp<'_>) -> Option<Value> {
    match &*act.operation.f {
        "read" | "r" | "get" => Some(act.result.clone()),
        "cas" => act.argument.get(0).cloned(),
        _ => None,
    }
}

/// The register's value after the operation.
fn value_after(act: &ModelOp<'_>) -> Option<Value> {
    match &*act.operation.f {
        "read" | "r" | "get" => Some(act.result.clone()),
        "cas" => act.argument.get(1).cloned(),
        "write" | "w" | "put" | "set" => Some(act.argument.clone()),
        _ => None,
    }
}

fn wrong_value(
    initial: &Value,
    acts: &[ModelOp<'_>],
    target: &ModelOp<'_>,
    value: &Value,
    witness: &Witness,
) -> Verification {
    let culprit = target.operation;
    let end = culprit.completed_index.unwrap_or(u64::MAX);
    let reads = |act: &ModelOp<'_>| matches!(&*act.operation.f, "read" | "r" | "get");
    let writers: Vec<&Operation> = acts
        .iter()
        .filter(|act| act.operation.outcome != Outcome::Fail)
        .filter(|act| !reads(act) && value_after(act).as_ref() == Some(value))
        .map(|act| act.operation)
        .filter(|writer| writer.index < end && writer.index != culprit.index)
        .collect();
    if matches!(
        witness.kind.as_str(),
        "unwritten-read" | "failed-write-read" | "future-read"
    ) {
        return Verification::of(
            writers.is_empty() && value != initial,
            "it may have been written in time",
        );
    }
    let proves = |act: &&ModelOp<'_>| {
        let evidence = act.operation;
        evidence.outcome == Outcome::Ok
            && witness.operations.contains(&evidence.index)
            && evidence
                .completed_index
                .is_some_and(|ended| ended < culprit.index)
            && value_after(act).is_some_and(|left| left != *value)
            && writers.iter().all(|writer| {
                writer.outcome == Outcome::Ok
                    && writer
                        .completed_index
                        .is_some_and(|ended| ended < evidence.index)
            })
    };
    Verification::of(
        acts.iter().any(|act| proves(&act)),
        "no operation that it names shows that the value had been replaced",
    )
}
