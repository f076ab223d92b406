//! `upgrade`, and the inspection that shows afterwards what each member runs.

use std::{collections::BTreeMap, time::Duration};

use futures_util::future::try_join_all;
use harness_checkers::membership::procedures::CHANGED_CODE;
use harness_core::{
    membership::procedure::{Inspection, Procedure, ProcedureValue},
    operation::ClusterChange,
    sync::Lock,
};
use harness_lab::{Node, patience::scaled};
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};

use super::{
    PlanningInput, ProcedureDescriptor, ProcedureResult, Work, steps_of,
    work::{READ_LIMIT, cut_short, needed, not_allowed},
};
use crate::{
    client::Completion,
    membership::{
        client::{OperationResult, failed},
        code::{self, Code, Replaced},
        group::TrackedStatus,
    },
    systems::alterations::{Installed, Release},
    workload::membership::AllowedChange,
};

pub static PROCEDURE: ProcedureDescriptor = ProcedureDescriptor {
    lacks: |system| steps_of(system).lacks(Procedure::Upgrade),
    changes: &[ClusterChange::Release],
    plan,
    ..ProcedureDescriptor::new("upgrade", "restarts members on another release", |work| {
        Box::pin(upgrade(work))
    })
};

/// A member that has not stopped by then is killed, as its service manager would.
const STOP_LIMIT: Duration = Duration::from_secs(30);
/// How long a member that waits for the others must keep running.
const WAITING_TIME: Duration = Duration::from_secs(3);

#[derive(Default)]
struct Upgrades {
    /// The release that each node was restarted on.
    upgraded: BTreeMap<String, String>,
    replaced: Vec<Replaced>,
}

fn plan(turn: &PlanningInput<'_>) -> Option<ProcedureValue> {
    let at_once = turn.parameters.allows(AllowedChange::UpgradeAll);
    Some(ProcedureValue {
        to: Some(turn.parameters.upgrade_to.get(turn.begun)?.clone()),
        guarded: false,
        ..turn.guarded(if at_once { turn.nodes } else { &[] })
    })
}

async fn upgrade(work: &Work<'_>) -> ProcedureResult {
    let (system, state) = (work.system, work.state::<Upgrades>());
    let mut releases = work.operator.releases.iter();
    let release = releases.find(|release| Some(&release.name) == work.value.to.as_ref());
    let release = release.ok_or_else(|| not_allowed("upgrade-to does not name that release"))?;
    let has_it =
        |node: &Node| state.locked().upgraded.get(node.name.as_str()) == Some(&release.name);
    let is_repeated = has_it(&work.nodes[0]);
    let mut before = system.versions(&work.nodes[0]).await.unwrap_or_default();
    let nodes = work.nodes.iter();
    try_join_all(nodes.map(|node| upgrade_node(work, node, release))).await?;
    let (until, all) = (Instant::now() + work.limit, work.members());
    let mut restarted = work.nodes.clone();
    restarted.retain(|node| work.status(node) == TrackedStatus::In);
    if !work.procedures.upgrade_waits_for_all() {
        work.wait_until_serving(&restarted, until).await?;
    } else if !restarted.is_empty() && all.iter().all(has_it) {
        // A member that ended while it waited is started again, as by its service manager.
        for node in all.iter().filter(|_| is_repeated) {
            work.start(node).await?;
        }
        work.wait_until_serving(&all, until).await?;
    } else {
        for node in &restarted {
            sleep(scaled(WAITING_TIME)).await;
            work.require_running(node).await?;
        }
    }
    let after = system.versions(&work.nodes[0]).await.unwrap_or_default();
    let changed = after.into_iter().filter_map(|(package, new)| {
        let old = before.remove(&package).filter(|old| *old != new)?;
        Some((package, (old, new)))
    });
    Ok(json!(ProcedureValue {
        versions: changed.collect(),
        ..work.value.clone()
    }))
}

/// Installs before it stops, so that whatever starts the node from then on starts the new release.
async fn upgrade_node(work: &Work<'_>, node: &Node, release: &Release) -> Result<(), Completion> {
    let (capabilities, state) = (&work.capabilities, work.state::<Upgrades>());
    let installed = installed(work, node).await?;
    let installed = installed.filter(|(name, _)| *name == release.name);
    if installed.is_none() {
        let replaced = Replaced {
            node: node.name.to_string(),
            release: release.name.clone(),
            code: code(work, node).await?,
        };
        state.locked().replaced.push(replaced);
        release.install(node).await.map_err(cut_short)?;
        let program = needed(capabilities.program.as_ref(), "find its process")?;
        let record = Installed {
            release: release.name.clone(),
            replaced_pid: program.newest_process(node).await.map_err(cut_short)?,
        };
        record.write(node).await.map_err(cut_short)?;
    }
    if matches!(work.status(node), TrackedStatus::Out | TrackedStatus::Down) {
        work.shared.group.set_unready(node.name.as_str());
    } else {
        if installed.is_none_or(|(_, is_restarted)| !is_restarted) {
            let stop = needed(capabilities.stop.as_ref(), "stop a member")?;
            if !matches!(
                timeout(scaled(STOP_LIMIT), stop.stop(node, None)).await,
                Ok(Ok(_))
            ) {
                let kill = needed(capabilities.kill.as_ref(), "kill a member")?;
                kill.kill(node).await.map_err(cut_short)?;
            }
        }
        work.start(node).await?;
    }
    let name = node.name.to_string();
    state.locked().upgraded.insert(name, release.name.clone());
    Ok(())
}

/// The node's last upgrade, and whether its newest process was started after that.
async fn installed(work: &Work<'_>, node: &Node) -> Result<Option<(String, bool)>, Completion> {
    let program = needed(work.capabilities.program.as_ref(), "find its process")?;
    let pid = program.newest_process(node).await.map_err(cut_short)?;
    let installed = Installed::read(node).await.map_err(cut_short)?;
    Ok(installed.map(|last| (last.release, last.replaced_pid != pid)))
}

async fn code(work: &Work<'_>, node: &Node) -> Result<Code, Completion> {
    let program = needed(work.capabilities.program.as_ref(), "find its process")?;
    let is_running = work.is_running(node).await?;
    let pid = program.server_process(node).await.map_err(cut_short)?;
    let (pid, path) = (pid.filter(|_| is_running), program.program());
    Code::read(node, pid, &path).await.map_err(cut_short)
}

pub(super) async fn inspect(work: &Work<'_>, with_certificate: bool) -> OperationResult {
    let node = &work.nodes[0];
    let read = async {
        work.require_running(node).await?;
        let installed = installed(work, node).await?;
        let certificate = if with_certificate {
            let read = work.procedures.certificate(node, scaled(READ_LIMIT));
            Some(read.await.map_err(failed)?)
        } else {
            None
        };
        let is_upgraded = installed.is_some();
        let mut found = json!(Inspection {
            member: node.name.to_string(),
            release: installed
                .filter(|(_, is_restarted)| *is_restarted)
                .map(|(name, _)| name),
            certificate,
        });
        if is_upgraded {
            let now = code(work, node).await?;
            let state = work.state::<Upgrades>();
            let replaced = &state.locked().replaced;
            found[CHANGED_CODE] = json!(code::changes(replaced, node.name.as_str(), &now));
        }
        Ok(Completion::Ok(found))
    };
    // Reading changes nothing.
    read.await.map_err(|error| match error {
        Completion::Info(error) => Completion::Fail(error),
        other => other,
    })
}
