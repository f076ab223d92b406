//! Implements [`crate::agent::Agent`] over SSH.

use std::time::Duration;

use async_trait::async_trait;
use harness_core::frame::{
    guard::{GuardEnd, GuardRequest},
    message::{End, Request},
    signal::{SignalEnd, SignalRequest},
};

use super::{CALL_TIMEOUT, SshTransport, call::TransportCall, link::StreamEvent};
use crate::{
    TransportError,
    agent::{Agent, GUARD_TIMEOUT, REBOOT_TIMEOUT},
    patience::scaled,
    transport::Transport as _,
};

impl SshTransport {
    /// Sends a request whose only response is the stream's end.
    async fn round_trip(
        &self,
        what: &str,
        timeout: Duration,
        request: Request,
    ) -> Result<(TransportCall, StreamEvent), TransportError> {
        let call = self.call(what.to_owned(), timeout);
        let handle = call.open(&self.control, |_| request.clone()).await?;
        let end = call
            .finish(&handle, async { Ok(handle.event().await) })
            .await?;
        Ok((call, end))
    }
}

#[async_trait]
impl Agent for SshTransport {
    async fn guard(&self, request: &GuardRequest) -> Result<GuardEnd, TransportError> {
        let request = Request::Guard(request.clone());
        match self
            .round_trip("update the guard", scaled(GUARD_TIMEOUT), request)
            .await?
        {
            (_, StreamEvent::End(End::Guarded(end))) => Ok(end),
            (call, other) => Err(call.unexpected(other)),
        }
    }

    async fn signal(&self, request: &SignalRequest) -> Result<SignalEnd, TransportError> {
        let what = format!("signal process {}", request.pid);
        let request = Request::Signal(request.clone());
        match self
            .round_trip(&what, scaled(CALL_TIMEOUT), request)
            .await?
        {
            (_, StreamEvent::End(End::Signalled(end))) => Ok(end),
            (call, other) => Err(call.unexpected(other)),
        }
    }

    async fn reboot(&self) -> Result<(), TransportError> {
        let (call, end) = self
            .round_trip("reboot", scaled(REBOOT_TIMEOUT), Request::Reboot)
            .await?;
        match end {
            StreamEvent::Lost(_) => {
                // The bulk session is dead too, but would notice only on its next use.
                self.close().await;
                Ok(())
            }
            other => Err(call.unexpected(other)),
        }
    }
}
