//! Pairs completions with pending invocations when events have no process.
//!
//! - A completion matches an invocation of the same kind with an equal value; else one whose nulls it fills
//!   in (`nil`, `[k nil]`, `[[:r k nil] [:append k 1]]`); else any pending one.
//! - Among equal invocations, `ok` takes the oldest, `fail` and `info` the newest. If equal values have equal
//!   effects, this loses no linearization: points that fit nested intervals also fit staggered ones.
//! - Among different invocations, it takes the newest.
//! - Choices that could change a verdict are counted as ambiguous: those between different invocations, and
//!   between equal reads.
//!
//! ```text
//! write 1 ├──────────────┤ ok 1        matched by value
//!      write 2 ├────────────┤ ok 2
//!   read nil ├────────┤ ok 1           which of the two reads ended first? counted once
//!        read nil ├──────────┤ ok 2
//! ```

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
};

use serde_json::Value;

use crate::event::EventType;

/// Invocations without a process that are still open.
#[derive(Default)]
pub(super) struct ValueMatcher {
    next: u64,
    /// By kind of operation, by the text of the argument.
    open: HashMap<Arc<str>, HashMap<String, EqualInvocations>>,
    ambiguous: u64,
}

/// Invocations with equal arguments, oldest first.
struct EqualInvocations {
    value: Value,
    processes: VecDeque<u64>,
}

impl ValueMatcher {
    /// Completions that may have ended another invocation.
    pub fn ambiguous(&self) -> u64 {
        self.ambiguous
    }

    /// A process for an invocation.
    pub fn invoke(&mut self, f: &Arc<str>, value: &Value) -> u64 {
        let process = self.next;
        self.next += 1;
        let open = self.open.entry(Arc::clone(f)).or_default();
        let group = open
            .entry(value.to_string())
            .or_insert_with(|| EqualInvocations {
                value: value.clone(),
                processes: VecDeque::new(),
            });
        group.processes.push_back(process);
        process
    }

    /// The process of the invocation that a completion ends; None if none is open.
    pub fn complete(&mut self, event_type: EventType, f: &str, value: &Value) -> Option<u64> {
        let open = self.open.get_mut(f)?;
        let (text, counted) = choose(open, value)?;
        self.ambiguous += u64::from(counted);
        let group = open.get_mut(&text)?;
        let process = match event_type {
            EventType::Ok => group.processes.pop_front(),
            _ => group.processes.pop_back(),
        };
        if group.processes.is_empty() {
            open.remove(&text);
        }
        process
    }
}

/// Returns the group that a completion belongs to, and whether the match is ambiguous.
fn choose(open: &HashMap<String, EqualInvocations>, value: &Value) -> Option<(String, bool)> {
    let uncertain =
        |group: &EqualInvocations| group.processes.len() > 1 && contains_null(&group.value);
    let same = value.to_string();
    if let Some(group) = open.get(&same) {
        return Some((same, uncertain(group)));
    }
    let youngest = |fits: &dyn Fn(&EqualInvocations) -> bool| {
        let mut fitting = open.iter().filter(|(_, group)| fits(group));
        let first = fitting.next()?;
        let mut chosen = first;
        let mut many = false;
        for other in fitting {
            many = true;
            if other.1.processes.back() > chosen.1.processes.back() {
                chosen = other;
            }
        }
        Some((chosen.0.clone(), many || uncertain(chosen.1)))
    };
    youngest(&|group| fills_in(&group.value, value)).or_else(|| youngest(&|_| true))
}

/// Whether an argument contains a null for the result to fill in.
fn contains_null(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Array(items) => items.iter().any(contains_null),
        _ => false,
    }
}

/// Whether a result is the argument with its nulls filled in.
fn fills_in(input: &Value, output: &Value) -> bool {
    match (input, output) {
        (Value::Null, _) => true,
        (Value::Array(input), Value::Array(output)) => {
            input.len() == output.len()
                && input
                    .iter()
                    .zip(output)
                    .all(|(one, other)| fills_in(one, other))
        }
        _ => input == output,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Invokes and completes the values in order. Returns the matched processes and the ambiguous count.
    fn ended(input: &[Value], output: &[(EventType, Value)]) -> (Vec<Option<u64>>, u64) {
        let mut nameless = ValueMatcher::default();
        let f: Arc<str> = Arc::from("f");
        for value in input {
            nameless.invoke(&f, value);
        }
        let ended = output
            .iter()
            .map(|(kind, value)| nameless.complete(*kind, "f", value))
            .collect();
        (ended, nameless.ambiguous())
    }

    #[test]
    fn completions_match_by_value() {
        use EventType::{Fail, Info, Ok};
        let txn = |key: u32, read: Value| json!([["append", 1, 2], ["r", key, read]]);
        let table = [
            // Writes match by value. Among equal ones, `ok` takes the oldest, others the newest.
            (
                vec![json!(1), json!(2)],
                vec![(Ok, json!(1)), (Ok, json!(2))],
                vec![0, 1],
                0,
            ),
            (
                vec![json!(1), json!(1)],
                vec![(Ok, json!(1)), (Ok, json!(1))],
                vec![0, 1],
                0,
            ),
            (
                vec![json!(1), json!(1)],
                vec![(Fail, json!(1)), (Ok, json!(1))],
                vec![1, 0],
                0,
            ),
            (
                vec![json!(1), json!(1)],
                vec![(Info, json!(1)), (Ok, json!(1))],
                vec![1, 0],
                0,
            ),
            // Reads that overlap: the second has no choice left.
            (
                vec![json!(null), json!(null)],
                vec![(Ok, json!(5)), (Ok, json!(4))],
                vec![0, 1],
                1,
            ),
            (
                vec![json!(null), json!(null)],
                vec![(Ok, json!(null)), (Ok, json!(4))],
                vec![0, 1],
                1,
            ),
            // Keys and micro-operations disambiguate too.
            (
                vec![json!([7, null]), json!([8, null])],
                vec![(Ok, json!([7, 1])), (Ok, json!([8, 1]))],
                vec![0, 1],
                0,
            ),
            (
                vec![txn(1, json!(null)), txn(2, json!(null))],
                vec![(Ok, txn(1, json!([2])))],
                vec![0],
                0,
            ),
            // A completion without a match takes the newest.
            (
                vec![json!(1), json!(2)],
                vec![(Fail, json!(null))],
                vec![1],
                1,
            ),
            (
                vec![json!(1), json!(2)],
                vec![(Ok, json!(3)), (Ok, json!(3))],
                vec![1, 0],
                1,
            ),
            // Two questions that differ and have the same answer.
            (
                vec![json!([null, 1]), json!([1, null])],
                vec![(Ok, json!([1, 1]))],
                vec![1],
                1,
            ),
        ];
        for (input, output, expected, uncertain) in table {
            let expected = expected.into_iter().map(Some).collect();
            assert_eq!(
                ended(&input, &output),
                (expected, uncertain),
                "{input:?} {output:?}"
            );
        }
        assert_eq!(ended(&[], &[(Ok, json!(1))]), (vec![None], 0));
    }
}
