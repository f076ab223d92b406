//! Decodes the JSON in which a daemon wraps each response, and follows an operation to its end.
//!
//! ```json
//! {"type": "sync", "metadata": …}
//! {"type": "error", "error_code": 404, "error": "…"}
//! {"type": "async", "operation": "/1.0/operations/ID", "metadata": …}
//! ```

use std::time::Duration;

use harness_lab::Node;
use hyper::Method;
use serde::Deserialize;
use serde_json::Value;

use super::{Product, RestDaemon, rest::RestError};

#[derive(Debug, Deserialize)]
#[serde(tag = "type", rename_all = "lowercase")]
pub(in crate::systems) enum Envelope {
    Sync {
        #[serde(default)]
        metadata: Value,
    },
    Error {
        /// A status of HTTP.
        #[serde(default)]
        error_code: u16,
        #[serde(default)]
        error: String,
    },
    /// The request goes on in the background.
    Async {
        /// The path of its operation.
        operation: String,
    },
}

/// How an operation has ended.
#[derive(Debug, PartialEq)]
pub(in crate::systems) enum OperationEnd {
    /// With the operation's record.
    Succeeded(Value),
    /// It may have done a part of its work.
    Failed {
        code: u16,
        message: String,
    },
    Cancelled,
    /// With its status, such as `"Running"`.
    Unfinished(Value),
}

impl Envelope {
    pub fn decode(body: &[u8]) -> Result<Self, RestError> {
        serde_json::from_slice(body).map_err(|error| RestError::Malformed(error.to_string()))
    }

    /// The content of a response that is final.
    pub fn into_metadata(self) -> Result<Value, RestError> {
        match self {
            Self::Sync { metadata } => Ok(metadata),
            Self::Error { error_code, error } => Err(RestError::Answer {
                code: error_code,
                message: error,
            }),
            Self::Async { .. } => Err(RestError::Malformed("an answer of type `async`".to_owned())),
        }
    }
}

impl OperationEnd {
    /// Reads the record of an operation.
    pub fn of(record: Value) -> Self {
        match record["status"].as_str() {
            Some("Success") => Self::Succeeded(record),
            Some("Cancelled") => Self::Cancelled,
            Some("Failure") => Self::Failed {
                code: u16::deserialize(&record["status_code"]).unwrap_or_default(),
                message: record["err"].as_str().unwrap_or_default().to_owned(),
            },
            _ => Self::Unfinished(record["status"].clone()),
        }
    }

    /// Reads the response to the wait for an operation. That has the status 200 however the operation ends, so only its
    /// body counts. Older releases answer with the failed operation, and newer ones with its error alone.
    fn of_wait(body: &[u8]) -> Result<Self, RestError> {
        match Envelope::decode(body)?.into_metadata() {
            Ok(record) => Ok(Self::of(record)),
            Err(RestError::Answer { code, message }) => Ok(Self::Failed { code, message }),
            Err(error) => Err(error),
        }
    }
}

impl<P: Product> RestDaemon<P> {
    /// `operation` is the path in an [`Envelope::Async`].
    pub(in crate::systems) async fn wait_for_operation(
        &self,
        node: &Node,
        operation: &str,
        limit: Duration,
    ) -> Result<OperationEnd, RestError> {
        let path = format!("{}/wait", operation.split('?').next().unwrap_or_default());
        let sent = self.rest_bytes(node, None, &Method::GET, &path, &[], limit);
        let (_, body) = sent.await?;
        OperationEnd::of_wait(&body)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_end_of_an_operation_is_read_in_each_form_of_the_answer() {
        let failed = |code, message: &str| OperationEnd::Failed {
            code,
            message: message.to_owned(),
        };
        let with_record = |record: Value| json!({"type": "sync", "metadata": record});
        for (body, expected) in [
            (
                with_record(json!({"status": "Success"})),
                OperationEnd::Succeeded(json!({"status": "Success"})),
            ),
            (
                with_record(json!({"status": "Failure", "status_code": 400, "err": "No space"})),
                failed(400, "No space"),
            ),
            (
                json!({"type": "error", "error_code": 409, "error": "It exists", "metadata": null}),
                failed(409, "It exists"),
            ),
            (
                with_record(json!({"status": "Cancelled", "status_code": 401, "err": ""})),
                OperationEnd::Cancelled,
            ),
            (
                with_record(json!({"status": "Running"})),
                OperationEnd::Unfinished(json!("Running")),
            ),
        ] {
            let end = OperationEnd::of_wait(body.to_string().as_bytes());
            assert_eq!(end.unwrap(), expected, "{body}");
        }
    }
}
