//! Operation counters for the progress display. Written by the interpreter, readable from any thread.
//!
//! Readers compute rates from the difference between two [`StatsSnapshot`]s.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, PoisonError, RwLock,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use harness_core::event::EventType;

/// Number of operation kinds counted separately; further ones count under [`OTHER`].
pub const KIND_LIMIT: usize = 64;
/// Where kinds beyond [`KIND_LIMIT`] are counted.
pub const OTHER: &str = "other";

/// Counters of one kind of operation.
#[derive(Debug, Default)]
pub struct Counters {
    invoked: AtomicU64,
    ok: AtomicU64,
    fail: AtomicU64,
    info: AtomicU64,
}

/// A snapshot of counters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    pub invoked: u64,
    pub ok: u64,
    pub fail: u64,
    pub info: u64,
}

impl Counts {
    /// The number of pending operations.
    #[must_use]
    pub fn pending(self) -> u64 {
        self.invoked.saturating_sub(self.ok + self.fail + self.info)
    }

    fn add(&mut self, other: Self) {
        self.invoked += other.invoked;
        self.ok += other.ok;
        self.fail += other.fail;
        self.info += other.info;
    }
}

impl Counters {
    /// Counts an event.
    pub fn count(&self, event_type: EventType) {
        let counter = match event_type {
            EventType::Invoke => &self.invoked,
            EventType::Ok => &self.ok,
            EventType::Fail => &self.fail,
            EventType::Info => &self.info,
        };
        counter.fetch_add(1, Relaxed);
    }

    fn read(&self) -> Counts {
        // Read completions first, so that they do not exceed the invocations.
        let (ok, fail, info) = (
            self.ok.load(Relaxed),
            self.fail.load(Relaxed),
            self.info.load(Relaxed),
        );
        Counts {
            invoked: self.invoked.load(Relaxed),
            ok,
            fail,
            info,
        }
    }
}

/// All counters at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StatsSnapshot {
    /// All kinds together.
    pub total: Counts,
    /// By kind of operation.
    pub kinds: BTreeMap<Arc<str>, Counts>,
}

/// The counters of a run.
#[derive(Debug, Default)]
pub struct Stats {
    kinds: RwLock<Vec<(Arc<str>, Arc<Counters>)>>,
}

impl Stats {
    /// The counters of an operation kind. Takes a lock, so callers should cache the result.
    pub fn of(&self, f: &Arc<str>) -> Arc<Counters> {
        let mut kinds = self.kinds.write().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, counters)) = kinds.iter().find(|(known, _)| known == f) {
            return Arc::clone(counters);
        }
        if kinds.len() > KIND_LIMIT
            && let Some((_, counters)) = kinds.last()
        {
            return Arc::clone(counters);
        }
        let name = if kinds.len() == KIND_LIMIT {
            Arc::from(OTHER)
        } else {
            Arc::clone(f)
        };
        let counters = Arc::<Counters>::default();
        kinds.push((name, Arc::clone(&counters)));
        counters
    }

    pub fn snapshot(&self) -> StatsSnapshot {
        let kinds = self.kinds.read().unwrap_or_else(PoisonError::into_inner);
        let mut snapshot = StatsSnapshot::default();
        for (f, counters) in kinds.iter() {
            let counts = counters.read();
            snapshot.total.add(counts);
            snapshot.kinds.entry(Arc::clone(f)).or_default().add(counts);
        }
        snapshot
    }
}
