//! One read or write.

use std::{collections::BTreeSet, time::Duration};

use harness_checkers::api::{
    call::{Acknowledgement, Action, Answer, Call, Likeness, Query, Read, Reading, Write},
    oracle::{Comparison, moving_fields},
};
use harness_core::{generator::OpSpec, history::Outcome, length};
use serde::Deserialize;

use super::Session;
use crate::client::Completion;

const FIRST_PAUSE_MS: u64 = 100;
const LONGEST_PAUSE_MS: u64 = 1_000;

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
        let (number, label) = (self.next_number(), write.request.label());
        let (answer, took_ms) = match self.call(number, Action::Write(write)).await {
            Completion::Ok(value) => {
                self.memory.proven.insert(label);
                let acknowledged = Acknowledgement::deserialize(value).unwrap_or_default();
                (Answer::Success(acknowledged.content), acknowledged.took_ms)
            }
            Completion::Fail(error) => (Answer::of_error(Outcome::Fail, &error), 0),
            Completion::Info(error) => (Answer::of_error(Outcome::Info, &error), 0),
        };
        Sent {
            number,
            answer,
            took_ms,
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
            if comparison.breach().is_none()
                || waited_ms >= length::ms(self.patience).max(FIRST_PAUSE_MS)
            {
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
