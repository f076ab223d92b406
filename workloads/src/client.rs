//! A client turns an invocation into a call on the system, and the response into an outcome.
//!
//! Contract:
//! - `ok` means that it took effect; `fail` means that it definitely did not; everything else is `info`;
//! - a client belongs to one process: after an `info` the interpreter drops it and opens a new one for the
//!   next process;
//! - a client may be dropped during [`Client::invoke`] when the deadline expires: the interpreter records
//!   `info`, and the abandoned call must not disturb later clients;
//! - if a client cannot be opened, nothing was sent, so the operation is `fail` with kind `no-client`.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use harness_core::event::OpError;
use harness_lab::Node;
use serde_json::Value;
use thiserror::Error;

use crate::sql::variety::SqlVariety;

#[derive(Clone, Copy, Debug)]
pub struct Invocation<'a> {
    /// The operation's name, such as `read`.
    pub f: &'a str,
    pub value: &'a Value,
    pub process: u64,
    /// Time remaining for the operation.
    pub deadline: Duration,
}

/// How an operation ended.
#[derive(Clone, Debug, PartialEq)]
pub enum Completion {
    /// It took effect, with this result.
    Ok(Value),
    /// It definitely had no effect; the error proves that.
    Fail(OpError),
    /// Indeterminate.
    Info(OpError),
}

impl Completion {
    /// `kind` is a short stable word, such as `not-leader`.
    pub fn fail(kind: &str, message: impl ToString) -> Self {
        Self::Fail(op_error(kind, message.to_string()))
    }

    pub fn info(kind: &str, message: impl ToString) -> Self {
        Self::Info(op_error(kind, message.to_string()))
    }
}

pub(crate) fn op_error(kind: &str, message: impl Into<String>) -> OpError {
    OpError::new(kind, message)
}

/// Why no client could be opened.
#[derive(Debug, Error)]
#[error("{kind}: {message}")]
pub struct OpenError {
    /// A stable identifier, such as `refused` or `no-leader`.
    pub kind: String,
    pub message: String,
}

/// How a final read ended.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum FinalRead {
    /// What the copy of the client's own node holds. It may lag.
    Local(Value),
    /// The read ended like any other, so it says nothing about the copy of that node.
    Ordinary(Completion),
}

impl From<FinalRead> for Completion {
    fn from(read: FinalRead) -> Self {
        match read {
            FinalRead::Local(value) => Self::Ok(value),
            FinalRead::Ordinary(completion) => completion,
        }
    }
}

/// A single-threaded client of the system.
#[async_trait]
pub trait Client: Send {
    /// Runs one operation, under the contract at the top of this module.
    async fn invoke(&mut self, invocation: Invocation<'_>) -> Completion;

    /// Runs a read after the last write, on the copy of the client's own node if the system allows that.
    async fn read_final(&mut self, invocation: Invocation<'_>) -> FinalRead {
        FinalRead::Ordinary(self.invoke(invocation).await)
    }
}

/// A client factory.
#[async_trait]
pub trait Clients: Send + Sync {
    /// The node that this thread's clients are bound to, if any. Recorded in the history.
    fn node_of_thread(&self, thread: usize) -> Option<Arc<str>>;

    /// Opens a client for a process on a thread.
    async fn open(&self, thread: usize, process: u64) -> Result<Box<dyn Client>, OpenError>;

    /// Whether its clients answer [`harness_checkers::lost_writes::RECEIPTS`].
    fn keeps_receipts(&self) -> bool {
        false
    }

    /// Whether a client makes sure by itself that its node is a member when it answers. Otherwise an answer counts
    /// as `info` if the node's removal began meanwhile.
    fn answer_only_as_members(&self) -> bool {
        false
    }

    /// The same clients, but sending their SQL in other ways. `None` unless they speak dqlite's protocol.
    fn with_sql(&self, _variety: &SqlVariety) -> Option<Arc<dyn Clients>> {
        None
    }

    /// How long a client may take to start, on top of the time of an operation named `f`. With more than zero, the
    /// client must keep [`Invocation::deadline`] by itself.
    fn start_limit(&self, _f: &str) -> Duration {
        Duration::ZERO
    }
}

/// Clients whose threads are bound to the nodes in turn.
pub struct PerNode<F> {
    nodes: Arc<[Node]>,
    client: F,
}

impl<F> PerNode<F>
where
    F: Fn(Node, u64) -> Box<dyn Client> + Send + Sync,
{
    /// `client` makes the client of a process on a node.
    pub fn new(nodes: &[Node], client: F) -> Self {
        Self {
            nodes: nodes.into(),
            client,
        }
    }

    fn node(&self, thread: usize) -> Option<&Node> {
        self.nodes.get(thread.checked_rem(self.nodes.len())?)
    }
}

#[async_trait]
impl<F> Clients for PerNode<F>
where
    F: Fn(Node, u64) -> Box<dyn Client> + Send + Sync,
{
    fn node_of_thread(&self, thread: usize) -> Option<Arc<str>> {
        self.node(thread).map(|node| node.name.as_str().into())
    }

    async fn open(&self, thread: usize, process: u64) -> Result<Box<dyn Client>, OpenError> {
        let node = self.node(thread).ok_or_else(|| OpenError {
            kind: "no-node".to_owned(),
            message: format!("there is no node for thread {thread}"),
        })?;
        Ok((self.client)(node.clone(), process))
    }
}
