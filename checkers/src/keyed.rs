//! Checks a history of many objects key by key, like Jepsen's `independent`.
//!
//! ```text
//! add [0 1]   add [1 5]   read [0 nil] → [0 #{1}]      two sets, 0 and 1
//! ```
//!
//! - Keys are detected from the shape of the values, and only if that is unambiguous: every value is
//!   `[key, value]` with a scalar key, and every read is invoked with `[key, null]`.
//!   Otherwise the history is one object. So a queue of pairs is not split,
//!   because its dequeues are invoked without a key.
//! - If all invocations have keys and a reply does not fit, the verdict is unknown. But if every reply is a
//!   list without a key, the history is one object, as in Jepsen.
//! - A note of kind `keyed` reports the split.
//! - Verdicts of keys merge like those of checkers: one unknown key prevents `valid`.

use std::collections::{BTreeMap, HashMap};

use harness_core::{
    facts::WitnessFacts,
    history::{History, Operation, Outcome},
    verdict::{Budget, CheckInput, CheckResult, Note, Severity, Verdict},
};
use serde_json::{Value, json};

use crate::{descriptor::names, words};

/// The expected type of the value in `[key, value]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ValueShape {
    Anything,
    Null,
    Integer,
    /// An integer, or null, which means 1.
    Amount,
    /// A list or a set.
    Collection,
}

impl ValueShape {
    fn fits(self, value: &Value) -> bool {
        match self {
            Self::Anything => true,
            Self::Null => value.is_null(),
            Self::Integer => value.is_i64(),
            Self::Amount => value.is_i64() || value.is_null(),
            Self::Collection => value.is_array(),
        }
    }
}

/// How an operation uses its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ValueRole {
    /// Its argument has this shape.
    Argument(ValueShape),
    /// Its result has this shape or is null.
    Returns(ValueShape),
    /// It does not concern the object, and has any value.
    Other,
}

/// Key and value.
fn split(value: &Value) -> Option<(&Value, &Value)> {
    match value.as_array().map(Vec::as_slice) {
        Some([key, value]) if !(key.is_null() || key.is_array() || key.is_object()) => {
            Some((key, value))
        }
        _ => None,
    }
}

/// Whether an invocation has the keyed shape for its role.
fn is_keyed(operation: &Operation, role: ValueRole) -> bool {
    let shape = match role {
        ValueRole::Argument(shape) => shape,
        ValueRole::Returns(_) => ValueShape::Null,
        ValueRole::Other => return true,
    };
    split(&operation.input.read()).is_some_and(|(_, given)| shape.fits(given))
}

/// The result for a keyed history in which replies lack their key or have the wrong shape.
pub(crate) fn stray_replies<'a>(
    checker: &str,
    operations: impl IntoIterator<Item = &'a Operation>,
    role: impl Fn(&str) -> ValueRole,
) -> Option<CheckResult> {
    let is_stray = |operation: &&Operation| match role(&operation.f) {
        ValueRole::Returns(shape) if operation.outcome == Outcome::Ok => !split(&operation.output)
            .is_some_and(|(key, answer)| {
                *key == operation.input[0] && (shape.fits(answer) || answer.is_null())
            }),
        _ => false,
    };
    let stray = operations.into_iter().filter(is_stray);
    words::undecidable(
        checker,
        stray,
        "[key, result] with the key of its invocation",
    )
}

/// Whether all invocations carry keys. At least one operation must be unambiguous, with input `[key, null]`.
pub(crate) fn has_keys<'a>(
    operations: impl IntoIterator<Item = &'a Operation>,
    role: impl Fn(&str) -> ValueRole,
) -> bool {
    let mut shown = false;
    for operation in operations {
        let role = role(&operation.f);
        if !is_keyed(operation, role) {
            return false;
        }
        let silent = matches!(role, ValueRole::Argument(ValueShape::Null));
        shown |= silent || matches!(role, ValueRole::Returns(_));
    }
    shown
}

pub(crate) fn note(keys: usize) -> Note {
    words::note(
        "keyed",
        Severity::Info,
        format!(
            "every value looks like [key, value]: {} judged separately",
            words::plural(keys, "key was", "keys were")
        ),
    )
}

/// The histories of all keys, without the keys, in the order of their first operation.
fn by_key(operations: &[Operation], role: impl Fn(&str) -> ValueRole) -> Vec<(&Value, History)> {
    let mut indices: HashMap<&Value, usize> = HashMap::new();
    let mut all: Vec<(&Value, History)> = Vec::new();
    for operation in operations {
        let Some((key, input)) =
            split(&operation.input).filter(|_| role(&operation.f) != ValueRole::Other)
        else {
            continue;
        };
        let output = match split(&operation.output) {
            Some((answered, output)) if answered == key => output,
            _ => &operation.output,
        };
        let at = *indices.entry(key).or_insert_with(|| {
            all.push((key, History::default()));
            all.len() - 1
        });
        let history = &mut all[at].1;
        history.event_count += 1 + u64::from(operation.completed_index.is_some());
        let mut bare = Operation {
            output: output.clone().into(),
            ..operation.clone()
        };
        *bare.input = input.clone();
        history.operations.push(bare);
    }
    all
}

/// Runs `one` per key if the values carry keys, otherwise on the whole history.
/// `roles` lists the operations that the checker knows.
pub(crate) fn judge(
    checker: &str,
    input: &CheckInput<'_>,
    budget: &dyn Budget,
    roles: &[(&str, ValueRole)],
    one: impl Fn(&CheckInput<'_>, &dyn Budget) -> CheckResult,
) -> CheckResult {
    let operations = &input.history.operations;
    let known: Vec<&str> = roles.iter().map(|(f, _)| *f).collect();
    let role = |f: &str| {
        roles
            .iter()
            .find(|(known, _)| *known == f)
            .map_or(ValueRole::Other, |(_, role)| *role)
    };
    let is_reply = |one: &&Operation| {
        one.outcome == Outcome::Ok && matches!(role(&one.f), ValueRole::Returns(_))
    };
    let replies = || operations.iter().filter(is_reply);
    let is_bare_list = |one: &Operation| one.output.is_array() && split(&one.output).is_none();
    if !has_keys(operations, role) || (replies().next().is_some() && replies().all(is_bare_list)) {
        return names::qualify(one(input, budget), input, &known);
    }
    if let Some(unknown) = stray_replies(checker, operations, role) {
        return unknown;
    }
    let results: Vec<(&Value, CheckResult)> = by_key(operations, role)
        .into_iter()
        .map(|(key, history)| {
            let input = CheckInput {
                history: &history,
                ..*input
            };
            (key, one(&input, budget))
        })
        .collect();
    names::qualify(merge(results), input, &known)
}

fn merge(results: Vec<(&Value, CheckResult)>) -> CheckResult {
    let verdict = Verdict::merge(results.iter().map(|(_, result)| result.verdict));
    let keys = results.len();
    let same = results
        .iter()
        .filter(|(_, result)| result.verdict == verdict);
    let mut merged = CheckResult::new("", verdict, "");
    if let Some((key, first)) = same.clone().next() {
        merged.checker.clone_from(&first.checker);
        merged.summary = format!(
            "{} of {} {}, as key {}: {}",
            words::count(same.count()),
            words::plural(keys, "key", "keys"),
            verdict.as_str(),
            words::show(key),
            first.summary
        );
    }
    let mut figures: BTreeMap<String, Value> = BTreeMap::new();
    let mut witnesses = Vec::new();
    for (key, mut result) in results {
        let of = |text: String| format!("Key {}: {text}", words::show(key));
        merged.looked_at += result.looked_at;
        for (mut witness, facts) in result.take_witnesses() {
            witness.story = of(witness.story);
            witnesses.push((witness, facts));
        }
        merged
            .notes
            .extend(result.notes.into_iter().map(|note| Note {
                text: of(note.text),
                ..note
            }));
        for (name, value) in result.figures {
            let known = figures.remove(&name);
            let value = known.map_or(value.clone(), |known| merge_figure(&name, &known, &value));
            figures.insert(name, value);
        }
    }
    figures.insert("key_count".to_owned(), json!(keys));
    merged.figures = figures;
    for (witness, facts) in witnesses {
        // Most checkers of single keys have no facts, and their results get no figure for them.
        if facts == WitnessFacts::default() {
            merged.witnesses.push(witness);
        } else {
            merged.add_witness(witness, facts);
        }
    }
    merged.notes.push(note(keys));
    words::finish(merged)
}

/// Sums counts and takes the maximum of other figures. Returns null unless both values are numbers.
fn merge_figure(name: &str, one: &Value, other: &Value) -> Value {
    if let (Some(one), Some(other)) = (one.as_u64(), other.as_u64()) {
        return match name.ends_with("_count") {
            true => json!(one + other),
            false => json!(one.max(other)),
        };
    }
    match (one.as_f64(), other.as_f64()) {
        (Some(one), Some(other)) => json!(one.max(other)),
        _ => Value::Null,
    }
}

#[cfg(test)]
mod tests {
    use harness_core::{meta::Meta, verdict::Witness};

    use super::*;

    #[test]
    fn the_witnesses_of_all_keys_keep_their_own_facts() {
        let keys = [json!(1), json!(2), json!(3)];
        let members = [None, Some("n2"), Some("n3")];
        let results = keys.iter().zip(members).map(|(key, member)| {
            let mut result = CheckResult::new("mine", Verdict::Invalid, "");
            match member {
                Some(name) => result.add_witness(Witness::default(), WitnessFacts::of_member(name)),
                None => result.witnesses.push(Witness::default()),
            }
            (key, result)
        });
        let merged = merge(results.collect());
        let witnesses = merged.witnesses_with_facts(&Meta::default());
        let found = witnesses.iter().map(|(_, facts)| facts.member.as_deref());
        assert_eq!(Vec::from_iter(found), members);
    }
}
