//! The requests of checks to a daemon. An answer is the `metadata` of the daemon's response, or else its error.

use std::{net::SocketAddr, time::Duration};

use harness_lab::Node;
use hyper::{Method, StatusCode, body::Bytes};
use serde_json::{Value, json};

use super::{
    Product, RestDaemon,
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
        let response: Value = serde_json::from_slice(&body).unwrap_or_default();
        let operation = response["operation"].as_str();
        let Some(operation) = operation.filter(|_| response["type"] == "async") else {
            return Ok(unwrapped(answer_of(status, &body)));
        };
        let path = format!("{}/wait", operation.split('?').next().unwrap_or_default());
        let (status, body) = self
            .rest_bytes(call.to, None, &Method::GET, &path, &[], call.limit)
            .await?;
        Ok(end_of_operation(answer_of(status, &body)))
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

/// Takes the daemon's envelope off. The end of an operation has its error inside.
fn unwrapped(answer: Answer) -> Answer {
    let mut response = answer.content();
    let refusal = |code: &Value, message: &Value| Answer::Refusal {
        code: code.as_u64().and_then(|code| code.try_into().ok()),
        content: message.clone(),
    };
    let metadata = &response["metadata"];
    match response["type"].as_str() {
        Some("error") => refusal(&response["error_code"], &response["error"]),
        Some("sync") if metadata["class"].is_string() && metadata["status"] == "Failure" => {
            refusal(&metadata["status_code"], &metadata["err"])
        }
        Some("sync") => Answer::Success(response["metadata"].take()),
        _ => answer,
    }
}

/// What the wait for an operation says about the request that began it. The wait itself succeeds however that ends.
fn end_of_operation(of_wait: Answer) -> Answer {
    let answer = unwrapped(of_wait);
    let Answer::Success(operation) = &answer else {
        return answer;
    };
    match operation["status"].as_str() {
        Some("Success") => answer,
        Some("Cancelled") => Answer::Refusal {
            code: None,
            content: "the operation was cancelled".into(),
        },
        _ => Answer::Missing(format!(
            "the operation has not ended; its status is {}",
            operation["status"]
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
            let of_wait = json!({"type": "sync", "metadata": {"class": "token", "status": status}});
            let answer = end_of_operation(Answer::Success(of_wait));
            assert_eq!(answer.outcome(), outcome, "{status}");
        }
    }
}
