//! Every workload under every fault of processes and partitions, on every suite. Only `--full` runs these.
//!
//! The faults must be observed and healed, and each finding must be a defect of the product with a verified witness.

use super::{defects::assert_only_defects_of_the_product, lab::run};
use crate::support::{Folder, checker, expect_code, harness, stdout};

/// Makes a module for each suite and workload, with a test for each nemesis.
macro_rules! matrix {
    ($system:ident: $suites:tt $workloads:tt $nemeses:tt) => {
        mod $system {
            matrix!(@suites $system $suites $workloads $nemeses);
        }
    };
    (@suites $system:ident [$($suite:ident),*] $workloads:tt $nemeses:tt) => {
        $(mod $suite {
            matrix!(@workloads $system $suite $workloads $nemeses);
        })*
    };
    (@workloads $system:ident $suite:ident [$($workload:ident),*] $nemeses:tt) => {
        $(mod $workload {
            matrix!(@nemeses [$system $suite $workload] $nemeses);
        })*
    };
    (@nemeses $case:tt [$($nemesis:ident),*]) => {
        $(matrix!(@test $case $nemesis);)*
    };
    (@test [$($word:ident)*] $nemesis:ident) => {
        #[test]
        #[ignore = "needs --full"]
        fn $nemesis() {
            let nemesis = stringify!($nemesis).replace('_', ",");
            crate::live::matrix::assert_judged([$(stringify!($word)),*], &nemesis);
        }
    };
}

matrix!(dqlite: [bookworm, trixie, forky] [membership, register, set, bank, append] [partition, kill, stop, pause, partition_kill_pause]);
matrix!(lxd: [bookworm, trixie] [membership] [partition, kill]);

fn assert_judged([system, suite, workload]: [&str; 3], nemesis: &str) {
    let folder = Folder::new();
    let rate = if workload == "membership" { 10 } else { 30 };
    let line = format!(
        "--system={system} --suite={suite} --workload={workload} --nemesis={nemesis} --rate={rate} --time-limit=60"
    );
    let output = run(&folder, &Vec::from_iter(line.split(' ')));
    assert!(matches!(output.status.code(), Some(0..=2)), "{output:?}");
    let verdict = folder.json("verdict.json");
    let faults = checker(&verdict, "faults");
    assert_eq!(faults["verdict"], "valid", "{faults}");
    for result in verdict["results"].as_array().unwrap() {
        let is_silent = ["notes", "witnesses"]
            .iter()
            .all(|key| result[key].as_array().unwrap().is_empty());
        assert!(
            result["verdict"] != "invalid" || !is_silent,
            "invalid without a proof: {result}"
        );
    }
    let mut again = harness();
    again
        .args(["check", "--dry-run", "--verify"])
        .arg(folder.latest());
    let again = again.output().unwrap();
    expect_code(&again, output.status.code().unwrap());
    assert!(stdout(&again).contains("verified: "), "{again:?}");
    assert_only_defects_of_the_product(&folder, output.status.code());
}
