//! From the fields of a foreign operation to an [`Event`], filling in what the format leaves out.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

use serde_json::{Number, Value};

use super::{kafka, nameless::ValueMatcher};
use crate::{
    event::{Event, EventType, OpError, Process},
    history::FINAL_MARK,
};

/// Maximum number of non-client process names in a remark.
const LISTED_NAMES_LIMIT: usize = 5;
/// Maximum number of client names in a remark.
const LISTED_CLIENTS_LIMIT: usize = 20;

/// The fields of one operation map, as found.
#[derive(Debug, Default)]
pub(super) struct Fields {
    pub index: Option<Value>,
    pub time: Option<Value>,
    pub process: Option<Value>,
    pub kind: Option<Value>,
    pub f: Option<Value>,
    pub key: Option<Value>,
    pub value: Value,
    pub error: Option<Value>,
    pub exception: Option<Value>,
    pub node: Option<Value>,
    pub is_final: Option<Value>,
    pub seeks_to_beginning: Option<Value>,
    pub rebalance_log: Option<Value>,
}

impl Fields {
    /// The slot for the named field; `None` for ignored fields.
    pub fn slot(&mut self, name: &str) -> Option<&mut Option<Value>> {
        Some(match name {
            "index" => &mut self.index,
            "time" => &mut self.time,
            "process" => &mut self.process,
            "type" => &mut self.kind,
            "f" => &mut self.f,
            "key" => &mut self.key,
            "error" => &mut self.error,
            "exception" => &mut self.exception,
            "node" => &mut self.node,
            FINAL_MARK => &mut self.is_final,
            kafka::SEEK_TO_BEGINNING => &mut self.seeks_to_beginning,
            kafka::REBALANCE_LOG => &mut self.rebalance_log,
            _ => return None,
        })
    }
}

/// An event's index and time, with defaults filled in.
pub(super) struct Stamp {
    pub index: u64,
    pub time_ns: u64,
}

/// Assigns unused numbers to named clients. A later client whose own number may already be assigned is
/// renumbered too.
#[derive(Default)]
struct ClientNumbers {
    /// The first number that no client had.
    free: u64,
    /// The first number assigned to a name.
    given_from: u64,
    given: HashMap<String, u64>,
    /// Names in the order of their numbers, the first few.
    listed: Vec<String>,
}

impl ClientNumbers {
    fn numbered(&mut self, number: u64) -> u64 {
        if self.given.is_empty() {
            self.free = self.free.max(number.saturating_add(1));
            return number;
        }
        match number < self.given_from {
            true => number,
            false => self.named(number.to_string()),
        }
    }

    fn named(&mut self, name: String) -> u64 {
        if self.given.is_empty() {
            self.given_from = self.free;
        }
        if let Some(known) = self.given.get(&name) {
            return *known;
        }
        if self.listed.len() < LISTED_CLIENTS_LIMIT {
            self.listed.push(name.clone());
        }
        self.given.insert(name, self.free);
        self.free = self.free.saturating_add(1);
        self.free - 1
    }

    fn remark(&self) -> Option<String> {
        let shown: Vec<String> = (self.given_from..)
            .zip(&self.listed)
            .map(|(number, name)| format!("{name} is process {number}"))
            .collect();
        let more = match self.given.len() > shown.len() {
            true => ", and so on in the order in which they appear",
            false => "",
        };
        (!shown.is_empty())
            .then(|| format!("clients with names got numbers: {}{more}", shown.join(", ")))
    }
}

/// Makes events in order.
#[derive(Default)]
pub(super) struct Assembler {
    pub events: Vec<Event>,
    count: u64,
    names: HashMap<String, Arc<str>>,
    without_time: u64,
    /// Count of events with a non-numeric time, and the first such time.
    odd_times: u64,
    odd_time: Option<Value>,
    without_process: u64,
    nameless: ValueMatcher,
    clients: ClientNumbers,
    /// Named processes that have only `info` events, and the count of those events.
    others: BTreeSet<String>,
    of_others: u64,
    /// Count of events of process -1 that are not `info`.
    of_minus_one: u64,
    last_index: Option<u64>,
    renumbered: bool,
}

impl Assembler {
    /// Adds an operation map; the error is a message fragment.
    pub fn push(&mut self, fields: Fields) -> Result<(), String> {
        let event = self.make(fields)?;
        self.events.push(event);
        Ok(())
    }

    pub fn count(&self) -> u64 {
        self.count
    }

    /// Maps a client number from the file. `None` if process -1 has acted as a client, which excludes others.
    pub fn client(&mut self, number: u64) -> Option<Process> {
        (self.of_minus_one == 0).then(|| Process::Client(self.clients.numbered(number)))
    }

    /// Returns the next event's index and time, filling in missing ones.
    pub fn stamp(&mut self, index: Option<u64>, time_ns: Option<u64>) -> Stamp {
        let position = self.count;
        self.count += 1;
        let next = self.last_index.map_or(0, |last| last + 1);
        let index = match index {
            Some(index) if self.last_index.is_none_or(|last| last < index) => index,
            None => next,
            Some(_) => {
                self.renumbered = true;
                next
            }
        };
        self.last_index = Some(index);
        self.without_time += u64::from(time_ns.is_none());
        Stamp {
            index,
            time_ns: time_ns.unwrap_or(position),
        }
    }

    /// The event of an operation map; the error is a message fragment.
    pub fn make(&mut self, mut fields: Fields) -> Result<Event, String> {
        kafka::absorb(&mut fields);
        let event_type = match fields.kind.as_ref().and_then(Value::as_str) {
            Some("invoke") => EventType::Invoke,
            Some("ok") => EventType::Ok,
            Some("fail") => EventType::Fail,
            Some("info") => EventType::Info,
            Some(other) => return Err(format!("{other:?} is not an event type")),
            None => return Err("an operation without :type".to_owned()),
        };
        let f = match fields.f {
            Some(Value::String(name)) => self.intern(name),
            // The example in the Elle paper omits `:f` on transactions.
            Some(Value::Null) | None => self.intern("txn".to_owned()),
            Some(other) => return Err(format!("{other} is not an operation name")),
        };
        let value = match fields.key {
            Some(key) => Value::Array(vec![key, fields.value]),
            None => fields.value,
        };
        let process = match fields.process {
            Some(Value::Null) | None => self.infer_process(event_type, &f, &value)?,
            Some(process) => self.process(process, event_type)?,
        };
        let time = match fields.time {
            None | Some(Value::Null) => None,
            Some(Value::Number(time)) => Some(time_ns(&time)?),
            // Spreadsheets export numbers as strings.
            Some(Value::String(time)) if is_number(&time) => time.parse().ok(),
            Some(odd) => {
                self.odd_times += 1;
                self.odd_time.get_or_insert(odd);
                None
            }
        };
        let Stamp { index, time_ns } =
            self.stamp(fields.index.as_ref().and_then(Value::as_u64), time);
        let error = match (event_type, fields.is_final) {
            (EventType::Invoke | EventType::Ok, Some(Value::Bool(true))) => Some(FINAL_MARK.into()),
            _ => fields.error.or(fields.exception),
        };
        let node = match fields.node {
            Some(Value::String(name)) => Some(self.intern(name)),
            _ => None,
        };
        Ok(Event {
            index,
            time_ns,
            process,
            node,
            event_type,
            f,
            value,
            error: error.filter(|error| !error.is_null()).map(op_error),
        })
    }

    /// Describes the defaults that were filled in.
    pub fn remarks(&self) -> Vec<String> {
        let mut remarks = Vec::new();
        if self.without_time > self.odd_times {
            remarks.push(without_time(self.without_time - self.odd_times, self.count));
        }
        if let Some(odd) = &self.odd_time {
            remarks.push(format!(
                "{} of {} events have a time that is not a number (such as {odd}): their position in the file is used as nanoseconds",
                self.odd_times, self.count
            ));
        }
        remarks.extend(self.clients.remark());
        if self.of_minus_one > 0 {
            remarks.push(format!(
                "{} events are of process -1, which is the nemesis, and are not checked: number clients from 0",
                self.of_minus_one
            ));
        }
        if self.without_process > 0 {
            remarks.push(without_process(
                self.without_process,
                self.nameless.ambiguous(),
            ));
        }
        if self.of_others > 0 {
            remarks.push(of_others(self.of_others, &self.others));
        }
        if self.renumbered {
            remarks.push("indices do not increase: later ones were numbered again".to_owned());
        }
        remarks
    }

    fn intern(&mut self, name: String) -> Arc<str> {
        if let Some(known) = self.names.get(name.as_str()) {
            return Arc::clone(known);
        }
        let shared: Arc<str> = Arc::from(name.as_str());
        self.names.insert(name, Arc::clone(&shared));
        shared
    }

    /// Interprets an event's `process` field.
    fn process(&mut self, process: Value, event_type: EventType) -> Result<Process, String> {
        // Non-client processes have only `info` events.
        let is_info = event_type == EventType::Info;
        match process {
            Value::Number(number) => match number_of_process(&number) {
                Some(Process::Client(number)) => self.client(number).ok_or_else(two_kinds),
                Some(Process::Nemesis) if !is_info && self.clients.free > 0 => Err(two_kinds()),
                Some(Process::Nemesis) => {
                    self.of_minus_one += u64::from(!is_info);
                    Ok(Process::Nemesis)
                }
                None => Err(no_process(&number.to_string())),
            },
            Value::String(name) if name == "nemesis" => Ok(Process::Nemesis),
            Value::String(name) if is_number(&name) => match name.parse() {
                Ok(number) => self.client(number).ok_or_else(two_kinds),
                Err(_) => Err(no_process(&name)),
            },
            Value::String(name) if is_info && !self.clients.given.contains_key(&name) => {
                self.of_others += 1;
                if self.others.len() <= LISTED_NAMES_LIMIT {
                    self.others.insert(name);
                }
                Ok(Process::Nemesis)
            }
            Value::String(_) if self.of_minus_one > 0 => Err(two_kinds()),
            Value::String(name) => Ok(Process::Client(self.clients.named(name))),
            other => Err(no_process(&other.to_string())),
        }
    }

    fn infer_process(
        &mut self,
        event_type: EventType,
        f: &Arc<str>,
        value: &Value,
    ) -> Result<Process, String> {
        self.without_process += 1;
        if event_type == EventType::Invoke {
            return Ok(Process::Client(self.nameless.invoke(f, value)));
        }
        self.nameless
            .complete(event_type, f, value)
            .map(Process::Client)
            .ok_or_else(|| format!("a completion of {f} without a process, and none is open"))
    }
}

/// Times must be below 2^63 ns (292 years).
const TIME_LIMIT_NS: f64 = 9_223_372_036_854_775_808.0;
/// Processes below this are exact in floats, which some JSON writers make of all numbers.
const FLOAT_LIMIT: f64 = 9_007_199_254_740_992.0;

fn number_of_process(number: &Number) -> Option<Process> {
    if let Some(number) = number.as_u64() {
        return Some(Process::Client(number));
    }
    let float = number.as_f64()?;
    // Jepsen once numbered the nemesis −1.
    if float == -1.0 {
        return Some(Process::Nemesis);
    }
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a whole number from 0 to 2^53"
    )]
    (float.fract() == 0.0 && (0.0..FLOAT_LIMIT).contains(&float))
        .then_some(Process::Client(float as u64))
}

/// Whether a text is a whole number, of whatever size.
fn is_number(name: &str) -> bool {
    let digits = name.strip_prefix(['-', '+']).unwrap_or(name);
    !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit())
}

fn two_kinds() -> String {
    "process -1 is the nemesis, and yet it has operations beside those of clients: number clients from 0, or write \"nemesis\" for -1 if it is not a client".to_owned()
}

fn no_process(found: &str) -> String {
    format!(
        "{found} is not a process: a client has a name or an unsigned 64-bit integer, and -1 is the nemesis"
    )
}

/// The remark that some events have no process.
fn without_process(without: u64, ambiguous: u64) -> String {
    let remark = format!(
        "{without} events have no process: each invocation got one of its own, and a completion is paired with a pending one of the same kind and a matching value"
    );
    if ambiguous == 0 {
        return remark;
    }
    format!(
        "{remark}; {ambiguous} completions fit several invocations and were paired with the oldest if the arguments are equal, else with the newest. This can cause a false violation; give events their :process"
    )
}

/// The remark about events of non-client processes.
fn of_others(events: u64, names: &BTreeSet<String>) -> String {
    let listed: Vec<&str> = names
        .iter()
        .take(LISTED_NAMES_LIMIT)
        .map(String::as_str)
        .collect();
    let more = if names.len() > LISTED_NAMES_LIMIT {
        " and others"
    } else {
        ""
    };
    format!(
        "{events} events are of {}{more}: all of type info, so they are treated as nemesis events and not checked",
        listed.join(", ")
    )
}

/// The remark that some events have no time.
pub(crate) fn without_time(without: u64, of: u64) -> String {
    format!(
        "{without} of {of} events have no time: their position in the file is used as nanoseconds"
    )
}

/// Jepsen's times are integers; some JSON writers made floats of them.
fn time_ns(time: &Number) -> Result<u64, String> {
    if let Some(time) = time.as_u64() {
        return Ok(time);
    }
    let float = time.as_f64().unwrap_or(f64::NAN);
    if float.fract() == 0.0 && float < TIME_LIMIT_NS {
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "a whole number below 2^63, or one below 0, which is the beginning"
        )]
        return Ok(float.max(0.0) as u64);
    }
    Err(format!(
        "time {time} is not a whole number of nanoseconds; write seconds times 1000000000, or leave times out"
    ))
}

/// `:timed-out`, `[:not-found "no such key"]`, or anything.
pub(crate) fn op_error(error: Value) -> OpError {
    match error {
        Value::String(kind) => OpError::new(kind, ""),
        Value::Array(items) => match items.as_slice() {
            [Value::String(kind), Value::String(message)] => {
                OpError::new(kind.clone(), message.clone())
            }
            [Value::String(kind), rest @ ..] => {
                OpError::new(kind.clone(), Value::Array(rest.to_vec()).to_string())
            }
            _ => OpError::new("other", Value::Array(items).to_string()),
        },
        other => OpError::new("other", other.to_string()),
    }
}
