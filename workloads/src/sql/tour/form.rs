//! The forms in which a tour's step can reach the server. Most steps are a statement as text.

use std::time::Duration;

use dqlite_wire::{
    client::{ClientError, Connection, Deadline, ExecResult, Statement},
    wire::{header::HEADER_BYTES, request::Request},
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
    /// A message of this type, in whose body every bit is set. The text gives only its length.
    Noise(u8),
    /// The same for a type that the server may answer by closing the connection.
    AbandonNoise(u8),
    /// Sends the text in a message whose header claims this many words, and waits for no answer.
    AbandonLength(u32),
    /// Sends the text, and waits for no answer. The connection is then closed with the tour.
    Abandon,
    AbandonPrepared(u32),
}

impl Form {
    pub(super) async fn send(
        self,
        connection: &mut Connection<SqlStream>,
        text: &str,
        parameters: &[Sql],
        deadline: Deadline,
    ) -> Result<TourAnswer, ClientError> {
        let soon = deadline.within(PATIENCE_OF_ABANDONED);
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
            Self::UnknownType | Self::UnknownLayout | Self::Noise(_) => {
                self.send_altered(connection, text, deadline).await?;
            }
            Self::AbandonNoise(_) | Self::AbandonLength(_) => {
                drop(self.send_altered(connection, text, soon).await);
            }
            Self::Abandon => drop(connection.exec_sql(text, parameters, soon).await),
            Self::AbandonPrepared(id) => {
                drop(connection.exec(prepared(id), parameters, soon).await)
            }
        }
        Ok(TourAnswer::Executed(ExecResult {
            last_insert_id: 0,
            rows_affected: 0,
        }))
    }

    async fn send_altered(
        self,
        connection: &mut Connection<SqlStream>,
        text: &str,
        deadline: Deadline,
    ) -> Result<(), ClientError> {
        let request = Request::ExecSql {
            db: 0,
            sql: text.to_owned(),
            params: Vec::new(),
        };
        let answer = connection.request_altered(&request, |message| self.alter(message), deadline);
        answer.await.map(drop)
    }

    fn alter(self, message: &mut [u8]) {
        match self {
            Self::UnknownType => message[TYPE_BYTE] = UNKNOWN,
            Self::UnknownLayout => message[LAYOUT_BYTE] = UNKNOWN,
            Self::Noise(code) | Self::AbandonNoise(code) => {
                message[TYPE_BYTE] = code;
                message[HEADER_BYTES..].fill(u8::MAX);
            }
            Self::AbandonLength(words) => {
                message[..TYPE_BYTE].copy_from_slice(&words.to_le_bytes())
            }
            _ => {}
        }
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
