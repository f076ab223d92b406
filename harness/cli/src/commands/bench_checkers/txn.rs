//! Transaction benchmarks. `harness generate` produces the same histories from these parameters.

use std::path::Path;

use harness_checkers::generate::{GeneratedWorkload, Parameters, Plant};
use harness_core::{format::Format, verdict::Verdict};
use harness_engine::failure::Failure;
use serde_json::json;

use super::{CheckerBenchmark, linear::all_ok};
use crate::commands::convert;

/// Transactions of a row that is not large.
const TRANSACTIONS: u64 = 1_000_000;

/// Transactions in the history with one giant cycle.
const GIANT_CYCLE_TRANSACTIONS: u64 = 10_000;

/// List-append: 1 to 4 micro-operations, half of them reads, 10 active keys, 32 appends per key, all `ok`.
fn lists(folder: &Path, transactions: u64, format: Format) -> Result<(), Failure> {
    let parameters = Parameters {
        processes: 20,
        info: 0.0,
        fail: 0.0,
        ..Parameters::new(GeneratedWorkload::ListAppend, transactions)
    };
    convert::write_generated(&parameters, format, &folder.join("history"))
}

/// Read-only transactions see an old snapshot, which puts nearly all transactions on one real-time cycle.
fn old_snapshots(folder: &Path) -> Result<(), Failure> {
    let parameters = Parameters {
        processes: 20,
        info: 0.0,
        fail: 0.0,
        plant: Some(Plant::OldSnapshot),
        ..Parameters::new(GeneratedWorkload::ListAppend, GIANT_CYCLE_TRANSACTIONS)
    };
    convert::write_generated(&parameters, Format::Edn, &folder.join("history"))
}

/// Registers: 50 sessions, 8 micro-operations, half of them reads, 1,000 keys, unique values.
fn registers(folder: &Path) -> Result<(), Failure> {
    let parameters = Parameters {
        transaction_min: 8,
        transaction_max: 8,
        ..all_ok(GeneratedWorkload::RwRegister, TRANSACTIONS, 50, 1_000)
    };
    convert::write_generated(&parameters, Format::Plume, &folder.join("history"))
}

pub fn rows() -> Vec<CheckerBenchmark> {
    let lists_row = CheckerBenchmark {
        name: "list-append",
        work: "list-append, strict serializable, 1,000,000 transactions, 20 processes, EDN",
        time_ms: 5_000.0,
        memory_mb: Some(1_000.0),
        large: false,
        checker: "list-append",
        options: || json!({"model": "strict-serializable"}),
        witness: None,
        verdict: Some(Verdict::Valid),
        make: |folder| lists(folder, TRANSACTIONS, Format::Edn),
    };
    let registers_row = CheckerBenchmark {
        name: "read-committed",
        work: "read committed, 1,000,000 transactions, 50 sessions, 1,000 keys",
        time_ms: 1_500.0,
        memory_mb: None,
        checker: "weak-isolation",
        options: || json!({"model": "read-committed"}),
        make: registers,
        ..lists_row
    };
    vec![
        lists_row,
        CheckerBenchmark {
            name: "list-append-jsonl",
            work: "the same as JSON lines",
            make: |folder| lists(folder, TRANSACTIONS, Format::Ours),
            ..lists_row
        },
        CheckerBenchmark {
            name: "list-append-serializable",
            work: "the same, serializable, EDN",
            options: || json!({"model": "serializable"}),
            ..lists_row
        },
        CheckerBenchmark {
            name: "list-append-10m",
            work: "list-append, strict serializable, 10,000,000 transactions, EDN",
            time_ms: 30_000.0,
            memory_mb: Some(6_000.0),
            large: true,
            make: |folder| lists(folder, 10 * TRANSACTIONS, Format::Edn),
            ..lists_row
        },
        CheckerBenchmark {
            name: "giant-circle",
            work: "10,000 transactions, nearly all on one real-time cycle, strong snapshot isolation, EDN",
            time_ms: 1_000.0,
            memory_mb: None,
            options: || json!({"model": "strong-snapshot-isolation"}),
            // A completed write, and the later read that missed it.
            witness: Some(2),
            verdict: Some(Verdict::Invalid),
            make: old_snapshots,
            ..lists_row
        },
        CheckerBenchmark {
            name: "giant-circle-serializable",
            work: "the same, serializable",
            time_ms: 1_000.0,
            memory_mb: None,
            options: || json!({"model": "serializable"}),
            make: old_snapshots,
            ..lists_row
        },
        registers_row,
        CheckerBenchmark {
            name: "read-atomic",
            work: "read atomic, the same",
            time_ms: 3_500.0,
            options: || json!({"model": "read-atomic"}),
            ..registers_row
        },
        CheckerBenchmark {
            name: "causal",
            work: "causal, the same",
            time_ms: 13_000.0,
            memory_mb: Some(1_800.0),
            options: || json!({"model": "causal"}),
            ..registers_row
        },
    ]
}
