//! Writes whole histories. Events that a format cannot represent are an error if they could affect a verdict.
//!
//! | format | can represent |
//! | --- | --- |
//! | ours, EDN, Jepsen's JSON | everything |
//! | [`Format::JepsenText`] | everything but times and nodes |
//! | [`Format::PorcupineEtcd`] | `read`, `write` and `cas` of one register, without a key, of whole numbers from 0 |
//! | [`Format::PorcupineKv`] | `get`, `put` and `append` (and `read` and `write`) of keys, of texts; numbers become texts; no indeterminate outcome |
//! | [`Format::Awdit`] | transactions of reads and writes of whole numbers; no aborted write, no read of the initial value |
//! | [`Format::Plume`] | the same, with both; 0 is never written |
//! | [`Format::Dbcop`] | the same, with both ([`super::dbcop`]) |

use std::collections::HashMap;

use serde_json::Value;
use thiserror::Error;

use super::{Format, MISMATCH, dbcop, write_events};
use crate::event::{Event, EventType, Process};

/// An event that the format cannot represent.
#[derive(Debug, Error, PartialEq, Eq)]
#[error("event {index}: {detail}")]
pub struct Unrepresentable {
    pub index: u64,
    pub detail: &'static str,
}

const UNKNOWN: &str = "its outcome is not known";
const NEVER_ENDED: &str = "it never ended";
const NO_TRANSACTION: &str = "it is not a transaction of reads and writes";
pub(super) const NO_NUMBER: &str = "it has a step that is not a read or write of a whole number";
const NO_REGISTER: &str =
    "it is not a read, write or compare-and-set of one register of whole numbers, without a key";
const NO_KEY_VALUE: &str = "it is not a get, put or append of a key and a text or a whole number";
const QUOTED: &str = "its text has a quote, a backslash or a line end";
const ABORTED: &str =
    "it failed with writes, which the format cannot represent (plume and dbcop can)";
const INITIAL: &str =
    "it read the initial value, which the format cannot represent (plume and dbcop can)";
const ZERO: &str = "it writes 0, which stands for the initial value";

/// Appends a whole history in a format.
///
/// # Errors
/// If the format cannot represent an event. `into` may then contain partial output.
pub fn write(events: &[Event], format: Format, into: &mut Vec<u8>) -> Result<(), Unrepresentable> {
    match format {
        Format::Ours | Format::Edn | Format::JepsenJson | Format::JepsenText => {
            write_events(events, format, into);
            Ok(())
        }
        Format::PorcupineEtcd => etcd(events, into),
        Format::PorcupineKv => key_value(events, into),
        Format::Awdit => awdit(events, into),
        Format::Plume => plume(events, into),
        Format::Dbcop => dbcop::write(events, into),
    }
}

pub(super) fn unrepresentable<T>(
    event: &Event,
    detail: &'static str,
) -> Result<T, Unrepresentable> {
    Err(Unrepresentable {
        index: event.index,
        detail,
    })
}

fn of_clients(events: &[Event]) -> impl Iterator<Item = &Event> {
    let client = |event: &&Event| event.process != Process::Nemesis;
    events.iter().filter(client)
}

/// Client events, without the operations for which `nothing` (given invocation and completion) is true.
fn without(events: &[Event], nothing: impl Fn(&Event, Option<&Event>) -> bool) -> Vec<&Event> {
    let events: Vec<&Event> = of_clients(events).collect();
    let mut open: HashMap<Process, usize> = HashMap::new();
    let mut output = vec![true; events.len()];
    for (position, event) in events.iter().enumerate() {
        if event.event_type == EventType::Invoke {
            open.insert(event.process, position);
        } else if let Some(invocation) = open.remove(&event.process)
            && nothing(events[invocation], Some(event))
        {
            (output[invocation], output[position]) = (false, false);
        }
    }
    for position in open.into_values() {
        output[position] = !nothing(events[position], None);
    }
    let kept = events.into_iter().zip(output).filter(|(_, output)| *output);
    kept.map(|(event, _)| event).collect()
}

fn etcd(events: &[Event], into: &mut Vec<u8>) -> Result<(), Unrepresentable> {
    let mismatch = |event: &Event| {
        let error = event.error.as_ref();
        error.is_some_and(|error| error.kind == MISMATCH)
    };
    // In this format, a failure means that a compare-and-set observed another value.
    let nothing = |_: &Event, end: Option<&Event>| {
        end.is_some_and(|end| end.event_type == EventType::Fail && !mismatch(end))
    };
    for event in without(events, nothing) {
        let (f, value) = (&*event.f, &event.value);
        let pair = value.as_array().map(Vec::as_slice);
        let output = match (event.event_type, f, pair) {
            (EventType::Invoke, "read", _) => "nil".to_owned(),
            (EventType::Info, "read" | "write" | "cas", _) => ":timed-out".to_owned(),
            (_, "read", None) if value.is_null() => "nil".to_owned(),
            (_, "read" | "write", None) if value.is_u64() => value.to_string(),
            (_, "cas", Some([old, new])) if old.is_u64() && new.is_u64() => {
                format!("[{old} {new}]")
            }
            _ => return unrepresentable(event, NO_REGISTER),
        };
        let Process::Client(process) = event.process else {
            continue;
        };
        let kind = event.event_type.as_str();
        into.extend_from_slice(
            format!("INFO  jepsen.util - {process}\t:{kind}\t:{f}\t{output}\n").as_bytes(),
        );
    }
    Ok(())
}

fn key_value(events: &[Event], into: &mut Vec<u8>) -> Result<(), Unrepresentable> {
    let nothing = |invocation: &Event, end: Option<&Event>| match end.map(|end| end.event_type) {
        Some(EventType::Fail) => true,
        Some(EventType::Info) | None => matches!(&*invocation.f, "get" | "read"),
        Some(_) => false,
    };
    let events = without(events, nothing);
    if let Some(event) = events
        .iter()
        .find(|event| event.event_type == EventType::Info)
    {
        return unrepresentable(event, UNKNOWN);
    }
    ended(events.iter().copied())?;
    for event in events {
        let f = match &*event.f {
            "get" | "read" => "get",
            "put" | "write" => "put",
            "append" => "append",
            _ => return unrepresentable(event, NO_KEY_VALUE),
        };
        let Some([key, value]) = event.value.as_array().map(Vec::as_slice) else {
            return unrepresentable(event, NO_KEY_VALUE);
        };
        let unanswered = event.event_type == EventType::Invoke && f == "get";
        let (key, value) = match (text(key), text(value)) {
            (Some(key), _) if unanswered => (key, "nil".to_owned()),
            (Some(key), Some(value)) if !quoted(&value) => (key, format!("\"{value}\"")),
            // A key's initial value is the empty string.
            (Some(key), None) if value.is_null() && f == "get" => (key, "\"\"".to_owned()),
            (Some(_), Some(_)) => return unrepresentable(event, QUOTED),
            _ => return unrepresentable(event, NO_KEY_VALUE),
        };
        if quoted(&key) {
            return unrepresentable(event, QUOTED);
        }
        let (Process::Client(process), kind) = (event.process, event.event_type.as_str()) else {
            continue;
        };
        into.extend_from_slice(
            format!(
                "{{:process {process}, :type :{kind}, :f :{f}, :key \"{key}\", :value {value}}}\n"
            )
            .as_bytes(),
        );
    }
    Ok(())
}

fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) if number.is_i64() || number.is_u64() => Some(number.to_string()),
        _ => None,
    }
}

fn quoted(text: &str) -> bool {
    text.contains(['"', '\\', '\n', '\r'])
}

/// Refuses operations that never ended.
fn ended<'a>(events: impl IntoIterator<Item = &'a Event>) -> Result<(), Unrepresentable> {
    let mut open: HashMap<Process, &Event> = HashMap::new();
    for event in events {
        if event.event_type == EventType::Invoke {
            open.insert(event.process, event);
        } else {
            open.remove(&event.process);
        }
    }
    match open.values().min_by_key(|event| event.index) {
        Some(event) => unrepresentable(event, NEVER_ENDED),
        None => Ok(()),
    }
}

/// Returns the completions in order, each with whether it committed.
pub(super) fn transactions(events: &[Event]) -> Result<Vec<(&Event, bool)>, Unrepresentable> {
    let mut transactions = Vec::new();
    for event in of_clients(events) {
        match event.event_type {
            EventType::Invoke => continue,
            EventType::Info => return unrepresentable(event, UNKNOWN),
            EventType::Ok | EventType::Fail if &*event.f != "txn" => {
                return unrepresentable(event, NO_TRANSACTION);
            }
            kind => transactions.push((event, kind == EventType::Ok)),
        }
    }
    ended(of_clients(events))?;
    Ok(transactions)
}

/// Texts of sessions, in the order of their first transactions.
#[derive(Default)]
pub(super) struct SessionTexts {
    texts: Vec<String>,
    indices: HashMap<Process, usize>,
}

impl SessionTexts {
    /// Adds to a session's text.
    pub(super) fn push(&mut self, session: Process, text: &str) {
        let position = *self.indices.entry(session).or_insert(self.texts.len());
        if position == self.texts.len() {
            self.texts.push(String::new());
        }
        self.texts[position].push_str(text);
    }

    /// Appends them one after the other, with that text between.
    pub(super) fn write(self, between: &str, into: &mut Vec<u8>) {
        into.extend_from_slice(self.texts.join(between).as_bytes());
    }
}

/// Whether a step writes, its key, and its value.
fn step(step: &Value) -> Option<(bool, u64, Option<u64>)> {
    let [name, key, value] = step.as_array().map(Vec::as_slice)? else {
        return None;
    };
    let (key, number) = (key.as_u64()?, value.as_u64());
    match name.as_str()? {
        "w" => Some((true, key, Some(number?))),
        "r" if value.is_null() || number.is_some() => Some((false, key, number)),
        _ => None,
    }
}

/// A transaction's micro-operations. Omits the reads of a failed one, which have no results.
fn steps(event: &Event, committed: bool) -> Result<Vec<(bool, u64, Option<u64>)>, Unrepresentable> {
    let all = event.value.as_array().into_iter().flatten();
    let steps: Option<Vec<_>> = all.map(step).collect();
    let mut steps = steps.map_or_else(|| unrepresentable(event, NO_NUMBER), Ok)?;
    steps.retain(|(write, ..)| committed || *write);
    Ok(steps)
}

fn awdit(events: &[Event], into: &mut Vec<u8>) -> Result<(), Unrepresentable> {
    let mut sessions = SessionTexts::default();
    for (event, committed) in transactions(events)? {
        let steps = steps(event, committed)?;
        if !committed && !steps.is_empty() {
            return unrepresentable(event, ABORTED);
        }
        let mut lines = String::new();
        for (write, key, value) in &steps {
            let Some(value) = value else {
                return unrepresentable(event, INITIAL);
            };
            let name = if *write { "w" } else { "r" };
            lines.push_str(&format!("{name} {key} {value}\n"));
        }
        if !steps.is_empty() {
            sessions.push(event.process, &format!("{lines}-----\n"));
        }
    }
    sessions.write("=====\n", into);
    Ok(())
}

fn plume(events: &[Event], into: &mut Vec<u8>) -> Result<(), Unrepresentable> {
    for (event, committed) in transactions(events)? {
        let zero = |(write, _, value): (bool, u64, Option<u64>)| write && value == Some(0);
        if steps(event, committed)?.into_iter().any(zero) {
            return unrepresentable(event, ZERO);
        }
        super::sessions::encode_plume(event, event.index, into);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::read_events;

    /// Text of a format as events, and events as text of another.
    fn converted(text: &str, from: Format, to: Format) -> Result<String, Unrepresentable> {
        let (events, _) = read_events(text.as_bytes(), from).expect("a history");
        let mut written = Vec::new();
        write(&events, to, &mut written)?;
        Ok(String::from_utf8(written).expect("text"))
    }

    #[test]
    fn each_format_comes_back_as_it_was() {
        let etcd = "INFO  jepsen.util - 0\t:invoke\t:read\tnil\n\
            INFO  jepsen.util - 1\t:invoke\t:write\t3\n\
            INFO  jepsen.util - 0\t:ok\t:read\tnil\n\
            INFO  jepsen.util - 1\t:info\t:write\t:timed-out\n\
            INFO  jepsen.util - 2\t:invoke\t:cas\t[1 0]\n\
            INFO  jepsen.util - 2\t:fail\t:cas\t[1 0]\n";
        let kv = "{:process 0, :type :invoke, :f :append, :key \"0\", :value \"x 0 0 y\"}\n\
            {:process 1, :type :invoke, :f :get, :key \"7\", :value nil}\n\
            {:process 1, :type :ok, :f :get, :key \"7\", :value \"\"}\n\
            {:process 0, :type :ok, :f :append, :key \"0\", :value \"x 0 0 y\"}\n";
        let awdit = "w 0 1\nr 1 2\n-----\nw 0 2\n-----\n=====\nw 1 2\n-----\n";
        for (format, text) in [
            (Format::PorcupineEtcd, etcd),
            (Format::PorcupineKv, kv),
            (Format::Awdit, awdit),
        ] {
            let ours = converted(text, format, Format::Ours).expect("sayable");
            let back = converted(&ours, Format::Ours, format).expect("sayable");
            assert_eq!(back, text, "{format:?}");
        }
        // Transactions are renumbered, so compare the histories instead of the text.
        let plume = "w(0,1,0,7)\nr(0,0,1,8)\nw(0,2,1,-1)\n";
        let ours = converted(plume, Format::Plume, Format::Ours).expect("sayable");
        let back = converted(&ours, Format::Ours, Format::Plume).expect("sayable");
        assert_eq!(converted(&back, Format::Plume, Format::Ours), Ok(ours));
    }

    /// To Porcupine a compare-and-set that failed has seen another value.
    #[test]
    fn etcd_log_omits_rejected_operations() {
        let text = "{:process 0, :type :invoke, :f :cas, :value [1 2]}\n\
            {:process 0, :type :fail, :f :cas, :value [1 2], :error :refused}\n\
            {:process 1, :type :invoke, :f :write, :value 5}\n\
            {:process 1, :type :fail, :f :write, :value 5}\n\
            {:process 2, :type :invoke, :f :write, :value 6}\n";
        let expected = "INFO  jepsen.util - 2\t:invoke\t:write\t6\n".to_owned();
        let written = converted(text, Format::Edn, Format::PorcupineEtcd);
        assert_eq!(written, Ok(expected));
    }

    /// Numbers become strings, `read` and `write` become `get` and `put`, and unobservable operations are
    /// dropped.
    #[test]
    fn registers_by_key_are_a_key_value_store() {
        let text = "{:process 0, :type :invoke, :f :write, :value [1 5]}\n\
            {:process 0, :type :ok, :f :write, :value [1 5]}\n\
            {:process 1, :type :invoke, :f :read, :value [1 nil]}\n\
            {:process 1, :type :ok, :f :read, :value [1 nil]}\n\
            {:process 1, :type :invoke, :f :read, :value [1 nil]}\n\
            {:process 1, :type :info, :f :read, :value [1 nil]}\n\
            {:process 2, :type :invoke, :f :write, :value [1 6]}\n\
            {:process 2, :type :fail, :f :write, :value [1 6]}\n\
            {:process 3, :type :invoke, :f :read, :value [2 nil]}\n";
        let expected = "{:process 0, :type :invoke, :f :put, :key \"1\", :value \"5\"}\n\
            {:process 0, :type :ok, :f :put, :key \"1\", :value \"5\"}\n\
            {:process 1, :type :invoke, :f :get, :key \"1\", :value nil}\n\
            {:process 1, :type :ok, :f :get, :key \"1\", :value \"\"}\n";
        assert_eq!(
            converted(text, Format::Edn, Format::PorcupineKv),
            Ok(expected.to_owned())
        );
    }

    #[test]
    fn unrepresentable_events_are_refused() {
        let two = |f: &str, input: &str, kind: &str, output: &str| {
            format!(
                "{{:index 0, :process 0, :type :invoke, :f {f}, :value {input}}}\n\
                 {{:index 1, :process 0, :type {kind}, :f {f}, :value {output}}}\n"
            )
        };
        use Format::{Awdit, Plume, PorcupineEtcd, PorcupineKv};
        for (to, f, input, kind, output, index, detail) in [
            (
                PorcupineEtcd,
                ":write",
                "[1 2]",
                ":ok",
                "[1 2]",
                0,
                NO_REGISTER,
            ),
            (PorcupineEtcd, ":add", "1", ":ok", "1", 0, NO_REGISTER),
            (
                PorcupineEtcd,
                ":cas",
                "[nil 2]",
                ":ok",
                "[nil 2]",
                0,
                NO_REGISTER,
            ),
            (PorcupineEtcd, ":write", "-1", ":ok", "-1", 0, NO_REGISTER),
            (PorcupineKv, ":put", "[1 2]", ":info", "[1 2]", 1, UNKNOWN),
            (
                PorcupineKv,
                ":put",
                "[1 [2]]",
                ":ok",
                "[1 [2]]",
                0,
                NO_KEY_VALUE,
            ),
            (
                PorcupineKv,
                ":put",
                "[1 \"a\\\"b\"]",
                ":ok",
                "[1 \"\"]",
                0,
                QUOTED,
            ),
            (
                PorcupineKv,
                ":cas",
                "[1 [2 3]]",
                ":ok",
                "[1 [2 3]]",
                0,
                NO_KEY_VALUE,
            ),
            (
                Awdit,
                ":txn",
                "[[:w 1 2]]",
                ":fail",
                "[[:w 1 2]]",
                1,
                ABORTED,
            ),
            (
                Awdit,
                ":txn",
                "[[:r 1 nil]]",
                ":ok",
                "[[:r 1 nil]]",
                1,
                INITIAL,
            ),
            (
                Awdit,
                ":txn",
                "[[:w 1 2]]",
                ":info",
                "[[:w 1 2]]",
                1,
                UNKNOWN,
            ),
            (Awdit, ":read", "nil", ":ok", "1", 1, NO_TRANSACTION),
            (
                Plume,
                ":txn",
                "[[:append 1 2]]",
                ":ok",
                "[[:append 1 2]]",
                1,
                NO_NUMBER,
            ),
            (Plume, ":txn", "[[:w 1 0]]", ":ok", "[[:w 1 0]]", 1, ZERO),
        ] {
            let text = two(f, input, kind, output);
            let refused = Unrepresentable { index, detail };
            assert_eq!(converted(&text, Format::Edn, to), Err(refused), "{text}");
        }
        for (to, f) in [(PorcupineKv, ":put"), (Awdit, ":txn"), (Plume, ":txn")] {
            let text = format!("{{:index 0, :process 0, :type :invoke, :f {f}, :value [1 2]}}\n");
            let refused = Unrepresentable {
                index: 0,
                detail: NEVER_ENDED,
            };
            assert_eq!(converted(&text, Format::Edn, to), Err(refused));
        }
    }

    #[test]
    fn plume_takes_a_read_of_0_as_a_read_of_the_initial_value() {
        let plume = |value| {
            let text = format!(
                "{{:process 0, :type :invoke, :f :txn, :value [[:r 1 nil]]}}\n{{:process 0, :type :ok, :f :txn, :value [[:r 1 {value}]]}}\n"
            );
            converted(&text, Format::Edn, Format::Plume).unwrap()
        };
        assert_eq!(plume("0"), plume("nil"));
    }
}
