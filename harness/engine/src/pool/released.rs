//! The released way to drive a pool, which does not tell why a run failed.

use std::time::Duration;

use super::{ChildEnd, Finished, Pool, series};
use crate::{failure::Failure, request::RunRequest};

/// The runs that a pool is to make. An error stops the pool.
pub trait Series {
    /// Identifies a run while it is being made.
    type Key;

    /// The run to start beside these. After `None` it is asked again when one of them has ended.
    fn next(&mut self, running: &[&Self::Key]) -> Option<(Self::Key, RunRequest)>;

    /// Is called once for each run that was started, also if it was cut short.
    fn record(&mut self, key: Self::Key, end: Finished) -> Result<(), Failure>;

    fn status(&self, running: &[&Self::Key]) -> String;
}

impl<S: Series> series::Series for S {
    type Key = <S as Series>::Key;

    fn next(&mut self, running: &[&Self::Key]) -> Option<(Self::Key, RunRequest)> {
        Series::next(self, running)
    }

    fn record(&mut self, key: Self::Key, end: ChildEnd) -> Result<(), Failure> {
        Series::record(self, key, end.finished)
    }

    fn status(&self, running: &[&Self::Key]) -> String {
        Series::status(self, running)
    }
}

impl Pool {
    /// Makes the runs of the series until it has no more, or the pool is stopped. When the budget ends, the runs heal
    /// and exit without a verdict. No child is left when this returns.
    pub fn drive<S: Series>(
        &self,
        series: &mut S,
        budget: Option<Duration>,
    ) -> Result<(), Failure> {
        self.run_series(series, budget)
    }

    /// Makes these tries, and calls `on_end` with the index of each that ends. The results are in the requests' order;
    /// those that a stopped pool did not start are missing at the end. `title` begins the status.
    pub fn run_all(
        &self,
        title: &str,
        requests: &[RunRequest],
        on_end: &mut dyn FnMut(usize, &Finished),
    ) -> Result<Vec<Finished>, Failure> {
        let ends = self.run_listed(title, requests, &mut |index, end| {
            on_end(index, &end.finished);
        })?;
        Ok(ends.into_iter().map(|end| end.finished).collect())
    }
}
