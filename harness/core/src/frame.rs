//! The frames that controller and agent exchange over one byte stream each way.
//!
//! A frame is a 9-byte head and a payload:
//!
//! ```text
//! length of the payload: u32 | stream: u32 | kind: u8 | payload          (numbers big-endian)
//! 00 00 00 05                  00 00 00 07   03         68 65 6c 6c 6f   data "hello" on stream 7
//! ```
//!
//! The agent starts with [`MAGIC`], so that what a login shell prints first can be skipped; then
//! each side sends one [`FrameKind::Hello`] on stream 0. The controller opens streams, with numbers
//! that only grow; each carries one request ([`message::AgentRequest`]) and ends with one
//! [`FrameKind::End`] from the agent ([`message::End`]).
//!
//! Guarantees:
//! - the head is validated before the payload is awaited, and a decoder error is permanent;
//! - a decoder buffers at most one frame plus the bytes pushed last;
//! - data is sent only against credit ([`window`]), which bounds the receiver's buffers, and an unread
//!   stream blocks only itself;
//! - control frames cost no credit; their number is bounded by the number of streams.
//!
//! The design is a subset of HTTP/2 framing and flow control (RFC 9113).

pub mod folder;
pub mod guard;
pub mod image;
pub mod message;
pub mod probe;
pub mod signal;
pub mod usage;
pub mod watch;
pub mod window;

use thiserror::Error;

/// The agent writes this before its first frame.
pub const MAGIC: [u8; 8] = *b"\0HRNS/1\n";
/// Covers both frames and messages. Controller and agent must match.
pub const PROTOCOL_VERSION: u32 = 1;
/// Exists on a node whose power can be cut. There, the harness syncs the files that it writes.
pub const POWER_CUT_FLAG: &str = "/etc/harness-power-cuts";
/// If a node has this file, each daemon gets its lines `NAME=VALUE` as variables. It is below `/usr`, so that an
/// upgrade replaces it together with the programs.
pub const DAEMON_VARIABLES_FILE: &str = "/usr/lib/harness/daemon-variables";
/// A daemon that is started with this variable writes to a pipe, from which its supervisor copies to the log.
pub const OUTPUT_PIPE_VARIABLE: &str = "HARNESS_OUTPUT_PIPE";
/// The agent's command `find-server PID PROGRAM`, which prints the id of the server among a supervised process and its
/// descendants.
pub const FIND_SERVER: &str = "find-server";
pub const HEAD_BYTES: usize = 9;
pub const MAX_PAYLOAD_BYTES: usize = 1024 * 1024;
/// Maximum data that a sender puts in one frame, so that streams interleave.
pub const CHUNK_BYTES: usize = 32 * 1024;
/// The stream of the connection itself: hello, ping and pong.
pub const CONNECTION_STREAM: u32 = 0;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum FrameKind {
    /// Both ways, stream 0, once: [`message::Hello`] from the agent, [`message::Greeting`] from the
    /// controller.
    Hello = 0,
    /// To the agent: opens a stream with a [`message::AgentRequest`].
    Open = 1,
    /// To the controller: the requested connection or watch is established; no payload.
    Opened = 2,
    /// Both ways: bytes of stdin, stdout, a file or a socket.
    Data = 3,
    /// To the controller: bytes of stderr.
    DataError = 4,
    /// Both ways: the receiver has room for this many more bytes (u32, big-endian).
    Credit = 5,
    /// Both ways: the sender of this frame sends no more data on this stream; no payload.
    Eof = 6,
    /// To the agent: abandons the stream and kills its processes; no payload.
    Cancel = 7,
    /// To the controller: the last frame of a stream, a [`message::End`].
    End = 8,
    /// To the agent, stream 0: any payload of at most [`MAX_PING_BYTES`].
    Ping = 9,
    /// To the controller, stream 0: the ping's payload.
    Pong = 10,
}

pub const MAX_PING_BYTES: usize = 64;

impl FrameKind {
    pub fn from_number(number: u8) -> Option<Self> {
        Some(match number {
            0 => Self::Hello,
            1 => Self::Open,
            2 => Self::Opened,
            3 => Self::Data,
            4 => Self::DataError,
            5 => Self::Credit,
            6 => Self::Eof,
            7 => Self::Cancel,
            8 => Self::End,
            9 => Self::Ping,
            10 => Self::Pong,
            _ => return None,
        })
    }

    /// The largest payload of this kind in bytes.
    pub fn max_payload_bytes(self) -> usize {
        match self {
            Self::Hello | Self::Open | Self::End | Self::Data | Self::DataError => {
                MAX_PAYLOAD_BYTES
            }
            Self::Credit => 4,
            Self::Ping | Self::Pong => MAX_PING_BYTES,
            Self::Opened | Self::Eof | Self::Cancel => 0,
        }
    }

    /// Whether it belongs to the connection and not to a stream of its own.
    pub fn is_connection(self) -> bool {
        matches!(self, Self::Hello | Self::Ping | Self::Pong)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    /// The stream that it belongs to; [`CONNECTION_STREAM`] for the connection itself.
    pub stream: u32,
    pub kind: FrameKind,
    /// JSON, raw bytes or empty, depending on the kind.
    pub payload: Vec<u8>,
}

impl Frame {
    /// The frame as bytes.
    ///
    /// # Errors
    /// [`FrameError::TooLong`] if the payload is longer than its kind allows.
    pub fn encode(&self) -> Result<Vec<u8>, FrameError> {
        let mut out = Vec::with_capacity(HEAD_BYTES + self.payload.len());
        encode(self.stream, self.kind, &self.payload, &mut out)?;
        Ok(out)
    }

    /// The number of bytes that a [`FrameKind::Credit`] frame grants.
    ///
    /// # Errors
    /// [`FrameError::BadCredit`] if the payload is not four bytes.
    pub fn credit(&self) -> Result<u32, FrameError> {
        let bytes: [u8; 4] =
            self.payload
                .as_slice()
                .try_into()
                .map_err(|_| FrameError::BadCredit {
                    length_bytes: self.payload.len(),
                })?;
        Ok(u32::from_be_bytes(bytes))
    }
}

/// Appends a frame to `out`.
///
/// # Errors
/// [`FrameError::TooLong`] if the payload is longer than its kind allows; nothing is appended then.
pub fn encode(
    stream: u32,
    kind: FrameKind,
    payload: &[u8],
    out: &mut Vec<u8>,
) -> Result<(), FrameError> {
    let length = check_length(kind, payload.len())?;
    out.extend_from_slice(&length.to_be_bytes());
    out.extend_from_slice(&stream.to_be_bytes());
    out.push(kind as u8);
    out.extend_from_slice(payload);
    Ok(())
}

fn check_length(kind: FrameKind, length_bytes: usize) -> Result<u32, FrameError> {
    let too_long = FrameError::TooLong {
        kind,
        length_bytes,
        limit_bytes: kind.max_payload_bytes(),
    };
    if length_bytes > kind.max_payload_bytes() {
        return Err(too_long);
    }
    u32::try_from(length_bytes).map_err(|_| too_long)
}

#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum FrameError {
    /// A payload longer than its kind allows.
    #[error("a frame of kind {kind:?} with {length_bytes} bytes, more than {limit_bytes}")]
    TooLong {
        kind: FrameKind,
        /// The payload's length as given in the head.
        length_bytes: usize,
        limit_bytes: usize,
    },
    #[error("a frame of unknown kind {number}")]
    UnknownKind {
        /// The number in the head.
        number: u8,
    },
    /// A frame of the connection on a stream, or the other way round.
    #[error("a frame of kind {kind:?} on stream {stream}")]
    WrongStream {
        kind: FrameKind,
        /// The stream in the head.
        stream: u32,
    },
    /// A credit frame whose payload is not a number.
    #[error("a credit frame with {length_bytes} bytes instead of 4")]
    BadCredit { length_bytes: usize },
    /// No [`MAGIC`] within the bytes that a login may print.
    #[error("no agent answered within the first {limit_bytes} bytes")]
    NoMagic { limit_bytes: usize },
}

/// Incremental frame decoder.
#[derive(Debug, Default)]
pub struct Decoder {
    buffer: Vec<u8>,
    start: usize,
    /// Total size of the frames returned so far.
    given_bytes: u64,
    error: Option<FrameError>,
    /// The head that the error is about.
    bad_head: Vec<u8>,
}

impl Decoder {
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds bytes. Call [`Decoder::next_frame`] until it returns `None` before adding more.
    pub fn push(&mut self, bytes: &[u8]) {
        if self.error.is_some() {
            return;
        }
        if self.start > 0 {
            self.buffer.drain(..self.start);
            self.start = 0;
        }
        self.buffer.extend_from_slice(bytes);
    }

    /// The next whole frame; none if bytes are missing.
    ///
    /// # Errors
    /// Any [`FrameError`] of the head; every later call gives the same one.
    pub fn next_frame(&mut self) -> Result<Option<Frame>, FrameError> {
        if let Some(error) = &self.error {
            return Err(error.clone());
        }
        self.try_next().inspect_err(|error| {
            self.error = Some(error.clone());
            self.bad_head = self.buffer[self.start..]
                .iter()
                .take(HEAD_BYTES)
                .copied()
                .collect();
            self.buffer = Vec::new();
            self.start = 0;
        })
    }

    /// Bytes that wait for the rest of their frame.
    pub fn pending_bytes(&self) -> usize {
        self.buffer.len() - self.start
    }

    /// The error with where it was found and the head that it is about, such as
    /// `a frame of unknown kind 236 (at byte 4220411, head 1f 00 9a 22 07 00 00 01 ec)`: enough to see from
    /// one side whether bytes were lost.
    pub fn explain(&self, error: &FrameError) -> String {
        let head: Vec<String> = self
            .bad_head
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect();
        let (at, head) = (self.given_bytes, head.join(" "));
        format!("{error} (at byte {at}, head {head})")
    }

    fn try_next(&mut self) -> Result<Option<Frame>, FrameError> {
        let Some(head) = self.buffer[self.start..].first_chunk::<HEAD_BYTES>() else {
            return Ok(None);
        };
        let [l0, l1, l2, l3, s0, s1, s2, s3, number] = *head;
        let length = u32::from_be_bytes([l0, l1, l2, l3]) as usize;
        let stream = u32::from_be_bytes([s0, s1, s2, s3]);
        let kind = FrameKind::from_number(number).ok_or(FrameError::UnknownKind { number })?;
        check_length(kind, length)?;
        if kind.is_connection() != (stream == CONNECTION_STREAM) {
            return Err(FrameError::WrongStream { kind, stream });
        }
        let from = self.start + HEAD_BYTES;
        let Some(payload) = self.buffer.get(from..from + length) else {
            return Ok(None);
        };
        let payload = payload.to_vec();
        self.start = from + length;
        self.given_bytes += (HEAD_BYTES + length) as u64;
        Ok(Some(Frame {
            stream,
            kind,
            payload,
        }))
    }
}

/// Finds [`MAGIC`] after any output of the login shell.
#[derive(Debug)]
pub struct MagicFinder {
    seen: Vec<u8>,
    limit_bytes: usize,
}

impl MagicFinder {
    /// Searches at most `limit_bytes`.
    pub fn new(limit_bytes: usize) -> Self {
        Self {
            seen: Vec::new(),
            limit_bytes,
        }
    }

    /// Adds bytes. Once the magic is found, returns the bytes after it.
    ///
    /// # Errors
    /// [`FrameError::NoMagic`] once more than the limit went by without it.
    pub fn push(&mut self, bytes: &[u8]) -> Result<Option<Vec<u8>>, FrameError> {
        let from = self.seen.len().saturating_sub(MAGIC.len() - 1);
        self.seen.extend_from_slice(bytes);
        let found = self.seen[from..]
            .windows(MAGIC.len())
            .position(|window| window == MAGIC);
        match found {
            Some(at) if from + at <= self.limit_bytes => {
                Ok(Some(self.seen.split_off(from + at + MAGIC.len())))
            }
            None if self.seen.len() <= self.limit_bytes => Ok(None),
            _ => Err(FrameError::NoMagic {
                limit_bytes: self.limit_bytes,
            }),
        }
    }

    /// The output received so far, for error messages.
    pub fn noise(&self) -> String {
        String::from_utf8_lossy(&self.seen).into_owned()
    }
}

#[cfg(test)]
mod tests;
