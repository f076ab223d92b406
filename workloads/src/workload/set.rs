//! A grow-only set: adds of distinct elements, reads of the whole set, and final reads after healing.
//!
//! The final reads must contain every acknowledged element. Duplicate and unexpected elements are reported
//! too.
//!
//! | f | invoke | ok |
//! | --- | --- | --- |
//! | add | `v` | `v` |
//! | read | `null` | `[v, …]` |

use std::sync::Arc;

use async_trait::async_trait;
use harness_core::{
    generator::{BoxGenerator, Combine, OpSpec, from_fn},
    meta::record::{RunSettings, keys},
    operation::{DataChange, OperationKind},
};
use rand::Rng;
use serde_json::{Value, json};

use super::{DATA_RATE, Load, Workload, WorkloadDescriptor};
use crate::{
    client::Invocation,
    sql::{
        SqlWorkload,
        session::{Sql, SqlError, SqlSession, integer},
    },
};

pub static DESCRIPTOR: WorkloadDescriptor = WorkloadDescriptor {
    name: "set",
    description: "adds of distinct elements, and reads of all",
    options: &[],
    operations: &["add", "read"],
    also_on: &[],
    rate: DATA_RATE,
    configure: |_| Ok(workload()),
    checkers: |meta, _| {
        let promise = RunSettings::of(meta).has_fresh_reads;
        let options = promise.map(|is_fresh| json!({ "linearizable": is_fresh }));
        vec![("set-full", options.unwrap_or_default())]
    },
};

/// The key under which a run's record stores [`RunSettings::has_fresh_reads`].
pub const FRESH_READS: &str = keys::FRESH_READS;

/// One in this many operations is a read. Reads are rare because each returns all elements.
const READ_ONE_IN: u32 = 40;

#[derive(Debug)]
pub struct Set;

pub fn workload() -> Arc<dyn Workload> {
    Arc::new(Set)
}

impl Workload for Set {
    fn descriptor(&self) -> &'static WorkloadDescriptor {
        &DESCRIPTOR
    }

    fn operation_kinds(&self) -> Vec<OperationKind> {
        vec![
            OperationKind::write("add", DataChange::Add),
            OperationKind::read("read"),
        ]
    }

    fn load(&self, load: &Load) -> BoxGenerator {
        let all = from_fn(load.seed.stream("workload/set"), |rng, number, _context| {
            if rng.random_ratio(1, READ_ONE_IN) {
                OpSpec::new("read", ())
            } else {
                OpSpec::new("add", number)
            }
        });
        super::paced(all.boxed(), load)
    }

    fn reads_of_all(&self, _keys: &[i64]) -> Vec<OpSpec> {
        vec![OpSpec::new("read", ())]
    }

    fn sql(&self) -> Option<&dyn SqlWorkload> {
        Some(self)
    }
}

#[async_trait]
impl SqlWorkload for Set {
    fn schema(&self) -> Vec<String> {
        // No unique index: an element that was added twice must be seen twice.
        vec!["CREATE TABLE IF NOT EXISTS elements (v INTEGER NOT NULL)".into()]
    }

    async fn execute(
        &self,
        mut session: SqlSession<'_>,
        invocation: &Invocation<'_>,
    ) -> Result<Value, SqlError> {
        match (invocation.f, invocation.value.as_i64()) {
            ("add", Some(element)) => {
                let insert = "INSERT INTO elements (v) VALUES (?)";
                session.write(insert, &[Sql::Integer(element)]).await?;
                Ok(json!(element))
            }
            ("read", _) => {
                let rows = session.query("SELECT v FROM elements", &[]).await?;
                Ok(rows.iter().map(|row| integer(row, 0)).collect())
            }
            _ => Err(SqlError::malformed(invocation)),
        }
    }
}
