//! `recover`: the product's way out of a lost majority.

use std::collections::BTreeSet;

use harness_capabilities::ChangeError;
use harness_checkers::membership::procedures::NEVER_DOWN;
use harness_core::{
    membership::{
        procedure::{Procedure, ProcedureValue},
        refusal::Refusal,
    },
    operation::ClusterChange,
    sync::Lock,
};
use harness_lab::{Node, patience::scaled};
use serde_json::json;
use tokio::time::Instant;

use super::{
    ProcedureDescriptor, ProcedureResult, Work, steps_of,
    work::{READ_LIMIT, not_allowed, partly_done},
};
use crate::{client::Completion, membership::group::TrackedStatus};

pub static PROCEDURE: ProcedureDescriptor = ProcedureDescriptor {
    lacks: |system| steps_of(system).lacks(Procedure::Recover),
    changes: &[ClusterChange::RaftConfiguration, ClusterChange::DropsOthers],
    members_min: super::lose::VOTERS_TO_SPARE_ONE,
    plan: |turn| {
        Some(ProcedureValue {
            loses_others: true,
            ..turn.guarded(turn.members)
        })
    },
    ..ProcedureDescriptor::new("recover", "makes one survivor a cluster", |work| {
        Box::pin(recover(work))
    })
};

/// The recovery under way.
#[derive(Default)]
struct Recovery {
    /// Whether it has come to the product's own steps.
    was_down: bool,
    /// What the survivor had, once that was read.
    held: Option<BTreeSet<i64>>,
}

async fn recover(work: &Work<'_>) -> ProcedureResult {
    let (survivor, dropped) = (work.require_member()?, &work.nodes[1..]);
    let (procedures, state) = (&work.procedures, work.state::<Recovery>());
    if work.value.guarded {
        let voters = work.voters().await?;
        if voters.is_some_and(|all| all.iter().all(|other| other.name != survivor.name))
            || work.write(survivor).await.is_err()
        {
            return Err(not_allowed(format!(
                "{} is not a voter that serves",
                survivor.name
            )));
        }
    }
    work.set(dropped, TrackedStatus::Down);
    if work.value.loses_others {
        work.wipe(dropped).await?;
    }
    if state.locked().held.is_none() {
        let read = procedures
            .local_elements(survivor, scaled(READ_LIMIT))
            .await;
        state.locked().held = read
            .inspect_err(|error| tracing::info!("the survivor's data was not read: {error}"))
            .ok();
    }
    work.set(&work.nodes[..1], TrackedStatus::Down);
    let recovered = recover_and_drop(work, survivor, dropped).await;
    work.set(&work.nodes[..1], TrackedStatus::In);
    recovered?;
    work.set(dropped, TrackedStatus::Out);
    let Recovery { was_down, held } = std::mem::take(&mut *state.locked());
    let mut done = json!(ProcedureValue {
        held,
        ..work.value.clone()
    });
    if !was_down {
        done[NEVER_DOWN] = json!(true);
    }
    Ok(done)
}

async fn recover_and_drop(
    work: &Work<'_>,
    survivor: &Node,
    dropped: &[Node],
) -> Result<(), Completion> {
    let until = Instant::now() + work.limit;
    let left = || until.saturating_duration_since(Instant::now());
    // It serves if an earlier attempt got that far.
    if work.write(survivor).await.is_err() {
        work.state::<Recovery>().locked().was_down = true;
        work.procedures
            .recover(survivor, left())
            .await
            .map_err(partly_done)?;
        work.wait_until_serving(&work.nodes[..1], until).await?;
    }
    let membership = &work.shared.needs.membership;
    let is_listed = async |node: &Node| {
        let listed = membership.list(survivor, left()).await;
        let names = [node.member_name(), node.name.to_string()];
        let listed = listed.map_err(partly_done)?;
        Ok::<_, Completion>(listed.iter().any(|name| names.contains(name)))
    };
    let nodes = work.shared.group.nodes();
    for node in nodes.iter().filter(|other| other.name != survivor.name) {
        // A survivor that was behind may also list members that were removed before.
        let was_listed = is_listed(node).await?;
        if !was_listed && dropped.iter().all(|other| other.name != node.name) {
            continue;
        }
        match membership.remove(survivor, node, true, left()).await {
            Err(ChangeError::Refused(error)) if Refusal::is_unlisted(Some(&error)) => {}
            // It was removed, but the other dropped members could not be notified.
            Err(ChangeError::Indeterminate(_)) if was_listed && !is_listed(node).await? => {}
            removed => removed.map_err(partly_done)?,
        }
    }
    Ok(())
}
