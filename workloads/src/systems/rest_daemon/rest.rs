//! The REST interface on a daemon's unix socket, and the queries and availability probes that use it.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use harness_capabilities::{CapabilityError, ChangeError, Query};
use harness_core::event::{ANSWERED_ERROR, OpError};
use harness_core::membership::refusal::NoAnswer;
use harness_lab::{Address, Node, TransportError};
use hyper::{Method, StatusCode, body::Bytes};
use serde::Deserialize;
use serde_json::{Value, json};
use thiserror::Error;

use super::{Product, RestDaemon, envelope::Envelope};
use crate::{
    client::{Client, Clients, Completion, Invocation, PerNode, op_error},
    systems::{
        http::{self, HttpError},
        node_queries::{get, query_failed},
    },
};

pub(super) const ANSWER_LIMIT_BYTES: usize = 1024 * 1024;

#[derive(Debug, Error)]
pub enum RestError {
    #[error(transparent)]
    Unanswered(#[from] HttpError),
    #[error("the daemon answered {code}: {message}")]
    Answer {
        /// An HTTP status code.
        code: u16,
        message: String,
    },
    #[error("the daemon's response is malformed: {0}")]
    Malformed(String),
    #[error("the daemon is in no cluster, so the write stayed on its node")]
    NotClustered,
}

impl RestError {
    /// The error's kind in the history.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Unanswered(HttpError::Connect(TransportError::TimedOut { .. })) => {
                NoAnswer::Timeout.as_str()
            }
            Self::Unanswered(HttpError::Connect(_)) => NoAnswer::NotSent.as_str(),
            Self::Unanswered(HttpError::TimedOut(_)) => NoAnswer::Timeout.as_str(),
            Self::Unanswered(HttpError::Cut(_)) => NoAnswer::ConnectionLost.as_str(),
            Self::Answer { .. } => ANSWERED_ERROR,
            Self::NotClustered => "not-clustered",
            Self::Malformed(_) => NoAnswer::Nonsense.as_str(),
        }
    }

    /// The message with its causes.
    pub fn describe(&self) -> String {
        match self {
            Self::Unanswered(HttpError::Connect(_)) => harness_lab::remedy::chain(self),
            _ => self.to_string(),
        }
    }

    pub(crate) fn to_op_error(&self) -> OpError {
        op_error(self.kind(), self.describe())
    }

    /// The outcome of a request that changes no membership: any answer is a refusal.
    pub(crate) fn into_read_error(self) -> ChangeError {
        match self.kind() == ANSWERED_ERROR || self.kind() == NoAnswer::NotSent.as_str() {
            true => ChangeError::Refused(self.to_op_error()),
            false => ChangeError::Indeterminate(self.to_op_error()),
        }
    }

    /// Whether the daemon answered with an error that contains `text`.
    pub(crate) fn message_contains(&self, text: &str) -> bool {
        matches!(self, Self::Answer { message, .. } if message.contains(text))
    }

    /// Whether the node's kernel reported that the socket has no listener.
    pub fn is_no_listener(&self) -> bool {
        use std::io::ErrorKind::{ConnectionRefused, NotFound};
        match self {
            Self::Unanswered(HttpError::Connect(TransportError::Refused { source, .. })) => {
                matches!(source.kind(), ConnectionRefused | NotFound)
            }
            _ => false,
        }
    }
}

/// Returns a response's metadata, or its error.
fn parse(body: &[u8]) -> Result<Value, RestError> {
    Envelope::decode(body)?.into_metadata()
}

#[derive(Deserialize)]
struct SqlAnswer {
    #[serde(rename = "Results", default)]
    results: Option<Vec<SqlResult>>,
}

#[derive(Deserialize)]
struct SqlResult {
    // `null` if there are none.
    rows: Option<Vec<Vec<Value>>>,
}

/// The rows in the response to a single statement.
pub(crate) fn rows(metadata: Value) -> Result<Vec<Vec<Value>>, RestError> {
    let answer: SqlAnswer = serde_json::from_value(metadata)
        .map_err(|error| RestError::Malformed(error.to_string()))?;
    let mut results = answer.results.unwrap_or_default();
    match (results.pop(), results.is_empty()) {
        (Some(result), true) => Ok(result.rows.unwrap_or_default()),
        _ => Err(RestError::Malformed(
            "expected exactly one result for one statement".to_owned(),
        )),
    }
}

impl<P: Product> RestDaemon<P> {
    /// The unix socket of the REST interface, which is the same on every node.
    pub(crate) fn rest_address(&self) -> Address {
        Address::Unix(self.options.control_socket())
    }

    /// Sends a request to a node's daemon through its unix socket.
    pub async fn rest(
        &self,
        node: &Node,
        method: &Method,
        path: &str,
        body: Option<&Value>,
        timeout: Duration,
    ) -> Result<Value, RestError> {
        self.rest_if(node, None, method, path, body, timeout).await
    }

    /// Like [`Self::rest`], after a GET of `precondition` has succeeded.
    pub(crate) async fn rest_if(
        &self,
        node: &Node,
        precondition: Option<&str>,
        method: &Method,
        path: &str,
        body: Option<&Value>,
        timeout: Duration,
    ) -> Result<Value, RestError> {
        let body = body.map(Value::to_string).unwrap_or_default();
        let sent = self.rest_bytes(node, precondition, method, path, body.as_bytes(), timeout);
        parse(&sent.await?.1)
    }

    /// Like [`Self::rest_if`], with any body, and with the answer as it comes.
    pub(crate) async fn rest_bytes(
        &self,
        node: &Node,
        precondition: Option<&str>,
        method: &Method,
        path: &str,
        body: &[u8],
        timeout: Duration,
    ) -> Result<(StatusCode, Bytes), RestError> {
        let request = http::HttpRequest {
            method,
            path,
            host: P::PROCESS.program,
            body,
            answer_limit_bytes: ANSWER_LIMIT_BYTES,
            precondition,
        };
        Ok(http::send(node, &self.rest_address(), request, timeout).await?)
    }

    /// One availability client per node.
    pub(crate) fn write_probes(&self, nodes: &[Node]) -> Arc<dyn Clients> {
        let daemon = self.clone();
        Arc::new(PerNode::new(nodes, move |node, process| {
            Box::new(WriteProbe {
                daemon: daemon.clone(),
                node,
                process,
                writes: 0,
            })
        }))
    }
}

struct WriteProbe<P> {
    daemon: RestDaemon<P>,
    node: Node,
    process: u64,
    writes: u64,
}

#[async_trait]
impl<P: Product> Client for WriteProbe<P> {
    async fn invoke(&mut self, invocation: Invocation<'_>) -> Completion {
        self.writes += 1;
        // Always a new text: a daemon may skip a write that changes nothing.
        let text = format!("{} {} {}", self.node.name, self.process, self.writes);
        match P::write(&self.daemon, &self.node, &text, invocation.deadline).await {
            Ok(()) => Completion::Ok(json!(self.node.name.as_str())),
            Err(error) if error.kind() == NoAnswer::NotSent.as_str() => {
                Completion::Fail(error.to_op_error())
            }
            Err(error) => Completion::Info(error.to_op_error()),
        }
    }
}

#[async_trait]
impl<P: Product> Query for RestDaemon<P> {
    /// Uses the first node that responds; daemons forward the statement to the leader.
    async fn sql(
        &self,
        nodes: &[Node],
        statement: &str,
        deadline: Duration,
    ) -> Result<Option<Value>, CapabilityError> {
        let mut last = query_failed("no node", "there is no node to query");
        for node in nodes {
            match P::query(self, node, statement, deadline).await {
                Ok(rows) => {
                    let first = rows.into_iter().next();
                    return Ok(first.and_then(|row| row.into_iter().next()));
                }
                Err(error) => last = query_failed(node.name.as_str(), &error.describe()),
            }
        }
        Err(last)
    }

    async fn get(
        &self,
        node: &Node,
        path: &str,
        deadline: Duration,
    ) -> Result<(u16, Vec<u8>), CapabilityError> {
        let address = Address::Unix(self.options.control_socket());
        get(node, &address, P::PROCESS.program, path, deadline).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_are_understood() {
        let ok = br#"{"type":"sync","status":"Success","status_code":200,"operation":"","error_code":0,"error":"","metadata":{"Results":[{"type":"select","columns":["id"],"rows":[[1,"n1"]],"rows_affected":0}]}}"#;
        assert_eq!(rows(parse(ok).unwrap()).unwrap(), [[json!(1), json!("n1")]]);
        let none = br#"{"type":"sync","metadata":{"Results":[{"type":"select","columns":["id"],"rows":null}]}}"#;
        assert!(rows(parse(none).unwrap()).unwrap().is_empty());
        let error = br#"{"error":"Server is not clustered","error_code":400,"type":"error","metadata":null}"#;
        match parse(error) {
            Err(RestError::Answer { code, message }) => {
                assert_eq!((code, message.as_str()), (400, "Server is not clustered"));
            }
            other => panic!("{other:?}"),
        }
        for nonsense in [&b"404 page not found"[..], b"", br#"{"type":"async"}"#] {
            assert!(matches!(parse(nonsense), Err(RestError::Malformed(_))));
        }
        for nonsense in [
            json!(null),
            json!({"Results": []}),
            json!({"Results": [{}, {}]}),
        ] {
            assert!(rows(nonsense.clone()).is_err(), "{nonsense}");
        }
    }
}
