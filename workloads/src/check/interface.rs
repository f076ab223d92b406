//! How a system lets a check ask its members, where that takes more than plain HTTP.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use harness_lab::{Address, Node, TransportError, remedy::chain};
use hyper::{StatusCode, body::Bytes};
use serde_json::Value;

use super::{answer::Answer, question::HttpQuestion};
use crate::{
    sql::LeaderConnector,
    systems::{
        certificate::KeyPair,
        http::{self, HttpError, HttpRequest},
    },
};

const ANSWER_LIMIT_BYTES: usize = 16 << 20;

/// `Err` means that the harness could not ask, which says nothing about the product.
pub type Asked = Result<Answer, String>;

/// A request of HTTP, with its values inserted.
pub struct HttpCall<'a> {
    pub question: &'a HttpQuestion,
    pub to: &'a Node,
    /// Another member, whose node a request with a caller comes from.
    pub other: &'a Node,
    pub stranger: &'a KeyPair,
    pub limit: Duration,
}

/// Where a check's SQL goes.
pub enum SqlRoute {
    /// To a new database of the check's own, in dqlite's protocol.
    OwnDatabase(Arc<dyn LeaderConnector>),
    /// To the product's database, by [`Interface::query`].
    Product,
}

#[async_trait]
pub trait Interface: Send + Sync {
    /// The system's own words for `needs`, each with whether it holds.
    fn features(&self) -> Vec<(&'static str, bool)> {
        Vec::new()
    }

    /// Further values that a step on this node may name, and those that replace the usual `name` and `address`.
    fn values(&self, node: &Node) -> Vec<(&'static str, String)>;

    /// `None` if the request is to be sent as plain HTTP.
    async fn http(&self, _call: &HttpCall<'_>) -> Option<Asked> {
        None
    }

    fn sql_route(&self) -> SqlRoute;

    /// The rows of one statement.
    async fn query(&self, _node: &Node, _statement: &str, _limit: Duration) -> Asked {
        Err("the system has no database of its own".to_owned())
    }
}

impl HttpCall<'_> {
    pub(crate) fn body(&self) -> String {
        let body = self.question.body.as_ref();
        body.map(Value::to_string).unwrap_or_default()
    }

    /// Sends the request to this address of its node, without TLS.
    pub(super) async fn send_plainly(&self, address: &Address) -> Asked {
        let body = self.body();
        let request = HttpRequest {
            method: &self.question.method,
            path: &self.question.path,
            host: &self.to.address.to_string(),
            body: body.as_bytes(),
            answer_limit_bytes: ANSWER_LIMIT_BYTES,
            precondition: None,
        };
        match http::send(self.to, address, request, self.limit).await {
            Ok((status, body)) => Ok(answer_of(status, &body)),
            Err(error) => unanswered(&error),
        }
    }
}

/// A body that is no JSON is a text.
pub(crate) fn answer_of(status: StatusCode, body: &Bytes) -> Answer {
    let content = serde_json::from_slice(body);
    let content = content.unwrap_or_else(|_| String::from_utf8_lossy(body).into());
    if status.is_success() {
        return Answer::Success(content);
    }
    let code = Some(status.as_u16());
    Answer::Refusal { code, content }
}

/// A closed port or a timeout is the product's doing. A node that the harness cannot reach is not.
pub(crate) fn unanswered(error: &HttpError) -> Asked {
    match error {
        HttpError::Connect(TransportError::Refused { .. }) => {
            Ok(Answer::Missing("the port is closed".to_owned()))
        }
        HttpError::Connect(_) => Err(chain(error)),
        _ => Ok(Answer::Missing(error.to_string())),
    }
}
