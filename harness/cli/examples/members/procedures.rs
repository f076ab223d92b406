//! Two procedures: one that says what it changes, and one that works on any system that can stop and start a member.

use harness::{prelude::*, tokio::time::Instant};

use crate::club;

/// Since it declares a change of the name, the checkers expect the new name in every source afterwards.
pub static RELABEL: ProcedureDescriptor = {
    let mut procedure =
        ProcedureDescriptor::new("relabel", "renames a member of the club", |work| {
            Box::pin(relabel(work))
        });
    procedure.changes = &[ClusterChange::Name];
    procedure.not_after = &["relabel"];
    procedure.lacks = |system| {
        (system.name() != club::SYSTEM.name).then(|| "only the club has labels".to_owned())
    };
    procedure
};

async fn relabel(work: &Work<'_>) -> ProcedureResult {
    let member = work.require_member()?;
    member.identity.set_renamed();
    club::enter(member);
    Ok(work.seen(&format!("the table has {}", member.member_name())))
}

pub static RESTART_MEMBER: ProcedureDescriptor = {
    let mut procedure =
        ProcedureDescriptor::new("restart-member", "stops a member and starts it", |work| {
            Box::pin(restart_member(work))
        });
    procedure.lacks = |system| {
        let capabilities = system.capabilities();
        let can_restart = capabilities.stop.is_some() && capabilities.start.is_some();
        (!can_restart).then(|| "it cannot stop and start a member".to_owned())
    };
    procedure
};

async fn restart_member(work: &Work<'_>) -> ProcedureResult {
    let member = work.require_member()?;
    let Some(stop) = &work.capabilities.stop else {
        let kind = NoAnswer::NotAllowed.as_str();
        return Err(Completion::fail(kind, "the system cannot stop a member"));
    };
    let stopped = stop.stop(member, None).await;
    let stopped = stopped.map_err(|error| Completion::info("not-stopped", error))?;
    work.start(member).await?;
    work.wait_until_serving(&work.nodes, Instant::now() + work.limit)
        .await?;
    Ok(work.seen(&stopped.detail))
}
