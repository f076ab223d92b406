//! Linearizability benchmarks. `harness generate` produces the same histories from these parameters.

use std::path::Path;

use harness_checkers::generate::{
    GeneratedWorkload::{self, CasRegister, KeyValue, Register},
    Parameters, Plant,
};
use harness_core::{format::Format, seed::Seed, verdict::Verdict};
use harness_engine::failure::Failure;
use serde_json::json;

use super::CheckerBenchmark;
use crate::commands::convert;

/// Number of etcd logs that ship with Porcupine.
const LOGS: u64 = 102;

/// Parameters without `fail` or `info` outcomes, so that every operation is checked.
pub(super) fn all_ok(
    workload: GeneratedWorkload,
    operations: u64,
    processes: u64,
    keys: u64,
) -> Parameters {
    Parameters {
        processes,
        keys,
        info: 0.0,
        fail: 0.0,
        ..Parameters::new(workload, operations)
    }
}

/// Copies the real etcd logs from `HARNESS_CORPORA`, or generates similar ones.
fn etcd(folder: &Path) -> Result<(), Failure> {
    let corpora = std::env::var_os("HARNESS_CORPORA").map(std::path::PathBuf::from);
    if let Some(logs) = corpora
        .map(|corpora| corpora.join("porcupine/etcd"))
        .filter(|logs| logs.is_dir())
    {
        let copy = || -> std::io::Result<()> {
            for entry in std::fs::read_dir(&logs)? {
                let entry = entry?;
                std::fs::copy(entry.path(), folder.join(entry.file_name()))?;
            }
            Ok(())
        };
        return copy().map_err(|error| Failure::because("the logs cannot be copied", &error));
    }
    for seed in 0..LOGS {
        let parameters = Parameters {
            seed: Seed(seed),
            values: 5,
            info: 0.05,
            ..all_ok(CasRegister, 170, 5, 1)
        };
        let path = folder.join(format!("{seed:03}.jsonl"));
        convert::write_generated(&parameters, Format::Ours, &path)?;
    }
    Ok(())
}

fn write_history(parameters: &Parameters, folder: &Path) -> Result<(), Failure> {
    convert::write_generated(parameters, Format::Ours, &folder.join("history.jsonl"))
}

pub fn rows() -> Vec<CheckerBenchmark> {
    let one_key = CheckerBenchmark {
        name: "one-key-100k",
        work: "100,000 operations on one key, 10 clients",
        time_ms: 50.0,
        memory_mb: Some(50.0),
        large: false,
        checker: "linearizable",
        options: || json!({"model": "register"}),
        witness: None,
        verdict: Some(Verdict::Valid),
        make: |folder| write_history(&all_ok(Register, 100_000, 10, 1), folder),
    };
    vec![
        CheckerBenchmark {
            name: "etcd",
            work: "etcd logs in one sweep (real ones if HARNESS_CORPORA is set: 67, else 102 generated)",
            time_ms: 50.0,
            memory_mb: None,
            options: || json!({"keyed": "auto"}),
            verdict: None,
            make: etcd,
            ..one_key
        },
        CheckerBenchmark {
            name: "kv-50",
            work: "kv, 50 clients, valid (2,500 operations on 50 keys: puts, appends, half gets)",
            time_ms: 10.0,
            memory_mb: None,
            options: || json!({"model": "key-value"}),
            make: |folder| write_history(&all_ok(KeyValue, 2_500, 50, 50), folder),
            ..one_key
        },
        CheckerBenchmark {
            name: "kv-10-whole",
            work: "kv, 10 clients, no per-key partition, invalid (450 operations on 10 keys, a stale read)",
            time_ms: 300.0,
            memory_mb: None,
            options: || json!({"model": "key-value", "partition": false}),
            verdict: Some(Verdict::Invalid),
            make: |folder| {
                let parameters = Parameters {
                    plant: Some(Plant::StaleRead),
                    ..all_ok(KeyValue, 450, 10, 10)
                };
                write_history(&parameters, folder)
            },
            ..one_key
        },
        CheckerBenchmark {
            name: "kv-1m",
            work: "1,000,000 unique-write key-value operations, 1,000 keys, 20 clients",
            time_ms: 200.0,
            memory_mb: Some(150.0),
            make: |folder| write_history(&all_ok(Register, 1_000_000, 20, 1_000), folder),
            ..one_key
        },
        one_key,
        CheckerBenchmark {
            name: "one-key-10m",
            work: "10,000,000 operations on one key, 10 clients",
            time_ms: 5_000.0,
            memory_mb: None,
            large: true,
            make: |folder| write_history(&all_ok(Register, 10_000_000, 10, 1), folder),
            ..one_key
        },
    ]
}
