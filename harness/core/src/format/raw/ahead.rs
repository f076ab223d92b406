//! Parses pieces of a file on helper threads and delivers the events in file order.
//!
//! - Events, remarks and errors equal those of [`each_event`] for any number of threads.
//! - Each event comes with the state that `prepare` built for its piece.
//! - From the first piece with a line that the fast path rejects, the calling thread continues alone, and
//!   events come without prepared state.

use std::ops::Range;

use super::{
    Assembler, BorrowedFields, FieldNames, Format, FormatError, Head, NameCache, Payload,
    ReadProgress, Syntax, ValueText, complete, each_event, edn, header_end, ours, parse_fast,
    stamped, text,
};
use crate::{
    event::{EventType, Process},
    format::Cursor,
    pieces::{self, PIECE_BYTES},
};

/// Files smaller than this are not worth a thread.
const PARALLEL_FROM_BYTES: usize = 2 * PIECE_BYTES;
/// Approximate size of an event in a file.
const EVENT_BYTES: usize = 128;

/// A line parsed by the fast path.
pub struct FastPathLine<'f, 'a> {
    fields: &'f BorrowedFields<'a>,
    event_type: EventType,
    text: ValueText<'a>,
}

impl<'a> FastPathLine<'_, 'a> {
    /// As [`Head::event_type`].
    pub fn event_type(&self) -> EventType {
        self.event_type
    }

    /// Whether it is a client's event of this kind of operation.
    pub fn is_clients(&self, f: &str) -> bool {
        matches!(self.fields.process, Some(Process::Client(_)))
            && self.fields.f == Some(f.as_bytes())
    }

    /// The unparsed value.
    pub fn text(&self) -> &ValueText<'a> {
        &self.text
    }
}

/// The callback for each event. All events of a piece share one prepared state.
pub type EachAhead<'e, 'a, S> =
    dyn FnMut(Head, Payload<'a>, Option<&mut S>) -> Result<(), FormatError> + 'e;

struct ParsedPiece<'a, S> {
    range: Range<usize>,
    lines: Vec<(BorrowedFields<'a>, ValueText<'a>)>,
    /// `None` if the fast path rejected a line.
    prepared: Option<S>,
}

enum ReadAheadStop {
    /// The fast path rejected the piece that starts at this offset.
    Unusual(usize),
    Failed(FormatError),
}

/// Like [`each_event`], with `threads` helper threads.
///
/// # Errors
/// If the input is malformed or `each` fails.
pub fn each_event_ahead<'a, S: Default + Send>(
    bytes: &'a [u8],
    format: Format,
    threads: usize,
    prepare: &(dyn Fn(&mut S, &FastPathLine<'_, 'a>) + Sync),
    each: &mut EachAhead<'_, 'a, S>,
    consumed: &mut dyn FnMut(usize),
) -> Result<Vec<String>, FormatError> {
    let syntax = match format {
        Format::Ours => Syntax::Json,
        _ => Syntax::Edn,
    };
    let helped = matches!(format, Format::Ours | Format::Edn)
        && threads > 0
        && bytes.len() >= PARALLEL_FROM_BYTES;
    if !helped {
        return each_event(
            bytes,
            format,
            &mut |head, payload| each(head, payload, None),
            consumed,
        );
    }
    let range = match syntax {
        Syntax::Json => header_end(bytes)?..bytes.len(),
        Syntax::Edn => 0..bytes.len(),
    };
    let mut assembler = Assembler::default();
    let mut names = NameCache::default();
    let mut progress = ReadProgress::new(consumed);
    let make = |number| {
        make(
            bytes,
            pieces::piece(bytes, &range, number, PIECE_BYTES),
            syntax,
            prepare,
        )
    };
    let take = |made: ParsedPiece<'a, S>| {
        let Some(mut prepared) = made.prepared else {
            return Err(ReadAheadStop::Unusual(made.range.start));
        };
        for (fields, text) in &made.lines {
            let head = match syntax {
                Syntax::Json => complete(fields, &mut names),
                Syntax::Edn => stamped(fields, &mut assembler, &mut names),
            };
            // The fast path has already rejected lines with missing fields.
            let Some(head) = head else { continue };
            each(head, Payload::Text(*text), Some(&mut prepared)).map_err(ReadAheadStop::Failed)?;
        }
        progress.at(made.range.end);
        Ok(())
    };
    let pieces = pieces::count(&range, PIECE_BYTES);
    let from = match pieces::map_ordered(pieces, threads, make, take) {
        Ok(()) => bytes.len(),
        Err(ReadAheadStop::Unusual(start)) => start,
        Err(ReadAheadStop::Failed(error)) => return Err(error),
    };
    let each = &mut |head, payload| each(head, payload, None);
    match syntax {
        Syntax::Json => ours(bytes, from, &mut names, each, &mut progress),
        Syntax::Edn => edn(
            bytes,
            from,
            (&mut assembler, &mut names),
            each,
            &mut progress,
        ),
    }
}

fn make<'a, S: Default>(
    bytes: &'a [u8],
    range: Range<usize>,
    syntax: Syntax,
    prepare: &(dyn Fn(&mut S, &FastPathLine<'_, 'a>) + Sync),
) -> ParsedPiece<'a, S> {
    let mut lines = Vec::with_capacity(range.len() / EVENT_BYTES);
    let mut prepared = S::default();
    let mut at = range.start;
    while at < range.end {
        let Some((fields, end)) = line(bytes, at, syntax) else {
            return ParsedPiece {
                range,
                lines: Vec::new(),
                prepared: None,
            };
        };
        let (Some(text), Some(event_type)) = (text(bytes, &fields, syntax), fields.event_type)
        else {
            return ParsedPiece {
                range,
                lines: Vec::new(),
                prepared: None,
            };
        };
        let usual = FastPathLine {
            fields: &fields,
            event_type,
            text,
        };
        prepare(&mut prepared, &usual);
        lines.push((fields, text));
        at = end;
    }
    ParsedPiece {
        range,
        lines,
        prepared: Some(prepared),
    }
}

/// Parses a line with exactly one event on the fast path. Also returns the offset of the next line.
fn line<'a>(bytes: &'a [u8], start: usize, syntax: Syntax) -> Option<(BorrowedFields<'a>, usize)> {
    let mut cursor = Cursor::new(bytes, start, syntax);
    let words = match syntax {
        Syntax::Json => FieldNames::Ours,
        Syntax::Edn => FieldNames::Jepsens,
    };
    let fields = parse_fast(&mut cursor, words)?;
    let end = cursor.at();
    let stamps = syntax == Syntax::Edn || fields.index.is_some() && fields.time_ns.is_some();
    let full = fields.process.is_some()
        && fields.event_type.is_some()
        && fields.f.is_some()
        && fields.value.is_some();
    let ends = bytes.get(end).is_none_or(|byte| *byte == b'\n');
    (stamps && full && ends && !bytes[start..end].contains(&b'\n'))
        .then(|| (fields, (end + 1).min(bytes.len())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history;

    const EDN: &str = "{:index 0, :process 3, :type :invoke, :f :txn, :value [[:append 1 2] [:r 1 nil]], :time 1}\n";
    const OURS: &str = "{\"index\":0,\"time_ns\":1,\"process\":3,\"node\":\"n1\",\"type\":\"invoke\",\"f\":\"txn\",\"value\":[[\"append\",1,2]]}\n";
    /// Unusual and malformed lines.
    const OTHERS: [&str; 10] = [
        "\n",
        "{:type :invoke, :f :txn, :value 5}\n",
        "{:process 1, :type :ok, :f :txn,\n :value 5}\n",
        "{:process 1, :type :ok, :f :txn, :value 5} {:process 1, :type :ok, :f :txn, :value 6}\n",
        "{:process 1, :type :ok, :f :txn, :value \"a\nb\"}\n",
        "]\n",
        "{\"time_ns\":5,\"index\":4,\"process\":\"nemesis\",\"type\":\"info\",\"f\":\"a\\u0062c\",\"value\":-1.5e3}\n",
        "{\"index\":0,\"time_ns\":1,\"process\":3,\"type\":\"invoke\",\"f\":\"txn\"}\n",
        "{\"index\":0,\"time_ns\":1,\"process\":3,\"type\":\"invoke\",\"f\":\"txn\",\"value\":1} \n",
        "{\"index\":0,\"time_ns\":1,\"process\":3,\"type\":\"inv",
    ];

    type CollectedEvents = (Vec<(Head, String)>, Result<Vec<String>, String>);

    /// Collects events and remarks, and asserts that each prepared state belongs to its event.
    fn collect_events(bytes: &[u8], format: Format, threads: usize) -> (CollectedEvents, usize) {
        let mut events = Vec::new();
        let mut ahead = 0;
        let remarks = each_event_ahead(
            bytes,
            format,
            threads,
            &|seen: &mut Vec<EventType>, usual| seen.push(usual.event_type()),
            &mut |head, payload, seen| {
                if let Some(seen) = seen {
                    assert_eq!(seen.remove(0), head.event_type);
                    ahead += 1;
                }
                let value = payload.value().map(|value| value.to_string());
                events.push((head, value.unwrap_or_default()));
                Ok(())
            },
            &mut |_| {},
        );
        ((events, remarks.map_err(|error| error.to_string())), ahead)
    }

    #[test]
    fn parallel_read_equals_sequential_read() {
        let header = history::encode_header();
        for (format, head, line) in [(Format::Edn, "", EDN), (Format::Ours, &*header, OURS)] {
            let half = line.repeat(PARALLEL_FROM_BYTES / line.len() + 1);
            let whole = format!("{head}{half}{half}");
            let count = whole.lines().count() - head.lines().count();
            assert_eq!(collect_events(whole.as_bytes(), format, 2).1, count);
            let mut texts = vec![whole.clone(), whole.trim_end().to_owned()];
            texts.extend(OTHERS.map(|other| format!("{head}{half}{other}{half}")));
            texts.extend(OTHERS.map(|other| format!("{head}{half}{half}{other}")));
            texts.push(format!("{half}{half}"));
            texts.push(format!("[{half}{half}]"));
            for text in texts {
                let alone = collect_events(text.as_bytes(), format, 0).0;
                for threads in [1, 2, 5] {
                    let together = collect_events(text.as_bytes(), format, threads).0;
                    let end = &text[text.len() - 200..];
                    assert!(together == alone, "{threads} threads: …{end}");
                }
            }
        }
    }
}
