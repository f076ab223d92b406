//! Tries repairs after a crash point, each on the state that the previous one left.
//!
//! ```text
//! retry ── the sources agree ──▶ end
//!   └─▶ forced removal ──▶ fresh join
//! ```
//!
//! Each is a [`Repair`], the operation that the final phase of a run makes, and the client of a run performs it. A
//! sweep only reads the sources between them, to tell which repair was enough.
//!
//! No repair is needed if all sources list the member after a join, or none does after a remove. If none
//! lists it after a join, the join is retried anyway, because a permanently unusable name is damage too.
//! Agreement proves nothing in that case, so the retry itself must succeed.

use std::sync::Arc;

use harness_core::{
    generator::OpSpec,
    history::Outcome,
    sweep::{OpEnd, Remains, RepairAttempt, RepairKind, SubjectStatus},
};
use harness_workloads::{
    client::{Clients as _, Completion, Invocation},
    membership::{MemberTracker, MembershipClients, client::ClientCapabilities},
    workload::{
        membership::{MembershipParameters, probes::Repair},
        set,
    },
};

use super::{Cell, SweepContext, SweepError, SweepPlan, inspect, needed};
use crate::failure::Failure;

/// Heartbeats to wait for agreement after a successful change.
const HEARTBEATS_OK: u32 = 3;
/// Heartbeats to wait for agreement after an unsuccessful change.
const HEARTBEATS_FAILED: u32 = 1;

/// Tries the repairs in order and returns the attempts. A victim's `failed_start` holds until one of them succeeds.
pub(super) async fn try_repairs(
    context: &SweepContext,
    cell: &Cell,
    left: &Remains,
    mut failed_start: Option<&String>,
) -> Result<Vec<RepairAttempt>, SweepError> {
    let plan = &context.plan;
    let (wanted, retry) = match plan.swept.is_join() {
        true => (SubjectStatus::In, Repair::JoinUnwiped),
        false => (SubjectStatus::Out, Repair::Remove { force: false }),
    };
    let mut done = Vec::new();
    if left.agrees() && left.subject_status() == wanted {
        return Ok(done);
    }
    for (kind, repair) in [
        (RepairKind::Retry, retry),
        (RepairKind::ForcedRemoval, Repair::Remove { force: true }),
        (RepairKind::FreshJoin, Repair::JoinWiped),
    ] {
        context.check_cancelled()?;
        let mut attempt = try_repair(plan, cell, kind, repair).await?;
        failed_start = failed_start.filter(|_| !has_succeeded(&attempt));
        attempt.left.odd.extend(failed_start.cloned());
        attempt.agrees = attempt.left.agrees();
        let enough = kind == RepairKind::Retry && is_enough(left.agrees(), &attempt);
        done.push(attempt);
        if enough {
            break;
        }
    }
    Ok(done)
}

/// Whether the repair sufficed: the sources agree and, if they already did before, the change succeeded.
fn is_enough(agreed: bool, attempt: &RepairAttempt) -> bool {
    attempt.agrees && (!agreed || has_succeeded(attempt))
}

fn has_succeeded(attempt: &RepairAttempt) -> bool {
    let end = attempt.outcome.as_ref();
    end.is_some_and(|end| end.end == Outcome::Ok.as_str())
}

async fn try_repair(
    plan: &SweepPlan,
    cell: &Cell,
    kind: RepairKind,
    repair: Repair,
) -> Result<RepairAttempt, SweepError> {
    let subject = plan.subject(&cell.nodes).name.as_str();
    let completion = perform(cell, subject, &repair.operation(subject)).await?;
    let timing = cell.system.timing();
    let heartbeat = timing.map_or(plan.unchanged(), |timing| timing.heartbeat);
    let heartbeats = match completion {
        Completion::Ok(_) => HEARTBEATS_OK,
        _ => HEARTBEATS_FAILED,
    };
    let left = inspect::until_agreed(plan, cell, heartbeat * heartbeats).await?;
    Ok(RepairAttempt {
        kind,
        outcome: Some(end(completion)),
        agrees: left.agrees(),
        left,
    })
}

/// Performs an operation on `subject`, the last node of the cell, through one of the other nodes.
async fn perform(cell: &Cell, subject: &str, operation: &OpSpec) -> Result<Completion, SweepError> {
    let system = &*cell.system;
    // Whatever an earlier repair returned, the subject does not count as a member, and a fresh join wipes it.
    let tracker = MemberTracker::new(&cell.nodes, cell.nodes.len() - 1);
    tracker.set_unready(subject);
    let needs = ClientCapabilities {
        membership: needed("membership", system, system.capabilities().membership)?,
        leader: None,
        start: None,
        data: system.clients(&cell.nodes, &set::workload()),
        operator: None,
    };
    let parameters = MembershipParameters::default();
    let clients = MembershipClients::new(&cell.nodes, Arc::new(tracker), &parameters, needs);
    let mut client = clients.open(0, 0).await.map_err(Failure::harness_of)?;
    let deadline =
        MembershipClients::deadline(&parameters, &operation.f).unwrap_or(parameters.change_timeout);
    let invocation = Invocation {
        f: &operation.f,
        value: &operation.value,
        process: 0,
        deadline,
    };
    Ok(client.invoke(invocation).await)
}

fn end(completion: Completion) -> OpEnd {
    let (outcome, error) = match completion {
        Completion::Ok(_) => (Outcome::Ok, None),
        Completion::Fail(error) => (Outcome::Fail, Some(error)),
        Completion::Info(error) => (Outcome::Info, Some(error)),
    };
    OpEnd {
        end: outcome.as_str().to_owned(),
        kind: error.as_ref().map(|error| error.kind.clone()),
        message: error.map(|error| error.message),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_retry_that_failed_where_nothing_was_left_is_not_enough() {
        let ended = |went: bool, agrees: bool| {
            let completion = match went {
                true => Completion::Ok(serde_json::Value::Null),
                false => Completion::info("lost", ""),
            };
            RepairAttempt {
                kind: RepairKind::Retry,
                outcome: Some(end(completion)),
                agrees,
                left: Remains::default(),
            }
        };
        for (agreed, went, agrees, enough) in [
            (true, true, true, true),
            (true, false, true, false),
            (false, false, true, true),
            (false, true, true, true),
            (false, true, false, false),
            (true, true, false, false),
        ] {
            let actual = is_enough(agreed, &ended(went, agrees));
            assert_eq!(actual, enough, "{agreed} {went} {agrees}");
        }
    }
}
