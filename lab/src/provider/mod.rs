//! Providers create or adopt nodes.
//!
//! The [`LabRecord`] is written *before* anything is created, so `down` can clean up after a killed harness.
//! It is written *after* the provider's checks, so a mistake in `lab.yaml` leaves no record behind.
//!
//! Contract:
//! - `up` makes what is missing and leaves alone what is healthy, so that calling it again repairs;
//! - `down` is idempotent, works on a half-made lab, and removes only what is recorded or marked as ours;
//! - `status` changes nothing.

mod answer;
mod bridge;
mod built_in;
mod container;
pub(crate) mod first_login;
mod identity;
pub mod lxc;
mod lxc_config;
pub mod lxd;
mod process;
pub(crate) mod qemu;
pub mod ssh;

use std::{net::IpAddr, sync::Arc};

use async_trait::async_trait;
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;

pub(crate) use self::{
    bridge::{check_subnet, down_command, links, routes, stray_blackholes},
    built_in::{node_folders, remove_all},
    identity::{SSH_PORT, random_hex},
};
pub use self::{lxd::LxdSpec, qemu::ACCELERATOR_VARIABLE};
pub use crate::{
    error::LabError,
    record::{
        BuiltInSpec, DEFAULT_BRIDGE, DEFAULT_NODES, DEFAULT_SYSTEM, LabPhase, LabRecord, LabSpec,
        MAX_BRIDGE_BYTES, MAX_NODES, NodeRecord, ProviderKind, ProviderTraits, SshSpec,
        qemu::QemuSpec,
    },
};
use crate::{image, machine::Machine, node::NodeName};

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
    /// The nodes of a lab that does not exist yet.
    fn plan_nodes(&self) -> Vec<NodeRecord>;

    /// Applies the requested keys, ports and jump hosts to the nodes of a lab that exists.
    fn update_access(&self, _nodes: &mut Vec<NodeRecord>) {}

    /// Set if [`ProviderTraits::has_machines`] is.
    fn machine(&self, _node: &NodeRecord) -> Option<Arc<dyn Machine>> {
        None
    }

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

/// Waits for all tasks, even after a failure; then returns the first error, if any.
async fn join_all<T: 'static>(mut tasks: JoinSet<Result<T, LabError>>) -> Result<Vec<T>, LabError> {
    let mut done = Vec::new();
    let mut failed = None;
    while let Some(ended) = tasks.join_next().await {
        match ended
            .map_err(|error| LabError::Panicked(error.to_string()))
            .and_then(|ended| ended)
        {
            Ok(value) => done.push(value),
            Err(error) => failed = Some(failed.unwrap_or(error)),
        }
    }
    failed.map_or(Ok(done), Err)
}
