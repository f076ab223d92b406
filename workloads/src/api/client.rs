//! Sends the requests of calls to the members. Each goes to a member's own interface, whatever its path is.

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc, time::Duration};

use async_trait::async_trait;
use futures_util::future::join_all;
use harness_checkers::api::call::{
    Acknowledgement, Action, Answer, Call, Read, Reading, Request, Write,
};
use harness_config::options::unquoted;
use harness_core::{history::Outcome, length, text::clip};
use harness_lab::{Address, Node, patience::scaled, remedy::chain};
use hyper::{Method, StatusCode};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio::time::{Instant, sleep};

use super::{
    description::is_path,
    notes::{ApiNotes, field},
};
use crate::{
    client::{Client, Clients, Completion, Invocation, OpenError},
    membership::{MemberTracker, client::parsed},
    systems::{
        System,
        http::{self, HttpError, HttpRequest},
    },
};

const READ_LIMIT: Duration = Duration::from_secs(40);
const WRITE_LIMIT: Duration = Duration::from_secs(90);
/// A write and the wait for its operation each have their limit.
pub const CALL_LIMIT: Duration = Duration::from_secs(200);
const ANSWER_LIMIT_BYTES: usize = 64 << 20;
/// The history has only the digest of a longer answer that is no JSON.
const KEPT_TEXT_BYTES: usize = 2_000;

#[derive(Clone)]
pub struct ApiClient {
    pub system: Arc<dyn System>,
    pub members: Arc<MemberTracker>,
    pub notes: Arc<ApiNotes>,
    pub headers: BTreeMap<String, String>,
}

impl ApiClient {
    /// The certain members, in the order of the lab.
    pub fn member_names(&self) -> Vec<String> {
        let mut members = self.members.certain_members(None);
        members.sort_by_key(|chosen| chosen.node.ordinal);
        members
            .iter()
            .map(|chosen| chosen.node.name.to_string())
            .collect()
    }

    /// The status and the body of the response.
    pub async fn exchange(
        &self,
        node: &Node,
        request: &Request,
        limit: Duration,
    ) -> Result<(StatusCode, Vec<u8>), Answer> {
        let not_sent = |why: &str| Answer::NotSent(why.to_owned());
        let at_port = self
            .notes
            .port
            .map(|port| Address::Tcp(SocketAddr::new(node.member_address(), port)));
        let address = at_port.or_else(|| self.system.api_address(node));
        let address = address.ok_or_else(|| not_sent("the notes of the API have no port"))?;
        let method = Method::try_from(&*request.method)
            .ok()
            .filter(|_| is_path(&request.path));
        let mut headers = self.headers.clone();
        if request.body.as_ref().is_some_and(|body| !body.is_string()) {
            headers.insert("Content-Type".to_owned(), "application/json".to_owned());
        }
        let body = request.body.as_ref().map(unquoted).unwrap_or_default();
        let sent = HttpRequest {
            method: &method.ok_or_else(|| not_sent("it is no request of HTTP"))?,
            path: &request.path,
            host: &node.member_address().to_string(),
            body: body.as_bytes(),
            answer_limit_bytes: ANSWER_LIMIT_BYTES,
            precondition: None,
        };
        match http::send_with_headers(node, &address, sent, &headers, scaled(limit)).await {
            Ok((status, body)) => Ok((status, body.into())),
            Err(error @ HttpError::Connect(_)) => Err(Answer::NotSent(chain(&error))),
            Err(error @ HttpError::Cut(_)) => Err(Answer::Cut(error.to_string())),
            Err(error @ HttpError::TimedOut(_)) => Err(Answer::Hang(error.to_string())),
        }
    }

    /// Sends the request, and waits for the end of its operation.
    async fn follow(
        &self,
        node: &Node,
        request: &Request,
        limit: Duration,
    ) -> Result<Answer, Answer> {
        let (status, body) = self.exchange(node, request, limit).await?;
        let response = content_of(&body);
        let Some(path) = self.path_to_wait_at(&response) else {
            return Ok(self.answer_of(status, response));
        };
        match self.exchange(node, &get(&path), limit).await {
            Ok((status, body)) => Ok(self.answer_of(status, content_of(&body))),
            Err(Answer::NotSent(why)) => Err(Answer::Cut(why)),
            Err(other) => Err(other),
        }
    }

    fn path_to_wait_at(&self, response: &Value) -> Option<String> {
        let operation = self.notes.operation.as_ref()?;
        let link = field(response, &operation.link)
            .as_str()
            .filter(|it| is_path(it))?;
        let waits_for_client = operation
            .unless
            .iter()
            .any(|(name, values)| values.contains(field(response, name)));
        let (path, query) = link.split_at(link.find('?').unwrap_or(link.len()));
        (!waits_for_client).then(|| format!("{path}{}{query}", operation.wait))
    }

    fn answer_of(&self, status: StatusCode, response: Value) -> Answer {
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
        let message = clip(error.unwrap_or(&unquoted(&response)), KEPT_TEXT_BYTES);
        Answer::Refusal {
            status: status.as_u16(),
            message,
        }
    }

    async fn send(&self, member: &str, request: &Request, limit: Duration) -> Answer {
        let mut certain = self.members.certain_members(None).into_iter();
        let Some(chosen) = certain.find(|chosen| chosen.node.name.as_str() == member) else {
            return Answer::NotSent(format!("{member} is no longer known to be a member"));
        };
        let (Ok(answer) | Err(answer)) = self.follow(&chosen.node, request, limit).await;
        match self.members.stayed(&chosen) {
            true => answer,
            false => Answer::Cut(format!(
                "{member} was being removed, so it may have answered for another cluster"
            )),
        }
    }

    async fn write(&self, write: &Write, delay_ms: u64) -> Answer {
        sleep(Duration::from_millis(delay_ms)).await;
        self.send(&write.via, &write.request, WRITE_LIMIT).await
    }

    async fn read(&self, read: &Read) -> Reading {
        sleep(scaled(Duration::from_millis(read.pause_ms))).await;
        let (members, mut reading) = (self.member_names(), Reading::default());
        for query in &read.queries {
            let answers = join_all(
                members
                    .iter()
                    .map(|member| self.send(member, &query.request, READ_LIMIT)),
            )
            .await;
            reading.push(members.iter().cloned().zip(answers));
        }
        reading
    }
}

pub fn get(path: &str) -> Request {
    Request {
        route: format!("GET {path}"),
        method: "GET".to_owned(),
        path: path.to_owned(),
        ..Request::default()
    }
}

fn content_of(body: &[u8]) -> Value {
    serde_json::from_slice(body).unwrap_or_else(|_| match str::from_utf8(body) {
        Ok(text) if text.len() <= KEPT_TEXT_BYTES => text.into(),
        _ => format!("sha256 {:x}", Sha256::digest(body)).into(),
    })
}

#[async_trait]
impl Client for ApiClient {
    async fn invoke(&mut self, invocation: Invocation<'_>) -> Completion {
        let call: Call = match parsed(invocation.value) {
            Ok(call) => call,
            Err(refused) => return refused,
        };
        match &call.action {
            Action::Describe(_) => Completion::Ok(Value::Null),
            Action::Read(read) => Completion::Ok(json!(self.read(read).await)),
            Action::Overlap { writes, delay_ms } => {
                let answers =
                    tokio::join!(self.write(&writes[0], 0), self.write(&writes[1], *delay_ms));
                Completion::Ok(json!(answers))
            }
            Action::Write(write) => {
                let began = Instant::now();
                completion(self.write(write, 0).await, began.elapsed())
            }
        }
    }
}

pub fn completion(answer: Answer, took: Duration) -> Completion {
    match answer.into_result() {
        Ok(content) => Completion::Ok(json!(Acknowledgement {
            content,
            took_ms: length::ms(took)
        })),
        Err((Outcome::Fail, error)) => Completion::Fail(error),
        Err((_, error)) => Completion::Info(error),
    }
}

#[async_trait]
impl Clients for ApiClient {
    fn node_of_thread(&self, _thread: usize) -> Option<Arc<str>> {
        None
    }

    async fn open(&self, _thread: usize, _process: u64) -> Result<Box<dyn Client>, OpenError> {
        Ok(Box::new(self.clone()))
    }

    fn answer_only_as_members(&self) -> bool {
        true
    }
}
