//! An operator's changes besides joins and removes. `harness/manual/workloads.md` is the manual.
//!
//! | f | `member` | `others` | `to` |
//! | --- | --- | --- | --- |
//! | `upgrade` | restarts on another release | do so at the same time | the release |
//! | `lose` | loses its process and data | likewise | |
//! | `rebuild` | is wiped, and joins while it is listed; `fail` if that join was refused | | |
//! | `recover` | survives, and becomes a cluster of one | are dropped | |
//! | `readdress` | gets [`other_address`] | the other members, which may restart | |
//! | `rename` | gets [`other_name`] | | |
//! | `rotate-certificate` | is asked to replace the cluster's certificate | | when ok, its fingerprint |
//!
//! Each states a goal, so one that did not succeed can be repeated. The [`Agenda`] says what is left to do.
//!
//! A program can add further procedures. So checkers look at what a procedure changes, which [`ProcedureAttempt`] says,
//! and not at its name.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    JOIN, REMOVE,
    refusal::{NoAnswer, Refusal},
};
use crate::{
    event::OpError,
    history::{Operation, Outcome},
    meta::{
        Meta,
        record::{MembershipSettings, keys},
    },
    named::words,
    operation::{ClusterChange, OperationKinds},
    registered::Registered,
};

/// The key under which a run's record stores [`MembershipSettings::procedures`].
pub const OPTION: &str = keys::PROCEDURES;
/// The phase after the heal in which the [`Agenda`] is worked off.
pub const FINISH: &str = "finish";
/// After the recovery, reads a member's [`Inspection`].
pub const INSPECT: &str = "inspect";
/// In the value of a procedure that [`Procedure`] does not name: what the product showed of its effect.
pub const EVIDENCE: &str = "evidence";
/// The distance between a node's two addresses.
const ADDRESS_OFFSET: u32 = 100;

words! {
    /// The procedures that have fields of their own in the files of systems and scenarios. The enum is released and
    /// cannot grow, so a further procedure has only a name: see [`named`].
    Procedure {
        Upgrade = "upgrade",
        Lose = "lose",
        Rebuild = "rebuild",
        Recover = "recover",
        Readdress = "readdress",
        Rename = "rename",
        RotateCertificate = "rotate-certificate",
    }
}

impl Procedure {
    /// What it changes.
    pub const fn changes(self) -> &'static [ClusterChange] {
        match self {
            Self::Upgrade => &[ClusterChange::Release],
            Self::Lose => &[ClusterChange::Wipe],
            Self::Rebuild => &[ClusterChange::Wipe, ClusterChange::Rejoin],
            Self::Recover => &[ClusterChange::RaftConfiguration, ClusterChange::DropsOthers],
            Self::Readdress => &[ClusterChange::RaftConfiguration, ClusterChange::Address],
            Self::Rename => &[ClusterChange::Name],
            Self::RotateCertificate => &[ClusterChange::Certificate],
        }
    }

    /// Whether it may stop members and rewrite raft's configuration from outside, by the product's commands.
    pub fn reconfigures(self) -> bool {
        self.changes().contains(&ClusterChange::RaftConfiguration)
    }
}

/// The names of the procedures that this process can do. Installing a registry fills it.
pub static NAMES: Registered<&str> = Registered::new(Vec::new);

/// `f`, if operations of that kind are procedures.
pub fn named(f: &str) -> Option<&'static str> {
    let added = || {
        NAMES
            .all()
            .iter()
            .map(|name| **name)
            .find(|name| *name == f)
    };
    Procedure::from_word(f)
        .map(Procedure::as_str)
        .or_else(added)
}

/// Whether the operation is a procedure that may have had an effect.
pub fn was_begun(operation: &Operation) -> bool {
    named(&operation.f).is_some() && !is_not_begun(operation.outcome, operation.error.as_deref())
}

/// The procedures that a run was to do.
pub fn planned_names(meta: &Meta) -> impl Iterator<Item = &str> {
    MembershipSettings::procedures_in(meta).into_iter()
}

/// Those of them that [`Procedure`] names.
pub fn planned(meta: &Meta) -> Vec<Procedure> {
    Vec::from_iter(planned_names(meta).filter_map(Procedure::from_word))
}

/// All that the procedures which a run was to do can change.
pub fn planned_changes(meta: &Meta) -> Vec<ClusterChange> {
    let kinds = OperationKinds::of(meta);
    let of_each = planned_names(meta).filter_map(|name| kinds.cluster_changes(name));
    of_each.flatten().copied().collect()
}

/// The name that `rename` gives a node's member.
pub fn other_name(name: &str) -> String {
    format!("{name}-renamed")
}

/// The address that `readdress` gives a node's member.
pub fn other_address(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(it) => IpAddr::V4(it.to_bits().wrapping_add(ADDRESS_OFFSET).into()),
        IpAddr::V6(it) => IpAddr::V6(it.to_bits().wrapping_add(ADDRESS_OFFSET.into()).into()),
    }
}

/// The value of a procedure.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ProcedureValue {
    pub member: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub others: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// It is refused as `not-allowed` unless the cluster is in a state for it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub guarded: bool,
    /// A `recover` begins with the loss of the others.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub loses_others: bool,
    /// The new certificate expires after so many seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub valid_s: Option<u64>,
    /// When a `recover` is ok: the elements that the survivor had, if they could be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub held: Option<BTreeSet<i64>>,
    /// When an `upgrade` is ok: the old and the new version of each package that changed.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub versions: BTreeMap<String, (String, String)>,
}

impl ProcedureValue {
    pub fn of(member: impl Into<String>) -> Self {
        Self {
            member: member.into(),
            ..Self::default()
        }
    }

    /// `member`, then `others`.
    pub fn nodes(&self) -> impl Iterator<Item = &String> {
        std::iter::once(&self.member).chain(&self.others)
    }
}

/// Value of an `inspect` that is ok.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Inspection {
    pub member: String,
    /// The release that its process runs; none for the one that it began with.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<String>,
    /// The fingerprint of its certificate, if that was asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
}

/// A procedure in a history that may have had an effect.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ProcedureAttempt<'a> {
    pub operation: &'a Operation,
    /// What the procedure changes if it succeeds.
    pub changes: Vec<ClusterChange>,
    /// As it was completed, if it is ok.
    pub value: ProcedureValue,
}

impl<'a> ProcedureAttempt<'a> {
    /// `None` if the operation is no procedure, or was refused before it began.
    pub fn of(operation: &'a Operation, kinds: &OperationKinds) -> Option<Self> {
        let changes = kinds.cluster_changes(&operation.f)?;
        Some(Self {
            operation,
            value: value_if_begun(operation)?,
            changes: changes.to_vec(),
        })
    }

    /// The attempts among the operations of a run, in their order.
    pub fn all(operations: &'a [Operation], meta: &Meta) -> Vec<Self> {
        let kinds = OperationKinds::of(meta);
        let attempt = |operation| Self::of(operation, &kinds);
        operations.iter().filter_map(attempt).collect()
    }

    /// Whether it was to make this change, however it ended.
    pub fn may_change(&self, change: ClusterChange) -> bool {
        self.changes.contains(&change)
    }

    /// Whether it has succeeded in making this change.
    pub fn has_changed(&self, change: ClusterChange) -> bool {
        self.may_change(change) && self.operation.outcome == Outcome::Ok
    }

    pub fn end_ns(&self) -> u64 {
        self.operation.completed_ns.unwrap_or(u64::MAX)
    }

    /// The members that it removes, or may have removed.
    pub fn removed(&self) -> &[String] {
        removed_by(&self.changes, &self.value, self.operation.outcome)
    }
}

/// The procedure's result if it has one, or else its arguments.
fn value_if_begun(operation: &Operation) -> Option<ProcedureValue> {
    if is_not_begun(operation.outcome, operation.error.as_deref()) {
        return None;
    }
    ProcedureValue::deserialize(&*operation.output)
        .ok()
        .filter(|value| !value.member.is_empty())
        .or_else(|| ProcedureValue::deserialize(&*operation.input).ok())
}

fn removed_by<'a>(
    changes: &[ClusterChange],
    value: &'a ProcedureValue,
    outcome: Outcome,
) -> &'a [String] {
    if changes.contains(&ClusterChange::DropsOthers) {
        &value.others
    } else if changes.contains(&ClusterChange::Rejoin) && outcome == Outcome::Info {
        // The product may revert the failed join by name, and so remove the member that it still listed.
        std::slice::from_ref(&value.member)
    } else {
        &[]
    }
}

/// A [`ProcedureAttempt`] of one of the procedures that [`Procedure`] names.
#[derive(Clone, Debug)]
pub struct Attempt<'a> {
    pub operation: &'a Operation,
    pub procedure: Procedure,
    /// As it was completed, if it is ok.
    pub value: ProcedureValue,
}

impl<'a> Attempt<'a> {
    pub fn of(operation: &'a Operation) -> Option<Self> {
        Some(Self {
            operation,
            procedure: Procedure::from_word(&operation.f)?,
            value: value_if_begun(operation)?,
        })
    }

    pub fn is_ok(&self, procedure: Procedure) -> bool {
        self.procedure == procedure && self.operation.outcome == Outcome::Ok
    }

    pub fn end_ns(&self) -> u64 {
        self.operation.completed_ns.unwrap_or(u64::MAX)
    }

    /// The members that it removes, or may have removed.
    pub fn removed(&self) -> &[String] {
        removed_by(
            self.procedure.changes(),
            &self.value,
            self.operation.outcome,
        )
    }
}

fn is_not_begun(outcome: Outcome, error: Option<&OpError>) -> bool {
    outcome == Outcome::Fail && error.is_some_and(|it| it.kind == NoAnswer::NotAllowed.as_str())
}

/// What an operator still has to do to finish the procedures that were begun.
#[derive(Clone, Debug, Default)]
pub struct Agenda {
    /// All nodes of the lab, since those that stand by are upgraded too.
    nodes: Vec<String>,
    kinds: OperationKinds,
    /// The procedure that has not succeeded yet.
    repeated: Option<(String, ProcedureValue)>,
    /// Lost members, and whether each has been removed.
    lost: BTreeMap<String, bool>,
    /// The newest release, and the nodes that have it.
    upgraded: Option<(Option<String>, BTreeSet<String>)>,
}

impl Agenda {
    pub fn new(nodes: impl IntoIterator<Item = impl ToString>) -> Self {
        Self {
            nodes: nodes.into_iter().map(|name| name.to_string()).collect(),
            ..Self::default()
        }
    }

    /// The empty agenda of a stored run, whose procedures this program need not have.
    pub fn of_run(meta: &Meta) -> Self {
        Self {
            kinds: OperationKinds::of(meta),
            ..Self::new(meta.nodes.iter().map(|node| &node.name))
        }
    }

    /// The agenda after these operations.
    pub fn after<'a>(mut self, operations: impl IntoIterator<Item = &'a Operation>) -> Self {
        operations.into_iter().for_each(|it| self.add(it));
        self
    }

    pub fn add(&mut self, operation: &Operation) {
        let f = &*operation.f;
        if [JOIN, REMOVE].contains(&f) || self.kinds.is_procedure(f) {
            let error = operation.error.as_deref();
            self.record(f, &operation.input, operation.outcome, error);
        }
    }

    /// Takes the end of an operation into account. `input` is its value as invoked.
    pub fn record(&mut self, f: &str, input: &Value, outcome: Outcome, error: Option<&OpError>) {
        if is_not_begun(outcome, error) {
            return;
        }
        match self.kinds.cluster_changes(f).map(<[_]>::to_vec) {
            Some(changes) => {
                let value = ProcedureValue::deserialize(input).unwrap_or_default();
                self.record_procedure(f, &changes, value, outcome == Outcome::Ok);
            }
            None => {
                let member = input["member"].as_str().unwrap_or_default();
                self.record_replacement(f, member, outcome, error);
            }
        }
    }

    /// A lost member is replaced by a removal and a join.
    fn record_replacement(
        &mut self,
        f: &str,
        member: &str,
        outcome: Outcome,
        error: Option<&OpError>,
    ) {
        let Some(is_removed) = self.lost.get_mut(member) else {
            return;
        };
        match (f, outcome) {
            (JOIN, Outcome::Ok) => drop(self.lost.remove(member)),
            // The join may have listed the member again.
            (JOIN, Outcome::Info) => *is_removed = false,
            (REMOVE, _) => *is_removed |= outcome == Outcome::Ok || Refusal::is_unlisted(error),
            _ => {}
        }
    }

    fn record_procedure(
        &mut self,
        f: &str,
        changes: &[ClusterChange],
        value: ProcedureValue,
        is_ok: bool,
    ) {
        if changes.contains(&ClusterChange::Holdings) {
            return;
        }
        if changes.contains(&ClusterChange::Release) {
            self.upgraded.take_if(|(to, _)| *to != value.to);
            let (_, done) = self
                .upgraded
                .get_or_insert_with(|| (value.to.clone(), BTreeSet::new()));
            done.extend(value.nodes().filter(|_| is_ok).cloned());
        } else if changes.contains(&ClusterChange::Rejoin) && is_ok {
            self.lost.remove(&value.member);
        } else if changes.contains(&ClusterChange::Wipe) {
            self.lost
                .extend(value.nodes().map(|name| (name.clone(), false)));
        } else if is_ok {
            self.repeated.take_if(|(earlier, _)| *earlier == f);
            if changes.contains(&ClusterChange::DropsOthers) {
                self.lost.retain(|name, _| !value.others.contains(name));
            }
        } else {
            // The failed attempt may have left the cluster in a state that the guard would refuse.
            let guarded = false;
            self.repeated = Some((f.to_owned(), ProcedureValue { guarded, ..value }));
        }
    }

    /// The members that were lost, and have not been replaced.
    pub fn lost(&self) -> impl Iterator<Item = &String> {
        self.lost.keys()
    }

    /// [`Self::next_step`], unless that is a procedure which this program does not have.
    pub fn next(&self) -> Option<(&'static str, Value)> {
        let (f, value) = self.next_step()?;
        let known = [JOIN, REMOVE].into_iter().find(|known| *known == f);
        Some((known.or_else(|| named(f))?, value))
    }

    /// The next operation: its `f` and its value.
    pub fn next_step(&self) -> Option<(&str, Value)> {
        if let Some((procedure, value)) = &self.repeated {
            return Some((procedure.as_str(), json!(value)));
        }
        if let Some((member, is_removed)) = self.lost.first_key_value() {
            return Some(match is_removed {
                true => (JOIN, json!({ "member": member })),
                false => (REMOVE, json!({ "member": member, "force": true })),
            });
        }
        let (to, done) = self.upgraded.as_ref()?;
        let member = self.nodes.iter().find(|name| !done.contains(*name))?;
        let value = ProcedureValue {
            to: to.clone(),
            ..ProcedureValue::of(member)
        };
        Some((Procedure::Upgrade.as_str(), json!(value)))
    }
}

#[cfg(test)]
mod tests {
    use Outcome::{Fail, Info, Ok};

    use super::*;

    /// What is next after these operations, each with its member, its outcome and the kind of its error.
    fn next(operations: &[(&str, &str, Outcome, &str)]) -> String {
        let mut agenda = Agenda::new(["n1", "n2"]);
        for (f, member, outcome, kind) in operations {
            let error = OpError {
                kind: (*kind).to_owned(),
                message: String::new(),
            };
            let others = Vec::from_iter((*f == "recover").then_some("n2"));
            let value = json!({ "member": member, "others": others });
            agenda.record(f, &value, *outcome, Some(&error));
        }
        let words =
            |(f, value): (&str, Value)| format!("{f} {}", value["member"].as_str().unwrap());
        agenda.next_step().map(words).unwrap_or_default()
    }

    #[test]
    fn what_was_begun_is_finished() {
        let (lose, removed) = (("lose", "n2", Ok, ""), ("remove", "n2", Ok, ""));
        for (operations, expected) in [
            (vec![("remove", "n2", Ok, "")], ""),
            (vec![("upgrade", "n1", Ok, "")], "upgrade n2"),
            (vec![("upgrade", "n1", Info, "")], "upgrade n1"),
            (
                vec![("upgrade", "n2", Ok, ""), ("upgrade", "n1", Ok, "")],
                "",
            ),
            (vec![("lose", "n2", Fail, "not-allowed")], ""),
            (vec![lose], "remove n2"),
            (vec![lose, ("remove", "n2", Info, "")], "remove n2"),
            (vec![lose, ("remove", "n2", Fail, "not-found")], "join n2"),
            (vec![lose, removed, ("join", "n2", Fail, "")], "join n2"),
            (vec![lose, removed, ("join", "n2", Info, "")], "remove n2"),
            (vec![lose, removed, ("join", "n2", Ok, "")], ""),
            (vec![("rebuild", "n2", Ok, "")], ""),
            (vec![("rebuild", "n2", Fail, "in-use")], "remove n2"),
            (vec![lose, ("recover", "n1", Info, "")], "recover n1"),
            (vec![lose, ("recover", "n1", Ok, "")], ""),
            (vec![("rename", "n1", Fail, "busy")], "rename n1"),
            (
                vec![("rename", "n1", Info, ""), ("rename", "n1", Ok, "")],
                "",
            ),
        ] {
            assert_eq!(next(&operations), expected, "{operations:?}");
        }
    }
}
