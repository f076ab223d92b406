//! Compares the reply to a transaction with its request.
//!
//! An `ok` transaction did all that was requested, so its reply should repeat each step and fill in the
//! blanks: the results of reads, and a written value that the request left null.
//!
//! | the reply | is judged as |
//! | --- | --- |
//! | has the request's steps on each key | it stands |
//! | omits steps, or is no list | the request's writes, with the reads that were answered |
//! | has other writes on a key | it stands, but that key's values are unknown in the whole history |
//!
//! Each of these claims no more than is known, so an anomaly in it is real. In the last two cases the
//! absence of anomalies proves nothing.

mod types;

use std::collections::HashMap;

use serde_json::Value;

use crate::words;
pub(crate) use types::Types;

/// What is known of a transaction whose reply does not match its request.
pub(crate) struct Mismatch {
    pub steps: Value,
    /// Keys to which the transaction may have written something else.
    pub disputed: Vec<Value>,
    pub detail: String,
}

/// `[name, key, value]`.
#[derive(Clone, Copy)]
struct RawStep<'a> {
    whole: &'a Value,
    key: &'a Value,
    /// `None` for a read.
    written: Option<&'a Value>,
}

impl RawStep<'_> {
    fn is_answered_by(&self, reply: &Self) -> bool {
        self.key == reply.key
            && match (self.written, reply.written) {
                (Some(asked), Some(done)) => asked.is_null() || asked == done,
                (asked, done) => asked == done,
            }
    }
}

fn steps(value: &Value) -> Option<Vec<RawStep<'_>>> {
    let all = value.as_array()?.iter().map(|whole| {
        let [name, key, value] = whole.as_array()?.as_slice() else {
            return None;
        };
        let written = (!matches!(name.as_str()?, "r" | "read")).then_some(value);
        Some(RawStep {
            whole,
            key,
            written,
        })
    });
    all.collect()
}

fn is_answered(request: &[RawStep<'_>], reply: &[RawStep<'_>]) -> bool {
    let mut pairs = request.iter().zip(reply);
    request.len() == reply.len() && pairs.all(|(asked, done)| asked.is_answered_by(done))
}

/// Whether a value is a list of micro-operations, which makes its operation a transaction.
pub(crate) fn is_transaction(value: &Value) -> bool {
    let is_known = |step: &RawStep<'_>| {
        matches!(
            step.whole[0].as_str(),
            Some("r" | "read" | "w" | "write" | "append")
        )
    };
    steps(value).is_some_and(|steps| steps.iter().any(is_known))
}

/// `None` if they match, or if the invocation does not list the steps.
pub(crate) fn compare(request: &Value, reply: &Value) -> Option<Mismatch> {
    let (asked, done) = (steps(request)?, steps(reply).unwrap_or_default());
    if asked.is_empty() || is_answered(&asked, &done) || is_acknowledgement(request, reply) {
        return None;
    }
    let mut by_key: HashMap<&Value, [Vec<RawStep<'_>>; 2]> = HashMap::new();
    for (side, steps) in [&asked, &done].into_iter().enumerate() {
        for step in steps {
            by_key.entry(step.key).or_default()[side].push(*step);
        }
    }
    by_key.retain(|_, [asked, done]| !is_answered(asked, done));
    if by_key.is_empty() {
        return None;
    }
    let (steps, disputed) = complete(&asked, &done).unwrap_or_else(|| {
        let key_types: Types = asked.iter().map(|step| Types::of(step.key)).collect();
        by_key.retain(|key, sides| {
            for steps in sides.iter_mut() {
                steps.retain(|step| step.written.is_some());
            }
            !is_answered(&sides[0], &sides[1]) || !key_types.admit(Types::of(key))
        });
        (reply.clone(), by_key.into_keys().cloned().collect())
    });
    Some(Mismatch {
        steps,
        disputed,
        detail: format!(
            "the reply {} does not match the request {}",
            words::show(reply),
            words::show(request)
        ),
    })
}

/// Whether the reply is a bare null for a request that has no blank to fill in.
fn is_acknowledgement(request: &Value, reply: &Value) -> bool {
    let is_complete = |step: &RawStep<'_>| step.written.is_some_and(|value| !value.is_null());
    reply.is_null() && steps(request).is_some_and(|steps| steps.iter().all(is_complete))
}

/// Assigns each step of the reply the first of the remaining `positions` of the request that it answers.
fn align<'a>(
    request: &[RawStep<'_>],
    mut positions: impl Iterator<Item = usize>,
    reply: impl Iterator<Item = &'a RawStep<'a>>,
) -> Option<Vec<usize>> {
    reply
        .map(|done| positions.find(|at| request[*at].is_answered_by(done)))
        .collect()
}

/// The steps and the disputed keys, if the reply only omits steps.
fn complete<'a>(request: &[RawStep<'a>], reply: &[RawStep<'a>]) -> Option<(Value, Vec<Value>)> {
    let earliest = align(request, 0..request.len(), reply.iter())?;
    let latest = align(request, (0..request.len()).rev(), reply.iter().rev())?;
    let mut known: Vec<Option<RawStep<'_>>> = request
        .iter()
        .map(|step| step.written.map(|_| *step))
        .collect();
    for ((done, first), last) in reply.iter().zip(earliest).zip(latest.into_iter().rev()) {
        let writes_key = |step: &RawStep<'_>| step.key == done.key && step.written.is_some();
        // A read that may have come before or after an own write shows nothing certain.
        if done.written.is_some() || !request[first..last].iter().any(writes_key) {
            known[first] = Some(*done);
        }
    }
    let (blank, known): (Vec<_>, Vec<_>) = known
        .into_iter()
        .flatten()
        .partition(|step| step.written.is_some_and(Value::is_null));
    Some((
        known.iter().map(|step| step.whole.clone()).collect(),
        blank.iter().map(|step| step.key.clone()).collect(),
    ))
}
