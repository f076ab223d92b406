//! Sequential specifications (models).
//!
//! A history is linearizable (Herlihy and Wing 1990) if the specification allows some order of its operations
//! that respects real time. A model only defines state transitions; the search finds the order.

use std::{fmt::Debug, hash::Hash};

use harness_core::{event::OpError, history::Outcome};
use serde_json::Value;
use thiserror::Error;

/// An operation as a model sees it: without its key, if histories have keys.
#[derive(Clone, Copy, Debug)]
pub struct ModelCall<'a> {
    pub f: &'a str,
    /// Used by models with owners.
    pub process: u64,
    pub outcome: Outcome,
    pub argument: &'a Value,
    /// Its result; null unless it ended.
    pub result: &'a Value,
    pub error: Option<&'a OpError>,
}

/// Whether an operation must appear in the linearization.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Placement<Op> {
    /// It took effect, between its invocation and its completion.
    Required(Op),
    /// It may have taken effect at any time after its invocation, or never.
    Optional(Op),
    /// It can be ignored: it failed, or it is a read without a result.
    Nothing,
}

/// Why a model rejects an operation.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum ModelError {
    #[error("{f:?} is not an operation of this model")]
    Unknown { f: String },
    #[error("{f}: expected {expected}, found {found}")]
    Shape {
        f: String,
        expected: &'static str,
        found: String,
    },
}

impl ModelError {
    pub(super) fn shape(f: &str, expected: &'static str, found: &Value) -> Self {
        let (f, found) = (f.to_owned(), crate::words::show(found));
        Self::Shape { f, expected, found }
    }
}

/// A sequential specification.
///
/// Laws:
/// - `step` is a function of state and operation alone;
/// - a read (`is_read`) never changes the state;
/// - a blind operation (`is_blind`) is possible in every state and the state after it does not depend on the
///   one before;
/// - `useful` may say false only for an optional operation whose effect no other operation of the history can
///   see.
pub trait SequentialSpec {
    /// A state. Equal states must be equal by `Eq`.
    type State: Clone + Eq + Hash + Debug;
    /// An operation together with its result.
    type Op: Clone + Eq + Hash + Debug;

    /// Whether `step` is expensive enough to memoize.
    const REMEMBER_STEPS: bool = false;

    fn initial(&self) -> Self::State;

    /// Parses and classifies an operation. Takes `&mut self` to intern values.
    fn classify(&mut self, call: &ModelCall<'_>) -> Result<Placement<Self::Op>, ModelError>;

    /// The state after the operation; None if the operation cannot have that result there.
    fn step(&self, state: &Self::State, op: &Self::Op) -> Option<Self::State>;

    /// Whether the operation never changes the state.
    fn is_read(&self, op: &Self::Op) -> bool;

    /// Whether the operation is legal in every state and overwrites it.
    fn is_blind(&self, op: &Self::Op) -> bool;

    /// For each optional operation, whether it could matter to any other.
    fn useful(&self, required: &[&Self::Op], optional: &[&Self::Op]) -> Vec<bool> {
        let _ = required;
        vec![true; optional.len()]
    }

    fn heap_bytes(&self, state: &Self::State) -> usize {
        let _ = state;
        0
    }

    /// Formats a state for witnesses.
    fn show(&self, state: &Self::State) -> String;
}

/// The two parts of a compare-and-set: `[old, new]`.
pub(crate) fn pair<'a>(
    f: &str,
    value: &'a Value,
    expected: &'static str,
) -> Result<(&'a Value, &'a Value), ModelError> {
    match value.as_array().map(Vec::as_slice) {
        Some([old, new]) => Ok((old, new)),
        _ => Err(ModelError::shape(f, expected, value)),
    }
}
