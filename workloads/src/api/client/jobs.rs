//! Waits for a write that goes on in the background.
//!
//! The notes' `operation` says how. Without that note, a response with the status 202 names its job in `Location`, and the
//! job is read until it has one of the usual words for an end.

use std::time::Duration;

use harness_checkers::api::call::{Answer, Request};
use harness_checkers::internal::{Job, Receipt, WithReceipt};
use harness_lab::patience::scaled;
use hyper::{StatusCode, header::LOCATION};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::{
    Caller, READ_LIMIT, WRITE_LIMIT,
    caller::{content_of, refusal},
    fetch::Fetched,
    get,
    link::{Target, bare_path, linked_path},
};
use crate::api::{description::is_path, notes::field};

const FIRST_PAUSE: Duration = Duration::from_millis(50);
const LONGEST_PAUSE: Duration = Duration::from_millis(500);

/// The fields that may have the state of a job, and the words for each state, in lower case and without separators.
const STATE_FIELDS: [&str; 5] = ["state", "status", "phase", "status/phase", "status/state"];
const RUNNING: [&str; 13] = [
    "accepted",
    "created",
    "enqueued",
    "executing",
    "inprogress",
    "new",
    "notstarted",
    "pending",
    "processing",
    "queued",
    "running",
    "started",
    "waiting",
];
const SUCCEEDED: [&str; 7] = [
    "complete",
    "completed",
    "done",
    "finished",
    "succeeded",
    "success",
    "successful",
];
const FAILED: [&str; 7] = [
    "aborted",
    "canceled",
    "cancelled",
    "error",
    "errored",
    "failed",
    "failure",
];

#[derive(Clone, Copy)]
enum JobState {
    Running,
    Succeeded,
    Failed,
}

/// `None` if the job says nothing that is understood.
fn state_of(job: &Value) -> Option<JobState> {
    let of_word = |name: &&str| {
        let mut word = field(job, name).as_str()?.to_ascii_lowercase();
        word.retain(|character| character.is_ascii_alphabetic());
        let states = [
            (&RUNNING[..], JobState::Running),
            (&SUCCEEDED, JobState::Succeeded),
            (&FAILED, JobState::Failed),
        ];
        let found = states
            .into_iter()
            .find(|(words, _)| words.contains(&word.as_str()));
        found.map(|(_, state)| state)
    };
    STATE_FIELDS.iter().find_map(of_word).or_else(|| {
        Some(match (job["done"].as_bool()?, job["error"].is_null()) {
            (false, _) => JobState::Running,
            (true, true) => JobState::Succeeded,
            (true, false) => JobState::Failed,
        })
    })
}

/// The path in `Location`, if it is an item of the list that a `POST` went to, or the object of any other write.
pub(super) fn object_location(fetched: &Fetched, request: &Request) -> Option<String> {
    let path = linked_path(fetched.header(LOCATION)?, &fetched.origin.path)?;
    let (path, own) = (bare_path(&path), bare_path(&request.path));
    let is_object = if request.method == "POST" {
        path.rsplit_once('/').is_some_and(|(list, _)| list == own)
    } else {
        path == own
    };
    is_object.then(|| path.to_owned())
}

/// The write has begun, so it is indeterminate even if a later request for its job could not be sent.
fn indeterminate(answer: Answer) -> Answer {
    match answer {
        Answer::NotSent(why) => Answer::Cut(why),
        other => other,
    }
}

impl Caller<'_> {
    /// The response that says how the operation has ended. `None` if the notes know of no operation in this response.
    pub(super) async fn wait_for_operation(
        &self,
        member: &str,
        response: &Value,
        limit: Duration,
    ) -> Option<Answer> {
        let path = self.path_to_wait_at(response)?;
        Some(match self.fetch(member, &get(&path), limit).await {
            Ok(Fetched { response, .. }) => {
                self.answer_of(response.status(), content_of(response.body()))
            }
            Err(answer) => indeterminate(answer),
        })
    }

    fn path_to_wait_at(&self, response: &Value) -> Option<String> {
        let operation = self.notes.operation.as_ref()?;
        let link = field(response, &operation.link)
            .as_str()
            .filter(|link| is_path(link))?;
        let waits_for_client = operation
            .unless
            .iter()
            .any(|(name, values)| values.contains(field(response, name)));
        let (path, query) = link.split_at(link.find('?').unwrap_or(link.len()));
        (!waits_for_client).then(|| format!("{path}{}{query}", operation.wait))
    }

    /// `answer` is the success that `accepted` stands for if its job does not fail.
    pub(super) async fn wait_for_job(
        &self,
        request: &Request,
        accepted: &Fetched,
        answer: Answer,
    ) -> WithReceipt<Answer> {
        let unobserved = Receipt {
            location: object_location(accepted, request),
            job: Some(Job::Unobserved),
        };
        let link = accepted
            .header(LOCATION)
            .filter(|_| unobserved.location.is_none());
        let receipt = match link.and_then(|link| self.target_of(link, &accepted.origin)) {
            Some(job) => match self.poll(request, &job).await {
                Ok(ended) => ended.unwrap_or(unobserved),
                Err(failure) => return failure.into(),
            },
            None => unobserved,
        };
        WithReceipt {
            end: answer,
            receipt,
        }
    }

    /// `None` if the job cannot be read or understood.
    async fn poll(&self, request: &Request, job: &Target) -> Result<Option<Receipt>, Answer> {
        let (began, mut pause) = (Instant::now(), FIRST_PAUSE);
        while began.elapsed() < scaled(WRITE_LIMIT) {
            let fetched = match self.fetch(&job.member, &get(&job.path), READ_LIMIT).await {
                Ok(fetched) => fetched,
                Err(Answer::Refusal { .. }) => return Ok(None),
                Err(answer) => return Err(indeterminate(answer)),
            };
            let content = content_of(fetched.response.body());
            let state = match fetched.response.status() {
                StatusCode::ACCEPTED | StatusCode::TOO_MANY_REQUESTS => Some(JobState::Running),
                StatusCode::CREATED | StatusCode::SEE_OTHER => Some(JobState::Succeeded),
                status if status.is_success() => state_of(&content),
                _ => None,
            };
            match state {
                None => return Ok(None),
                Some(JobState::Running) => sleep(pause).await,
                // A job that has failed may have done a part of its work.
                Some(JobState::Failed) => {
                    return Err(refusal(
                        StatusCode::INTERNAL_SERVER_ERROR,
                        &content.to_string(),
                    ));
                }
                Some(JobState::Succeeded) => {
                    return Ok(Some(Receipt {
                        location: object_location(&fetched, request),
                        job: Some(Job::Ended),
                    }));
                }
            }
            pause = (pause * 2).min(LONGEST_PAUSE);
        }
        Err(Answer::Hang(format!(
            "the job {} has not ended within {} s",
            job.path,
            scaled(WRITE_LIMIT).as_secs()
        )))
    }
}
