//! The run's clock: nanoseconds since the run started, monotonic.

use std::time::{Instant, SystemTime, UNIX_EPOCH};

use harness_core::length;
use harness_nemesis::exec::JournalClock;

/// A point in time from which a run's times count. Cheap to copy; all of a run's parts share one.
#[derive(Clone, Copy, Debug)]
pub struct RunClock {
    origin: Instant,
}

impl RunClock {
    /// Sets time 0 to now.
    pub fn start() -> Self {
        Self {
            origin: Instant::now(),
        }
    }

    /// When the run started.
    #[must_use]
    pub fn origin(self) -> Instant {
        self.origin
    }

    /// Nanoseconds since the run started.
    #[must_use]
    pub fn now_ns(self) -> u64 {
        length::ns(self.origin.elapsed())
    }
}

/// Nanoseconds since 1970 on this machine's wall clock; 0 if that clock is before 1970.
pub fn wall_ns() -> u64 {
    let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH);
    since_1970.map_or(0, length::ns)
}

impl JournalClock for RunClock {
    fn run_ns(&self) -> u64 {
        self.now_ns()
    }

    fn wall_ns(&self) -> u64 {
        wall_ns()
    }
}
