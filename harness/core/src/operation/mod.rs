//! What an operation is: whether it writes, what it changes, and when a refusal is right.
//!
//! The workload or procedure that defines an operation describes it with an [`OperationKind`], and a run stores these
//! descriptions. Checkers that judge any workload ask [`OperationKinds`] and know no names. So they also judge
//! operations that a user's program adds, and give the same verdict again without that program.
//!
//! A name is looked up in this order:
//! 1. the descriptions that the run stored;
//! 2. the built-in descriptions, which serve bare histories, the runs of earlier releases, and the operations that
//!    the harness adds to any workload;
//! 3. the procedures that this process has registered.
//!
//! An operation without a description counts as neither a read nor a write. The checker of one data type, such as
//! `bank`, does not ask: the names that it takes are part of its model.

mod built_in;
#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    format::MISMATCH,
    history::Operation,
    membership::{DATA_WRITE, procedure},
    meta::{Meta, record::RunSettings},
    registered::Registered,
};

/// The error kind of a transfer from an account that has too little.
pub const NO_COVER: &str = "no-cover";
/// The final read of the receipts that a workload's writes have left.
pub const RECEIPTS: &str = "receipts";

/// The procedures that this process has added. Installing a registry fills it.
pub static ADDED: Registered<OperationKind> = Registered::new(Vec::new);

/// Describes all operations of one name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OperationKind {
    /// The name in the history.
    pub f: String,
    pub effect: Effect,
    /// The error kinds with which a healthy system declines a write that its data does not allow. Such an answer
    /// says nothing about whether the system can commit.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub declined_as: Vec<String>,
    /// Whether a healthy system may refuse it every time. Otherwise a run in which it never succeeded is unknown.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_be_refused: bool,
}

/// What an operation does to the system.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Effect {
    /// Returns data as the leader has it.
    Read,
    /// Returns data that may come from a node's own copy or cache, and so says nothing about the leader.
    LocalRead,
    /// Changes the replicated data.
    Write(DataChange),
    /// Removes data and returns it, as a dequeue does. Only its answer shows whether it changed anything.
    Take,
    /// Changes or lists what the members hold, such as instances. It may need any member, so its failure says nothing
    /// about the majority. [`holdings`](crate::holdings) has its value.
    Manage,
    /// The harness writes through one node, to see whether that node serves.
    TestWrite,
    /// The harness looks at members or receipts, and changes nothing.
    Observe,
    /// The harness starts a node or forms a cluster.
    Start,
    /// Adds or removes a member. [`membership::change`](crate::membership::change) says which, and why.
    JoinOrRemove,
    /// Any other change that an operator makes. It may interrupt the service, whatever else it changes.
    Procedure(Vec<ClusterChange>),
}

/// What a write changes, and the shape of its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum DataChange {
    /// Adds something new, such as an element to a set or an amount to a counter.
    Add,
    /// Puts its value at the end of a queue.
    Enqueue,
    /// `[key, new]` gives a register a value that it has not had.
    Assign,
    /// `[key, [old, new]]` does so if the register has the value `old`.
    CompareAndSet,
    /// `{"from": a, "to": b, "amount": n}` moves an amount between two accounts.
    Transfer,
    /// A list of steps such as `["append", key, value]`. If all are `["r", key, null]`, it only reads.
    Transaction,
    /// Anything else. It may leave the data as it was, and only the workload's own checker can tell if it was lost.
    Other,
}

/// What a procedure changes. Checkers expect this change after a success, and do not blame the system for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ClusterChange {
    /// Its nodes restart on the release `to`.
    Release,
    /// Its nodes lose their processes and data. The run then removes each by force, and joins it again.
    Wipe,
    /// The wiped member joins again while it is still listed.
    Rejoin,
    /// The product's commands rewrite raft's configuration from outside, and members may be stopped for that.
    RaftConfiguration,
    /// The member becomes a cluster of one, and the `others` are members no longer.
    DropsOthers,
    /// The member gets its [other address](procedure::other_address).
    Address,
    /// The member gets its [other name](procedure::other_name).
    Name,
    /// All members get a new certificate. The result has its fingerprint under `to`.
    Certificate,
    /// It makes one request about the member's [`holdings`](crate::holdings), and is not repeated.
    Holdings,
}

impl OperationKind {
    pub fn new(f: &str, effect: Effect) -> Self {
        Self {
            f: f.to_owned(),
            effect,
            declined_as: Vec::new(),
            may_be_refused: false,
        }
    }

    pub fn read(f: &str) -> Self {
        Self::new(f, Effect::Read)
    }

    /// A write. Any client may decline it with the two error kinds of the client protocol, [`MISMATCH`] and [`NO_COVER`].
    pub fn write(f: &str, change: DataChange) -> Self {
        Self::new(f, Effect::Write(change))
            .or_declined_as(MISMATCH)
            .or_declined_as(NO_COVER)
    }

    pub fn procedure(f: &str, changes: &[ClusterChange]) -> Self {
        Self::new(f, Effect::Procedure(changes.to_vec()))
    }

    /// Adds an error kind to [`Self::declined_as`].
    #[must_use]
    pub fn or_declined_as(mut self, error_kind: &str) -> Self {
        self.declined_as.push(error_kind.to_owned());
        self
    }

    /// Sets [`Self::may_be_refused`].
    #[must_use]
    pub fn or_always_refused(mut self) -> Self {
        self.may_be_refused = true;
        self
    }
}

impl Effect {
    /// Whether the operation belongs to a data workload, and so to that workload's checker.
    pub fn is_on_data(&self) -> bool {
        matches!(
            self,
            Self::Read | Self::LocalRead | Self::Write(_) | Self::Take | Self::Manage
        )
    }
}

/// The descriptions that hold for one history. The default has none of a run's own.
#[derive(Clone, Debug, Default)]
pub struct OperationKinds {
    of_run: Vec<OperationKind>,
}

impl OperationKinds {
    pub fn of(meta: &Meta) -> Self {
        Self {
            of_run: RunSettings::of(meta).operation_kinds,
        }
    }

    /// The descriptions that need no run and no registry.
    pub fn built_in() -> &'static [OperationKind] {
        &built_in::ALL
    }

    pub fn get(&self, f: &str) -> Option<&OperationKind> {
        let mut known = self.of_run.iter().chain(Self::built_in());
        let added = || ADDED.all().iter().copied().rfind(|kind| kind.f == f);
        known.find(|kind| kind.f == f).or_else(added)
    }

    /// `None` if nothing describes operations of this name.
    pub fn effect(&self, f: &str) -> Option<&Effect> {
        // A program can register a procedure by its name alone.
        static PLAIN_PROCEDURE: Effect = Effect::Procedure(Vec::new());
        match self.get(f) {
            Some(kind) => Some(&kind.effect),
            None => procedure::named(f).map(|_| &PLAIN_PROCEDURE),
        }
    }

    /// What operations of this name change if they write.
    pub fn data_change(&self, f: &str) -> Option<DataChange> {
        match self.effect(f)? {
            Effect::Write(change) => Some(*change),
            _ => None,
        }
    }

    /// What a procedure changes; `None` if operations of this name are no procedures.
    pub fn cluster_changes(&self, f: &str) -> Option<&[ClusterChange]> {
        match self.effect(f)? {
            Effect::Procedure(changes) => Some(changes),
            _ => None,
        }
    }

    pub fn is_procedure(&self, f: &str) -> bool {
        self.cluster_changes(f).is_some()
    }

    /// Whether operations of this name are procedures that make this change.
    pub fn changes(&self, f: &str, change: ClusterChange) -> bool {
        self.cluster_changes(f)
            .is_some_and(|changes| changes.contains(&change))
    }

    /// Whether operations of this name are joins, removes or procedures.
    pub fn changes_cluster(&self, f: &str) -> bool {
        matches!(
            self.effect(f),
            Some(Effect::JoinOrRemove | Effect::Procedure(_))
        )
    }

    pub fn may_be_refused(&self, f: &str) -> bool {
        self.get(f).is_some_and(|kind| kind.may_be_refused)
    }

    /// Whether this operation of a workload asks to change the data.
    pub fn writes(&self, operation: &Operation) -> bool {
        match self.data_change(&operation.f) {
            Some(DataChange::Transaction) => has_step(operation, |verb| verb != "r"),
            change => change.is_some(),
        }
    }

    /// Whether this operation of a workload returns data and changes none.
    pub fn only_reads(&self, operation: &Operation) -> bool {
        match self.effect(&operation.f) {
            Some(Effect::Read | Effect::LocalRead) => true,
            Some(Effect::Write(_)) => !self.writes(operation),
            _ => false,
        }
    }

    /// Whether the data differs for certain once this operation has succeeded. A system may acknowledge any other
    /// write without adding to its log.
    pub fn certainly_changes_data(&self, operation: &Operation) -> bool {
        use DataChange::{Add, Assign, CompareAndSet, Enqueue, Other, Transaction, Transfer};
        match self.data_change(&operation.f) {
            Some(Add | Enqueue | Assign | CompareAndSet) => true,
            Some(Transfer) => {
                let transfer = &operation.input;
                transfer["amount"].as_u64() > Some(0) && transfer["from"] != transfer["to"]
            }
            Some(Transaction) => has_step(operation, |verb| verb == "append"),
            Some(Other) | None => false,
        }
    }

    /// Whether the end of this operation shows if the system can commit: it is a write or a test write, and the data
    /// did not rule it out.
    pub fn needs_commit(&self, operation: &Operation) -> bool {
        let Some(kind) = self.get(&operation.f) else {
            return false;
        };
        let error = operation.error.as_ref();
        let is_declined = error.is_some_and(|error| kind.declined_as.contains(&error.kind));
        !is_declined && (kind.effect == Effect::TestWrite || self.writes(operation))
    }

    /// Like [`Self::needs_commit`], for the invariants of membership. In a run that describes none of its operations,
    /// they count only test writes and the adds of a set, as they did when that run was made.
    pub fn shows_writable_cluster(&self, operation: &Operation) -> bool {
        let is_counted = !self.of_run.is_empty()
            || &*operation.f == DATA_WRITE
            || self.effect(&operation.f) == Some(&Effect::TestWrite);
        is_counted && self.needs_commit(operation)
    }
}

/// Whether the transaction has a step whose first item is accepted.
fn has_step(transaction: &Operation, accepts: impl Fn(&Value) -> bool) -> bool {
    let steps = transaction.input.read();
    steps
        .as_array()
        .is_some_and(|steps| steps.iter().any(|step| accepts(&step[0])))
}
