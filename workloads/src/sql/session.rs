//! Statements and transactions of one attempt at an operation. Each error records what had been sent, which
//! decides between `fail` and `info`.
//!
//! After an error inside a transaction COMMIT is never sent, so that nothing of it can take effect.

pub use dqlite_wire::{Value as Sql, client::BeginMode};
use dqlite_wire::{
    client::{self, ClientError, Connection, Deadline},
    outcome::Sent,
};
use harness_lab::NodeStream;
use tokio::time::{Instant, sleep};

use super::sender::{Sender, Transport, as_script};
use crate::client::Invocation;

/// A connection that originates on a node.
pub type SqlStream = Box<dyn NodeStream>;

/// The released name of [`SqlStream`].
pub use self::SqlStream as Stream;

pub type Row = Vec<Sql>;

/// Why an attempt did not succeed.
pub enum SqlError {
    /// The data did not allow it, as with a cas that did not match: the error's kind and message. It had no
    /// effect.
    Declined(&'static str, String),
    /// An error, and what had been sent.
    Wire(ClientError, Sent),
}

impl SqlError {
    /// An operation that the workload does not have.
    pub fn malformed(invocation: &Invocation<'_>) -> Self {
        let Invocation { f, value, .. } = invocation;
        Self::Declined(
            "malformed",
            format!("{f} with value {value} is not an operation of this workload"),
        )
    }
}

fn after(sent: Sent) -> impl Fn(ClientError) -> SqlError {
    move |error| SqlError::Wire(error, sent)
}

/// The integer in a column; `None` for NULL.
pub fn integer(row: &[Sql], column: usize) -> Option<i64> {
    row.get(column)?.as_i64()
}

/// An open database on the leader, with the operation's deadline.
pub struct SqlSession<'a> {
    pub(super) connection: &'a mut Connection<SqlStream>,
    pub(super) sender: &'a mut Sender,
    pub(super) deadline: Deadline,
    /// Whether the leader is on the client's own node, so that no partition separates them.
    pub(super) is_local: bool,
}

impl SqlSession<'_> {
    pub async fn query(&mut self, sql: &str, arguments: &[Sql]) -> Result<Vec<Row>, SqlError> {
        let answer = self
            .sender
            .query(self.connection, sql, arguments, self.deadline);
        answer.await.map_err(after(Sent::ReadOnly))
    }

    /// Returns whether a row changed.
    pub async fn write(&mut self, sql: &str, arguments: &[Sql]) -> Result<bool, SqlError> {
        let manner = self.sender.manner;
        if manner.hold.is_some() {
            let mut transaction = self.begin(BeginMode::Immediate).await?;
            let has_changed = transaction.exec(sql, arguments).await;
            return transaction.finish(has_changed).await;
        }
        if manner.transport == Transport::Script
            && let Some(script) = as_script(sql, arguments)
        {
            return self.run_script(&script).await;
        }
        let answer = self
            .sender
            .exec(self.connection, sql, arguments, self.deadline);
        Ok(answer.await.map_err(after(Sent::Write))?.rows_affected != 0)
    }

    /// Runs a whole transaction. Only its last statement, COMMIT, can have an effect.
    async fn run_script(&mut self, script: &str) -> Result<bool, SqlError> {
        let answer = self.connection.exec_sql(script, &[], self.deadline).await;
        if answer.is_err() {
            // The server stops at the first error, which may leave the transaction open.
            let rollback = self.connection.exec_sql("ROLLBACK", &[], self.deadline);
            if rollback.await.is_err() {
                self.connection.poison("a transaction may be open");
            }
        }
        Ok(answer.map_err(after(Sent::Commit))?.rows_affected != 0)
    }

    pub async fn begin(&mut self, mode: BeginMode) -> Result<SqlTransaction<'_>, SqlError> {
        let deadline = self.deadline;
        let open = self.connection.begin(mode, deadline).await;
        Ok(SqlTransaction {
            open: open.map_err(after(Sent::ReadOnly))?,
            sender: self.sender,
            deadline,
            held_back: (!self.is_local).then(String::new),
        })
    }
}

#[must_use = "end it with `finish`"]
pub struct SqlTransaction<'a> {
    open: client::Transaction<'a, SqlStream>,
    sender: &'a mut Sender,
    deadline: Deadline,
    held_back: Option<String>,
}

impl SqlTransaction<'_> {
    pub async fn query(&mut self, sql: &str, arguments: &[Sql]) -> Result<Vec<Row>, SqlError> {
        let connection = self.open.connection().map_err(after(Sent::InTransaction))?;
        let answer = self
            .sender
            .query(connection, sql, arguments, self.deadline)
            .await;
        answer.map_err(|error| self.doom(error))
    }

    pub async fn write(&mut self, sql: &str, arguments: &[Sql]) -> Result<(), SqlError> {
        self.exec(sql, arguments).await.map(drop)
    }

    /// Returns whether a row changed.
    async fn exec(&mut self, sql: &str, arguments: &[Sql]) -> Result<bool, SqlError> {
        let connection = self.open.connection().map_err(after(Sent::InTransaction))?;
        let answer = self
            .sender
            .exec(connection, sql, arguments, self.deadline)
            .await;
        Ok(answer.map_err(|error| self.doom(error))?.rows_affected != 0)
    }

    fn doom(&mut self, error: ClientError) -> SqlError {
        self.open.doom();
        SqlError::Wire(error, Sent::InTransaction)
    }

    /// Writes at once on the leader's own node, and returns true. From another node the statement goes with COMMIT:
    /// a client that a partition cut off between the two would keep the leader's write lock, and every other write
    /// there would fail as busy.
    pub(crate) async fn write_by_commit(&mut self, sql: &str) -> Result<bool, SqlError> {
        match &mut self.held_back {
            Some(statements) => statements.extend([sql, ";"]),
            None => self.write(sql, &[]).await?,
        }
        Ok(self.held_back.is_none())
    }

    /// Commits if its statements succeeded, else rolls back.
    pub async fn finish<T>(self, result: Result<T, SqlError>) -> Result<T, SqlError> {
        if result.is_ok() {
            if let Some(hold) = self.sender.manner.hold {
                // The last third of the operation's time is left for the commit.
                let left = self.deadline.instant().duration_since(Instant::now());
                sleep(hold.min(left * 2 / 3)).await;
            }
            self.open
                .commit_after(&self.held_back.unwrap_or_default(), self.deadline)
                .await
                .map_err(after(Sent::Commit))?;
        } else {
            // Without COMMIT there is no effect, and a failed ROLLBACK poisons the connection.
            let _ = self.open.rollback(self.deadline).await;
        }
        result
    }
}
