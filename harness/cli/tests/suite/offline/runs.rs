//! Running, killed and repeated runs, and results that cannot be written.

use std::{
    process::{Child, Output, Stdio},
    time::{Duration, Instant},
};

use serde_json::Value;

use crate::support::{Folder, checker, expect_code, harness, stderr, stdout};

/// Timeout for a run's first recorded operation.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// Starts a simulated run and waits until it has recorded an operation.
fn start_run(folder: &Folder, time_limit: &str) -> Child {
    let child = harness()
        .args(["run", "--system", "sim", "--workload", "set"])
        .args(["--time-limit", time_limit, "--results"])
        .arg(folder.path())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let until = Instant::now() + START_TIMEOUT;
    let history = folder.path().join("runs/latest/history.jsonl");
    while !std::fs::read_to_string(&history).is_ok_and(|text| text.contains("\"type\":\"ok\"")) {
        assert!(Instant::now() < until, "nothing was recorded");
        std::thread::sleep(Duration::from_millis(20));
    }
    child
}

fn on(folder: &Folder, arguments: &[&str]) -> Output {
    let mut command = harness();
    command.args(arguments).arg("--results").arg(folder.path());
    command.output().unwrap()
}

#[test]
fn a_running_run_is_refused_and_a_killed_one_is_unknown() {
    let folder = Folder::new();
    let mut child = start_run(&folder, "300");
    for command in ["check", "report", "show"] {
        let refused = on(&folder, &[command, "latest"]);
        expect_code(&refused, 254);
        let message = stderr(&refused);
        assert!(message.contains("is still running"), "{command}: {message}");
        assert!(
            message.contains(&child.id().to_string()),
            "{command}: {message}"
        );
    }
    for file in ["verdict.json", "report.html"] {
        assert!(!folder.latest().join(file).exists(), "{file}");
    }
    let list = stdout(&on(&folder, &["list"]));
    assert!(
        list.contains("running") && !list.contains("check"),
        "{list}"
    );
    let listed: Value = serde_json::from_slice(&on(&folder, &["list", "--json"]).stdout).unwrap();
    assert_eq!(listed[0]["running"], true);
    // SIGKILL leaves the `running` marker behind.
    child.kill().unwrap();
    child.wait().unwrap();
    let list = stdout(&on(&folder, &["list"]));
    assert!(!list.contains("running"), "{list}");
    let judged = on(&folder, &["check", "latest"]);
    expect_code(&judged, 2);
    let first = stdout(&judged);
    let first = first.lines().find(|line| line.starts_with("unknown"));
    let first = first.unwrap_or_default();
    assert!(first.contains("cut off after "), "{first}");
    assert!(first.contains(" of 300 s"), "{first}");
    let verdict = folder.json("verdict.json");
    assert_eq!(checker(&verdict, "completeness")["verdict"], "unknown");
    let summary = std::fs::read_to_string(folder.latest().join("summary.md")).unwrap();
    let first = summary.lines().next().unwrap();
    assert!(first.contains("cut off after "), "{first}");
}

#[test]
fn a_run_that_has_ended_does_not_count_as_running() {
    let folder = Folder::new();
    let arguments = [
        "--system",
        "sim",
        "--workload",
        "set",
        "--time-limit",
        "0.3",
    ];
    expect_code(&folder.run(&arguments), 0);
    assert!(!folder.latest().join("running").exists());
    let report = std::fs::read_to_string(folder.latest().join("report.html")).unwrap();
    assert!(report.contains("history.jsonl") && !report.contains(">running<"));
    expect_code(&on(&folder, &["check", "latest"]), 0);
}

/// A planted bug is rejected with workloads that cannot detect it.
#[test]
fn a_bug_is_planted_only_where_it_can_show() {
    for (plant, workload, instead) in [
        ("stale-read", "membership", "register"),
        ("stale-read", "bank", "append"),
        ("lost-write", "bank", "set"),
        ("broken-total", "register", "bank"),
        ("vanished-element", "append", "set"),
        ("half-join", "set", "membership"),
    ] {
        let folder = Folder::new();
        let arguments = ["--system", "sim", "--workload", workload, "--plant", plant];
        let refused = folder.run(&arguments);
        expect_code(&refused, 254);
        let message = stderr(&refused);
        assert!(
            message.contains(&format!("--workload {instead}")),
            "{message}"
        );
        assert!(!folder.path().join("runs").exists());
    }
    let folder = Folder::new();
    let arguments = ["--system", "sim", "--workload", "append"];
    for plant in ["stale-read", "lost-write"] {
        let usual = ["--plant", plant, "--time-limit=2", "--rate=500", "--seed=2"];
        expect_code(&folder.run(&[&arguments[..], &usual].concat()), 1);
    }
}

#[test]
fn repeated_runs_are_summed_up_with_the_failing_seeds_last() {
    let folder = Folder::new();
    let arguments = [
        "--system",
        "sim",
        "--workload",
        "set",
        "--plant",
        "lost-write",
        "--rate",
        "500",
        "--time-limit",
        "0.5",
        "--repeat",
        "3",
        "--seed",
        "5",
    ];
    let output = folder.run(&arguments);
    expect_code(&output, 1);
    let text = stdout(&output);
    let last: Vec<&str> = text.lines().rev().take(2).collect();
    assert_eq!(
        last,
        ["invalid: 0x5 0x6 0x7", "3 runs: 3 invalid (set-full 3)"]
    );
    // With `--json`, stdout has exactly one line per run.
    let output = folder.run(&[&arguments[..], &["--json"]].concat());
    let runs = stdout(&output);
    let runs: Vec<Value> = runs
        .lines()
        .map(|line| serde_json::from_str(line).expect("JSON"))
        .collect();
    assert_eq!(runs.len(), 3);
    assert!(stderr(&output).contains("3 runs: 3 invalid"));
}

/// If the report cannot be written, the verdict is still printed, without the path, and the exit code is 255.
#[test]
fn write_errors_are_reported_after_the_verdict() {
    let folder = Folder::new();
    let arguments = [
        "--system",
        "sim",
        "--workload",
        "set",
        "--time-limit",
        "0.3",
    ];
    expect_code(&folder.run(&arguments), 0);
    let page = folder.latest().join("report.html");
    std::fs::remove_file(&page).unwrap();
    // A non-empty directory at that path makes the write fail.
    std::fs::create_dir_all(page.join("full")).unwrap();
    let judged = on(&folder, &["check", "latest"]);
    expect_code(&judged, 255);
    let text = stdout(&judged);
    assert!(
        text.contains("valid  sim") && !text.contains("report.html"),
        "{text}"
    );
    let message = stderr(&judged);
    assert!(message.contains("not written: report.html"), "{message}");
    assert!(message.contains("harness check "), "{message}");
    let reported = on(&folder, &["report", "latest"]);
    expect_code(&reported, 255);
    assert_eq!(stdout(&reported), "");
    assert!(
        stderr(&reported).contains("--output FILE"),
        "{}",
        stderr(&reported)
    );
    let shown = stdout(&on(&folder, &["show", "latest"]));
    assert!(
        shown.contains("valid") && !shown.contains("report.html"),
        "{shown}"
    );
    // The remedy.
    let elsewhere = folder.path().join("page.html");
    let elsewhere = elsewhere.to_str().unwrap();
    expect_code(
        &on(&folder, &["report", "latest", "--output", elsewhere]),
        0,
    );
    expect_code(
        &on(&folder, &["report", "latest", "--output", "/dev/full"]),
        255,
    );
}

#[test]
fn a_full_stdout_is_a_failure() {
    let full = std::fs::File::options().write(true).open("/dev/full");
    let output = harness()
        .args(["generate", "--operations", "10"])
        .stdout(full.unwrap())
        .output()
        .unwrap();
    expect_code(&output, 255);
    let full = std::fs::File::options().write(true).open("/dev/full");
    // An empty state folder keeps the command from querying a lab of this machine.
    let state = Folder::new();
    let output = harness()
        .arg("faults")
        .env("HARNESS_STATE", state.path())
        .stdout(full.unwrap())
        .output()
        .unwrap();
    expect_code(&output, 255);
    assert!(
        stderr(&output).contains("No space left"),
        "{}",
        stderr(&output)
    );
}
