//! A queue: enqueues of distinct elements, dequeues, and after healing a drain by further dequeues.
//!
//! No operation takes many elements, because one with an unknown outcome would excuse any loss.
//!
//! | f | invoke | ok |
//! | --- | --- | --- |
//! | enqueue | `v` | `v` |
//! | dequeue | `null` | `v`; an empty queue is a `fail` of the kind `empty` |

use std::{
    collections::BTreeSet,
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    sync::Arc,
};

use harness_core::{
    generator::{BoxGenerator, Combine, OpSpec, from_fn},
    meta::record::{DrainState, Measurements},
    operation::{DataChange, Effect, OperationKind},
};
use rand::Rng;
use serde_json::Value;

use super::{DATA_RATE, Load, Workload, WorkloadDescriptor};

pub static DESCRIPTOR: WorkloadDescriptor = WorkloadDescriptor {
    name: "queue",
    description: "enqueues and dequeues, for a system's file that lists it",
    options: &[],
    operations: &["enqueue", DEQUEUE],
    also_on: &[],
    rate: DATA_RATE,
    configure: |_| Ok(Arc::new(Queue)),
    checkers: |_, _| vec![("total-queue", Value::Null)],
};

pub const DEQUEUE: &str = "dequeue";
/// More than half, so that a fault meets stored elements.
const ENQUEUE_SHARE: f64 = 0.55;

/// The key by which a run remembers that it tried to enqueue this element.
pub fn key_of(element: &Value) -> i64 {
    BuildHasherDefault::<DefaultHasher>::default()
        .hash_one(element)
        .cast_signed()
}

#[derive(Debug)]
struct Queue;

impl Workload for Queue {
    fn descriptor(&self) -> &'static WorkloadDescriptor {
        &DESCRIPTOR
    }

    fn options(&self) -> Value {
        Measurements::options_with(|measured| measured.drain = Some(DrainState::Unfinished))
    }

    fn needs_drain(&self) -> bool {
        true
    }

    fn add_keys(&self, value: &Value, keys: &mut BTreeSet<i64>) {
        keys.insert(key_of(value));
    }

    fn operation_kinds(&self) -> Vec<OperationKind> {
        vec![
            OperationKind::write("enqueue", DataChange::Enqueue),
            OperationKind::new(DEQUEUE, Effect::Take),
        ]
    }

    fn load(&self, load: &Load) -> BoxGenerator {
        let all = from_fn(load.seed.stream("workload/queue"), |rng, number, _| {
            if rng.random_bool(ENQUEUE_SHARE) {
                OpSpec::new("enqueue", number)
            } else {
                OpSpec::new(DEQUEUE, ())
            }
        });
        super::paced(all.boxed(), load)
    }
}
