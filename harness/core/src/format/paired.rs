//! Pairs the events of a file into a history.
//!
//! - Values stay unparsed ([`LazyValue`]), so they take no extra memory.
//! - A pairing error has a line and column if the format has events. They are computed only on error.
//! - If there are no client invocations, each completion becomes an instantaneous operation. A remark warns
//!   that this can imply a real-time order that never existed.

use std::sync::Arc;

use super::{
    Format, FormatError,
    edn::EdnReader,
    jepsen::{EnclosingBrackets, each_object, object, operation},
    porcupine,
    raw::{Head, Payload, each_event, each_event_ahead},
    spend_for_events, text,
};
use crate::{
    event::{EventType, Process},
    history::{History, HistoryError, Operation, Pairing},
    lazy::{HistoryText, LazyValue},
    verdict::Budget,
};

/// The size of an operation plus the minimum that checkers and the report keep for it.
const OPERATION_BYTES: usize = size_of::<Operation>() + 64;
/// Events between budget checks.
const SPEND_EVERY: usize = 1 << 12;

/// Reads and pairs all events with `threads` helper threads.
pub(super) fn read(
    text: &Arc<HistoryText>,
    threads: usize,
    budget: &dyn Budget,
) -> Result<History, FormatError> {
    let mut pass = Pass::new(text, budget);
    let mut remarks = pass.read(threads);
    let unpaired = matches!(
        remarks,
        Err(FormatError::History(HistoryError::Pairing { .. }))
    );
    if unpaired && !pass.saw_invocation && !has_invocation(text)? {
        pass = Pass::new(text, budget);
        pass.completions_only = true;
        remarks = pass.read(threads);
    }
    let mut remarks = remarks.map_err(|error| pass.located(error))?;
    if pass.completions_only {
        remarks.push(format!(
            "none of {} events is an invocation: each is treated as an instantaneous operation, with new indices. Nothing is concurrent then, so a real-time violation may be false",
            pass.event_count
        ));
    }
    let mut history = pass.pairing.history;
    history.remarks = remarks;
    Ok(history)
}

/// Whether there is any client invocation.
fn has_invocation(text: &HistoryText) -> Result<bool, FormatError> {
    let mut begins = false;
    let mut visit = |head: Head, _: Payload<'_>| {
        begins |= head.process != Process::Nemesis && head.event_type == EventType::Invoke;
        Ok(())
    };
    let mut release = |end| text.release(0..end);
    each_event(text.bytes(), text.format(), &mut visit, &mut release)?;
    Ok(begins)
}

/// One pass over a text.
struct Pass<'a> {
    text: &'a Arc<HistoryText>,
    budget: &'a dyn Budget,
    /// There are no invocations, so one is synthesized for each completion.
    completions_only: bool,
    /// Whether a client invocation was read.
    saw_invocation: bool,
    event_count: usize,
    next_index: u64,
    pairing: Pairing,
}

impl<'a> Pass<'a> {
    fn new(text: &'a Arc<HistoryText>, budget: &'a dyn Budget) -> Self {
        Self {
            text,
            budget,
            completions_only: false,
            saw_invocation: false,
            event_count: 0,
            next_index: 0,
            pairing: Pairing::default(),
        }
    }

    /// Returns remarks for the user.
    fn read(&mut self, threads: usize) -> Result<Vec<String>, FormatError> {
        let text = self.text;
        each_event_ahead(
            text.bytes(),
            text.format(),
            threads,
            &|doubtful: &mut bool, usual| *doubtful |= usual.text().check().is_err(),
            &mut |head, payload, doubtful| {
                self.spend()?;
                let value = match payload {
                    Payload::Value(value, _) => value.into(),
                    Payload::Text(value) => {
                        if doubtful.is_none_or(|doubtful| *doubtful) {
                            value.check()?;
                        }
                        LazyValue::at(text, value.offset())
                    }
                };
                Ok(self.push(head, value)?)
            },
            &mut |end| text.release(0..end),
        )
    }

    fn push(&mut self, head: Head, value: LazyValue) -> Result<(), HistoryError> {
        self.event_count += 1;
        let is_client = head.process != Process::Nemesis;
        self.saw_invocation |= is_client && head.event_type == EventType::Invoke;
        if !self.completions_only {
            return self.pairing.push(head, value);
        }
        if is_client {
            let invocation = Head {
                index: self.next_index,
                event_type: EventType::Invoke,
                error: None,
                ..head.clone()
            };
            self.next_index += 1;
            self.pairing.push(invocation, value.clone())?;
        }
        let index = self.next_index;
        self.next_index += 1;
        self.pairing.push(Head { index, ..head }, value)
    }

    /// An error if the operations so far take too much memory.
    fn spend(&self) -> Result<(), FormatError> {
        if self.event_count == 0 || !self.event_count.is_multiple_of(SPEND_EVERY) {
            return Ok(());
        }
        let used = self.pairing.history.operations.len() * OPERATION_BYTES;
        let text = self.text.bytes();
        spend_for_events(self.budget, used as u64, self.event_count, text)
            .map_err(FormatError::Exhausted)
    }

    /// Adds line and column to a pairing error. Synthesized invocations always pair, so the event is in the
    /// file.
    fn located(&self, error: FormatError) -> FormatError {
        let FormatError::History(error @ HistoryError::Pairing { .. }) = error else {
            return error;
        };
        let bytes = self.text.bytes();
        match offset(bytes, self.text.format(), self.event_count - 1) {
            Some(offset) => FormatError::at(bytes, offset, error.to_string()),
            None => error.into(),
        }
    }
}

/// Where an event starts, by its number in the file; None if the format has no events.
fn offset(bytes: &[u8], format: Format, number: usize) -> Option<usize> {
    match format {
        Format::Ours => of_lines(bytes, number),
        Format::Edn | Format::PorcupineKv => of_forms(bytes, number),
        Format::JepsenJson => of_objects(bytes, number),
        Format::JepsenText => text::offset(bytes, number),
        Format::PorcupineEtcd => porcupine::offset(bytes, number),
        Format::Awdit | Format::Plume | Format::Dbcop => None,
    }
}

fn of_lines(bytes: &[u8], number: usize) -> Option<usize> {
    let mut end = 0;
    let lines = bytes.split_inclusive(|byte| *byte == b'\n').map(|line| {
        end += line.len();
        (end - line.trim_ascii_start().len(), line)
    });
    lines
        .skip(1)
        .filter(|(_, line)| !line.trim_ascii().is_empty())
        .map(|(start, _)| start)
        .nth(number)
}

fn of_forms(bytes: &[u8], number: usize) -> Option<usize> {
    let (mut reader, mut around) = (EdnReader::new(bytes), EnclosingBrackets::default());
    for _ in 0..number {
        if !around.find(&mut reader).ok()? {
            return None;
        }
        operation(&mut reader).ok()?;
    }
    around.find(&mut reader).ok()?.then(|| reader.offset())
}

fn of_objects(bytes: &[u8], number: usize) -> Option<usize> {
    let (mut left, mut found) = (number, None);
    // Returning `None` stops the iteration.
    let read = each_object(bytes, &mut |at| {
        if left == 0 {
            found = Some(at);
            return Ok(None);
        }
        left -= 1;
        Ok(object(bytes, at)?.map(|(_, end)| end))
    });
    read.ok().and(found)
}

#[cfg(test)]
mod tests {
    use super::super::read;
    use super::*;
    use crate::history;

    #[test]
    fn events_that_do_not_pair_up_are_located() {
        let edn = "; first\n[{:type :info, :process :nemesis, :f :x}\n {:type :invoke, :process 0, :f :x}\n  {:type :ok, :process 1, :f :x}]";
        let json = "[{\"type\":\"invoke\",\"process\":0,\"f\":\"x\"},\n\n {\"type\":\"ok\",\"process\":1,\"f\":\"x\"}]";
        let line = |process: u32, kind: &str| {
            format!(
                "{{\"index\":0,\"time_ns\":0,\"process\":{process},\"type\":\"{kind}\",\"f\":\"x\"}}\n"
            )
        };
        let ours = format!(
            "{}{}\n {}",
            history::encode_header(),
            line(0, "invoke"),
            line(1, "ok")
        );
        let log = "other\nINFO  jepsen.util - 4\t:invoke\t:read\tnil\nmore\nINFO  jepsen.util - 5\t:ok\t:read\t1\n";
        for (text, format, place) in [
            (edn, Format::Edn, "line 4, column 3: event 2: process 1 "),
            (
                json,
                Format::JepsenJson,
                "line 3, column 2: event 1: process 1 ",
            ),
            (
                &*ours,
                Format::Ours,
                "line 4, column 2: event 0: process 1 ",
            ),
            (
                log,
                Format::PorcupineEtcd,
                "line 4, column 1: event 1: process 5 ",
            ),
        ] {
            for text in [text.to_owned(), format!("\u{feff}{text}")] {
                let error = read(text.as_bytes(), format).unwrap_err().to_string();
                assert!(error.starts_with(place), "{error}");
            }
        }
        let twice = "{:type :invoke, :process 0, :f :x}\n{:type :invoke, :process 0, :f :x}";
        let error = read(twice.as_bytes(), Format::Edn).unwrap_err().to_string();
        assert!(error.starts_with("line 2, column 1: event 1: "), "{error}");
    }

    #[test]
    fn completions_alone_are_operations() {
        let text = "{:type :ok, :process 0, :f :write, :value 1, :index 5, :time 9}
            {:type :info, :process :nemesis, :f :kill}
            {:type :fail, :process 0, :f :read, :value nil, :error :busy}";
        let history = read(text.as_bytes(), Format::Edn).unwrap();
        let actual: Vec<_> = history
            .operations
            .iter()
            .map(|one| {
                (
                    one.index,
                    one.invoked_ns,
                    one.completed_index,
                    one.outcome.as_str(),
                )
            })
            .collect();
        assert_eq!(actual, [(0, 9, Some(1), "ok"), (3, 2, Some(4), "fail")]);
        assert_eq!(history.operations[0].input, history.operations[0].output);
        assert_eq!(history.nemesis.len(), 1);
        let warns = |remark: &String| remark.contains("Nothing is concurrent");
        assert!(history.remarks.iter().any(warns), "{:?}", history.remarks);
        // One invocation is enough: the others are missing then.
        let one = format!("{{:type :invoke, :process 7, :f :write, :value 1}}\n{text}");
        let error = read(one.as_bytes(), Format::Edn).unwrap_err().to_string();
        assert!(error.starts_with("line 2, column 1: "), "{error}");
    }
}
