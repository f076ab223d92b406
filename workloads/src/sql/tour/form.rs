//! The forms in which a tour's step can reach the server. Most steps are a statement as text.

use std::time::Duration;

use dqlite_wire::{
    client::{ClientError, Connection, Deadline, ExecResult, Statement},
    wire::request::Request,
};

use super::TourAnswer;
use crate::sql::session::{Sql, SqlStream};

/// A type and a version of a request's layout that no release has.
const UNKNOWN: u8 = 200;
/// The positions of the type and of the layout's version in a message.
const TYPE_BYTE: usize = 4;
const LAYOUT_BYTE: usize = 5;
/// Long enough to send a request, and too short for its answer.
const PATIENCE_OF_ABANDONED: Duration = Duration::from_millis(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    ExecText,
    QueryText,
    /// The statements of a connection get the ids 0, 1, and so on.
    Prepare,
    ExecPrepared(u32),
    QueryPrepared(u32),
    Finalize(u32),
    Interrupt,
    /// Opens, or dumps, the database whose name is the step's text.
    Open,
    Dump,
    UnknownType,
    UnknownLayout,
    /// Sends the text, and waits for no answer. The connection is then closed with the tour.
    Abandon,
}

impl Form {
    pub(super) async fn send(
        self,
        connection: &mut Connection<SqlStream>,
        text: &str,
        parameters: &[Sql],
        deadline: Deadline,
    ) -> Result<TourAnswer, ClientError> {
        match self {
            Self::ExecText => {
                let result = connection.exec_sql(text, parameters, deadline).await?;
                return Ok(TourAnswer::Executed(result));
            }
            Self::QueryText => {
                let result = connection.query_sql(text, parameters, deadline).await?;
                return Ok(TourAnswer::Rows(result.rows));
            }
            Self::ExecPrepared(id) => {
                let result = connection.exec(prepared(id), parameters, deadline).await?;
                return Ok(TourAnswer::Executed(result));
            }
            Self::QueryPrepared(id) => {
                let result = connection.query(prepared(id), parameters, deadline).await?;
                return Ok(TourAnswer::Rows(result.rows));
            }
            Self::Prepare => drop(connection.prepare(text, deadline).await?),
            Self::Finalize(id) => connection.finalize(prepared(id), deadline).await?,
            Self::Interrupt => connection.interrupt(deadline).await?,
            Self::Open => connection.open(text, deadline).await?,
            Self::Dump => drop(connection.dump(text, deadline).await?),
            Self::UnknownType => send_altered(connection, text, TYPE_BYTE, deadline).await?,
            Self::UnknownLayout => send_altered(connection, text, LAYOUT_BYTE, deadline).await?,
            Self::Abandon => {
                let soon = deadline.within(PATIENCE_OF_ABANDONED);
                let _ = connection.exec_sql(text, parameters, soon).await;
            }
        }
        Ok(TourAnswer::Executed(ExecResult {
            last_insert_id: 0,
            rows_affected: 0,
        }))
    }
}

/// A connection has one database, and a request does not say how many parameters its statement has.
fn prepared(id: u32) -> Statement {
    Statement {
        db: 0,
        id,
        params: 0,
    }
}

/// Sends the text with an unknown value at this position of the message.
async fn send_altered(
    connection: &mut Connection<SqlStream>,
    text: &str,
    position: usize,
    deadline: Deadline,
) -> Result<(), ClientError> {
    let request = Request::ExecSql {
        db: 0,
        sql: text.to_owned(),
        params: Vec::new(),
    };
    let alter = |message: &mut [u8]| message[position] = UNKNOWN;
    let answer = connection.request_altered(&request, alter, deadline);
    answer.await.map(drop)
}
