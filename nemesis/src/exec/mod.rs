//! Executes a schedule on real nodes.
//!
//! 1. The heal of a fault is on disk before it is injected, so the ledger alone can heal it ([`replay`]).
//! 2. A fault counts only once it was observed; otherwise the ledger says why not.
//! 3. Lanes run concurrently: what one heals, another may still hold.
//! 4. Cancelling ends waiting, not healing. An injection that began is followed to its end, unless the run
//!    is also interrupted.
//! 5. Healing has a deadline, and reports every node that did not answer.
//! 6. A node without our marker is never touched.
//!
//! Call [`Executor::prepare`] before the run, [`Executor::run`] when the load begins, and
//! [`Executor::final_heal`] whatever happened.

mod context;
mod crash_point;
mod lane;
mod live;
mod named;
mod on_demand;
pub mod replay;
mod wait;
mod watched;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use harness_capabilities::Capabilities;
use harness_core::order::OrderBy;
use harness_lab::{BoxFuture, Node};
use tokio::{
    sync::watch,
    task::{AbortHandle, JoinSet},
    time::Instant,
};

use self::{context::LaneContext, lane::Runner};
pub use self::{
    context::Setup,
    lane::{ExecutedFault, PlanOutcome, Skipped},
    live::{ActiveFault, ActiveFaults, Stage},
    on_demand::StartedFault,
    replay::{heal_everything, heal_ledger, purge},
    wait::{HoldReceiver, OperationHold, PhaseEvent, Phases},
    watched::{cheap_locations, is_same_node},
};
pub use crate::{
    cluster::{
        action::Members,
        guard::{GuardSetting, MIN_LEASE},
        journal::{JournalClock, Ledger, NemesisEvent, NemesisLog, SystemClock},
        report::{Cause, FaultHeal, HealReport, NodeFailure, NodeHeal},
    },
    error::PrepareError,
    fault::{LANE_HEAL_LIMIT, WIPE_HEAL_LIMIT},
};
use crate::{
    cluster::{
        guard::disarm_guard,
        node::{assert_ours, check_each},
        reach::Connections,
    },
    fault::{Fault, Offer, script::Lack},
    plan::{Planned, Schedule},
};

/// The recommended timeout for the final heal.
pub const FINAL_HEAL_LIMIT: Duration = Duration::from_secs(60);

/// Injects and heals the faults of one run.
pub struct Executor {
    context: Arc<LaneContext>,
    lanes: BTreeMap<u32, Vec<Planned>>,
    /// Renews the leases of the guards until the executor is dropped.
    renewing: Option<AbortHandle>,
}

impl Drop for Executor {
    fn drop(&mut self) {
        if let Some(renewing) = &self.renewing {
            renewing.abort();
        }
    }
}

impl Executor {
    /// Checks that the schedule can be executed on these nodes, without injecting anything.
    pub fn prepare(setup: Setup, plan: &Schedule) -> BoxFuture<'_, Result<Self, PrepareError>> {
        Self::prepare_with(setup, plan, Vec::new())
    }

    /// Also checks examples of the faults that [`Self::start`] will get.
    pub fn prepare_with(
        setup: Setup,
        plan: &Schedule,
        on_demand: Vec<Planned>,
    ) -> BoxFuture<'_, Result<Self, PrepareError>> {
        Box::pin(Self::prepare_plan(setup, plan, on_demand))
    }

    async fn prepare_plan(
        setup: Setup,
        plan: &Schedule,
        on_demand: Vec<Planned>,
    ) -> Result<Self, PrepareError> {
        let all = [&plan.faults[..], &on_demand].concat();
        check(&setup, &all).await?;
        let connections = match all.iter().any(|planned| planned.kind.needs.traffic) {
            true => Connections::measure(&setup.nodes, setup.capabilities.peer_port).await,
            false => Connections::default(),
        };
        let context = Arc::new(LaneContext::new(setup, connections));
        let mut lanes: BTreeMap<u32, Vec<Planned>> = BTreeMap::new();
        for planned in &plan.faults {
            lanes.entry(planned.lane).or_default().push(planned.clone());
        }
        for faults in lanes.values_mut() {
            faults.order_by_key(|planned| planned.inject_ms);
            if faults[0].inject_ms == 0 {
                context.listen_early(&faults[0]);
            }
        }
        Ok(Self {
            renewing: context.cluster.guards.renew(),
            context,
            lanes,
        })
    }

    /// The active faults, for the progress display.
    pub fn live(&self) -> Arc<ActiveFaults> {
        Arc::clone(&self.context.live)
    }

    /// Executes the plan, whose times count from this call. Returns when all lanes have finished or,
    /// after `cancel` becomes true, have healed their faults. Dropping the future leaves the healing to
    /// [`Self::final_heal`], which must be called in any case.
    pub fn run(&self, cancel: watch::Receiver<bool>) -> BoxFuture<'_, PlanOutcome> {
        Box::pin(self.run_plan(cancel))
    }

    async fn run_plan(&self, cancel: watch::Receiver<bool>) -> PlanOutcome {
        let started = Instant::now();
        let mut running = JoinSet::new();
        // Every lane subscribes to the others before the first one starts.
        let runners: Vec<_> = self
            .lanes
            .values()
            .map(|_| Runner::new(&self.context, started, cancel.clone()))
            .collect();
        for (runner, faults) in runners.into_iter().zip(self.lanes.values()) {
            running.spawn(runner.run(faults.clone()));
        }
        let mut outcome = PlanOutcome::default();
        while let Some(ended) = running.join_next().await {
            match ended {
                Ok(lane) => {
                    outcome.done.extend(lane.done);
                    outcome.skipped.extend(lane.skipped);
                }
                Err(error) => outcome
                    .problems
                    .push(format!("a lane of faults aborted: {error}")),
            }
        }
        outcome.done.order_by_key(|done| done.fault);
        outcome.skipped.order_by_key(|skipped| skipped.planned);
        outcome
            .problems
            .extend(self.context.journal.take_problems());
        outcome
    }

    /// From now on, a cancelled lane abandons its injection and heals at once.
    pub fn interrupt(&self) {
        self.context.interrupted.send_replace(true);
    }

    /// Heals all remaining faults, and returns within about `limit` even if nodes do not answer. Call it
    /// after [`Self::run`] has returned or was dropped. It can be repeated, and blocks all further
    /// injections.
    pub fn final_heal(&self, limit: Duration) -> BoxFuture<'_, HealReport> {
        Box::pin(self.heal_open(limit))
    }

    async fn heal_open(&self, limit: Duration) -> HealReport {
        self.context.cluster.close();
        let deadline = Instant::now() + limit;
        let mut healing = JoinSet::new();
        for fault in self.context.open_faults() {
            let context = Arc::clone(&self.context);
            healing.spawn(async move {
                let undone = lane::heal(&context, &fault, deadline).await;
                context.record_heal(&fault, &undone).await;
                (fault.head.clone(), undone)
            });
        }
        let mut report = HealReport::default();
        while let Some(ended) = healing.join_next().await {
            match ended {
                Ok((head, undone)) => {
                    report.add(&undone);
                    report.faults.push(FaultHeal {
                        fault: head.id,
                        kind: head.kind.to_string(),
                        label: head.label,
                        healed: undone.failures.is_empty(),
                    });
                }
                Err(error) => report.problems.push(format!("a heal aborted: {error}")),
            }
        }
        let processes = &self.context.cluster.processes;
        let late = processes.restart_late_stops(deadline).await;
        report.add(&late);
        report.faults.order_by_key(|fault| fault.fault);
        report.nodes.order_by(|a, b| a.node.cmp(&b.node));
        report.problems.extend(self.context.journal.take_problems());
        report
    }
}

/// Refuses faults that cannot work with this system or on these nodes.
async fn check(setup: &Setup, faults: &[Planned]) -> Result<(), PrepareError> {
    if faults.is_empty() {
        return Ok(());
    }
    let mut kinds = Vec::new();
    for planned in faults {
        check_planned(setup, planned)?;
        if !kinds.contains(&planned.kind) {
            kinds.push(planned.kind);
        }
    }
    check_each(&setup.nodes, |node| check_node(node, setup.guard.is_some())).await?;
    for kind in kinds {
        kind.method.0.check(&setup.nodes).await?;
        check_offers(setup, kind, faults).await?;
    }
    crash_point::check(setup, faults).await?;
    watched::check(setup, faults).await
}

/// Refuses a fault or trigger that the system cannot have on any nodes.
pub fn check_capabilities(
    capabilities: &Capabilities,
    planned: &Planned,
) -> Result<(), PrepareError> {
    planned.check_process(capabilities)?;
    let mut missing = planned
        .kind
        .missing(capabilities, planned.entry().is_some());
    if planned
        .entry()
        .is_some_and(|entry| entry.file_operation().is_some())
        && capabilities.data.is_none()
    {
        missing.push("data folder to watch");
    }
    let watched = planned.watch().map(|watch| &watch.what);
    missing.extend(watched.and_then(|what| watched::missing_to_watch(capabilities, what)));
    if !missing.is_empty() {
        let kind = planned.kind.name;
        return Err(PrepareError::Missing { kind, missing });
    }
    watched.map_or(Ok(()), |what| {
        watched::check_view(capabilities, planned.id, what)
    })
}

/// The checks that need no node.
fn check_planned(setup: &Setup, planned: &Planned) -> Result<(), PrepareError> {
    let (id, kind) = (planned.id, planned.kind.name);
    let (drawn_for, nodes) = (planned.order.len(), setup.nodes.len());
    if drawn_for != nodes {
        let detail = format!("it is for {drawn_for} nodes, and there are {nodes}");
        return Err(PrepareError::Plan { id, detail });
    }
    check_capabilities(&setup.capabilities, planned)?;
    if planned.kind.changes_membership && setup.members.is_some() {
        return Err(PrepareError::WipeAmongChanges { kind });
    }
    if planned.phase().is_some() && setup.phases.is_none() {
        let detail = "it waits for an operation, and this run reports none".to_owned();
        return Err(PrepareError::Plan { id, detail });
    }
    Ok(())
}

async fn check_node(node: Node, guarded: bool) -> Result<(), PrepareError> {
    assert_ours(&node).await?;
    // A guard that a killed controller left behind must not act during this run.
    if guarded && let Err(detail) = disarm_guard(&node, false).await {
        let node = node.name.to_string();
        return Err(PrepareError::NoGuard { node, detail });
    }
    Ok(())
}

/// Every node that one of the fault's targets may select has to support it.
async fn check_offers(
    setup: &Setup,
    fault: &'static Fault,
    faults: &[Planned],
) -> Result<(), PrepareError> {
    let kind = fault.name;
    for (node, offer) in fault.offers(&setup.nodes, &setup.capabilities).await {
        let selects = |planned: &Planned| planned.kind == fault && planned.target.may_select(&node);
        match offer {
            _ if !faults.iter().any(selects) => {}
            Offer::Offered(_) => {}
            Offer::Lacking(Lack { reason, remedy }) => {
                return Err(PrepareError::NotOffered {
                    kind,
                    node,
                    reason,
                    remedy,
                });
            }
            Offer::Unknown(detail) => {
                return Err(PrepareError::SupportUnknown { kind, node, detail });
            }
        }
    }
    Ok(())
}
