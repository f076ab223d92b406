//! Commands on the test's lab, and runs that go on while the test looks at the nodes.

use std::{
    process::{Child, Command, Output, Stdio},
    time::{Duration, Instant},
};

use serde_json::Value;

use crate::support::{Folder, expect_code, harness, stdout};

/// A load for tests that are about something else. It takes less processor time than the default rate.
pub const LIGHT_BANK: [&str; 2] = ["--workload=bank", "--rate=20"];
/// Only a run that hangs needs longer to get to a step.
const WAIT_LIMIT: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub fn lab(arguments: &[&str]) -> Output {
    harness().arg("lab").args(arguments).output().unwrap()
}

pub fn status() -> Value {
    serde_json::from_slice(&lab(&["status", "--json"]).stdout).unwrap()
}

/// Runs a script on a node, or on `all`.
pub fn try_on(node: &str, script: &str) -> Output {
    let script = format!("PATH=$PATH:/usr/sbin:/sbin; {script}");
    lab(&["exec", node, "--", "sh", "-c", &script])
}

pub fn holds_on(node: &str, script: &str) -> bool {
    try_on(node, script).status.success()
}

/// Returns what a script prints, which must succeed.
#[track_caller]
pub fn on(node: &str, script: &str) -> String {
    let output = try_on(node, script);
    expect_code(&output, 0);
    stdout(&output).trim().to_owned()
}

/// `harness run`, with one plan every time: the seed is 1 unless the arguments give another.
pub fn run_command(folder: &Folder, arguments: &[&str]) -> Command {
    let mut command = harness();
    command.args(["run", "--results"]).arg(folder.path());
    command.args(arguments).env("HARNESS_SEED", "1");
    command
}

pub fn run(folder: &Folder, arguments: &[&str]) -> Output {
    run_command(folder, arguments).output().unwrap()
}

/// Starts a run and returns once a fault is observed. Its messages are the test's.
#[track_caller]
pub fn run_until_observed(folder: &Folder, arguments: &[&str]) -> Child {
    let mut command = run_command(folder, arguments);
    let mut child = command.stdin(Stdio::null()).spawn().unwrap();
    wait_for("an observed fault", &mut child, || {
        count_steps(folder, "observed") > 0
    });
    child
}

/// Waits for something that `child` brings about before it ends.
#[track_caller]
pub fn wait_for(what: &str, child: &mut Child, mut is_there: impl FnMut() -> bool) {
    let until = Instant::now() + WAIT_LIMIT;
    while !is_there() {
        let ended = child.try_wait().unwrap();
        assert!(ended.is_none(), "{ended:?} before {what}");
        assert!(Instant::now() < until, "{WAIT_LIMIT:?} without {what}");
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Empty until the run has started.
pub fn ledger(folder: &Folder) -> String {
    std::fs::read_to_string(folder.path().join("runs/latest/ledger.jsonl")).unwrap_or_default()
}

pub fn count_steps(folder: &Folder, step: &str) -> usize {
    let field = format!("\"step\":\"{step}\"");
    ledger(folder).matches(&field).count()
}

/// The lines of a file of the latest run.
pub fn lines(folder: &Folder, file: &str) -> Vec<Value> {
    let text = std::fs::read_to_string(folder.latest().join(file)).expect(file);
    // A run that goes on may be writing the last one.
    let whole = text.split_inclusive('\n').filter(|it| it.ends_with('\n'));
    whole.map(|it| serde_json::from_str(it).unwrap()).collect()
}
