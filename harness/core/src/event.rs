//! The events that make up a history.
//!
//! An **operation** is one `invoke` followed by exactly one of `ok`, `fail` or `info`:
//! - `ok`: it took effect;
//! - `fail`: it definitely did not, and never will. This needs proof;
//! - `info`: it may or may not have, now or later. A time-out, a lost connection and a killed
//!   command are always `info`; its process is retired and never issues another operation.
//!
//! Terms and outcomes are Jepsen's, so each tool can check the other's histories.
//!
//! A line of `history.jsonl`:
//!
//! ```json
//! {"index":0,"time_ns":1,"process":3,"node":"n1","type":"invoke","f":"txn","value":[["append",1,2],["r",1,null]]}
//! ```

use std::{fmt, sync::Arc};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use serde_json::Value;

use crate::named::words;

words! {
    EventType {
        /// An operation starts.
        Invoke = "invoke",
        /// It took effect.
        Ok = "ok",
        /// It definitely did not take effect.
        Fail = "fail",
        /// It may or may not have taken effect.
        Info = "info",
    }
}

/// A logical single-threaded client, or the nemesis.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Process {
    /// A client; a retired one's number is never used again.
    Client(u64),
    /// Injects faults. Its operations are always `info` and are not checked.
    Nemesis,
}

impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Client(number) => number.fmt(f),
            Self::Nemesis => f.write_str("nemesis"),
        }
    }
}

impl Serialize for Process {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Client(number) => serializer.serialize_u64(*number),
            Self::Nemesis => serializer.serialize_str("nemesis"),
        }
    }
}

impl<'de> Deserialize<'de> for Process {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;
        impl de::Visitor<'_> for Visitor {
            type Value = Process;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a process number or \"nemesis\"")
            }
            fn visit_u64<E: de::Error>(self, number: u64) -> Result<Process, E> {
                Ok(Process::Client(number))
            }
            fn visit_i64<E: de::Error>(self, number: i64) -> Result<Process, E> {
                u64::try_from(number)
                    .map(Process::Client)
                    .map_err(|_| E::invalid_value(de::Unexpected::Signed(number), &self))
            }
            fn visit_str<E: de::Error>(self, text: &str) -> Result<Process, E> {
                match text {
                    "nemesis" => Ok(Process::Nemesis),
                    other => Err(E::invalid_value(de::Unexpected::Str(other), &self)),
                }
            }
        }
        deserializer.deserialize_any(Visitor)
    }
}

fn whole<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    struct Visitor;
    impl de::Visitor<'_> for Visitor {
        type Value = u64;
        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a whole number from 0 on")
        }
        fn visit_u64<E: de::Error>(self, number: u64) -> Result<u64, E> {
            Ok(number)
        }
    }
    deserializer.deserialize_u64(Visitor)
}

/// Error kind for an error response that does not show how much of the operation took effect.
pub const ANSWERED_ERROR: &str = "answered-error";
/// Error kind for a tour in which a step did not get the documented answer.
pub const WRONG_ANSWER: &str = "wrong-answer";

/// Why an operation did not end `ok`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpError {
    /// A short stable word for tables, such as `not-leader`, `busy`, `timeout`, `connection-lost`.
    pub kind: String,
    /// The message from the system or the transport.
    pub message: String,
}

impl OpError {
    pub fn new(kind: impl Into<String>, message: impl Into<String>) -> Self {
        Self {
            kind: kind.into(),
            message: message.into(),
        }
    }
}

/// One event. See the module's example line.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Event {
    /// Position in the history, from 0. The harness writes no gaps.
    #[serde(deserialize_with = "whole")]
    pub index: u64,
    /// Nanoseconds since the run started, on the controller's monotonic clock; never decreases with the
    /// index.
    #[serde(deserialize_with = "whole")]
    pub time_ns: u64,
    pub process: Process,
    /// The node that the process works on, if it is bound to one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<Arc<str>>,
    #[serde(rename = "type")]
    pub event_type: EventType,
    /// The operation name, such as `read` or `transfer`.
    pub f: Arc<str>,
    /// Arguments at the invocation, result at the completion. Workloads with keys write `[key, value]`.
    #[serde(default)]
    pub value: Value,
    /// Why it is not `ok`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<OpError>,
}

pub(crate) fn event_type(name: &[u8]) -> Option<EventType> {
    Some(match name {
        b"invoke" => EventType::Invoke,
        b"ok" => EventType::Ok,
        b"fail" => EventType::Fail,
        b"info" => EventType::Info,
        _ => return None,
    })
}
