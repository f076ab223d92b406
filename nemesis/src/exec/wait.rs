//! Triggers that wait for a phase of an operation or a step of another fault.
//!
//! A fault listens from the moment at which its lane is free. If the lane lags behind the events,
//! the loss is logged and the next matching event is taken.

use std::{sync::Arc, time::Duration};

use harness_core::{
    fault::Triggered,
    length,
    meta::{Moment, OperationPhase},
    operation::{ClusterChange, OperationKinds},
    trigger::{FaultMoment, FaultStep},
};
use tokio::{
    sync::{broadcast, oneshot, watch},
    time::{Instant, sleep_until},
};

/// A phase of an operation that was just recorded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PhaseEvent {
    /// Index of the event in the history.
    pub index: u64,
    /// Since the start of the run.
    pub time_ns: u64,
    pub moment: Moment,
    /// The operation's kind.
    pub f: Arc<str>,
    /// The node that the operation is about, by name.
    pub subject: Option<String>,
}

/// A fault has reached a step.
#[derive(Clone, Debug)]
pub(super) struct StepEvent {
    pub(super) lane: u32,
    pub(super) step: FaultMoment,
    /// Nanoseconds since the run started.
    pub(super) time_ns: u64,
    pub(super) fault: u32,
    pub(super) label: String,
    pub(super) nodes: Vec<String>,
}

/// Delays the start of a recorded operation until it is dropped, so that a probe or watch can be set
/// up.
#[derive(Debug)]
pub struct OperationHold {
    _released: oneshot::Sender<()>,
}

/// The operation's half of an [`OperationHold`].
#[derive(Debug)]
pub struct HoldReceiver(oneshot::Receiver<()>);

impl OperationHold {
    pub fn new() -> (Self, HoldReceiver) {
        let (sender, receiver) = oneshot::channel();
        let hold = Self { _released: sender };
        (hold, HoldReceiver(receiver))
    }
}

impl HoldReceiver {
    /// Waits until the other half is dropped.
    pub async fn released(self) {
        // Nothing is ever sent.
        let _ = self.0.await;
    }
}

/// The source of phases of operations.
pub trait Phases: Send + Sync {
    /// Receives all phases after this call.
    fn subscribe(&self) -> broadcast::Receiver<PhaseEvent>;
    /// Also delays the next operation of this kind until the hold is dropped, for a limited time.
    fn subscribe_and_hold(&self, f: &str) -> (broadcast::Receiver<PhaseEvent>, OperationHold);
}

/// A subscription to phases, with an optional hold on the awaited operation.
#[derive(Debug)]
pub(super) struct PhaseSubscription {
    pub(super) events: broadcast::Receiver<PhaseEvent>,
    pub(super) hold: Option<OperationHold>,
}

impl PhaseSubscription {
    /// Subscribes. Holds the operation if a watch must cover it from its invocation.
    pub(super) fn new(phases: &Arc<dyn Phases>, during: Option<&OperationPhase>) -> Self {
        match during {
            Some(phase) if phase.moment == Moment::Invoked && phase.delay_ms == 0 => {
                let (events, hold) = phases.subscribe_and_hold(&phase.f);
                let hold = Some(hold);
                Self { events, hold }
            }
            _ => Self {
                events: phases.subscribe(),
                hold: None,
            },
        }
    }
}

/// The event that triggered a fault.
#[derive(Clone, Debug)]
pub(super) struct FiredTrigger {
    pub(super) triggered: Triggered,
    pub(super) subject: Option<String>,
    /// The event of the awaited operation.
    pub(super) operation: Option<u64>,
}

/// Waits for a phase and then for its delay; `None` if the run was cancelled first.
async fn fired(
    phase: &OperationPhase,
    events: &mut broadcast::Receiver<PhaseEvent>,
    cancel: &mut watch::Receiver<bool>,
) -> Option<FiredTrigger> {
    let OperationPhase {
        f,
        moment,
        delay_ms,
    } = phase;
    let fits = |event: &PhaseEvent| *event.f == **f && event.moment == *moment;
    let event = tokio::select! {
        biased;
        () = cancelled(cancel) => return None,
        event = next(events, fits) => event,
    };
    let delay = Duration::from_millis(*delay_ms);
    let of = event
        .subject
        .as_ref()
        .map_or_else(String::new, |subject| format!(" of {subject}"));
    let what = match moment {
        Moment::Invoked => "invoked",
        Moment::Completed => "completed",
    };
    let fired = FiredTrigger {
        triggered: Triggered {
            what: format!("{f}{of} {what} (event {})", event.index),
            fired_ns: event.time_ns,
            due_ns: due_ns(event.time_ns, delay),
            bound_ns: None,
        },
        subject: event.subject,
        operation: Some(event.index),
    };
    pause(delay, cancel).await.then_some(fired)
}

/// Waits for a step of another lane's fault and then for its delay; `None` if cancelled first.
pub(super) async fn wait_for_step(
    step: &FaultStep,
    events: &mut broadcast::Receiver<StepEvent>,
    cancel: &mut watch::Receiver<bool>,
) -> Option<FiredTrigger> {
    let fits = |event: &StepEvent| event.lane == step.lane && event.step == step.step;
    let event = tokio::select! {
        biased;
        () = cancelled(cancel) => return None,
        event = next(events, fits) => event,
    };
    let delay = Duration::from_millis(step.delay_ms);
    let fired = FiredTrigger {
        triggered: Triggered {
            what: format!(
                "fault {} ({}) {}",
                event.fault,
                event.label,
                step.step.as_str()
            ),
            fired_ns: event.time_ns,
            due_ns: due_ns(event.time_ns, delay),
            bound_ns: None,
        },
        subject: event.nodes.into_iter().next(),
        operation: None,
    };
    pause(delay, cancel).await.then_some(fired)
}

fn due_ns(fired_ns: u64, delay: Duration) -> u64 {
    fired_ns.saturating_add(length::ns(delay))
}

/// Returns false if the run was cancelled first.
async fn pause(delay: Duration, cancel: &mut watch::Receiver<bool>) -> bool {
    until(Instant::now() + delay, cancel).await
}

/// The progress of a trigger.
#[derive(Default)]
pub(super) struct TriggerProgress {
    pub fired: Option<FiredTrigger>,
    /// Delays the operation until a probe or watch is in place.
    pub hold: Option<OperationHold>,
    /// The kind of the operation that was invoked, and the events since.
    running: Option<(String, broadcast::Receiver<PhaseEvent>)>,
}

impl TriggerProgress {
    pub fn holding(hold: Option<OperationHold>) -> Self {
        Self {
            hold,
            ..Self::default()
        }
    }

    /// Whether the operation does its work in commands, while the system's process is down.
    pub fn is_done_by_commands(&self) -> bool {
        self.running.as_ref().is_some_and(|(f, _)| {
            OperationKinds::default().changes(f, ClusterChange::RaftConfiguration)
        })
    }

    pub fn of(fired: FiredTrigger) -> Self {
        Self {
            fired: Some(fired),
            ..Self::default()
        }
    }

    /// Waits for a phase of an operation; `None` if the run was cancelled first.
    pub async fn at_phase(
        phase: &OperationPhase,
        listening: PhaseSubscription,
        cancel: &mut watch::Receiver<bool>,
    ) -> Option<Self> {
        let PhaseSubscription { mut events, hold } = listening;
        Some(Self {
            fired: Some(fired(phase, &mut events, cancel).await?),
            hold,
            running: (phase.moment == Moment::Invoked).then(|| (phase.f.clone(), events)),
        })
    }

    pub fn subject(&self) -> Option<&str> {
        self.fired.as_ref()?.subject.as_deref()
    }

    /// Describes an event that followed this one.
    pub fn followed_by(&self, what: &str) -> String {
        match &self.fired {
            Some(first) => format!("{}, then {what}", first.triggered.what),
            None => what.to_owned(),
        }
    }

    /// Waits until the invoked operation completes; forever if there is none. Cancel safe.
    pub async fn operation_completed(&mut self) {
        let (Some((f, events)), Some(fired)) = (&mut self.running, &self.fired) else {
            return std::future::pending().await;
        };
        next(events, |event| {
            *event.f == **f && event.subject == fired.subject && event.moment == Moment::Completed
        })
        .await;
    }
}

/// Waits for an instant; false if the run was cancelled first.
pub(super) async fn until(instant: Instant, cancel: &mut watch::Receiver<bool>) -> bool {
    tokio::select! {
        biased;
        () = cancelled(cancel) => false,
        () = sleep_until(instant) => true,
    }
}

/// Waits until the run is cancelled; forever if the sender is gone.
pub(super) async fn cancelled(cancel: &mut watch::Receiver<bool>) {
    if cancel.wait_for(|cancelled| *cancelled).await.is_err() {
        std::future::pending::<()>().await;
    }
}

pub(super) async fn next<T: Clone>(
    events: &mut broadcast::Receiver<T>,
    fits: impl Fn(&T) -> bool,
) -> T {
    loop {
        match events.recv().await {
            Ok(event) if fits(&event) => return event,
            Ok(_) => {}
            Err(broadcast::error::RecvError::Lagged(lost)) => {
                tracing::warn!(lost, "a trigger lagged behind and missed events");
            }
            Err(broadcast::error::RecvError::Closed) => return std::future::pending().await,
        }
    }
}
