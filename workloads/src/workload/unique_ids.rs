//! Identifiers, of which no two may be equal.
//!
//! | f | invoke | ok |
//! | --- | --- | --- |
//! | generate | `null` | an identifier |

use std::sync::Arc;

use harness_core::{
    generator::{BoxGenerator, Combine, OpSpec, repeat},
    operation::{Effect, OperationKind},
};
use serde_json::Value;

use super::{DATA_RATE, Load, Workload, WorkloadDescriptor};

pub static DESCRIPTOR: WorkloadDescriptor = WorkloadDescriptor {
    name: "unique-ids",
    description: "requests for new identifiers, for a system's file that lists it",
    options: &[],
    operations: &[GENERATE],
    also_on: &[],
    rate: DATA_RATE,
    configure: |_| Ok(Arc::new(UniqueIdsWorkload)),
    checkers: |_, _| vec![("unique-ids", Value::Null)],
};

pub const GENERATE: &str = "generate";

#[derive(Debug)]
struct UniqueIdsWorkload;

impl Workload for UniqueIdsWorkload {
    fn descriptor(&self) -> &'static WorkloadDescriptor {
        &DESCRIPTOR
    }

    fn operation_kinds(&self) -> Vec<OperationKind> {
        // A node may hand identifiers out of a block that it has reserved, and then commits nothing.
        vec![OperationKind::new(GENERATE, Effect::LocalRead)]
    }

    fn load(&self, load: &Load) -> BoxGenerator {
        super::paced(repeat(OpSpec::new(GENERATE, ())).boxed(), load)
    }
}
