//! The phase `settle`: waits until the cluster is at rest, or at most for its settle time.
//!
//! The checker decides what rest is, from the views of this phase, and finds the same when it judges the run.
//! A crash point may leave a state that is not the expected one, so its wait also ends once no source changes any more.

use std::time::Duration;

use harness_checkers::membership::{self, Rest, RestRule};
use harness_core::{history, verdict::CheckInput, view::View};
use tokio::time::{Instant, sleep, sleep_until};

use super::{ActiveRun, ConductError, SettleOutcome};
use crate::{
    recorder::Recorder,
    sampler::{READ_TIMEOUT, Sampler},
};

/// Complete rounds at the end of a wait. Two equal rounds show a state that all sources had at the same time.
const COMPLETE_ROUNDS: usize = 2;
/// How often to check whether the cluster is at rest.
const REST_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Pause between two reads of a list that shows a member as offline.
const OFFLINE_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Views are kept for the time that the state must last, and for this many slow rounds before it.
const KEPT_ROUNDS: u32 = 2;

#[derive(Clone, Copy, PartialEq, Eq)]
enum WaitEnd {
    Rest,
    Unchanged,
    Limit,
}

impl ActiveRun<'_> {
    pub(super) async fn settle(&mut self, recorder: &Recorder) -> Result<(), ConductError> {
        let point = self.setup.single_change().cloned();
        if point.is_none() {
            self.read_settings(recorder).await;
        }
        let Some(membership_run) = &self.membership else {
            return Ok(());
        };
        let limit = match &point {
            Some(point) => point.settle_limit,
            None => membership_run.settle_limit(self.setup.sample_interval),
        };
        let (rule, unchanged) = (membership_run.rest_rule(), point.map(|it| it.unchanged));
        self.begin_phase("settle", Some(limit))?;
        let began = Instant::now();
        let end = self.wait_for_rest(recorder, rule, unchanged, limit).await?;
        self.settled = Some(SettleOutcome {
            unchanged: end != WaitEnd::Limit,
            took: began.elapsed(),
        });
        if end == WaitEnd::Limit && unchanged.is_none() {
            self.follow_offline_members(limit / 2 + OFFLINE_POLL_INTERVAL)
                .await;
        }
        if end != WaitEnd::Rest {
            self.sample_completely().await;
        }
        Ok(())
    }

    /// Reads all sources while one shows a member as offline, so that the checker sees whether that lasts.
    async fn follow_offline_members(&mut self, limit: Duration) {
        let Some(watched) = self.sampler.as_ref().map(Sampler::watch) else {
            return;
        };
        let mut until = None;
        loop {
            self.sample_all_sources().await;
            let views = std::mem::take(&mut *watched.lock());
            let mut members = views.iter().filter_map(View::members).flatten();
            let until = *until.get_or_insert_with(|| Instant::now() + limit);
            if !members.any(|member| member.online == Some(false)) || Instant::now() >= until {
                return;
            }
            sleep(OFFLINE_POLL_INTERVAL).await;
        }
    }

    /// Without a `rule`, the cluster is never at rest. `unchanged` is how long all sources must stay as they are.
    async fn wait_for_rest(
        &mut self,
        recorder: &Recorder,
        rule: Option<RestRule>,
        unchanged: Option<Duration>,
        limit: Duration,
    ) -> Result<WaitEnd, ConductError> {
        let began = Instant::now();
        let watched = self.sampler.as_ref().map(Sampler::watch);
        let history = history::pair(recorder.changes())
            .map_err(|error| ConductError::Membership(error.to_string()))?;
        let (faults, meta) = (self.recorded_faults(), self.meta.clone());
        let rounds = (self.setup.sample_interval + READ_TIMEOUT) * KEPT_ROUNDS;
        let rest = || {
            let (Some(rule), Some(watched), Ok(faults)) = (rule, &watched, &faults) else {
                return Rest::NotYet;
            };
            let needed = Duration::from_millis(rule.hold_ms) + rounds;
            let now = Duration::from_nanos(recorder.clock().now_ns());
            watched
                .lock()
                .retain(|view| Duration::from_nanos(view.start_ns) + needed >= now);
            let views = watched.lock().clone();
            membership::rest(&CheckInput {
                faults,
                views: &views,
                ..CheckInput::of_history(&history, &meta)
            })
        };
        while began.elapsed() + REST_POLL_INTERVAL < limit {
            sleep(REST_POLL_INTERVAL).await;
            // Even at rest the costly sources are read now: the kept views may have none of them.
            let is_due = match rest() {
                Rest::NotYet => false,
                Rest::Unconfirmed { from_ns } => from_ns <= recorder.clock().now_ns(),
                Rest::Reached { .. } => true,
            };
            if is_due {
                self.sample_completely().await;
                if matches!(rest(), Rest::Reached { .. }) {
                    return Ok(WaitEnd::Rest);
                }
            }
            let unchanged_for = self.sampler.as_ref().map(Sampler::unchanged_for);
            let unchanged_for = unchanged_for.unwrap_or(Duration::MAX).min(began.elapsed());
            if unchanged.is_some_and(|needed| unchanged_for >= needed) {
                return Ok(WaitEnd::Unchanged);
            }
        }
        sleep_until(began + limit).await;
        Ok(WaitEnd::Limit)
    }

    pub(super) async fn sample_completely(&mut self) {
        for _ in 0..COMPLETE_ROUNDS {
            self.sample_all_sources().await;
        }
    }
}
