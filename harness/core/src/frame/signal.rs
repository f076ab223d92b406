//! Messages of [`super::message::AgentRequest::Signal`]: signal a process immediately or at a given time.
//!
//! ```text
//! Open  {"signal":{"pid":812,"start_time":2633796,"signal":"kill","at_monotonic_ns":5120004000}}
//! End   {"signalled":{"errno":0,"before":{"wall_ns":…,"monotonic_ns":…},"after":{"wall_ns":…,"monotonic_ns":…}}}
//! ```
//!
//! The agent opens a pidfd before it waits, so a reused pid is never signalled. A time in the past means now.

use serde::{Deserialize, Serialize};

use super::message::ClockReading;

/// How far in the future a signal may be scheduled.
pub const MAX_AHEAD_MS: u64 = 10_000;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignalRequest {
    /// In the node's pid namespace.
    pub pid: u32,
    /// Field 22 of `/proc/PID/stat`, which protects against pid reuse.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_time: Option<u64>,
    pub signal: SignalName,
    /// When, on the node's `CLOCK_MONOTONIC` in nanoseconds; none for at once. At most [`MAX_AHEAD_MS`]
    /// ahead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at_monotonic_ns: Option<i64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SignalName {
    /// SIGKILL.
    Kill,
    /// SIGSTOP.
    Stop,
    /// SIGCONT.
    Cont,
    /// SIGTERM.
    Term,
}

/// The result of `pidfd_send_signal`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignalEnd {
    /// Its error number; 0 if it was sent.
    pub errno: i32,
    /// The node's clocks right before the call.
    pub before: ClockReading,
    /// The node's clocks right after its return.
    pub after: ClockReading,
}
