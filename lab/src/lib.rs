//! The lab: the set of nodes, how they were obtained, and the one way to reach them.
//!
//! Everything that touches a node goes through [`Transport`], and the one transport that
//! product runs use is SSH to `harness-agent` on the node. Providers differ only in how
//! they obtain nodes; after that, a container and an existing machine are both a [`Node`].
//!
//! Contract:
//! - a node without our marker file is never changed;
//! - data from a node is untrusted and bounded;
//! - every call has a deadline, and the processes that it started on the node end with it.

pub mod access;
pub mod agent;
pub mod cores;
pub mod doctor;
mod error;
mod firewall;
mod host;
pub mod image;
pub mod inventory;
mod keys;
pub mod lab;
pub mod machine;
pub mod marker;
pub mod node;
pub mod patience;
pub mod probe;
pub mod provider;
mod record;
pub mod remedy;
pub mod shell;
pub mod ssh;
pub mod state;
pub mod subnet;
pub mod sudo;
pub mod transport;
mod transport_error;
pub mod watch;

use std::pin::Pin;

/// Returned by a crate's entry points instead of using `async fn`, so that each is compiled once, in its own
/// crate, and not in every program and test that awaits it.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

pub use host::{HostError, memory_bytes};
pub use lab::{Lab, LabStatus, UpOptions};
pub use node::{Node, NodeName};
pub use ssh::{SshTarget, SshTransport, agent_image, agent_image_sha256};
pub use transport::{
    Address, ClockOffset, Daemon, Exec, ExitStatus, NodeStream, Output, Transport,
};
pub use transport_error::TransportError;
