//! Elle's list-append workload: each read reveals the order of all appends to its key.
//!
//! Keys are retired after a limited number of transactions, so that lists stay short.
//!
//! | f | invoke | ok |
//! | --- | --- | --- |
//! | txn | `[["append",k,v],["r",k,null]]` | `[["append",k,v],["r",k,[v,…]]]` |

use std::{collections::BTreeSet, sync::Arc};

use async_trait::async_trait;
use harness_core::{
    generator::{BoxGenerator, Combine, OpSpec, from_fn},
    meta::Meta,
    operation::{DataChange, OperationKind},
};
use rand::Rng;
use serde_json::{Value, json};

use super::{Checkers, DATA_RATE, Load, Workload, WorkloadDescriptor};
use crate::{
    client::Invocation,
    sql::{
        SqlWorkload,
        session::{BeginMode, Sql, SqlError, SqlSession, SqlTransaction},
    },
};

pub static DESCRIPTOR: WorkloadDescriptor = WorkloadDescriptor {
    name: "append",
    description: "transactions that append to lists and read them",
    options: &[],
    operations: &["txn"],
    also_on: &[],
    rate: DATA_RATE,
    configure: |_| Ok(Arc::new(Append)),
    checkers,
};

const ACTIVE_KEYS: u64 = 10;
/// Transactions until the oldest active key is retired.
const TRANSACTIONS_PER_KEY: u64 = 16;
/// Maximum micro-operations per transaction.
const STEPS_MAX: usize = 4;
const KEYS_PER_FINAL_READ: usize = 16;

const STALE_READS_REMEDY: &str =
    "A transaction that also writes goes through the log and is not affected.";

fn checkers(meta: &Meta, stale_reads: Option<&str>) -> Checkers {
    let mut options = json!({});
    if let Some(why) = stale_reads {
        options["explanation_for_realtime"] = json!(format!("{why} {STALE_READS_REMEDY}"));
    }
    super::with_final_reads(meta, "append", options)
}

#[derive(Debug)]
pub struct Append;

impl Workload for Append {
    fn descriptor(&self) -> &'static WorkloadDescriptor {
        &DESCRIPTOR
    }

    fn operation_kinds(&self) -> Vec<OperationKind> {
        vec![OperationKind::write("txn", DataChange::Transaction)]
    }

    fn load(&self, load: &Load) -> BoxGenerator {
        let all = from_fn(
            load.seed.stream("workload/append"),
            |rng, number, _context| {
                let oldest = number / TRANSACTIONS_PER_KEY;
                let steps = rng.random_range(1..=STEPS_MAX);
                let transaction: Vec<Value> = (0..steps)
                    .map(|step| {
                        let key = oldest + rng.random_range(0..ACTIVE_KEYS);
                        if rng.random_bool(0.5) {
                            json!(["r", key, null])
                        } else {
                            // Unique in the run, so that a read identifies the writer.
                            json!(["append", key, number * STEPS_MAX as u64 + step as u64 + 1])
                        }
                    })
                    .collect();
                OpSpec::new("txn", transaction)
            },
        );
        super::paced(all.boxed(), load)
    }

    fn add_keys(&self, value: &Value, keys: &mut BTreeSet<i64>) {
        let steps = value.as_array().into_iter().flatten();
        keys.extend(steps.filter_map(|step| step[1].as_i64()));
    }

    fn reads_of_all(&self, keys: &[i64]) -> Vec<OpSpec> {
        let steps: Vec<_> = keys.iter().map(|key| ("r", key, ())).collect();
        let transactions = steps.chunks(KEYS_PER_FINAL_READ);
        transactions
            .map(|steps| OpSpec::new("txn", steps))
            .collect()
    }

    fn sql(&self) -> Option<&dyn SqlWorkload> {
        Some(self)
    }
}

#[async_trait]
impl SqlWorkload for Append {
    fn schema(&self) -> Vec<String> {
        vec!["CREATE TABLE IF NOT EXISTS lists (k INTEGER PRIMARY KEY, v TEXT NOT NULL)".into()]
    }

    async fn execute(
        &self,
        mut session: SqlSession<'_>,
        invocation: &Invocation<'_>,
    ) -> Result<Value, SqlError> {
        let Some(steps) = invocation.value.as_array() else {
            return Err(SqlError::malformed(invocation));
        };
        let mut transaction = session.begin(BeginMode::Deferred).await?;
        let result = execute_steps(&mut transaction, steps).await;
        transaction.finish(result).await
    }
}

async fn execute_steps(
    transaction: &mut SqlTransaction<'_>,
    steps: &[Value],
) -> Result<Value, SqlError> {
    const OR_APPEND: &str = "ON CONFLICT (k) DO UPDATE SET v = v || ',' || excluded.v";
    const READ: &str = "SELECT v FROM lists WHERE k = ?";
    let mut done = Vec::with_capacity(steps.len());
    let mut unsent = Vec::new();
    for step in steps {
        match (step[0].as_str(), step[1].as_i64(), step[2].as_i64()) {
            (Some("append"), Some(key), Some(element)) => {
                let append =
                    format!("INSERT INTO lists (k, v) VALUES ({key}, '{element}') {OR_APPEND}");
                if !transaction.write_by_commit(&append).await? {
                    unsent.push((key, element));
                }
                done.push(step.clone());
            }
            (Some("r"), Some(key), _) => {
                let rows = transaction.query(READ, &[Sql::Integer(key)]).await?;
                let text = rows.first().and_then(|row| row.first()?.as_str());
                let mut list = text.map(parse_list).unwrap_or_default();
                let own = unsent.iter().filter(|(to, _)| *to == key);
                list.extend(own.map(|(_, element)| json!(element)));
                done.push(json!(["r", key, list]));
            }
            _ => {
                let message = format!("{step} is not a step of a transaction");
                return Err(SqlError::Declined("malformed", message));
            }
        }
    }
    Ok(Value::Array(done))
}

/// An element that is not a number stays in the list as text, so that corruption reaches the checker.
fn parse_list(text: &str) -> Vec<Value> {
    let element = |text: &str| {
        text.parse::<i64>()
            .map_or_else(|_| json!(text), Value::from)
    };
    text.split(',').map(element).collect()
}

#[cfg(test)]
mod tests {
    use super::{json, parse_list};

    #[test]
    fn a_corrupt_element_is_kept() {
        assert_eq!(parse_list("1,x2,3"), [json!(1), json!("x2"), json!(3)]);
    }
}
