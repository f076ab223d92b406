//! The operations of the workload `api`, as its history has them.
//!
//! One client makes them, one after the other. Each has a number, by which later ones say what they are to be compared
//! with. A read that is repeated, so that members can catch up, keeps its number.
//!
//! | action | ok | fail | info |
//! | --- | --- | --- | --- |
//! | describe | `null` | | |
//! | read | a [`Reading`] | | |
//! | write | an [`Acknowledgement`] with its receipt | not sent, or a status below 500 | otherwise |
//! | overlap | both [`Answer`]s, each with its receipt | | |

use std::{collections::BTreeMap, fmt};

use harness_core::{event::OpError, history::Outcome};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::words;

use super::receipt::REDIRECTS;

pub const DESCRIBE: &str = "api-describe";
pub const READ: &str = "api-read";
pub const WRITE: &str = "api-write";
pub const OVERLAP: &str = "api-overlap";
pub const OPERATIONS: [&str; 4] = [DESCRIBE, READ, WRITE, OVERLAP];

/// The kind of a refusal's error is this, followed by the status.
const STATUS: &str = "status-";
const NOT_SENT: &str = "not-sent";
const CUT: &str = "connection-lost";
const HANG: &str = "timeout";
const SHOWN_CHARS: usize = 200;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Call {
    pub number: u64,
    pub origin: Origin,
    pub action: Action,
}

/// The step and the option with which another run makes the same call.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// The value of a scenario's `send`.
    pub send: String,
    /// The value of the option `api-routes`.
    pub routes: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Action {
    /// Sends nothing. The first has all routes. A route has a reason if it is left out, in whole or in part.
    Describe(BTreeMap<String, Option<String>>),
    Read(Read),
    Write(Write),
    /// The second write starts `delay_ms` after the first.
    Overlap {
        writes: Box<[Write; 2]>,
        delay_ms: u64,
    },
}

impl Action {
    pub fn f(&self) -> &'static str {
        match self {
            Self::Describe(_) => DESCRIBE,
            Self::Read(_) => READ,
            Self::Write(_) => WRITE,
            Self::Overlap { .. } => OVERLAP,
        }
    }

    pub fn writes(&self) -> &[Write] {
        match self {
            Self::Describe(_) | Self::Read(_) => &[],
            Self::Write(write) => std::slice::from_ref(write),
            Self::Overlap { writes, .. } => &writes[..],
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Request {
    /// As in the description: `PUT /things/{name}`.
    pub route: String,
    /// A few words that distinguish it from the other requests of its route. They are the same in each run.
    pub variant: String,
    pub method: String,
    /// The path includes the query.
    pub path: String,
    pub body: Option<Value>,
}

impl Request {
    pub fn label(&self) -> String {
        match self.variant.as_str() {
            "" => self.route.clone(),
            variant => format!("{} ({variant})", self.route),
        }
    }
}

impl fmt::Display for Request {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} {}", self.method, self.path)?;
        match &self.body {
            Some(body) => write!(out, " {}", words::cut(&body.to_string(), SHOWN_CHARS)),
            None => Ok(()),
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Write {
    pub request: Request,
    pub via: String,
    pub control: Option<Control>,
}

/// The same request about another object, whose outcome a write must share.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Control {
    /// It went through another member. Both objects have had the same requests since the call `since`.
    OtherMember { write: u64, since: u64 },
    /// Its object has not had the request `interrupted`.
    Unharmed { write: u64, interrupted: u64 },
}

/// Each member is asked each query.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Read {
    pub queries: Vec<Query>,
    /// The write whose effect it looks at.
    pub cause: Option<u64>,
    /// The read of the same queries before that write.
    pub before: Option<u64>,
    /// It must be like one of these reads of the same queries.
    pub like: Option<(Likeness, Vec<u64>)>,
    /// How long the client waits first.
    pub pause_ms: u64,
}

/// Why a read must be like an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Likeness {
    Repeated,
    Refused,
    WrittenBack,
    /// The earlier reads followed the same two writes in each order, on objects that were made anew.
    Overlapped,
    /// A setting is back at the value with which the members have joined.
    SetBack,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Query {
    pub request: Request,
    /// Patterns of the fields in which members may differ.
    pub local: Vec<String>,
    /// Patterns of the fields that are never compared.
    pub varies: Vec<String>,
    pub presence: Option<Presence>,
    /// Whether the object is on one member, and may be gone with it.
    pub is_placed: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Presence {
    /// The object exists, and has at least these fields.
    Exists(Value),
    Gone,
}

/// For each query, its different answers, each with the members that gave it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Reading(pub Vec<Vec<(Vec<String>, Answer)>>);

impl Reading {
    /// Adds the answers to the next query.
    pub fn push(&mut self, answers: impl IntoIterator<Item = (String, Answer)>) {
        let mut groups: Vec<(Vec<String>, Answer)> = Vec::new();
        for (member, answer) in answers {
            match groups.iter_mut().find(|(_, known)| *known == answer) {
                Some((members, _)) => members.push(member),
                None => groups.push((vec![member], answer)),
            }
        }
        self.0.push(groups);
    }

    pub fn groups(&self, query: usize) -> &[(Vec<String>, Answer)] {
        self.0.get(query).map_or(&[], Vec::as_slice)
    }

    pub fn answer(&self, query: usize, member: &str) -> Option<&Answer> {
        let mut groups = self.groups(query).iter();
        let group = groups.find(|(members, _)| members.iter().any(|it| it == member));
        group.map(|(_, answer)| answer)
    }

    /// The first success.
    pub fn content(&self, query: usize) -> Option<&Value> {
        self.groups(query)
            .iter()
            .find_map(|(_, answer)| answer.content())
    }

    pub(super) fn members(&self) -> Vec<&str> {
        let groups = self.groups(0).iter();
        let mut members =
            Vec::from_iter(groups.flat_map(|(members, _)| members).map(String::as_str));
        members.sort_unstable();
        members
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Acknowledgement {
    pub content: Value,
    pub took_ms: u64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Answer {
    Success(Value),
    Refusal { status: u16, message: String },
    NotSent(String),
    Cut(String),
    Hang(String),
}

impl Answer {
    pub fn content(&self) -> Option<&Value> {
        match self {
            Self::Success(content) => Some(content),
            _ => None,
        }
    }

    pub fn is_success(&self) -> bool {
        matches!(self, Self::Success(_))
    }

    pub fn is_refusal(&self) -> bool {
        matches!(self, Self::Refusal { .. })
    }

    pub fn is_not_found(&self) -> bool {
        matches!(self, Self::Refusal { status: 404, .. })
    }

    pub(crate) fn is_throttled(&self) -> bool {
        matches!(self, Self::Refusal { status: 429, .. })
    }

    /// Whether the member only said to ask later or elsewhere. That says nothing about the request or its object.
    pub(crate) fn is_deferral(&self) -> bool {
        self.is_throttled()
            || matches!(self, Self::Refusal { status, .. } if REDIRECTS.contains(status))
    }

    /// Whether the request was sent, and nothing came back.
    pub fn is_missing(&self) -> bool {
        matches!(self, Self::Cut(_) | Self::Hang(_))
    }

    /// The content of a success, or else how a write ends in the history.
    pub fn into_result(self) -> Result<Value, (Outcome, OpError)> {
        Err(match self {
            Self::Success(content) => return Ok(content),
            Self::Refusal { status, message } => {
                let outcome = if status < 500 {
                    Outcome::Fail
                } else {
                    Outcome::Info
                };
                (outcome, OpError::new(format!("{STATUS}{status}"), message))
            }
            Self::NotSent(why) => (Outcome::Fail, OpError::new(NOT_SENT, why)),
            Self::Cut(why) => (Outcome::Info, OpError::new(CUT, why)),
            Self::Hang(why) => (Outcome::Info, OpError::new(HANG, why)),
        })
    }

    /// The reverse of [`Self::into_result`].
    pub fn of_error(outcome: Outcome, error: &OpError) -> Self {
        let message = error.message.clone();
        match error
            .kind
            .strip_prefix(STATUS)
            .and_then(|it| it.parse().ok())
        {
            Some(status) => Self::Refusal { status, message },
            None if outcome == Outcome::Fail => Self::NotSent(message),
            None if error.kind == HANG => Self::Hang(message),
            None => Self::Cut(message),
        }
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Success(_) => out.write_str("success"),
            Self::Refusal { status, message } => {
                write!(out, "{status} {}", words::error_excerpt(message))
            }
            Self::NotSent(why) | Self::Cut(why) | Self::Hang(why) => out.write_str(why),
        }
    }
}
