//! Faults that a caller starts and ends, beside the plan. Each is a lane of its own with one fault.

use std::sync::Arc;

use harness_core::trigger::FaultMoment;
use tokio::{
    sync::{broadcast, watch},
    task::JoinSet,
    time::Instant,
};

use super::{
    Executor, HoldReceiver, OperationHold, PlanOutcome,
    context::LaneContext,
    lane::Runner,
    wait::{StepEvent, next},
};
use crate::plan::Planned;

/// Dropping it leaves the fault to [`Executor::final_heal`].
pub struct StartedFault {
    context: Arc<LaneContext>,
    lane: u32,
    ready: Option<HoldReceiver>,
    steps: broadcast::Receiver<StepEvent>,
    end: watch::Sender<bool>,
    running: JoinSet<PlanOutcome>,
    observed: bool,
    healed: bool,
}

impl Executor {
    /// Starts a fault like one of those given to [`Executor::prepare_with`].
    pub fn start(&self, planned: Planned) -> StartedFault {
        self.start_lane(planned, false)
    }

    /// The same for a fault whose trigger need not fire. Some other fault of its kind must then take effect.
    pub fn start_optional(&self, planned: Planned) -> StartedFault {
        self.start_lane(planned, true)
    }

    fn start_lane(&self, planned: Planned, is_optional: bool) -> StartedFault {
        let (end, ended) = watch::channel(false);
        let (hold, ready) = OperationHold::new();
        let mut runner = Runner::new(&self.context, Instant::now(), ended);
        // The ledger has a crash point that was armed in any case, but no other trigger that has not fired.
        runner.is_optional = is_optional && planned.entry().is_some() && planned.phase().is_none();
        match planned.phase() {
            // The subscription holds the operation itself back, where that is needed.
            Some(_) => self.context.listen_early(&planned),
            None => runner.caller = Some(hold),
        }
        let mut started = StartedFault {
            context: Arc::clone(&self.context),
            lane: planned.lane,
            ready: Some(ready),
            steps: self.context.steps.subscribe(),
            end,
            running: JoinSet::new(),
            observed: false,
            healed: false,
        };
        started.running.spawn(runner.run(vec![planned]));
        started
    }
}

impl StartedFault {
    /// Waits until the trigger is in place or, without one, until the injection is over.
    pub async fn ready(&mut self) {
        if let Some(ready) = self.ready.take() {
            ready.released().await;
        }
    }

    /// Waits until the fault has taken effect, or has ended without. Cancel safe.
    pub async fn observed(&mut self) -> bool {
        if !self.observed {
            let lane = self.lane;
            let is_own =
                |event: &StepEvent| event.lane == lane && event.step == FaultMoment::Observed;
            tokio::select! {
                _ = next(&mut self.steps, is_own) => self.observed = true,
                ended = self.running.join_next() => self.record_end(ended),
            }
        }
        self.observed
    }

    /// Starts the heal.
    pub fn end(&self) {
        self.end.send_replace(true);
    }

    /// Waits until the fault is over, and returns whether its heal was confirmed.
    pub async fn healed(&mut self) -> bool {
        let ended = self.running.join_next().await;
        self.record_end(ended);
        self.healed
    }

    fn record_end(&mut self, ended: Option<Result<PlanOutcome, tokio::task::JoinError>>) {
        match ended {
            Some(Ok(outcome)) => {
                self.observed = outcome.done.iter().any(|fault| fault.observed);
                self.healed = outcome.done.iter().all(|fault| fault.healed);
            }
            Some(Err(error)) => self
                .context
                .journal
                .problem(format!("a fault aborted: {error}")),
            None => {}
        }
    }
}
