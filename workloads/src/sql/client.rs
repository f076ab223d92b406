//! The client that runs a workload's SQL on the leader, and what its errors prove.
//!
//! | error | outcome | why |
//! | --- | --- | --- |
//! | not sent: no leader found, connection refused, connection broken before | fail | no byte of it was written |
//! | rejected before COMMIT | fail | an open transaction has no effect, and COMMIT is not sent afterwards |
//! | rejected write or COMMIT | as [`dqlite_wire::outcome::RULES`] says for the code, row by row with its reason | |
//! | cas that changed no row | fail | SQLite says that no row matched; judged as having seen another value |
//! | transfer with insufficient funds | fail | the client rolls back before any change |
//! | any error in an extra request of `--sql`, or in a tour | fail | the operation itself was not sent |
//! | sent, no answer (timeout, closed, garbage) | info | it may take effect now or later, also if it only reads |
//!
//! `SQLITE_BUSY` means that the statement did not run, so the transaction is retried, up to
//! [`BUSY_RETRIES`] times.

use std::{
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use async_trait::async_trait;
use dqlite_wire::{
    client::{ClientError, Connection, Deadline, DiscoverError, LeaderConnection},
    outcome::{self, Outcome, Sent},
};
use harness_checkers::{lost_writes::RECEIPTS, sql_errors::ImpossibleAnswer};
use harness_core::{event::OpError, operation::Effect};
use harness_lab::{Node, patience::scaled};

use super::{
    SqlWorkload,
    extras::{Extra, ExtraError, ExtraSession},
    impossible::impossible_answer,
    paced::PacedConnector,
    sender::Sender,
    session::{SqlError, SqlSession, SqlStream},
    variety::{Ballast, SqlVariety, Turn, Turns},
};
use crate::{
    client::{Client, Clients, Completion, Invocation, OpenError},
    workload::Workload,
};

/// The database that workloads use, apart from the system's own.
pub const DATABASE: &str = "harness";
/// The error kind of a statement that the leader refuses for a reason other than its lead or a lock.
pub(super) const REJECTED: &str = "rejected";
/// Retries of a busy transaction within one operation.
pub const BUSY_RETRIES: u32 = 30;
pub const OPEN_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for creating tables.
const PREPARE_TIMEOUT: Duration = Duration::from_secs(20);
/// The time for writing the ballast of `--ballast` once, and how often that is tried.
const BALLAST_TIMEOUT: Duration = Duration::from_secs(300);
const BALLAST_ATTEMPTS: usize = 3;
/// The operation that sends nothing but its extra request. It is in no history.
const ONLY_EXTRA: &str = "only-extra";

/// Connects a client on a node to the dqlite leader.
#[async_trait]
pub trait LeaderConnector: Send + Sync {
    /// Connects to the leader for a client that belongs to `node`, within `timeout`.
    async fn to_leader(
        &self,
        node: &Node,
        nodes: &[Node],
        timeout: Duration,
    ) -> Result<LeaderConnection<SqlStream>, DiscoverError>;
}

/// Creates the workload's tables and initial rows.
pub async fn prepare(
    connector: &dyn LeaderConnector,
    nodes: &[Node],
    workload: &Arc<dyn Workload>,
) -> Result<(), String> {
    let sql = workload.sql().ok_or("the workload has no SQL")?;
    let node = nodes.first().ok_or("there is no node")?;
    let mut leader = connector
        .to_leader(node, nodes, scaled(PREPARE_TIMEOUT))
        .await
        .map_err(|error| error.to_string())?;
    let deadline = Deadline::after(scaled(PREPARE_TIMEOUT));
    let connection = &mut leader.connection;
    let describe = |error: ClientError| error.to_string();
    connection
        .open(DATABASE, deadline)
        .await
        .map_err(describe)?;
    for statement in sql.schema() {
        connection
            .exec_sql(&statement, &[], deadline)
            .await
            .map_err(describe)?;
    }
    Ok(())
}

/// Writes the ballast through the first of these clients.
pub async fn add_ballast(clients: &dyn Clients, ballast: Ballast) -> Result<(), String> {
    // No process of a history has this number, so a step's ballast does not replace these rows.
    const PROCESS: u64 = u64::MAX;
    let variety = SqlVariety::with_extra(Extra::Ballast(ballast));
    let clients = clients.with_sql(&variety).ok_or("it takes no SQL")?;
    let opened = clients.open(0, PROCESS).await;
    let mut client = opened.map_err(|error| error.to_string())?;
    let invocation = Invocation {
        f: ONLY_EXTRA,
        value: &serde_json::Value::Null,
        process: PROCESS,
        deadline: scaled(BALLAST_TIMEOUT),
    };
    let mut last_error = String::new();
    for _ in 0..BALLAST_ATTEMPTS {
        match client.invoke(invocation).await {
            Completion::Ok(_) => return Ok(()),
            Completion::Fail(error) | Completion::Info(error) => last_error = error.message,
        }
    }
    Err(last_error)
}

/// Makes SQL clients: thread `t` works on node `t % nodes`.
pub struct SqlClients {
    connector: Arc<dyn LeaderConnector>,
    nodes: Arc<[Node]>,
    workload: Arc<dyn Workload>,
    turns: Arc<Turns>,
    /// Whether the server understands the whole protocol.
    takes_variety: bool,
}

impl SqlClients {
    pub fn new(
        connector: Arc<dyn LeaderConnector>,
        nodes: &[Node],
        workload: Arc<dyn Workload>,
    ) -> Self {
        Self {
            connector: Arc::new(PacedConnector::new(connector)),
            nodes: nodes.into(),
            workload,
            turns: Arc::new(Turns::new(SqlVariety::default(), Instant::now())),
            takes_variety: true,
        }
    }

    /// For a server that only takes single statements as text, and so no `--sql`.
    pub(crate) fn without_variety(self) -> Self {
        Self {
            takes_variety: false,
            ..self
        }
    }

    fn node(&self, thread: usize) -> Option<&Node> {
        self.nodes.get(thread % self.nodes.len().max(1))
    }
}

#[async_trait]
impl Clients for SqlClients {
    fn node_of_thread(&self, thread: usize) -> Option<Arc<str>> {
        self.node(thread).map(|node| Arc::from(node.name.as_str()))
    }

    fn keeps_receipts(&self) -> bool {
        self.workload.sql().is_some_and(SqlWorkload::keeps_receipts)
    }

    fn with_sql(&self, variety: &SqlVariety) -> Option<Arc<dyn Clients>> {
        if !self.takes_variety || self.workload.sql().is_none() {
            return None;
        }
        Some(Arc::new(Self {
            turns: Arc::new(Turns::new(variety.clone(), Instant::now())),
            connector: Arc::clone(&self.connector),
            nodes: Arc::clone(&self.nodes),
            workload: Arc::clone(&self.workload),
            takes_variety: true,
        }))
    }

    async fn open(&self, thread: usize, process: u64) -> Result<Box<dyn Client>, OpenError> {
        let node = self.node(thread).cloned().ok_or_else(|| OpenError {
            kind: "no-node".to_owned(),
            message: "the lab has no nodes".to_owned(),
        })?;
        let mut client = SqlClient {
            connector: Arc::clone(&self.connector),
            node,
            nodes: Arc::clone(&self.nodes),
            workload: self.workload.clone(),
            turns: Arc::clone(&self.turns),
            process,
            connection: None,
            sender: Sender::default(),
            is_local: false,
        };
        client
            .connect(Deadline::after(OPEN_TIMEOUT))
            .await
            .map_err(|error| OpenError {
                kind: error.kind,
                message: error.message,
            })?;
        Ok(Box::new(client))
    }
}

struct SqlClient {
    connector: Arc<dyn LeaderConnector>,
    node: Node,
    nodes: Arc<[Node]>,
    workload: Arc<dyn Workload>,
    turns: Arc<Turns>,
    process: u64,
    connection: Option<Connection<SqlStream>>,
    /// Belongs to `connection`.
    sender: Sender,
    is_local: bool,
}

/// The error's kind in the history.
fn error_kind(error: &ClientError) -> &'static str {
    if let Some(answer) = impossible_answer(error) {
        return answer.kind();
    }
    match error {
        ClientError::NotSent(_) => "not-sent",
        ClientError::Lost(dqlite_wire::client::LostCause::Timeout) => "timeout",
        ClientError::Lost(_) => "connection-lost",
        ClientError::Rejected { code, .. } => match *code {
            outcome::NOT_LEADER => "not-leader",
            outcome::LEADERSHIP_LOST => "leadership-lost",
            code if code & 0xff == outcome::BUSY => "busy",
            _ => REJECTED,
        },
    }
}

pub(super) fn op_error(error: &ClientError) -> OpError {
    let mut message = error.to_string();
    let mut source = std::error::Error::source(error);
    while let Some(cause) = source {
        message.push_str(": ");
        message.push_str(&cause.to_string());
        source = cause.source();
    }
    OpError::new(error_kind(error), message)
}

fn extra_error(error: ExtraError) -> OpError {
    match error {
        ExtraError::Wire(error) => op_error(&error),
        ExtraError::WrongResult(difference) => {
            OpError::new(ImpossibleAnswer::WrongResult.kind(), difference)
        }
    }
}

/// `fail` needs proof; see the module's table.
fn completion(error: &ClientError, sent: Sent) -> Completion {
    let recorded = op_error(error);
    match error {
        ClientError::Lost(_) => Completion::Info(recorded),
        ClientError::NotSent(_) => Completion::Fail(recorded),
        ClientError::Rejected { .. } => match error.outcome(sent) {
            Outcome::Failed => Completion::Fail(recorded),
            Outcome::Indeterminate => Completion::Info(recorded),
        },
    }
}

impl SqlClient {
    async fn open_on_leader(
        &mut self,
        database: &str,
        deadline: Deadline,
    ) -> Result<LeaderConnection<SqlStream>, OpError> {
        let left = deadline
            .instant()
            .saturating_duration_since(tokio::time::Instant::now());
        let mut leader = self
            .connector
            .to_leader(&self.node, &self.nodes, left)
            .await
            .map_err(|error| OpError::new("no-leader", error.to_string()))?;
        leader
            .connection
            .open(database, deadline)
            .await
            .map_err(|error| {
                let OpError { kind, message } = op_error(&error);
                let message =
                    format!("opening the database, before the operation was sent: {message}");
                OpError::new(kind, message)
            })?;
        Ok(leader)
    }

    async fn connect(&mut self, deadline: Deadline) -> Result<(), OpError> {
        let leader = self.open_on_leader(DATABASE, deadline).await?;
        let address = leader.node.address.parse::<SocketAddr>();
        self.is_local = address.is_ok_and(|address| address.ip() == self.node.member_address());
        self.connection = Some(leader.connection);
        self.sender = Sender::default();
        Ok(())
    }

    fn next_turn(&self, f: &str) -> Turn {
        let kinds = self.workload.operation_kinds();
        let mut own = kinds.iter().filter(|kind| kind.f == f);
        let can_hold = self.is_local && own.any(|kind| matches!(kind.effect, Effect::Write(_)));
        self.turns.next(self.process, can_hold, Instant::now())
    }

    /// Sends the turn's extra request, and repeats it while the database is busy.
    async fn send_extra(&mut self, turn: Turn, deadline: Deadline) -> Result<(), OpError> {
        let Some(extra) = turn.extra else {
            return Ok(());
        };
        let mut retry = 0;
        let OpError { kind, message } = loop {
            match self.attempt_extra(extra, turn, deadline).await {
                Ok(()) => return Ok(()),
                Err(error) if error.kind != "busy" || retry == BUSY_RETRIES => break error,
                Err(_) => self.pause_before(retry).await,
            }
            retry += 1;
        };
        self.connection = None;
        let activity = extra.activity();
        let message = format!("while {activity}, before the operation was sent: {message}");
        Err(OpError::new(kind, message))
    }

    async fn attempt_extra(
        &mut self,
        extra: Extra,
        turn: Turn,
        deadline: Deadline,
    ) -> Result<(), OpError> {
        if self.connection.is_none() {
            self.connect(deadline).await?;
        }
        let Some(connection) = &mut self.connection else {
            return Err(OpError::new("not-sent", "there is no connection"));
        };
        self.sender.manner = turn.manner;
        let mut session = ExtraSession {
            connection,
            sender: &mut self.sender,
            deadline,
            process: self.process,
            turn_number: turn.number,
        };
        let sent = session.send(extra).await;
        self.connection
            .take_if(|connection| connection.is_poisoned());
        sent.map_err(extra_error)
    }

    /// The pauses differ between the clients, so that they do not meet again.
    fn pause_before(&self, retry: u32) -> tokio::time::Sleep {
        let pause_ms = 1 + self
            .process
            .wrapping_mul(7)
            .wrapping_add(u64::from(retry) * 5)
            % 20;
        tokio::time::sleep(Duration::from_millis(pause_ms))
    }

    async fn attempt(
        &mut self,
        invocation: &Invocation<'_>,
        deadline: Deadline,
    ) -> Result<serde_json::Value, SqlError> {
        let Some(connection) = &mut self.connection else {
            return Err(SqlError::Declined(
                "not-sent",
                "there is no connection".to_owned(),
            ));
        };
        let mut session = SqlSession {
            connection,
            sender: &mut self.sender,
            deadline,
            is_local: self.is_local,
        };
        if invocation.f == RECEIPTS {
            let rows = session.query("SELECT receipt FROM receipts", &[]).await?;
            return Ok(rows.iter().map(|row| row.first()?.as_str()).collect());
        }
        let sql = self
            .workload
            .sql()
            .ok_or_else(|| SqlError::malformed(invocation))?;
        sql.execute(session, invocation).await
    }
}

#[async_trait]
impl Client for SqlClient {
    async fn invoke(&mut self, invocation: Invocation<'_>) -> Completion {
        let deadline = Deadline::after(invocation.deadline);
        let turn = self.next_turn(invocation.f);
        if let Err(error) = self.send_extra(turn, deadline).await {
            return Completion::Fail(error);
        }
        if let Some(tour) = turn.tour {
            // Only a scenario's step makes a tour, and each step is a process of its own. So the database is new.
            let (connector, route) = (Arc::clone(&self.connector), (&self.node, &self.nodes[..]));
            if let Err(error) = tour
                .make(connector, route, self.process, invocation.deadline)
                .await
            {
                return Completion::Fail(error);
            }
        }
        if invocation.f == ONLY_EXTRA {
            return Completion::Ok(serde_json::Value::Null);
        }
        for retry in 0.. {
            if self.connection.is_none()
                && let Err(error) = self.connect(deadline).await
            {
                // Nothing of the operation was sent: every earlier attempt was refused as busy.
                return Completion::Fail(error);
            }
            self.sender.manner = turn.manner;
            let (error, sent) = match self.attempt(&invocation, deadline).await {
                Ok(value) => return Completion::Ok(value),
                Err(SqlError::Declined(kind, message)) => {
                    let kind = kind.to_owned();
                    return Completion::Fail(OpError::new(kind, message));
                }
                Err(SqlError::Wire(error, sent)) => (error, sent),
            };
            let busy = error_kind(&error) == "busy";
            let completion = completion(&error, sent);
            // The connection is reused only after a busy error.
            if !busy || self.connection.as_ref().is_none_or(Connection::is_poisoned) {
                self.connection = None;
            }
            if !busy
                || retry >= BUSY_RETRIES
                || deadline.is_over()
                || !matches!(completion, Completion::Fail(_))
            {
                return completion;
            }
            self.pause_before(retry).await;
        }
        unreachable!("the loop above returns")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use dqlite_wire::client::{LostCause, NotSentCause};

    #[test]
    fn errors_map_to_outcomes_as_the_table_says() {
        let rejected = |code| ClientError::Rejected {
            code,
            message: String::new(),
        };
        for (error, sent, kind, info) in [
            (
                rejected(outcome::NOT_LEADER),
                Sent::Write,
                "not-leader",
                false,
            ),
            (
                rejected(outcome::LEADERSHIP_LOST),
                Sent::Write,
                "leadership-lost",
                true,
            ),
            (
                rejected(outcome::LEADERSHIP_LOST),
                Sent::Commit,
                "leadership-lost",
                true,
            ),
            (
                rejected(outcome::LEADERSHIP_LOST),
                Sent::InTransaction,
                "leadership-lost",
                false,
            ),
            (rejected(outcome::BUSY), Sent::Commit, "busy", false),
            (
                rejected(outcome::BUSY_SNAPSHOT),
                Sent::InTransaction,
                "busy",
                false,
            ),
            (rejected(123_456), Sent::Write, "rejected", true),
            (
                ClientError::Lost(LostCause::Timeout),
                Sent::ReadOnly,
                "timeout",
                true,
            ),
            (
                ClientError::Lost(LostCause::Closed),
                Sent::Commit,
                "connection-lost",
                true,
            ),
            (
                ClientError::NotSent(NotSentCause::ConnectTimeout),
                Sent::Write,
                "not-sent",
                false,
            ),
        ] {
            let got = completion(&error, sent);
            let (got_kind, got_info) = match got {
                Completion::Info(error) => (error.kind, true),
                Completion::Fail(error) => (error.kind, false),
                Completion::Ok(_) => panic!("{error:?} must not be ok"),
            };
            assert_eq!(
                (got_kind.as_str(), got_info),
                (kind, info),
                "{error:?} {sent:?}"
            );
        }
    }
}
