//! The descriptions that hold where a run has stored none.
//!
//! Stored verdicts rest on those of workloads and procedures here, so they must not change. A new workload or
//! procedure describes its operations in its own file, and needs no entry.

use std::sync::LazyLock;

use super::{ClusterChange, DataChange, Effect, OperationKind, RECEIPTS};
use crate::membership::{
    self, RETRY_UNWIPED,
    procedure::{INSPECT, Procedure},
    wrong::WRONG_REQUEST,
};

/// Data operations come first, because most look-ups are for them.
pub(super) static ALL: LazyLock<Vec<OperationKind>> = LazyLock::new(|| {
    let mut all = of_workloads();
    all.extend(of_the_harness());
    all.extend(joins_and_removes());
    all.extend(Procedure::ALL.iter().copied().map(of_procedure));
    all.push(OperationKind::procedure(WRONG_REQUEST, &[]));
    all
});

fn of_workloads() -> Vec<OperationKind> {
    vec![
        OperationKind::read("read"),
        OperationKind::write("add", DataChange::Add),
        OperationKind::write("write", DataChange::Assign),
        OperationKind::write("cas", DataChange::CompareAndSet),
        OperationKind::write("transfer", DataChange::Transfer),
        OperationKind::write("txn", DataChange::Transaction),
        OperationKind::write("enqueue", DataChange::Enqueue),
        OperationKind::new("dequeue", Effect::Take),
    ]
}

/// What a run does beside any workload.
fn of_the_harness() -> Vec<OperationKind> {
    vec![
        OperationKind::new(membership::WRITE_PROBE, Effect::TestWrite),
        OperationKind::new(membership::LIST, Effect::Observe),
        OperationKind::new(membership::REMOVED_PROBE, Effect::Observe),
        OperationKind::new(INSPECT, Effect::Observe),
        OperationKind::new(RECEIPTS, Effect::Observe),
        OperationKind::new("form", Effect::Start),
        OperationKind::new("retry-form", Effect::Start),
        OperationKind::new("restart-node", Effect::Start),
    ]
}

fn joins_and_removes() -> impl Iterator<Item = OperationKind> {
    membership::CHANGES.iter().map(|&(f, ..)| OperationKind {
        // A product may insist on a wipe before a node tries again.
        may_be_refused: f == RETRY_UNWIPED,
        ..OperationKind::new(f, Effect::JoinOrRemove)
    })
}

fn of_procedure(procedure: Procedure) -> OperationKind {
    let changes = procedure.changes();
    OperationKind {
        // A product may refuse the join of a member that it still lists.
        may_be_refused: changes.contains(&ClusterChange::Rejoin),
        ..OperationKind::procedure(procedure.as_str(), changes)
    }
}
