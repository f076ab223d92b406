//! The one loop that makes many runs: it keeps the slots busy, watches the time budget and shows progress.

use std::{
    thread,
    time::{Duration, Instant},
};

use harness_core::{exit::Exit, sync::Lock};
use harness_run::cancel::CancelLevel;
use harness_workloads::systems::from_file::format::IMAGE;
use serde_json::Value;

use super::{
    Pool,
    child::{Child, ChildEnd, ChildTask, POLL},
    slots::Claim,
};
use crate::{builds::BuildPaths, failure::Failure, observer, request::RunRequest};

/// Between the first runs of two labs, because forming a cluster is the busiest part of a run.
const STAGGER: Duration = Duration::from_secs(2);
/// Runs in labs take many seconds, so their children are polled less often than those of simulations.
const POLL_WITH_LABS: Duration = Duration::from_millis(50);
const STATUS_INTERVAL: Duration = Duration::from_secs(1);

/// What differs between the commands that make many runs. An error stops the pool.
pub(crate) trait Series {
    /// Identifies a run while it is being made.
    type Key;

    /// The run to start beside these. After `None` it is asked again when one of them has ended.
    fn next(&mut self, running: &[&Self::Key]) -> Option<(Self::Key, RunRequest)>;

    /// Is called once for each run that was started, also if it was cut short.
    fn record(&mut self, key: Self::Key, end: ChildEnd) -> Result<(), Failure>;

    fn status(&self, running: &[&Self::Key]) -> String;

    /// The positions of the runs that should heal and exit without a verdict. It is asked many times a second.
    fn runs_to_cut(&mut self, _running: &[&Self::Key]) -> Vec<usize> {
        Vec::new()
    }

    /// Is called for each stretch of time in which a run has built an image, or has waited for one.
    fn record_image_time(&mut self, _time: Duration) {}
}

enum Activity<K> {
    /// Free from this time on.
    Idle(Instant),
    Running(K, Child),
    RemovingLab(Child),
}

struct Slot<'a, K> {
    claim: Option<&'a Claim>,
    activity: Activity<K>,
    /// That of its last run. `None` while it has no lab.
    build: Option<RequestedBuild>,
}

/// The options of a request in which the two sides of a comparison differ. A lab is made anew if they change.
type RequestedBuild = [Option<Value>; 2];

fn build_of(request: &RunRequest) -> RequestedBuild {
    [BuildPaths::OPTION, IMAGE].map(|option| request.options.get(option).cloned())
}

impl<K> Slot<'_, K> {
    fn is_free(&self) -> bool {
        matches!(self.activity, Activity::Idle(from) if from <= Instant::now())
    }

    /// Moves on if its child has exited, and returns whether it has.
    fn poll(
        &mut self,
        series: &mut impl Series<Key = K>,
        level: CancelLevel,
    ) -> Result<bool, Failure> {
        let ended = match &mut self.activity {
            Activity::Idle(_) => None,
            Activity::Running(_, child) => child.poll(level),
            Activity::RemovingLab(child) => child.poll(CancelLevel::Run),
        };
        let Some(end) = ended else { return Ok(false) };
        let before = std::mem::replace(&mut self.activity, Activity::Idle(Instant::now()));
        let Activity::Running(key, _) = before else {
            return self
                .claim
                .map_or(Ok(()), |claim| claim.finish_removal(&end.finished))
                .map(|()| true);
        };
        // The exit code of an invalid run does not say that a heal failed.
        let is_sound = |claim: &&Claim| {
            claim.is_healed()
                && (end.finished.is_judged() || end.finished.exit == Exit::Interrupted)
        };
        let broken = self.claim.filter(|claim| !is_sound(claim));
        series.record(key, end)?;
        if let Some(claim) = broken
            && let Some(child) = claim.start_removal(false)?
        {
            self.activity = Activity::RemovingLab(child);
            self.build = None;
        }
        Ok(true)
    }
}

fn running<'a, K>(slots: &'a [Slot<'_, K>]) -> Vec<&'a K> {
    let keys = slots.iter().filter_map(|slot| match &slot.activity {
        Activity::Running(key, _) => Some(key),
        _ => None,
    });
    keys.collect()
}

/// The children that make runs, in the order of [`running`].
fn children<'a, K>(slots: &'a mut [Slot<'_, K>]) -> Vec<&'a mut Child> {
    let children = slots
        .iter_mut()
        .filter_map(|slot| match &mut slot.activity {
            Activity::Running(_, child) => Some(child),
            _ => None,
        });
    children.collect()
}

fn is_image_awaited<K>(slots: &mut [Slot<'_, K>]) -> bool {
    children(slots).iter().any(|child| child.waits_for_image())
}

/// Cuts the runs that the series no longer wants, and reports to it whether the `elapsed` time went into an image.
fn supervise<S: Series>(slots: &mut [Slot<'_, S::Key>], series: &mut S, elapsed: Duration) {
    if is_image_awaited(slots) {
        series.record_image_time(elapsed);
    }
    for position in series.runs_to_cut(&running(slots)) {
        if let Some(child) = children(slots).get_mut(position) {
            child.cut();
        }
    }
}

/// Gives free slots a run each, until `jobs` runs go on. Returns false if the series has none now.
fn fill<S: Series>(
    slots: &mut [Slot<'_, S::Key>],
    series: &mut S,
    jobs: usize,
) -> Result<bool, Failure> {
    while running(slots).len() < jobs && slots.iter().any(Slot::is_free) {
        let Some((key, request)) = series.next(&running(slots)) else {
            return Ok(false);
        };
        let build = build_of(&request);
        let request = RunRequest {
            in_pool: true,
            ..request
        };
        if let Some(slot) = best_slot(slots, &build) {
            let child = Child::start(ChildTask::Run(request), slot.claim)?;
            slot.activity = Activity::Running(key, child);
            slot.build = Some(build);
        }
    }
    Ok(true)
}

/// The first free slot whose lab has this build. Otherwise one without a lab, so that the other side keeps its labs.
fn best_slot<'a, 'b, K>(
    slots: &'a mut [Slot<'b, K>],
    build: &RequestedBuild,
) -> Option<&'a mut Slot<'b, K>> {
    let free = slots.iter_mut().filter(|slot| slot.is_free());
    free.min_by_key(|slot| (slot.build.as_ref() != Some(build), slot.build.is_some()))
}

impl Pool {
    /// Makes the runs of the series until it has no more, or the pool is stopped. When the budget ends, the runs heal
    /// and exit without a verdict. No child is left when this returns.
    pub(crate) fn run_series<S: Series>(
        &self,
        series: &mut S,
        budget: Option<Duration>,
    ) -> Result<(), Failure> {
        let began = Instant::now();
        let slot = |(claim, number): (_, u32)| Slot {
            claim,
            build: None,
            activity: Activity::Idle(
                began + Option::map_or(claim, Duration::ZERO, |_| STAGGER * number),
            ),
        };
        let mut slots: Vec<_> = self
            .slots
            .iter()
            .map(Option::as_ref)
            .zip(0..)
            .map(slot)
            .collect();
        let has_labs = self.slots.iter().any(Option::is_some);
        let mut first_failure = None;
        let mut unless_failed = |result: Result<bool, Failure>| {
            result.unwrap_or_else(|failure| {
                self.stop();
                first_failure.get_or_insert(failure);
                false
            })
        };
        let level = || {
            if budget.is_some_and(|budget| began.elapsed() >= budget) {
                CancelLevel::Leave
            } else {
                self.cancel.level()
            }
        };
        let (mut may_have_more, mut status_due, mut supervised) = (true, began, began);
        loop {
            for slot in &mut slots {
                may_have_more |= unless_failed(slot.poll(series, level()));
            }
            let elapsed = supervised.elapsed();
            supervised += elapsed;
            supervise(&mut slots, series, elapsed);
            // A run that waits for its image takes no processor yet, so the load says nothing about further runs.
            if !is_image_awaited(&mut slots) {
                self.limit.locked().follow_load(running(&slots).len());
            }
            may_have_more = may_have_more
                && level() == CancelLevel::Run
                && unless_failed(fill(&mut slots, series, self.jobs()));
            if !may_have_more
                && slots
                    .iter()
                    .all(|slot| matches!(slot.activity, Activity::Idle(_)))
            {
                break;
            }
            if Instant::now() >= status_due {
                observer::status(&series.status(&running(&slots)));
                status_due = Instant::now() + STATUS_INTERVAL;
            }
            thread::sleep(if has_labs { POLL_WITH_LABS } else { POLL });
        }
        observer::clear();
        first_failure.map_or(Ok(()), Err)
    }

    /// Makes these tries, and calls `on_end` with the index of each that ends. The results are in the requests' order;
    /// those that a stopped pool did not start are missing at the end. `title` begins the status.
    pub(crate) fn run_listed(
        &self,
        title: &str,
        requests: &[RunRequest],
        on_end: &mut dyn FnMut(usize, &ChildEnd),
    ) -> Result<Vec<ChildEnd>, Failure> {
        let mut list = ListedRuns {
            title,
            requests,
            on_end,
            ends: Vec::new(),
        };
        self.run_series(&mut list, None)?;
        Ok(list.ends.into_iter().flatten().collect())
    }
}

struct ListedRuns<'a> {
    title: &'a str,
    requests: &'a [RunRequest],
    on_end: &'a mut dyn FnMut(usize, &ChildEnd),
    /// One for each run that was started.
    ends: Vec<Option<ChildEnd>>,
}

impl Series for ListedRuns<'_> {
    type Key = usize;

    fn next(&mut self, _running: &[&usize]) -> Option<(usize, RunRequest)> {
        let index = self.ends.len();
        let request = self.requests.get(index)?.clone();
        self.ends.push(None);
        Some((index, request))
    }

    fn record(&mut self, index: usize, end: ChildEnd) -> Result<(), Failure> {
        (self.on_end)(index, &end);
        self.ends[index] = Some(end);
        Ok(())
    }

    fn status(&self, running: &[&usize]) -> String {
        let done = self.ends.len() - running.len();
        format!(
            "{}: {done} of {} tries done",
            self.title,
            self.requests.len()
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_gets_a_lab_with_its_build_and_replaces_another_only_as_a_last_resort() {
        let change = build_of(&RunRequest::default());
        let base = build_of(&RunRequest::default().with(BuildPaths::OPTION, "base"));
        let mut slots = [Some(base.clone()), None, Some(change.clone())].map(|build| Slot::<()> {
            claim: None,
            activity: Activity::Idle(Instant::now()),
            build,
        });
        for expected in [Some(change.clone()), None, Some(base)] {
            let slot = best_slot(&mut slots, &change).unwrap();
            assert_eq!(slot.build, expected);
            slot.activity = Activity::Idle(Instant::now() + Duration::from_secs(3600));
        }
        assert!(best_slot(&mut slots, &change).is_none());
    }
}
