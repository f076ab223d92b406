//! Performs one read or write as a call in the history.
//!
//! Members may lag behind a write. So a read whose answers the checker would reject is retried for a while, under the same
//! call number.

use std::{collections::BTreeSet, time::Duration};

use harness_checkers::api::{
    call::{Acknowledgement, Action, Answer, Call, Likeness, Query, Read, Reading, Request, Write},
    fields::Fields,
    oracle::{Anomaly, Breach, Comparison, moving_fields},
};
use harness_checkers::internal::{Job, Receipt, WithReceipt, is_time};
use harness_core::{generator::OpSpec, history::Outcome, length};
use serde::Deserialize;

use super::Session;
use crate::client::Completion;

const FIRST_PAUSE_MS: u64 = 100;
const LONGEST_PAUSE_MS: u64 = 1_000;
/// How long a write may take to show if the product has accepted it, and has not said when it ends.
const UNOBSERVED_LAG: Duration = Duration::from_secs(30);
/// How long a read is retried if the members differ only in timestamps. The timestamp of a heartbeat changes within this
/// time, and the checker then excuses it.
const SLOWEST_HEARTBEAT: Duration = Duration::from_secs(12);

#[derive(Clone)]
pub(super) struct CompletedRead {
    pub number: u64,
    pub queries: Vec<Query>,
    pub reading: Reading,
}

#[derive(Clone)]
pub(super) struct CompletedWrite {
    pub number: u64,
    pub answer: Answer,
    pub receipt: Receipt,
    /// The duration of the write. It is 0 if the write has not succeeded, or was one of two concurrent writes.
    pub took_ms: u64,
}

/// Builds a read that observes the effect of the call number `write`.
pub(super) fn read_after(write: u64, queries: Vec<Query>) -> Read {
    Read {
        queries,
        cause: Some(write),
        ..Read::default()
    }
}

impl Session<'_> {
    pub(super) async fn call(&mut self, number: u64, action: Action) -> Completion {
        self.last_read = None;
        let f = action.f();
        let call = Call {
            number,
            origin: self.origin.clone(),
            action,
        };
        self.performer.perform(OpSpec::new(f, call)).await
    }

    /// Waits by means of a read without queries, because a session may await nothing but its calls.
    pub(super) async fn pause(&mut self, time: Duration) {
        self.read(Read {
            pause_ms: length::ms(time),
            ..Read::default()
        })
        .await;
    }

    /// Waits for a whole round of heartbeats. A round may have just begun, so this takes two intervals.
    pub(super) async fn wait_for_heartbeat(&mut self) {
        self.pause(self.memory.heartbeat * 2).await;
    }

    pub(super) async fn send(&mut self, write: Write) -> CompletedWrite {
        let (number, request) = (self.next_number(), write.request.clone());
        let without_receipt = |outcome, error| (Answer::of_error(outcome, error).into(), 0);
        let (answer, took_ms) = match &self.call(number, Action::Write(write)).await {
            Completion::Ok(value) => {
                let WithReceipt { end, receipt } =
                    WithReceipt::<Acknowledgement>::deserialize(value).unwrap_or_default();
                let (took_ms, end) = (end.took_ms, Answer::Success(end.content));
                (WithReceipt { end, receipt }, took_ms)
            }
            Completion::Fail(error) => without_receipt(Outcome::Fail, error),
            Completion::Info(error) => without_receipt(Outcome::Info, error),
        };
        CompletedWrite {
            took_ms,
            ..self.record_completion(number, &request, answer)
        }
    }

    /// Sends two concurrent writes as one call. The second starts `delay_ms` after the first. Returns `None` if the call
    /// ends without their answers.
    pub(super) async fn send_both(
        &mut self,
        writes: [Write; 2],
        delay_ms: u64,
    ) -> Option<[CompletedWrite; 2]> {
        let number = self.next_number();
        let action = Action::Overlap {
            writes: writes.clone().into(),
            delay_ms,
        };
        let Completion::Ok(value) = self.call(number, action).await else {
            return None;
        };
        let [first, second] = <[WithReceipt<Answer>; 2]>::deserialize(value).ok()?;
        Some([
            self.record_completion(number, &writes[0].request, first),
            self.record_completion(number, &writes[1].request, second),
        ])
    }

    fn record_completion(
        &mut self,
        number: u64,
        request: &Request,
        answer: WithReceipt<Answer>,
    ) -> CompletedWrite {
        if answer.end.is_success() {
            self.memory.known_good_labels.insert(request.label());
        }
        if answer.receipt.job == Some(Job::Unobserved) {
            self.memory.unobserved_routes.insert(request.route.clone());
            self.last_unobserved_write = Some(number);
        }
        CompletedWrite {
            number,
            answer: answer.end,
            receipt: answer.receipt,
            took_ms: 0,
        }
    }

    /// Returns the current answers to these queries. If the last call was a read of the same requests, it is reused.
    pub(super) async fn read_cached(&mut self, queries: &[Query]) -> CompletedRead {
        let requests = |queries: &[Query]| -> Vec<String> {
            queries
                .iter()
                .map(|query| query.request.to_string())
                .collect()
        };
        if let Some(last) = &self.last_read
            && requests(&last.queries) == requests(queries)
        {
            return last.clone();
        }
        let read = Read {
            queries: queries.to_vec(),
            ..Read::default()
        };
        self.read(read).await
    }

    pub(super) async fn read(&mut self, read: Read) -> CompletedRead {
        self.read_with_retries(read, &[]).await
    }

    /// Performs a read whose answers must equal those of one of the `earlier` reads. `likeness` is the reason.
    pub(super) async fn read_like(
        &mut self,
        mut read: Read,
        likeness: Likeness,
        earlier: &[&CompletedRead],
    ) -> CompletedRead {
        read.like = Some((
            likeness,
            earlier.iter().map(|completed| completed.number).collect(),
        ));
        self.read_with_retries(read, earlier).await
    }

    /// Returns how long to retry a read that violates its expectation in this way.
    fn retry_limit_for(&self, breach: &Breach, read: &Read, reading: &Reading) -> Duration {
        let fields = reading
            .content(breach.query)
            .map(Fields::of)
            .unwrap_or_default();
        let has_time = |name: &String| fields.values(name).iter().any(|value| is_time(value));
        if read.cause.is_some() && read.cause == self.last_unobserved_write {
            self.retry_limit.max(UNOBSERVED_LAG)
        } else if breach.anomaly == Anomaly::AnswersDiffer && breach.fields.iter().all(has_time) {
            self.retry_limit.max(SLOWEST_HEARTBEAT)
        } else {
            self.retry_limit
        }
    }

    /// Repeats the read, with growing pauses, until its answers are as expected or the retry limit has passed.
    async fn read_with_retries(
        &mut self,
        mut read: Read,
        earlier: &[&CompletedRead],
    ) -> CompletedRead {
        let number = self.next_number();
        let mut reading = Reading::default();
        let mut moving = BTreeSet::new();
        let mut waited_ms = 0;
        while !read.queries.is_empty() || read.pause_ms > 0 {
            let next = match self.call(number, Action::Read(read.clone())).await {
                Completion::Ok(value) => Reading::deserialize(value).unwrap_or_default(),
                _ => Reading::default(),
            };
            moving.extend(moving_fields(&reading, &next));
            reading = next;
            let comparison = Comparison {
                read: &read,
                reading: &reading,
                earlier: earlier.iter().map(|completed| &completed.reading).collect(),
                moving: &moving,
                is_calm: true,
            };
            let Some(breach) = comparison.breach() else {
                break;
            };
            let retry_limit = self.retry_limit_for(&breach, &read, &reading);
            if waited_ms >= length::ms(retry_limit).max(FIRST_PAUSE_MS) {
                break;
            }
            read.pause_ms = (waited_ms + FIRST_PAUSE_MS).min(LONGEST_PAUSE_MS);
            waited_ms += read.pause_ms;
        }
        let completed = CompletedRead {
            number,
            queries: read.queries,
            reading,
        };
        self.last_read = Some(completed.clone());
        completed
    }
}
