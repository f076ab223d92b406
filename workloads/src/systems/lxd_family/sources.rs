//! The sources of membership on each node.
//!
//! | source | read from | on a stopped node |
//! | --- | --- | --- |
//! | `database` | `nodes` of the global database, through that node's daemon (answered by the leader) | `stopped` |
//! | `truststore` (`global`) | members' certificates in the same | `stopped` |
//! | `truststore` (`local`) | members' certificates in the daemon's own database | `sqlite3 -readonly` on its file |
//! | `raft` (`socket`) | a CLUSTER request to that daemon: its own configuration, committed or not | `stopped` |
//! | `raft` (`disk`, `log`) | the data folder of its global database: see [`raft_disk`] | read |
//! | `cache` (`raft_nodes`) | that table of the daemon's own database | `sqlite3 -readonly` on its file |
//! | `cache` (`list`) | what `lxc cluster list` shows | `stopped` |
//!
//! Table and role names depend on the version: see [`rows`](super::rows).
//!
//! A daemon that is in no cluster has one row for itself, `none` at `0.0.0.0`, and a raft configuration with
//! the address `1`. Both are placeholders and are read as an empty list.

use std::time::Duration;

use async_trait::async_trait;
use harness_capabilities::{ReadCost, SourceStore, Sources, StoreReading};
use harness_core::view::{Reading, Source, UnreadKind};
use harness_lab::Node;

use super::{
    Cluster, Flavor,
    membership::not_clustered,
    rest::Database,
    rows::{
        CERTIFICATES, IDENTITIES, MEMBERS, Rows, SERVERS, TableQuery, all, is_other_schema, listed,
        member, server, trusted,
    },
};
use crate::systems::{
    raft_disk,
    rest_daemon::reading::{SourceResult, malformed_value, read_within, source_store, unread},
};

const DATABASE: SourceStore = source_store(Source::Database, None, ReadCost::Low);
const TRUSTED_GLOBAL: SourceStore = source_store(Source::Truststore, Some("global"), ReadCost::Low);
const TRUSTED_LOCAL: SourceStore = source_store(Source::Truststore, Some("local"), ReadCost::Low);
const RAFT: SourceStore = source_store(Source::Raft, Some("socket"), ReadCost::Low);
const DISK: SourceStore = source_store(Source::Raft, Some(raft_disk::LABEL), ReadCost::High);
const RAFT_NODES: SourceStore = source_store(Source::Cache, Some("raft_nodes"), ReadCost::Low);
const LIST: SourceStore = source_store(Source::Cache, Some("list"), ReadCost::High);

const STORES: [SourceStore; 7] = [
    DATABASE,
    TRUSTED_GLOBAL,
    TRUSTED_LOCAL,
    RAFT,
    DISK,
    RAFT_NODES,
    LIST,
];

/// Drops the placeholder configuration of an unclustered daemon, and its raft position.
fn clustered(mut read: StoreReading) -> StoreReading {
    if let Reading::Members(members) = &mut read.reading {
        members.retain(|member| {
            let address = member.address.as_deref();
            address.is_some_and(|address| address.contains(':'))
        });
        if members.is_empty() {
            read.raft = None;
        }
    }
    read
}

impl<F: Flavor> Cluster<F> {
    async fn rows(
        &self,
        node: &Node,
        database: Database,
        (columns, table): TableQuery,
        deadline: Duration,
    ) -> Rows {
        // `/internal/sql` ignores the lock with which a join keeps other queries out. If it dials the daemon itself
        // while `Gateway.init` waits for the gateway's lock, the join deadlocks.
        if database == Database::Global && self.joins.has(node.name.as_str()) {
            let message = "it is joining, and a query of the global database could deadlock it";
            return Err(unread(UnreadKind::Refused, message.to_owned()));
        }
        let query = format!("SELECT {columns} FROM {table}");
        let error = match self.sql(node, database, &query, deadline).await {
            Ok(rows) => return Ok(rows),
            Err(error) => self.why_unread(node, error).await,
        };
        if database == Database::Local && error.kind == UnreadKind::Stopped {
            return self.rows_of_stopped(node, columns, table, deadline).await;
        }
        Err(error)
    }

    /// Queries the local database file of a stopped daemon.
    async fn rows_of_stopped(
        &self,
        node: &Node,
        columns: &str,
        table: &str,
        deadline: Duration,
    ) -> Rows {
        let file = self.options().local_database().display().to_string();
        let query = format!("SELECT json_array({columns}) FROM {table}");
        let exec = self
            .command(["sqlite3", "-readonly", &file, &query])
            .timeout(deadline);
        let stopped = |cause: &str| {
            let message = format!(
                "{} is not running, and reading its database file failed: {cause}",
                F::PROCESS.program
            );
            unread(UnreadKind::Stopped, message)
        };
        let output = match node.transport.exec(exec).await {
            Ok(output) if output.status.success() => output,
            Ok(output) => return Err(stopped(output.stderr_text().trim())),
            Err(error) => return Err(stopped(&error.to_string())),
        };
        output
            .stdout_text()
            .lines()
            .map(|line| {
                serde_json::from_str(line).map_err(|_| malformed_value("a row of its file", &line))
            })
            .collect()
    }

    async fn raft(&self, node: &Node, deadline: Duration) -> SourceResult {
        let clustered = self.is_clustered(node, deadline);
        self.read_raft(node, deadline, clustered).await
    }

    async fn read_source(
        &self,
        node: &Node,
        store: &SourceStore,
        deadline: Duration,
    ) -> SourceResult {
        let rows = |database, query| self.rows(node, database, query, deadline);
        let members = match (store.source, store.label) {
            (Source::Database, None) => {
                all(&rows(Database::Global, MEMBERS).await?, |row| member(row))?
            }
            (Source::Truststore, Some("global")) => {
                let certificates = match rows(Database::Global, CERTIFICATES).await {
                    Err(error) if is_other_schema(&error) => {
                        rows(Database::Global, IDENTITIES).await
                    }
                    certificates => certificates,
                };
                all(&certificates?, |row| trusted(row))?
            }
            (Source::Truststore, Some("local")) => {
                all(&rows(Database::Local, CERTIFICATES).await?, |row| {
                    trusted(row)
                })?
            }
            (Source::Cache, Some("raft_nodes")) => {
                all(&rows(Database::Local, SERVERS).await?, |row| server(row))?
            }
            (Source::Cache, Some("list")) => match self.listed(node, deadline).await {
                Ok(entries) => all(&entries, listed)?,
                Err(error) if not_clustered(&error) => Vec::new(),
                Err(error) => return Err(self.why_unread(node, error).await),
            },
            (Source::Raft, Some("socket")) => return self.raft(node, deadline).await,
            _ => {
                let message = format!(
                    "{} keeps no {} under {:?}",
                    F::NAME,
                    store.source,
                    store.label
                );
                return Err(unread(UnreadKind::Error, message));
            }
        };
        Ok((members, None))
    }
}

#[async_trait]
impl<F: Flavor> Sources for Cluster<F> {
    fn stores(&self) -> &[SourceStore] {
        &STORES
    }

    async fn read(
        &self,
        node: &Node,
        store: &SourceStore,
        deadline: Duration,
    ) -> Vec<StoreReading> {
        if *store == DISK {
            let folder = self.options().raft_folder();
            let read = self.disk.read(node, &folder, deadline).await;
            return read.into_iter().map(clustered).collect();
        }
        read_within(deadline, store, self.read_source(node, store, deadline)).await
    }
}
