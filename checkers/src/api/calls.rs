//! The calls of a history, each with what came back.

use std::collections::{BTreeMap, BTreeSet};

use harness_core::history::{History, Operation, Outcome};
use serde::Deserialize;

use super::receipt::WithReceipt;
use super::{
    call::{Acknowledgement, Action, Answer, Call, OPERATIONS, Reading, Request},
    moving::moving_fields,
};

pub(super) struct EndedCall<'a> {
    pub call: Call,
    pub operation: &'a Operation,
    /// One for each write. Empty if no end was recorded.
    pub answers: Vec<Answer>,
    /// Of a read: its last attempt.
    pub reading: Reading,
    pub moving: BTreeSet<String>,
}

/// The key is the number of the call.
pub(super) type Calls<'a> = BTreeMap<u64, EndedCall<'a>>;

pub(super) fn of(history: &History) -> Result<Calls<'_>, String> {
    let mut calls = Calls::new();
    for operation in history
        .operations
        .iter()
        .filter(|it| OPERATIONS.contains(&&*it.f))
    {
        let mut ended = EndedCall::of(operation)
            .map_err(|error| format!("operation {} cannot be read: {error}", operation.index))?;
        if let Some(attempt) = calls.remove(&ended.call.number) {
            ended.moving = attempt.moving;
            ended
                .moving
                .extend(moving_fields(&attempt.reading, &ended.reading));
        }
        calls.insert(ended.call.number, ended);
    }
    Ok(calls)
}

impl<'a> EndedCall<'a> {
    fn of(operation: &'a Operation) -> serde_json::Result<Self> {
        let call = Call::deserialize(&*operation.input)?;
        let (mut answers, mut reading) = (Vec::new(), Reading::default());
        let output = &*operation.output;
        match (&call.action, operation.outcome) {
            (Action::Read(_), Outcome::Ok) => reading = Reading::deserialize(output)?,
            (Action::Overlap { .. }, Outcome::Ok) => {
                let ends = Vec::<WithReceipt<Answer>>::deserialize(output)?;
                answers.extend(ends.into_iter().map(|answer| answer.end));
            }
            (Action::Write(_), Outcome::Ok) => answers.push(Answer::Success(
                Acknowledgement::deserialize(output)?.content,
            )),
            (Action::Write(_), outcome) => {
                answers.extend(
                    operation
                        .error
                        .iter()
                        .map(|error| Answer::of_error(outcome, error)),
                );
            }
            _ => {}
        }
        Ok(Self {
            call,
            operation,
            answers,
            reading,
            moving: BTreeSet::new(),
        })
    }

    /// Each request with an answer to it, and the members that gave that answer.
    pub fn exchanges(&self) -> Vec<(&Request, &[String], &Answer)> {
        let mut all = Vec::new();
        for (write, answer) in self.call.action.writes().iter().zip(&self.answers) {
            all.push((&write.request, std::slice::from_ref(&write.via), answer));
        }
        if let Action::Read(read) = &self.call.action {
            for (query, groups) in read.queries.iter().zip(&self.reading.0) {
                all.extend(
                    groups
                        .iter()
                        .map(|(members, answer)| (&query.request, &members[..], answer)),
                );
            }
        }
        all
    }

    pub fn has_succeeded(&self) -> bool {
        self.answers.first().is_some_and(Answer::is_success)
    }

    pub fn is_refused(&self) -> bool {
        let answer = self.answers.first();
        answer.is_some_and(|answer| answer.is_refusal() && !answer.is_deferral())
    }

    /// The routes of its writes.
    pub fn routes(&self) -> String {
        let writes = self.call.action.writes().iter();
        Vec::from_iter(writes.map(|write| write.request.route.as_str())).join(" beside ")
    }
}
