//! Messages of [`super::message::AgentRequest::Guard`]. The guard heals a node that has lost its controller.
//!
//! The controller periodically sends the heal scripts of all faults active on the node, which renews a lease.
//! When the lease expires, an agent process that outlives the channel runs the scripts.
//!
//! ```text
//! Open  {"guard":{"run":"20261122T110000-5f0a","lease_ms":30000,"heals":[{"fault":3,"script":"…"}],"purge":false}}
//! End   {"guarded":{"watching":true,"healed":[]}}
//! End   {"guarded":{"watching":false,"healed":[{"run":"…","fault":3,"silent_ms":30120,"wall_ns":1763800000000000000,"monotonic_ns":5120004,"problem":null}]}}
//! ```
//!
//! Each request replaces all scripts; an empty list stops the guard. Every response lists the self-healed
//! faults until another run sends scripts. The agent never responds while scripts are running.

use serde::{Deserialize, Serialize};

/// Maximum number of scripts in a request.
pub const MAX_HEALS: usize = 256;

/// The heals to run if the lease expires.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GuardRequest {
    /// The run's id. Fault numbers are unique only within a run.
    pub run: String,
    /// How long the controller may be silent, in milliseconds, on the node's own clock.
    pub lease_ms: u64,
    /// All scripts in execution order, at most [`MAX_HEALS`]. Empty stops the guard.
    pub heals: Vec<GuardHeal>,
    /// Also forget what was healed, and leave nothing on the node.
    pub purge: bool,
}

/// A script that undoes a fault on this node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GuardHeal {
    /// The fault's number in its run.
    pub fault: u32,
    /// For `/bin/sh -c`, idempotent.
    pub script: String,
}

/// The guard's state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GuardEnd {
    pub watching: bool,
    /// Self-healed faults, oldest first.
    pub healed: Vec<GuardHealed>,
}

/// A fault that the node healed by itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GuardHealed {
    /// The run that sent the script.
    pub run: String,
    pub fault: u32,
    /// Time since the controller's last message.
    pub silent_ms: u64,
    /// When its script had ended: the node's wall clock, nanoseconds since 1970.
    pub wall_ns: i64,
    /// The same on its monotonic clock.
    pub monotonic_ns: i64,
    /// Why the script did not succeed; none if it did.
    pub problem: Option<String>,
}
