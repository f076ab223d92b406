//! The requests that the random search makes. Episodes and plays draw from this one list, and `writer` writes each as
//! steps of a scenario.
//!
//! A request is stored in `search.json`, so its variants keep their names. A node is named by its position in the lab,
//! so that a run can be carried to another lab.

use harness_core::{
    membership::{FailBy, JOIN, REMOVE},
    view::Role,
};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};
use serde_json::Value;

use crate::explore::vocabulary::procedure::NamedProcedure;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(remote = "Self", rename_all = "kebab-case")]
pub enum Request {
    /// No request: only the data operations run.
    Idle,
    /// With a [`FailBy`], the join is made to fail in that way.
    Join(usize, Option<FailBy>),
    Remove(usize),
    /// The member is asked to remove itself.
    Leave(usize),
    ForceRemove(usize),
    Procedure(usize, NamedProcedure),
    /// Removes the node by a request to raft, which bypasses the product's own procedure.
    RemoveDirectly(usize),
    /// Transfers the leadership to each of these nodes in turn.
    Transfer(Vec<usize>),
    /// Gives each of these nodes the role.
    Assign(Vec<usize>, Role),
    /// Sends this many writes to the leader.
    Write(usize),
    /// Begins a write whose transaction stays open during the next move.
    OpenTransaction,
    Vacuum,
}

/// The search divides the time of its episodes among these families, however many requests each family has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RequestFamily {
    Join,
    FailedJoin,
    Removal,
    Other,
}

impl Request {
    /// The one node that a change of membership or a procedure is about.
    pub fn subject(&self) -> Option<usize> {
        match *self {
            Self::Join(node, _)
            | Self::Remove(node)
            | Self::Leave(node)
            | Self::ForceRemove(node)
            | Self::RemoveDirectly(node)
            | Self::Procedure(node, _) => Some(node),
            _ => None,
        }
    }

    pub fn family(&self) -> RequestFamily {
        match self {
            Self::Join(_, None) => RequestFamily::Join,
            Self::Join(_, Some(_)) => RequestFamily::FailedJoin,
            Self::Remove(_) | Self::Leave(_) | Self::ForceRemove(_) | Self::RemoveDirectly(_) => {
                RequestFamily::Removal
            }
            _ => RequestFamily::Other,
        }
    }

    pub fn procedure(&self) -> Option<NamedProcedure> {
        match self {
            Self::Procedure(_, procedure) => Some(*procedure),
            _ => None,
        }
    }

    pub fn is_on_holdings(&self) -> bool {
        self.procedure().is_some_and(NamedProcedure::is_on_holdings)
    }

    /// The operation in the history for which a fault can wait. Only a request with a subject has one.
    pub fn operation(&self) -> Option<&'static str> {
        match self.family() {
            RequestFamily::Join | RequestFamily::FailedJoin => Some(JOIN),
            RequestFamily::Removal => Some(REMOVE),
            RequestFamily::Other => self.procedure().map(NamedProcedure::as_str),
        }
    }

    /// Whether a lab of this size has all its nodes.
    pub fn fits(&self, nodes: usize) -> bool {
        match self {
            Self::Transfer(members) | Self::Assign(members, _) => {
                members.iter().all(|member| *member < nodes)
            }
            _ => self.subject().is_none_or(|subject| subject < nodes),
        }
    }

    /// A few words for a person. The request must fit the nodes.
    pub fn describe(&self, nodes: &[String]) -> String {
        let names =
            |members: &[usize]| Vec::from_iter(members.iter().map(|it| nodes[*it].as_str()));
        match self {
            Self::Idle => "load only".to_owned(),
            Self::Join(node, None) => format!("join {}", nodes[*node]),
            Self::Join(node, Some(by)) => format!("join {} ({by})", nodes[*node]),
            Self::Remove(node) => format!("remove {}", nodes[*node]),
            Self::Leave(node) => format!("remove {} via itself", nodes[*node]),
            Self::ForceRemove(node) => format!("remove {} by force", nodes[*node]),
            Self::Procedure(node, procedure) => format!("{procedure} {}", nodes[*node]),
            Self::RemoveDirectly(node) => format!("remove {} directly", nodes[*node]),
            Self::Transfer(members) => format!("transfer to {}", names(members).join(", ")),
            Self::Assign(members, role) => format!("make {} {role}", names(members).join("+")),
            Self::Write(count) => format!("write {count}"),
            Self::OpenTransaction => "open a transaction".to_owned(),
            Self::Vacuum => "vacuum".to_owned(),
        }
    }
}

impl Serialize for Request {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Self::serialize(self, serializer)
    }
}

impl<'de> Deserialize<'de> for Request {
    /// The plays of earlier releases have a change of membership under the key `change`.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let stored = Value::deserialize(deserializer)?;
        Self::deserialize(stored.get("change").unwrap_or(&stored)).map_err(D::Error::custom)
    }
}
