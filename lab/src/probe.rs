//! Probes on functions of an unmodified program on a node: the `function` trigger, and tracing.
//!
//! ```text
//! arm ──► armed (no hit is missed from here on) ──► fired (the n-th hit, signalled at that instruction)
//!             └────────────── disarm ───────────────────┴──► ended: what was counted
//! ```
//!
//! Contract:
//! - a probe is armed when [`Probes::arm`] returns, and not before;
//! - it counts and fires in its node only, also where other nodes run the very same file;
//! - it fires once: when the first site has its n-th hit, counted over all processes of the node, also restarted ones;
//! - a probe that was never hit reports that ([`ProbeEnd::hits`]);
//! - a lost connection is reported and removes the probe, unless it is kept ([`Keep`]): then arming it on a
//!   new connection resumes it ([`ProbeArmed::kept`]);
//! - drop, disarm and the death of the agent or controller all remove it; a kept one is removed on expiry.
//!
//! This module takes file offsets; `harness_nemesis::symbols` finds and verifies them.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
pub use harness_core::frame::probe::{
    Fire, Keep, MAX_KEEP_MS, MAX_SITES, ProbeArmed, ProbeEnd, ProbeHit, ProbeMethod, ProbeSignal,
    Site,
};
use thiserror::Error;
use tokio::sync::{Notify, watch};

use crate::TransportError;

/// Timeout for attaching or detaching; thousands of probes take a second or two.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(60);
/// Reported hits that are kept, at most; more are counted only.
pub const MAX_KEPT_HITS: usize = 200_000;

/// A request to probe one file on a node.
#[derive(Clone, Debug)]
pub struct ProbeOrder {
    /// The program or library, as the node's own path.
    pub path: PathBuf,
    /// Offsets in the file, with the code expected there; 1 to [`MAX_SITES`].
    pub sites: Vec<Site>,
    /// How many hits of each site are reported, from its first on.
    pub report_hits: u64,
    /// The action at a given hit; `None` only counts.
    pub fire: Option<Fire>,
    /// Whether it outlives the connection for a while.
    pub keep: Option<Keep>,
}

/// Arming probes on a node. A transport that can do it provides it through [`crate::Transport::probes`].
#[async_trait]
pub trait Probes: Send + Sync {
    /// Arms probes.
    async fn arm(&self, order: ProbeOrder) -> Result<Probe, TransportError>;

    /// The same, but only the server of the supervised process with this `pid_file` counts, also after a restart. By
    /// default every process counts.
    async fn arm_in_server(
        &self,
        order: ProbeOrder,
        _pid_file: &Path,
    ) -> Result<Probe, TransportError> {
        self.arm(order).await
    }
}

/// The probe ended before the awaited event.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ProbeError {
    /// The connection to the agent, or the agent itself, is gone, and the probe with it; it may or may not
    /// have fired.
    #[error("the probe on {node} was lost ({detail})")]
    Lost { node: String, detail: String },
    /// It was disarmed first: it did not fire.
    #[error("the probe on {node} was disarmed after {hits} hits, and had not fired")]
    NotFired {
        node: String,
        /// Hits of all its sites.
        hits: u64,
    },
}

#[derive(Clone, Debug, Default)]
pub struct ProbeProgress {
    /// Reported hits in arrival order: sorted by time per CPU, but not overall.
    pub hits: Vec<ProbeHit>,
    /// Reports beyond [`MAX_KEPT_HITS`].
    pub dropped: u64,
    /// The hit that fired.
    pub fired: Option<ProbeHit>,
    /// How it ended, once it has.
    pub end: Option<Result<ProbeEnd, ProbeError>>,
}

impl ProbeProgress {
    pub fn note(&mut self, hit: ProbeHit) {
        if hit.fired {
            self.fired.get_or_insert(hit);
        }
        if self.hits.len() < MAX_KEPT_HITS {
            self.hits.push(hit);
        } else {
            self.dropped += 1;
        }
    }
}

/// The transport's (or a test's) end of a probe: publishes progress and receives the stop request.
#[derive(Debug)]
pub struct ProbeDriver {
    /// The driver must always set `end`, as its last update.
    pub progress: watch::Sender<ProbeProgress>,
    /// Notified to disarm the probe.
    pub stop: Arc<Notify>,
}

/// An armed probe. Dropping it disarms it.
#[derive(Debug)]
pub struct Probe {
    node: String,
    armed: ProbeArmed,
    progress: watch::Receiver<ProbeProgress>,
    stop: Arc<Notify>,
}

impl Probe {
    /// A probe, and the end that drives it.
    pub fn new(node: &str, armed: ProbeArmed) -> (Self, ProbeDriver) {
        let (sender, progress) = watch::channel(ProbeProgress::default());
        let stop = Arc::new(Notify::new());
        let driver = ProbeDriver {
            progress: sender,
            stop: Arc::clone(&stop),
        };
        let probe = Self {
            node: node.to_owned(),
            armed,
            progress,
            stop,
        };
        (probe, driver)
    }

    /// When and how it was armed.
    pub fn armed(&self) -> &ProbeArmed {
        &self.armed
    }

    /// The hit that fired, if it has.
    pub fn fired(&self) -> Option<ProbeHit> {
        self.progress.borrow().fired
    }

    pub fn progress(&self) -> ProbeProgress {
        self.progress.borrow().clone()
    }

    /// Waits until it fires. Has no timeout of its own: a function may never be entered.
    /// Errors: [`ProbeError::NotFired`] once it was disarmed, [`ProbeError::Lost`] if it was lost.
    pub async fn wait_fired(&self) -> Result<ProbeHit, ProbeError> {
        let done = |progress: &ProbeProgress| progress.fired.is_some() || progress.end.is_some();
        let progress = self.wait(done).await?;
        match (progress.fired, progress.end) {
            (Some(hit), _) => Ok(hit),
            (None, Some(Err(error))) => Err(error),
            (None, end) => Err(ProbeError::NotFired {
                node: self.node.clone(),
                hits: end.map_or(0, |end| end.map_or(0, |end| end.hits.iter().sum())),
            }),
        }
    }

    /// Removes the probe and returns its counts. Idempotent.
    /// Errors: [`ProbeError::Lost`] if it was lost; then it is gone too, and what was counted is not known.
    pub async fn disarm(&self) -> Result<ProbeEnd, ProbeError> {
        self.stop.notify_one();
        let progress = self.wait(|progress| progress.end.is_some()).await?;
        progress.end.unwrap_or_else(|| Err(self.lost()))
    }

    async fn wait(
        &self,
        until: impl FnMut(&ProbeProgress) -> bool,
    ) -> Result<ProbeProgress, ProbeError> {
        let mut progress = self.progress.clone();
        match progress.wait_for(until).await {
            Ok(progress) => Ok(progress.clone()),
            Err(_) => Err(self.lost()),
        }
    }

    fn lost(&self) -> ProbeError {
        ProbeError::Lost {
            node: self.node.clone(),
            detail: "its driver has stopped".into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hit(number: u64, fired: bool) -> ProbeHit {
        ProbeHit {
            site: 0,
            hit: number,
            pid: 7,
            tid: 8,
            ip: 0x40_0000,
            monotonic_ns: 1,
            wall_ns: 2,
            fired,
            signal_errno: fired.then_some(0),
        }
    }

    fn probe() -> (Probe, ProbeDriver) {
        let armed = ProbeArmed {
            method: ProbeMethod::UprobePmu,
            unprobed: Vec::new(),
            attach_ns: 1,
            monotonic_ns: 1,
            wall_ns: 1,
            kept: false,
        };
        Probe::new("n1", armed)
    }

    #[tokio::test]
    async fn waiting_ends_with_the_firing_the_end_or_the_loss() {
        let (armed, driver) = probe();
        driver
            .progress
            .send_modify(|progress| progress.note(hit(1, false)));
        assert_eq!(armed.fired(), None);
        driver
            .progress
            .send_modify(|progress| progress.note(hit(2, true)));
        assert_eq!(armed.wait_fired().await, Ok(hit(2, true)));
        assert_eq!(armed.progress().hits.len(), 2);

        let (armed, driver) = probe();
        let end = ProbeEnd {
            hits: vec![3, 4],
            elsewhere: 1,
            lost: 0,
        };
        let expected = end.clone();
        let drive = async {
            driver.stop.notified().await;
            driver
                .progress
                .send_modify(|progress| progress.end = Some(Ok(end)));
        };
        let (ended, ()) = tokio::join!(armed.disarm(), drive);
        assert_eq!(ended, Ok(expected.clone()));
        assert_eq!(armed.disarm().await, Ok(expected));
        let not_fired = ProbeError::NotFired {
            node: "n1".into(),
            hits: 7,
        };
        assert_eq!(armed.wait_fired().await, Err(not_fired));

        let (armed, driver) = probe();
        drop(driver);
        assert!(matches!(
            armed.wait_fired().await,
            Err(ProbeError::Lost { .. })
        ));
        assert!(matches!(armed.disarm().await, Err(ProbeError::Lost { .. })));
    }
}
