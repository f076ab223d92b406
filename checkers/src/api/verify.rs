//! Confirms a witness from the raw answers of its operations, without the oracle. It does not decide whether a fault or the
//! notes excuse what it finds.

use harness_core::verdict::{CheckInput, CheckResult, Witness};
use serde_json::Value;

use super::{
    call::{Action, Answer, Presence, Read},
    calls::{self, Calls, EndedCall},
    oracle::Anomaly,
};
use crate::verify::Verification;

pub(super) fn verify(
    _options: &Value,
    input: &CheckInput<'_>,
    result: &CheckResult,
) -> Vec<Verification> {
    let calls = calls::of(input.history).unwrap_or_default();
    result
        .witnesses
        .iter()
        .map(|witness| verify_one(&calls, witness))
        .collect()
}

fn verify_one(calls: &Calls<'_>, witness: &Witness) -> Verification {
    let is = |anomaly: Anomaly| anomaly.words().0 == witness.kind;
    if is(Anomaly::Unexpected) {
        return Verification::NotTried("it rests on a run of the base".to_owned());
    }
    let named = Vec::from_iter(
        calls
            .values()
            .filter(|it| witness.operations.contains(&it.operation.index)),
    );
    let Some((last, others)) = named.split_last() else {
        return Verification::Refuted("it names no call".to_owned());
    };
    let is_shown = match &last.call.action {
        _ if is(Anomaly::Cut) || is(Anomaly::Hang) => last
            .exchanges()
            .iter()
            .any(|(_, _, answer)| answer.is_missing()),
        Action::Read(_) if is(Anomaly::AnswersDiffer) => {
            last.reading.0.iter().any(|answers| answers.len() > 1)
        }
        Action::Read(read) if is(Anomaly::Missing) || is(Anomaly::Old) || is(Anomaly::Back) => {
            contradicts_write(read, last)
        }
        Action::Read(read) => read.like.as_ref().is_some_and(|(_, numbers)| {
            numbers
                .iter()
                .filter_map(|it| calls.get(it))
                .all(|earlier| earlier.reading.0 != last.reading.0)
        }),
        _ => others
            .last()
            .is_some_and(|control| control.has_succeeded() != last.has_succeeded()),
    };
    Verification::of(is_shown, "the answers of its operations do not show it")
}

fn contradicts_write(read: &Read, ended: &EndedCall<'_>) -> bool {
    read.queries
        .iter()
        .zip(&ended.reading.0)
        .any(|(query, answers)| {
            answers
                .iter()
                .any(|(_, answer)| match (&query.presence, answer) {
                    (Some(Presence::Exists(written)), Answer::Success(content)) => {
                        !contains(content, written)
                    }
                    (Some(Presence::Exists(_)), other) => other.is_refusal(),
                    (Some(Presence::Gone), other) => other.is_success(),
                    (None, _) => false,
                })
        })
}

fn contains(content: &Value, written: &Value) -> bool {
    match written.as_object() {
        Some(fields) => fields
            .iter()
            .all(|(name, value)| contains(&content[name], value)),
        None => written.is_null() || content == written,
    }
}
