//! How nodes come to exist: the providers.
//!
//! A provider makes what a [`LabRecord`] names, so the record is written *before* anything is
//! made, and a harness that was killed in between leaves nothing that `down` cannot find. It is written *after* the provider
//! has seen that the lab is possible, so that a mistake in `lab.yaml` is corrected there and nowhere else.
//!
//! Laws:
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
    bridge::{check_subnet, down_of, links, routes, stray_blackholes},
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

/// How a node is.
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

/// How a node is, with details.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStatus {
    pub name: NodeName,
    pub address: IpAddr,
    /// How it is.
    pub state: NodeState,
    /// What was noticed; empty if all is well.
    pub detail: String,
}

/// One step of bringing a lab up.
#[derive(Clone, Debug)]
pub enum LabProgress {
    /// The image is being built.
    Image(image::Progress),
    /// A node has come this far.
    Node {
        node: NodeName,
        /// What has been done, such as `started`.
        step: &'static str,
    },
}

/// Who is told about progress.
pub type ProgressFn = Arc<dyn Fn(&LabProgress) + Send + Sync>;

/// Writes a lab's record into the state folder.
pub type Record<'a> = dyn Fn(&LabRecord) -> Result<(), LabError> + Send + Sync + 'a;

/// What became of a lab that was taken down.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Gone {
    /// What was removed, such as `container harness0-n1`.
    pub removed: Vec<String>,
    /// What could not be asked and keeps what the harness put there, with the reason.
    pub left: Vec<String>,
}

/// One way for nodes to come to exist. See the module's laws.
#[async_trait]
pub trait Provider: Send + Sync {
    /// Which one it is.
    fn kind(&self) -> ProviderKind;

    /// Makes what the record names and does not exist yet; fills in what is only known then. Calls `record` once it has seen that
    /// the lab is possible, and before it makes or changes anything: a wrong key or address leaves no record behind.
    async fn up(
        &self,
        lab: &mut LabRecord,
        record: &Record<'_>,
        progress: &ProgressFn,
    ) -> Result<(), LabError>;

    /// Removes what the record names. Its phase is the one that it was found in. With `forget`, what cannot be reached is left as it is.
    async fn down(&self, lab: &LabRecord, forget: bool) -> Result<Gone, LabError>;

    /// How the nodes are, in the record's order.
    async fn status(&self, lab: &LabRecord) -> Result<Vec<NodeStatus>, LabError>;
}

/// Runs something that blocks where it may.
pub(crate) async fn blocking<T, F>(work: F) -> Result<T, LabError>
where
    T: Send + 'static,
    F: FnOnce() -> Result<T, LabError> + Send + 'static,
{
    tokio::task::spawn_blocking(work)
        .await
        .map_err(|error| LabError::Panicked(error.to_string()))?
}
