//! Every workload under every fault of processes and partitions, on every suite. Only `--full` runs these.
//!
//! The faults must be observed and healed, and each finding must be a named defect with a verified witness.

use super::{
    defects::{
        CRASH_ON_STOP, DATABASE_LOCKED, Defect, FAILED_JOIN_TRUSTED, HALF_JOINED, JOIN_REPEATED,
        LONELY_RESTART, REMOVED_NOT_RESET, SLOW_HEARTBEAT, STALE_TRUSTSTORE, assert_only,
    },
    lab::run,
};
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

fn accepted(system: &str, suite: &str, nemesis: &str) -> Vec<Defect> {
    let restarts = nemesis.contains("kill") || nemesis == "stop";
    let defects = [
        (system == "lxd", HALF_JOINED),
        (system == "lxd", FAILED_JOIN_TRUSTED),
        (system == "lxd", STALE_TRUSTSTORE),
        (system == "lxd", SLOW_HEARTBEAT),
        (system == "lxd" && restarts, REMOVED_NOT_RESET),
        (system == "dqlite" && restarts, LONELY_RESTART),
        (system == "dqlite", JOIN_REPEATED),
        (suite == "bookworm" && nemesis == "stop", CRASH_ON_STOP),
        (suite == "forky" && restarts, DATABASE_LOCKED),
    ];
    let possible = defects.into_iter().filter(|(is_possible, _)| *is_possible);
    possible.map(|(_, defect)| defect).collect()
}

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
    assert_only(
        &folder,
        output.status.code(),
        &accepted(system, suite, nemesis),
    );
}
