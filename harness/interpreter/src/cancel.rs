//! Cancellation, requested by a signal or by the harness and checked by every wait. The level only rises.

use std::sync::Arc;

use tokio::sync::watch;

/// How urgently to stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CancelLevel {
    /// Not cancelled.
    Run,
    /// Stop generating, let pending operations finish or time out, heal, and check the partial history.
    Stop,
    /// Heal and exit immediately.
    Leave,
}

/// A cancellation token. Clones share the level.
#[derive(Clone, Debug)]
pub struct Cancel {
    level: Arc<watch::Sender<CancelLevel>>,
    /// For consumers that need only a boolean, such as the nemesis.
    flag: Arc<watch::Sender<bool>>,
}

impl Default for Cancel {
    fn default() -> Self {
        Self::new()
    }
}

impl Cancel {
    /// At [`CancelLevel::Run`].
    pub fn new() -> Self {
        Self {
            level: Arc::new(watch::Sender::new(CancelLevel::Run)),
            flag: Arc::new(watch::Sender::new(false)),
        }
    }

    /// Raises the level to at least `to`.
    pub fn raise(&self, to: CancelLevel) {
        self.level.send_if_modified(|level| {
            let higher = to > *level;
            *level = to.max(*level);
            higher
        });
        if to > CancelLevel::Run {
            self.flag.send_replace(true);
        }
    }

    pub fn level(&self) -> CancelLevel {
        *self.level.borrow()
    }

    /// Whether cancellation was requested.
    pub fn is_raised(&self) -> bool {
        self.level() > CancelLevel::Run
    }

    /// Returns when that level is reached.
    pub async fn reached(&self, level: CancelLevel) {
        // Cannot fail: `self` owns the sender.
        let _ = self.level.subscribe().wait_for(|now| *now >= level).await;
    }

    /// A receiver that becomes true on cancellation.
    pub fn watch(&self) -> watch::Receiver<bool> {
        self.flag.subscribe()
    }
}
