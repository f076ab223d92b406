//! Sends one HTTP/1.1 request from a node, on a new connection.
//!
//! [`HttpError::Connect`] means that no byte was sent. After any other error the outcome is indeterminate.

use std::{collections::BTreeMap, time::Duration};

use harness_lab::{Address, Node, TransportError};
use http_body_util::{BodyExt, Full, Limited};
use hyper::{Method, Request, Response, StatusCode, body::Bytes, client::conn::http1};
use hyper_util::rt::TokioIo;
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncWrite};

/// Why there is no answer to a request.
#[derive(Debug, Error)]
pub enum HttpError {
    /// The interface could not be connected to: it never saw the request.
    #[error("no connection to the HTTP interface")]
    Connect(#[source] TransportError),
    /// Something went wrong after the request may have been sent.
    #[error("the HTTP request was cut off: {0}")]
    Cut(String),
    #[error("no answer from the HTTP interface within {} ms", .0.as_millis())]
    TimedOut(Duration),
}

#[derive(Clone, Copy, Debug)]
pub struct HttpRequest<'a> {
    pub method: &'a Method,
    /// Path and query, with its leading slash.
    pub path: &'a str,
    /// The `Host` header.
    pub host: &'a str,
    pub body: &'a [u8],
    pub answer_limit_bytes: usize,
    /// A path to GET first, on the same connection and so from the same process. Unless that succeeds, its
    /// response is returned and the request is not sent.
    pub precondition: Option<&'a str>,
}

/// Sends one request from the node, and returns the response's status and body.
/// Errors: see [`HttpError`]. An HTTP error status is not an error here.
pub async fn send(
    node: &Node,
    address: &Address,
    spec: HttpRequest<'_>,
    timeout: Duration,
) -> Result<(StatusCode, Bytes), HttpError> {
    let response = send_with_headers(node, address, spec, &Headers::new(), timeout).await?;
    Ok((response.status(), response.into_body()))
}

/// Further headers of a request, by their names.
pub(crate) type Headers = BTreeMap<String, String>;

pub(crate) async fn send_with_headers(
    node: &Node,
    address: &Address,
    spec: HttpRequest<'_>,
    headers: &Headers,
    timeout: Duration,
) -> Result<Response<Bytes>, HttpError> {
    let sent = async {
        let stream = node.transport.connect(address, timeout).await;
        exchange(stream.map_err(HttpError::Connect)?, spec, headers).await
    };
    match tokio::time::timeout(timeout, sent).await {
        Err(_) => Err(HttpError::TimedOut(timeout)),
        Ok(ended) => ended,
    }
}

/// Ends the task that drives a connection when it goes out of scope, also if the call is dropped.
struct Driver(tokio::task::JoinHandle<Result<(), hyper::Error>>);

impl Drop for Driver {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Sends the request on a new stream, without a limit of time.
pub(super) async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    spec: HttpRequest<'_>,
    headers: &Headers,
) -> Result<Response<Bytes>, HttpError> {
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(cut)?;
    let _driver = Driver(tokio::spawn(connection));
    if let Some(path) = spec.precondition {
        let first = HttpRequest {
            method: &Method::GET,
            path,
            body: &[],
            ..spec
        };
        let response = request(&mut sender, first, headers, "keep-alive").await?;
        if !response.status().is_success() {
            return Ok(response);
        }
    }
    request(&mut sender, spec, headers, "close").await
}

async fn request(
    sender: &mut http1::SendRequest<Full<Bytes>>,
    spec: HttpRequest<'_>,
    headers: &Headers,
    connection: &str,
) -> Result<Response<Bytes>, HttpError> {
    let request = headers
        .iter()
        .fold(Request::builder(), |request, (name, value)| {
            request.header(name, value)
        })
        .method(spec.method)
        .uri(spec.path)
        .header(hyper::header::HOST, spec.host)
        .header(hyper::header::CONNECTION, connection)
        .body(Full::new(Bytes::copy_from_slice(spec.body)))
        .map_err(cut)?;
    sender.ready().await.map_err(cut)?;
    let response = sender.send_request(request).await.map_err(cut)?;
    let (head, body) = response.into_parts();
    let body = Limited::new(body, spec.answer_limit_bytes)
        .collect()
        .await
        .map_err(cut)?
        .to_bytes();
    Ok(Response::from_parts(head, body))
}

pub(super) fn cut(error: impl std::fmt::Display) -> HttpError {
    HttpError::Cut(error.to_string())
}
