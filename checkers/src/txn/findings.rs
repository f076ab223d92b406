//! Collects anomalies and formats transactions and values for witnesses.
//!
//! A transaction is named by its operation's index: `T48`. Long lists show only their end, where reads
//! differ.

use std::collections::BTreeMap;

use harness_core::{
    history::Operation,
    order::OrderBy,
    verdict::{Edge, Witness},
};
use serde_json::Value;

use super::{anomaly::Anomaly, input::Transactions};
use crate::words::{self, TimeFormatter, end_ns};

/// Witnesses of one kind.
pub(super) const WITNESSES_PER_KIND: usize = 2;
/// Elements of a list that are shown: the last ones.
const ELEMENTS_SHOWN: usize = 5;
/// The longest key or value that is shown, in characters.
const VALUE_LIMIT_CHARS: usize = 30;

/// All kinds of anomalies found, the worst first.
#[derive(Default)]
pub(super) struct Findings {
    kinds: BTreeMap<Anomaly, (u64, Vec<Witness>)>,
}

impl Findings {
    /// Counts one, and keeps a witness of the first few.
    pub fn add(&mut self, anomaly: Anomaly, witness: impl FnOnce() -> Witness) {
        let (count, witnesses) = self.kinds.entry(anomaly).or_default();
        *count += 1;
        if witnesses.len() < WITNESSES_PER_KIND {
            witnesses.push(witness());
        }
    }

    /// Counts one whose witness is a [`story_witness`].
    pub fn add_story(
        &mut self,
        anomaly: Anomaly,
        txns: &Transactions,
        numbers: &[u32],
        story: impl FnOnce(&str, &str) -> String,
    ) {
        self.add(anomaly, || story_witness(anomaly, txns, numbers, story));
    }

    /// Counts `number` occurrences with a single witness.
    pub fn add_many(&mut self, anomaly: Anomaly, number: u64, witness: impl FnOnce() -> Witness) {
        if number > 0 {
            self.add(anomaly, witness);
            if let Some((count, _)) = self.kinds.get_mut(&anomaly) {
                *count += number - 1;
            }
        }
    }

    /// Kinds and how many of each.
    pub fn counts(&self) -> impl Iterator<Item = (Anomaly, u64)> + '_ {
        self.kinds
            .iter()
            .map(|(anomaly, (count, _))| (*anomaly, *count))
    }

    /// Takes the witnesses of the anomalies that `is_shown` accepts. Kinds alternate.
    pub fn witnesses(&mut self, is_shown: impl Fn(Anomaly) -> bool) -> Vec<Witness> {
        let mut all = Vec::new();
        let kinds = std::mem::take(&mut self.kinds).into_iter();
        for (anomaly, (_, witnesses)) in kinds.filter(|(anomaly, _)| is_shown(*anomaly)) {
            for (position, witness) in witnesses.into_iter().enumerate() {
                all.push((position, anomaly, witness));
            }
        }
        all.order_by_key(|(position, anomaly, _)| (*position, *anomaly));
        all.into_iter().map(|(.., witness)| witness).collect()
    }
}

/// `T48`.
pub(super) fn name(operation: &Operation) -> String {
    format!("T{}", operation.index)
}

/// `T48 (process 3 on n1, 12.40 s)`.
pub(super) fn describe_txn(operation: &Operation, clock: TimeFormatter) -> String {
    format!(
        "{} (process {}, {})",
        name(operation),
        words::process(operation),
        clock.at(operation.invoked_ns)
    )
}

/// `x`, `key 5`.
pub(super) fn key(value: &Value) -> String {
    match value.as_str() {
        Some(text) => words::cut(text, VALUE_LIMIT_CHARS),
        None => format!("key {}", words::cut(&value.to_string(), VALUE_LIMIT_CHARS)),
    }
}

/// `[1 2 3]`, `[… 5 6 7 8 9]`, `7`, `nothing`.
pub(super) fn shown(value: &Value) -> String {
    let one = |value: &Value| match value.as_str() {
        Some(text) => words::cut(text, VALUE_LIMIT_CHARS),
        None => words::cut(&value.to_string(), VALUE_LIMIT_CHARS),
    };
    match value.as_array() {
        Some(list) => {
            let hidden = list.len().saturating_sub(ELEMENTS_SHOWN);
            let mut parts: Vec<String> = list[hidden..].iter().map(one).collect();
            if hidden > 0 {
                parts.insert(0, "…".to_owned());
            }
            format!("[{}]", parts.join(" "))
        }
        None if value.is_null() => "nothing".to_owned(),
        None => one(value),
    }
}

/// `x=[1 2]`.
pub(super) fn equals(of_key: &Value, value: &Value) -> String {
    match value.is_null() {
        true => format!("{} as empty", key(of_key)),
        false => format!("{}={}", key(of_key), shown(value)),
    }
}

pub(super) fn clock(operations: &[&Operation]) -> TimeFormatter {
    TimeFormatter::spanning(
        operations
            .iter()
            .flat_map(|operation| [operation.invoked_ns, end_ns(operation)]),
    )
}

/// A witness of these transactions. The first is the culprit.
pub(super) fn witness(
    anomaly: Anomaly,
    txns: &Transactions,
    numbers: &[u32],
    story: impl FnOnce(&[&Operation], TimeFormatter) -> String,
) -> Witness {
    witness_of(&anomaly.name(), anomaly.title(), txns, numbers, story)
}

/// A [`witness`] whose story gets the descriptions of the first transaction, and of the second or nothing.
pub(super) fn story_witness(
    anomaly: Anomaly,
    txns: &Transactions,
    numbers: &[u32],
    story: impl FnOnce(&str, &str) -> String,
) -> Witness {
    witness(anomaly, txns, numbers, |operations, clock| {
        let other = operations.get(1).map(|other| describe_txn(other, clock));
        let culprit = describe_txn(operations[0], clock);
        story(&culprit, &other.unwrap_or_default())
    })
}

/// Builds a witness with an explicit kind and title.
pub(super) fn witness_of(
    kind: &str,
    title: &str,
    txns: &Transactions,
    numbers: &[u32],
    story: impl FnOnce(&[&Operation], TimeFormatter) -> String,
) -> Witness {
    let mut different: Vec<Operation> = Vec::new();
    for number in numbers {
        let operation = txns.operation(*number);
        if !different.iter().any(|known| known.index == operation.index) {
            different.push(operation);
        }
    }
    let operations: Vec<&Operation> = different.iter().collect();
    let clock = clock(&operations);
    let text = story(&operations, clock);
    let culprit = operations.first().map(|first| first.index);
    words::witness(kind, title, text, &operations, culprit.as_slice())
}

/// Explains a commit order edge: `reader` read from `from` although the writer `known` was visible to it.
pub(super) fn explain_commit_edge(
    reader: &str,
    (read, from): (&str, &str),
    (known, wrote): (&str, &str),
) -> String {
    format!(
        "{reader} read {read} from {from}, though it depends on {known}, which wrote {wrote}: {known} must come before {from}"
    )
}

pub(super) fn edge(txns: &Transactions, from: u32, to: u32, words: String) -> Edge {
    Edge {
        from: txns.index[from as usize],
        to: txns.index[to as usize],
        words,
    }
}
