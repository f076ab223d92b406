//! One read or write.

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
/// How long a time in which the members differ is watched. The time of a heartbeat changes meanwhile, and is then excused.
const SLOWEST_HEARTBEAT: Duration = Duration::from_secs(12);

/// A read that has ended.
#[derive(Clone)]
pub(super) struct Seen {
    pub number: u64,
    pub queries: Vec<Query>,
    pub reading: Reading,
}

/// A write that has ended.
#[derive(Clone)]
pub(super) struct Sent {
    pub number: u64,
    pub answer: Answer,
    pub receipt: Receipt,
    /// It is 0 for a failed write, and for one of two at once.
    pub took_ms: u64,
}

/// The read of these queries after the write with this number.
pub(super) fn after(write: u64, queries: Vec<Query>) -> Read {
    Read {
        queries,
        cause: Some(write),
        ..Read::default()
    }
}

impl Session<'_> {
    pub(super) async fn call(&mut self, number: u64, action: Action) -> Completion {
        self.last_seen = None;
        let (f, origin) = (action.f(), self.origin.clone());
        self.performer
            .perform(OpSpec::new(
                f,
                Call {
                    number,
                    origin,
                    action,
                },
            ))
            .await
    }

    pub(super) async fn pause(&mut self, time: Duration) {
        self.read(Read {
            pause_ms: length::ms(time),
            ..Read::default()
        })
        .await;
    }

    /// Waits for a whole round of heartbeats. One may have just begun, so that takes the time of two.
    pub(super) async fn wait_for_heartbeat(&mut self) {
        self.pause(self.memory.heartbeat * 2).await;
    }

    pub(super) async fn send(&mut self, write: Write) -> Sent {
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
        Sent {
            took_ms,
            ..self.record_end(number, &request, answer)
        }
    }

    /// The second write starts `delay_ms` after the first. `None` if the call has no answers.
    pub(super) async fn send_both(
        &mut self,
        writes: [Write; 2],
        delay_ms: u64,
    ) -> Option<[Sent; 2]> {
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
            self.record_end(number, &writes[0].request, first),
            self.record_end(number, &writes[1].request, second),
        ])
    }

    fn record_end(&mut self, number: u64, request: &Request, answer: WithReceipt<Answer>) -> Sent {
        if answer.end.is_success() {
            self.memory.proven.insert(request.label());
        }
        if answer.receipt.job == Some(Job::Unobserved) {
            self.memory.unobserved_routes.insert(request.route.clone());
            self.last_unobserved = Some(number);
        }
        Sent {
            number,
            answer: answer.end,
            receipt: answer.receipt,
            took_ms: 0,
        }
    }

    /// The present answers to these queries. The last read serves if it had the same.
    pub(super) async fn look(&mut self, queries: &[Query]) -> Seen {
        let targets =
            |queries: &[Query]| Vec::from_iter(queries.iter().map(|it| it.request.to_string()));
        match self
            .last_seen
            .clone()
            .filter(|seen| targets(&seen.queries) == targets(queries))
        {
            Some(seen) => seen,
            None => {
                self.read(Read {
                    queries: queries.to_vec(),
                    ..Read::default()
                })
                .await
            }
        }
    }

    pub(super) async fn read(&mut self, read: Read) -> Seen {
        self.read_until_right(read, &[]).await
    }

    pub(super) async fn read_like(
        &mut self,
        mut read: Read,
        likeness: Likeness,
        earlier: &[&Seen],
    ) -> Seen {
        read.like = Some((likeness, earlier.iter().map(|seen| seen.number).collect()));
        self.read_until_right(read, earlier).await
    }

    /// How long a read with this breach is repeated.
    fn patience_with(&self, breach: &Breach, read: &Read, reading: &Reading) -> Duration {
        let fields = reading
            .content(breach.query)
            .map(Fields::of)
            .unwrap_or_default();
        let has_time = |name: &String| fields.values(name).iter().any(|value| is_time(value));
        if read.cause.is_some() && read.cause == self.last_unobserved {
            self.patience.max(UNOBSERVED_LAG)
        } else if breach.anomaly == Anomaly::AnswersDiffer && breach.fields.iter().all(has_time) {
            self.patience.max(SLOWEST_HEARTBEAT)
        } else {
            self.patience
        }
    }

    async fn read_until_right(&mut self, mut read: Read, earlier: &[&Seen]) -> Seen {
        let number = self.next_number();
        let (mut reading, mut moving, mut waited_ms) = (Reading::default(), BTreeSet::new(), 0);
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
                earlier: earlier.iter().map(|seen| &seen.reading).collect(),
                moving: &moving,
                is_calm: true,
            };
            let Some(breach) = comparison.breach() else {
                break;
            };
            let patience = self.patience_with(&breach, &read, &reading);
            if waited_ms >= length::ms(patience).max(FIRST_PAUSE_MS) {
                break;
            }
            read.pause_ms = (waited_ms + FIRST_PAUSE_MS).min(LONGEST_PAUSE_MS);
            waited_ms += read.pause_ms;
        }
        let seen = Seen {
            number,
            queries: read.queries,
            reading,
        };
        self.last_seen = Some(seen.clone());
        seen
    }
}
