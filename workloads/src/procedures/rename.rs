//! `rename`. The member has its first name again once it rejoins.

use harness_core::{membership::procedure::Procedure, operation::ClusterChange};
use serde_json::json;
use tokio::time::Instant;

use super::{ProcedureDescriptor, ProcedureResult, Work, steps_of};
use crate::membership::client::failed;

pub static PROCEDURE: ProcedureDescriptor = ProcedureDescriptor {
    lacks: |system| steps_of(system).lacks(Procedure::Rename),
    changes: &[ClusterChange::Name],
    not_after: &["rename"],
    ..ProcedureDescriptor::new("rename", "gives a member another name", |work| {
        Box::pin(rename(work))
    })
};

async fn rename(work: &Work<'_>) -> ProcedureResult {
    let member = work.require_member()?;
    let via = work.shared.responsive_member(|_| true).await?;
    work.procedures
        .rename(&via.node, member, work.limit)
        .await
        .map_err(failed)?;
    member.identity.set_renamed();
    work.wait_until_serving(&work.nodes, Instant::now() + work.limit)
        .await?;
    Ok(json!(work.value))
}
