//! The product's own requests: SQL, and the write of the availability probe.
//!
//! `POST /internal/sql` is what `lxd sql` uses: `local` reads the database of that daemon alone, `global`
//! goes to the leader. The probe changes the description of the project `default`. That is one replicated row of which
//! no other member is notified, so it needs only a majority. Every daemon has that project from its start, which
//! matters: from LXD 6.6 on, a member panics at a change of a project that was made before it joined.

use std::time::Duration;

use harness_lab::Node;
use hyper::Method;
use serde_json::{Value, json};

use super::{Cluster, Flavor};
use crate::systems::rest_daemon::rest::{RestError, rows};

/// The project that the probe writes to.
pub const PROJECT: &str = "default";
/// The status of a daemon that is starting or stopping.
pub(super) const UNAVAILABLE: u16 = 503;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Database {
    /// The daemon's own.
    Local,
    /// The replicated one.
    Global,
}

impl<F: Flavor> Cluster<F> {
    /// Runs one SQL statement through a node's daemon.
    pub async fn sql(
        &self,
        node: &Node,
        database: Database,
        query: &str,
        timeout: Duration,
    ) -> Result<Vec<Vec<Value>>, RestError> {
        let (database, precondition) = match database {
            Database::Local => ("local", None),
            // The handler panics if the daemon has not opened that database yet.
            Database::Global => ("global", Some("/internal/ready")),
        };
        let body = json!({"database": database, "query": query});
        let metadata = self
            .rest_if(
                node,
                precondition,
                &Method::POST,
                "/internal/sql",
                Some(&body),
                timeout,
            )
            .await?;
        rows(metadata)
    }

    pub(super) async fn is_clustered(
        &self,
        node: &Node,
        timeout: Duration,
    ) -> Result<bool, RestError> {
        let cluster = self.rest(node, &Method::GET, "/1.0/cluster", None, timeout);
        Ok(cluster.await?["enabled"] != false)
    }

    /// Sets the description of the probe's project through a node's daemon.
    /// Errors: see [`RestError`]; `not-sent` proves that nothing was written.
    pub async fn write_description(
        &self,
        node: &Node,
        description: &str,
        timeout: Duration,
    ) -> Result<(), RestError> {
        let path = format!("/1.0/projects/{PROJECT}");
        let body = json!({"description": description});
        let written = self.rest(node, &Method::PATCH, &path, Some(&body), timeout);
        written.await.map(drop)
    }
}
