//! What the first signal does. A second one leaves at once, after healing.
//!
//! | it comes during | effect |
//! | --- | --- |
//! | `form` | the run ends, with nothing to judge |
//! | `load` | the load ends; the later phases follow, since the checkers need them |
//! | `heal` | healing goes on, and then the run is collected and judged |
//! | a later phase | the phase ends, its open operations stay indeterminate, and the run is collected and judged |
//! | `collect` | collecting goes on, and the run is judged |
//!
//! A phase after the load that a signal cut short has no end in `meta.json`. That makes `completeness` unknown.

use super::{ActiveRun, ConductError};
use crate::cancel::{Cancel, CancelLevel};

/// `None` if the signal comes first.
pub(super) async fn unless<T>(signal: &Cancel, work: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        () = signal.reached(CancelLevel::Stop) => None,
        done = work => Some(done),
    }
}

impl ActiveRun<'_> {
    pub(super) async fn form_unless_interrupted(&mut self) -> Result<(), ConductError> {
        if let Some(formed) = unless(&self.cancel.clone(), self.form()).await {
            return formed;
        }
        if !self.setup.leave_running {
            self.end_system().await;
        }
        Err(ConductError::Abandoned)
    }

    /// The signal that ends the phases after the load. One that has ended the load does not.
    pub(super) fn signal_after_load(&self) -> Cancel {
        match self.was_load_interrupted {
            true => Cancel::new(),
            false => self.cancel.clone(),
        }
    }
}
