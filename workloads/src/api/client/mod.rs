//! Sends the requests of calls to the members. Each goes to a member's own interface, whatever its path is, and whatever
//! address an answer names.
//!
//! | module | job |
//! | --- | --- |
//! | `caller` | makes the requests of one call, and reads their responses |
//! | `fetch` | follows redirects, and waits if a member asks for that |
//! | `jobs` | waits for a write that goes on in the background |
//! | `pages` | reads the further pages of a list |
//! | `link` | the addresses in responses |

mod caller;
mod fetch;
mod jobs;
mod link;
mod pages;

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc, time::Duration};

use async_trait::async_trait;
use harness_checkers::api::call::{Answer, Call, Request};
use harness_config::options::unquoted;
use harness_lab::{Address, Node, patience::scaled, remedy::chain};
use hyper::{Method, Response, body::Bytes};

pub use self::caller::Caller;
#[cfg(test)]
pub use self::caller::completion;
use super::{description::is_path, notes::ApiNotes};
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

/// The members of a cluster. A [`Caller`] can reach nothing else.
#[async_trait]
pub trait Members: Sync {
    /// The certain members, in the order of the lab.
    fn member_names(&self) -> Vec<String>;

    /// The member that has this address or host name.
    fn member_at(&self, host: &str) -> Option<String>;

    /// Sends one request of HTTP. The error says why no response came.
    async fn send(
        &self,
        member: &str,
        request: &Request,
        limit: Duration,
    ) -> Result<Response<Bytes>, Answer>;
}

#[derive(Clone)]
pub struct ApiClient {
    pub system: Arc<dyn System>,
    pub members: Arc<MemberTracker>,
    pub notes: Arc<ApiNotes>,
    pub headers: BTreeMap<String, String>,
}

impl ApiClient {
    pub fn caller(&self) -> Caller<'_> {
        Caller {
            members: self,
            notes: &self.notes,
        }
    }

    async fn exchange(
        &self,
        node: &Node,
        request: &Request,
        limit: Duration,
    ) -> Result<Response<Bytes>, Answer> {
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
            Ok(response) => Ok(response),
            Err(error @ HttpError::Connect(_)) => Err(Answer::NotSent(chain(&error))),
            Err(error @ HttpError::Cut(_)) => Err(Answer::Cut(error.to_string())),
            Err(error @ HttpError::TimedOut(_)) => Err(Answer::Hang(error.to_string())),
        }
    }
}

#[async_trait]
impl Members for ApiClient {
    fn member_names(&self) -> Vec<String> {
        let mut members = self.members.certain_members(None);
        members.sort_by_key(|chosen| chosen.node.ordinal);
        members
            .iter()
            .map(|chosen| chosen.node.name.to_string())
            .collect()
    }

    fn member_at(&self, host: &str) -> Option<String> {
        let mut certain = self.members.certain_members(None).into_iter();
        let chosen = certain.find(|chosen| {
            host.parse() == Ok(chosen.node.member_address()) || host == chosen.node.member_name()
        })?;
        Some(chosen.node.name.to_string())
    }

    async fn send(
        &self,
        member: &str,
        request: &Request,
        limit: Duration,
    ) -> Result<Response<Bytes>, Answer> {
        let mut certain = self.members.certain_members(None).into_iter();
        let Some(chosen) = certain.find(|chosen| chosen.node.name.as_str() == member) else {
            return Err(Answer::NotSent(format!(
                "{member} is no longer known to be a member"
            )));
        };
        let response = self.exchange(&chosen.node, request, limit).await;
        if !self.members.stayed(&chosen) {
            return Err(Answer::Cut(format!(
                "{member} was being removed, so it may have answered for another cluster"
            )));
        }
        response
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

#[async_trait]
impl Client for ApiClient {
    async fn invoke(&mut self, invocation: Invocation<'_>) -> Completion {
        let call: Call = match parsed(invocation.value) {
            Ok(call) => call,
            Err(refused) => return refused,
        };
        self.caller().perform(&call.action).await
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
