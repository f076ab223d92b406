//! dqlite's tours of SQL as a part of a write, which is how a scenario's `send` makes them.
//!
//! The files in `systems/dqlite/checks` have the steps. A failure is one of the write, because released signatures say so.

use std::{sync::Arc, time::Duration};

use dqlite_wire::client::ClientError;
use harness_checkers::sql_errors::ImpossibleAnswer;
use harness_core::event::OpError;
use harness_lab::Node;

use super::{
    LeaderConnector,
    impossible::is_of_fault,
    question::{CheckDatabase, SqlFailure},
};
use crate::{
    check::{Catalog, answer::Difference, question::Request, tour::Tour as Steps},
    systems::dqlite,
};

/// A scenario's `send` names a tour with this prefix.
const SEND_PREFIX: &str = "tour-";
/// The error kind of another answer to a step with `expect`, which older releases give. No checker objects to it.
const UNSUPPORTED: &str = "unsupported";

pub static TOURS: [Tour; 12] = [
    Tour::named("constraints"),
    Tour::named("transactions"),
    Tour::named("schema"),
    Tour::named("mistakes"),
    Tour::named("isolation"),
    Tour::named("large"),
    Tour::named("returning"),
    Tour::named("shrinking"),
    Tour::named("forbidden"),
    Tour::named("prepared"),
    Tour::named("protocol"),
    Tour::named("garbled"),
];

#[derive(Debug, PartialEq, Eq)]
pub struct Tour {
    name: &'static str,
}

impl Tour {
    const fn named(name: &'static str) -> Self {
        Self { name }
    }

    /// The tour of a scenario's `send`.
    pub fn of_send(send: &str) -> Option<&'static Self> {
        let name = send.strip_prefix(SEND_PREFIX)?;
        TOURS.iter().find(|tour| tour.name == name)
    }

    /// The value of a scenario's `send`, such as `tour-constraints`.
    pub fn send_name(&self) -> String {
        format!("{SEND_PREFIX}{}", self.name)
    }

    fn steps(&self) -> Steps {
        let catalog = Catalog::load_own(dqlite::DESCRIPTOR.name, &[]).ok();
        let steps = catalog.and_then(|catalog| catalog.tour(&self.send_name()).ok());
        steps.expect("a test reads the built-in tours")
    }

    /// Sends the statements to the database of this process, up to the first that gets another answer.
    pub(super) async fn make(
        &self,
        connector: Arc<dyn LeaderConnector>,
        route: (&Node, &[Node]),
        process: u64,
        limit: Duration,
    ) -> Result<(), OpError> {
        let Steps { check, questions } = self.steps();
        let mut database = CheckDatabase::new(connector, &process.to_string());
        let added = database.add_neighbour(route, limit).await;
        added.map_err(|failure| failure.to_op_error())?;
        for (step, question) in check.steps.iter().zip(&questions) {
            let Request::Sql {
                request,
                connection,
            } = &question.request
            else {
                continue;
            };
            let sent = database.send(request, route, *connection, limit).await;
            let failure = sent.as_ref().err();
            let expects_refusal = !question
                .expectation
                .outcome
                .accepts(harness_core::history::Outcome::Ok);
            let is_answer = failure.is_none_or(is_refusal);
            let own_error = failure.filter(|_| !(is_answer && expects_refusal));
            let own_error = own_error.or(failure.filter(|it| is_due_to_fault(it)));
            let own_error = own_error.map(SqlFailure::to_op_error);
            let answer = sent.unwrap_or_else(SqlFailure::into_answer);
            let Some(Difference { expected, actual }) =
                question.expectation.difference(&answer, &|_| None)
            else {
                continue;
            };
            let OpError { mut kind, message } = own_error.unwrap_or_else(|| {
                let difference = format!("expected {expected}; actual {actual}");
                OpError::new(ImpossibleAnswer::WrongResult.kind(), difference)
            });
            if !step.written.is_assertion() && is_answer && kind != ImpossibleAnswer::Corrupt.kind()
            {
                kind = UNSUPPORTED.to_owned();
            }
            let statement = question.describe();
            let statement = statement.trim_start_matches(".padded ");
            let (name, place) = (&check.name, check.place_of(step));
            return Err(OpError::new(
                kind,
                format!("{name}: {statement}: {message} ({place})"),
            ));
        }
        Ok(())
    }
}

fn is_refusal(failure: &SqlFailure) -> bool {
    matches!(failure, SqlFailure::Wire(ClientError::Rejected { .. }))
}

fn is_due_to_fault(failure: &SqlFailure) -> bool {
    matches!(failure, SqlFailure::Wire(ClientError::Rejected { message, .. }) if is_of_fault(message))
}

#[cfg(test)]
mod tests;
