//! Requests that a client sends before an operation, to make the server run code that the workloads do not need.
//!
//! They use tables of their own, and may be repeated or arrive late without harm. So if one fails, the operation has not
//! been sent and is a `fail`. Where the client knows the right result, it compares.

use dqlite_wire::client::{ClientError, Connection, Deadline};

use super::{
    sender::{Sender, Transport},
    session::{Row, Sql, SqlStream},
    variety::Ballast,
};

/// The rows of [`Extra::AllTypes`] replace each other, so that the table stays small.
const TYPED_ROWS: u64 = 256;
/// With rows of a kilobyte, the result of an interrupted query has a few dozen responses.
const INTERRUPTED_ROWS: i64 = 100;
/// This result is more than the buffers of a connection hold, so the server is still sending when the client hangs up.
const ABANDONED_ROWS: i64 = 2000;
const ROW_BYTES: usize = 1000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Extra {
    /// Writes a row with a parameter of each type, and reads it back.
    AllTypes,
    /// Interrupts a query after its first response, and then runs it to its end on the same connection.
    Interrupt,
    /// Leaves a query after its first response. That poisons the connection, so the client closes it.
    HangUp,
    Vacuum,
    Ballast(Ballast),
}

pub(super) enum ExtraError {
    Wire(ClientError),
    /// Says how the result differs from the right one.
    WrongResult(String),
}

impl From<ClientError> for ExtraError {
    fn from(error: ClientError) -> Self {
        Self::Wire(error)
    }
}

/// An open database, and the operation before which the extra is sent.
pub(super) struct ExtraSession<'a> {
    pub connection: &'a mut Connection<SqlStream>,
    pub sender: &'a mut Sender,
    pub deadline: Deadline,
    pub process: u64,
    pub turn_number: u64,
}

impl Extra {
    /// Completes "while …" in the message of an error.
    pub fn activity(self) -> &'static str {
        match self {
            Self::AllTypes => "writing and reading a value of each type",
            Self::Interrupt => "interrupting a query",
            Self::HangUp => "starting a long query",
            Self::Vacuum => "running VACUUM",
            Self::Ballast(_) => "adding ballast",
        }
    }
}

impl ExtraSession<'_> {
    pub async fn send(&mut self, extra: Extra) -> Result<(), ExtraError> {
        // Padding would hide the declared types of the columns.
        self.sender.manner.pads_rows = false;
        match extra {
            Extra::AllTypes => self.write_and_read_all_types().await,
            Extra::Interrupt => self.interrupt_and_repeat().await,
            Extra::HangUp => {
                let query = numbered_rows(ABANDONED_ROWS);
                self.connection.first_rows(&query, self.deadline).await?;
                Ok(())
            }
            Extra::Vacuum => self.exec("VACUUM", &[]).await,
            Extra::Ballast(ballast) => self.add_ballast(ballast).await,
        }
    }

    async fn exec(&mut self, sql: &str, arguments: &[Sql]) -> Result<(), ExtraError> {
        self.sender
            .exec(self.connection, sql, arguments, self.deadline)
            .await?;
        Ok(())
    }

    async fn expect_rows(
        &mut self,
        sql: &str,
        arguments: &[Sql],
        expected: &[Row],
    ) -> Result<(), ExtraError> {
        let query = self
            .sender
            .query(self.connection, sql, arguments, self.deadline);
        compare(&query.await?, expected)
    }

    async fn write_and_read_all_types(&mut self) -> Result<(), ExtraError> {
        const TABLE: &str = "CREATE TABLE IF NOT EXISTS harness_values (id INTEGER PRIMARY KEY, whole INTEGER, \
            fraction REAL, words TEXT, bytes BLOB, absent TEXT, moment DATETIME, truth BOOLEAN, seconds DATETIME)";
        const SELECT: &str = "SELECT * FROM harness_values WHERE id = ?";
        let mut insert =
            "INSERT OR REPLACE INTO harness_values VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)".to_owned();
        if self.sender.manner.transport == Transport::Script {
            insert += "; DELETE FROM harness_values WHERE id < 0; -- there is no such row";
        }
        let (written, read) = typed_row((self.turn_number % TYPED_ROWS) as u8);
        self.exec(TABLE, &[]).await?;
        self.exec(&insert, &written).await?;
        self.expect_rows(SELECT, &written[..1], &[read]).await
    }

    async fn interrupt_and_repeat(&mut self) -> Result<(), ExtraError> {
        let query = numbered_rows(INTERRUPTED_ROWS);
        let row = |number: i64| vec![number.into(), vec![0_u8; ROW_BYTES].into()];
        let expected = Vec::from_iter((1..=INTERRUPTED_ROWS).map(row));
        let interrupted = self
            .connection
            .first_rows_then_interrupt(&query, self.deadline);
        let first = interrupted.await?.rows;
        compare(&first, &expected[..first.len().min(expected.len())])?;
        self.expect_rows(&query, &[], &expected).await
    }

    /// The rows belong to the process, so a second attempt replaces those of the first.
    async fn add_ballast(&mut self, ballast: Ballast) -> Result<(), ExtraError> {
        const TABLE: &str = "CREATE TABLE IF NOT EXISTS harness_ballast \
            (process INTEGER, part INTEGER, data TEXT, PRIMARY KEY (process, part))";
        // Random data keeps its size in a compressed snapshot. Each byte becomes two digits.
        const INSERT: &str =
            "INSERT OR REPLACE INTO harness_ballast VALUES (?, ?, hex(randomblob(?)))";
        self.exec(TABLE, &[]).await?;
        let random_bytes = ballast.bytes.div_ceil(ballast.commits * 2);
        for part in 0..ballast.commits {
            let numbers = [self.process, part, random_bytes];
            let arguments = numbers.map(|number| Sql::Integer(number.cast_signed()));
            self.exec(INSERT, &arguments).await?;
        }
        Ok(())
    }
}

fn numbered_rows(count: i64) -> String {
    format!(
        "WITH RECURSIVE numbers(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < {count}) \
         SELECT n, zeroblob({ROW_BYTES}) FROM numbers"
    )
}

/// The parameters of a row of `harness_values`, and the row as a query returns it. All values follow from the id, so a
/// write that arrives late changes nothing. The lengths vary, since the protocol pads each value to whole words.
fn typed_row(id: u8) -> (Row, Row) {
    let number = i64::from(id);
    let mut written = vec![
        Sql::Integer(number),
        Sql::Integer(i64::MIN + number),
        Sql::Float(f64::from(id) + 0.25),
        Sql::Text("é".repeat(usize::from(id % 5)) + &"x".repeat(usize::from(id % 9))),
        Sql::Blob(Vec::from_iter(0..=id)),
        Sql::Null,
        Sql::Iso8601(format!("2024-01-02 03:04:{:02}+00:00", id % 60)),
        Sql::Boolean(id.is_multiple_of(2)),
    ];
    let mut read = written.clone();
    // A time in seconds can be a result, but not a parameter.
    written.push(Sql::Integer(number));
    read.push(Sql::UnixTime(number));
    (written, read)
}

fn compare(got: &[Row], expected: &[Row]) -> Result<(), ExtraError> {
    const SHOWN_CHARS: usize = 80;
    if got == expected {
        return Ok(());
    }
    let mut cells = got.iter().flatten().zip(expected.iter().flatten());
    let difference = match cells.find(|(got, expected)| got != expected) {
        Some((got, expected)) => {
            let [got, expected] = [got, expected].map(|value| format!("{value:?}"));
            format!("got {got:.SHOWN_CHARS$} in place of {expected:.SHOWN_CHARS$}")
        }
        None => format!("got {} rows in place of {}", got.len(), expected.len()),
    };
    Err(ExtraError::WrongResult(difference))
}
