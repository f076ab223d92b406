//! Parses one JSON event. `foreign` parses EDN and etcd logs; `written` is the fast path for our own output.

mod foreign;
mod written;

use std::ops::Range;

use serde::de::IgnoredAny;

use super::{
    Atom, AtomShape, CompactOptions, TAG_BITS, TAG_TEXT,
    cursor::{ByteCursor, ByteSpan},
};
use crate::{
    event::{EventType, OpError, event_type},
    format::{Format, assemble::op_error},
    history::{FORMAT_VERSION, is_torn, torn_line},
    pieces,
};

/// The process of the nemesis.
pub(super) const NEMESIS: u64 = u64::MAX;
/// An event that has no index.
pub(super) const NO_INDEX: u64 = u64::MAX;
const LENGTH_BITS: u32 = 26;

/// One bit for each field of an event, to note which fields a line has had.
mod field {
    pub const INDEX: u32 = 1 << 0;
    pub const TIME: u32 = 1 << 1;
    pub const PROCESS: u32 = 1 << 2;
    pub const TYPE: u32 = 1 << 3;
    pub const F: u32 = 1 << 4;
    pub const VALUE: u32 = 1 << 5;
    pub const NODE: u32 = 1 << 6;
    pub const ERROR: u32 = 1 << 7;
    pub const EXCEPTION: u32 = 1 << 8;
    pub const KEY: u32 = 1 << 9;

    /// The fields that an event needs in any format.
    pub const REQUIRED: u32 = PROCESS | TYPE | F;
    pub const REQUIRED_IN_OUR_FORMAT: u32 = REQUIRED | INDEX | TIME;
}

/// A parsed event. Strings are ranges of the input.
#[derive(Clone, Copy, Debug)]
pub(super) struct RawEvent {
    pub process: u64,
    pub index: u64,
    pub kind: EventType,
    pub has_time: bool,
    pub f: ByteSpan,
    pub shape: AtomShape,
    pub atoms: [Atom; 3],
    /// It failed with a kind of error that is an observation.
    pub observed: bool,
    /// Byte offsets of the event.
    pub start: usize,
    pub end: usize,
}

impl RawEvent {
    /// An empty event that starts at this offset.
    fn starting_at(start: usize) -> Self {
        Self {
            process: NEMESIS,
            index: NO_INDEX,
            kind: EventType::Info,
            has_time: false,
            f: ByteSpan::default(),
            shape: AtomShape::Single,
            atoms: [Atom::NULL; 3],
            observed: false,
            start,
            end: 0,
        }
    }
}

/// Encodes a string that is not interned yet.
fn uninterned(piece: ByteSpan) -> Option<Atom> {
    let span = (piece.start as u64) << LENGTH_BITS | u64::from(piece.len);
    let fits = piece.start < 1 << (64 - TAG_BITS - LENGTH_BITS) && piece.len < 1 << LENGTH_BITS;
    fits.then_some(Atom(span << TAG_BITS | TAG_TEXT))
}

/// The input range of a string that is not interned yet.
pub(super) fn piece(atom: Atom) -> Option<ByteSpan> {
    (atom.0 & 3 == TAG_TEXT).then_some(ByteSpan {
        start: (atom.0 >> (TAG_BITS + LENGTH_BITS)) as usize,
        len: (atom.0 >> TAG_BITS) as u32 & ((1 << LENGTH_BITS) - 1),
    })
}

/// All lines of a history.
pub(super) struct EventLines<'a> {
    bytes: &'a [u8],
    format: Format,
    observing: &'a [String],
    /// The part of `bytes` that contains events.
    range: Range<usize>,
    remark: Option<String>,
}

impl<'a> EventLines<'a> {
    /// Takes the header and a torn last line off.
    pub fn new(bytes: &'a [u8], format: Format, reading: &CompactOptions<'a>) -> Option<Self> {
        let mut range = 0..bytes.len();
        let mut remark = None;
        if format == Format::Ours {
            let header = format!("{{\"format_version\":{FORMAT_VERSION}}}\n");
            range.start = bytes
                .starts_with(header.as_bytes())
                .then_some(header.len())?;
            if bytes.last() != Some(&b'\n') {
                let end = bytes.iter().rposition(|byte| *byte == b'\n')? + 1;
                let last = &bytes[end..];
                if last.trim_ascii().is_empty() {
                    range.end = end;
                } else if is_torn(last) {
                    let line = bytes[..end].iter().filter(|byte| **byte == b'\n').count() + 1;
                    remark = Some(torn_line(last.len(), line));
                    range.end = end;
                }
            }
        }
        Some(Self {
            bytes,
            format,
            observing: reading.observing,
            range,
            remark,
        })
    }

    pub fn piece_count(&self, bytes: usize) -> usize {
        pieces::count(&self.range, bytes)
    }

    /// A [piece](pieces), by number.
    pub fn piece(&self, number: usize, bytes: usize) -> Range<usize> {
        pieces::piece(self.bytes, &self.range, number, bytes)
    }

    pub fn remarks(&self) -> Option<String> {
        self.remark.clone()
    }

    /// Passes each event of a piece to the callback. `None`: unsupported input, or the callback stopped.
    pub fn each(
        &self,
        piece: Range<usize>,
        take: &mut impl FnMut(RawEvent) -> Option<()>,
    ) -> Option<()> {
        let mut cursor = ByteCursor {
            bytes: &self.bytes[..piece.end],
            at: piece.start,
        };
        loop {
            if self.format == Format::Ours {
                while let Some(raw) = written::event(cursor.bytes, cursor.at) {
                    cursor.at = raw.end;
                    take(raw)?;
                }
            }
            cursor.skip_space(self.format != Format::Ours && self.format != Format::JepsenJson);
            if cursor.peek().is_none() {
                return Some(());
            }
            let mut raw = RawEvent::starting_at(cursor.at);
            match self.format {
                Format::Ours => {
                    let start = cursor.at;
                    self.json(&mut cursor, &mut raw, true)?;
                    one_line(&cursor, start)?;
                }
                Format::JepsenJson => self.json(&mut cursor, &mut raw, false)?,
                Format::Edn | Format::PorcupineKv => self.edn(&mut cursor, &mut raw)?,
                Format::PorcupineEtcd => self.log(&mut cursor, &mut raw)?,
                // Transactions are not simple values, and errors in the text format are free text.
                Format::JepsenText | Format::Awdit | Format::Plume | Format::Dbcop => return None,
            }
            raw.end = cursor.at;
            take(raw)?;
        }
    }

    fn json(&self, cursor: &mut ByteCursor<'_>, raw: &mut RawEvent, ours: bool) -> Option<()> {
        cursor.expect(b'{')?;
        let mut key = None;
        let mut error: Option<OpError> = None;
        let mut exception = None;
        let mut found = 0_u32;
        // A line that has a field twice is left to the general parser.
        let mut once = |bit: u32| {
            let fresh = found & bit == 0;
            found |= bit;
            fresh.then_some(())
        };
        loop {
            cursor.skip_space(false);
            let name = cursor.quoted()?;
            cursor.skip_space(false);
            cursor.expect(b':')?;
            cursor.skip_space(false);
            match name.of(self.bytes) {
                b"index" => {
                    once(field::INDEX)?;
                    raw.index = u64::try_from(cursor.integer()?).ok()?;
                }
                b"time_ns" if ours => {
                    once(field::TIME)?;
                    u64::try_from(cursor.integer()?).ok()?;
                    raw.has_time = true;
                }
                b"time" if !ours => {
                    once(field::TIME)?;
                    cursor.integer()?;
                    raw.has_time = true;
                }
                b"process" => {
                    once(field::PROCESS)?;
                    raw.process = if cursor.take(b"\"nemesis\"") {
                        NEMESIS
                    } else {
                        u64::try_from(cursor.integer()?).ok()?
                    };
                }
                b"type" => {
                    once(field::TYPE)?;
                    raw.kind = event_type(cursor.quoted()?.of(self.bytes))?;
                }
                b"f" => {
                    once(field::F)?;
                    raw.f = cursor.quoted()?;
                }
                b"value" => {
                    once(field::VALUE)?;
                    let start = cursor.at;
                    if json_value(cursor, raw).is_none() {
                        cursor.at = start;
                        raw.shape = AtomShape::Odd;
                        skip_json::<IgnoredAny>(cursor)?;
                    }
                }
                b"node" => {
                    once(field::NODE)?;
                    if ours || cursor.peek() == Some(b'"') {
                        cursor.quoted()?;
                    } else {
                        skip_json::<IgnoredAny>(cursor)?;
                    }
                }
                b"error" if ours => {
                    once(field::ERROR)?;
                    error = skip_json::<Option<OpError>>(cursor)?;
                }
                b"error" => {
                    once(field::ERROR)?;
                    error = Some(skip_json::<serde_json::Value>(cursor)?)
                        .filter(|value| !value.is_null())
                        .map(op_error);
                }
                b"exception" if !ours => {
                    once(field::EXCEPTION)?;
                    exception = Some(skip_json::<serde_json::Value>(cursor)?)
                        .filter(|value| !value.is_null())
                        .map(op_error);
                }
                b"key" if !ours => {
                    once(field::KEY)?;
                    key = Some(json_atom(cursor)?);
                }
                _ if ours => return None,
                _ => {
                    skip_json::<IgnoredAny>(cursor)?;
                }
            }
            cursor.skip_space(false);
            if cursor.take(b",") {
                continue;
            }
            cursor.expect(b'}')?;
            break;
        }
        let required = if ours {
            field::REQUIRED_IN_OUR_FORMAT
        } else {
            field::REQUIRED
        };
        if found & required != required {
            return None;
        }
        self.finish(raw, key, error.or(exception))
    }

    fn finish(&self, raw: &mut RawEvent, key: Option<Atom>, error: Option<OpError>) -> Option<()> {
        raw.observed = raw.kind == EventType::Fail
            && error.is_some_and(|error| self.observing.contains(&error.kind));
        if let Some(key) = key {
            let [first, second, _] = raw.atoms;
            (raw.shape, raw.atoms) = match raw.shape {
                AtomShape::Single => (AtomShape::Pair, [key, first, Atom::NULL]),
                AtomShape::Pair => (AtomShape::Nested, [key, first, second]),
                AtomShape::Nested | AtomShape::Odd => (AtomShape::Odd, [Atom::NULL; 3]),
            };
        }
        Some(())
    }
}

/// Checks that the event at `start` fills exactly one line. The last line may lack its newline.
fn one_line(cursor: &ByteCursor<'_>, start: usize) -> Option<()> {
    let rest = &cursor.bytes[cursor.at..];
    let newline = rest.iter().position(|byte| *byte == b'\n');
    let end = newline.unwrap_or(rest.len());
    let alone = !cursor.bytes[start..cursor.at].contains(&b'\n')
        && rest[..end]
            .iter()
            .all(|byte| matches!(byte, b' ' | b'\t' | b'\r'));
    alone.then_some(())
}

fn json_atom(cursor: &mut ByteCursor<'_>) -> Option<Atom> {
    match cursor.peek()? {
        b'"' => uninterned(cursor.quoted()?),
        b'n' => cursor.take(b"null").then_some(Atom::NULL),
        _ => Atom::integer(cursor.integer()?),
    }
}

fn json_value(cursor: &mut ByteCursor<'_>, raw: &mut RawEvent) -> Option<()> {
    value(
        cursor,
        raw,
        json_atom,
        |cursor| {
            cursor.skip_space(false);
            cursor.expect(b',')?;
            cursor.skip_space(false);
            Some(())
        },
        false,
    )
}

/// `a`, `[a, b]` or `[a, [b, c]]`.
fn value(
    cursor: &mut ByteCursor<'_>,
    raw: &mut RawEvent,
    atom: impl Fn(&mut ByteCursor<'_>) -> Option<Atom>,
    between: impl Fn(&mut ByteCursor<'_>) -> Option<()>,
    commas: bool,
) -> Option<()> {
    if !cursor.take(b"[") {
        raw.atoms[0] = atom(cursor)?;
        raw.shape = AtomShape::Single;
        return Some(());
    }
    let close = |cursor: &mut ByteCursor<'_>| {
        cursor.skip_space(commas);
        cursor.expect(b']')
    };
    cursor.skip_space(commas);
    raw.atoms[0] = atom(cursor)?;
    between(cursor)?;
    if cursor.take(b"[") {
        cursor.skip_space(commas);
        raw.atoms[1] = atom(cursor)?;
        between(cursor)?;
        raw.atoms[2] = atom(cursor)?;
        close(cursor)?;
        raw.shape = AtomShape::Nested;
    } else {
        raw.atoms[1] = atom(cursor)?;
        raw.shape = AtomShape::Pair;
    }
    close(cursor)
}

/// Consumes any JSON value.
fn skip_json<T: serde::de::DeserializeOwned>(cursor: &mut ByteCursor<'_>) -> Option<T> {
    let rest = &cursor.bytes[cursor.at..];
    let mut stream = serde_json::Deserializer::from_slice(rest).into_iter::<T>();
    let value = stream.next()?.ok()?;
    cursor.at += stream.byte_offset();
    Some(value)
}
