//! Operation timeouts.

use std::{fmt, sync::Arc, time::Duration};

type OfKind = dyn Fn(&str) -> Option<Duration> + Send + Sync;

/// A default timeout with overrides by operation kind.
#[derive(Clone)]
pub struct Deadlines {
    usual: Duration,
    of_kind: Arc<OfKind>,
}

impl Deadlines {
    /// `usual` applies where `of_kind` returns `None`.
    pub fn new(
        usual: Duration,
        of_kind: impl Fn(&str) -> Option<Duration> + Send + Sync + 'static,
    ) -> Self {
        Self {
            usual,
            of_kind: Arc::new(of_kind),
        }
    }

    /// How long an operation of this kind may take.
    pub fn of(&self, f: &str) -> Duration {
        (self.of_kind)(f).unwrap_or(self.usual)
    }
}

impl From<Duration> for Deadlines {
    fn from(usual: Duration) -> Self {
        Self::new(usual, |_| None)
    }
}

impl fmt::Debug for Deadlines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Deadlines")
            .field("usual", &self.usual)
            .finish_non_exhaustive()
    }
}
