//! Precedence, origins and error messages of `harness.yaml`, variables and flags. Needs no lab.

use std::{fs, process::Output};

use crate::support::{Folder, expect_code, harness, stderr, stdout};
use serde_json::Value;

/// Runs in a folder with these files, and with these variables.
fn run_in(
    folder: &Folder,
    files: &[(&str, &[u8])],
    variables: &[(&str, &str)],
    arguments: &[&str],
) -> Output {
    for (name, bytes) in files {
        fs::write(folder.path().join(name), bytes).unwrap();
    }
    harness()
        .arg("run")
        .args(arguments)
        .envs(variables.iter().copied())
        .current_dir(folder.path())
        .output()
        .unwrap()
}

/// The configuration of a dry run.
#[track_caller]
fn settings(output: &Output) -> Value {
    expect_code(output, 0);
    let printed: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    printed["settings"].clone()
}

#[test]
fn flags_win_over_the_environment_and_that_over_the_file() {
    let folder = Folder::new();
    std::fs::write(
        folder.path().join("harness.yaml"),
        "workload: set\nrate: 11\ntime-limit: 33\nseed: 1\n",
    )
    .unwrap();
    let output = harness()
        .args(["run", "--dry-run", "--json", "--time-limit", "44"])
        .env("HARNESS_RATE", "22")
        .env("HARNESS_TIME_LIMIT", "55")
        .current_dir(folder.path())
        .output()
        .unwrap();
    expect_code(&output, 0);
    let config: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(config["config"]["workload"]["name"], "set");
    assert_eq!(config["config"]["rate"], 22.0);
    assert_eq!(config["config"]["time_limit_s"], 44.0);
}

#[test]
fn a_run_prints_and_stores_the_origins_of_its_values() {
    let folder = Folder::new();
    let file = b"time-limit: 1\nworkload: bank\nrate: 9\n";
    let output = run_in(
        &folder,
        &[("harness.yaml", file)],
        &[("HARNESS_NODES", "4"), ("HARNESS_SEED", "3")],
        &["--system", "sim", "--rate", "50", "--seed", "5"],
    );
    expect_code(&output, 0);
    assert!(
        stderr(&output)
            .contains("configuration: harness.yaml (time-limit, workload), HARNESS_NODES\n"),
        "{}",
        stderr(&output)
    );
    let meta = fs::read(folder.path().join("results/runs/latest/meta.json")).unwrap();
    let meta: Value = serde_json::from_slice(&meta).unwrap();
    for (name, value, from) in [
        ("time-limit", "1", "harness.yaml:1"),
        ("workload", "bank", "harness.yaml:2"),
        ("nodes", "4", "HARNESS_NODES"),
        ("rate", "50.0", "--rate"),
        ("seed", "0x5", "--seed"),
        ("op-timeout", "5s", "default"),
    ] {
        let setting = &meta["settings"][name];
        assert_eq!(setting["from"], from, "{name}: {setting}");
        let shown = setting["value"].to_string();
        assert_eq!(shown.trim_matches('"'), value, "{name}: {setting}");
    }
    // Later edits of the file do not affect the repeat command.
    let repeat: Vec<String> = serde_json::from_value(meta["repeat"].clone()).unwrap();
    fs::write(
        folder.path().join("harness.yaml"),
        "concurrency: 3\nrate: 1\n",
    )
    .unwrap();
    let arguments: Vec<&str> = repeat[1..].iter().map(String::as_str).collect();
    let again = run_in(
        &folder,
        &[],
        &[],
        &[&arguments[..], &["--dry-run", "--json"]].concat(),
    );
    let again = settings(&again);
    for (name, setting) in meta["settings"].as_object().unwrap() {
        assert_eq!(again[name]["value"], setting["value"], "{name}");
    }
}

#[test]
fn a_dry_run_shows_the_origin_beside_each_value_by_the_names_that_users_write() {
    let folder = Folder::new();
    let output = run_in(
        &folder,
        &[(
            "harness.yaml",
            b"time-limit: 1h30\nnemesis: [partition, kill:leader]\n",
        )],
        &[("HARNESS_INTERVAL", "8s/4s")],
        &["--dry-run", "--nodes", "5"],
    );
    expect_code(&output, 0);
    let printed = stdout(&output);
    let line = |begin: &str| {
        let line = printed
            .lines()
            .find(|line| line.trim_start().starts_with(begin));
        line.unwrap_or_else(|| panic!("{begin} in {printed}"))
            .to_owned()
    };
    assert!(line("time-limit: 1h30 ").ends_with(" (harness.yaml:1)"));
    assert!(line("nemesis: partition,kill:leader ").ends_with(" (harness.yaml:2)"));
    assert!(line("interval: 8s/4s ").ends_with(" (HARNESS_INTERVAL)"));
    assert!(line("nodes: 5 ").ends_with(" (--nodes)"));
    assert!(line("recovery-timeout: 60s ").ends_with(" (default)"));
    assert!(
        !printed.contains("_ms") && !printed.contains("time_limit"),
        "{printed}"
    );
}

#[test]
fn a_file_of_lxds_options_is_an_origin_too_and_a_flag_is_stronger() {
    let folder = Folder::new();
    let options = b"max_voters: \"5\"\noffline_threshold_s: 20\n";
    let dry = ["--dry-run", "--json", "--nodes", "5", "--system", "lxd"];
    let more = ["--lxd-options", "o.yaml", "--offline-threshold", "30s"];
    let output = run_in(
        &folder,
        &[("o.yaml", options)],
        &[],
        &[&dry[..], &more].concat(),
    );
    let settings = settings(&output);
    for (name, value, from) in [
        ("max-voters", "5", "o.yaml:1"),
        ("offline-threshold", "\"30s\"", "--offline-threshold"),
        ("max-standby", "2", "default"),
    ] {
        assert_eq!(settings[name]["value"].to_string(), value, "{name}");
        assert_eq!(settings[name]["from"], from, "{name}");
    }
    let wrong = run_in(
        &folder,
        &[("o.yaml", b"port: 1\nmax_voters: 4")],
        &[],
        &[&dry[..], &more].concat(),
    );
    expect_code(&wrong, 254);
    let message = "lxd-options: o.yaml:2:1: max_voters: 4 is not an odd number";
    assert!(stderr(&wrong).contains(message), "{}", stderr(&wrong));
}

#[test]
fn misnamed_files_and_variables_get_warnings() {
    let folder = Folder::new();
    let output = run_in(
        &folder,
        &[("harness.yml", b"workload: bank\n")],
        &[(concat!("HARNESS_", "WORKLOD"), "bank")],
        &["--system", "sim", "--dry-run"],
    );
    expect_code(&output, 0);
    let message = stderr(&output);
    for part in [
        "warning: harness.yml is not read; rename it to harness.yaml",
        "did you mean HARNESS_WORKLOAD?",
    ] {
        assert!(message.contains(part), "{part} in {message}");
    }
    assert!(!message.contains("configuration:"), "{message}");
}

#[test]
fn a_file_in_another_encoding_or_form_is_the_same_configuration() {
    let folder = Folder::new();
    let text = "workload: set\r\ntime-limit: 90s\r\nnodes: 4\r\n";
    let utf16: Vec<u8> = format!("\u{feff}{text}")
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    let dry = ["--system", "sim", "--dry-run", "--json", "--seed", "1"];
    let read = |bytes: &[u8]| settings(&run_in(&folder, &[("harness.yaml", bytes)], &[], &dry));
    let wanted = read(text.as_bytes());
    assert_eq!(wanted["nodes"]["value"], 4);
    for bytes in [
        format!("\u{feff}{text}").into_bytes(),
        utf16,
        b"---\nworkload: 'set'\ntime-limit: \"90s\"\nnodes: '4'\n...\n".to_vec(),
        b"{workload: set, time-limit: 90s,\nnodes: 4}".to_vec(),
    ] {
        let mut read = read(&bytes);
        let mut wanted = wanted.clone();
        for all in [&mut read, &mut wanted] {
            for setting in all.as_object_mut().unwrap().values_mut() {
                setting["from"].take();
            }
        }
        assert_eq!(read, wanted);
    }
}

#[test]
fn a_mistake_in_a_file_is_named_with_its_line_and_a_remedy() {
    let folder = Folder::new();
    let deep = "[".repeat(100_000);
    for (file, message) in [
        (
            "rate: 5\ntime_limit: 90s",
            "harness.yaml:2:1: there is no field `time_limit`; did you mean `time-limit`?",
        ),
        (
            "# a\ntime-limit: soon",
            "harness.yaml:2:1: time-limit: \"soon\" is not a duration",
        ),
        ("time-limit: 1:30", "write it as 1h30m or 1m30s"),
        (
            "nodes: five",
            "harness.yaml:1:8: nodes: expected a whole number of at least 0, found \"five\"",
        ),
        ("\nworkload: banc", "harness.yaml:2:1: workload: "),
        (
            "trace: maybe",
            "harness.yaml:1:8: trace: expected true or false",
        ),
        (
            "nemesis: [partition, kill: leader]",
            "write kill:leader, without a space",
        ),
        ("nemesis: @lanes.yaml", "needs quotes"),
        (
            "nemesis:\n- partition\n- kil",
            "harness.yaml:1:1: nemesis: ",
        ),
        (
            "rate: 1\nrate: 2",
            "harness.yaml:2:1: `rate` appears a second time",
        ),
        ("gr\u{f6}\u{df}e: 1", "there is no field `gr\u{f6}\u{df}e`"),
        (&deep, "harness.yaml:1:129: brackets are nested"),
    ] {
        let output = run_in(
            &folder,
            &[("harness.yaml", file.as_bytes())],
            &[],
            &["--dry-run"],
        );
        expect_code(&output, 254);
        let printed = stderr(&output);
        assert!(printed.contains(message), "{message}\n{printed}");
        assert!(
            !printed.contains("struct ") && !printed.contains("enum "),
            "{printed}"
        );
    }
    let windows = run_in(
        &folder,
        &[("harness.yaml", b"plant: gr\xf6\xdfer\nrate: 1")],
        &[],
        &["--dry-run"],
    );
    expect_code(&windows, 254);
    assert!(stderr(&windows).contains("harness.yaml:1:10: the byte 0xf6 is not UTF-8"));
    fs::remove_file(folder.path().join("harness.yaml")).unwrap();
    for (arguments, message) in [
        (["--config", "/dev/zero"], "/dev/zero: is longer than 1 MiB"),
        (
            ["--config", "gone.yaml"],
            "gone.yaml: there is no such file",
        ),
        (
            ["--nemesis", "@/dev/zero"],
            "/dev/zero: is longer than 1 MiB",
        ),
        (
            ["--nemesis", "@gone.yaml"],
            "gone.yaml: there is no such file",
        ),
    ] {
        let output = run_in(
            &folder,
            &[],
            &[],
            &[&arguments[..], &["--dry-run"]].concat(),
        );
        expect_code(&output, 254);
        assert!(stderr(&output).contains(message), "{}", stderr(&output));
    }
}

#[test]
fn a_value_of_the_environment_is_refused_by_its_variable() {
    let folder = Folder::new();
    let output = run_in(
        &folder,
        &[],
        &[("HARNESS_TIME_LIMIT", "soon")],
        &["--dry-run"],
    );
    expect_code(&output, 254);
    let message = "HARNESS_TIME_LIMIT: time-limit: \"soon\"";
    assert!(stderr(&output).contains(message), "{}", stderr(&output));
    let output = run_in(&folder, &[], &[("HARNESS_NODES", "five")], &["--dry-run"]);
    expect_code(&output, 254);
    let message = "from the environment: HARNESS_NODES";
    assert!(stderr(&output).contains(message), "{}", stderr(&output));
    let truth = run_in(
        &folder,
        &[],
        &[("HARNESS_TRACE", "1")],
        &["--dry-run", "--json"],
    );
    assert_eq!(settings(&truth)["trace"]["value"], true);
}

#[test]
fn a_file_of_lanes_is_refused_with_its_line_and_field() {
    let folder = Folder::new();
    let lanes = b"lanes:\n  - name: a\n    fault: kill\n  - name: b\n    fault: kill\n    start: {after: 10s}\n";
    let output = run_in(
        &folder,
        &[("lanes.yaml", lanes)],
        &[],
        &["--dry-run", "--nodes", "5", "--nemesis", "@lanes.yaml"],
    );
    expect_code(&output, 254);
    let message = "nemesis: lanes.yaml:6:5: lane b: start: name the lane";
    assert!(stderr(&output).contains(message), "{}", stderr(&output));
}
