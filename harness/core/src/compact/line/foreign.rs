//! Lines of EDN, and of a log of etcd.

use super::{EventLines, NEMESIS, RawEvent, event_type, field, piece, uninterned, value};
use crate::{
    compact::{Atom, AtomShape, cursor::ByteCursor},
    event::{EventType, OpError},
    fast::find_word,
    format::{MISMATCH, assemble::op_error, edn::EdnReader},
};

const LOG_PREFIX: &[u8] = b"jepsen.util - ";

impl EventLines<'_> {
    pub(super) fn edn(&self, cursor: &mut ByteCursor<'_>, raw: &mut RawEvent) -> Option<()> {
        cursor.expect(b'{')?;
        let mut key = None;
        let mut error: Option<OpError> = None;
        let mut exception = None;
        let mut found = 0_u32;
        loop {
            cursor.skip_space(true);
            if cursor.take(b"}") {
                break;
            }
            cursor.expect(b':')?;
            let name = cursor.keyword()?;
            cursor.skip_space(true);
            match name.of(self.bytes) {
                b"index" => raw.index = u64::try_from(cursor.integer()?).ok()?,
                b"time" => {
                    cursor.integer()?;
                    raw.has_time = true;
                }
                b"process" => {
                    found |= field::PROCESS;
                    raw.process = if cursor.peek()? == b':' {
                        cursor.at += 1;
                        (cursor.keyword()?.of(self.bytes) == b"nemesis").then_some(NEMESIS)?
                    } else {
                        u64::try_from(cursor.integer()?).ok()?
                    };
                }
                b"type" => {
                    found |= field::TYPE;
                    cursor.expect(b':')?;
                    raw.kind = event_type(cursor.keyword()?.of(self.bytes))?;
                }
                b"f" => {
                    found |= field::F;
                    cursor.expect(b':')?;
                    raw.f = cursor.keyword()?;
                }
                b"value" => {
                    let start = cursor.at;
                    if edn_value(cursor, raw).is_none() {
                        cursor.at = start;
                        raw.shape = AtomShape::Odd;
                        skip_edn(cursor)?;
                    }
                }
                b"error" => {
                    error = Some(skip_edn(cursor)?)
                        .filter(|value| !value.is_null())
                        .map(op_error)
                }
                b"exception" => {
                    exception = Some(skip_edn(cursor)?)
                        .filter(|value| !value.is_null())
                        .map(op_error)
                }
                b"key" => key = Some(edn_atom(cursor)?),
                _ => {
                    skip_edn(cursor)?;
                }
            }
        }
        if found != field::REQUIRED {
            return None;
        }
        self.finish(raw, key, error.or(exception))
    }

    pub(super) fn log(&self, cursor: &mut ByteCursor<'_>, raw: &mut RawEvent) -> Option<()> {
        let rest = &cursor.bytes[cursor.at..];
        let length = rest
            .iter()
            .position(|byte| matches!(byte, b'\n' | b'\r'))
            .unwrap_or(rest.len());
        let line = &rest[..length];
        if !line.is_ascii() {
            std::str::from_utf8(line).ok()?;
        }
        let prefix = find_word(line, LOG_PREFIX)?;
        let end = cursor.at + length;
        let mut columns = ByteCursor {
            bytes: &cursor.bytes[..end],
            at: cursor.at + prefix + LOG_PREFIX.len(),
        };
        columns.skip_space(false);
        raw.process = if columns.take(b":nemesis") {
            NEMESIS
        } else {
            u64::try_from(columns.integer()?).ok()?
        };
        columns.skip_space(false);
        columns.expect(b':')?;
        raw.kind = event_type(columns.keyword()?.of(self.bytes))?;
        columns.skip_space(false);
        columns.expect(b':')?;
        raw.f = columns.keyword()?;
        columns.skip_space(false);
        if raw.process == NEMESIS {
            // Nemesis values are not parsed.
            columns.peek()?;
        } else {
            edn_value(&mut columns, raw)?;
        }
        let mut error = None;
        if raw.shape == AtomShape::Single
            && let Some(word) = piece(raw.atoms[0])
        {
            error = Some(std::str::from_utf8(word.of(self.bytes)).ok()?.to_owned());
            raw.atoms = [Atom::NULL; 3];
        } else if raw.kind == EventType::Fail && raw.f.of(self.bytes) == b"cas" {
            error = Some(MISMATCH.to_owned());
        }
        cursor.at = end;
        let error = error.map(|kind| OpError::new(kind, ""));
        self.finish(raw, None, error)
    }
}

fn edn_atom(cursor: &mut ByteCursor<'_>) -> Option<Atom> {
    match cursor.peek()? {
        b'"' => uninterned(cursor.quoted()?),
        b':' => {
            cursor.at += 1;
            uninterned(cursor.keyword()?)
        }
        b'n' => {
            let nil = cursor.keyword()?;
            (nil.of(cursor.bytes) == b"nil").then_some(Atom::NULL)
        }
        _ => Atom::integer(cursor.integer()?),
    }
}

fn edn_value(cursor: &mut ByteCursor<'_>, raw: &mut RawEvent) -> Option<()> {
    value(
        cursor,
        raw,
        edn_atom,
        |cursor| {
            cursor.skip_space(true);
            Some(())
        },
        true,
    )
}

/// Consumes any EDN form.
fn skip_edn(cursor: &mut ByteCursor<'_>) -> Option<serde_json::Value> {
    let mut reader = EdnReader::new(&cursor.bytes[cursor.at..]);
    let value = reader.next_value().ok()??;
    cursor.at += reader.offset();
    Some(value)
}
