//! SQL over dqlite's wire protocol, for every system that embeds dqlite.
//!
//! A system supplies a [`LeaderConnector`], a workload its [statements](SqlWorkload), and [`SqlClients`] turns errors into
//! outcomes.

mod client;
mod extras;
pub(crate) mod impossible;
mod paced;
#[doc(hidden)]
pub mod question;
mod sender;
pub mod session;
#[cfg(test)]
mod tests;
pub mod tour;
pub mod variety;

use async_trait::async_trait;
use harness_core::meta::record::requests::{DocumentedRefusal, RequestRules};
use serde_json::Value;

use crate::client::Invocation;
pub use client::{DATABASE, LeaderConnector, SqlClients, add_ballast, prepare};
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

/// Adds to a system's rules what holds for the SQL of its clients.
pub(crate) fn with_data_rules(mut rules: RequestRules) -> RequestRules {
    rules.data_errors.push(client::REJECTED.to_owned());
    // dqlite 1.11 passes on raft's code for a leader that is handing over, and adds the text of another error.
    let handing_over = DocumentedRefusal::of(&[]).with_kind(client::REJECTED);
    rules.or_refused(handing_over.with_message("code 7: no more rows available"))
}
