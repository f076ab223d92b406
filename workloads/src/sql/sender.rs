//! Sends one statement in the manner that was chosen for its operation, and keeps a connection's prepared statements.

use std::{collections::VecDeque, time::Duration};

use dqlite_wire::client::{ClientError, Connection, Deadline, ExecResult, Statement};

use super::session::{Row, Sql, SqlStream};

/// The workloads have fewer statements than this, except those with values in their text. These displace the oldest,
/// so that the server also finalizes statements and reuses their ids.
const MAX_PREPARED: usize = 12;
/// A server ends a response once it has filled a page of memory, so each padded row gets a response of its own.
const PADDING_BYTES: usize = 5000;
/// Only the first rows are padded, which keeps the read of a large set affordable.
const PADDED_ROWS: usize = 16;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Transport {
    /// The statement's text, with its parameters.
    #[default]
    Text,
    /// A statement that the connection has prepared before, if it has.
    Prepared,
    /// A text with further statements and comments.
    Script,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Manner {
    pub transport: Transport,
    /// Whether a query's result is made to span several responses.
    pub pads_rows: bool,
    /// How long a write's transaction stays open before its commit.
    pub hold: Option<Duration>,
}

/// It belongs to one connection.
#[derive(Default)]
pub(super) struct Sender {
    pub manner: Manner,
    /// By their text, the oldest first.
    prepared: VecDeque<(String, Statement)>,
}

impl Sender {
    pub async fn query(
        &mut self,
        connection: &mut Connection<SqlStream>,
        sql: &str,
        arguments: &[Sql],
        deadline: Deadline,
    ) -> Result<Vec<Row>, ClientError> {
        let mut sql = sql.to_owned();
        if self.manner.pads_rows {
            sql = padded(&sql);
        }
        let result = match self.manner.transport {
            Transport::Text => connection.query_sql(&sql, arguments, deadline).await?,
            Transport::Prepared => {
                let statement = self.prepare(connection, &sql, deadline).await?;
                connection.query(statement, arguments, deadline).await?
            }
            // A query may have only one statement, but the server must still look through what follows it.
            Transport::Script => {
                sql += "; -- nothing follows";
                connection.query_sql(&sql, arguments, deadline).await?
            }
        };
        let mut rows = result.rows;
        if self.manner.pads_rows {
            for row in &mut rows {
                row.pop();
            }
        }
        Ok(rows)
    }

    pub async fn exec(
        &mut self,
        connection: &mut Connection<SqlStream>,
        sql: &str,
        arguments: &[Sql],
        deadline: Deadline,
    ) -> Result<ExecResult, ClientError> {
        if self.manner.transport != Transport::Prepared {
            return connection.exec_sql(sql, arguments, deadline).await;
        }
        let statement = self.prepare(connection, sql, deadline).await?;
        connection.exec(statement, arguments, deadline).await
    }

    async fn prepare(
        &mut self,
        connection: &mut Connection<SqlStream>,
        sql: &str,
        deadline: Deadline,
    ) -> Result<Statement, ClientError> {
        if let Some((_, statement)) = self.prepared.iter().find(|(text, _)| text == sql) {
            return Ok(*statement);
        }
        if self.prepared.len() == MAX_PREPARED
            && let Some((_, oldest)) = self.prepared.pop_front()
        {
            connection.finalize(oldest, deadline).await?;
        }
        let statement = connection.prepare(sql, deadline).await?;
        self.prepared.push_back((sql.to_owned(), statement));
        Ok(statement)
    }
}

/// The query with one more column, which is large in its first rows.
fn padded(query: &str) -> String {
    let bytes =
        format!("CASE WHEN row_number() OVER () <= {PADDED_ROWS} THEN {PADDING_BYTES} ELSE 1 END");
    format!("SELECT *, zeroblob({bytes}) FROM ({query})")
}

/// The write as a whole transaction in one text. Its values are in the text, because older servers bind parameters
/// only to the first statement. `None` if the values cannot safely be put in.
///
/// Nothing follows COMMIT, since those servers would then not report how many rows have changed.
pub(super) fn as_script(write: &str, arguments: &[Sql]) -> Option<String> {
    let mut parts = write.split('?');
    let mut statement = parts.next()?.to_owned();
    let has_quotes = !arguments.is_empty() && write.contains(['\'', '"']);
    if has_quotes || write.matches('?').count() != arguments.len() {
        return None;
    }
    for (argument, part) in arguments.iter().zip(parts) {
        if part.starts_with(|letter: char| letter.is_ascii_digit()) {
            return None;
        }
        statement += &format!("({}){part}", argument.as_i64()?);
    }
    Some(format!("BEGIN; /* one write */ {statement};\nCOMMIT"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_and_a_padded_query_do_what_the_plain_statements_do() {
        let database = rusqlite::Connection::open_in_memory().unwrap();
        database.execute("CREATE TABLE t (k, v)", []).unwrap();
        for key in 0..20 {
            let arguments = [key, -key].map(Sql::Integer);
            let script = as_script("INSERT INTO t VALUES (?, 1-?)", &arguments).unwrap();
            database.execute_batch(&script).unwrap();
        }
        let mut query = database.prepare(&padded("SELECT v FROM t")).unwrap();
        let read =
            |row: &rusqlite::Row<'_>| Ok((row.get::<_, i64>(0)?, row.get::<_, Vec<u8>>(1)?.len()));
        let rows = query.query_map([], read).unwrap().map(Result::unwrap);
        let (values, paddings): (Vec<i64>, Vec<usize>) = rows.unzip();
        assert_eq!(values, Vec::from_iter(1..=20));
        assert_eq!(paddings[PADDED_ROWS - 1..=PADDED_ROWS], [PADDING_BYTES, 1]);
    }

    #[test]
    fn a_write_whose_values_cannot_be_put_into_its_text_is_no_script() {
        let one = [Sql::Integer(1)];
        assert_eq!(as_script("UPDATE t SET v = '?'", &one), None);
        assert_eq!(as_script("UPDATE t SET v = ?1", &one), None);
        assert_eq!(as_script("UPDATE t SET v = :v", &one), None);
        assert_eq!(as_script("UPDATE t SET v = ?", &["text".into()]), None);
    }
}
