//! One counter that starts at 0. Amounts are positive, so that two lost adds cannot cancel out.
//!
//! | f | invoke | ok |
//! | --- | --- | --- |
//! | add | `n` | `n` |
//! | read | `null` | the sum |

use std::sync::Arc;

use harness_checkers::final_reads;
use harness_core::{
    generator::{BoxGenerator, Combine, OpSpec, from_fn},
    meta::record::RunSettings,
    operation::{DataChange, OperationKind},
};
use rand::Rng;
use serde_json::{Value, json};

use super::{DATA_RATE, Load, Workload, WorkloadDescriptor};

pub static DESCRIPTOR: WorkloadDescriptor = WorkloadDescriptor {
    name: "counter",
    description: "adds and reads of a sum, for a system's file that lists it",
    options: &[],
    operations: &["add", "read"],
    also_on: &[],
    rate: DATA_RATE,
    configure: |_| Ok(Arc::new(CounterWorkload)),
    checkers: |meta, _| {
        let has_fresh_reads = RunSettings::of(meta).has_fresh_reads.unwrap_or(false);
        let options = json!({ "linearizable": has_fresh_reads });
        vec![("counter", options), (final_reads::NAME, Value::Null)]
    },
};

const READ_ONE_IN: u32 = 4;
const AMOUNT_MAX: u32 = 5;

#[derive(Debug)]
struct CounterWorkload;

impl Workload for CounterWorkload {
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
        let all = from_fn(load.seed.stream("workload/counter"), |rng, _, _| {
            if rng.random_ratio(1, READ_ONE_IN) {
                OpSpec::new("read", ())
            } else {
                OpSpec::new("add", rng.random_range(1..=AMOUNT_MAX))
            }
        });
        super::paced(all.boxed(), load)
    }

    fn reads_of_all(&self, _keys: &[i64]) -> Vec<OpSpec> {
        vec![OpSpec::new("read", ())]
    }
}
