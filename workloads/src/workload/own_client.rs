//! A workload that brings its own client, and the choice between that client and the system's.
//!
//! A run gets every client of data from [`clients`], so a workload's own is used in the load, beside joins and removes,
//! and for the final reads. Test writes, joins, removes and procedures are always done by the system.

use std::sync::Arc;

use async_trait::async_trait;
use harness_lab::Node;

use super::Workload;
use crate::{
    client::Clients,
    systems::{System, SystemError},
};

/// Does a workload's operations through an interface that the system's client does not use, such as a REST API.
///
/// [`System::api_address`] says where that API listens. The workload names its systems in its descriptor's `also_on`.
#[async_trait]
pub trait OwnClient: Sync {
    /// Creates what the operations need, in place of [`System::prepare`]. The members have formed their cluster.
    async fn prepare(
        &self,
        _system: &Arc<dyn System>,
        _members: &[Node],
    ) -> Result<(), SystemError> {
        Ok(())
    }

    /// In place of [`System::clients`]. Thread `t` must work on node `t % nodes.len()`, as it does with
    /// [`PerNode`](crate::client::PerNode): a run chooses a member by its thread.
    fn clients(&self, system: &Arc<dyn System>, nodes: &[Node]) -> Arc<dyn Clients>;
}

/// Creates what the workload needs in a cluster of these members.
pub async fn prepare(
    system: &Arc<dyn System>,
    members: &[Node],
    workload: &Arc<dyn Workload>,
) -> Result<(), SystemError> {
    match workload.own_client() {
        Some(own) => own.prepare(system, members).await,
        None => system.prepare(members, workload).await,
    }
}

/// The clients that do the workload's operations through these nodes.
pub fn clients(
    system: &Arc<dyn System>,
    nodes: &[Node],
    workload: &Arc<dyn Workload>,
) -> Arc<dyn Clients> {
    match workload.own_client() {
        Some(own) => own.clients(system, nodes),
        None => system.clients(nodes, workload),
    }
}
