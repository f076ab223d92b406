//! Tours: fixed series of statements about one subject of SQL, each with the answer that a correct server gives.
//!
//! The workloads need little of SQL, but a server that replaces SQLite's files and locks can break any part of it. A tour
//! has a new database to itself, so no other client changes its answers.

mod form;
mod list;
#[cfg(test)]
mod tests;

use std::fmt;

use dqlite_wire::client::{ClientError, Connection, Deadline, ExecResult};

use self::form::Form;
pub use self::list::TOURS;
use super::{
    extras::ExtraError,
    impossible::is_of_fault,
    session::{Row, Sql, SqlStream},
};

/// A scenario's `send` names a tour with this prefix.
const SEND_PREFIX: &str = "tour-";
const SHOWN_CHARS: usize = 80;
/// In a statement, this stands for [`PADDING_BYTES`] of text, which is more than two pages.
const PADDING: &str = "{padding}";
const PADDING_BYTES: usize = 9000;

#[derive(Debug, PartialEq, Eq)]
pub struct Tour {
    name: &'static str,
    /// Whether older releases answer otherwise. Another answer is then no defect by itself.
    is_optional: bool,
    steps: &'static [TourStep],
}

#[derive(Debug, PartialEq, Eq)]
struct TourStep {
    /// The index of the connection.
    connection: usize,
    form: Form,
    sql: &'static str,
    /// The number of parameters. Their values are 1, 2, and so on.
    parameters: u16,
    expected: Expected,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Expected {
    Success,
    ChangedRows(u64),
    InsertedId(u64),
    /// The values of a query, separated by commas.
    Values(&'static str),
    /// An error whose message has this part.
    Refusal(&'static str),
}

enum TourAnswer {
    Executed(ExecResult),
    Rows(Vec<Row>),
    /// With the server's message.
    Refused(String),
}

impl Tour {
    /// The tour of a scenario's `send`.
    pub fn of_send(send: &str) -> Option<&'static Self> {
        let name = send.strip_prefix(SEND_PREFIX)?;
        TOURS.iter().find(|tour| tour.name == name)
    }

    /// The value of a scenario's `send`, such as `tour-constraints`.
    pub fn send_name(&self) -> String {
        format!("{SEND_PREFIX}{}", self.name)
    }

    pub(super) fn is_optional(&self) -> bool {
        self.is_optional
    }

    pub(super) fn connection_count(&self) -> usize {
        let last = self.steps.iter().map(|step| step.connection).max();
        last.map_or(0, |index| index + 1)
    }

    /// Sends the statements, up to the first that has another answer. All connections have opened the same new database.
    pub(super) async fn make(
        &self,
        connections: &mut [Connection<SqlStream>],
        deadline: Deadline,
    ) -> Result<(), TourError> {
        for step in self.steps {
            let connection = &mut connections[step.connection];
            let answer = step.send(connection, deadline).await;
            let compared = answer.and_then(|answer| step.compare(&answer));
            compared.map_err(|cause| TourError {
                statement: step.describe(),
                cause,
            })?;
        }
        Ok(())
    }
}

pub(super) struct TourError {
    /// The start of the statement that ended the tour.
    pub statement: String,
    pub cause: ExtraError,
}

impl TourStep {
    fn text(&self) -> String {
        self.sql.replace(PADDING, &"x".repeat(PADDING_BYTES))
    }

    fn describe(&self) -> String {
        match self.form {
            Form::ExecText | Form::QueryText => format!("{:.SHOWN_CHARS$}", self.sql),
            form => format!("{form:?} {:.SHOWN_CHARS$}", self.sql),
        }
    }

    async fn send(
        &self,
        connection: &mut Connection<SqlStream>,
        deadline: Deadline,
    ) -> Result<TourAnswer, ExtraError> {
        let parameters = Vec::from_iter((1..=self.parameters.into()).map(Sql::Integer));
        let text = self.text();
        let answer = self
            .form
            .send(connection, &text, &parameters, deadline)
            .await;
        match (answer, self.expected) {
            (Err(ClientError::Rejected { message, .. }), Expected::Refusal(part))
                if message.contains(part) || !is_of_fault(&message) =>
            {
                Ok(TourAnswer::Refused(message))
            }
            (answer, _) => Ok(answer?),
        }
    }

    fn compare(&self, answer: &TourAnswer) -> Result<(), ExtraError> {
        let is_expected = match (self.expected, answer) {
            (Expected::Success, TourAnswer::Executed(_)) => true,
            (Expected::ChangedRows(count), TourAnswer::Executed(result)) => {
                result.rows_affected == count
            }
            (Expected::InsertedId(id), TourAnswer::Executed(result)) => result.last_insert_id == id,
            (Expected::Values(values), TourAnswer::Rows(rows)) => joined(rows) == values,
            (Expected::Refusal(part), TourAnswer::Refused(message)) => message.contains(part),
            _ => false,
        };
        if is_expected {
            return Ok(());
        }
        let difference = format!("got {answer} in place of {}", self.expected);
        Err(ExtraError::WrongResult(difference))
    }
}

fn joined(rows: &[Row]) -> String {
    let text = |value: &Sql| match value {
        Sql::Integer(number) => number.to_string(),
        Sql::Text(text) => text.clone(),
        other => format!("{other:?}"),
    };
    Vec::from_iter(rows.iter().flatten().map(text)).join(",")
}

impl fmt::Display for Expected {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Success => write!(out, "success"),
            Self::ChangedRows(count) => write!(out, "{count} changed rows"),
            Self::InsertedId(id) => write!(out, "the last id {id}"),
            Self::Values(values) => write!(out, "the values {values:?}"),
            Self::Refusal("") => write!(out, "an error"),
            Self::Refusal(part) => write!(out, "the error {part:?}"),
        }
    }
}

impl fmt::Display for TourAnswer {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Executed(result) => write!(
                out,
                "success (changed rows: {}, last id: {})",
                result.rows_affected, result.last_insert_id
            ),
            Self::Rows(rows) => write!(out, "the values \"{:.SHOWN_CHARS$}\"", joined(rows)),
            Self::Refused(message) => write!(out, "the error \"{message:.SHOWN_CHARS$}\""),
        }
    }
}
