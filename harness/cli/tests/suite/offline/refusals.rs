//! Usage errors exit with 254, name the option, and change nothing.

use crate::support::{Folder, expect_code, harness, stderr};

/// Asserts that each command is rejected with a message that contains the given fragments.
fn refused(cases: &[(&[&str], &[&str])]) {
    let folder = Folder::new();
    for (arguments, message) in cases {
        let output = harness()
            .args(*arguments)
            .current_dir(folder.path())
            .output()
            .expect("the binary starts");
        expect_code(&output, 254);
        for word in *message {
            let all = stderr(&output);
            assert!(all.contains(word), "{arguments:?} lacks {word:?}: {all}");
        }
    }
    assert!(!folder.path().join("results").exists());
}

/// Without this check, a trigger that cannot fire would be reported only after the run.
#[test]
fn triggers_on_missing_operations_are_rejected() {
    let dry = |workload, nemesis| {
        [
            "run",
            "--dry-run",
            "--workload",
            workload,
            "--nemesis",
            nemesis,
        ]
    };
    refused(&[
        (
            &dry("membership", "kill:subject@bogus"),
            &["bogus", "join, remove, list, add, read"],
        ),
        (
            &dry("bank", "kill:subject@join"),
            &["\"join\"", "bank", "transfer, read"],
        ),
        (&dry("bank", "kill:n1@join/fn=main.run"), &["\"join\""]),
        (
            &dry("membership", "kill:subject@add"),
            &["\"add\"", "no subject", "kill:one@add"],
        ),
    ]);
    let good = ["kill:one@transfer", "partition:leader@read.done+1s"];
    for nemesis in good {
        let output = harness().args(dry("bank", nemesis)).output();
        expect_code(&output.expect("the binary starts"), 0);
    }
}

#[test]
fn out_of_range_numbers_are_rejected() {
    refused(&[
        (&["run", "--seed", "-1", "--dry-run"], &["seed", "-1"]),
        (&["run", "--rate", "-1", "--dry-run"], &["rate", "-1"]),
        (
            &["run", "--check-memory", "0", "--dry-run"],
            &["check-memory"],
        ),
        (&["check", "--memory", "0", "latest"], &["--memory"]),
        (
            &["bench", "interpreter", "--concurrency", "0"],
            &["--concurrency"],
        ),
        (
            &["bench", "interpreter", "--operations", "0"],
            &["--operations"],
        ),
    ]);
}

#[test]
fn conflicting_or_invalid_options_are_rejected() {
    refused(&[
        (
            &["run", "--down", "--leave-running", "--dry-run"],
            &["--down", "--leave-running"],
        ),
        (
            &["run", "--changes", "none,rejoin", "--dry-run"],
            &["changes", "none stands alone"],
        ),
        (
            &["run", "--system", "sim", "--lab", "lab.yaml"],
            &["lab", "simulated"],
        ),
        (
            &["run", "--system", "sim", "--suite", "trixie"],
            &["suite", "simulated"],
        ),
        (
            &["lab", "image", "build", "--with", ""],
            &["with", "dqlite"],
        ),
        (
            &["lab", "heal", "--run", "/nonexistent"],
            &["/nonexistent", "ledger.jsonl"],
        ),
    ]);
}

#[test]
fn a_simulation_ignores_lab_variables() {
    let output = harness()
        .args(["run", "--system", "sim", "--dry-run"])
        .env("HARNESS_LAB", "/nonexistent/lab.yaml")
        .env("HARNESS_SUITE", "trixie")
        .output()
        .expect("the binary starts");
    expect_code(&output, 0);
}
