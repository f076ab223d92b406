//! The run of one crash point: one operation on an existing cluster, with a fault at a function entry.
//!
//! ```text
//! arm ──► operation ──► heal ──► every member accepts a write ──► all sources stay unchanged ──► collect
//! ```
//!
//! 1. The operation starts only after the probe is armed.
//! 2. Settling is measured: after the heal, every source must stay unchanged for the required time.
//! 3. The system keeps running afterwards, so the caller can try repairs.

use std::time::{Duration, Instant};

use harness_core::meta::NodeMeta;
use harness_lab::patience::scaled;
use harness_nemesis::exec::{HealReport, Stage};
use tokio::time::sleep;

use super::{ActiveRun, ConductError, form};
use crate::cancel::CancelLevel;

/// Timeout for arming the probe, from the start of the load.
const ARM_LIMIT: Duration = Duration::from_secs(60);
/// How often to check whether the probe is armed.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How often to check whether the sources changed.
const SETTLE_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The inputs of a crash point's run, which does not form a cluster.
#[derive(Clone, Debug)]
pub struct PointSetup {
    /// The nodes as they were described when the cluster was formed.
    pub nodes: Vec<NodeMeta>,
    /// How long all sources must stay unchanged.
    pub unchanged: Duration,
    /// Timeout for settling.
    pub settle_limit: Duration,
}

impl PointSetup {
    pub(super) fn unchanged_ms(&self) -> u64 {
        u64::try_from(self.unchanged.as_millis()).unwrap_or(u64::MAX)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SettleOutcome {
    /// Whether all sources stayed unchanged for the required time.
    pub unchanged: bool,
    /// Time since the end of recovery.
    pub took: Duration,
}

impl ActiveRun<'_> {
    pub(super) async fn point(&mut self, setup: PointSetup) -> Result<HealReport, ConductError> {
        form::record_versions(&mut self.meta, &*self.setup.system, &setup.nodes);
        self.meta.nodes.clone_from(&setup.nodes);
        let (recorder, heal) = self.load_and_heal().await?;
        if !self.cancel.is_raised() {
            self.recover(&recorder).await?;
            self.settle_until_unchanged(&setup).await?;
        }
        self.end(&recorder).await?;
        Ok(heal)
    }

    /// Waits until every probe is armed or the nemesis has given up on it.
    pub(super) async fn wait_until_armed(&self) -> Result<(), ConductError> {
        let Some(executor) = &self.executor else {
            return Ok(());
        };
        let (live, until) = (executor.live(), Instant::now() + scaled(ARM_LIMIT));
        let waits = self.setup.plan.faults.len();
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

    async fn settle_until_unchanged(&mut self, setup: &PointSetup) -> Result<(), ConductError> {
        self.begin_phase("settle", Some(setup.settle_limit))?;
        let began = Instant::now();
        let mut unchanged = false;
        while let Some(sampler) = &self.sampler {
            unchanged =
                sampler.unchanged_for() >= setup.unchanged && began.elapsed() >= setup.unchanged;
            if unchanged
                || began.elapsed() >= setup.settle_limit
                || self.cancel.level() > CancelLevel::Run
            {
                break;
            }
            sleep(SETTLE_POLL_INTERVAL).await;
        }
        self.settled = Some(SettleOutcome {
            unchanged,
            took: began.elapsed(),
        });
        self.sample_completely().await;
        Ok(())
    }
}
