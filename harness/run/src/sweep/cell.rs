//! A cell is a cluster on dedicated nodes. It is formed once, saved, and restored before each crash point.

use std::{
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use harness_core::{
    fault::{self, FaultRecord},
    meta::NodeMeta,
    sweep::Victim,
};
use harness_lab::{Node, capability::CapabilityError};
use harness_nemesis::exec::{JournalClock, Ledger, heal_ledger};
use harness_workloads::systems::System;
use tokio::{task::JoinSet, time::sleep};

use super::{SweepContext, SweepError, SweepRequest, needed, nodes_needed, subject};
use crate::{
    clock::{self, RunClock},
    collect,
    ledger::LedgerWriter,
};

/// Timeout for the first node to become leader.
const LEAD_LIMIT: Duration = Duration::from_secs(10);
/// How often the leader is polled.
const LEAD_POLL: Duration = Duration::from_millis(200);

#[derive(Clone)]
pub struct Cell {
    /// Members first, then the node that will join.
    pub nodes: Vec<Node>,
    pub system: Arc<dyn System>,
    /// The mirror of its runs' ledgers.
    pub active_ledger: Option<PathBuf>,
    /// Node metadata, read when the cell was prepared.
    pub described: Vec<NodeMeta>,
    /// The node names to report. All cells use those of the first, so that results are comparable.
    pub shown: Vec<String>,
}

impl Cell {
    pub(super) fn members(&self, request: &SweepRequest) -> &[Node] {
        &self.nodes[..request.head.members.min(self.nodes.len())]
    }

    /// The members other than the operation's subject.
    pub(super) fn others(&self, request: &SweepRequest) -> Vec<Node> {
        let subject = &subject(request, &self.nodes).name;
        let others = self
            .members(request)
            .iter()
            .filter(|node| node.name != *subject);
        others.cloned().collect()
    }

    pub(super) async fn leader(&self, request: &SweepRequest) -> Result<Node, SweepError> {
        let leadership = needed("leader", &*self.system, self.system.handles().leader)?;
        let leader = leadership.leader(self.members(request)).await;
        leader.ok_or_else(|| SweepError::Refused("the fresh cluster has no leader".to_owned()))
    }

    /// The target of the fault.
    pub(super) async fn victim(&self, request: &SweepRequest) -> Result<Node, SweepError> {
        let subject = subject(request, &self.nodes);
        let (victim, system) = (request.head.victim, &*self.system);
        if matches!(victim, Victim::Joiner | Victim::Removed) {
            return Ok(subject.clone());
        }
        let leadership = needed("leader", system, system.handles().leader)?;
        let missing = |what: &str| SweepError::Refused(format!("the fresh cluster has no {what}"));
        let leader = self.leader(request).await?;
        if victim == Victim::Leader {
            return Ok(leader);
        }
        let voters = leadership
            .voters(self.members(request))
            .await
            .unwrap_or_default();
        voters
            .into_iter()
            .find(|voter| voter.name != leader.name && voter.name != subject.name)
            .ok_or_else(|| missing("follower that votes"))
    }

    /// Restores the saved cluster and tries to make the first node its leader. Returns the time taken.
    pub(super) async fn restore(&self, request: &SweepRequest) -> Result<Duration, SweepError> {
        let began = Instant::now();
        let fresh = needed(
            "way to restore a cluster",
            &*self.system,
            self.system.save_restore(),
        )?;
        let mut putting = JoinSet::new();
        for node in self.nodes.clone() {
            let fresh = Arc::clone(&fresh);
            putting.spawn(async move { fresh.restore(&node).await });
        }
        all(putting).await?;
        let members = self.members(request);
        fresh.ready(members).await?;
        if let Some(leadership) = self.system.handles().leader {
            let until = Instant::now() + LEAD_LIMIT;
            let first = &self.nodes[0];
            let mut asked = false;
            while Instant::now() < until {
                match leadership.leader(members).await {
                    Some(leader) if leader.name == first.name => break,
                    Some(_) if !asked => {
                        fresh.prefer_leader(members, first).await;
                        asked = true;
                    }
                    _ => sleep(LEAD_POLL).await,
                }
            }
        }
        Ok(began.elapsed())
    }
}

impl Cell {
    /// Heals faults that an earlier point left in the ledger, such as a daemon that did not restart.
    /// Restoring the cluster has undone them; this confirms and records it.
    pub(super) async fn close_ledger(&self) -> Result<(), SweepError> {
        let Some(path) = &self.active_ledger else {
            return Ok(());
        };
        let Ok(bytes) = std::fs::read(path) else {
            return Ok(());
        };
        let broken = |detail: String| SweepError::Ledger {
            path: path.clone(),
            detail,
        };
        let lines = fault::decode(&bytes).map_err(|error| broken(error.to_string()))?;
        if !fault::fold(&lines).iter().any(FaultRecord::needs_heal) {
            return Ok(());
        }
        let ledger = LedgerWriter::resume(path).map_err(|error| broken(error.to_string()))?;
        let (ledger, clock): (Arc<dyn Ledger>, Arc<dyn JournalClock>) =
            (Arc::new(ledger), Arc::new(RunClock::start()));
        let report = heal_ledger(&lines, &self.nodes, &ledger, &clock, None).await;
        // The restore has replaced any damaged data.
        match report.is_clean() || report.only_data_left() {
            true => Ok(()),
            false => Err(broken(
                "the faults of an earlier point cannot be healed; run `harness lab heal`"
                    .to_owned(),
            )),
        }
    }
}

async fn all(mut jobs: JoinSet<Result<(), CapabilityError>>) -> Result<(), SweepError> {
    while let Some(ended) = jobs.join_next().await {
        ended.map_err(|error| SweepError::Panicked(error.to_string()))??;
    }
    Ok(())
}

/// Reads the node metadata of all cells and ensures that each has a saved cluster.
pub(super) async fn make_ready(
    context: &Arc<SweepContext>,
    cells: Vec<Cell>,
) -> Result<Vec<Cell>, SweepError> {
    let mut making = JoinSet::new();
    let first = cells.first().map(|cell| cell.nodes.iter());
    let shown: Vec<String> = first
        .into_iter()
        .flatten()
        .map(|node| node.name.to_string())
        .collect();
    for (index, mut cell) in cells.into_iter().enumerate() {
        cell.shown.clone_from(&shown);
        let context = Arc::clone(context);
        making.spawn(async move { Ok::<_, SweepError>((index, ready(&context, cell).await?)) });
    }
    let mut made = Vec::new();
    while let Some(ended) = making.join_next().await {
        made.push(ended.map_err(|error| SweepError::Panicked(error.to_string()))??);
    }
    made.sort_by_key(|(index, _)| *index);
    Ok(made.into_iter().map(|(_, cell)| cell).collect())
}

async fn ready(context: &SweepContext, mut cell: Cell) -> Result<Cell, SweepError> {
    let request = &context.request;
    if cell.nodes.len() != nodes_needed(&request.head) {
        let needed = nodes_needed(&request.head);
        return Err(SweepError::Refused(format!(
            "nodes: a cell needs {needed}, and this one has {}",
            cell.nodes.len()
        )));
    }
    let fresh = needed(
        "way to restore a cluster",
        &*cell.system,
        cell.system.save_restore(),
    )?;
    let membership = needed(
        "membership",
        &*cell.system,
        cell.system.handles().membership,
    )?;
    let (described, remarks) = collect::describe(&cell.nodes, &cell.system).await;
    for remark in remarks {
        tracing::warn!("{remark}");
    }
    cell.described = described;
    let key = key(request, &cell);
    if has_saved_cluster(&cell, &*fresh, &key).await? {
        return Ok(cell);
    }
    context.check_cancelled()?;
    context.report_status(format!(
        "form: a cluster of {} on {}",
        request.head.members,
        names(&cell.nodes)
    ));
    let mut wiping = JoinSet::new();
    for node in cell.nodes.clone() {
        let system = Arc::clone(&cell.system);
        wiping.spawn(async move { system.wipe(&node).await });
    }
    while let Some(wiped) = wiping.join_next().await {
        wiped.map_err(|error| SweepError::Panicked(error.to_string()))??;
    }
    let (members, others) = cell.nodes.split_at(request.head.members);
    cell.system.form(members).await?;
    for node in others {
        membership.stand_by(node).await?;
    }
    // Let membership propagate to every node before saving.
    context.report_status(format!("form: letting {} settle", names(&cell.nodes)));
    sleep(request.unchanged).await;
    let stamp = format!("{key} {}", clock::wall_ns());
    let mut keeping = JoinSet::new();
    for node in cell.nodes.clone() {
        let (fresh, stamp) = (Arc::clone(&fresh), stamp.clone());
        keeping.spawn(async move { fresh.save(&node, &stamp).await });
    }
    all(keeping).await?;
    Ok(cell)
}

fn names(nodes: &[Node]) -> String {
    let names: Vec<&str> = nodes.iter().map(|node| node.name.as_str()).collect();
    names.join(" ")
}

/// The cache key that a saved cluster must match to be reused.
fn key(request: &SweepRequest, cell: &Cell) -> String {
    let versions: Vec<String> = cell
        .described
        .iter()
        .flat_map(|node| &node.versions)
        .map(|(package, version)| format!("{package}={version}"))
        .collect();
    let mut versions = versions;
    versions.sort_unstable();
    versions.dedup();
    format!(
        "{} {} of {}; {}; {}",
        cell.system.name(),
        request.head.members,
        names(&cell.nodes),
        versions.join(" "),
        request.meta.config
    )
}

/// Whether all nodes have a saved copy of the same cluster, with this key.
async fn has_saved_cluster(
    cell: &Cell,
    fresh: &dyn harness_workloads::systems::save_restore::SaveRestore,
    key: &str,
) -> Result<bool, SweepError> {
    let mut first: Option<String> = None;
    for node in &cell.nodes {
        let Some(stamp) = fresh.saved_stamp(node).await? else {
            return Ok(false);
        };
        let alike = first.as_ref().is_none_or(|first| *first == stamp);
        if !alike || !stamp.starts_with(key) {
            return Ok(false);
        }
        first.get_or_insert(stamp);
    }
    Ok(first.is_some())
}
