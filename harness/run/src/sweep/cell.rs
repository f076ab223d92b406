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
use harness_lab::Node;
use harness_nemesis::exec::{JournalClock, Ledger, heal_ledger};
use harness_workloads::systems::System;
use tokio::task::JoinSet;

use super::{SweepContext, SweepError, SweepRequest, needed, nodes_needed, subject};
use crate::{
    clock::RunClock,
    collect,
    ledger::LedgerWriter,
    saved::{SavedCluster, names},
};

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
        let leadership = needed("leader", &*self.system, self.system.capabilities().leader)?;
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
        let leadership = needed("leader", system, system.capabilities().leader)?;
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
        self.saved(request)?.restore().await?;
        Ok(began.elapsed())
    }

    fn saved(&self, request: &SweepRequest) -> Result<SavedCluster<'_>, SweepError> {
        let system = &self.system;
        Ok(SavedCluster {
            system,
            copies: needed("way to restore a cluster", &**system, system.save_restore())?,
            nodes: &self.nodes,
            members: request.head.members,
        })
    }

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
    needed(
        "membership",
        &*cell.system,
        cell.system.capabilities().membership,
    )?;
    let (described, remarks) = collect::describe(&cell.nodes, &cell.system).await;
    for remark in remarks {
        tracing::warn!("{remark}");
    }
    cell.described = described;
    let saved = cell.saved(request)?;
    let key = saved.key(&cell.described, &request.meta.config.to_string());
    if saved.exists(&key).await? {
        return Ok(cell);
    }
    context.check_cancelled()?;
    context.report_status(format!(
        "form: a cluster of {} on {}",
        request.head.members,
        names(&cell.nodes)
    ));
    saved.create(&key, request.unchanged).await?;
    Ok(cell)
}
