//! Simulated phases; no operation is really performed.

use std::sync::{Mutex, PoisonError};

use harness_nemesis::exec::{HoldReceiver, OperationHold, PhaseEvent, Phases};
use tokio::sync::broadcast;

/// Forwards the phases that a test sends, and collects the holds.
pub struct SimPhases {
    phases: broadcast::Sender<PhaseEvent>,
    pub held: Mutex<Vec<HoldReceiver>>,
}

impl SimPhases {
    pub fn new(phases: broadcast::Sender<PhaseEvent>) -> Self {
        Self {
            phases,
            held: Mutex::default(),
        }
    }
}

impl Phases for SimPhases {
    fn subscribe(&self) -> broadcast::Receiver<PhaseEvent> {
        self.phases.subscribe()
    }

    fn subscribe_and_hold(&self, _f: &str) -> (broadcast::Receiver<PhaseEvent>, OperationHold) {
        let (hold, held) = OperationHold::new();
        self.held
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .push(held);
        (self.subscribe(), hold)
    }
}
