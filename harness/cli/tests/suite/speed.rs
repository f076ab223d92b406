//! Limits that the documents promise for a release build.

use std::process::Command;

use serde_json::Value;

use crate::support::expect_code;

/// Includes writing the history to disk.
const OPS_PER_S_MIN: f64 = 200_000.0;
const CONCURRENCY: &str = "1024";
/// Enough operations for a history twice as large as the memory limit.
const OPS: u64 = 3_000_000;
const MEMORY_BYTES_MAX: u64 = 200_000_000;

#[test]
#[ignore = "needs --full, an idle machine"]
fn the_interpreter_is_fast_enough_and_its_memory_does_not_grow_with_the_history() {
    let output = Command::new(env!("CARGO"))
        .args([
            "run",
            "--release",
            "--locked",
            "--quiet",
            "--bin=harness",
            "--",
        ])
        .args(["bench", "interpreter", "--json", "--concurrency"])
        .args([CONCURRENCY, "--operations", &OPS.to_string()])
        .output()
        .expect("the binary starts");
    expect_code(&output, 0);
    let figures: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    println!("{figures}");
    let number = |name: &str| figures[name].as_u64().expect("a number");
    assert!(number("bytes") > 2 * MEMORY_BYTES_MAX, "{figures}");
    // The value is 0 if the kernel does not report it.
    assert!(
        (1..=MEMORY_BYTES_MAX).contains(&number("vm_hwm_bytes")),
        "{figures}"
    );
    let ops_per_s = figures["ops_per_s"].as_f64().expect("a number");
    assert!(ops_per_s >= OPS_PER_S_MIN, "{figures}");
}
