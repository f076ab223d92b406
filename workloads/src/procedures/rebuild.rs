//! `rebuild`. It is `fail` if the join was refused.

use harness_core::{
    membership::{Purpose, procedure::Procedure},
    operation::ClusterChange,
};
use serde_json::json;

use super::{ProcedureDescriptor, ProcedureResult, Work, steps_of, work::not_allowed};

pub static PROCEDURE: ProcedureDescriptor = ProcedureDescriptor {
    lacks: |system| steps_of(system).lacks(Procedure::Rebuild),
    changes: &[ClusterChange::Wipe, ClusterChange::Rejoin],
    // A product may refuse the join of a member that it still lists.
    may_be_refused: true,
    members_min: super::lose::VOTERS_TO_SPARE_ONE,
    not_after: &["rename", "readdress"],
    plan: |turn| Some(turn.guarded(&[])),
    ..ProcedureDescriptor::new(
        "rebuild",
        "wipes a member and joins it while it is listed",
        |work| Box::pin(rebuild(work)),
    )
};

async fn rebuild(work: &Work<'_>) -> ProcedureResult {
    let node = &work.nodes[0];
    if node.identity.is_moved() || node.identity.is_renamed() {
        return Err(not_allowed(format!(
            "{} would join under another name or address than it is listed with",
            node.name
        )));
    }
    let done = super::lose::lose(work).await?;
    let joined = work
        .shared
        .join(&json!({ "member": node.name }), Purpose::Retry, true)
        .await;
    if let Err(not_joined) = joined {
        // It gives up, and is as lost as before.
        work.wipe(&work.nodes).await?;
        return Err(not_joined);
    }
    Ok(done)
}
