//! The SQL of a check: its forms, and the database that a check has to itself on dqlite.
//!
//! A text is a statement, unless it begins with a dot. [`FORMS`] lists those words, which reach the rest of the protocol.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use dqlite_wire::{
    client::{ClientError, Connection, Deadline, ExecResult, Statement},
    wire::{header::HEADER_BYTES, request::Request},
};
use harness_core::event::OpError;
use harness_lab::Node;
use serde_json::{Value, json};

use super::{
    DATABASE, LeaderConnector,
    client::op_error,
    session::{Row, Sql, SqlStream},
};
use crate::{
    check::{answer::Answer, question::Mistake},
    scenario::{substitute, unknown},
};

/// Each word with what follows it, and its description for the manual.
pub const FORMS: [(&str, &str, &str); 15] = [
    (
        ".exec",
        "SQL",
        "Sends the text as a write. That is the default, unless the statement yields rows.",
    ),
    (".query", "SQL", "Sends the text as a query."),
    (
        ".prepare",
        "SQL",
        "Prepares the statement. Those of a connection get the ids 0, 1, and so on.",
    ),
    (
        ".exec-prepared",
        "ID",
        "Runs a prepared statement as a write.",
    ),
    (
        ".query-prepared",
        "ID",
        "Runs a prepared statement as a query.",
    ),
    (".finalize", "ID", "Ends a prepared statement."),
    (".interrupt", "", "Interrupts the connection's query."),
    (".open", "NAME", "Opens this database."),
    (".dump", "NAME", "Asks for the files of this database."),
    (
        ".type",
        "BYTE SQL",
        "Sends the text in a message of this type.",
    ),
    (
        ".layout",
        "BYTE SQL",
        "Sends the text in a message whose layout has this version.",
    ),
    (
        ".noise",
        "BYTE SQL",
        "Sends a message of this type, and of the text's length, in whose body every bit is set.",
    ),
    (
        ".length",
        "WORDS SQL",
        "Sends the text in a message whose header claims this length.",
    ),
    (
        ".padded",
        "SQL",
        "Sends the text with 9,000 bytes in place of `PADDING`, which is more than two pages.",
    ),
    (
        ".abandon",
        "REQUEST",
        "Sends any of the others, and waits for no answer. The connection is then of no further use.",
    ),
];

/// The positions of the type and of the layout's version in a message.
const TYPE_BYTE: usize = 4;
const LAYOUT_BYTE: usize = 5;
const PADDING_BYTES: usize = 9000;
const MAX_PARAMETERS: u64 = 32_766;
/// Long enough to send a request, and too short for its answer.
const PATIENCE_OF_ABANDONED: Duration = Duration::from_millis(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    Exec,
    Query,
    Prepare,
    ExecPrepared(u32),
    QueryPrepared(u32),
    Finalize(u32),
    Interrupt,
    Open,
    Dump,
    Altered(Alteration),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Alteration {
    Type(u8),
    Layout(u8),
    Noise(u8),
    Length(u32),
}

#[derive(Clone, Debug)]
pub struct SqlRequest {
    form: Form,
    text: String,
    parameters: Vec<Sql>,
    is_abandoned: bool,
}

impl SqlRequest {
    pub fn parse(text: &str, body: Option<&Value>) -> Result<Self, Mistake> {
        let abandoned = text.strip_prefix(".abandon ").map(str::trim_start);
        let (form, text) = parse_form(abandoned.unwrap_or(text)).map_err(|why| ("ask", why))?;
        Ok(Self {
            form,
            text,
            parameters: parameters(body).ok_or_else(|| {
                let reason = format!(
                    "write a list of numbers and texts, or a count of at most {MAX_PARAMETERS}"
                );
                ("body", reason)
            })?,
            is_abandoned: abandoned.is_some(),
        })
    }

    pub(crate) fn with_values(&self, value: &dyn Fn(&str) -> Option<String>) -> Self {
        let filled = |parameter: &Sql| match parameter {
            Sql::Text(text) => Sql::Text(substitute(text, value)),
            other => other.clone(),
        };
        Self {
            text: substitute(&self.text, value),
            parameters: self.parameters.iter().map(filled).collect(),
            ..*self
        }
    }

    /// The statement, if the request is nothing more.
    pub fn as_text(&self) -> Option<&str> {
        let is_plain = matches!(self.form, Form::Exec | Form::Query);
        (is_plain && self.parameters.is_empty() && !self.is_abandoned).then_some(&self.text)
    }

    #[cfg(test)]
    pub(super) fn is_query(&self) -> bool {
        self.form == Form::Query
    }

    async fn send(
        &self,
        connection: &mut Connection<SqlStream>,
        deadline: Deadline,
    ) -> Result<Value, ClientError> {
        let (text, parameters) = (self.text.as_str(), &self.parameters[..]);
        match self.form {
            Form::Exec => {
                return Ok(executed(
                    connection.exec_sql(text, parameters, deadline).await?,
                ));
            }
            Form::Query => {
                return Ok(rows(
                    connection.query_sql(text, parameters, deadline).await?.rows,
                ));
            }
            Form::ExecPrepared(id) => {
                return Ok(executed(
                    connection.exec(prepared(id), parameters, deadline).await?,
                ));
            }
            Form::QueryPrepared(id) => {
                return Ok(rows(
                    connection
                        .query(prepared(id), parameters, deadline)
                        .await?
                        .rows,
                ));
            }
            Form::Prepare => drop(connection.prepare(text, deadline).await?),
            Form::Finalize(id) => connection.finalize(prepared(id), deadline).await?,
            Form::Interrupt => connection.interrupt(deadline).await?,
            Form::Open => connection.open(text, deadline).await?,
            Form::Dump => drop(connection.dump(text, deadline).await?),
            Form::Altered(alteration) => {
                let request = Request::ExecSql {
                    db: 0,
                    sql: text.to_owned(),
                    params: Vec::new(),
                };
                let alter = |message: &mut [u8]| alteration.apply(message);
                connection
                    .request_altered(&request, alter, deadline)
                    .await?;
            }
        }
        Ok(Value::Null)
    }
}

fn parse_form(text: &str) -> Result<(Form, String), String> {
    if !text.starts_with('.') {
        let form = if yields_rows(text) {
            Form::Query
        } else {
            Form::Exec
        };
        return Ok((form, text.to_owned()));
    }
    let (word, rest) = text.split_once(' ').unwrap_or((text, ""));
    let (number, after_number) = rest.split_once(' ').unwrap_or((rest, ""));
    let needs_number = |_| format!("{word} needs a number, and has {number:?}");
    let altered = |alteration| (Form::Altered(alteration), after_number);
    let (form, text) = match word {
        ".exec" => (Form::Exec, rest),
        ".query" => (Form::Query, rest),
        ".prepare" => (Form::Prepare, rest),
        ".exec-prepared" => (
            Form::ExecPrepared(number.parse().map_err(needs_number)?),
            "",
        ),
        ".query-prepared" => (
            Form::QueryPrepared(number.parse().map_err(needs_number)?),
            "",
        ),
        ".finalize" => (Form::Finalize(number.parse().map_err(needs_number)?), ""),
        ".interrupt" => (Form::Interrupt, ""),
        ".open" => (Form::Open, rest),
        ".dump" => (Form::Dump, rest),
        ".type" => altered(Alteration::Type(number.parse().map_err(needs_number)?)),
        ".layout" => altered(Alteration::Layout(number.parse().map_err(needs_number)?)),
        ".noise" => altered(Alteration::Noise(number.parse().map_err(needs_number)?)),
        ".length" => altered(Alteration::Length(number.parse().map_err(needs_number)?)),
        ".padded" => {
            return Ok((
                Form::Exec,
                rest.replace("PADDING", &"x".repeat(PADDING_BYTES)),
            ));
        }
        _ => return Err(unknown("form of SQL", word, FORMS.map(|(word, ..)| word))),
    };
    Ok((form, text.to_owned()))
}

/// The protocol has one request for writes and one for queries, so the client must tell them apart.
fn yields_rows(statement: &str) -> bool {
    let upper = statement.to_ascii_uppercase();
    let words = Vec::from_iter(upper.split_whitespace());
    let writes = ["INSERT", "UPDATE", "DELETE", "REPLACE"];
    match words.first().copied().unwrap_or_default() {
        "SELECT" | "VALUES" | "EXPLAIN" => true,
        "PRAGMA" => !statement.contains(['=', '(']),
        "WITH" if !words.iter().any(|word| writes.contains(word)) => true,
        _ => words.contains(&"RETURNING"),
    }
}

fn parameters(body: Option<&Value>) -> Option<Vec<Sql>> {
    let parameter = |value: &Value| match value {
        Value::Null => Some(Sql::Null),
        Value::String(text) => Some(Sql::Text(text.clone())),
        Value::Bool(truth) => Some(Sql::Boolean(*truth)),
        Value::Number(number) => number
            .as_i64()
            .map(Sql::Integer)
            .or(number.as_f64().map(Sql::Float)),
        Value::Array(_) | Value::Object(_) => None,
    };
    match body {
        None => Some(Vec::new()),
        Some(Value::Array(items)) => items.iter().map(parameter).collect(),
        Some(count) => {
            let count = count.as_u64().filter(|count| *count <= MAX_PARAMETERS)?;
            Some((1..=count.cast_signed()).map(Sql::Integer).collect())
        }
    }
}

impl Alteration {
    fn apply(self, message: &mut [u8]) {
        match self {
            Self::Type(code) => message[TYPE_BYTE] = code,
            Self::Layout(version) => message[LAYOUT_BYTE] = version,
            Self::Noise(code) => {
                message[TYPE_BYTE] = code;
                message[HEADER_BYTES..].fill(u8::MAX);
            }
            Self::Length(words) => message[..TYPE_BYTE].copy_from_slice(&words.to_le_bytes()),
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

pub(super) fn executed(result: ExecResult) -> Value {
    json!({"changed": result.rows_affected, "last_id": result.last_insert_id})
}

pub(super) fn rows(rows: Vec<Row>) -> Value {
    let cell = |value: Sql| match value {
        Sql::Integer(number) | Sql::UnixTime(number) => json!(number),
        Sql::Float(number) => json!(number),
        Sql::Text(text) | Sql::Iso8601(text) => json!(text),
        Sql::Blob(bytes) => json!(bytes),
        Sql::Boolean(truth) => json!(truth),
        Sql::Null => Value::Null,
    };
    let row = |row: Row| Value::from_iter(row.into_iter().map(cell));
    rows.into_iter().map(row).collect()
}

/// Why a request has no result.
pub(crate) enum SqlFailure {
    /// No connection could be opened.
    NotSent(OpError),
    Wire(ClientError),
}

impl SqlFailure {
    pub fn into_answer(self) -> Answer {
        match self {
            Self::Wire(ClientError::Rejected { message, .. }) => Answer::Refusal {
                code: None,
                content: message.into(),
            },
            other => Answer::Missing(other.to_op_error().message),
        }
    }

    pub fn to_op_error(&self) -> OpError {
        match self {
            Self::NotSent(error) => error.clone(),
            Self::Wire(error) => op_error(error),
        }
    }
}

/// A new database that one check has to itself, so that no other client changes its answers.
pub(crate) struct CheckDatabase {
    connector: Arc<dyn LeaderConnector>,
    name: String,
    /// By the node that has found the leader, and by their number.
    connections: BTreeMap<(String, usize), Connection<SqlStream>>,
}

impl CheckDatabase {
    pub fn new(connector: Arc<dyn LeaderConnector>, unique: &str) -> Self {
        Self {
            connector,
            name: format!("{DATABASE}-tour-{unique}"),
            connections: BTreeMap::new(),
        }
    }

    /// Makes a database with a similar name and a table `t`, which most built-in tours create. A server that confuses the
    /// two databases then refuses that table.
    pub async fn add_neighbour(
        &mut self,
        route: (&Node, &[Node]),
        limit: Duration,
    ) -> Result<(), SqlFailure> {
        let name = format!("{}-neighbour", self.name);
        let mut neighbour = Self::open(&*self.connector, &name, route, limit).await?;
        let created = neighbour.exec_sql("CREATE TABLE t (id)", &[], Deadline::after(limit));
        created.await.map(drop).map_err(SqlFailure::Wire)
    }

    /// `route` has the node that the client belongs to, and all members.
    pub async fn send(
        &mut self,
        request: &SqlRequest,
        route: (&Node, &[Node]),
        number: usize,
        limit: Duration,
    ) -> Result<Answer, SqlFailure> {
        let deadline = Deadline::after(limit);
        let key = (route.0.name.to_string(), number);
        let mut connection = match self.connections.remove(&key) {
            Some(open) => open,
            None => Self::open(&*self.connector, &self.name, route, limit).await?,
        };
        let result = if request.is_abandoned {
            let soon = deadline.within(PATIENCE_OF_ABANDONED);
            drop(request.send(&mut connection, soon).await);
            Ok(Value::Null)
        } else {
            request.send(&mut connection, deadline).await
        };
        // An abandoned request keeps its connection until the check ends, since the hang-up is to come then.
        if request.is_abandoned || !(connection.is_poisoned() || is_deposed(&result)) {
            self.connections.insert(key, connection);
        }
        result.map(Answer::Success).map_err(SqlFailure::Wire)
    }

    async fn open(
        connector: &dyn LeaderConnector,
        database: &str,
        (node, members): (&Node, &[Node]),
        limit: Duration,
    ) -> Result<Connection<SqlStream>, SqlFailure> {
        let leader = connector.to_leader(node, members, limit).await;
        let no_leader = |error: _| OpError::new("no-leader", ToString::to_string(&error));
        let mut connection = leader
            .map_err(no_leader)
            .map_err(SqlFailure::NotSent)?
            .connection;
        let opened = connection.open(database, Deadline::after(limit)).await;
        opened.map_err(|error| SqlFailure::NotSent(op_error(&error)))?;
        Ok(connection)
    }
}

/// Whether the server leads no longer, so that the next request must look for the leader again.
fn is_deposed(result: &Result<Value, ClientError>) -> bool {
    use dqlite_wire::outcome::{LEADERSHIP_LOST, NOT_LEADER};
    matches!(result, Err(ClientError::Rejected { code, .. }) if [NOT_LEADER, LEADERSHIP_LOST].contains(code))
}
