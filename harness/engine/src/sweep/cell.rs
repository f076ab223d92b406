//! A cell is a cluster on dedicated nodes. It is formed once, saved, and restored before each crash point.

use std::{
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use harness_core::{
    fault::{self, FaultRecord},
    meta::NodeMeta,
    order::OrderBy,
    sweep::Victim,
};
use harness_lab::{Node, lab::Lab, state::StateFolder};
use harness_nemesis::exec::{JournalClock, Ledger, heal_ledger};
use harness_run::{
    clock::RunClock,
    collect,
    ledger::LedgerWriter,
    saved::{self, SavedCluster, names},
};
use harness_workloads::systems::System;
use tokio::task::JoinSet;

use super::{SweepContext, SweepError, SweepRequest, needed};
use crate::{lab::heal, observer};

pub(super) struct Cell {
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
        let subject = &request.subject(&self.nodes).name;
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
        let subject = request.subject(&self.nodes);
        let (victim, system) = (request.head.victim, &*self.system);
        if request.forms()
            || matches!(
                victim,
                Victim::Joiner | Victim::Removed | Victim::First | Victim::Subject
            )
        {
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
            .unwrap_or_else(|| {
                request
                    .head
                    .workload()
                    .map_or_else(Vec::new, |_| self.nodes.clone())
            });
        voters
            .into_iter()
            .find(|voter| voter.name != leader.name && voter.name != subject.name)
            .ok_or_else(|| missing("follower that votes"))
    }

    /// Restores the saved cluster and tries to make the first node its leader. Returns the time taken.
    pub(super) async fn restore(&self, request: &SweepRequest) -> Result<Duration, SweepError> {
        let began = Instant::now();
        // A restore would keep the logs and exits of earlier points.
        saved::wipe(&self.system, &self.nodes).await?;
        if !request.forms() {
            self.saved(request)?.restore().await?;
        }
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

    /// The name that the first cell has in this node's place.
    pub(super) fn shown_name<'a>(&'a self, node: &'a Node) -> &'a str {
        let mut pairs = self.nodes.iter().zip(&self.shown);
        let found = pairs.find(|(own, _)| own.name == node.name);
        found.map_or(node.name.as_str(), |(_, shown)| shown)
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
        if report.is_clean() || report.only_data_left() {
            return Ok(());
        }
        let detail = "the faults of an earlier point cannot be healed; run `harness lab heal`";
        Err(broken(detail.to_owned()))
    }
}

/// Divides the lab's first nodes into cells. With `state`, each has an active ledger there.
pub(super) fn cells(
    request: &SweepRequest,
    up: &Lab,
    count: usize,
    state: Option<&StateFolder>,
) -> Vec<Cell> {
    let size = request.nodes_per_cluster();
    let shown = || up.nodes.iter().take(size).map(|node| node.name.to_string());
    let cell = |(number, nodes): (usize, &[Node])| Cell {
        system: request.system.configured.on(nodes),
        nodes: nodes.to_vec(),
        active_ledger: state.map(|state| state.root().join(heal::cell_ledger(number))),
        described: Vec::new(),
        shown: shown().collect(),
    };
    up.nodes
        .chunks_exact(size)
        .take(count)
        .enumerate()
        .map(cell)
        .collect()
}

/// Reads the node metadata of all cells and ensures that each has a saved cluster.
pub(super) async fn make_ready(
    context: &Arc<SweepContext>,
    cells: Vec<Cell>,
) -> Result<Vec<Cell>, SweepError> {
    let mut making = JoinSet::new();
    for (index, cell) in cells.into_iter().enumerate() {
        let context = Arc::clone(context);
        making.spawn(async move { Ok::<_, SweepError>((index, ready(&context, cell).await?)) });
    }
    let mut made = Vec::new();
    while let Some(ended) = making.join_next().await {
        made.push(ended??);
    }
    made.order_by_key(|(index, _)| *index);
    Ok(made.into_iter().map(|(_, cell)| cell).collect())
}

async fn ready(context: &SweepContext, mut cell: Cell) -> Result<Cell, SweepError> {
    let request = &context.request;
    let (described, remarks) = collect::describe(&cell.nodes, &cell.system).await;
    for remark in remarks {
        tracing::warn!("{remark}");
    }
    cell.described = described;
    if request.forms() {
        return Ok(cell);
    }
    let saved = cell.saved(request)?;
    let key = saved.key(
        &cell.described,
        &request.system.configured.stored.to_string(),
    );
    if saved.exists(&key).await? {
        return Ok(cell);
    }
    context.check_cancelled()?;
    observer::status(&format!(
        "form: a cluster of {} on {}",
        request.head.members,
        names(&cell.nodes)
    ));
    saved.create(&key, request.unchanged()).await?;
    Ok(cell)
}
