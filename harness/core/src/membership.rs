//! Membership operations in histories: their kinds, and the shapes of their values.
//!
//! | f | value invoked | value when ok | what it is |
//! | --- | --- | --- | --- |
//! | `join` | `{"member":"n4"}` | `{"member":"n4","token":"9f2c"}` | n4 joins; `token` (optional, also when invoked) is a digest of the token that it used |
//! | | `{"member":"n4","batch":2,"together":3}` | as above | one of three joins that start at once, with tokens issued beforehand |
//! | | `{"member":"n4","under":"n2"}` | as above | n4 joins under the name of n2; the join fails and is reverted |
//! | | `{"member":"n4","at":"n3"}` | as above | n4 joins with the address of n3; the join fails and is reverted |
//! | | `{"member":"n4","cut_from":"n1"}` | as above | n4 is partitioned from n1; the join fails if it needs n1 |
//! | | `{"member":"n4","fail_by":"port-taken"}` | as above | something on n4 itself makes the join fail: see [`FailBy`] |
//! | `remove` | `{"member":"n4","force":true}` | the same | n4 is removed; `force` is false if absent |
//! | `list` | null | `["n1","n2"]` | the product's own list of full members |
//! | `canary-join`, `canary-remove` | as `join`, `remove` | | final phase: a node that was never touched is joined and removed |
//! | `retry-join`, `retry-remove` | as `join`, `remove` | | final phase: a member whose last join or remove was `info` is joined and removed again, in the order that its state allows |
//! | `retry-unwiped` | as `join` | | final phase: a join that was `info` is retried without wiping the node |
//! | `removed-probe` | `{"member":"n4"}` | `{"member":"n4","in":false}` | final phase: a removed node is asked whether it can still read or write |
//! | `availability` | any | any | final phase: a write through one node (`node` is set), see the checker of that name |
//!
//! A join or remove ends `fail` only if it was refused before it could take effect (bad name, expired token,
//! the system's own check, duplicate address). Any other error is `info`. A history holds only a token's
//! digest.
//!
//! The submodules derive what checkers, report and sweep share: identities ([`roster`]), each member's status
//! over time ([`standing`]), the readings of each node's copy of a source ([`observations`]), and their combination
//! across nodes ([`stripes`]); what an error proves ([`refusal`]), which roles to expect ([`roles`]), and when a
//! scenario ran commands of its own ([`shell`]). [`procedure`] has upgrades, recoveries and the like, and [`wrong`] the
//! requests that a product must refuse.

pub mod invariants;
pub mod known;
pub mod observations;
pub mod procedure;
pub mod refusal;
pub mod roles;
pub mod roster;
pub mod shell;
pub mod standing;
pub mod stripes;
pub mod wrong;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{history::Operation, named::words};

/// A node joins.
pub const JOIN: &str = "join";
/// A member is removed.
pub const REMOVE: &str = "remove";
/// The product lists its members.
pub const LIST: &str = "list";
/// The canary joins.
pub const CANARY_JOIN: &str = "canary-join";
/// The canary is removed.
pub const CANARY_REMOVE: &str = "canary-remove";
/// A member in doubt (its last join or remove ended `info`) is joined again.
pub const RETRY_JOIN: &str = "retry-join";
/// An indeterminate join is retried without wiping the node.
pub const RETRY_UNWIPED: &str = "retry-unwiped";
/// A member in doubt is removed again.
pub const RETRY_REMOVE: &str = "retry-remove";
/// Tests whether a removed node can still read or write.
pub const REMOVED_PROBE: &str = "removed-probe";
/// Tests whether a node accepts a write.
pub const WRITE_PROBE: &str = "availability";
/// A client writes data while membership changes.
pub const DATA_WRITE: &str = "add";

/// Value of a join.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinValue {
    pub member: String,
    /// Digest of the token that it used: the first 16 hexadecimal digits of its SHA-256.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    /// Identifies a batch of joins that start together.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batch: Option<u64>,
    /// How many joins that batch has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub together: Option<usize>,
    /// Another member's name, used to make the join fail.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub under: Option<String>,
    /// The member whose address is used to make the join fail.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<String>,
    /// The member from which the joiner is partitioned during the join.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cut_from: Option<String>,
    /// What makes the join fail, where that involves no other member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fail_by: Option<FailBy>,
    /// The member that must issue the token; any member if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer: Option<String>,
}

impl JoinValue {
    /// Makes the join fail. `other` is the member whose name or address is taken, or that is unreachable.
    pub fn make_fail(&mut self, by: FailBy, other: &str) {
        let other = Some(other.to_owned());
        match by {
            FailBy::NameClash => self.under = other,
            FailBy::RefusedAddress => self.at = other,
            FailBy::UnreachableMember => self.cut_from = other,
            _ => self.fail_by = Some(by),
        }
    }

    /// How the join is made to fail, and the node involved: another member, or the joiner itself.
    pub fn obstacle(&self) -> Option<(FailBy, &str)> {
        let with_member = [
            (FailBy::NameClash, &self.under),
            (FailBy::RefusedAddress, &self.at),
            (FailBy::UnreachableMember, &self.cut_from),
        ];
        with_member
            .into_iter()
            .find_map(|(by, member)| Some((by, member.as_deref()?)))
            .or_else(|| Some((self.fail_by?, self.member.as_str())))
    }
}

words! {
    /// What makes a join fail. Each system lists the ways that it offers.
    FailBy {
        /// The joiner asks for the name of a member.
        NameClash = "name-clash",
        /// The joiner is partitioned from the leader and joins through another member.
        UnreachableMember = "unreachable-member",
        /// The joiner asks for the address of a member.
        RefusedAddress = "refused-address",
        /// The joiner cannot store the cluster's certificate, which the leader sends when it accepts the join.
        UnwritableCertificate = "unwritable-certificate",
        /// Another process listens on the joiner's port.
        PortTaken = "port-taken",
        /// The joiner fails to update the schema, after raft has added it.
        SchemaError = "schema-error",
        /// The product's hook fails before the joiner contacts the cluster.
        PreInitHook = "pre-init-hook",
        /// The product's hook fails after raft has added the joiner, before the other members are notified.
        PreJoinHook = "pre-join-hook",
        /// The product's hook fails as the last step.
        PostJoinHook = "post-join-hook",
    }
}

/// Value of a remove.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveValue {
    pub member: String,
    /// Remove the member without contacting it.
    #[serde(default)]
    pub force: bool,
}

/// Value of a `removed-probe` that is ok.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemovedProbeValue {
    pub member: String,
    /// Whether it could still read or write.
    #[serde(rename = "in")]
    pub inside: bool,
}

/// What a membership operation does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ChangeKind {
    Join,
    Remove,
}

/// Why a membership operation was done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Purpose {
    /// By the workload.
    Load,
    /// To see whether an untouched node can still be joined and removed.
    Canary,
    /// To see whether a member in doubt can still be joined and removed.
    Retry,
}

/// Every `f` of a join or remove.
pub const CHANGES: &[(&str, ChangeKind, Purpose)] = &[
    (JOIN, ChangeKind::Join, Purpose::Load),
    (REMOVE, ChangeKind::Remove, Purpose::Load),
    (CANARY_JOIN, ChangeKind::Join, Purpose::Canary),
    (CANARY_REMOVE, ChangeKind::Remove, Purpose::Canary),
    (RETRY_JOIN, ChangeKind::Join, Purpose::Retry),
    (RETRY_UNWIPED, ChangeKind::Join, Purpose::Retry),
    (RETRY_REMOVE, ChangeKind::Remove, Purpose::Retry),
];

/// Classifies an operation by its `f`; `None` if it is not a join or remove.
pub fn change(f: &str) -> Option<(ChangeKind, Purpose)> {
    let (_, kind, purpose) = CHANGES.iter().find(|(name, ..)| *name == f)?;
    Some((*kind, *purpose))
}

/// Whether operations of this kind change the cluster: joins, removes and procedures.
pub fn is_change_or_procedure(f: &str) -> bool {
    change(f).is_some() || procedure::named(f).is_some()
}

/// The joins and removes that an operation makes, each with its member. A procedure can remove several.
pub fn changes_in(operation: &Operation) -> Vec<(ChangeKind, Purpose, String)> {
    if let Some((kind, purpose)) = change(&operation.f) {
        return Vec::from_iter(member_of(operation).map(|name| (kind, purpose, name.to_owned())));
    }
    let attempt = procedure::Attempt::of(operation);
    let removed = attempt.iter().flat_map(procedure::Attempt::removed);
    removed
        .map(|name| (ChangeKind::Remove, Purpose::Load, name.clone()))
        .collect()
}

/// The member that an operation is about, if its value names one.
pub fn member_of(operation: &Operation) -> Option<&str> {
    operation.input.get("member").and_then(Value::as_str)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn values_are_those_of_the_table() {
        let join = JoinValue {
            member: "n4".to_owned(),
            token: Some("9f2c".to_owned()),
            ..JoinValue::default()
        };
        assert_eq!(
            serde_json::to_value(&join).unwrap(),
            json!({"member": "n4", "token": "9f2c"})
        );
        let remove: RemoveValue = serde_json::from_value(json!({"member": "n4"})).unwrap();
        assert!(!remove.force);
        let probe: RemovedProbeValue =
            serde_json::from_value(json!({"member": "n4", "in": true})).unwrap();
        assert!(probe.inside);
        assert_eq!(
            change("retry-remove"),
            Some((ChangeKind::Remove, Purpose::Retry))
        );
        assert_eq!(
            change("retry-unwiped"),
            Some((ChangeKind::Join, Purpose::Retry))
        );
        assert_eq!(change("list"), None);
    }
}
