//! Runs the faults of one lane, one after the other. [`Runner::run_fault`] is the life of one fault.

use std::{io, sync::Arc, time::Duration};

use harness_core::{
    facts::never_fired_reason,
    fault::{LedgerStep, Triggered},
    meta::Trigger,
};
use harness_lab::patience::scaled;
use tokio::{
    sync::{broadcast, watch},
    time::Instant,
};

use super::{
    context::{LaneContext, OpenFault},
    crash_point::{self, ProbeOutcome},
    live::Stage,
    wait::{self, OperationHold, StepEvent, TriggerProgress, cancelled},
    watched::{self, WatchOutcome},
};
use crate::{
    cluster::{action::HeldState, report::HealOutcome},
    fault::{Capability, Fault, Observation},
    plan::Planned,
};

/// A planned fault that was executed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExecutedFault {
    /// Its number in the ledger.
    pub fault: u32,
    /// Its number in the plan.
    pub planned: u32,
    pub kind: &'static Fault,
    /// Whether it was observed to take effect.
    pub observed: bool,
    /// Whether its lane confirmed the heal. If not, the final heal tries again.
    pub healed: bool,
}

/// A planned fault that was never started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Skipped {
    /// Its number in the plan.
    pub planned: u32,
    pub reason: String,
}

/// The result of executing a plan.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlanOutcome {
    /// Sorted by number in the ledger.
    pub done: Vec<ExecutedFault>,
    /// Sorted by number in the plan.
    pub skipped: Vec<Skipped>,
    /// Failures of the harness itself (exit code 255).
    pub problems: Vec<String>,
}

pub(super) struct Runner {
    context: Arc<LaneContext>,
    /// The start of the load.
    started: Instant,
    cancel: watch::Receiver<bool>,
    steps: broadcast::Receiver<StepEvent>,
    /// Why the lane starts no more faults.
    stopped: Option<String>,
    /// Whether the trigger of any of its faults has fired.
    fired: bool,
    /// Whether the run counts even if none does.
    pub is_optional: bool,
    outcome: PlanOutcome,
    /// Holds the caller of a fault on demand, as a trigger holds an operation.
    pub caller: Option<OperationHold>,
}

/// How a lane continues after an attempt at a fault.
enum NextAttempt {
    Fault,
    /// The operation did not reach the crash point: try the same fault during the next one.
    Operation,
}

impl Runner {
    /// Listens to the other lanes from now on.
    pub fn new(
        context: &Arc<LaneContext>,
        started: Instant,
        cancel: watch::Receiver<bool>,
    ) -> Self {
        Self {
            context: Arc::clone(context),
            started,
            cancel,
            steps: context.steps.subscribe(),
            stopped: None,
            fired: false,
            is_optional: false,
            outcome: PlanOutcome::default(),
            caller: None,
        }
    }

    pub async fn run(mut self, faults: Vec<Planned>) -> PlanOutcome {
        let mut last_waiting = None;
        for planned in &faults {
            let due = self.started + Duration::from_millis(planned.inject_ms);
            if self.stopped.is_some() || !wait::until(due, &mut self.cancel).await {
                self.skip(planned, self.context.cancel_reason().to_owned());
                continue;
            }
            match self.run_when_triggered(planned).await {
                Ok(()) => last_waiting = Some(planned),
                Err(error) => self.skip(planned, self.report_ledger_error(&error)),
            }
            // The next fault waits only for what happens from now on.
            self.steps = self.context.steps.subscribe();
        }
        // Record once per lane that none of its triggers fired.
        if let Some(planned) = last_waiting.filter(|_| !self.is_optional)
            && let Some(why) = self.never_fired(planned)
        {
            match self.context.record_intent(planned, None).await {
                Ok(fault) => self.context.record_observation(&fault, Err(why)).await,
                Err(error) => drop(self.report_ledger_error(&error)),
            }
        }
        self.outcome
    }

    async fn run_when_triggered(&mut self, planned: &Planned) -> io::Result<()> {
        while let Some(progress) = self.wait_for_trigger(planned).await {
            if !matches!(
                planned.trigger,
                Some(Trigger::Fault(_) | Trigger::Function(_))
            ) {
                // Only steps from now on can end the fault.
                self.steps = self.context.steps.subscribe();
            }
            if let NextAttempt::Fault = self.run_fault(planned, progress).await? {
                return Ok(());
            }
        }
        let why = self.never_fired(planned);
        self.skip(
            planned,
            why.unwrap_or_else(|| self.context.cancel_reason().to_owned()),
        );
        Ok(())
    }

    /// The life of one fault. Once its intent is on disk it is healed, whatever fails in between.
    async fn run_fault(
        &mut self,
        planned: &Planned,
        mut progress: TriggerProgress,
    ) -> io::Result<NextAttempt> {
        let context = Arc::clone(&self.context);

        // Resolve the target, record how to heal it, and arm the guards with that.
        let resolved = context.resolve(planned, progress.subject()).await;
        let fault = context
            .record_intent(planned, resolved.as_ref().ok())
            .await?;
        let armed = context.arm_guards(&fault).await;

        // Inject and observe, at once or when the process reaches a crash point.
        let (observation, probe) = match (resolved, armed, planned.entry()) {
            (Err(why), ..) | (_, Err(why), Some(_)) => (Err(why), ProbeOutcome::NotArmed),
            (_, _, Some(entry)) => {
                crash_point::inject(&context, &fault, entry, &mut progress, &mut self.cancel).await
            }
            (_, armed, None) => {
                let triggered = progress.fired.take().map(|fired| fired.triggered);
                let observation = self.inject_and_observe(&fault, armed, triggered).await;
                (observation, ProbeOutcome::NotArmed)
            }
        };
        // An operation that the trigger holds back goes on at once. A scenario goes on only once the fault is recorded,
        // or its next step would seem to have begun before the fault took effect.
        let of_scenario = planned.trigger.is_none().then_some(progress);
        context.record_observation(&fault, observation).await;
        drop(of_scenario);
        self.fired |= planned.entry().is_none() || probe == ProbeOutcome::Hit;

        // Wait.
        let missed = probe == ProbeOutcome::NotHit && !*self.cancel.borrow();
        if !missed {
            self.wait_for_end(planned).await;
        }

        // Heal, and record the result.
        let undone = heal_in_lane(&context, &fault).await;
        context.record_heal(&fault, &undone).await;
        let (id, healed) = (fault.head.id, undone.failures.is_empty());
        self.outcome.done.push(ExecutedFault {
            fault: id,
            planned: planned.id,
            kind: planned.kind,
            observed: fault.is_observed(),
            healed,
        });
        if missed && healed {
            return Ok(NextAttempt::Operation);
        }
        if !healed {
            // The next fault of the lane would overlap this one.
            self.stopped
                .get_or_insert(format!("fault {id} could not be healed"));
        }
        Ok(NextAttempt::Fault)
    }

    /// `None` if the run was cancelled first. For a crash point this waits only for its operation.
    async fn wait_for_trigger(&mut self, planned: &Planned) -> Option<TriggerProgress> {
        let cancel = &mut self.cancel;
        if let Some(Trigger::Fault(step)) = &planned.trigger {
            return wait::wait_for_step(step, &mut self.steps, cancel)
                .await
                .map(TriggerProgress::of);
        }
        loop {
            let progress = match planned.phase() {
                Some(phase) => {
                    TriggerProgress::at_phase(phase, self.context.listen(planned)?, cancel).await?
                }
                None => TriggerProgress::holding(self.caller.take()),
            };
            let Some(watch) = planned.watch() else {
                return Some(progress);
            };
            match watched::wait_for(&self.context, watch, progress, cancel).await {
                WatchOutcome::Matched(fired) => return Some(TriggerProgress::of(fired)),
                WatchOutcome::Cancelled => return None,
                WatchOutcome::OperationCompleted => {}
            }
        }
    }

    /// The ledger says `asked` only once nothing refuses the fault: without that step, `lab heal` wipes no node.
    async fn inject_and_observe(
        &mut self,
        fault: &OpenFault,
        armed: Result<(), String>,
        triggered: Option<Triggered>,
    ) -> Observation {
        let (context, injection) = (&self.context, &fault.injection);
        let (cluster, method) = (&context.cluster, injection.kind.method.0);
        let turn = match injection.kind.changes_membership {
            true => Some(cluster.wiping.lock().await),
            false => None,
        };
        // Other lanes have acted since the target was resolved.
        if let Err(why) = armed.and(method.permit(cluster, &injection.nodes).await) {
            if turn.is_some() {
                // A guard's heal would wipe the node.
                cluster.guards.release(fault.head.id).await;
            }
            return Err(why);
        }
        context.record_injection(fault, triggered).await;
        let both = async {
            let mut evidence = method.inject(injection).await?;
            evidence.extend(method.observe(injection).await?);
            Ok(evidence)
        };
        let abandoned = async {
            cancelled(&mut self.cancel).await;
            cancelled(&mut context.interrupted.subscribe()).await;
        };
        tokio::select! {
            observation = both => observation,
            () = abandoned => Err(format!("{} before the fault was observed", context.cancel_reason())),
        }
    }

    /// Waits until the fault's time is over, another lane ends it, or the run is cancelled.
    async fn wait_for_end(&mut self, planned: &Planned) {
        let on_ms = planned.heal_ms.saturating_sub(planned.inject_ms);
        let end = match planned.trigger {
            Some(_) => Instant::now() + Duration::from_millis(on_ms),
            None => self.started + Duration::from_millis(planned.heal_ms),
        };
        let mut cancel = self.cancel.clone();
        let ended_by_other = async {
            match &planned.until {
                // The step may have happened during the injection; it is still queued then.
                Some(step) => drop(wait::wait_for_step(step, &mut self.steps, &mut cancel).await),
                None => std::future::pending().await,
            }
        };
        let continues = tokio::select! {
            biased;
            continues = wait::until(end, &mut self.cancel) => continues,
            () = ended_by_other => true,
        };
        if !continues {
            self.stopped = Some(self.context.cancel_reason().to_owned());
        }
    }

    /// Skips this fault and stops the lane. An earlier reason to stop takes precedence.
    fn skip(&mut self, planned: &Planned, reason: String) {
        self.outcome.skipped.push(Skipped {
            planned: planned.id,
            reason: self.stopped.get_or_insert(reason).clone(),
        });
    }

    /// The reason to record if no trigger of this lane has fired so far.
    fn never_fired(&self, planned: &Planned) -> Option<String> {
        let trigger = planned.trigger.as_ref().filter(|_| !self.fired)?;
        Some(never_fired_reason(&format!("it waited for {trigger}")))
    }

    fn report_ledger_error(&self, error: &io::Error) -> String {
        let reason = format!("the ledger cannot be written: {error}");
        self.context.journal.problem(reason.clone());
        reason
    }
}

/// A node that another fault is booting cannot confirm the heal, which is therefore repeated after the boot.
async fn heal_in_lane(context: &LaneContext, fault: &OpenFault) -> HealOutcome {
    let deadline = || Instant::now() + scaled(heal_limit(context, fault));
    let mut booting = context.cluster.booting();
    let undone = heal(context, fault, deadline()).await;
    booting.extend(context.cluster.booting());
    if undone.failures.is_empty() || booting.is_empty() {
        return undone;
    }
    drop(context.cluster.defer_boots(&booting).await);
    heal(context, fault, deadline()).await
}

/// A heal that starts a process may have to do the cold start, and one that resumes a process may have to wait for it.
fn heal_limit(context: &LaneContext, fault: &OpenFault) -> Duration {
    let kind = fault.injection.kind;
    let brings_process_back = kind.needs.system.contains(&Capability::Start)
        || kind.keeps_node_down
        || !fault.frozen().is_empty();
    match &context.cluster.processes.capabilities.start {
        Some(start) if brings_process_back => kind.heal_limit + start.cold_start_limit(),
        _ => kind.heal_limit,
    }
}

/// Heals a fault and confirms that, by the deadline. Can be repeated if it fails.
pub(super) async fn heal(
    context: &LaneContext,
    fault: &OpenFault,
    deadline: Instant,
) -> HealOutcome {
    let (injection, id) = (&fault.injection, fault.head.id);
    let method = injection.kind.method.0;
    // A node that hangs must leave time to heal the others, so the recheck gets only a quarter.
    let now = Instant::now();
    let recheck_by = now + deadline.saturating_duration_since(now) / 4;
    if fault.begin_heal()
        && fault.is_observed()
        && let Some(why) = method.lapsed(injection, recheck_by).await
    {
        // It is unknown for how long it was in effect, so it earns no coverage.
        let reason = format!("it was no longer in effect before the heal: {why}");
        tracing::warn!(fault = id, %reason, "a fault earns no coverage");
        context.record_observation(fault, Err(reason)).await;
    }
    context.live.stage(id, Stage::Healing);
    context
        .journal
        .write_or_report(&fault.head, LedgerStep::HealAsked)
        .await;
    if injection.nodes.is_empty() {
        return HealOutcome::default();
    }
    if let Some(never_hit) = crash_point::disarm(fault, deadline).await {
        return never_hit;
    }
    let mut undone = method.heal(injection, deadline).await;
    let processes = &context.cluster.processes;
    undone.extend(
        processes
            .heal(id, HeldState::Frozen, fault.frozen(), deadline)
            .await,
    );
    undone
}
