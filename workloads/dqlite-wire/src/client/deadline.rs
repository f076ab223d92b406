//! The instant by which a call returns.

use std::time::Duration;

use tokio::time::Instant;

/// The instant by which a call must finish. A [`Duration`] converts to a deadline counted from now, so
/// calls accept either a timeout or a shared deadline.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Deadline(Instant);

impl Deadline {
    /// The instant `after` from now.
    pub fn after(after: Duration) -> Self {
        Self(Instant::now() + after)
    }

    /// A deadline at this instant.
    pub fn at(instant: Instant) -> Self {
        Self(instant)
    }

    /// The instant at which the deadline expires.
    pub fn instant(self) -> Instant {
        self.0
    }

    /// Whether the deadline has expired.
    pub fn is_over(self) -> bool {
        Instant::now() >= self.0
    }

    /// The earlier of this one and `after` from now.
    #[must_use]
    pub fn within(self, after: Duration) -> Self {
        self.min(Self::after(after))
    }
}

impl From<Duration> for Deadline {
    fn from(after: Duration) -> Self {
        Self::after(after)
    }
}

impl From<Instant> for Deadline {
    fn from(instant: Instant) -> Self {
        Self(instant)
    }
}
