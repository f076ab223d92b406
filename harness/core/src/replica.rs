//! Digests of each node's copy of the database at the end of a run, as stored in `meta.json`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// One node's copy of the workload's database.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Replica {
    pub node: String,
    /// The number of a marker in the replicated log. `tables` describes the copy as of that entry, so copies
    /// with the same marker must be equal. `None` if the copy's position in the log is not proven.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub marker: Option<u64>,
    /// Why there is no marker.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub skipped: Option<String>,
    /// What SQLite's `integrity_check` found.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub corruption: Vec<String>,
    /// By name. The schema is the table `sqlite_schema`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub tables: BTreeMap<String, TableDigest>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableDigest {
    pub row_count: u64,
    /// Of all rows, whatever their order.
    pub sha256: String,
    /// The first few rows that another copy with the same marker lacks, such as `(id=3, balance=20)`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub differing_rows: Vec<String>,
}
