//! Reads and writes history formats.
//!
//! Rules:
//! - the order of events in the file is the order in which they happened; indices may be sparse or absent,
//!   times too;
//! - missing fields are filled in and reported in the remarks: the position in the file replaces a missing
//!   time; without processes, each invocation gets its own and completions are matched by value;
//! - an error names line and column;
//! - a torn last form (from a killed writer) is dropped and reported.
//!
//! | format | a line of it |
//! | --- | --- |
//! | [`Format::Ours`] | `{"index":0,"time_ns":1,"process":3,"type":"invoke","f":"read","value":[0,null]}` after a header |
//! | [`Format::Edn`] | `{:index 0, :time 1, :process 3, :type :invoke, :f :read, :value [0 nil]}`, bare or in one vector or list |
//! | [`Format::JepsenJson`] | `{"index":0,"time":1,"process":3,"type":"invoke","f":"read","value":[0,null]}`, bare or in one array |
//! | [`Format::JepsenText`] | `4⇥:invoke⇥:read⇥nil`, also in a log |
//! | [`Format::PorcupineEtcd`] | `INFO  jepsen.util - 4⇥:invoke⇥:read⇥nil` |
//! | [`Format::PorcupineKv`] | `{:process 9, :type :invoke, :f :append, :key "0", :value "x 9 0 y"}` |
//! | [`Format::Awdit`], [`Format::Plume`] | `w 0 1`; `w(0,1,0,7)` ([`sessions`]) |
//! | [`Format::Dbcop`] | `[x:=1 y==2]` ([`dbcop`]) |
//!
//! EDN has more types than JSON. Reading: keywords and symbols become their names, integer keys of maps their
//! decimal digits, sets (sorted) and lists arrays. Integers beyond 64 bits become strings, in JSON too.
//! Writing restores the types that Jepsen expects: `:type`, `:f` and the heads of micro-operations become
//! keywords, and map keys become integers or keywords where they look like one.

pub(crate) mod assemble;
mod cursor;
pub mod dbcop;
mod detect;
pub mod edn;
mod jepsen;
mod kafka;
mod nameless;
mod paired;
mod porcupine;
pub mod raw;
pub mod sessions;
mod text;
mod write;

use std::sync::Arc;

use thiserror::Error;

use crate::{
    event::Event,
    history::{self, History, HistoryError},
    lazy::HistoryText,
    verdict::{Budget, Exhausted, Unlimited},
};

pub use crate::pieces::estimate_lines;
pub use cursor::{Cursor, Syntax};
pub(crate) use detect::detect_non_utf8;
pub use detect::strip_bom;
pub use jepsen::{encode_edn_event, encode_json_event};
pub use porcupine::MISMATCH;
pub use write::{Unrepresentable, write};

/// Maximum nesting depth.
pub const DEPTH_LIMIT: usize = 64;

/// A format of histories.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// `history.jsonl`.
    Ours,
    /// Jepsen's EDN.
    Edn,
    /// Jepsen's operations as JSON.
    JepsenJson,
    /// Jepsen's `history.txt`, or its log.
    JepsenText,
    /// A Jepsen log of etcd, as in Porcupine's tests.
    PorcupineEtcd,
    /// Operations on a key-value store, as in Porcupine's tests.
    PorcupineKv,
    /// Transactions on registers by sessions, as in AWDIT's tests.
    Awdit,
    /// Register transactions in Plume's format.
    Plume,
    /// Register transactions in dbcop's text format.
    Dbcop,
}

impl Format {
    /// Names for `--format`.
    pub const ALL: [(Self, &'static str); 9] = [
        (Self::Ours, "jsonl"),
        (Self::Edn, "edn"),
        (Self::JepsenJson, "json"),
        (Self::JepsenText, "txt"),
        (Self::PorcupineEtcd, "porcupine-etcd"),
        (Self::PorcupineKv, "porcupine-kv"),
        (Self::Awdit, "awdit"),
        (Self::Plume, "plume"),
        (Self::Dbcop, "dbcop"),
    ];

    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL
            .iter()
            .find(|(_, known)| *known == name)
            .map(|(format, _)| *format)
    }

    pub fn name(self) -> &'static str {
        Self::ALL
            .iter()
            .find(|(format, _)| *format == self)
            .map_or("unknown", |(_, name)| name)
    }

    /// Detects the format from the first bytes.
    pub fn detect(bytes: &[u8]) -> Self {
        detect::detect(bytes)
    }
}

/// Why bytes are not a history of the format.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum FormatError {
    #[error("line {line}, column {column}: {detail}")]
    Syntax {
        /// From 1.
        line: usize,
        /// From 1.
        column: usize,
        /// Describes the expected input.
        detail: String,
    },
    /// There is no event in it.
    #[error("no operation found; is this a history in the format {format}?")]
    Empty {
        /// The format's name.
        format: &'static str,
    },
    /// Not a text in UTF-8.
    #[error("this is {what}, not a text in UTF-8: {mend}")]
    NoText {
        what: &'static str,
        /// How to convert the input.
        mend: &'static str,
    },
    /// Our own format, or events that do not pair up.
    #[error(transparent)]
    History(#[from] HistoryError),
    /// The budget does not allow all operations.
    #[error("{0} while reading operations")]
    Exhausted(Exhausted),
}

/// Yields lines with their offsets. A lone CR also ends a line, as in console output.
fn lines(bytes: &[u8]) -> impl Iterator<Item = (usize, &[u8])> {
    let mut end = 0;
    let lines = bytes.split_inclusive(|byte| matches!(byte, b'\n' | b'\r'));
    lines.map(move |line| {
        end += line.len();
        (end - line.len(), line)
    })
}

/// Line and column of an offset, from 1.
fn line_and_column(bytes: &[u8], offset: usize) -> (usize, usize) {
    let before = &bytes[..offset.min(bytes.len())];
    let line = 1 + before.iter().filter(|byte| **byte == b'\n').count();
    let column = 1 + before
        .iter()
        .rev()
        .take_while(|byte| **byte != b'\n')
        .count();
    (line, column)
}

impl FormatError {
    /// A syntax error at a byte offset.
    pub(crate) fn at(bytes: &[u8], offset: usize, detail: impl Into<String>) -> Self {
        let (line, column) = line_and_column(bytes, offset);
        Self::Syntax {
            line,
            column,
            detail: detail.into(),
        }
    }
}

/// Charges the budget for the events read so far. On refusal, also reports to the budget an estimate for
/// the whole input, including mapped pages that are not yet released.
///
/// # Errors
/// If the budget is exhausted.
pub fn spend_for_events(
    budget: &dyn Budget,
    memory_bytes: u64,
    events: usize,
    text: &[u8],
) -> Result<(), Exhausted> {
    budget.spend(memory_bytes).inspect_err(|_| {
        let share = estimate_lines(text) as f64 / events.max(1) as f64;
        let pages = text.len().min(raw::CONSUMED_EVERY_BYTES) as u64;
        let _ = budget.spend((memory_bytes as f64 * share.max(1.0)) as u64 + pages);
    })
}

/// Refuses compressed, binary and UTF-16 input, with the way to get a text.
pub fn refuse_no_text(bytes: &[u8]) -> Result<(), FormatError> {
    match detect_non_utf8(bytes) {
        Some((what, mend)) => Err(FormatError::NoText { what, mend }),
        None => Ok(()),
    }
}

/// Returns the events in order, and remarks for the user. Ignores a byte order mark.
pub fn read_events(bytes: &[u8], format: Format) -> Result<(Vec<Event>, Vec<String>), FormatError> {
    refuse_no_text(bytes)?;
    let bytes = strip_bom(bytes);
    let (events, remarks) = match format {
        Format::Ours => history::decode_events(bytes)?,
        Format::Edn | Format::PorcupineKv => jepsen::read_edn(bytes)?,
        Format::JepsenJson => jepsen::read_json(bytes)?,
        Format::JepsenText => text::read(bytes)?,
        Format::PorcupineEtcd => porcupine::read_etcd(bytes)?,
        Format::Awdit => sessions::read(bytes, false)?,
        Format::Plume => sessions::read(bytes, true)?,
        Format::Dbcop => dbcop::read(bytes)?,
    };
    if events.is_empty() && format != Format::Ours {
        return Err(FormatError::Empty {
            format: format.name(),
        });
    }
    Ok((events, remarks))
}

/// Reads a copy of the bytes with [`open`], on one thread and without a budget.
pub fn read(bytes: &[u8], format: Format) -> Result<History, FormatError> {
    let text = HistoryText::new(Box::new(bytes.to_vec()), format);
    open(&Arc::new(text), 0, &Unlimited)
}

/// Reads and pairs events, leaving values unparsed. Without any invocations, each completion is an operation.
///
/// # Errors
/// If the bytes are not of the format, do not pair up, or if the budget does not allow as many operations.
pub fn open(
    text: &Arc<HistoryText>,
    threads: usize,
    budget: &dyn Budget,
) -> Result<History, FormatError> {
    refuse_no_text(text.bytes())?;
    paired::read(text, threads, budget)
}

/// Appends one event; porcupine's formats and those by sessions come out as EDN.
pub fn encode_event(event: &Event, format: Format, into: &mut Vec<u8>) {
    match format {
        Format::Ours => history::encode_event(event, into),
        Format::JepsenJson => encode_json_event(event, into),
        Format::JepsenText => text::encode(event, into),
        Format::Edn
        | Format::PorcupineEtcd
        | Format::PorcupineKv
        | Format::Awdit
        | Format::Plume
        | Format::Dbcop => encode_edn_event(event, into),
    }
}

/// Writes events, as they come; porcupine's formats and those by sessions come out as EDN. [`fn@write`]
/// writes all formats.
pub fn write_events<'a>(
    events: impl IntoIterator<Item = &'a Event>,
    format: Format,
    into: &mut Vec<u8>,
) {
    if format == Format::Ours {
        into.extend_from_slice(history::encode_header().as_bytes());
    }
    for event in events {
        encode_event(event, format, into);
    }
}
