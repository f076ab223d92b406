//! The requests of checks to a daemon. An answer is the `metadata` of the daemon's response, or else its error.

use std::{net::SocketAddr, time::Duration};

use harness_lab::Node;
use hyper::{StatusCode, body::Bytes};
use serde_json::json;

use super::{
    Product, RestDaemon,
    envelope::{Envelope, OperationEnd},
    https::{HttpsRequest, Identity},
    rest::RestError,
};
use crate::{
    check::{
        answer::Answer,
        interface::{Asked, HttpCall, answer_of, unanswered},
    },
    scenario::Caller,
};

/// The certificate that a daemon's usual listener presents.
const CLUSTER_CERTIFICATE: &str = "cluster.crt";

impl<P: Product> RestDaemon<P> {
    /// `None` for a request to another port without a caller, which is plain HTTP.
    pub(in crate::systems) async fn ask_http(&self, call: &HttpCall<'_>) -> Option<Asked> {
        let (question, body) = (call.question, call.body());
        let sent = match question.caller {
            None if question.port.is_some() => return None,
            None => {
                let (method, path) = (&question.method, &question.path);
                self.rest_bytes(call.to, None, method, path, body.as_bytes(), call.limit)
                    .await
            }
            Some(caller) => {
                let port = question.port.unwrap_or(self.options.port());
                let request = HttpsRequest {
                    from: call.other,
                    identity: match caller {
                        Caller::Member => Identity::OfNode,
                        Caller::Stranger => Identity::Other(call.stranger),
                    },
                    to: call.to,
                    address: SocketAddr::new(call.to.member_address(), port),
                    presents: question.presents.as_deref().unwrap_or(CLUSTER_CERTIFICATE),
                    method: &question.method,
                    path: &question.path,
                    body: body.as_bytes(),
                };
                self.https(request, call.limit).await
            }
        };
        Some(self.final_answer(call, sent).await.or_else(answer_of_error))
    }

    /// If the response only names an operation that runs in the background, this waits for its end.
    async fn final_answer(
        &self,
        call: &HttpCall<'_>,
        sent: Result<(StatusCode, Bytes), RestError>,
    ) -> Result<Answer, RestError> {
        let (status, body) = sent?;
        match Envelope::decode(&body) {
            // Some routes answer with a file or a text.
            Err(_) => Ok(answer_of(status, &body)),
            Ok(Envelope::Async { operation }) => {
                let waited = self.wait_for_operation(call.to, &operation, call.limit);
                waited.await.map(answer_of_operation)
            }
            // The check itself has asked for an operation, and that has failed.
            Ok(Envelope::Sync { metadata })
                if metadata["class"].is_string() && metadata["status"] == "Failure" =>
            {
                Ok(answer_of_operation(OperationEnd::of(metadata)))
            }
            Ok(envelope) => envelope.into_metadata().map(Answer::Success),
        }
    }

    pub(in crate::systems) async fn ask_sql(
        &self,
        node: &Node,
        statement: &str,
        limit: Duration,
    ) -> Asked {
        match P::query(self, node, statement, limit).await {
            Ok(rows) => Ok(Answer::Success(json!(rows))),
            Err(error) => answer_of_error(error),
        }
    }
}

/// What the end of an operation says about the request that began it.
fn answer_of_operation(end: OperationEnd) -> Answer {
    match end {
        OperationEnd::Succeeded(record) => Answer::Success(record),
        OperationEnd::Failed { code, message } => Answer::Refusal {
            code: Some(code),
            content: message.into(),
        },
        OperationEnd::Cancelled => Answer::Refusal {
            code: None,
            content: "the operation was cancelled".into(),
        },
        OperationEnd::Unfinished(status) => Answer::Missing(format!(
            "the operation has not ended; its status is {status}"
        )),
    }
}

fn answer_of_error(error: RestError) -> Asked {
    match error {
        RestError::Answer { code, message } => Ok(Answer::Refusal {
            code: Some(code),
            content: message.into(),
        }),
        RestError::Unanswered(error) => unanswered(&error),
        other => Ok(Answer::Missing(other.describe())),
    }
}

#[cfg(test)]
mod tests {
    use harness_core::history::Outcome;

    use super::*;

    #[test]
    fn a_request_succeeds_only_if_its_operation_does() {
        for (status, outcome) in [
            ("Success", Outcome::Ok),
            ("Failure", Outcome::Fail),
            ("Cancelled", Outcome::Fail),
            ("Running", Outcome::Info),
        ] {
            let answer = answer_of_operation(OperationEnd::of(json!({"status": status})));
            assert_eq!(answer.outcome(), outcome, "{status}");
        }
    }
}
