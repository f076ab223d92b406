//! Incrementally splits a byte stream into messages.
//!
//! The messages do not depend on how the input is chunked. Memory is allocated only for received bytes,
//! never for the size that a header claims. An oversized message is an error as soon as its header arrives.
//! Errors are permanent, because message boundaries are lost after a bad header.

use super::error::{DecodeError, DecodeFault};
use super::header::{HANDSHAKE_BYTES, HEADER_BYTES, Header};
use super::request::Request;
use super::response::{Dialect, Response};

/// The default limit on a message's size, including its header. Responses to
/// DUMP hold a whole database; all others are far smaller.
pub const DEFAULT_MAX_MESSAGE_BYTES: u64 = 64 * 1024 * 1024;

/// The buffer is compacted once this many bytes, or all of them, are consumed.
const COMPACT_BYTES: usize = 64 * 1024;

/// A complete message that is not yet decoded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WireFrame {
    /// Its header.
    pub header: Header,
    /// Its body, `header.words` words of eight bytes.
    pub body: Vec<u8>,
}

/// The released name of [`WireFrame`].
pub use self::WireFrame as Frame;

impl WireFrame {
    /// Decodes the frame as a request.
    pub fn request(&self) -> Result<Request, DecodeError> {
        Request::decode(self.header, &self.body)
    }

    /// Decodes the frame as a response. Some layouts depend on the request, which `dialect` describes.
    pub fn response(&self, dialect: Dialect) -> Result<Response, DecodeError> {
        Response::decode(self.header, &self.body, dialect)
    }
}

/// Buffers bytes and yields complete frames.
///
/// ```
/// use dqlite_wire::{FrameDecoder, Request};
///
/// let mut decoder = FrameDecoder::new();
/// for byte in Request::Leader.encode().unwrap() {
///     assert_eq!(decoder.next_frame(), Ok(None));
///     decoder.push(&[byte]);
/// }
/// let frame = decoder.next_frame().unwrap().unwrap();
/// assert_eq!(frame.request(), Ok(Request::Leader));
/// ```
#[derive(Debug, Clone)]
pub struct FrameDecoder {
    buffer: Vec<u8>,
    consumed: usize,
    max_message_bytes: u64,
    failed: Option<DecodeError>,
}

impl Default for FrameDecoder {
    fn default() -> Self {
        Self::new()
    }
}

impl FrameDecoder {
    /// A decoder with the limit [`DEFAULT_MAX_MESSAGE_BYTES`].
    pub fn new() -> Self {
        Self::with_limit(DEFAULT_MAX_MESSAGE_BYTES)
    }

    /// A decoder that refuses messages of more than `max_message_bytes` bytes, header included.
    pub fn with_limit(max_message_bytes: u64) -> Self {
        Self {
            buffer: Vec::new(),
            consumed: 0,
            max_message_bytes,
            failed: None,
        }
    }

    /// Appends bytes from the stream. They stay buffered until their frames are read, so drain the frames
    /// between pushes. Bytes after an error are dropped.
    pub fn push(&mut self, bytes: &[u8]) {
        if self.failed.is_none() {
            self.buffer.extend_from_slice(bytes);
        }
    }

    /// The number of bytes pushed and not yet consumed.
    pub fn buffered_bytes(&self) -> usize {
        self.buffer.len() - self.consumed
    }

    /// The eight bytes of the handshake, once they have arrived. A server reads them first.
    pub fn next_handshake(&mut self) -> Option<[u8; HANDSHAKE_BYTES]> {
        let bytes = self.rest().first_chunk().copied()?;
        self.consume(HANDSHAKE_BYTES);
        Some(bytes)
    }

    /// The next whole message, or `None` if more bytes are needed.
    pub fn next_frame(&mut self) -> Result<Option<WireFrame>, DecodeError> {
        if let Some(error) = &self.failed {
            return Err(error.clone());
        }
        let Some(bytes) = self.rest().first_chunk() else {
            return Ok(None);
        };
        let header = Header::decode(*bytes);
        let bytes = HEADER_BYTES as u64 + header.body_bytes();
        if bytes > self.max_message_bytes {
            let limit_bytes = self.max_message_bytes;
            let fault = DecodeFault::TooLong { bytes, limit_bytes };
            let error = DecodeError {
                message: "new",
                offset: 0,
                fault,
            };
            self.failed = Some(error.clone());
            self.buffer = Vec::new();
            self.consumed = 0;
            return Err(error);
        }
        if (self.buffered_bytes() as u64) < bytes {
            return Ok(None);
        }
        let body = self.rest()[HEADER_BYTES..bytes as usize].to_vec();
        self.consume(bytes as usize);
        Ok(Some(WireFrame { header, body }))
    }

    fn rest(&self) -> &[u8] {
        &self.buffer[self.consumed..]
    }

    fn consume(&mut self, bytes: usize) {
        self.consumed += bytes;
        if self.consumed == self.buffer.len() {
            self.buffer.clear();
            // One large answer must not hold its memory for the life of the connection.
            self.buffer.shrink_to(COMPACT_BYTES);
            self.consumed = 0;
        } else if self.consumed >= COMPACT_BYTES {
            self.buffer.drain(..self.consumed);
            self.consumed = 0;
        }
    }
}
