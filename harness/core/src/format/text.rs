//! Jepsen's `history.txt` and its log: an operation a line, in columns, the error last.
//!
//! ```text
//! 0⇥:info⇥:write⇥2⇥:timeout
//! 2021-02-26 11:42:48,813{GMT}⇥INFO⇥[jepsen worker 1] jepsen.util: 1⇥:ok⇥:read⇥[0 2]
//! INFO [2019-04-01 11:25:23,791] jepsen worker 1 - jepsen.util 1⇥:ok⇥:read⇥2
//! INFO [2026-01-05 10:00:01,000] jepsen worker 1 - jepsen.print [12.034] 1⇥:ok⇥:read⇥2
//! ```
//!
//! - Columns are EDN forms separated by tabs or spaces. Only the error may be free text, on several lines.
//! - In a log, other lines are skipped and counted. In `history.txt` they are rejected, unless they continue
//!   an operation's error text.

use serde_json::{Value, json};

use super::{
    FormatError,
    assemble::{Assembler, Fields},
    edn::{EdnError, EdnReader},
    jepsen::{TORN, form, name, steps},
    lines,
};
use crate::event::{Event, OpError, Process};

/// One of these precedes each operation in a log.
const LOGGERS: [&str; 2] = ["jepsen.print", "jepsen.util"];
/// Valid values of the second column.
const TYPES: [&str; 4] = [":invoke", ":ok", ":fail", ":info"];

/// Whether a line is an operation by itself. It may be cut off.
pub(super) fn is_operation(line: &[u8]) -> bool {
    columns_offset(readable(line)) == Some(0)
}

/// Whether some line of a log is an operation. The last one may be cut off.
pub(super) fn is_log(text: &[u8]) -> bool {
    lines(text).any(|(_, line)| columns_offset(readable(line)).is_some_and(|begin| begin > 0))
}

/// The longest prefix that is valid UTF-8.
fn readable(line: &[u8]) -> &str {
    let end = std::str::from_utf8(line).map_or_else(|error| error.valid_up_to(), str::len);
    std::str::from_utf8(&line[..end]).unwrap_or_default()
}

/// Whether a word can be a process. Rules out `{:type :ok …`, whose second word is also a type.
fn is_process(word: &str) -> bool {
    word.starts_with(|first: char| first.is_alphanumeric() || ":-\"".contains(first))
}

/// Whether a line may be an operation that is cut off before the end of its type.
fn is_truncated_operation(line: &str) -> bool {
    let mut columns = line.split_ascii_whitespace();
    let begins_type = |word: &str| TYPES.iter().any(|known| known.starts_with(word));
    columns.next().is_some_and(is_process)
        && columns.next().is_none_or(begins_type)
        && columns.next().is_none()
}

/// The offset of the first column, if the line is an operation.
fn columns_offset(line: &str) -> Option<usize> {
    let typed = |from: usize| {
        let mut columns = line[from..].split_ascii_whitespace();
        columns.next().is_some_and(is_process)
            && columns.next().is_some_and(|word| TYPES.contains(&word))
    };
    if typed(0) {
        return Some(0);
    }
    let messages = LOGGERS.iter().filter_map(|logger| {
        let message = line.split_once(logger)?.1;
        Some(
            message
                .strip_prefix(" - ")
                .unwrap_or_else(|| message.trim_start_matches(':')),
        )
    });
    let mut offsets = messages
        .chain([line])
        .map(|message| line.len() - without_time(message).len());
    offsets.find(|from| typed(*from))
}

/// Strips white space and a leading time in brackets.
fn without_time(message: &str) -> &str {
    let message = message.trim_start();
    match message
        .strip_prefix('[')
        .and_then(|rest| rest.split_once(']'))
    {
        Some((time, rest)) if !time.contains('{') => rest.trim_start(),
        _ => message,
    }
}

pub(super) fn read(bytes: &[u8]) -> Result<(Vec<Event>, Vec<String>), FormatError> {
    let mut assembler = Assembler::default();
    let (mut logged, mut explained, mut torn) = (false, false, false);
    let mut other_lines = 0_u64;
    for (start, line) in lines(bytes) {
        let text = std::str::from_utf8(line)
            .map_err(|_| FormatError::at(bytes, start, "a line that is not UTF-8"))?
            .trim_end();
        let is_cut = !line.ends_with(b"\n") && !line.ends_with(b"\r");
        let Some(begin) = columns_offset(text).filter(|begin| !logged || *begin > 0) else {
            let fits = text.is_empty() || explained || logged || assembler.count() == 0;
            if !fits && is_cut && is_truncated_operation(text) {
                torn = true;
                break;
            }
            if !fits {
                let detail =
                    "expected process, type, f and value with tabs between, as in 0 :ok :read 5";
                return Err(FormatError::at(bytes, start, detail));
            }
            other_lines += u64::from(!text.is_empty());
            continue;
        };
        logged |= begin > 0;
        let fields = match columns(&text[begin..]) {
            Ok(fields) => fields,
            // A last line without a newline may be truncated.
            Err(error) if error.torn && is_cut => {
                torn = true;
                break;
            }
            Err(error) => {
                let offset = start + begin + error.offset;
                return Err(FormatError::at(bytes, offset, error.detail));
            }
        };
        explained = fields.error.is_some();
        assembler
            .push(fields)
            .map_err(|detail| FormatError::at(bytes, start + begin, detail))?;
    }
    let mut remarks = assembler.remarks();
    if other_lines > 0 {
        remarks.push(format!("{other_lines} lines are not operations"));
    }
    if torn {
        remarks.push(TORN.to_owned());
    }
    Ok((assembler.events, remarks))
}

/// The columns of an operation.
fn columns(text: &str) -> Result<Fields, EdnError> {
    let mut reader = EdnReader::new(text.as_bytes());
    let mut column = || match reader.next_value()? {
        Some(value) => Ok(value),
        None => Err(reader.error("a column is missing")),
    };
    let (process, kind, f) = (column()?, column()?, column()?);
    let value = column()?;
    let rest = text[reader.offset()..].trim();
    Ok(Fields {
        process: Some(process),
        kind: Some(kind),
        f: Some(f),
        value,
        error: (!rest.is_empty()).then(|| error(rest)),
        ..Fields::default()
    })
}

/// Parses the error column as EDN, or else keeps it as text.
fn error(text: &str) -> Value {
    let mut reader = EdnReader::new(text.as_bytes());
    match (reader.next_value(), reader.peek()) {
        (Ok(Some(form)), Ok(None)) => form,
        _ => json!(["other", text]),
    }
}

/// The line offset of the operation with this number.
pub(super) fn offset(bytes: &[u8], number: usize) -> Option<usize> {
    let logged = is_log(bytes);
    let is_one = |line| columns_offset(readable(line)).is_some_and(|begin| begin > 0 || !logged);
    lines(bytes)
        .filter(|(_, line)| is_one(line))
        .map(|(start, _)| start)
        .nth(number)
}

/// Appends an event as a line of `history.txt`, which has neither times nor nodes.
pub(super) fn encode(event: &Event, into: &mut Vec<u8>) {
    match event.process {
        Process::Client(number) => into.extend_from_slice(number.to_string().as_bytes()),
        Process::Nemesis => into.extend_from_slice(b":nemesis"),
    }
    into.extend_from_slice(b"\t:");
    into.extend_from_slice(event.event_type.as_str().as_bytes());
    into.push(b'\t');
    name(&event.f, into);
    into.push(b'\t');
    match (&*event.f, &event.value) {
        ("txn", Value::Array(items)) => steps(items, into),
        (_, value) => form(value, into),
    }
    if let Some(OpError { kind, message }) = &event.error {
        into.extend_from_slice(b"\t[");
        name(kind, into);
        into.push(b' ');
        form(&json!(message), into);
        into.push(b']');
    }
    into.push(b'\n');
}

#[cfg(test)]
mod tests {
    use super::{
        super::{Format, read, read_events, write},
        *,
    };

    const HISTORY: &str = "0\t:invoke\t:write\t2\n\
        0\t:info\t:write\t2\t:timeout\n\
        :nemesis\t:info\t:start\t{\"n1\" #{\"n2\"}}\n\
        1\t:invoke\t:txn\t[[:r 3 nil]]\n\
        1\t:fail\t:txn\t[[:r 3 nil]]\t[:abort \"a;b\"]\n";

    /// The same history as a log with this line prefix.
    fn logged(prefix: &str) -> String {
        let mut log = "2021-02-26 INFO [main] jepsen.core: Running test\n".to_owned();
        for line in HISTORY.lines() {
            log += &format!("{prefix}{line}\nnode n1 says: 5 things\n");
        }
        log
    }

    #[test]
    fn the_forms_that_jepsen_prints_are_one_history() {
        let (events, _) = read_events(HISTORY.as_bytes(), Format::JepsenText).unwrap();
        assert_eq!(events.len(), 5);
        assert_eq!(events[1].error.as_ref().unwrap().kind, "timeout");
        assert_eq!(events[4].error.as_ref().unwrap().message, "a;b");
        assert_eq!(events[3].value, json!([["r", 3, null]]));
        for text in [
            HISTORY.replace('\t', "   "),
            HISTORY.replace('\n', "\r\n"),
            HISTORY.replace('\n', "\r"),
            format!("\u{feff}{HISTORY}"),
            logged("2021-02-26 11:42:48,813{GMT}\tINFO\t[jepsen worker 1] jepsen.util: "),
            logged("INFO [2019-04-01 11:25:23,791] jepsen worker 1 - jepsen.util "),
            logged("2026-01-05 10:00:01,000{GMT}\tINFO\t[jepsen worker 0] jepsen.print: "),
            logged("INFO [2026-01-05 10:00:01,000] jepsen worker 1 - jepsen.print [ 12.034 s]\t"),
            logged("INFO  jepsen.print - "),
            logged("INFO  jepsen.util - [12034] "),
            logged("[10:00:01] "),
        ] {
            assert_eq!(
                Format::detect(text.as_bytes()),
                Format::JepsenText,
                "{text}"
            );
            let (same, _) = read_events(text.as_bytes(), Format::JepsenText).unwrap();
            assert_eq!(same, events, "{text}");
        }
        let mut again = Vec::new();
        write(&events, Format::JepsenText, &mut again).unwrap();
        let (same, _) = read_events(&again, Format::JepsenText).unwrap();
        assert_eq!(same, events);
    }

    #[test]
    fn an_error_of_several_lines_is_passed_over_and_a_damaged_line_is_not() {
        let input = "0\t:invoke\t:read\tnil\n0\t:info\t:read\tnil\tno route to host (n1)\n  at Socket.connect\n";
        let history = read(input.as_bytes(), Format::JepsenText).unwrap();
        let error = history.operations[0].error.as_ref().unwrap();
        assert_eq!(error.message, "no route to host (n1)");
        for (line, expected) in [
            ("0\t:okay\t:read\t5", "line 2, column 1: expected process"),
            ("0\t:ok\t:read\t[5", "line 2, column 15: "),
            ("0\t:ok\t:read", "line 2, column 12: a column is missing"),
            ("1\t:ok\t:read\t5", "line 2, column 1: event 1: process 1 "),
        ] {
            let text = format!("0\t:invoke\t:read\tnil\n{line}\n");
            let error = read(text.as_bytes(), Format::JepsenText).unwrap_err();
            assert!(error.to_string().starts_with(expected), "{error}");
        }
        for line in [
            "0\t:ok\t:read\t[5",
            "0\t:ok\t:read\t",
            "0\t:ok\t:read",
            "0\t:ok",
            "0\t:o",
            "0\t",
            "0",
        ] {
            let text = format!("0\t:invoke\t:read\tnil\n{line}");
            let (events, remarks) = read_events(text.as_bytes(), Format::JepsenText).unwrap();
            assert_eq!((events.len(), remarks.len()), (1, 2), "{remarks:?}");
        }
    }
}
