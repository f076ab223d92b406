//! Several registers, each linearizable if the system is: reads, writes and compare-and-sets.
//!
//! Values are unique per key, so that a stale read cannot hide behind an equal value. A group of threads that
//! spans the nodes uses each key for a limited number of operations, because the cost of checking
//! linearizability grows with a key's history, and indeterminate operations stay concurrent forever.
//!
//! | f | invoke | ok |
//! | --- | --- | --- |
//! | read | `[k, null]` | `[k, v]`, or `[k, null]` if never written |
//! | write | `[k, v]` | the same |
//! | cas | `[k, [old, new]]` | the same; a mismatch is a `fail` |

use std::{collections::BTreeSet, sync::Arc};

use async_trait::async_trait;
use harness_config::options::{OptionSpec, Type};
pub use harness_core::meta::record::ReadMode as Reads;
use harness_core::{
    format::MISMATCH,
    generator::{BoxGenerator, Combine, OpSpec, from_fn, per_key},
    meta::{Meta, record::DataSettings},
    operation::{DataChange, OperationKind},
    seed::Stream,
};
use rand::Rng;
use serde::Serialize;
use serde_json::{Value, json};

use super::{Checkers, DATA_RATE, Load, Workload, WorkloadDescriptor};
use crate::{
    client::Invocation,
    sql::{
        RECEIPTS_TABLE, SqlWorkload,
        session::{BeginMode, Row, Sql, SqlError, SqlSession, integer},
    },
};

pub static DESCRIPTOR: WorkloadDescriptor = WorkloadDescriptor {
    name: "register",
    description: "reads, writes and compare-and-sets of several keys",
    options: &[OptionSpec::new(
        "reads",
        Type::Text("HOW"),
        "How reads are answered: leader (from the leader's own state, as usual) or log (in a transaction that also writes)",
    )
    .default("leader")],
    operations: &["read", "write", "cas"],
    also_on: &[],
    rate: DATA_RATE,
    configure: |values| {
        Ok(Arc::new(RegisterParameters {
            reads: values.parse("reads")?.unwrap_or_default(),
            operations_per_key: OPERATIONS_PER_KEY,
        }))
    },
    checkers,
};

pub const OPERATIONS_PER_KEY: u64 = 200;
/// Without receipts, one in this many writes gets a key of its own, so that the final reads show its loss.
const WRITTEN_ONCE_ONE_IN: u64 = 4;
const FIRST_KEY_WRITTEN_ONCE: u64 = 10_000_000;
/// How far back a compare-and-set looks for the last value.
const LOOK_BACK: u64 = 20;
const STALE_READS_REMEDY: &str = "Writes are not affected. Reading through the log, in a transaction that also writes, prevents it: --reads log.";

fn checkers(meta: &Meta, stale_reads: Option<&str>) -> Checkers {
    let mut options = json!({ "model": "cas-register", "keyed": "yes" });
    if let Some(why) = stale_reads
        && DataSettings::of(meta).reads != Some(Reads::Log)
    {
        options["stale_read_explanation"] = json!(format!("{why} {STALE_READS_REMEDY}"));
    }
    super::with_final_reads(meta, "linearizable", options)
}

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct RegisterParameters {
    pub reads: Reads,
    pub operations_per_key: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum RegisterFunction {
    Read,
    Write,
    Cas,
}

fn verb(rng: &mut impl Rng) -> RegisterFunction {
    match rng.random_range(0..10) {
        0..5 => RegisterFunction::Read,
        5..8 => RegisterFunction::Write,
        _ => RegisterFunction::Cas,
    }
}

/// Guesses the register's value: that of the last plain write before operation `number`, where operation n
/// writes n + 1. Compare-and-sets are ignored, because most consecutive ones fail.
fn last_written(stream: &Stream, number: u64) -> u64 {
    (number.saturating_sub(LOOK_BACK)..number)
        .rev()
        .find(|earlier| verb(&mut stream.draw(*earlier)) == RegisterFunction::Write)
        .map_or(0, |earlier| earlier + 1)
}

impl Workload for RegisterParameters {
    fn descriptor(&self) -> &'static WorkloadDescriptor {
        &DESCRIPTOR
    }

    fn parameters(&self) -> Value {
        json!(self)
    }

    fn options(&self) -> Value {
        DataSettings::options_with(|settings| settings.reads = Some(self.reads))
    }

    fn operation_kinds(&self) -> Vec<OperationKind> {
        vec![
            OperationKind::read("read"),
            OperationKind::write("write", DataChange::Assign),
            OperationKind::write("cas", DataChange::CompareAndSet),
        ]
    }

    fn load(&self, load: &Load) -> BoxGenerator {
        let seed = load.seed;
        let per_key_count = self.operations_per_key;
        let threads = load.names.len().clamp(1, load.concurrency.max(1));
        let keys = per_key(threads, None, move |key| {
            let stream = seed.stream(&format!("workload/register/{key}"));
            from_fn(stream, move |rng, number, _context| match verb(rng) {
                // `per_key` puts the key in front: `[k, v]`.
                RegisterFunction::Read => OpSpec::new("read", ()),
                RegisterFunction::Write => OpSpec::new("write", number + 1),
                RegisterFunction::Cas => {
                    OpSpec::new("cas", [last_written(&stream, number), number + 1])
                }
            })
            .limit(per_key_count)
            .boxed()
        });
        super::paced(keys.boxed(), load)
    }

    fn without_receipts(&self, load: BoxGenerator) -> BoxGenerator {
        let per_key = self.operations_per_key;
        let redirect = move |mut op: OpSpec| {
            if let ("write", Some(key), Some(value)) =
                (&*op.f, op.value[0].as_u64(), op.value[1].as_u64())
                && value % WRITTEN_ONCE_ONE_IN == 0
            {
                op.value[0] = json!(FIRST_KEY_WRITTEN_ONCE + key * per_key + value);
            }
            op
        };
        load.map(redirect).boxed()
    }

    fn add_keys(&self, value: &Value, keys: &mut BTreeSet<i64>) {
        keys.extend(value[0].as_i64());
    }

    fn reads_of_all(&self, keys: &[i64]) -> Vec<OpSpec> {
        keys.iter()
            .map(|key| OpSpec::new("read", (key, ())))
            .collect()
    }

    fn sql(&self) -> Option<&dyn SqlWorkload> {
        Some(self)
    }
}

#[async_trait]
impl SqlWorkload for RegisterParameters {
    fn schema(&self) -> Vec<String> {
        let receipt = "INSERT INTO receipts VALUES (new.k || '=' || new.v)";
        vec![
            "CREATE TABLE IF NOT EXISTS ticks (id INTEGER PRIMARY KEY, n INTEGER NOT NULL)".into(),
            "INSERT OR IGNORE INTO ticks (id, n) VALUES (0, 0)".into(),
            "CREATE TABLE IF NOT EXISTS registers (k INTEGER PRIMARY KEY, v INTEGER)".into(),
            RECEIPTS_TABLE.into(),
            format!(
                "CREATE TRIGGER IF NOT EXISTS put AFTER INSERT ON registers BEGIN {receipt}; END"
            ),
            format!(
                "CREATE TRIGGER IF NOT EXISTS cas AFTER UPDATE ON registers BEGIN {receipt}; END"
            ),
        ]
    }

    fn keeps_receipts(&self) -> bool {
        true
    }

    async fn execute(
        &self,
        mut session: SqlSession<'_>,
        invocation: &Invocation<'_>,
    ) -> Result<Value, SqlError> {
        let value = invocation.value;
        let number = |part: &Value| part.as_i64().ok_or_else(|| SqlError::malformed(invocation));
        let key = number(&value[0])?;
        match invocation.f {
            "read" => {
                let rows = read(session, key, self.reads).await?;
                Ok(json!([key, rows.first().and_then(|row| integer(row, 0))]))
            }
            "write" => {
                let insert = "INSERT OR REPLACE INTO registers (k, v) VALUES (?, ?)";
                let arguments = [key, number(&value[1])?].map(Sql::Integer);
                session.write(insert, &arguments).await?;
                Ok(value.clone())
            }
            "cas" => {
                let (old, new) = (number(&value[1][0])?, number(&value[1][1])?);
                let update = "UPDATE registers SET v = ? WHERE k = ? AND v = ?";
                let arguments = [new, key, old].map(Sql::Integer);
                match session.write(update, &arguments).await? {
                    true => Ok(value.clone()),
                    false => Err(SqlError::Declined(
                        MISMATCH,
                        format!("no row had the value {old}"),
                    )),
                }
            }
            _ => Err(SqlError::malformed(invocation)),
        }
    }
}

async fn read(mut session: SqlSession<'_>, key: i64, reads: Reads) -> Result<Vec<Row>, SqlError> {
    let (select, key) = ("SELECT v FROM registers WHERE k = ?", [Sql::Integer(key)]);
    if reads == Reads::Leader {
        return session.query(select, &key).await;
    }
    // Only the current leader can commit a write.
    let tick = "UPDATE ticks SET n = n + 1 WHERE id = 0";
    let mut transaction = session.begin(BeginMode::Immediate).await?;
    let rows = match transaction.write(tick, &[]).await {
        Ok(()) => transaction.query(select, &key).await,
        Err(error) => Err(error),
    };
    transaction.finish(rows).await
}
