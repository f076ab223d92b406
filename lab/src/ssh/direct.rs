//! Implements [`crate::agent::Agent`] over SSH.

use std::time::Duration;

use async_trait::async_trait;
use harness_core::frame::{
    guard::{GuardEnd, GuardRequest},
    message::{AgentRequest, End},
    signal::{SignalEnd, SignalRequest},
    usage::{ProcessUsage, UsageRequest},
};

use super::{CALL_TIMEOUT, SshTransport, link::StreamEvent};
use crate::{
    TransportError,
    agent::{Agent, GUARD_TIMEOUT, REBOOT_TIMEOUT},
    patience::scaled,
    transport::Transport as _,
};

#[async_trait]
impl Agent for SshTransport {
    async fn guard(&self, request: &GuardRequest) -> Result<GuardEnd, TransportError> {
        let request = AgentRequest::Guard(request.clone());
        let call = self.call("update the guard".into(), scaled(GUARD_TIMEOUT));
        match call.round_trip(&self.control, request).await? {
            StreamEvent::End(End::Guarded(end)) => Ok(end),
            other => Err(call.unexpected(other)),
        }
    }

    async fn signal(&self, request: &SignalRequest) -> Result<SignalEnd, TransportError> {
        let what = format!("signal process {}", request.pid);
        let request = AgentRequest::Signal(request.clone());
        let call = self.call(what, scaled(CALL_TIMEOUT));
        match call.round_trip(&self.control, request).await? {
            StreamEvent::End(End::Signalled(end)) => Ok(end),
            other => Err(call.unexpected(other)),
        }
    }

    async fn usage(&self, request: &UsageRequest, timeout: Duration) -> Option<ProcessUsage> {
        let call = self.call(format!("measure process {}", request.pid), timeout);
        let request = AgentRequest::Usage(request.clone());
        match call.round_trip(&self.control, request).await.ok()? {
            StreamEvent::End(End::Usage(usage)) => Some(usage),
            _ => None,
        }
    }

    async fn reboot(&self) -> Result<(), TransportError> {
        let call = self.call("reboot".into(), scaled(REBOOT_TIMEOUT));
        match call.round_trip(&self.control, AgentRequest::Reboot).await? {
            StreamEvent::Lost(_) => {
                // The bulk session is dead too, but would notice only on its next use.
                self.close().await;
                Ok(())
            }
            other => Err(call.unexpected(other)),
        }
    }
}
