//! Streams events with unparsed values, for histories too large to hold as value trees.
//!
//! - Events, remarks and errors equal those of [`read_events`](super::read_events). Only common line shapes
//!   are parsed here; the general reader handles the rest.
//! - Memory use does not grow with the history.
//! - `consumed` receives the current offset, so the caller can release pages of a mapped file.

mod ahead;
mod fast;
mod payload;

use std::sync::Arc;

use serde_json::Value;

pub use ahead::{EachAhead, FastPathLine, each_event_ahead};
use fast::{BorrowedFields, FieldNames, parse_fast};
pub use payload::{Payload, ValueText};

use super::{
    Format, FormatError,
    assemble::{Assembler, Stamp},
    cursor::{Cursor, Syntax},
    edn::{EdnError, EdnReader},
    jepsen::{EnclosingBrackets, each_object, json_remarks, object, operation},
};
use crate::{
    event::{Event, EventType, OpError, Process},
    history,
};

/// Bytes between two calls of `consumed`.
pub(super) const CONSUMED_EVERY_BYTES: usize = 32 * 1024 * 1024;

/// An event without its value.
#[derive(Clone, Debug, PartialEq)]
pub struct Head {
    /// As [`Event::index`].
    pub index: u64,
    /// As [`Event::time_ns`].
    pub time_ns: u64,
    /// As [`Event::process`].
    pub process: Process,
    /// As [`Event::node`].
    pub node: Option<Arc<str>>,
    /// As [`Event::event_type`].
    pub event_type: EventType,
    /// As [`Event::f`].
    pub f: Arc<str>,
    /// As [`Event::error`].
    pub error: Option<Arc<OpError>>,
}

/// The callback for each event.
pub type Each<'e, 'a> = dyn FnMut(Head, Payload<'a>) -> Result<(), FormatError> + 'e;

/// Passes each event to `each` in order and returns remarks for the user.
///
/// # Errors
/// If the input is malformed or `each` fails.
pub fn each_event<'a>(
    bytes: &'a [u8],
    format: Format,
    each: &mut Each<'_, 'a>,
    consumed: &mut dyn FnMut(usize),
) -> Result<Vec<String>, FormatError> {
    let (mut names, mut assembler) = (NameCache::default(), Assembler::default());
    match format {
        Format::Ours => {
            let from = header_end(bytes)?;
            ours(
                bytes,
                from,
                &mut names,
                each,
                &mut ReadProgress::new(consumed),
            )
        }
        Format::Edn => {
            let mut progress = ReadProgress::new(consumed);
            edn(bytes, 0, (&mut assembler, &mut names), each, &mut progress)
        }
        Format::JepsenJson => {
            let mut progress = ReadProgress::new(consumed);
            json(bytes, (&mut assembler, &mut names), each, &mut progress)
        }
        other => {
            let (events, remarks) = super::read_events(bytes, other)?;
            for event in events {
                let (head, value) = parts(event);
                each(head, Payload::Value(value, None))?;
            }
            Ok(remarks)
        }
    }
}

pub(crate) fn parts(event: Event) -> (Head, Value) {
    let head = Head {
        index: event.index,
        time_ns: event.time_ns,
        process: event.process,
        node: event.node,
        event_type: event.event_type,
        f: event.f,
        error: event.error.map(Arc::new),
    };
    (head, event.value)
}

/// Reports the current offset periodically.
struct ReadProgress<'p> {
    consumed: &'p mut dyn FnMut(usize),
    next: usize,
}

impl<'p> ReadProgress<'p> {
    fn new(consumed: &'p mut dyn FnMut(usize)) -> Self {
        Self {
            consumed,
            next: CONSUMED_EVERY_BYTES,
        }
    }

    fn at(&mut self, offset: usize) {
        if offset >= self.next {
            (self.consumed)(offset);
            self.next = offset + CONSUMED_EVERY_BYTES;
        }
    }
}

/// Interns names; most events share a few.
#[derive(Default)]
struct NameCache(Vec<Arc<str>>);

const NAMES_LIMIT: usize = 32;

impl NameCache {
    fn shared(&mut self, name: &[u8]) -> Arc<str> {
        if let Some(known) = self.0.iter().find(|known| known.as_bytes() == name) {
            return Arc::clone(known);
        }
        // A cursor's names are of ASCII alone.
        let shared: Arc<str> = Arc::from(&*String::from_utf8_lossy(name));
        if self.0.len() < NAMES_LIMIT {
            self.0.push(Arc::clone(&shared));
        }
        shared
    }
}

/// Reads EDN from `from`, the start of an operation or of the input.
fn edn<'a>(
    bytes: &'a [u8],
    from: usize,
    (assembler, names): (&mut Assembler, &mut NameCache),
    each: &mut Each<'_, 'a>,
    progress: &mut ReadProgress<'_>,
) -> Result<Vec<String>, FormatError> {
    let mut around = EnclosingBrackets::default();
    let mut reader = EdnReader::starting_at(bytes, from);
    let mut torn = false;
    loop {
        // Usually the next line starts with its operation.
        let at = reader.offset();
        let next = bytes.get(at..at + 2);
        if next == Some(b"\n{") {
            reader.seek(at + 1);
        }
        match around.find(&mut reader) {
            Ok(true) => {}
            Ok(false) => break,
            Err(error) if error.torn => {
                torn = true;
                break;
            }
            Err(error) => return Err(error.located(bytes)),
        }
        let start = reader.offset();
        progress.at(start);
        let mut cursor = Cursor::new(bytes, start, Syntax::Edn);
        if let Some((head, text)) =
            parse_fast(&mut cursor, FieldNames::Jepsens).and_then(|fields| {
                let text = text(bytes, &fields, Syntax::Edn)?;
                Some((stamped(&fields, assembler, names)?, text))
            })
        {
            reader.seek(cursor.at());
            each(head, Payload::Text(text))?;
            continue;
        }
        match operation(&mut reader) {
            Ok(fields) => {
                let event = assembler
                    .make(fields)
                    .map_err(|detail| FormatError::at(bytes, start, detail))?;
                let (head, value) = parts(event);
                let of = ValueText::at(bytes, start, Syntax::Edn);
                each(head, Payload::Value(value, Some(of)))?;
            }
            Err(EdnError { torn: true, .. }) => {
                torn = true;
                break;
            }
            Err(error) => return Err(error.located(bytes)),
        }
    }
    let mut remarks = assembler.remarks();
    if torn {
        remarks.push(super::jepsen::TORN.to_owned());
    }
    if assembler.count() == 0 {
        return Err(FormatError::Empty {
            format: Format::Edn.name(),
        });
    }
    Ok(remarks)
}

/// Reads Jepsen's JSON objects, bare or in one array.
fn json<'a>(
    bytes: &'a [u8],
    (assembler, names): (&mut Assembler, &mut NameCache),
    each: &mut Each<'_, 'a>,
    progress: &mut ReadProgress<'_>,
) -> Result<Vec<String>, FormatError> {
    let torn = each_object(bytes, &mut |at| {
        progress.at(at);
        let mut cursor = Cursor::new(bytes, at, Syntax::Json);
        if let Some((head, text)) =
            parse_fast(&mut cursor, FieldNames::Jepsens).and_then(|fields| {
                let text = text(bytes, &fields, Syntax::Json)?;
                Some((stamped(&fields, assembler, names)?, text))
            })
        {
            each(head, Payload::Text(text))?;
            return Ok(Some(cursor.at()));
        }
        let Some((fields, end)) = object(bytes, at)? else {
            return Ok(None);
        };
        let event = assembler
            .make(fields)
            .map_err(|detail| FormatError::at(bytes, at, detail))?;
        let (head, value) = parts(event);
        let of = ValueText::at(bytes, at, Syntax::Json);
        each(head, Payload::Value(value, Some(of)))?;
        Ok(Some(end))
    })?;
    if assembler.count() == 0 {
        return Err(FormatError::Empty {
            format: Format::JepsenJson.name(),
        });
    }
    Ok(json_remarks(assembler, torn))
}

/// The value of a line.
fn text<'a>(bytes: &'a [u8], fields: &BorrowedFields<'a>, syntax: Syntax) -> Option<ValueText<'a>> {
    let (start, end) = fields.value?;
    Some(ValueText {
        bytes,
        start,
        end,
        syntax,
    })
}

fn stamped(
    fields: &BorrowedFields<'_>,
    assembler: &mut Assembler,
    names: &mut NameCache,
) -> Option<Head> {
    let (process, event_type, f) = (fields.process?, fields.event_type?, fields.f?);
    let process = match process {
        Process::Client(number) => assembler.client(number)?,
        Process::Nemesis => process,
    };
    let Stamp { index, time_ns } = assembler.stamp(fields.index, fields.time_ns);
    Some(Head {
        index,
        time_ns,
        process,
        node: fields.node.map(|node| names.shared(node)),
        event_type,
        f: names.shared(f),
        error: fields.error.clone(),
    })
}

/// Where the line that holds this byte ends.
fn line_end(bytes: &[u8], from: usize) -> usize {
    bytes[from..]
        .iter()
        .position(|byte| *byte == b'\n')
        .map_or(bytes.len(), |at| from + at + 1)
}

/// Where the header of our own format ends.
fn header_end(bytes: &[u8]) -> Result<usize, FormatError> {
    let end = line_end(bytes, 0);
    history::check_header(&bytes[..end])?;
    Ok(end)
}

/// Reads our format from `from`, the start of a line after the header.
fn ours<'a>(
    bytes: &'a [u8],
    from: usize,
    names: &mut NameCache,
    each: &mut Each<'_, 'a>,
    progress: &mut ReadProgress<'_>,
) -> Result<Vec<String>, FormatError> {
    let mut remarks = Vec::new();
    let mut at = from;
    while at < bytes.len() {
        progress.at(at);
        let mut cursor = Cursor::new(bytes, at, Syntax::Json);
        // JSON white space includes newlines, but an event must stay on one line.
        let one_line = |cursor: &Cursor<'_>| {
            cursor.peek().is_none_or(|byte| byte == b'\n')
                && !bytes[at..cursor.at()].contains(&b'\n')
        };
        let fields = parse_fast(&mut cursor, FieldNames::Ours).filter(|_| one_line(&cursor));
        if let Some((head, text)) = fields.and_then(|fields| {
            let text = text(bytes, &fields, Syntax::Json)?;
            Some((complete(&fields, names)?, text))
        }) {
            at = cursor.at() + 1;
            each(head, Payload::Text(text))?;
            continue;
        }
        let end = line_end(bytes, at);
        let line = &bytes[at..end];
        let number = || 1 + bytes[..at].iter().filter(|byte| **byte == b'\n').count();
        if line.trim_ascii().is_empty() {
            at = end;
            continue;
        }
        if history::is_torn(line) {
            remarks.push(history::torn_line(line.len(), number()));
            break;
        }
        // Lines before are counted only for an error.
        let event = match history::event_of_line(line, 0) {
            Ok(event) => event,
            Err(_) => history::event_of_line(line, number())?,
        };
        let (head, value) = parts(event);
        let of = ValueText::at(bytes, at, Syntax::Json);
        each(head, Payload::Value(value, Some(of)))?;
        at = end;
    }
    Ok(remarks)
}

fn complete(fields: &BorrowedFields<'_>, names: &mut NameCache) -> Option<Head> {
    Some(Head {
        index: fields.index?,
        time_ns: fields.time_ns?,
        process: fields.process?,
        node: fields.node.map(|node| names.shared(node)),
        event_type: fields.event_type?,
        f: names.shared(fields.f?),
        error: fields.error.clone(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Events by this module, or the error.
    fn raw(bytes: &[u8], format: Format) -> Result<(Vec<Event>, Vec<String>), String> {
        let mut events = Vec::new();
        let remarks = each_event(
            bytes,
            format,
            &mut |head, payload| {
                events.push(Event {
                    index: head.index,
                    time_ns: head.time_ns,
                    process: head.process,
                    node: head.node,
                    event_type: head.event_type,
                    f: head.f,
                    value: payload.value()?,
                    error: head.error.map(Arc::unwrap_or_clone),
                });
                Ok(())
            },
            &mut |_| {},
        )
        .map_err(|error| error.to_string())?;
        Ok((events, remarks))
    }

    fn general(bytes: &[u8], format: Format) -> Result<(Vec<Event>, Vec<String>), String> {
        super::super::read_events(bytes, format).map_err(|error| error.to_string())
    }

    const EDN: &[&str] = &[
        "{:index 0, :time 1, :process 3, :type :invoke, :f :txn, :value [[:append 1 2] [:r 1 nil]]}\n",
        "{:index 1 :time 4 :type :ok :value [[:append 1 2] [:r :x [1 2 -3]]] :process 3 :f :txn}\n",
        "{:type :info, :process :nemesis, :f :partition, :value nil, :time 7, :index 9}\n",
        "{:index 4, :time 8, :process 4, :type :fail, :f :txn, :value [[:r 1 [2.5 \"a]\" \\] #{1}]]], :error [:busy \"x\"], :node \"n1\"}\n",
        "{:process 5, :type :invoke, :f :txn, :value 5N, :key 3}\n",
        "{:type :invoke, :value [[:r 1 nil]]} {:type :ok, :value [[:r 1 [] ; no more\n]]}\n",
        "{:index 2, :time 1, :process +7, :type :invoke, :f :txn, :value #_ 5 [1 007]}\n",
        "{:index 3, :time 1, :process 7, :type :fail, :f :txn, :value ^:a [##NaN #\"\\d\\\"\" #{3 1}], :error #object[a.b 0x1f \"c\"]}\n",
        "#jepsen.history.Op{:index 70, :time 1, :process 8, :type :invoke, :f :txn, :value (1 2)}\n",
    ];

    const OURS: &[&str] = &[
        "{\"index\":0,\"time_ns\":1,\"process\":3,\"node\":\"n1\",\"type\":\"invoke\",\"f\":\"txn\",\"value\":[[\"append\",1,2],[\"r\",1,null]]}\n",
        "{\"index\":1,\"time_ns\":2,\"process\":3,\"type\":\"fail\",\"f\":\"txn\",\"value\":[1, \"}\\\"]\", {\"a\":[]}],\"error\":{\"kind\":\"busy\",\"message\":\"\"}}\n",
        "  \n",
        "{\"time_ns\":5, \"index\":4,\"process\":\"nemesis\",\"type\":\"info\",\"f\":\"a\\u0062c\",\"value\":-1.5e3}\n",
        "{\"index\":5,\"time_ns\":2,\"process\":4,\"type\":\"ok\",\"f\":\"txn\"}\n",
        "{\"index\":6,\"time_ns\":2,\"process\":4,\"type\":\"ok\",\"f\":\"txn\",\"value\":[100000000000000000001]}\n",
        "{\"index\": 7, \"time_ns\": 2, \"process\": 5, \"type\": \"ok\", \"f\": \"txn\", \"value\": [1, 2]}\n",
    ];

    const JSON: &[&str] = &[
        "{\"index\":0,\"time\":1,\"process\":3,\"node\":\"n1\",\"type\":\"invoke\",\"f\":\"txn\",\"value\":[[\"append\",1,2],[\"r\",1,null]]}\n",
        "{\"index\":1,\"time\":2,\"process\":3,\"type\":\"fail\",\"f\":\"txn\",\"value\":[1, \"}\\\"]\", {\"a\":[]}],\"error\":[\"busy\",\"\"]}\n",
        "  \n",
        "{\"time\":5.0, \"index\":4,\"process\":\"nemesis\",\"type\":\"info\",\"f\":\"a\\u0062c\",\"value\":-1.5e3}\n",
        "{\"type\":\"invoke\",\"value\":[]}{\"type\":\"ok\",\"value\":null,\"key\":7}\n",
        "{\"process\": 4, \"type\": \"ok\", \"f\": \"txn\", \"value\": [1,\n 2], \"value\": [3]}\n",
    ];

    #[test]
    fn agrees_with_general_reader() {
        let header = history::encode_header();
        for (lines, format, head) in [
            (EDN, Format::Edn, ""),
            (OURS, Format::Ours, &*header),
            (JSON, Format::JepsenJson, ""),
        ] {
            let mut both = vec![head.to_owned() + &lines.concat()];
            assert!(general(both[0].as_bytes(), format).is_ok());
            for (index, line) in lines.iter().enumerate() {
                both.push(format!("{head}{line}"));
                // Every torn or damaged variant of a line among others.
                for cut in 0..line.len() {
                    if !line.is_char_boundary(cut) {
                        continue;
                    }
                    let before = lines[..index].concat();
                    both.push(format!("{head}{before}{}", &line[..cut]));
                    for odd in ["x", "]", "}", "\"", ",", " ", "9", "\n"] {
                        let (left, right) = line.split_at(cut);
                        let right = right.get(1..).unwrap_or("");
                        both.push(format!("{head}{before}{left}{odd}{right}"));
                    }
                }
            }
            for text in both {
                let (ours, theirs) = (
                    raw(text.as_bytes(), format),
                    general(text.as_bytes(), format),
                );
                match (&ours, &theirs) {
                    // The two readers may report different columns.
                    (Err(_), Err(_)) => {}
                    _ => assert_eq!(ours, theirs, "{text}"),
                }
            }
        }
        let array: Vec<&str> = JSON.iter().map(|line| line.trim()).collect();
        let array = array.join(",").replace(",,", ",").replace("}{", "},{");
        for end in 0..=array.len() {
            let text = format!("[{}", array.get(..end).unwrap_or_default());
            for text in [text.clone(), text + "]"] {
                let both = [raw, general].map(|read| read(text.as_bytes(), Format::JepsenJson));
                assert!(
                    both[0] == both[1] || both.iter().all(Result::is_err),
                    "{text}"
                );
            }
        }
        let whole = raw(format!("[{array}]").as_bytes(), Format::JepsenJson);
        assert_eq!(whole.map(|(events, _)| events.len()), Ok(6));
        let wrapped = format!("[{}]", EDN.concat());
        let both = [
            raw(wrapped.as_bytes(), Format::Edn),
            general(wrapped.as_bytes(), Format::Edn),
        ];
        assert!(both[0].is_ok() && both[0] == both[1]);
    }

    #[test]
    fn most_lines_are_read_without_values() {
        for (line, format) in [(EDN[0], Format::Edn), (JSON[0], Format::JepsenJson)] {
            let text = line.repeat(3);
            let mut texts = 0;
            let result = each_event(
                text.as_bytes(),
                format,
                &mut |_, payload| {
                    texts += usize::from(matches!(payload, Payload::Text(_)));
                    Ok(())
                },
                &mut |_| {},
            );
            assert!(result.is_ok());
            assert_eq!(texts, 3);
        }
    }
}
