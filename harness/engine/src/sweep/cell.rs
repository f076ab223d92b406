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

use super::{SweepContext, SweepError, SweepPlan, SweepRequest, needed, plan::VictimChoice};
use crate::{lab::heal, observer};

pub(super) struct Cell {
    /// Members first, then the node that will join.
    pub nodes: Vec<Node>,
    pub system: Arc<dyn System>,
    /// The copy of the current run's ledger in the state folder, where `harness lab heal` finds it.
    pub active_ledger: Option<PathBuf>,
    /// Node metadata, read when the cell was prepared.
    pub described: Vec<NodeMeta>,
    /// The node names to report. All cells use those of the first, so that results are comparable.
    pub shown: Vec<String>,
}

impl Cell {
    pub(super) fn members(&self, plan: &SweepPlan) -> &[Node] {
        &self.nodes[..plan.sweep.members.min(self.nodes.len())]
    }

    /// The members other than the subject of the change.
    pub(super) fn others(&self, plan: &SweepPlan) -> Vec<Node> {
        let subject = &plan.subject(&self.nodes).name;
        let mut others = self.members(plan).to_vec();
        others.retain(|node| node.name != *subject);
        others
    }

    pub(super) async fn leader(&self, plan: &SweepPlan) -> Result<Node, SweepError> {
        let leadership = needed("leader", &*self.system, self.system.capabilities().leader)?;
        let leader = leadership.leader(self.members(plan)).await;
        leader.ok_or_else(|| SweepError::Refused("the fresh cluster has no leader".to_owned()))
    }

    /// The target of the fault. A leader or a follower is looked up anew for each point.
    pub(super) async fn victim(&self, plan: &SweepPlan) -> Result<Node, SweepError> {
        let subject = plan.subject(&self.nodes);
        match (&plan.victim, plan.swept.node()) {
            (VictimChoice::Named(name), _) | (VictimChoice::Issuer, Some(name)) => {
                self.node_shown_as(name).cloned()
            }
            (VictimChoice::Subject, Some(name)) if plan.follows_data() => {
                self.node_shown_as(name).cloned()
            }
            (VictimChoice::Subject, _) => Ok(subject.clone()),
            (VictimChoice::Follower, _) if plan.forms() => Ok(subject.clone()),
            (VictimChoice::First, _) => Ok(plan.first_host(&self.nodes).clone()),
            (VictimChoice::Leader, _) => self.leader(plan).await,
            (VictimChoice::Follower | VictimChoice::Issuer, _) => self.follower(plan).await,
        }
    }

    /// A voter that is neither the leader nor the subject.
    async fn follower(&self, plan: &SweepPlan) -> Result<Node, SweepError> {
        let leadership = needed("leader", &*self.system, self.system.capabilities().leader)?;
        let (leader, subject) = (self.leader(plan).await?, plan.subject(&self.nodes));
        let voters = match leadership.voters(self.members(plan)).await {
            Some(voters) => voters,
            // Such a system need not say which members vote, so all count.
            None if plan.has_fixed_members() => self.nodes.clone(),
            None => Vec::new(),
        };
        let mut voters = voters.into_iter();
        let follower = voters.find(|voter| voter.name != leader.name && voter.name != subject.name);
        follower.ok_or_else(|| {
            SweepError::Refused("the fresh cluster has no follower that votes".to_owned())
        })
    }

    /// Restores the saved cluster and tries to make the first node its leader. Returns the time taken.
    pub(super) async fn restore(&self, plan: &SweepPlan) -> Result<Duration, SweepError> {
        let began = Instant::now();
        // A restore would keep the logs and exits of earlier points.
        saved::wipe(&self.system, &self.nodes).await?;
        if !plan.forms() {
            self.saved(plan)?.restore().await?;
        }
        Ok(began.elapsed())
    }

    fn saved(&self, plan: &SweepPlan) -> Result<SavedCluster<'_>, SweepError> {
        let system = &self.system;
        Ok(SavedCluster {
            system,
            copies: needed("way to restore a cluster", &**system, system.save_restore())?,
            nodes: &self.nodes,
            members: plan.sweep.members,
        })
    }

    /// The name that the first cell has in this node's place.
    pub(super) fn shown_name<'a>(&'a self, node: &'a Node) -> &'a str {
        let mut pairs = self.nodes.iter().zip(&self.shown);
        let found = pairs.find(|(own, _)| own.name == node.name);
        found.map_or(node.name.as_str(), |(_, shown)| shown)
    }

    /// This cell's node in the place where the first cell has the node of that name.
    pub(super) fn node_shown_as(&self, name: &str) -> Result<&Node, SweepError> {
        let position = self.shown.iter().position(|shown| shown == name);
        position.map(|at| &self.nodes[at]).ok_or_else(|| {
            let nodes = self.shown.join(", ");
            SweepError::Refused(format!("there is no node {name:?}; there are {nodes}"))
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
    plan: &SweepPlan,
    up: &Lab,
    count: usize,
    state: Option<&StateFolder>,
) -> Vec<Cell> {
    let size = plan.nodes_per_cluster();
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
    let (request, plan) = (&context.request, &context.plan);
    let (described, remarks) = collect::describe(&cell.nodes, &cell.system).await;
    for remark in remarks {
        tracing::warn!("{remark}");
    }
    cell.described = described;
    if plan.forms() {
        return Ok(cell);
    }
    let saved = cell.saved(plan)?;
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
        plan.sweep.members,
        names(&cell.nodes)
    ));
    saved.create(&key, plan.unchanged()).await?;
    Ok(cell)
}
