//! The deadlines and errors of one transport call.
//!
//! Contract:
//! - connecting and the work share the call's timeout; the agent gets the remainder;
//! - the call waits up to [`TIMEOUT_GRACE`] longer, because the agent cleans up before it answers;
//! - a link that was silent for the whole wait is abandoned, so the next call reconnects.

use std::{
    future::Future,
    io,
    time::{Duration, Instant},
};

use harness_core::frame::message::{AgentFailure, AgentRequest, End};

use super::{
    lazy_session::LazySession,
    link::{AgentLink, StreamEvent, StreamHandle},
    target::SshTarget,
    tunnel::io_error,
};
use crate::{TransportError, transport::TIMEOUT_GRACE};

/// The part of [`TIMEOUT_GRACE`] reserved for the controller; the agent gets the rest.
const OWN_GRACE: Duration = Duration::from_millis(500);

/// One call of a transport's method.
pub(super) struct TransportCall {
    node: String,
    what: String,
    timeout: Duration,
    begun: Instant,
}

impl TransportCall {
    /// A call that begins now. `what` is for messages, such as `read /etc/marker`.
    pub(super) fn new(target: &SshTarget, what: String, timeout: Duration) -> Self {
        Self {
            node: target.name.clone(),
            what,
            timeout,
            begun: Instant::now(),
        }
    }

    /// Opens a stream for it, connecting if that is needed. The request is made with the time that is left.
    pub(super) async fn open(
        &self,
        session: &LazySession,
        request: impl Fn(Duration) -> AgentRequest,
    ) -> Result<StreamHandle, TransportError> {
        session.open(self.begun + self.timeout, request).await
    }

    /// Waits for the agent's work, as long as this call may take.
    pub(super) async fn finish<T>(
        &self,
        handle: &StreamHandle,
        work: impl Future<Output = Result<T, TransportError>>,
    ) -> Result<T, TransportError> {
        let limit = self.timeout + TIMEOUT_GRACE.saturating_sub(OWN_GRACE);
        self.within(handle.link(), self.begun + limit, work).await
    }

    /// Sends a request whose only response is the stream's end.
    pub(super) async fn round_trip(
        &self,
        session: &LazySession,
        request: AgentRequest,
    ) -> Result<StreamEvent, TransportError> {
        let handle = self.open(session, |_| request.clone()).await?;
        let end = async { Ok(handle.event().await) };
        self.finish(&handle, end).await
    }

    /// Waits for one step of a long transfer.
    pub(super) async fn step<T>(
        &self,
        handle: &StreamHandle,
        limit: Duration,
        work: impl Future<Output = Result<T, TransportError>>,
    ) -> Result<T, TransportError> {
        self.within(handle.link(), Instant::now() + limit, work)
            .await
    }

    async fn within<T>(
        &self,
        link: &AgentLink,
        until: Instant,
        work: impl Future<Output = Result<T, TransportError>>,
    ) -> Result<T, TransportError> {
        let begun = Instant::now();
        match tokio::time::timeout_at(until.into(), work).await {
            Ok(result) => result,
            Err(_) => {
                link.give_up_if_silent(begun.elapsed());
                Err(TransportError::TimedOut {
                    node: self.node.clone(),
                    timeout: self.timeout,
                })
            }
        }
    }

    /// The error for an event other than the expected one.
    pub(super) fn unexpected(&self, event: StreamEvent) -> TransportError {
        match event {
            StreamEvent::End(End::Failed(failure)) => self.refused(&failure),
            StreamEvent::Lost(detail) => TransportError::Lost {
                node: self.node.clone(),
                detail,
            },
            other => self.protocol(format!("{} gave {}", self.what, name(&other))),
        }
    }

    pub(super) fn refused(&self, failure: &AgentFailure) -> TransportError {
        self.refused_with(io_error(failure))
    }

    pub(super) fn refused_with(&self, source: io::Error) -> TransportError {
        TransportError::Refused {
            node: self.node.clone(),
            what: self.what.clone(),
            source,
        }
    }

    pub(super) fn protocol(&self, detail: impl Into<String>) -> TransportError {
        TransportError::Protocol {
            node: self.node.clone(),
            detail: detail.into(),
        }
    }

    /// The error for an agent that exited during the call.
    pub(super) fn lost(&self, detail: impl Into<String>) -> TransportError {
        TransportError::Lost {
            node: self.node.clone(),
            detail: detail.into(),
        }
    }
}

fn name(event: &StreamEvent) -> &'static str {
    match event {
        StreamEvent::Opened => "a connection",
        StreamEvent::Data(_) => "unexpected data",
        StreamEvent::DataError(_) => "unexpected stderr",
        StreamEvent::Eof => "EOF",
        StreamEvent::End(_) => "another call's end",
        StreamEvent::Lost(_) => "a lost link",
    }
}
