//! Memory use of checking and reporting, and the behaviour at the memory limit.

use std::{
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
    time::Duration,
};

use harness_checkers::generate::{self, GeneratedWorkload, Parameters};
use harness_core::{
    format::{Format, write_events},
    meta::{FORMAT_VERSION, Meta},
};
use serde_json::{Value, json};

use crate::support::{self, Folder, expect_code, harness, stderr, stdout};

/// Workload names with their history generators.
const WORKLOADS: [(&str, GeneratedWorkload); 4] = [
    ("register", GeneratedWorkload::Register),
    ("set", GeneratedWorkload::Set),
    ("bank", GeneratedWorkload::Bank),
    ("append", GeneratedWorkload::ListAppend),
];
/// Small enough for a debug build to check in seconds.
const OPERATIONS: u64 = 25_000;
/// Memory allowed per operation, over a ten-operation baseline. Includes the input, which is released early
/// only for much larger histories.
const OPERATION_BYTES_MAX: u64 = 1_000;

/// A stored run without faults.
fn run(folder: &Folder, name: &str, workload: GeneratedWorkload, operations: u64) -> PathBuf {
    let parameters = Parameters {
        keys: 8,
        nodes: 5,
        appends_per_key: 16,
        ..Parameters::new(workload, operations)
    };
    let events = generate::collect(&parameters).expect("a history");
    let run = folder.path().join(format!("{name}-{operations}"));
    std::fs::create_dir(&run).expect("a folder");
    let mut text = Vec::new();
    write_events(&events, Format::Ours, &mut text);
    std::fs::write(run.join("history.jsonl"), text).expect("a file");
    let meta = Meta {
        format_version: FORMAT_VERSION,
        id: name.to_owned(),
        system: "sim".to_owned(),
        simulated: true,
        workload: name.to_owned(),
        workload_options: generate::workload_options(&parameters),
        ..Meta::default()
    };
    std::fs::write(run.join("meta.json"), json!(meta).to_string()).expect("a file");
    run
}

fn check(run: &Path, arguments: &[&str]) -> Command {
    let mut command = harness();
    command.arg("check").args(arguments).arg(run);
    command
}

fn output(mut command: Command) -> Output {
    command.output().expect("the binary starts")
}

/// Runs the command and returns its output and peak RSS.
fn with_peak_bytes(mut command: Command) -> (Output, u64) {
    let output = command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = output.spawn().expect("the binary starts");
    let status = format!("/proc/{}/status", child.id());
    let mut peak_kib = 0;
    while child.try_wait().expect("it is a child").is_none() {
        let status = std::fs::read_to_string(&status).unwrap_or_default();
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
        let peak = peak.and_then(|rest| rest.trim().trim_end_matches(" kB").parse().ok());
        peak_kib = peak_kib.max(peak.unwrap_or(0));
        std::thread::sleep(Duration::from_millis(1));
    }
    let output = child.wait_with_output().expect("it has ended");
    (output, peak_kib * 1024)
}

fn verdict_of(run: &Path, checker: &str) -> Value {
    let file = std::fs::read(run.join("verdict.json")).expect("a verdict");
    let file: Value = serde_json::from_slice(&file).expect("JSON");
    support::checker(&file, checker).clone()
}

#[test]
fn memory_grows_little_with_the_history() {
    let folder = Folder::new();
    for (name, workload) in WORKLOADS {
        let small = run(&folder, name, workload, 10);
        let (_, least) = with_peak_bytes(check(&small, &[]));
        let large = run(&folder, name, workload, OPERATIONS);
        let (output, peak) = with_peak_bytes(check(&large, &[]));
        let message = stdout(&output) + &stderr(&output);
        assert_eq!(verdict_of(&large, "stats")["verdict"], "valid", "{message}");
        assert!(large.join("report.html").exists(), "{message}");
        assert!(
            (1..=least + OPERATIONS * OPERATION_BYTES_MAX).contains(&peak),
            "{name}: {peak} bytes, and {least} for ten operations"
        );
    }
}

/// The number before `MiB` in a refusal.
fn needed_mib(message: &str) -> u64 {
    let (_, rest) = message.split_once("this takes about ").expect("a need");
    let number = rest.split_whitespace().next().expect("a number");
    number.parse().expect("a whole number")
}

#[test]
fn exceeding_the_limit_is_unknown_with_an_estimate() {
    let folder = Folder::new();
    let own = ["linearizable", "set-full", "bank", "append"];
    for ((name, workload), own) in WORKLOADS.into_iter().zip(own) {
        let run = run(&folder, name, workload, OPERATIONS);
        let history = run.join("history.jsonl");
        for target in [&run, &history] {
            let one = ["--checker", own, "--memory"];
            let little = output(check(target, &[&one[..], &["4"]].concat()));
            let message = stdout(&little) + &stderr(&little);
            assert_eq!(little.status.code(), Some(2), "{message}");
            assert!(message.contains("out of memory"), "{message}");
            assert!(message.contains("--memory allows 4"), "{message}");
            // The estimate covers only the refused step, so a later step may need more.
            let mut message = message;
            for _ in 0..3 {
                let enough = needed_mib(&message).to_string();
                let again = output(check(target, &[&one[..], &[&enough]].concat()));
                message = stdout(&again) + &stderr(&again);
                if again.status.code() == Some(0) {
                    break;
                }
                assert!(
                    message.contains("out of memory"),
                    "--memory {enough}: {message}"
                );
            }
            assert!(!message.contains("out of memory"), "{message}");
        }
    }
}

#[test]
fn a_run_that_does_not_fit_gets_a_verdict_and_no_page() {
    let folder = Folder::new();
    let run = run(&folder, "bank", GeneratedWorkload::Bank, OPERATIONS);
    let judged = output(check(&run, &["--memory", "4"]));
    expect_code(&judged, 2);
    assert_eq!(verdict_of(&run, "bank")["verdict"], "unknown");
    assert!(!run.join("report.html").exists());
    let message = stdout(&judged);
    assert!(message.contains("operations not read"), "{message}");
    let summary = std::fs::read_to_string(run.join("summary.md")).expect("a summary");
    assert!(summary.contains("harness check --memory "), "{summary}");
    assert!(run.join("junit.xml").exists());
    let mut report = harness();
    report.args(["report", "--memory", "4"]).arg(&run);
    let report = output(report);
    expect_code(&report, 2);
    assert!(stderr(&report).contains("--memory allows 4"));
}

/// A failed allocation would abort the process with exit code 134.
#[test]
fn a_limit_of_address_space_ends_in_unknown_too() {
    let folder = Folder::new();
    for (name, workload) in [
        ("bank", GeneratedWorkload::Bank),
        ("append", GeneratedWorkload::ListAppend),
    ] {
        let run = run(&folder, name, workload, 2 * OPERATIONS);
        let limits_kib: &[u32] = match std::env::var_os("HARNESS_TEST_FULL") {
            Some(_) => &[100_000, 150_000, 200_000, 250_000],
            None => &[150_000],
        };
        for limit_kib in limits_kib {
            let check = check(&run, &["--dry-run"]);
            let mut limited = Command::new("sh");
            limited
                .args(["-c", &format!("ulimit -v {limit_kib}; exec \"$@\""), "sh"])
                .arg(check.get_program())
                .args(check.get_args());
            let limited = output(limited);
            let message = stdout(&limited) + &stderr(&limited);
            let code = limited.status.code();
            assert!(
                matches!(code, Some(0 | 2)),
                "{name}, {limit_kib}: {code:?}\n{message}"
            );
        }
    }
}
