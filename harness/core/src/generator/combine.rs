//! The combinators as methods, so that a generator reads from the inside out.

use std::time::Duration;

use super::{
    BoxGenerator, Generator, Op, OpSpec, ThreadSet,
    amount::{Limit, ProcessLimit, UntilOk},
    order::{Sequence, Synchronize, sequence},
    rewrite::{Filter, Map},
    threads::OnThreads,
    time::{Spaced, TimeLimit},
};
use crate::seed::Stream;

/// Combinators on every generator.
pub trait Combine: Generator + Sized + 'static {
    fn boxed(self) -> BoxGenerator {
        Box::new(self)
    }

    /// Emits at most `count` operations.
    fn limit(self, count: u64) -> Limit<Self> {
        Limit::new(self, count)
    }

    /// One operation.
    fn once(self) -> Limit<Self> {
        self.limit(1)
    }

    /// Stops `limit` after the generator becomes active. Pending operations may still complete.
    fn time_limit(self, limit: Duration) -> TimeLimit<Self> {
        TimeLimit::new(self, limit)
    }

    /// Leaves at least `interval` between operations.
    fn delay(self, interval: Duration) -> Spaced<Self> {
        Spaced::delay(self, interval)
    }

    /// Spaces operations by exponentially distributed gaps with this mean. Lag of up to
    /// [`CATCH_UP_NS`](super::time::CATCH_UP_NS) is made up for.
    fn stagger(self, mean: Duration, stream: Stream) -> Spaced<Self> {
        Spaced::stagger(self, mean, stream)
    }

    /// Spaces operations evenly. Lag of up to [`CATCH_UP_NS`](super::time::CATCH_UP_NS) is made
    /// up for. A rate that is not positive means one operation and no more.
    fn rate(self, per_second: f64) -> Spaced<Self> {
        Spaced::rate(self, per_second)
    }

    /// Continues with `next`, without waiting for pending operations; see [`phases`](super::phases).
    fn then(self, next: impl Generator + 'static) -> Sequence {
        sequence([self.boxed(), next.boxed()])
    }

    /// Starts once all its threads are free.
    fn synchronize(self) -> Synchronize<Self> {
        Synchronize::new(self)
    }

    /// Only on these threads.
    fn on_threads(self, threads: ThreadSet) -> OnThreads<Self> {
        OnThreads::new(self, threads)
    }

    /// Until one of its operations ends ok.
    fn until_ok(self) -> UntilOk<Self> {
        UntilOk::new(self)
    }

    /// Stops once more than `limit` processes have been available to it, used or not. This bounds the number
    /// of indeterminate operations.
    fn process_limit(self, limit: usize) -> ProcessLimit<Self> {
        ProcessLimit::new(self, limit)
    }

    /// Rewrites each operation. `change` must be pure.
    fn map<F: Fn(OpSpec) -> OpSpec + Send>(self, change: F) -> Map<Self, F> {
        Map::new(self, change)
    }

    /// Skips operations that `keep` rejects. `keep` may depend on thread, `f` and value, but not on time.
    fn filter<F: Fn(&Op) -> bool + Send>(self, keep: F) -> Filter<Self, F> {
        Filter::new(self, keep)
    }
}

impl<G: Generator + Sized + 'static> Combine for G {}
