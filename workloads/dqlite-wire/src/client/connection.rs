//! One stream, one request at a time: sending, receiving, and poisoning.
//!
//! A connection is poisoned from the first byte of a request until the last response is fully read, so
//! dropping a call's future leaves it poisoned.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout_at;

use super::deadline::Deadline;
use super::error::{ClientError, LostCause, NotSentCause};
use crate::wire::frame::{DEFAULT_MAX_MESSAGE_BYTES, FrameDecoder};
use crate::wire::header::Version;
use crate::wire::request::Request;
use crate::wire::response::{Dialect, Response};
use crate::wire::role::ClusterFormat;

/// The default limit on the rows of one query.
pub const DEFAULT_MAX_ROWS: usize = 1_000_000;

/// Size of the read buffer.
const READ_BYTES: usize = 16 * 1024;

/// Size limits of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConnectionLimits {
    /// Longest message, in bytes with its header; DUMP answers with the whole database in one.
    pub max_message_bytes: u64,
    /// Maximum number of rows in one query result.
    pub max_rows: usize,
    /// Maximum total size of the messages of one query result.
    pub max_result_bytes: u64,
}

/// The released name of [`ConnectionLimits`].
pub use self::ConnectionLimits as Limits;

impl Default for ConnectionLimits {
    fn default() -> Self {
        Self {
            max_message_bytes: DEFAULT_MAX_MESSAGE_BYTES,
            max_rows: DEFAULT_MAX_ROWS,
            max_result_bytes: DEFAULT_MAX_MESSAGE_BYTES,
        }
    }
}

/// A connection to one node, over any stream.
#[derive(Debug)]
pub struct Connection<S> {
    stream: S,
    decoder: FrameDecoder,
    limits: ConnectionLimits,
    poison: Option<&'static str>,
    pub(super) database: Option<u32>,
}

impl<S> Connection<S> {
    /// Whether an earlier call broke the connection.
    pub fn is_poisoned(&self) -> bool {
        self.poison.is_some()
    }

    /// Makes every later call fail without sending anything. The server keeps what the connection
    /// had open (a transaction, say) until the connection is dropped.
    pub fn poison(&mut self, why: &'static str) {
        self.poison.get_or_insert(why);
    }

    /// This connection's size limits.
    pub fn limits(&self) -> ConnectionLimits {
        self.limits
    }

    fn lost<T>(&mut self, why: &'static str, cause: LostCause) -> Result<T, ClientError> {
        self.poison = Some(why);
        Err(ClientError::Lost(cause))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<S> {
    /// Sends the protocol version on a new stream. The server does not respond, so a rejection shows only
    /// on the first request.
    pub async fn handshake(stream: S, deadline: impl Into<Deadline>) -> Result<Self, ClientError> {
        Self::handshake_with(stream, ConnectionLimits::default(), deadline).await
    }

    /// Like [`Connection::handshake`], with limits.
    pub async fn handshake_with(
        mut stream: S,
        limits: ConnectionLimits,
        deadline: impl Into<Deadline>,
    ) -> Result<Self, ClientError> {
        let bytes = Version::One.encode();
        let write = async {
            stream.write_all(&bytes).await?;
            stream.flush().await
        };
        match timeout_at(deadline.into().instant(), write).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => return Err(ClientError::NotSent(NotSentCause::Io(error))),
            Err(_) => return Err(ClientError::NotSent(NotSentCause::ConnectTimeout)),
        }
        let decoder = FrameDecoder::with_limit(limits.max_message_bytes);
        Ok(Self {
            stream,
            decoder,
            limits,
            poison: None,
            database: None,
        })
    }

    /// Sends any request and returns its response, which is never [`Response::Failure`]. For a query it
    /// returns only the first part, and poisons the connection if more follow.
    pub async fn request(
        &mut self,
        request: &Request,
        deadline: impl Into<Deadline>,
    ) -> Result<Response, ClientError> {
        let deadline = deadline.into();
        self.send(request, deadline).await?;
        let (response, _) = self.receive(dialect(request), deadline).await?;
        match &response {
            Response::Rows(part) if part.more => {}
            _ => self.mark_usable(),
        }
        Ok(response)
    }

    /// Sends a request whose bytes `alter` has changed, as a faulty client would, and returns the first response.
    pub async fn request_altered(
        &mut self,
        request: &Request,
        alter: impl FnOnce(&mut [u8]),
        deadline: impl Into<Deadline>,
    ) -> Result<Response, ClientError> {
        let deadline = deadline.into();
        self.check_usable()?;
        let mut bytes = encode(request)?;
        alter(&mut bytes);
        self.write_message(&bytes, deadline).await?;
        let (response, _) = self.receive(dialect(request), deadline).await?;
        self.mark_usable();
        Ok(response)
    }

    /// Sends a request and extracts the result. An unexpected response poisons the connection.
    pub(super) async fn call<T>(
        &mut self,
        request: &Request,
        deadline: impl Into<Deadline>,
        (wanted, extract): (&'static str, impl FnOnce(Response) -> Result<T, Response>),
    ) -> Result<T, ClientError> {
        let deadline = deadline.into();
        self.send(request, deadline).await?;
        let (response, _) = self.receive(dialect(request), deadline).await?;
        match extract(response) {
            Ok(taken) => {
                self.mark_usable();
                Ok(taken)
            }
            Err(other) => self.unexpected(wanted, &other),
        }
    }

    pub(super) fn unexpected<T>(
        &mut self,
        wanted: &'static str,
        got: &Response,
    ) -> Result<T, ClientError> {
        let cause = LostCause::Unexpected {
            wanted,
            got: got.name(),
        };
        self.lost("an answer did not fit its request", cause)
    }

    pub(super) fn too_large<T>(
        &mut self,
        limit: u64,
        unit: &'static str,
    ) -> Result<T, ClientError> {
        self.lost(
            "a result was over the limit",
            LostCause::ResultTooLarge { limit, unit },
        )
    }

    /// Marks the connection as usable again, after the last response to a request.
    pub(super) fn mark_usable(&mut self) {
        self.poison = None;
    }

    /// Writes a request. From its first byte on, the connection is poisoned until [`Self::mark_usable`].
    pub(super) async fn send(
        &mut self,
        request: &Request,
        deadline: Deadline,
    ) -> Result<(), ClientError> {
        self.check_usable()?;
        self.write_request(request, deadline).await
    }

    fn check_usable(&mut self) -> Result<(), ClientError> {
        let not_sent = |cause| Err(ClientError::NotSent(cause));
        if let Some(why) = self.poison {
            return not_sent(NotSentCause::Poisoned { why });
        }
        if self.decoder.buffered_bytes() > 0 {
            let why = "the server sent unsolicited bytes";
            self.poison = Some(why);
            return not_sent(NotSentCause::Poisoned { why });
        }
        Ok(())
    }

    /// As [`Self::send`], but also while the answer to an earlier request is still arriving.
    pub(super) async fn write_request(
        &mut self,
        request: &Request,
        deadline: Deadline,
    ) -> Result<(), ClientError> {
        self.write_message(&encode(request)?, deadline).await
    }

    async fn write_message(&mut self, bytes: &[u8], deadline: Deadline) -> Result<(), ClientError> {
        let not_sent = |cause| Err(ClientError::NotSent(cause));
        if deadline.is_over() {
            return not_sent(NotSentCause::DeadlineOver);
        }
        self.poison = Some("a call was abandoned before its answer came");
        let mut written = 0;
        let stream = &mut self.stream;
        let write = async {
            while written < bytes.len() {
                match stream.write(&bytes[written..]).await? {
                    0 => return Err(io::Error::from(io::ErrorKind::WriteZero)),
                    count => written += count,
                }
            }
            stream.flush().await
        };
        let done = timeout_at(deadline.instant(), write).await;
        match (done, written) {
            (Ok(Ok(())), _) => Ok(()),
            (Ok(Err(error)), 0) => {
                self.poison = Some("the stream failed");
                not_sent(NotSentCause::Io(error))
            }
            (Err(_), 0) => {
                self.poison = Some("the stream took no more bytes");
                not_sent(NotSentCause::DeadlineOver)
            }
            (Ok(Err(error)), _) => self.lost("the stream failed", LostCause::Io(error)),
            (Err(_), _) => self.lost("a request timed out", LostCause::Timeout),
        }
    }

    /// Returns the next response and its size. FAILURE becomes [`ClientError::Rejected`] and ends the
    /// request.
    pub(super) async fn receive(
        &mut self,
        dialect: Dialect,
        deadline: Deadline,
    ) -> Result<(Response, u64), ClientError> {
        loop {
            match self.decoder.next_frame() {
                Ok(Some(frame)) => match frame.response(dialect) {
                    Ok(Response::Failure { code, message }) => {
                        self.mark_usable();
                        return Err(ClientError::Rejected { code, message });
                    }
                    Ok(response) => return Ok((response, frame.header.body_bytes())),
                    Err(error) => {
                        return self.lost("an answer was unreadable", LostCause::Decode(error));
                    }
                },
                Ok(None) => {}
                Err(error) => {
                    return self.lost("an answer was unreadable", LostCause::Decode(error));
                }
            }
            let mut chunk = [0; READ_BYTES];
            match timeout_at(deadline.instant(), self.stream.read(&mut chunk)).await {
                Ok(Ok(0)) => return self.lost("the peer closed the stream", LostCause::Closed),
                Ok(Ok(count)) => self.decoder.push(&chunk[..count]),
                Ok(Err(error)) => return self.lost("the stream failed", LostCause::Io(error)),
                Err(_) => return self.lost("a request timed out", LostCause::Timeout),
            }
        }
    }
}

fn encode(request: &Request) -> Result<Vec<u8>, ClientError> {
    let bytes = request.encode();
    bytes.map_err(|error| ClientError::NotSent(NotSentCause::Encode(error)))
}

/// The dialect in which to decode the response to a request.
pub(super) fn dialect(request: &Request) -> Dialect {
    let cluster = match request {
        Request::Cluster { format } => *format,
        _ => ClusterFormat::default(),
    };
    Dialect {
        version: Version::One,
        cluster,
    }
}
