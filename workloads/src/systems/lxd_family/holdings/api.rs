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
        rest_daemon::{
            envelope::{Envelope, OperationEnd},
            rest::RestError,
        },
    },
};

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

/// The envelope of a response, unless it has an error.
pub(super) fn decode(status: StatusCode, body: &[u8]) -> Result<Envelope, ChangeError> {
    let message = match Envelope::decode(body).map_err(|error| unanswered(&error))? {
        Envelope::Error { error, .. } if !error.is_empty() => error,
        envelope @ (Envelope::Sync { .. } | Envelope::Async { .. }) if status.is_success() => {
            return Ok(envelope);
        }
        _ => format!("the daemon answered {status} with an error that has no text"),
    };
    if status.is_client_error() {
        Err(ChangeError::Refused(op_error(REFUSED, message)))
    } else {
        Err(ChangeError::Indeterminate(op_error(FAILED, message)))
    }
}

/// An operation has begun its work, so it is never refused, even if its member has forgotten it since a restart.
fn outcome_of_operation(end: OperationEnd) -> Result<(), ChangeError> {
    let message = match end {
        OperationEnd::Succeeded(_) => return Ok(()),
        OperationEnd::Failed { message, .. } if !message.is_empty() => message,
        OperationEnd::Failed { .. } => r#"the operation has the status "Failure""#.to_owned(),
        OperationEnd::Cancelled => r#"the operation has the status "Cancelled""#.to_owned(),
        OperationEnd::Unfinished(status) => format!("the operation has the status {status}"),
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
        let metadata = decode(status, &body)?.into_metadata();
        metadata.map_err(|error| unanswered(&error))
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
        let Envelope::Async { operation } = decode(status, &body)? else {
            return Ok(());
        };
        let waited = self
            .cluster
            .wait_for_operation(self.via, &operation, self.left());
        outcome_of_operation(
            waited
                .await
                .map_err(|error| partly_done(unanswered(&error)))?,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_error_of_the_client_is_a_refusal() {
        let body = br#"{"type":"error","error_code":404,"error":"Not found"}"#;
        let error = |status| decode(status, body).unwrap_err();
        let refused = ChangeError::Refused(op_error(REFUSED, "Not found"));
        assert_eq!(error(StatusCode::NOT_FOUND), refused);
        let unknown = ChangeError::Indeterminate(op_error(FAILED, "Not found"));
        assert_eq!(error(StatusCode::INTERNAL_SERVER_ERROR), unknown);

        let forgotten = OperationEnd::Failed {
            code: 404,
            message: "Not found".to_owned(),
        };
        assert_eq!(outcome_of_operation(forgotten), Err(unknown));
    }
}
