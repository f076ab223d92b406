//! An operator's wrong requests in a history. `harness/manual/workloads.md` is the manual.
//!
//! All are operations of the one procedure [`WRONG_REQUEST`]. An operation is `ok` once its request was sent, whatever
//! the product answered. Its value is then a [`WrongRecord`], which has all that the judgement needs. An operation
//! that sent nothing is `fail`, with the kind `not-allowed`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{
    history::{Operation, Outcome},
    view::{Member, Source},
};

/// The name of the procedure, and the `f` of its operations.
pub const WRONG_REQUEST: &str = "wrong-request";
/// The name of the checker that judges them.
pub const CHECKER: &str = "wrong-requests";

/// What a product did with a wrong request. Each variant has the product's words, or else what the harness saw.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Answer {
    Refused(String),
    /// It reported success, or a second daemon went on running.
    Accepted(String),
    /// No answer came in time.
    Hung(String),
    /// A signal ended the product's command.
    Crashed(String),
    /// The connection broke before the answer, as it may when a daemon resets itself after a refusal.
    Lost(String),
}

impl Answer {
    pub fn text(&self) -> &str {
        let (Self::Refused(text)
        | Self::Accepted(text)
        | Self::Hung(text)
        | Self::Crashed(text)
        | Self::Lost(text)) = self;
        text
    }
}

/// The copies of one store of membership that have the same content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EqualCopies {
    pub source: Source,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// The nodes on which it was read.
    pub nodes: Vec<String>,
    pub members: Vec<Member>,
}

/// The state of the cluster just before or after a wrong request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClusterState {
    /// Each store on each member, without those that could not be read.
    pub copies: Vec<EqualCopies>,
    /// Files of the asked member that must keep their content, each with a digest. No further one may appear.
    /// `None` if they could not be read.
    pub constant_files: Option<BTreeMap<String, String>>,
    /// Files of the asked member that change, but must not vanish.
    pub lasting_files: Vec<String>,
}

/// The value of a wrong request that was sent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrongRecord {
    /// The member that was asked. It accepted a write just before.
    pub member: String,
    /// The name of the request, such as `join-member`.
    pub request: String,
    /// What is wrong about it: "a member joins its cluster again".
    pub description: String,
    pub answer: Answer,
    /// The nodes that were certainly members.
    pub members: Vec<String>,
    /// Those of them whose daemon did not run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub down: Vec<String>,
    pub before: ClusterState,
    pub after: ClusterState,
    /// Why the member accepted no write afterwards, if it accepted none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_serving: Option<String>,
    /// Whether the harness killed and started the member within the operation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restart: bool,
    /// Why the member accepted no write after that start, if it accepted none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_restarted: Option<String>,
}

impl WrongRecord {
    /// `None` unless the operation is a wrong request that was sent, and its value can be read.
    pub fn of(operation: &Operation) -> Option<Self> {
        if &*operation.f != WRONG_REQUEST || operation.outcome != Outcome::Ok {
            return None;
        }
        Self::deserialize(&*operation.output).ok()
    }
}

/// Whether the operation is a wrong request that gives the cluster no reason to interrupt its service.
pub fn must_not_disturb(operation: &Operation) -> bool {
    WrongRecord::of(operation).is_some_and(|record| !record.restart)
}
