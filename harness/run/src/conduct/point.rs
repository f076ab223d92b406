//! The run of a single change, as at a crash point: one operation, with a fault at a function entry.
//!
//! ```text
//! arm ──► operation ──► heal ──► every member accepts a write ──► settle ──► collect
//! ```
//!
//! 1. The operation starts only after the probe is armed.
//! 2. Settling is measured: after the heal, the cluster must be at rest, or every source must stay unchanged for the
//!    required time.
//! 3. A sweep of a check has steps in place of the operation. Its run has all final phases.

use std::time::{Duration, Instant};

use harness_core::{meta::NodeMeta, trigger::Moment};
use harness_lab::patience::scaled;
use harness_nemesis::{
    exec::{HealReport, Stage},
    plan::Planned,
};
use harness_workloads::{
    systems::{System, SystemTiming},
    workload,
};
use tokio::time::sleep;

use super::{ActiveRun, ConductError, RunSetup, form, interrupt, membership::MembershipRun};
use crate::recorder::Recorder;

/// Timeout for arming the probe, from the start of the load.
const ARM_LIMIT: Duration = Duration::from_secs(60);
/// How long after its time a fault may take to begin.
const LATE_LIMIT: Duration = Duration::from_secs(5);
/// How often to check whether the probe is armed.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Heartbeats over which all sources must be unchanged.
const UNCHANGED_HEARTBEATS: u32 = 2;
/// Extra wait, so that the last heartbeat reaches every node.
const UNCHANGED_MARGIN: Duration = Duration::from_millis(500);
/// For a system that does not state its timing.
const HEARTBEAT: Duration = Duration::from_secs(5);
const SETTLE_LIMIT: Duration = Duration::from_secs(90);

/// The further inputs of a run with a single change.
#[derive(Clone, Debug)]
pub struct PointSetup {
    /// The nodes of a cluster that the caller has made ready. Without them, the run forms one.
    pub ready: Option<Vec<NodeMeta>>,
    /// How long all sources must stay unchanged.
    pub unchanged: Duration,
    /// Timeout for settling.
    pub settle_limit: Duration,
}

impl PointSetup {
    pub fn new(system: &dyn System) -> Self {
        Self::with_timing(system.timing())
    }

    #[doc(hidden)]
    pub fn with_timing(timing: Option<SystemTiming>) -> Self {
        let heartbeat = timing.map_or(HEARTBEAT, |timing| timing.heartbeat);
        Self {
            ready: None,
            unchanged: heartbeat * UNCHANGED_HEARTBEATS + UNCHANGED_MARGIN,
            settle_limit: SETTLE_LIMIT,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SettleOutcome {
    /// Whether the cluster came to rest, or all sources stayed unchanged for the required time.
    pub unchanged: bool,
    /// Time since the end of recovery.
    pub took: Duration,
}

impl RunSetup {
    /// Set if the load is one operation.
    pub(super) fn single_change(&self) -> Option<&PointSetup> {
        self.point.as_ref().filter(|_| self.script.steps.is_empty())
    }
}

impl ActiveRun<'_> {
    pub(super) async fn point(&mut self, setup: PointSetup) -> Result<HealReport, ConductError> {
        match &setup.ready {
            Some(nodes) => {
                form::record_versions(&mut self.meta, &*self.setup.system, nodes);
                self.meta.nodes.clone_from(nodes);
                if self.setup.single_change().is_none() {
                    let count = self
                        .membership
                        .as_ref()
                        .map_or(nodes.len(), MembershipRun::initial);
                    let RunSetup {
                        system,
                        nodes,
                        workload,
                        ..
                    } = &self.setup;
                    workload::prepare(system, &nodes[..count], workload).await?;
                }
            }
            None => self.form_unless_interrupted().await?,
        }
        let (recorder, heal) = self.load_and_heal().await?;
        if !self.was_load_interrupted {
            let signal = self.signal_after_load();
            let ended = interrupt::unless(&signal, self.finish_point(&recorder)).await;
            self.is_phase_cut = ended.transpose()?.is_none();
        }
        self.end(&recorder).await?;
        Ok(heal)
    }

    async fn finish_point(&mut self, recorder: &Recorder) -> Result<(), ConductError> {
        if self.setup.single_change().is_none() {
            return self.final_phases(recorder).await;
        }
        if let Some(start) = self.single_start() {
            return self.finish_start(start, recorder).await;
        }
        if self.load_forms() {
            self.finish_forming(recorder).await?;
        }
        self.finish_procedures(recorder).await?;
        self.recover(recorder).await?;
        self.inspect_members(recorder).await?;
        self.audit_holdings(recorder).await?;
        self.settle(recorder).await
    }

    /// Waits until the first faults of the plan are armed or injected, or the nemesis has given up on them.
    pub(super) async fn wait_until_armed(&self) -> Result<(), ConductError> {
        let Some(executor) = &self.executor else {
            return Ok(());
        };
        // The others wait for the operation, or for what it causes.
        let is_ahead = |fault: &&Planned| {
            fault.trigger.is_none() || (fault.entry().is_some() && fault.phase().is_none())
        };
        let faults = self.setup.plan.faults.iter().filter(is_ahead);
        let starts_ms = faults.map(|fault| fault.inject_ms);
        let first_ms = starts_ms.clone().min().unwrap_or(0);
        let waits = starts_ms.filter(|start_ms| *start_ms == first_ms).count();
        let until = Instant::now() + Duration::from_millis(first_ms) + scaled(ARM_LIMIT);
        let live = executor.live();
        while Instant::now() < until && !self.cancel.is_raised() {
            let started = live.snapshot();
            let ready = |stage: Stage| stage != Stage::Injecting;
            if started.len() >= waits && started.iter().all(|fault| ready(fault.stage)) {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
        if self.cancel.is_raised() {
            return Ok(());
        }
        Err(ConductError::Membership(format!(
            "the probe was not armed within {} s",
            scaled(ARM_LIMIT).as_secs()
        )))
    }

    /// Keeps the load open until the faults that wait for its operation's end have begun.
    pub(super) async fn wait_for_late_faults(&self) {
        let phases = self.setup.plan.faults.iter().filter_map(Planned::phase);
        let delays_ms = phases
            .filter(|phase| phase.moment == Moment::Completed)
            .map(|phase| phase.delay_ms);
        let Some(delay_ms) = delays_ms.max() else {
            return;
        };
        let until = Instant::now() + Duration::from_millis(delay_ms) + scaled(LATE_LIMIT);
        while Instant::now() < until
            && !self.cancel.is_raised()
            && self.recorded_faults().map_or(0, |faults| faults.len())
                < self.setup.plan.faults.len()
        {
            sleep(POLL_INTERVAL).await;
        }
    }
}
