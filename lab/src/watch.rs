//! Watching logs and files on a node: the `log` and `file` triggers.
//!
//! Contract:
//! - nothing is missed from when [`Watches::watch`] returns;
//! - logs are followed across renaming, truncation and recreation, and need not exist yet;
//! - a watch ends at the requested occurrence or when dropped; a lost connection is reported.

use async_trait::async_trait;
pub use harness_core::frame::watch::{WatchEnd, WatchHit, WatchRequest, WatchTarget};
use thiserror::Error;
use tokio::sync::oneshot;

use crate::TransportError;

/// Watching on a node. A transport that can do it provides it through [`crate::Transport::watches`].
#[async_trait]
pub trait Watches: Send + Sync {
    /// Starts a watch.
    async fn watch(&self, request: WatchRequest) -> Result<NodeWatch, TransportError>;
}

/// The watch ended before the requested event.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("watching {node} ended ({detail})")]
pub struct WatchLost {
    pub node: String,
    pub detail: String,
}

/// An active watch. Dropping it cancels it.
#[derive(Debug)]
pub struct NodeWatch {
    node: String,
    ended: oneshot::Receiver<Result<WatchHit, String>>,
}

impl NodeWatch {
    /// A watch and the sender of its result. The driver stops when the channel closes.
    pub fn new(node: &str) -> (Self, oneshot::Sender<Result<WatchHit, String>>) {
        let (sender, ended) = oneshot::channel();
        let node = node.to_owned();
        (Self { node, ended }, sender)
    }

    /// Waits for the requested occurrence, which may never come. Has no timeout.
    /// Fails if the connection or the agent was lost, and the watch with it.
    pub async fn wait_hit(self) -> Result<WatchHit, WatchLost> {
        let ended = self.ended.await;
        let ended = ended.unwrap_or_else(|_| Err("its driver has stopped".to_owned()));
        ended.map_err(|detail| WatchLost {
            node: self.node,
            detail,
        })
    }
}
