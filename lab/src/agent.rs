//! Agent requests beside files and commands: the guard, timed signals, reboots, and the usage of a process.
//!
//! Contracts are in [`harness_core::frame::guard`] and [`harness_core::frame::signal`].

use std::time::Duration;

use async_trait::async_trait;
use harness_core::frame::{
    guard::{GuardEnd, GuardRequest},
    signal::{SignalEnd, SignalRequest},
    usage::{ProcessUsage, UsageRequest},
};

use crate::TransportError;

/// Long, because the guard does not answer while it runs scripts.
pub const GUARD_TIMEOUT: Duration = Duration::from_secs(180);
/// Time for a node to go down after a reboot request.
pub const REBOOT_TIMEOUT: Duration = Duration::from_secs(60);

#[async_trait]
pub trait Agent: Send + Sync {
    /// Sends the scripts that heal this node's faults, and renews the lease.
    async fn guard(&self, request: &GuardRequest) -> Result<GuardEnd, TransportError>;

    /// Signals a process, at once or at an instant. [`TransportError::Refused`] with `ESRCH` if there is no
    /// such process.
    async fn signal(&self, request: &SignalRequest) -> Result<SignalEnd, TransportError>;

    /// Returns once the connection is lost and the sessions are dropped. Does not wait for the node to boot.
    async fn reboot(&self) -> Result<(), TransportError>;

    /// Measures a process and its descendants. `None` if the node gives no answer in time.
    async fn usage(&self, _request: &UsageRequest, _timeout: Duration) -> Option<ProcessUsage> {
        None
    }
}
