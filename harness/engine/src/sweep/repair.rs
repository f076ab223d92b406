//! Tries repairs after a crash point, each on the state that the previous one left.
//!
//! ```text
//! a join    retry ── agree ──▶ end        a remove   retry ── agree ──▶ end
//!             └─▶ forced removal ──▶ fresh join        └─▶ forced removal ──▶ fresh join
//! ```
//!
//! No repair is needed if all sources list the member after a join, or none does after a remove. If none
//! lists it after a join, the join is retried anyway, because a permanently unusable name is damage too.
//! Agreement proves nothing in that case, so the retry itself must succeed.

use std::{sync::Arc, time::Duration};

use harness_capabilities::{ChangeError, Membership};
use harness_core::{
    history::Outcome,
    sweep::{OpEnd, Remains, RepairAttempt, RepairKind, SubjectStatus, SweepOp},
};
use harness_lab::Node;

use super::{Cell, SweepContext, SweepError, SweepRequest, inspect, needed};

/// Timeout of a repair's join or remove.
const CHANGE_LIMIT: Duration = Duration::from_secs(60);
/// Timeout for checking that a member responds.
const ANSWER_LIMIT: Duration = Duration::from_secs(5);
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
    let request = &context.request;
    let joins = request.head.op != SweepOp::Remove;
    let wanted = if joins {
        SubjectStatus::In
    } else {
        SubjectStatus::Out
    };
    let mut done = Vec::new();
    if left.agrees() && left.subject_status() == wanted {
        return Ok(done);
    }
    for kind in [
        RepairKind::Retry,
        RepairKind::ForcedRemoval,
        RepairKind::FreshJoin,
    ] {
        context.check_cancelled()?;
        let mut attempt = try_repair(request, cell, kind).await?;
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
    request: &SweepRequest,
    cell: &Cell,
    kind: RepairKind,
) -> Result<RepairAttempt, SweepError> {
    let changed = change(request, cell, kind).await?;
    let heartbeat = cell
        .system
        .timing()
        .map_or(request.unchanged(), |timing| timing.heartbeat);
    let heartbeats = match changed {
        Ok(()) => HEARTBEATS_OK,
        Err(_) => HEARTBEATS_FAILED,
    };
    let left = inspect::until_agreed(request, cell, heartbeat * heartbeats).await?;
    Ok(RepairAttempt {
        kind,
        outcome: Some(end(changed)),
        agrees: left.agrees(),
        left,
    })
}

fn end(changed: Result<(), ChangeError>) -> OpEnd {
    let (end, error) = match changed {
        Ok(()) => ("ok", None),
        Err(ChangeError::Refused(error)) => ("fail", Some(error)),
        Err(ChangeError::Indeterminate(error)) => ("info", Some(error)),
    };
    OpEnd {
        end: end.to_owned(),
        kind: error.as_ref().map(|error| error.kind.clone()),
        message: error.map(|error| error.message),
    }
}

async fn change(
    request: &SweepRequest,
    cell: &Cell,
    kind: RepairKind,
) -> Result<Result<(), ChangeError>, SweepError> {
    let system = &*cell.system;
    let membership = needed("membership", system, system.capabilities().membership)?;
    let subject = request.subject(&cell.nodes);
    let via = answering(request, cell, &membership).await;
    let removes = request.head.op == SweepOp::Remove;
    Ok(match kind {
        RepairKind::Restart => Ok(()),
        RepairKind::Retry if removes => membership.remove(&via, subject, false, CHANGE_LIMIT).await,
        RepairKind::Retry => join(&membership, &via, subject).await,
        RepairKind::ForcedRemoval => membership.remove(&via, subject, true, CHANGE_LIMIT).await,
        RepairKind::FreshJoin => {
            membership.stand_by(subject).await?;
            join(&membership, &via, subject).await
        }
    })
}

async fn join(
    membership: &Arc<dyn Membership>,
    via: &Node,
    subject: &Node,
) -> Result<(), ChangeError> {
    let invitation = membership.invite(via, subject, CHANGE_LIMIT).await?;
    membership
        .join(via, subject, &invitation, CHANGE_LIMIT)
        .await
}

/// Returns a responsive member, or else the first one, so that its error gets reported.
async fn answering(request: &SweepRequest, cell: &Cell, membership: &Arc<dyn Membership>) -> Node {
    let others = cell.others(request);
    for node in &others {
        if membership.list(node, ANSWER_LIMIT).await.is_ok() {
            return node.clone();
        }
    }
    others.first().unwrap_or(&cell.nodes[0]).clone()
}

#[cfg(test)]
mod tests {
    use harness_core::event::OpError;

    use super::*;

    #[test]
    fn a_retry_that_failed_where_nothing_was_left_is_not_enough() {
        let ended = |went: bool, agrees: bool| {
            let lost = || {
                Err(ChangeError::Indeterminate(OpError {
                    kind: "lost".to_owned(),
                    message: String::new(),
                }))
            };
            RepairAttempt {
                kind: RepairKind::Retry,
                outcome: Some(end(if went { Ok(()) } else { lost() })),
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
