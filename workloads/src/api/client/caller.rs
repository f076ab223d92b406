//! Makes the requests of one call, and turns their responses into answers.

use std::time::Duration;

use futures_util::future::join_all;
use harness_checkers::api::call::{Acknowledgement, Action, Answer, Read, Reading, Request, Write};
use harness_checkers::internal::{Job, Receipt, WithReceipt};
use harness_config::options::unquoted;
use harness_core::{history::Outcome, length, text::clip};
use harness_lab::patience::scaled;
use hyper::StatusCode;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio::time::{Instant, sleep};

use super::{Members, READ_LIMIT, WRITE_LIMIT, jobs::object_location};
use crate::{
    api::notes::{ApiNotes, field},
    client::Completion,
};

/// The history has only the digest of a longer answer that is no JSON.
const KEPT_TEXT_BYTES: usize = 2_000;

pub struct Caller<'a> {
    pub members: &'a dyn Members,
    pub notes: &'a ApiNotes,
}

impl Caller<'_> {
    pub async fn perform(&self, action: &Action) -> Completion {
        match action {
            Action::Describe(_) => Completion::Ok(Value::Null),
            Action::Read(read) => Completion::Ok(json!(self.read(read).await)),
            Action::Overlap { writes, delay_ms } => {
                let second = async {
                    sleep(Duration::from_millis(*delay_ms)).await;
                    self.write(&writes[1]).await
                };
                Completion::Ok(json!(tokio::join!(self.write(&writes[0]), second)))
            }
            Action::Write(write) => {
                let began = Instant::now();
                completion(self.write(write).await, began.elapsed())
            }
        }
    }

    async fn read(&self, read: &Read) -> Reading {
        sleep(scaled(Duration::from_millis(read.pause_ms))).await;
        let (members, mut reading) = (self.members.member_names(), Reading::default());
        for query in &read.queries {
            let answers = members.iter().map(|member| async move {
                let (Ok(answer) | Err(answer)) = self.read_through(member, &query.request).await;
                (member.clone(), answer)
            });
            reading.push(join_all(answers).await);
        }
        reading
    }

    async fn read_through(&self, member: &str, request: &Request) -> Result<Answer, Answer> {
        let fetched = self.fetch(member, request, READ_LIMIT).await?;
        let status = fetched.response.status();
        let response = if status.is_success() && request.method == "GET" {
            self.all_pages(&fetched).await?
        } else {
            content_of(fetched.response.body())
        };
        let ended = self.wait_for_operation(&fetched.origin.member, &response, READ_LIMIT);
        Ok(ended
            .await
            .unwrap_or_else(|| self.answer_of(status, response)))
    }

    async fn write(&self, Write { request, via, .. }: &Write) -> WithReceipt<Answer> {
        let fetched = match self.fetch(via, request, WRITE_LIMIT).await {
            Ok(fetched) => fetched,
            Err(answer) => return answer.into(),
        };
        let response = content_of(fetched.response.body());
        let ended = self.wait_for_operation(&fetched.origin.member, &response, WRITE_LIMIT);
        if let Some(end) = ended.await {
            let receipt = Receipt {
                location: None,
                job: Some(Job::Ended),
            };
            return WithReceipt { end, receipt };
        }
        let status = match fetched.response.status() {
            // The write is done, and the response only names where its result can be read.
            StatusCode::SEE_OTHER => StatusCode::OK,
            other => other,
        };
        let end = self.answer_of(status, response);
        if !end.is_success() {
            return end.into();
        }
        if status == StatusCode::ACCEPTED && self.notes.operation.is_none() {
            return self.wait_for_job(request, &fetched, end).await;
        }
        let receipt = Receipt {
            location: object_location(&fetched, request),
            job: None,
        };
        WithReceipt { end, receipt }
    }

    pub(super) fn answer_of(&self, status: StatusCode, response: Value) -> Answer {
        let mut errors = self
            .notes
            .errors
            .iter()
            .filter_map(|name| field(&response, name).as_str());
        let error = errors.find(|text| !text.is_empty());
        if status.is_success() && error.is_none() {
            let inner = self
                .notes
                .content
                .as_ref()
                .and_then(|name| response.get(name))
                .cloned();
            return Answer::Success(inner.unwrap_or(response));
        }
        // An operation that has failed may have done a part of its work.
        let status = if status.is_success() {
            StatusCode::INTERNAL_SERVER_ERROR
        } else {
            status
        };
        refusal(status, error.unwrap_or(&unquoted(&response)))
    }
}

pub(super) fn refusal(status: StatusCode, message: &str) -> Answer {
    Answer::Refusal {
        status: status.as_u16(),
        message: clip(message, KEPT_TEXT_BYTES),
    }
}

pub(super) fn content_of(body: &[u8]) -> Value {
    serde_json::from_slice(body).unwrap_or_else(|_| match str::from_utf8(body) {
        Ok(text) if text.len() <= KEPT_TEXT_BYTES => text.into(),
        _ => format!("sha256 {:x}", Sha256::digest(body)).into(),
    })
}

pub fn completion(answer: WithReceipt<Answer>, took: Duration) -> Completion {
    match answer.end.into_result() {
        Ok(content) => Completion::Ok(json!(WithReceipt {
            end: Acknowledgement {
                content,
                took_ms: length::ms(took)
            },
            receipt: answer.receipt,
        })),
        Err((Outcome::Fail, error)) => Completion::Fail(error),
        Err((_, error)) => Completion::Info(error),
    }
}
