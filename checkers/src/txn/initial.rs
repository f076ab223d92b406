//! The initial values of registers.
//!
//! | condition | initial value |
//! | --- | --- |
//! | the option `initial`: one value, or an object of values by key | that |
//! | it is a run of the harness, or a transaction read null | null |
//! | neither, and a value was read but never written | the first such value; reported as an assumption |
//!
//! The assumption causes no false positives: if it is wrong, that read is itself an anomaly.

use std::collections::BTreeMap;

use harness_core::{history::Outcome, verdict::Severity};
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value};

use super::{
    atoms::ValueAtom,
    findings::{key as key_name, shown},
    graph::node,
    input::Transactions,
};
use crate::words;

/// The configured initial values.
#[derive(Clone, Debug, Default)]
pub(super) enum InitialOption {
    #[default]
    Nothing,
    All(Value),
    Each(Map<String, Value>),
}

impl InitialOption {
    /// From the `initial` option. Runs of the harness default to null.
    pub fn new(option: Option<&Value>, is_run: bool) -> Self {
        match option {
            Some(Value::Object(by_key)) => Self::Each(by_key.clone()),
            Some(value) => Self::All(value.clone()),
            None if is_run => Self::All(Value::Null),
            None => Self::Nothing,
        }
    }

    fn of(&self, key: &Value) -> Option<&Value> {
        match self {
            Self::Nothing => None,
            Self::All(value) => Some(value),
            Self::Each(by_key) => match key.as_str() {
                Some(name) => by_key.get(name),
                None => by_key.get(&key.to_string()),
            },
        }
    }
}

/// Deserializes the option so that an explicit null differs from an absent option.
pub(super) fn option<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Value>, D::Error> {
    Value::deserialize(deserializer).map(Some)
}

/// The initial value of each key.
#[derive(Default)]
pub(super) struct Initial {
    /// By key; may be empty if all are null.
    first: Vec<ValueAtom>,
    /// By key: whether the value was configured. May be empty if none was.
    configured: Vec<bool>,
    /// Keys whose initial value is assumed.
    assumed: Vec<u32>,
}

impl Initial {
    pub fn new(given: &InitialOption, txns: &mut Transactions) -> Self {
        let mut initial = Self::default();
        if matches!(given, InitialOption::Nothing) {
            return initial;
        }
        for key in 0..node(txns.keys.len()) {
            let value = given.of(&txns.key(key));
            initial.configured.push(value.is_some());
            let atom = value.map_or(ValueAtom::NULL, |value| txns.atoms.intern(value));
            initial.first.push(atom);
        }
        initial
    }

    pub fn of(&self, key: u32) -> ValueAtom {
        self.first
            .get(key as usize)
            .copied()
            .unwrap_or(ValueAtom::NULL)
    }

    pub fn is_null(&self) -> bool {
        self.first.iter().all(|atom| *atom == ValueAtom::NULL)
    }

    /// An error message if a write repeats its key's initial value, which makes reads ambiguous.
    pub fn written_again(&self, txns: &Transactions) -> Option<String> {
        if self.is_null() {
            return None;
        }
        let again = |(_, step): &(usize, super::input::MicroOp)| {
            step.write && step.atom() == self.of(step.key)
        };
        let (position, step) = txns.steps().find(again)?;
        Some(format!(
            "{} is the initial value of {} and was written there again, so reads are ambiguous",
            shown(&txns.value(position)),
            key_name(&txns.key(step.key))
        ))
    }

    /// Infers unconfigured initial values from reads of unwritten values. Returns whether it inferred any.
    pub fn assume(&mut self, txns: &Transactions, unwritten: impl Fn(usize) -> bool) -> bool {
        // The first unwritten value of each key; `None` if null was read.
        let mut found: BTreeMap<u32, Option<ValueAtom>> = BTreeMap::new();
        for (txn, positions) in txns.each() {
            if txns.outcome(txn) != Outcome::Ok {
                continue;
            }
            for position in positions.clone() {
                let step = txns.step(position);
                let configured = self.configured.get(step.key as usize) == Some(&true);
                let own = |earlier: usize| {
                    let earlier = txns.step(earlier);
                    earlier.write && earlier.key == step.key
                };
                if step.write || configured || (positions.start..position).any(own) {
                    continue;
                }
                if step.atom() == ValueAtom::NULL {
                    found.insert(step.key, None);
                } else if unwritten(position) {
                    found.entry(step.key).or_insert(Some(step.atom()));
                }
            }
        }
        for (key, atom) in found {
            let Some(atom) = atom else { continue };
            self.first.resize(txns.keys.len(), ValueAtom::NULL);
            self.first[key as usize] = atom;
            self.assumed.push(key);
        }
        !self.assumed.is_empty()
    }

    pub fn assumption(&self, txns: &Transactions) -> Option<String> {
        let first = *self.assumed.first()?;
        let key = key_name(&txns.key(first));
        let value = shown(&txns.atoms.value(self.of(first)));
        Some(match self.assumed.len() {
            1 => format!("{key} is assumed to start with {value}, which was never written"),
            more => format!(
                "{} keys are assumed to start with a value that was never written, such as {key} with {value}",
                words::count(more)
            ),
        })
    }
}

/// Names an assumption in a result.
pub(super) fn name_assumption(result: &mut harness_core::verdict::CheckResult, assumed: &str) {
    result.summary = format!("{}; {assumed}", result.summary);
    result.note(
        "initial-value",
        Severity::Warning,
        format!(
            "{assumed}; the option initial sets the initial value, as in {{\"initial\":0}}, or by key in {{\"initial\":{{\"x\":0}}}}"
        ),
    );
}
