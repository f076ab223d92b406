//! Client for the REST API of LXD and Incus.
//!
//! Contract:
//! - every call has a timeout, and responses are bounded;
//! - an asynchronous call waits for its operation and returns its result;
//! - an error names the call, the server's message and, if known, the remedy.
//!
//! Source: LXD's documentation, "Main API specification"; Incus differs only in some header names.

use std::{io, time::Duration};

use http_body_util::{BodyExt as _, Full, Limited, combinators::BoxBody};
use hyper::{Method, Request, StatusCode, body::Bytes, client::conn::http1, header};
use hyper_util::rt::TokioIo;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};

use super::{Remote, ServerError, stream};

/// Timeout of a request, excluding the operation that it starts.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Long enough to unpack an image on a slow disk.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// Time that sending an image may take, over a slow network.
pub(super) const UPLOAD_TIMEOUT: Duration = Duration::from_secs(60 * 60);
/// Longest answer that is read, in bytes.
const ANSWER_LIMIT_BYTES: usize = 16 * 1024 * 1024;

pub(super) type Body = BoxBody<Bytes, io::Error>;

/// The wrapper of every response.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Envelope {
    error: String,
    error_code: u16,
    operation: String,
    metadata: Value,
}

#[derive(Debug, Deserialize)]
struct ApiOperation {
    status_code: u16,
    #[serde(default)]
    err: String,
    #[serde(default)]
    metadata: Value,
}

/// The API's status code for a successful operation.
const OPERATION_SUCCESS: u16 = 200;
/// Statuses of an operation that has not ended.
const OPERATION_UNENDED: std::ops::Range<u16> = 100..200;

/// A server, and a project of it. Each call is a connection of its own, so that none waits for another.
#[derive(Clone, Debug)]
pub(super) struct ApiClient {
    remote: Remote,
    project: String,
}

struct ApiCall<'a> {
    method: Method,
    path: &'a str,
    headers: &'a [(&'static str, String)],
    /// The `Content-Type`, which decides how the server interprets the body.
    content: &'static str,
    timeout: Duration,
}

impl<'a> ApiCall<'a> {
    fn new(method: Method, path: &'a str) -> Self {
        Self {
            method,
            path,
            headers: &[],
            content: JSON,
            timeout: CALL_TIMEOUT,
        }
    }
}

const JSON: &str = "application/json";
/// Without this type, Go parses an uploaded file as a form.
const BYTES: &str = "application/octet-stream";

impl ApiClient {
    pub(super) fn new(remote: Remote, project: &str) -> Self {
        Self {
            remote,
            project: project.to_owned(),
        }
    }

    pub(super) fn server(&self) -> String {
        self.remote.to_string()
    }

    /// GET that returns `None` for 404.
    pub(super) async fn find<T: DeserializeOwned>(
        &self,
        path: &str,
    ) -> Result<Option<T>, ServerError> {
        match self.get(path).await {
            Err(ServerError::Refused { status: 404, .. }) => Ok(None),
            found => found.map(Some),
        }
    }

    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, ServerError> {
        let metadata = self.call(Method::GET, path, None).await?;
        serde_json::from_value(metadata).map_err(|error| ServerError::BadResponse {
            call: format!("GET {path}"),
            detail: error.to_string(),
        })
    }

    pub(super) async fn post(&self, path: &str, value: &Value) -> Result<Value, ServerError> {
        self.call(Method::POST, path, Some(value)).await
    }

    pub(super) async fn put(&self, path: &str, value: &Value) -> Result<Value, ServerError> {
        self.call(Method::PUT, path, Some(value)).await
    }

    pub(super) async fn patch(&self, path: &str, value: &Value) -> Result<Value, ServerError> {
        self.call(Method::PATCH, path, Some(value)).await
    }

    /// Returns whether the resource existed; 404 is not an error.
    pub(super) async fn delete(&self, path: &str) -> Result<bool, ServerError> {
        match self.call(Method::DELETE, path, None).await {
            Ok(_) => Ok(true),
            Err(ServerError::Refused { status: 404, .. }) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Writes a file into an instance, whether it runs or not, or makes a folder there if there is no text.
    /// Root owns it.
    pub(super) async fn push(
        &self,
        instance: &str,
        path: &str,
        mode: u32,
        text: Option<&str>,
    ) -> Result<(), ServerError> {
        let kind = if text.is_some() { "file" } else { "directory" };
        let mut headers = Vec::new();
        // LXD reads the first of each pair, Incus the second.
        for (lxd, incus, value) in [
            ("x-lxd-uid", "x-incus-uid", "0".to_owned()),
            ("x-lxd-gid", "x-incus-gid", "0".to_owned()),
            ("x-lxd-mode", "x-incus-mode", format!("{mode:04o}")),
            ("x-lxd-type", "x-incus-type", kind.to_owned()),
        ] {
            headers.push((lxd, value.clone()));
            headers.push((incus, value));
        }
        let path = format!("/1.0/instances/{instance}/files?path={path}");
        let call = ApiCall {
            headers: &headers,
            content: BYTES,
            ..ApiCall::new(Method::POST, &path)
        };
        self.send(call, full(text.unwrap_or_default().as_bytes()))
            .await?;
        Ok(())
    }

    /// Sends something long, such as an image.
    pub(super) async fn upload(&self, path: &str, body: Body) -> Result<Value, ServerError> {
        let call = ApiCall {
            content: BYTES,
            timeout: UPLOAD_TIMEOUT,
            ..ApiCall::new(Method::POST, path)
        };
        self.send(call, body).await
    }

    async fn call(
        &self,
        method: Method,
        path: &str,
        value: Option<&Value>,
    ) -> Result<Value, ServerError> {
        let text = value.map(Value::to_string).unwrap_or_default();
        let call = ApiCall::new(method, path);
        self.send(call, full(text.as_bytes())).await
    }

    /// Sends a request and waits for any operation that it starts.
    async fn send(&self, call: ApiCall<'_>, body: Body) -> Result<Value, ServerError> {
        let name = format!("{} {}", call.method, call.path);
        let envelope = self.bounded(&name, call, body).await?;
        if envelope.operation.is_empty() {
            return Ok(envelope.metadata);
        }
        // The operation's own path may carry the project already.
        let operation = envelope.operation.split('?').next().unwrap_or_default();
        let path = format!("{operation}/wait?timeout={}", OPERATION_TIMEOUT.as_secs());
        let waiting = ApiCall {
            timeout: OPERATION_TIMEOUT + CALL_TIMEOUT,
            ..ApiCall::new(Method::GET, &path)
        };
        let ended = self.bounded(&name, waiting, full(&[])).await?;
        let ended: ApiOperation =
            serde_json::from_value(ended.metadata).map_err(|error| ServerError::BadResponse {
                call: name.clone(),
                detail: error.to_string(),
            })?;
        match ended.status_code {
            OPERATION_SUCCESS => Ok(ended.metadata),
            code if OPERATION_UNENDED.contains(&code) => Err(ServerError::TimedOut {
                call: name,
                timeout: OPERATION_TIMEOUT,
            }),
            _ => Err(ServerError::Operation {
                call: name,
                detail: ended.err,
            }),
        }
    }

    async fn bounded(
        &self,
        name: &str,
        call: ApiCall<'_>,
        body: Body,
    ) -> Result<Envelope, ServerError> {
        let timeout = call.timeout;
        match tokio::time::timeout(timeout, self.request(name, call, body)).await {
            Ok(answer) => answer.and_then(|(status, bytes)| envelope(name, status, &bytes)),
            Err(_) => Err(ServerError::TimedOut {
                call: name.to_owned(),
                timeout,
            }),
        }
    }

    /// The liblxc log of the instance's last start, if available.
    pub(super) async fn start_log(&self, instance: &str) -> Option<String> {
        let path = format!("/1.0/instances/{instance}/logs/lxc.log");
        let call = ApiCall::new(Method::GET, &path);
        let asked = tokio::time::timeout(CALL_TIMEOUT, self.request(&path, call, full(&[])));
        let (status, bytes) = asked.await.ok()?.ok()?;
        let text = || String::from_utf8_lossy(&bytes).into_owned();
        status.is_success().then(text)
    }

    async fn request(
        &self,
        name: &str,
        call: ApiCall<'_>,
        body: Body,
    ) -> Result<(StatusCode, Bytes), ServerError> {
        let broken = |error: &dyn std::error::Error| ServerError::BadResponse {
            call: name.to_owned(),
            detail: crate::remedy::chain(error),
        };
        let stream = stream::connect(&self.remote).await?;
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream))
            .await
            .map_err(|error| broken(&error))?;
        let driver = tokio::spawn(connection);
        let mut request = Request::builder()
            .method(call.method)
            .uri(self.with_project(call.path))
            .header(header::HOST, "server")
            .header(header::CONTENT_TYPE, call.content);
        for (key, value) in call.headers {
            request = request.header(*key, value);
        }
        let request = request.body(body).map_err(|error| broken(&error))?;
        let answer = sender.send_request(request).await;
        let response = answer.map_err(|error| broken(&error))?;
        let status = response.status();
        let body = Limited::new(response.into_body(), ANSWER_LIMIT_BYTES);
        let bytes = body.collect().await.map_err(|error| broken(&*error))?;
        driver.abort();
        Ok((status, bytes.to_bytes()))
    }

    fn with_project(&self, path: &str) -> String {
        let mark = if path.contains('?') { '&' } else { '?' };
        format!("{path}{mark}project={}", self.project)
    }
}

fn full(bytes: &[u8]) -> Body {
    Full::new(Bytes::copy_from_slice(bytes))
        .map_err(|never| match never {})
        .boxed()
}

/// Parses a response; an HTTP error status becomes `Refused`.
fn envelope(name: &str, status: StatusCode, bytes: &[u8]) -> Result<Envelope, ServerError> {
    let parsed: Result<Envelope, _> = serde_json::from_slice(bytes);
    if status.is_success() {
        let envelope = parsed.map_err(|error| ServerError::BadResponse {
            call: name.to_owned(),
            detail: error.to_string(),
        })?;
        // The wait for an operation sends its status before it waits, and the operation's error afterwards.
        if envelope.error_code != 0 {
            return Err(ServerError::Operation {
                call: name.to_owned(),
                detail: envelope.error,
            });
        }
        return Ok(envelope);
    }
    Err(ServerError::Refused {
        call: name.to_owned(),
        status: status.as_u16(),
        detail: parsed.map_or_else(
            |_| String::from_utf8_lossy(&bytes[..bytes.len().min(200)]).into_owned(),
            |envelope| envelope.error,
        ),
    })
}

/// The body of a change of an instance's state.
pub(super) fn state_change(action: &str) -> Value {
    json!({ "action": action, "timeout": 30, "force": true })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_that_follows_the_status_200_is_that_of_the_operation() {
        let body = br#"{"type":"error","error_code":500,"error":"No space","metadata":null}"#;
        let error = envelope("GET wait", StatusCode::OK, body).unwrap_err();
        assert!(matches!(error, ServerError::Operation { detail, .. } if detail == "No space"));
    }
}
