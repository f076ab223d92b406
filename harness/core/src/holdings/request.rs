//! A request about one of a cluster's holdings, and how it is read from a history.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{ProcedureResult, first_contents, later_name, name_on, resident};
use crate::{
    history::{Operation, Outcome},
    membership::member_of,
    named::words,
    operation::{ClusterChange, Effect, OperationKinds},
};

words! {
    #[non_exhaustive]
    ObjectKind {
        Instance = "instance",
        /// A custom volume: storage that belongs to no instance.
        Volume = "volume",
        Image = "image",
        Profile = "profile",
        Project = "project",
        Network = "network",
        /// The object of an evacuation or a restore.
        Member = "member",
        Pool = "pool",
    }
}

impl ObjectKind {
    /// Whether one member holds it on its disk, with contents.
    pub fn is_on_one_member(self) -> bool {
        matches!(self, Self::Instance | Self::Volume)
    }
}

words! {
    #[non_exhaustive]
    Action {
        Create = "create",
        Start = "start",
        Stop = "stop",
        Rename = "rename",
        Copy = "copy",
        Snapshot = "snapshot",
        DeleteSnapshot = "delete-snapshot",
        Move = "move",
        Delete = "delete",
        Evacuate = "evacuate",
        Restore = "restore",
        /// Replaces the contents of an instance or a volume.
        Write = "write",
    }
}

/// The procedures that make one request each.
pub const PROCEDURES: [(&str, Action); 8] = [
    ("create-resident", Action::Create),
    ("copy-resident", Action::Copy),
    ("snapshot-resident", Action::Snapshot),
    ("move-resident", Action::Move),
    ("rename-resident", Action::Rename),
    ("delete-resident", Action::Delete),
    ("evacuate", Action::Evacuate),
    ("restore", Action::Restore),
];

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Request {
    pub action: Action,
    pub kind: ObjectKind,
    /// The object's identity, or the node of a member.
    pub object: String,
    /// The name that it gives to the object, to the copy or to the snapshot. A new object has its identity by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The node on which it puts the object or the copy. `None` leaves that to the client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
    /// Which of the possible members the client then takes, modulo their number.
    #[serde(default, skip_serializing_if = "is_default")]
    pub pick: usize,
    /// Set after the heal, when the request must succeed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_repair: bool,
    /// The contents that a write gives to the object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contents: Option<String>,
    /// The members that had a copy of a new image just after the answer. Empty if that was not read.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub holders: BTreeSet<String>,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl Request {
    pub fn new(action: Action, kind: ObjectKind, object: impl Into<String>) -> Self {
        Self {
            action,
            kind,
            object: object.into(),
            name: None,
            member: None,
            pick: 0,
            is_repair: false,
            contents: None,
            holders: BTreeSet::new(),
        }
    }

    /// A write of contents that the object never had, provided that no other write of it has this `version`.
    pub fn write(kind: ObjectKind, object: &str, version: &str) -> Self {
        Self {
            contents: Some(format!("{}, {version}", first_contents(object))),
            ..Self::new(Action::Write, kind, object)
        }
    }

    #[must_use]
    pub fn naming(mut self, name: impl Into<String>) -> Self {
        self.name = Some(name.into());
        self
    }

    #[must_use]
    pub fn on(mut self, member: Option<&str>) -> Self {
        self.member = member.map(str::to_owned);
        self
    }

    /// The name of its operation in a history, such as `move-instance`.
    pub fn f(&self) -> String {
        format!("{}-{}", self.action, self.kind)
    }

    /// The name that it gives.
    pub fn given_name(&self) -> &str {
        self.name.as_deref().unwrap_or(&self.object)
    }

    /// Whether it puts an instance or a volume on a member.
    pub fn has_target(&self) -> bool {
        let places = matches!(self.action, Action::Create | Action::Copy | Action::Move);
        places && self.kind.is_on_one_member()
    }

    /// What the procedure `f` asks for when it is about this member.
    pub fn of_procedure(f: &str, member: &str) -> Option<Self> {
        let (_, action) = PROCEDURES.into_iter().find(|(name, _)| *name == f)?;
        let of_resident = Self::new(action, ObjectKind::Instance, resident(member));
        Some(match action {
            Action::Evacuate | Action::Restore => Self::new(action, ObjectKind::Member, member),
            Action::Create => {
                Self::new(action, ObjectKind::Instance, name_on("made", member)).on(Some(member))
            }
            Action::Copy => of_resident.naming(name_on("copy", member)),
            Action::Snapshot => of_resident.naming("later"),
            Action::Rename => of_resident.naming(later_name(&resident(member), 1)),
            _ => of_resident,
        })
    }

    /// The request of an operation: as it was sent if it is ok, and else as it was invoked.
    pub fn of(operation: &Operation, kinds: &OperationKinds) -> Option<Self> {
        let is_ok = operation.outcome == Outcome::Ok;
        if kinds.changes(&operation.f, ClusterChange::Holdings) {
            return match is_ok {
                true => {
                    ProcedureResult::deserialize(&*operation.output)
                        .ok()?
                        .request
                }
                false => Self::of_procedure(&operation.f, member_of(operation)?),
            };
        }
        if kinds.effect(&operation.f) != Some(&Effect::Manage) {
            return None;
        }
        let value = match is_ok {
            true => &operation.output,
            false => &operation.input,
        };
        Self::deserialize(&**value).ok()
    }
}
