//! The example `members` adds a system, procedures and a workload. The plain binary has none of them.
//!
//! Cargo builds the example with the tests, unless `--test` selects only this program.

use std::{path::Path, process::Command};

use serde_json::{Value, json};

use crate::support::{Folder, checker, expect_code, harness, stderr};

/// The example with these arguments.
pub fn members(arguments: &str) -> Command {
    let program = Path::new(env!("CARGO_BIN_EXE_harness")).with_file_name("examples/members");
    assert!(
        program.exists(),
        "build the example first: cargo build --example members"
    );
    let mut command = Command::new(program);
    command.args(arguments.split(' '));
    command
}

/// Makes a run with the example, and returns its `verdict.json` once the plain binary has come to the same results.
#[track_caller]
pub fn run_and_judge_again(folder: &Folder, arguments: &str, code: i32) -> Value {
    let mut run = members(&format!("run {arguments} --results"));
    expect_code(&run.arg(folder.path()).output().unwrap(), code);
    let stored = folder.json("verdict.json");
    let mut check = harness();
    check.args(["check", "--dry-run", "--json"]);
    let checked = check.arg(folder.latest()).output().unwrap();
    expect_code(&checked, code);
    let again: Value = serde_json::from_slice(&checked.stdout).unwrap();
    for result in stored["results"].as_array().unwrap() {
        let again = checker(&again, result["checker"].as_str().unwrap());
        for part in ["verdict", "summary", "witnesses"] {
            assert_eq!(again[part], result[part], "{result}");
        }
    }
    stored
}

fn dry_run(arguments: &str) -> Value {
    // A lab that is up must not decide the plan.
    let state = Folder::new();
    let mut command = members(&format!("{arguments} --dry-run --json"));
    let output = command.env("HARNESS_STATE", state.path()).output().unwrap();
    expect_code(&output, 0);
    serde_json::from_slice(&output.stdout).unwrap()
}

const CLUB: &str = "--system club --seed 1 --sample-interval 100ms";

#[test]
fn a_run_with_an_added_procedure_is_valid_also_without_its_program() {
    let folder = Folder::new();
    let arguments = format!("{CLUB} --changes relabel --time-limit 5");
    let verdict = run_and_judge_again(&folder, &arguments, 0);
    assert_eq!(checker(&verdict, "procedures")["summary"], "1 × relabel");
    assert_eq!(checker(&verdict, "set-full")["verdict"], "valid");
}

#[test]
fn the_change_that_a_procedure_declares_is_checked() {
    let folder = Folder::new();
    let arguments = format!("{CLUB} --only relabel --stale-cache");
    let verdict = run_and_judge_again(&folder, &arguments, 1);
    let witness = &checker(&verdict, "procedures")["witnesses"][0];
    assert_eq!(witness["kind"], "old-identity", "{verdict}");
}

#[test]
fn a_run_that_describes_no_added_procedure_is_unknown_without_its_program() {
    let folder = Folder::new();
    run_and_judge_again(&folder, &format!("{CLUB} --only relabel"), 0);
    // As an earlier release stored it.
    let mut meta = folder.json("meta.json");
    let record = meta["workload_options"].as_object_mut().unwrap();
    record.remove("operation_kinds").unwrap();
    std::fs::write(folder.latest().join("meta.json"), meta.to_string()).unwrap();
    let mut check = harness();
    check.args(["check", "--dry-run", "--json", "--checker", "procedures"]);
    let checked = check.arg(folder.latest()).output().unwrap();
    let verdict: Value = serde_json::from_slice(&checked.stdout).unwrap();
    let result = checker(&verdict, "procedures");
    assert_eq!(result["verdict"], "unknown", "{result}");
    let summary = result["summary"].as_str().unwrap();
    assert!(
        summary.contains("this program has no procedure"),
        "{summary}"
    );
}

#[test]
fn an_exploration_tries_the_added_procedures_that_the_system_offers() {
    let plan = dry_run("explore --system dqlite --jobs 1");
    let survey = plan["survey"].as_array().unwrap();
    assert!(survey.contains(&json!("restart-member/3/all-up")), "{plan}");
    assert!(!plan["survey"].to_string().contains("relabel"), "{plan}");
}

#[test]
fn a_sweep_takes_an_added_procedure_that_the_system_offers() {
    let plan = dry_run("sweep --system lxd --only restart-member");
    assert_eq!(plan["options"]["only"], "restart-member", "{plan}");
    let refused = members("sweep --system lxd --only relabel --dry-run").output();
    let refused = refused.unwrap();
    expect_code(&refused, 254);
    assert!(stderr(&refused).contains("lxd offers no relabel"));
}
