//! Histories: ordered events, paired into operations.
//!
//! - A process has at most one pending operation. A second `invoke`, or a completion without one, is an
//!   error. The exception is a `drain` that logs its dequeues: those take its place.
//! - An operation that never completed is `info` without a completion time.
//! - Nemesis events are kept unpaired.
//! - A torn last line (no newline, invalid JSON), as left by a killed controller, is dropped with a remark.
//!   Valid JSON without a newline is kept: its closing brace proves that it is complete.

use std::{collections::HashMap, sync::Arc};

use serde::{Deserialize, de::IgnoredAny};
use thiserror::Error;

use crate::{
    event::{Event, EventType, OpError, Process},
    fast::FastMap,
    format::raw::{Head, parts},
    huge,
    lazy::LazyValue,
    named::words,
};

/// The version that [`encode_header`] writes and [`decode_events`] takes.
pub const FORMAT_VERSION: u32 = 1;

words! {
    /// How an operation ended.
    Outcome {
        /// It took effect.
        Ok = "ok",
        /// It definitely did not.
        Fail = "fail",
        /// It may or may not have, now or later.
        Info = "info",
    }
}

/// An operation: an invocation and how it ended.
#[derive(Clone, Debug, PartialEq)]
pub struct Operation {
    /// Index of the `invoke` event, which identifies the operation in reports.
    pub index: u64,
    /// When it was invoked, nanoseconds since the run started.
    pub invoked_ns: u64,
    pub process: Process,
    /// The node that the client works on.
    pub node: Option<Arc<str>>,
    pub f: Arc<str>,
    /// Its arguments.
    pub input: LazyValue,
    /// How it ended.
    pub outcome: Outcome,
    /// Index of the completing event, if one was recorded.
    pub completed_index: Option<u64>,
    /// `None` if it never completed. For `info`, when the client stopped waiting; the effect may come later.
    pub completed_ns: Option<u64>,
    /// Its result.
    pub output: LazyValue,
    /// Why it is not `ok`.
    pub error: Option<Arc<OpError>>,
}

impl Operation {
    /// Whether the history marks it with Jepsen's `:final?`. The mark is kept with `input`: it survives
    /// `*operation.input = value`, but not a new `input`.
    pub fn is_final(&self) -> bool {
        self.input.is_final()
    }
}

/// Jepsen's mark of a final operation. An event carries it as the error kind of an `invoke` or `ok`, which
/// have no error of their own, so that it survives a conversion.
pub(crate) const FINAL_MARK: &str = "final?";

pub(crate) fn is_final_mark(error: Option<&OpError>) -> bool {
    error.is_some_and(|error| error.kind == FINAL_MARK)
}

/// A whole history.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// Clients' operations, by index of their `invoke`.
    pub operations: Vec<Operation>,
    /// The nemesis' events.
    pub nemesis: Vec<Event>,
    /// Number of events of all kinds.
    pub event_count: u64,
    /// Parser warnings for the user, such as a torn last line.
    pub remarks: Vec<String>,
}

impl History {
    /// Drops the values that can be read again from the history's text.
    pub fn forget_values(&mut self) {
        for operation in &mut self.operations {
            operation.input.forget();
            operation.output.forget();
        }
    }
}

/// Why bytes are not a history.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum HistoryError {
    /// A line is not an event.
    #[error("line {line}, column {column}: not an event: {detail}")]
    Line {
        /// From 1.
        line: usize,
        /// From 1.
        column: usize,
        detail: String,
    },
    /// The version is not ours.
    #[error("line 1: format_version {found}, but this harness reads {FORMAT_VERSION}")]
    Version { found: u64 },
    /// The first line is not a header.
    #[error("line 1: expected {{\"format_version\":{FORMAT_VERSION}}}")]
    Header,
    /// Events do not pair up.
    #[error("event {index}: process {process} {detail}")]
    Pairing {
        /// Index of the event.
        index: u64,
        process: Process,
        detail: &'static str,
    },
}

/// The first line of a history, with its newline.
pub fn encode_header() -> String {
    format!("{{\"format_version\":{FORMAT_VERSION}}}\n")
}

/// Appends one event and a newline.
pub fn encode_event(event: &Event, into: &mut Vec<u8>) {
    crate::line::write_event(event, into);
    into.push(b'\n');
}

#[derive(Deserialize)]
struct HistoryHeader {
    format_version: u64,
}

/// Whether a line is a header, of whatever version.
pub(crate) fn has_version(line: &[u8]) -> bool {
    serde_json::from_slice::<HistoryHeader>(line).is_ok()
}

/// Whether the first line is a header that we read.
pub(crate) fn check_header(line: &[u8]) -> Result<(), HistoryError> {
    let header: HistoryHeader = serde_json::from_slice(line).map_err(|_| HistoryError::Header)?;
    if header.format_version != u64::from(FORMAT_VERSION) {
        return Err(HistoryError::Version {
            found: header.format_version,
        });
    }
    Ok(())
}

/// The remark for a torn last line.
pub(crate) fn torn_line(length_bytes: usize, number: usize) -> String {
    format!("the last line ({length_bytes} bytes, line {number}) is torn and was left out")
}

/// Whether a line is truncated: it has no newline and is not valid JSON.
pub(crate) fn is_torn(line: &[u8]) -> bool {
    line.last() != Some(&b'\n') && serde_json::from_slice::<IgnoredAny>(line).is_err()
}

/// The event of a line.
pub(crate) fn event_of_line(line: &[u8], number: usize) -> Result<Event, HistoryError> {
    // With the newline, the parser would report an early end on the following line.
    let line = line.strip_suffix(b"\n").unwrap_or(line);
    let event: Event = serde_json::from_slice(line).map_err(|error| HistoryError::Line {
        line: number,
        column: error.column().max(1),
        detail: without_position(&error),
    })?;
    if huge::any(&event.value) {
        return Ok(serde_json::from_slice(&huge::quoted(line)).unwrap_or(event));
    }
    Ok(event)
}

/// The parser's message without its position, which is relative to the parsed slice.
pub(crate) fn without_position(error: &serde_json::Error) -> String {
    let message = error.to_string();
    message
        .rsplit_once(" at line ")
        .map_or(&*message, |(detail, _)| detail)
        .to_owned()
}

/// Reads `history.jsonl`: events in order, and remarks for the user.
pub fn decode_events(bytes: &[u8]) -> Result<(Vec<Event>, Vec<String>), HistoryError> {
    let mut events = Vec::new();
    let mut remarks = Vec::new();
    let mut lines = bytes.split_inclusive(|byte| *byte == b'\n').enumerate();
    check_header(lines.next().map_or(&[], |(_, first)| first))?;
    let mut names = Interner::default();
    for (number, line) in lines {
        if line.trim_ascii().is_empty() {
            continue;
        }
        if is_torn(line) {
            remarks.push(torn_line(line.len(), number + 1));
            continue;
        }
        let mut event = event_of_line(line, number + 1)?;
        event.f = names.intern(event.f);
        event.node = event.node.map(|node| names.intern(node));
        events.push(event);
    }
    Ok((events, remarks))
}

/// Pairs events up to operations. Indices may be sparse; only their order counts.
pub fn pair(events: impl IntoIterator<Item = Event>) -> Result<History, HistoryError> {
    let mut pairing = Pairing::default();
    for event in events {
        let (head, value) = parts(event);
        pairing.push(head, value.into())?;
    }
    Ok(pairing.history)
}

/// Pairs events up as they come.
#[derive(Default)]
pub(crate) struct Pairing {
    pub history: History,
    /// The index of each client's pending operation.
    open: FastMap<u64, usize>,
    /// For each client inside a drain that logs its dequeues, the event that invoked the last of them.
    draining: FastMap<u64, u64>,
}

/// Jepsen's clients for Disque and Kafka log each `dequeue` inside the open `drain` of the same process.
const DRAIN: &str = "drain";
const DEQUEUE: &str = "dequeue";
/// The error kind of a dequeue that found nothing.
const EMPTY: &str = "empty";

impl Pairing {
    pub fn push(&mut self, head: Head, mut value: LazyValue) -> Result<(), HistoryError> {
        let history = &mut self.history;
        history.event_count += 1;
        let Process::Client(client) = head.process else {
            history.nemesis.push(Event {
                index: head.index,
                time_ns: head.time_ns,
                process: head.process,
                node: head.node,
                event_type: head.event_type,
                f: head.f,
                value: value.read().into_owned(),
                error: head.error.map(Arc::unwrap_or_clone),
            });
            return Ok(());
        };
        let refused = |detail| HistoryError::Pairing {
            index: head.index,
            process: head.process,
            detail,
        };
        let is_final = is_final_mark(head.error.as_deref());
        if head.event_type == EventType::Invoke {
            if is_final {
                value.mark_final();
            }
            if &*head.f == DEQUEUE {
                self.note_dequeue(client, head.index);
            }
            let history = &mut self.history;
            if self.open.insert(client, history.operations.len()).is_some() {
                return Err(refused(
                    "invokes an operation while another of its operations is open",
                ));
            }
            history.operations.push(Operation {
                index: head.index,
                invoked_ns: head.time_ns,
                process: head.process,
                node: head.node,
                f: head.f,
                input: value,
                outcome: Outcome::Info,
                completed_index: None,
                completed_ns: None,
                output: LazyValue::default(),
                error: None,
            });
            return Ok(());
        }
        if &*head.f == DRAIN
            && let Some(last_dequeue) = self.draining.remove(&client)
        {
            if value.read().is_array() {
                return Err(refused(
                    "returns a list from a drain that also logs its dequeues; keep one of the two",
                ));
            }
            if head.event_type == EventType::Ok {
                self.mark_empty(last_dequeue);
            }
            return Ok(());
        }
        let Some(at) = self.open.remove(&client) else {
            return Err(refused("completes an operation that it did not invoke"));
        };
        let operation = &mut self.history.operations[at];
        operation.outcome = match head.event_type {
            EventType::Ok => Outcome::Ok,
            EventType::Fail => Outcome::Fail,
            EventType::Info | EventType::Invoke => Outcome::Info,
        };
        operation.completed_index = Some(head.index);
        operation.completed_ns = Some(head.time_ns);
        operation.output = value;
        if is_final {
            operation.input.mark_final();
        } else {
            operation.error = head.error;
        }
        Ok(())
    }

    /// Removes the client's open drain, if it has one: a drain that logs its dequeues takes nothing itself.
    fn note_dequeue(&mut self, client: u64, index: u64) {
        let operations = &mut self.history.operations;
        if let Some(&at) = self.open.get(&client)
            && &*operations[at].f == DRAIN
        {
            operations.remove(at);
            self.open.remove(&client);
            for later in self.open.values_mut().filter(|other| **other > at) {
                *later -= 1;
            }
            self.draining.insert(client, index);
        } else if let Some(last_dequeue) = self.draining.get_mut(&client) {
            *last_dequeue = index;
        }
    }

    /// A drain succeeds at its first failed dequeue. If that gives no error of its own, it found the queue empty.
    fn mark_empty(&mut self, index: u64) {
        let mut operations = self.history.operations.iter_mut();
        if let Some(dequeue) = operations.rfind(|operation| operation.index == index)
            && dequeue.outcome == Outcome::Fail
            && dequeue.error.is_none()
            && dequeue.output.read().is_null()
        {
            dequeue.error = Some(OpError::new(EMPTY, "").into());
        }
    }
}

/// Shares one allocation among equal names.
#[derive(Default)]
struct Interner(HashMap<Arc<str>, ()>);

impl Interner {
    fn intern(&mut self, name: Arc<str>) -> Arc<str> {
        if let Some((known, ())) = self.0.get_key_value(&name) {
            return Arc::clone(known);
        }
        self.0.insert(Arc::clone(&name), ());
        name
    }
}
