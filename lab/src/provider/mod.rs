//! Providers create or adopt nodes.
//!
//! The [`LabRecord`] is written *before* anything is created, so `down` can clean up after a killed harness.
//! It is written *after* the provider's checks, so a mistake in `lab.yaml` leaves no record behind.
//!
//! Contract:
//! - `up` makes what is missing and leaves alone what is healthy, so that calling it again repairs;
//! - `down` is idempotent, works on a half-made lab, and removes only what is recorded or marked as ours;
//! - `status` changes nothing.

mod bridge;
mod container;
mod identity;
pub mod lxc;
mod lxc_config;
pub mod lxd;
pub mod ssh;

use std::{net::IpAddr, sync::Arc};

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

pub use self::lxd::LxdSpec;
pub(crate) use self::{
    bridge::{check_subnet, down_command, links, routes, stray_blackholes},
    identity::{plan_nodes, random_hex},
};
pub use crate::{
    error::LabError,
    record::{
        DEFAULT_BRIDGE, DEFAULT_NODES, DEFAULT_SYSTEM, LabPhase, LabRecord, LabSpec, LxcSpec,
        MAX_BRIDGE_BYTES, MAX_NODES, NodeRecord, ProviderKind, SshSpec,
    },
};
use crate::{image, node::NodeName};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NodeState {
    /// It answers, and carries this lab's marker.
    Up,
    /// It does not run.
    Stopped,
    /// It cannot be reached.
    Unreachable,
    /// It answers, and does not carry this lab's marker.
    NotOurs,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStatus {
    pub name: NodeName,
    pub address: IpAddr,
    pub state: NodeState,
    /// Empty if the node is up.
    pub detail: String,
}

/// One step of bringing a lab up.
#[derive(Clone, Debug)]
pub enum LabProgress {
    /// The image is being built.
    Image(image::BuildProgress),
    /// A node completed a step.
    Node {
        node: NodeName,
        /// Such as `started`.
        step: &'static str,
    },
}

pub type ProgressFn = Arc<dyn Fn(&LabProgress) + Send + Sync>;

/// Writes a lab's record into the state folder.
pub type Record<'a> = dyn Fn(&LabRecord) -> Result<(), LabError> + Send + Sync + 'a;

/// The result of taking a lab down.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DownOutcome {
    /// Such as `container harness0-n1`.
    pub removed: Vec<String>,
    /// Anything that could not be cleaned up, with the reason.
    pub left: Vec<String>,
}

/// A way to obtain nodes. See the module's contract.
#[async_trait]
pub trait Provider: Send + Sync {
    fn kind(&self) -> ProviderKind;

    /// Creates the missing parts of the lab and completes `lab` (host keys). Calls `record` after its checks
    /// and before any change, so a wrong key or address leaves no record.
    async fn up(
        &self,
        lab: &mut LabRecord,
        record: &Record<'_>,
        progress: &ProgressFn,
    ) -> Result<(), LabError>;

    /// Removes the lab. `lab.phase` is the phase before `down`. With `forget`, skips unreachable nodes.
    async fn down(&self, lab: &LabRecord, forget: bool) -> Result<DownOutcome, LabError>;

    /// In the record's order.
    async fn status(&self, lab: &LabRecord) -> Result<Vec<NodeStatus>, LabError>;
}

/// Runs `work` on the blocking thread pool.
pub(crate) async fn blocking<T, F>(work: F) -> Result<T, LabError>
where
    T: Send + 'static,
    F: FnOnce() -> Result<T, LabError> + Send + 'static,
{
    tokio::task::spawn_blocking(work)
        .await
        .map_err(|error| LabError::Panicked(error.to_string()))?
}
