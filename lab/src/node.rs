//! One machine or container that we reach over SSH.

use std::{
    fmt,
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use harness_core::membership::procedure::{other_address, other_name};
use serde::{Deserialize, Serialize};

use crate::{machine::Machine, transport::Transport};

/// The name of a node inside a lab: `n1`, `n2`, … for the built-in providers, free for an inventory.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NodeName(Arc<str>);

impl NodeName {
    /// Takes any text; inventories are validated where they are parsed.
    pub fn new(name: impl AsRef<str>) -> Self {
        Self(Arc::from(name.as_ref()))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for NodeName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// One machine or container that we reach over SSH.
#[derive(Clone)]
pub struct Node {
    pub name: NodeName,
    /// Its index in the lab, from 0. Stable for the life of the lab.
    pub ordinal: usize,
    /// The address that the *other nodes* reach it at; systems under test bind here.
    pub address: IpAddr,
    pub transport: Arc<dyn Transport>,
    /// `None` if its provider cannot turn it off.
    pub machine: Option<Arc<dyn Machine>>,
    /// Shared by its clones.
    pub identity: Arc<MemberIdentity>,
}

/// Whether the member on a node has been given another name or address than the node's.
#[derive(Debug, Default)]
pub struct MemberIdentity {
    is_renamed: AtomicBool,
    is_moved: AtomicBool,
}

impl MemberIdentity {
    pub fn is_renamed(&self) -> bool {
        self.is_renamed.load(Ordering::SeqCst)
    }

    pub fn is_moved(&self) -> bool {
        self.is_moved.load(Ordering::SeqCst)
    }

    pub fn set_renamed(&self) {
        self.is_renamed.store(true, Ordering::SeqCst);
    }

    pub fn set_moved(&self) {
        self.is_moved.store(true, Ordering::SeqCst);
    }

    pub fn reset(&self) {
        self.is_renamed.store(false, Ordering::SeqCst);
        self.is_moved.store(false, Ordering::SeqCst);
    }
}

impl Node {
    /// The name by which the cluster knows it now.
    pub fn member_name(&self) -> String {
        match self.identity.is_renamed() {
            true => other_name(self.name.as_str()),
            false => self.name.to_string(),
        }
    }

    /// The address at which the cluster reaches it now.
    pub fn member_address(&self) -> IpAddr {
        match self.identity.is_moved() {
            true => other_address(self.address),
            false => self.address,
        }
    }
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node")
            .field("name", &self.name)
            .field("address", &self.address)
            .finish_non_exhaustive()
    }
}
