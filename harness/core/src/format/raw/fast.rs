//! The fast path: parses events of the common shape byte by byte.

use std::sync::Arc;

use crate::{
    event::{EventType, OpError, Process, event_type},
    format::{
        assemble::op_error,
        cursor::{Cursor, Syntax, value_end},
    },
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FieldNames {
    Ours,
    Jepsens,
}

#[derive(Default)]
pub(super) struct BorrowedFields<'a> {
    pub index: Option<u64>,
    pub time_ns: Option<u64>,
    pub process: Option<Process>,
    pub event_type: Option<EventType>,
    pub node: Option<&'a [u8]>,
    pub f: Option<&'a [u8]>,
    pub value: Option<(usize, usize)>,
    pub error: Option<Arc<OpError>>,
}

/// Parses a map with our field names or Jepsen's. Returns `None` if it needs the general reader.
pub(super) fn parse_fast<'a>(
    cursor: &mut Cursor<'a>,
    words: FieldNames,
) -> Option<BorrowedFields<'a>> {
    let json = cursor.syntax() == Syntax::Json;
    let mut fields = BorrowedFields::default();
    let whole = |number: i64| u64::try_from(number).ok();
    cursor.eat(b'{')?;
    let (mut error, mut exception) = (None, None);
    let mut first = true;
    while cursor.next_item(first, b'}')? {
        first = false;
        let name = cursor.name()?;
        if json {
            cursor.colon()?;
        } else {
            cursor.skip_space();
        }
        match (name, words) {
            (b"index", _) => fields.index = Some(whole(cursor.integer()?)?),
            (b"time_ns", FieldNames::Ours) | (b"time", FieldNames::Jepsens) => {
                fields.time_ns = Some(whole(cursor.integer()?)?);
            }
            (b"process", _) => {
                fields.process = Some(if cursor.peek()?.is_ascii_digit() {
                    Process::Client(whole(cursor.integer()?)?)
                } else {
                    (cursor.name()? == b"nemesis").then_some(Process::Nemesis)?
                });
            }
            (b"type", _) => fields.event_type = Some(event_type(cursor.name()?)?),
            (b"f", _) => fields.f = Some(cursor.name()?),
            (b"node", _) => fields.node = Some(cursor.name()?),
            // The general reader validates both duplicates and keeps the last.
            (b"value", _) if fields.value.is_some() => return None,
            (b"value", _) => {
                let start = cursor.at();
                let end = value_end(cursor)?;
                fields.value = Some((start, end));
            }
            (b"error", FieldNames::Ours) if fields.error.is_some() => return None,
            (b"error", FieldNames::Ours) => fields.error = Some(cursor.json::<OpError>()?.into()),
            (b"error", FieldNames::Jepsens) => error = Some(cursor.value()?),
            (b"exception", FieldNames::Jepsens) => exception = Some(cursor.value()?),
            _ => return None,
        }
    }
    if let Some(error) = error.or(exception).filter(|error| !error.is_null()) {
        fields.error = Some(op_error(error).into());
    }
    Some(fields)
}
