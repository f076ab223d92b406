//! Slows down the clients of a node that finds no leader.
//!
//! A search for the leader connects to every node. At the full rate of a load, the searches during one lost quorum cost
//! more than all the rest of a run. The pause comes after the failed search, so it widens no operation that succeeds.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use dqlite_wire::client::{DiscoverError, LeaderConnection};
use harness_core::sync::Lock;
use harness_lab::Node;
use tokio::time::{Instant, sleep};

use super::{LeaderConnector, SqlStream};

/// The pause is this many times shorter than the time since the node's first failed search.
const OUTAGE_PER_PAUSE: u32 = 5;
const LONGEST_PAUSE: Duration = Duration::from_millis(500);

pub(super) struct PacedConnector {
    inner: Arc<dyn LeaderConnector>,
    /// By the ordinal of the node.
    leaderless_since: Mutex<HashMap<usize, Instant>>,
}

impl PacedConnector {
    pub(super) fn new(inner: Arc<dyn LeaderConnector>) -> Self {
        Self {
            inner,
            leaderless_since: Mutex::default(),
        }
    }

    fn pause_after_failure(&self, node: &Node) -> Duration {
        let mut all = self.leaderless_since.locked();
        let since = all.entry(node.ordinal).or_insert_with(Instant::now);
        LONGEST_PAUSE.min(since.elapsed() / OUTAGE_PER_PAUSE)
    }
}

#[async_trait]
impl LeaderConnector for PacedConnector {
    async fn to_leader(
        &self,
        node: &Node,
        nodes: &[Node],
        timeout: Duration,
    ) -> Result<LeaderConnection<SqlStream>, DiscoverError> {
        let began = Instant::now();
        let found = self.inner.to_leader(node, nodes, timeout).await;
        if found.is_ok() {
            self.leaderless_since.locked().remove(&node.ordinal);
        } else {
            // An operation that ran out of time would count as indeterminate.
            let spare_time = timeout.saturating_sub(began.elapsed()) / 2;
            sleep(self.pause_after_failure(node).min(spare_time)).await;
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::systems::sim;

    struct NoLeader;

    #[async_trait]
    impl LeaderConnector for NoLeader {
        async fn to_leader(
            &self,
            _node: &Node,
            _nodes: &[Node],
            _timeout: Duration,
        ) -> Result<LeaderConnection<SqlStream>, DiscoverError> {
            Err(DiscoverError {
                attempts: Vec::new(),
            })
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_pause_grows_with_the_outage_of_its_own_node_and_stays_within_the_timeout() {
        let (connector, nodes) = (PacedConnector::new(Arc::new(NoLeader)), sim::nodes(2));
        for (wait_ms, node, timeout_ms, pause_ms) in [
            (0, 0, 5000, 0),
            (1500, 0, 5000, 300),
            (60_000, 0, 5000, 500),
            (0, 0, 200, 100),
            (0, 1, 5000, 0),
        ] {
            sleep(Duration::from_millis(wait_ms)).await;
            let (began, timeout) = (Instant::now(), Duration::from_millis(timeout_ms));
            let found = connector.to_leader(&nodes[node], &nodes, timeout).await;
            assert!(found.is_err());
            assert_eq!(began.elapsed().as_millis(), pause_ms);
        }
    }
}
