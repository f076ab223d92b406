//! Programs that use the harness as a library, on real nodes.

use std::{
    fs,
    path::Path,
    process::{Command, Output},
};

use harness::{
    Registry, RunRequest, Verdict,
    nemesis::fault::{
        Fault,
        script::{Scripted, Scripts},
    },
};
use serde_json::Value;

use super::lab::holds_on;
use crate::support::{Folder, checker, expect_code, harness, stdout};

const EXAMPLE: &str = include_str!("../../../examples/register.rs");

fn run_registers(program: &Path, folder: &Folder, further: &[&str]) -> Output {
    let options =
        "run --system registers --nodes 3 --rate 40 --seed 1 --time-limit 7 --interval 4s/2s";
    let mut command = Command::new(program);
    command.args(options.split(' ')).args(further);
    command
        .arg("--results")
        .arg(folder.path())
        .output()
        .unwrap()
}

#[track_caller]
fn assert_finds_the_bug(program: &Path, folder: &Folder) {
    let output = run_registers(
        program,
        folder,
        &["--nemesis=partition:n2@at=1s", "--local-reads"],
    );
    expect_code(&output, 1);
    for result in folder.json("verdict.json")["results"].as_array().unwrap() {
        if result["checker"] == "linearizable" {
            // Only the backup that was cut off has old values.
            let story = result["witnesses"][0]["story"].as_str().unwrap();
            assert!(story.contains(" on n2 read "), "{result}");
        } else if result["checker"] == "final-reads" {
            // It never gets the writes that it missed, which shows unless all of them were overwritten.
            for witness in result["witnesses"].as_array().unwrap() {
                assert_eq!(
                    witness["title"],
                    "The data of n2 differs from that of n1, n3."
                );
            }
        } else {
            assert_eq!(result["verdict"], "valid", "{result}");
        }
    }
}

#[test]
fn the_example_finds_its_bug_and_the_plain_binary_judges_the_run_alike() {
    let example = Path::new(env!("CARGO_BIN_EXE_harness")).with_file_name("examples/register");
    let folder = Folder::new();
    assert_finds_the_bug(&example, &folder);

    let stored = folder.json("verdict.json");
    let checked = harness()
        .arg("check")
        .arg(folder.latest())
        .output()
        .unwrap();
    expect_code(&checked, 1);
    let judged = folder.json("verdict.json");
    for result in stored["results"].as_array().unwrap() {
        let again = checker(&judged, result["checker"].as_str().unwrap());
        assert_eq!(again["summary"], result["summary"]);
    }

    // The children of a pool know the system too.
    let replay = Command::new(example)
        .args(["replay", "--json", "--results"])
        .arg(folder.path())
        .output()
        .unwrap();
    expect_code(&replay, 1);
    let replay: Value = serde_json::from_str(&stdout(&replay)).unwrap();
    assert_eq!(replay["again"]["seen"], 1, "{replay}");
}

#[test]
#[ignore = "needs --full"]
fn a_workload_with_its_own_client_runs_on_a_built_in_system() {
    let folder = Folder::new();
    let arguments = "--system lxd --workload profiles --nodes 3 --seed 1 --time-limit 5";
    let verdict = crate::added_operations::run_and_judge_again(&folder, arguments, 0);
    // These know the operations only from the workload's description.
    for name in ["set-full", "service"] {
        let result = checker(&verdict, name);
        assert_eq!(result["verdict"], "valid", "{result}");
        assert!(result["looked_at"].as_u64() > Some(0), "{result}");
    }
}

static FLAG: Fault = Fault::of_scripts(
    "flag",
    &Scripted {
        check: |_| String::new(),
        render: |_, _, _| Scripts {
            inject: "touch /tmp/flag /tmp/flag-was-there\n".to_owned(),
            observe: "[ -e /tmp/flag ] && echo seen the flag || echo unseen no flag\n".to_owned(),
            heal: "rm -f /tmp/flag\n".to_owned(),
        },
        recheck: None,
    },
);

#[test]
#[ignore = "needs root"]
fn a_test_injects_and_heals_a_fault_of_its_own() {
    let folder = Folder::new();
    let request = RunRequest::default()
        .with("workload", "bank")
        .with("rate", 20)
        .with("nodes", 3)
        .with("seed", 1)
        .with("nemesis", "flag:n2@at=500ms")
        .with("interval", "1s")
        .with("time-limit", 3)
        .with("results", folder.path().to_str());
    let end = Registry::default().fault(&FLAG).run(&request).unwrap();
    assert_eq!(end.verdict(), Verdict::Valid, "{end}");
    assert!(
        end.checkers_with(Verdict::Valid).contains(&"faults"),
        "{end}"
    );
    assert!(holds_on(
        "n2",
        "[ -e /tmp/flag-was-there ] && [ ! -e /tmp/flag ]"
    ));
    assert!(holds_on("n1", "[ ! -e /tmp/flag-was-there ]"));
}

/// Cargo resolves newer dependencies than this project's lock file has, and nothing is downloaded yet.
#[test]
#[ignore = "needs --full, the network"]
fn the_example_builds_outside_the_workspace_from_the_git_url() {
    let top = fs::canonicalize(concat!(env!("CARGO_MANIFEST_DIR"), "/../..")).unwrap();
    let (project, home) = (Folder::new(), Folder::new());
    let manifest = format!(
        "[package]\nname = 'mine'\nedition = '2024'\n[dependencies]\nharness.git = 'file://{}'\n[profile.dev]\ndebug = false\n",
        top.display()
    );
    fs::write(project.path().join("Cargo.toml"), manifest).unwrap();
    fs::create_dir(project.path().join("src")).unwrap();
    fs::write(project.path().join("src/main.rs"), EXAMPLE).unwrap();
    // Only the machine's choice of a registry carries over.
    if let Some(usual) = std::env::var_os("CARGO_HOME") {
        let _ = fs::copy(
            Path::new(&usual).join("config.toml"),
            home.path().join("config.toml"),
        );
    }
    let built = Command::new(env!("CARGO"))
        .args(["build", "--quiet"])
        .current_dir(project.path())
        .env("CARGO_HOME", home.path())
        .env_remove("CARGO_TARGET_DIR")
        .output();
    expect_code(&built.unwrap(), 0);

    let program = project.path().join("target/debug/mine");
    assert_finds_the_bug(&program, &Folder::new());
    for nemesis in ["--nemesis=partition:n2@at=1s", "--nemesis=kill:n1@at=1s"] {
        expect_code(&run_registers(&program, &Folder::new(), &[nemesis]), 0);
    }
}
