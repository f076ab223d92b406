//! State for the live progress display. Written by [`crate::conduct`], readable from any thread.

use std::{
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use harness_core::sync::Lock;

use crate::{
    heartbeat::Heartbeat,
    sampler::ViewTracker,
    stats::{Stats, StatsSnapshot},
};

#[derive(Default)]
pub struct LiveProgress {
    inner: Mutex<LiveProgressState>,
    leader: Arc<Mutex<Option<String>>>,
}

#[derive(Default)]
struct LiveProgressState {
    phase: String,
    until: Option<Instant>,
    stats: Option<Arc<Stats>>,
    faults: Option<Arc<harness_nemesis::exec::ActiveFaults>>,
    members: Option<Arc<ViewTracker>>,
    heartbeat: Option<Arc<Heartbeat>>,
}

/// A snapshot of a run's progress.
#[derive(Clone, Debug, Default)]
pub struct ProgressSnapshot {
    pub phase: String,
    /// Time left in the phase, if it has a limit.
    pub left: Option<Duration>,
    pub leader: Option<String>,
    /// Operations of this phase so far.
    pub operations: StatsSnapshot,
    /// Labels of the active faults.
    pub faults: Vec<String>,
    /// For each source, the minimum and maximum member count among its non-empty views.
    pub members: Vec<(&'static str, usize, usize)>,
    /// Nodes that are unresponsive without an injected fault to explain it, and for how long.
    pub silent: Vec<(String, Duration)>,
}

impl LiveProgress {
    fn change(&self, change: impl FnOnce(&mut LiveProgressState)) {
        change(&mut self.inner.locked());
    }

    pub(crate) fn enter_phase(&self, name: &str, duration: Option<Duration>) {
        self.change(|inner| {
            inner.phase = name.to_owned();
            inner.until = duration.map(|duration| Instant::now() + duration);
        });
    }

    pub(crate) fn show_stats(&self, stats: &Arc<Stats>) {
        self.change(|inner| inner.stats = Some(Arc::clone(stats)));
    }

    pub(crate) fn show_faults(&self, faults: Arc<harness_nemesis::exec::ActiveFaults>) {
        self.change(|inner| inner.faults = Some(faults));
    }

    pub(crate) fn show_members(&self, members: Arc<ViewTracker>) {
        self.change(|inner| inner.members = Some(members));
    }

    pub(crate) fn show_heartbeat(&self, heartbeat: &Arc<Heartbeat>) {
        self.change(|inner| inner.heartbeat = Some(Arc::clone(heartbeat)));
    }

    /// The slot for the current leader's name.
    pub(crate) fn leader(&self) -> Arc<Mutex<Option<String>>> {
        Arc::clone(&self.leader)
    }

    pub fn snapshot(&self) -> ProgressSnapshot {
        let inner = self.inner.locked();
        ProgressSnapshot {
            phase: inner.phase.clone(),
            left: inner
                .until
                .map(|until| until.saturating_duration_since(Instant::now())),
            leader: self.leader.locked().clone(),
            operations: inner
                .stats
                .as_ref()
                .map(|stats| stats.snapshot())
                .unwrap_or_default(),
            faults: inner
                .faults
                .as_ref()
                .map(|faults| {
                    let mut labels: Vec<String> = faults
                        .snapshot()
                        .into_iter()
                        .map(|fault| match fault.stage {
                            harness_nemesis::exec::Stage::Armed => {
                                format!("{} (armed)", fault.label)
                            }
                            _ => fault.label,
                        })
                        .collect();
                    labels.dedup();
                    labels
                })
                .unwrap_or_default(),
            members: inner
                .members
                .as_ref()
                .map(|members| members.members())
                .unwrap_or_default(),
            silent: inner
                .heartbeat
                .as_ref()
                .map(|heartbeat| heartbeat.silent())
                .unwrap_or_default(),
        }
    }
}
