//! One request to a member's REST API, followed to the end of its operation.
//!
//! | answer | outcome |
//! | --- | --- |
//! | no connection | refused: `not-sent` |
//! | a status from 400 to 499 | refused: `request-refused`. The checker tests that nothing has changed. |
//! | another error, or an operation that fails | unknown: `request-error` |
//! | none in time, as when the operation's member dies | unknown: `timeout` or `connection-lost` |

use std::time::Duration;

use harness_capabilities::ChangeError;
use harness_core::{
    holdings::{FAILED, REFUSED},
    membership::refusal::NoAnswer,
};
use harness_lab::Node;
use hyper::{Method, StatusCode, body::Bytes};
use serde_json::Value;
use tokio::time::Instant;

use crate::{
    client::op_error,
    systems::{
        lxd_family::{Cluster, Flavor},
        rest_daemon::rest::RestError,
    },
};

/// The `status_code` of an operation that has succeeded.
const SUCCESS: u64 = 200;

/// The API of one member, until a deadline.
pub(super) struct Api<'a, F: Flavor> {
    pub cluster: &'a Cluster<F>,
    pub via: &'a Node,
    pub until: Instant,
}

/// Turns the error of a later step into one of unknown outcome, since an earlier step has had an effect.
pub(super) fn partly_done(error: ChangeError) -> ChangeError {
    ChangeError::Indeterminate(error.into_cause())
}

pub(super) fn unanswered(error: &RestError) -> ChangeError {
    match error.kind() == NoAnswer::NotSent.as_str() {
        true => ChangeError::Refused(error.to_op_error()),
        false => ChangeError::Indeterminate(error.to_op_error()),
    }
}

/// The answer as JSON, or the error in it.
pub(super) fn decode(status: StatusCode, body: &[u8]) -> Result<Value, ChangeError> {
    let answer: Value = serde_json::from_slice(body)
        .map_err(|error| unanswered(&RestError::Malformed(error.to_string())))?;
    let message = answer["error"].as_str().unwrap_or_default();
    if status.is_client_error() {
        return Err(ChangeError::Refused(op_error(REFUSED, message)));
    }
    if !status.is_success() {
        return Err(ChangeError::Indeterminate(op_error(FAILED, message)));
    }
    Ok(answer)
}

impl<F: Flavor> Api<'_, F> {
    pub fn left(&self) -> Duration {
        self.until.saturating_duration_since(Instant::now())
    }

    pub async fn exchange(
        &self,
        method: &Method,
        path: &str,
        body: &[u8],
    ) -> Result<(StatusCode, Bytes), ChangeError> {
        let sent = self
            .cluster
            .rest_bytes(self.via, None, method, path, body, self.left());
        sent.await.map_err(|error| unanswered(&error))
    }

    /// The metadata of the answer.
    pub async fn get(&self, path: &str) -> Result<Value, ChangeError> {
        let (status, body) = self.exchange(&Method::GET, path, &[]).await?;
        Ok(decode(status, &body)?["metadata"].take())
    }

    pub async fn post(&self, path: &str, body: &Value) -> Result<(), ChangeError> {
        self.change(&Method::POST, path, body.to_string().as_bytes())
            .await
    }

    pub async fn delete(&self, path: &str) -> Result<(), ChangeError> {
        self.change(&Method::DELETE, path, &[]).await
    }

    pub async fn change(
        &self,
        method: &Method,
        path: &str,
        body: &[u8],
    ) -> Result<(), ChangeError> {
        let (status, body) = self.exchange(method, path, body).await?;
        let answer = decode(status, &body)?;
        let Some(id) = answer["metadata"]["id"]
            .as_str()
            .filter(|_| answer["type"] == "async")
        else {
            return Ok(());
        };
        let operation = self.get(&format!("/1.0/operations/{id}/wait")).await;
        let operation = operation.map_err(|error| match error {
            // The operation is unknown by now, as after the restart of its member.
            ChangeError::Refused(error) if error.kind == REFUSED => {
                ChangeError::Indeterminate(op_error(FAILED, error.message))
            }
            error => partly_done(error),
        })?;
        if operation["status_code"] == SUCCESS {
            return Ok(());
        }
        let message = operation["err"].as_str().unwrap_or_default();
        Err(ChangeError::Indeterminate(op_error(FAILED, message)))
    }
}
