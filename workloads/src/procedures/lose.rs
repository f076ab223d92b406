//! `lose`. The member is then removed by force, and joins again.

use harness_core::{membership::procedure::Procedure, operation::ClusterChange};
use serde_json::json;

use super::{ProcedureDescriptor, ProcedureResult, Work, steps_of, work::not_allowed};

pub static PROCEDURE: ProcedureDescriptor = ProcedureDescriptor {
    lacks: |system| steps_of(system).lacks(Procedure::Lose),
    changes: &[ClusterChange::Wipe],
    members_min: VOTERS_TO_SPARE_ONE,
    plan: |turn| Some(turn.guarded(&[])),
    ..ProcedureDescriptor::new("lose", "kills a member and wipes its data", |work| {
        Box::pin(lose(work))
    })
};

/// With fewer voters, losing one loses the majority.
pub(super) const VOTERS_TO_SPARE_ONE: usize = 3;

pub(super) async fn lose(work: &Work<'_>) -> ProcedureResult {
    work.require_member()?;
    if work.value.guarded {
        let voters = work.voters().await?.unwrap_or_else(|| work.members());
        if voters.len() < VOTERS_TO_SPARE_ONE {
            return Err(not_allowed("the majority would be lost with it"));
        }
    }
    work.wipe(&work.nodes).await?;
    Ok(json!(work.value))
}
