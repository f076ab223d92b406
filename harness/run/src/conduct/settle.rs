//! The phase `settle`: waits until the cluster is at rest, or at most for its settle time.
//!
//! The checker decides what rest is, from the views of this phase, and finds the same when it judges the run.

use std::time::Duration;

use harness_checkers::membership::{self, Rest, RestRule};
use harness_core::{history, verdict::CheckInput, view::View};
use tokio::time::{Instant, sleep, sleep_until};

use super::{ActiveRun, ConductError};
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

impl ActiveRun<'_> {
    pub(super) async fn settle(&mut self, recorder: &Recorder) -> Result<(), ConductError> {
        self.read_settings(recorder).await;
        let Some(membership_run) = &self.membership else {
            return Ok(());
        };
        let limit = membership_run.settle_limit(self.setup.sample_interval);
        let rule = membership_run.rest_rule();
        self.begin_phase("settle", Some(limit))?;
        let until = Instant::now() + limit;
        if let Some(rule) = rule
            && self.wait_for_rest(recorder, rule, until).await?
        {
            return Ok(());
        }
        sleep_until(until).await;
        self.follow_offline_members(limit / 2 + OFFLINE_POLL_INTERVAL)
            .await;
        self.sample_completely().await;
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

    /// Whether the cluster came to rest in time.
    async fn wait_for_rest(
        &mut self,
        recorder: &Recorder,
        rule: RestRule,
        until: Instant,
    ) -> Result<bool, ConductError> {
        let Some(watched) = self.sampler.as_ref().map(Sampler::watch) else {
            return Ok(false);
        };
        let history = history::pair(recorder.changes())
            .map_err(|error| ConductError::Membership(error.to_string()))?;
        let Ok(faults) = self.recorded_faults() else {
            return Ok(false);
        };
        let meta = self.meta.clone();
        let needed = Duration::from_millis(rule.hold_ms)
            + (self.setup.sample_interval + READ_TIMEOUT) * KEPT_ROUNDS;
        let rest = || {
            let now = Duration::from_nanos(recorder.clock().now_ns());
            watched
                .lock()
                .retain(|view| Duration::from_nanos(view.start_ns) + needed >= now);
            let views = watched.lock().clone();
            membership::rest(&CheckInput {
                faults: &faults,
                views: &views,
                ..CheckInput::of_history(&history, &meta)
            })
        };
        while Instant::now() + REST_POLL_INTERVAL < until {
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
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    pub(super) async fn sample_completely(&mut self) {
        for _ in 0..COMPLETE_ROUNDS {
            self.sample_all_sources().await;
        }
    }
}
