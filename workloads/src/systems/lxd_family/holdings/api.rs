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

/// The answer as JSON, or the error in it. The wait for an operation sends the status 200 before it waits, so only the
/// body shows whether it has failed.
pub(super) fn decode(status: StatusCode, body: &[u8]) -> Result<Value, ChangeError> {
    let answer: Value = serde_json::from_slice(body)
        .map_err(|error| unanswered(&RestError::Malformed(error.to_string())))?;
    if status.is_success() && answer["type"] != "error" {
        return Ok(answer);
    }
    let message = match answer["error"].as_str() {
        Some(text) if !text.is_empty() => text.to_owned(),
        _ => format!("the daemon answered {status} with an error that has no text"),
    };
    Err(match status.is_client_error() {
        true => ChangeError::Refused(op_error(REFUSED, message)),
        false => ChangeError::Indeterminate(op_error(FAILED, message)),
    })
}

/// The outcome of an operation, from the answer to the wait for it. Older releases answer with the failed operation,
/// and newer ones with its error alone.
fn outcome_of_operation(waited: Result<Value, ChangeError>) -> Result<(), ChangeError> {
    let operation = waited.map_err(|error| match error {
        // The operation is unknown by now, as after the restart of its member.
        ChangeError::Refused(error) if error.kind == REFUSED => {
            ChangeError::Indeterminate(op_error(FAILED, error.message))
        }
        error => partly_done(error),
    })?;
    if operation["status_code"] == SUCCESS {
        return Ok(());
    }
    let message = match operation["err"].as_str() {
        Some(text) if !text.is_empty() => text.to_owned(),
        _ => format!("the operation has the status {}", operation["status"]),
    };
    Err(ChangeError::Indeterminate(op_error(FAILED, message)))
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
        outcome_of_operation(self.get(&format!("/1.0/operations/{id}/wait")).await)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn waited(status: u16, body: &str) -> Result<(), ChangeError> {
        let answer = decode(StatusCode::from_u16(status).unwrap(), body.as_bytes());
        outcome_of_operation(answer.map(|mut answer| answer["metadata"].take()))
    }

    #[test]
    fn a_failed_operation_has_its_error_in_each_form_of_the_answer() {
        let success = r#"{"type":"sync","metadata":{"status":"Success","status_code":200}}"#;
        assert_eq!(waited(200, success), Ok(()));
        for (status, body, expected) in [
            (
                200,
                r#"{"type":"error","error_code":500,"error":"Failed to run: forkstart","metadata":null}"#,
                "Failed to run: forkstart",
            ),
            (
                200,
                r#"{"type":"error","error_code":409,"error":"It exists already","metadata":null}"#,
                "It exists already",
            ),
            (
                200,
                r#"{"type":"sync","metadata":{"status":"Failure","status_code":400,"err":"No space"}}"#,
                "No space",
            ),
            (
                200,
                r#"{"type":"sync","metadata":{"status":"Cancelled","status_code":401,"err":""}}"#,
                "the operation has the status \"Cancelled\"",
            ),
            (
                404,
                r#"{"type":"error","error_code":404,"error":"Operation not found"}"#,
                "Operation not found",
            ),
        ] {
            let error = ChangeError::Indeterminate(op_error(FAILED, expected));
            assert_eq!(waited(status, body), Err(error));
        }
    }
}
