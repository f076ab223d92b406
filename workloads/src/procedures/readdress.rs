//! `readdress`. The other members may restart for it.

use futures_util::future::try_join_all;
use harness_core::{membership::procedure::Procedure, operation::ClusterChange, sync::Lock};
use harness_lab::Node;
use serde_json::json;
use tokio::time::Instant;

use super::{
    ProcedureDescriptor, ProcedureResult, Work, steps_of,
    work::{cut_short, not_allowed, partly_done},
};
use crate::{client::Completion, membership::group::TrackedStatus, systems::alterations};

pub static PROCEDURE: ProcedureDescriptor = ProcedureDescriptor {
    lacks: |system| steps_of(system).lacks(Procedure::Readdress),
    changes: &[ClusterChange::RaftConfiguration, ClusterChange::Address],
    not_after: &["readdress"],
    plan: |turn| Some(turn.guarded(turn.members)),
    ..ProcedureDescriptor::new("readdress", "gives a member another address", |work| {
        Box::pin(readdress(work))
    })
};

/// The last leader before the change under way.
#[derive(Default)]
struct LastLeader(Option<Node>);

async fn readdress(work: &Work<'_>) -> ProcedureResult {
    let (member, all) = (work.require_member()?, &work.nodes[..]);
    if work.value.guarded {
        for node in all {
            work.write(node)
                .await
                .map_err(|_| not_allowed(format!("{} does not serve", node.name)))?;
        }
    }
    work.set(all, TrackedStatus::Down);
    let moved = move_and_start(work, member, all).await;
    work.set(all, TrackedStatus::In);
    moved?;
    work.wait_until_serving(all, Instant::now() + work.limit)
        .await?;
    Ok(json!(work.value))
}

async fn move_and_start(work: &Work<'_>, member: &Node, all: &[Node]) -> Result<(), Completion> {
    let (capabilities, source) = (&work.capabilities, work.state::<LastLeader>());
    if !member.identity.is_moved() {
        if let Some(leadership) = &capabilities.leader
            && let Some(leader) = leadership.leader(all).await
        {
            source.locked().0 = Some(leader);
        }
        let newest = source.locked().0.clone();
        let newest = match (&newest, &capabilities.leader) {
            (None, Some(_)) => return Err(not_allowed("no leader is known")),
            (newest, _) => newest.as_ref().unwrap_or(member),
        };
        alterations::add_address(member).await.map_err(cut_short)?;
        let moved = work.procedures.readdress(all, newest, member, work.limit);
        moved.await.map_err(partly_done)?;
        member.identity.set_moved();
        source.locked().0 = None;
    }
    try_join_all(all.iter().map(|node| work.start(node)))
        .await
        .map(drop)
}
