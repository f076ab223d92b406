//! The tests of `./lab/test --full`: every workload under every process fault, on every suite.
//!
//! They do not assert that dqlite and LXD are correct. They assert that faults are observed and healed,
//! that each verdict has a witness, and that the lab is left clean.
#![cfg(feature = "full")]

mod joiner;
mod support;

use std::{
    path::Path,
    process::{Command, Output},
};

use serde_json::Value;
use support::{Folder, checker, expect_code, harness, stderr, stdout};

/// Includes writing the history to disk.
const OPS_PER_S_MIN: f64 = 200_000.0;
const CONCURRENCY: &str = "1024";
/// Enough operations for a history twice as large as the memory limit.
const OPS: u64 = 3_000_000;
const MEMORY_BYTES_MAX: u64 = 200_000_000;
const LOAD_S: &str = "60";

/// Replaces the lab with one of `suite`.
fn start_lab(suite: &str) {
    let lab = |arguments: &[&str]| {
        harness()
            .arg("lab")
            .args(arguments)
            .output()
            .expect("the binary starts")
    };
    expect_code(&lab(&["down"]), 0);
    expect_code(&lab(&["up", "--suite", suite]), 0);
}

#[test]
fn every_workload_under_every_fault_is_judged_on_bookworm() {
    every_workload_under_every_fault_is_judged("bookworm");
}

#[test]
fn every_workload_under_every_fault_is_judged_on_trixie() {
    every_workload_under_every_fault_is_judged("trixie");
}

#[test]
fn every_workload_under_every_fault_is_judged_on_forky() {
    every_workload_under_every_fault_is_judged("forky");
}

fn every_workload_under_every_fault_is_judged(suite: &str) {
    let mut wrong = Vec::new();
    start_lab(suite);
    for workload in ["membership", "register", "set", "bank", "append"] {
        for nemesis in ["partition", "kill", "stop", "pause", "partition,kill,pause"] {
            let folder = Folder::new();
            let output = folder.run(&[
                "--workload",
                workload,
                "--nemesis",
                nemesis,
                "--time-limit",
                LOAD_S,
            ]);
            let what = format!("{suite} {workload} {nemesis}");
            wrong.extend(report_run(&what, &folder, &output));
        }
    }
    assert_no_problems(&wrong);
}

/// LXD is a package of these suites only.
#[test]
fn lxd_under_faults_is_judged_on_bookworm_and_trixie() {
    let mut wrong = Vec::new();
    for suite in ["bookworm", "trixie"] {
        expect_code(&harness().args(["lab", "down"]).output().expect("down"), 0);
        for nemesis in ["partition", "kill"] {
            let folder = Folder::new();
            let output = folder.run(&[
                "--system",
                "lxd",
                "--suite",
                suite,
                "--workload",
                "membership",
                "--nemesis",
                nemesis,
                "--time-limit",
                LOAD_S,
            ]);
            let what = format!("{suite} lxd membership {nemesis}");
            wrong.extend(report_run(&what, &folder, &output));
        }
    }
    assert_no_problems(&wrong);
}

/// A private LXD server whose instances are the nodes. Dropping it removes the server.
struct Server {
    folder: tempfile::TempDir,
}

impl Server {
    fn start() -> Self {
        let folder = tempfile::tempdir_in("/var/tmp").expect("a folder on a disk");
        let server = Self { folder };
        expect_code(&server.script("start"), 0);
        server
    }

    fn socket(&self) -> String {
        format!("{}/lxd/unix.socket", self.folder.path().display())
    }

    /// Runs `lab/lxd` as root.
    fn script(&self, command: &str) -> Output {
        let root = rustix::process::geteuid().is_root();
        let (program, arguments): (_, &[&str]) = if root {
            ("env", &[])
        } else {
            ("sudo", &["-n"])
        };
        Command::new(program)
            .args(arguments)
            .arg(format!("HARNESS_STATE={}", self.folder.path().display()))
            .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/../../lab/lxd"))
            .arg(command)
            .stdin(std::process::Stdio::null())
            .output()
            .expect("the script starts")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.script("remove");
    }
}

/// Repeats the test of `live_lxd` on provider `lxd`.
#[test]
fn a_killed_joiner_is_judged_on_instances_of_lxd_too() {
    expect_code(&harness().args(["lab", "down"]).output().expect("down"), 0);
    let server = Server::start();
    let folder = Folder::new();
    let file = folder.path().join("lab.yaml");
    let lab = format!(
        "provider: lxd\nremote: {}\nwith: [dqlite, lxd]\n",
        server.socket()
    );
    std::fs::write(&file, lab).expect("lab.yaml");
    joiner::is_killed_and_judged(&folder, &["--lab", file.to_str().expect("a path in UTF-8")]);
    assert_eq!(folder.json("meta.json")["provider"], "lxd");
    assert_no_problems(&[]);
}

/// Prints a run's verdict and returns its problem, if any. Does not panic, so the remaining runs go on.
fn report_run(what: &str, folder: &Folder, output: &Output) -> Option<String> {
    let Some(problem) = problem(folder, output) else {
        let verdict = folder.json("verdict.json");
        let results = verdict["results"].as_array().into_iter().flatten();
        let why: Vec<String> = results
            .filter(|result| result["verdict"] == "invalid" || result["verdict"] == "unknown")
            .map(|result| format!("\n  {}: {}", result["checker"], result["summary"]))
            .collect();
        println!("{what}: {}{}", verdict["verdict"], why.concat());
        if verdict["verdict"] != "valid" {
            keep(what, folder);
        }
        return None;
    };
    println!("{what}: WRONG: {problem}");
    keep(what, folder);
    Some(format!("{what}: {problem}\n{}", stderr(output)))
}

/// Copies the run into cargo's temporary folder for later inspection.
fn keep(what: &str, folder: &Folder) {
    let kept = Path::new(env!("CARGO_TARGET_TMPDIR")).join("full");
    let to = kept.join(what.replace([' ', ','], "-"));
    let copied = std::fs::create_dir_all(&kept).and_then(|()| {
        let _ = std::fs::remove_dir_all(&to);
        let mut copy = Command::new("cp");
        copy.arg("-r").arg(folder.latest()).arg(&to).status()
    });
    match copied {
        Ok(status) if status.success() => println!("  kept in {}", to.display()),
        other => println!("  not kept: {other:?}"),
    }
}

/// Takes the lab down and fails if something was wrong.
fn assert_no_problems(wrong: &[String]) {
    expect_code(&harness().args(["lab", "down"]).output().expect("down"), 0);
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}

/// Returns the reason why a run does not count as judged.
fn problem(folder: &Folder, output: &Output) -> Option<String> {
    if ![Some(0), Some(1), Some(2)].contains(&output.status.code()) {
        return Some(format!("exit {:?}", output.status.code()));
    }
    let verdict = folder.json("verdict.json");
    let faults = checker(&verdict, "faults");
    if faults["verdict"] != "valid" {
        return Some(format!("faults: {faults}"));
    }
    let results = verdict["results"].as_array()?;
    let unproven = results.iter().find_map(|result| {
        let silent =
            result["notes"].as_array()?.is_empty() && result["witnesses"].as_array()?.is_empty();
        (result["verdict"] == "invalid" && silent)
            .then(|| format!("invalid without a proof: {result}"))
    });
    unproven.or_else(|| unverified(folder, output.status.code()))
}

/// Returns the verifier's output if it rejects a witness.
fn unverified(folder: &Folder, code: Option<i32>) -> Option<String> {
    let again = harness()
        .args(["check", "--dry-run", "--verify"])
        .arg(folder.latest())
        .output()
        .expect("the binary starts");
    let text = stdout(&again);
    let line = text.lines().find(|line| line.contains("verified: "));
    println!("{}", line.unwrap_or_default());
    (again.status.code() != code || line.is_none()).then(|| {
        format!(
            "judged again: {:?}\n{text}{}",
            again.status.code(),
            stderr(&again)
        )
    })
}

/// The installed binary must not need the source tree.
#[test]
fn what_cargo_installs_works_in_any_folder() {
    let top = std::fs::canonicalize(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."));
    let (root, nowhere) = (Folder::new(), Folder::new());
    let installed = Command::new(env!("CARGO"))
        .args(["install", "--locked", "--debug", "harness", "--git"])
        .arg(format!("file://{}", top.expect("the project").display()))
        .arg("--root")
        .arg(root.path())
        .env_remove("CARGO_TARGET_DIR")
        .output()
        .expect("cargo starts");
    expect_code(&installed, 0);
    let results = Folder::new();
    let run = Command::new(root.path().join("bin/harness"))
        .args(["run", "--nemesis", "partition", "--time-limit", "20"])
        .arg("--results")
        .arg(results.path())
        .current_dir(nowhere.path())
        .output()
        .expect("the installed binary starts");
    expect_code(&run, 0);
    assert!(results.latest().join("report.html").exists());
}

#[test]
#[cfg_attr(
    debug_assertions,
    ignore = "needs a release build; run ./lab/test --full"
)]
fn the_interpreter_is_fast_enough_and_its_memory_does_not_grow_with_the_history() {
    let output = harness()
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
