//! `dqlite-demo`'s user-facing HTTP interface, accessed from the node itself.
//!
//! Every answer has status 200. The body is `done` after a `PUT`, the value after a `GET`, or begins with
//! `Error:`. An answer of `Error:` to a `PUT` proves nothing about whether the write took effect.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use harness_core::event::OpError;
use harness_lab::{Address, Node};
use hyper::Method;
use serde_json::json;
use thiserror::Error;

use super::paths;
use crate::{
    client::{Client, Clients, Completion, Invocation, PerNode},
    systems::http,
};

const BODY_LIMIT_BYTES: usize = 64 * 1024;

#[derive(Debug, Error)]
pub enum DemoHttpError {
    #[error(transparent)]
    Unanswered(#[from] http::HttpError),
    #[error("the HTTP interface answered {0:?}")]
    Answer(String),
}

/// Stores a value under a key, through the interface of `node`, from that node.
pub async fn put(
    node: &Node,
    key: &str,
    value: &str,
    timeout: Duration,
) -> Result<(), DemoHttpError> {
    let request = http::HttpRequest {
        method: &Method::PUT,
        path: &format!("/{key}"),
        host: &paths::api_address(node),
        body: value.as_bytes(),
        answer_limit_bytes: BODY_LIMIT_BYTES,
        precondition: None,
    };
    let address = Address::Tcp((node.address, paths::API_PORT).into());
    let (_, body) = http::send(node, &address, request, timeout).await?;
    match String::from_utf8_lossy(&body).trim_end() {
        "done" => Ok(()),
        response => Err(DemoHttpError::Answer(response.to_owned())),
    }
}

/// One `availability` client per node, which writes through that node's interface.
pub(super) fn probes(nodes: &[Node]) -> Arc<dyn Clients> {
    Arc::new(PerNode::new(nodes, |node, process| {
        Box::new(AvailabilityClient { node, process })
    }))
}

struct AvailabilityClient {
    node: Node,
    process: u64,
}

#[async_trait]
impl Client for AvailabilityClient {
    async fn invoke(&mut self, invocation: Invocation<'_>) -> Completion {
        let key = format!("harness-availability-{}", self.process);
        match put(&self.node, &key, "1", invocation.deadline).await {
            Ok(()) => Completion::Ok(json!(self.node.name.as_str())),
            Err(error) => {
                let kind = match &error {
                    DemoHttpError::Unanswered(http::HttpError::Connect(_)) => "refused",
                    DemoHttpError::Unanswered(http::HttpError::Cut(_)) => "connection-lost",
                    DemoHttpError::Unanswered(http::HttpError::TimedOut(_)) => "timeout",
                    DemoHttpError::Answer(_) => "http-error",
                };
                let message = match std::error::Error::source(&error) {
                    Some(source) => format!("{error}: {source}"),
                    None => error.to_string(),
                };
                let error = OpError::new(kind, message);
                // Only a request that was never sent certainly had no effect.
                if kind == "refused" {
                    Completion::Fail(error)
                } else {
                    Completion::Info(error)
                }
            }
        }
    }
}
