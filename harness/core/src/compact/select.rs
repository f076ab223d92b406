//! Reads selected operations of a large history in full, to explain a violation.

use super::{
    CompactOptions,
    cursor::ByteSpan,
    line::{EventLines, NEMESIS, NO_INDEX, RawEvent},
};
use crate::{
    event::EventType,
    fast::FastMap,
    format::{self, Format},
    history::{self, History},
};

/// Reads these operations, by their number in [`super::Compact::rows`], as [`crate::format::read`] would:
/// indices and times are those of the whole history. `rows` must be sorted. None: the bytes are not those
/// that were read before.
pub fn select(
    bytes: &[u8],
    format: Format,
    reading: &CompactOptions<'_>,
    rows: &[u32],
) -> Option<History> {
    let lines = EventLines::new(bytes, format, reading)?;
    let mut wanted = rows.iter().copied().peekable();
    let mut open: FastMap<u64, bool> = FastMap::default();
    let mut text: Vec<u8> = Vec::new();
    if format == Format::Ours {
        text.extend_from_slice(history::encode_header().as_bytes());
    }
    // For each selected event: index, position, and whether it has a time.
    let mut chosen: Vec<(u64, u64, bool)> = Vec::new();
    let (mut position, mut last_index, mut row) = (0_u64, None, 0_u32);
    let ignored = |f: ByteSpan| {
        reading
            .ignore
            .iter()
            .any(|name| name.as_bytes() == f.of(bytes))
    };
    let mut each = |raw: RawEvent| {
        let index = match raw.index {
            NO_INDEX => last_index.map_or(0, |last: u64| last + 1),
            index => index,
        };
        last_index = Some(index);
        position += 1;
        if raw.process == NEMESIS {
            return Some(());
        }
        let take = if raw.kind == EventType::Invoke {
            let take = if ignored(raw.f) {
                false
            } else {
                row += 1;
                wanted.next_if_eq(&(row - 1)).is_some()
            };
            open.insert(raw.process, take);
            take
        } else {
            open.remove(&raw.process)?
        };
        if take {
            text.extend_from_slice(&bytes[raw.start..raw.end]);
            text.push(b'\n');
            chosen.push((index, position - 1, raw.has_time));
        }
        Some(())
    };
    let mut released = super::PageReleaser::new(reading);
    for number in 0..lines.piece_count(super::PIECE_BYTES) {
        let piece = lines.piece(number, super::PIECE_BYTES);
        lines.each(piece.clone(), &mut each)?;
        released.until(piece.end);
    }
    if chosen.is_empty() {
        return None;
    }
    let (mut events, _) = format::read_events(&text, format).ok()?;
    if events.len() != chosen.len() {
        return None;
    }
    for (event, (index, position, has_time)) in events.iter_mut().zip(chosen) {
        event.index = index;
        if !has_time {
            event.time_ns = position;
        }
    }
    history::pair(events).ok()
}
