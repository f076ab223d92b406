//! Help, fault descriptions, typo messages, completions, JSON versions and the live line.

mod sudo;

use std::process::{Command, Output, Stdio};

use harness_nemesis::{catalog, faults};
use serde_json::Value;

use crate::support::{Folder, expect_code, harness, stderr, stdout};

const BINARY: &str = env!("CARGO_BIN_EXE_harness");
const SHORT_RUN: &str = "run --system sim --workload set --time-limit 0.3 --json";

/// Runs a command line in the folder, with no lab and no other variables.
#[track_caller]
fn invoke(folder: &Folder, line: &str, code: i32) -> Output {
    let output = harness()
        .args(line.split_whitespace())
        .current_dir(folder.path())
        .env_clear()
        .envs(std::env::var_os("PATH").map(|path| ("PATH", path)))
        .env("HARNESS_STATE", folder.path().join("state"))
        .output()
        .expect("the binary starts");
    expect_code(&output, code);
    output
}

fn json(folder: &Folder, line: &str) -> Value {
    serde_json::from_slice(&invoke(folder, line, 0).stdout).expect("JSON")
}

#[test]
fn short_help_fits_a_screen_and_its_examples_are_accepted() {
    let folder = Folder::new();
    let help = stdout(&invoke(&folder, "run -h", 0));
    assert!(help.lines().count() <= 42, "{help}");
    let examples: Vec<&str> = help
        .lines()
        .filter_map(|line| line.strip_prefix("  harness "))
        .collect();
    assert_eq!(examples.len(), 5, "{help}");
    for example in examples {
        invoke(&folder, &format!("{example} --dry-run"), 0);
    }
}

#[test]
fn every_fault_is_listed_and_described() {
    let folder = Folder::new();
    let list = stdout(&invoke(&folder, "faults", 0));
    assert!(list.ends_with(catalog::SYNTAX), "{list}");
    for fault in faults::FAULTS.all() {
        assert!(list.contains(&format!("\n  {fault} ")), "{list}");
        let page = stdout(&invoke(&folder, &format!("faults {fault}"), 0));
        for target in catalog::targets(fault) {
            assert!(page.contains(&format!("  :{} ", target.word)), "{page}");
        }
        for option in fault.options {
            assert!(page.contains(&format!("  /{}=", option.name)), "{page}");
        }
    }
    assert_eq!(
        json(&folder, "faults clock --json")["faults"][0]["fault"],
        "clock"
    );
}

#[test]
fn typos_get_a_suggestion_or_the_expected_form() {
    let folder = Folder::new();
    for (line, expected) in [
        ("rnu", "'run'"),
        ("lab image lsit", "'list'"),
        ("faults kil", "did you mean \"kill\""),
        ("run --dry-run --workload banc", "did you mean bank?"),
        ("run --dry-run --system ldx", "did you mean lxd?"),
        ("run --dry-run --rate 100/s", "a number without a unit"),
        ("run --dry-run --nodes five", "expected a whole number"),
        ("run --dry-run --repeat 0", "from 1 to 10000"),
        ("check --memory 4G latest", "expected a whole number"),
        ("check --memory 0 latest", "at least 1"),
        ("list -n 99999999999999999999", "too large"),
    ] {
        let message = stderr(&invoke(&folder, line, 254));
        assert!(message.contains(expected), "{line}: {message}");
    }
}

#[test]
fn json_output_has_a_version_and_arrays_stay_arrays() {
    let folder = Folder::new();
    for command in [
        "run --system sim --workload set --time-limit 0.3",
        "run --dry-run",
        "show",
        "check latest",
        "faults",
        "lab status",
        "bench report --operations 10",
        "bench interpreter --operations 10",
    ] {
        let output = json(&folder, &format!("{command} --json"));
        assert_eq!(output["format_version"], 1, "{command}");
    }
    for line in ["list --json", "check latest latest --json"] {
        assert_eq!(json(&folder, line)[0]["format_version"], 1, "{line}");
    }
}

#[test]
fn bash_completes_systems_workloads_faults_and_runs() {
    const SCRIPT: &str = r#"source <("$0" completions bash)
        COMP_LINE="$0 $1"; COMP_POINT=${#COMP_LINE}
        COMP_WORDS=("$0" $1); COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
        _harness_values "$0" "${1##*[ :=]}" "${COMP_WORDS[-2]}"; echo "${COMPREPLY[*]}""#;
    let folder = Folder::new();
    let run = json(&folder, SHORT_RUN);
    std::fs::write(folder.path().join("large.edn"), "").unwrap();
    for (line, expected) in [
        ("run --system dq", "dqlite dqlite@app"),
        ("run --workload=ban", "bank"),
        ("generate --workload cas", "cas-register"),
        ("run --nemesis kill,part", "kill,partition"),
        ("run --nemesis kill:subj", "subject"),
        ("faults cloc", "clock"),
        ("show 2", run["run"].as_str().unwrap()),
        ("show --results elsewhere 2", ""),
        ("check --json la", "latest large.edn"),
        ("report -o la", "large.edn"),
        ("run --time-l", "--time-limit"),
    ] {
        let output = Command::new("bash")
            .args(["-c", SCRIPT, BINARY, line])
            .current_dir(folder.path())
            .env_remove("HARNESS_RESULTS")
            .output()
            .unwrap();
        assert_eq!(stdout(&output).trim(), expected, "{line}: {output:?}");
    }
    for shell in ["zsh", "fish"] {
        let script = stdout(&invoke(&folder, &format!("completions {shell}"), 0));
        assert!(script.contains(&format!("completions {shell} --line=")));
    }
}

#[test]
fn the_live_line_fits_a_narrow_terminal_and_is_plain_in_a_pipe() {
    let folder = Folder::new();
    let run = "run --system sim --workload set --time-limit 2 --color never";
    let piped = stderr(&invoke(&folder, run, 0));
    assert!(
        piped.contains("/2 s") && !piped.contains(['\x1b', '\r']),
        "{piped}"
    );

    let output = Command::new("script")
        .args([
            "-qec",
            &format!("stty cols 40; '{BINARY}' {run}"),
            "/dev/null",
        ])
        .current_dir(folder.path())
        .env("TERM", "xterm")
        .env_remove("HARNESS_RESULTS")
        .stdin(Stdio::null())
        .output()
        .unwrap();
    expect_code(&output, 0);
    let screen = stdout(&output);
    assert!(screen.contains("load [##---] 1/2 s"), "{screen:?}");
    for frame in screen.split("\r\x1b[?7l").skip(1) {
        // Erasing downwards and returning to the first column keeps a resize from leaving a copy.
        let (line, _) = frame.split_once("\x1b[J\x1b[?7h\r").unwrap();
        assert!(line.chars().count() < 40, "{line:?}");
    }
}
