//! SQL over dqlite's wire protocol, for every system that embeds dqlite.
//!
//! A system supplies a [`LeaderConnector`], a workload its [statements](SqlWorkload), and [`SqlClients`] turns errors into
//! outcomes.

mod client;
pub mod session;

use async_trait::async_trait;
use serde_json::Value;

use crate::client::Invocation;
pub use client::{DATABASE, LeaderConnector, SqlClients, prepare};
pub use session::SqlStream;

/// The released name of [`SqlStream`].
pub use self::SqlStream as Stream;

use session::{SqlError, SqlSession};

pub(crate) const RECEIPTS_TABLE: &str =
    "CREATE TABLE IF NOT EXISTS receipts (receipt TEXT NOT NULL)";

#[async_trait]
pub trait SqlWorkload: Sync {
    /// Idempotent statements that create its tables and initial rows.
    fn schema(&self) -> Vec<String>;

    /// Whether each write adds a row to the table `receipts`, for the checker `lost-writes`.
    fn keeps_receipts(&self) -> bool {
        false
    }

    /// One attempt at an operation; returns the value of its `ok`.
    async fn execute(
        &self,
        session: SqlSession<'_>,
        invocation: &Invocation<'_>,
    ) -> Result<Value, SqlError>;
}
