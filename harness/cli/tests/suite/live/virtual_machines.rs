//! Provider `qemu`: faults from outside the node, and what is left when the controller or a machine dies.

use std::{
    fs,
    os::unix::fs::PermissionsExt as _,
    process::{Child, Command},
};

use serde_json::Value;

use super::{
    lab::{holds_on, lab, lines, on, run, run_command, run_until_observed, wait_for},
    process::{signal, worker},
};
use crate::support::{Folder, checker, expect_code, stderr, stdout};

/// A load that emulated machines keep up with.
const MACHINES: [&str; 5] = [
    "--provider=qemu",
    "--nodes=3",
    "--workload=set",
    "--rate=10",
    "--concurrency=3",
];
const BOOT_ID: &str = "cat /proc/sys/kernel/random/boot_id";

fn up() {
    expect_code(&lab(&["up", "--provider=qemu", "--nodes=3"]), 0);
}

/// Starts a run whose one fault outlasts the test, and returns once that is observed.
fn start(folder: &Folder, nemesis: &str, seconds: &str) -> Child {
    up();
    let options = [
        "--nemesis",
        nemesis,
        "--interval=300s/3s",
        "--time-limit",
        seconds,
    ];
    run_until_observed(folder, &[&MACHINES[..], &options].concat())
}

/// The node's QEMU, if it runs.
fn qemu_of(node: &str) -> Option<u32> {
    let pattern = format!("^[^ ]*qemu-system.* -name [a-z0-9]*-{node} ");
    let found = Command::new("pgrep").args(["-f", &pattern]).output();
    stdout(&found.unwrap()).trim().parse().ok()
}

#[test]
fn containers_refuse_a_power_cut_and_name_the_provider_that_has_it() {
    let output = run(&Folder::new(), &["--nodes=3", "--nemesis=power-cut"]);
    expect_code(&output, 254);
    assert!(stderr(&output).contains("qemu"), "{}", stderr(&output));
}

#[test]
#[ignore = "needs --full, an idle machine"]
fn a_power_cut_of_all_loses_the_page_cache_and_no_acknowledged_write() {
    up();
    let before = on("n2", BOOT_ID);
    let folder = Folder::new();
    // In a step, because forming the cluster syncs the disk.
    let scenario = folder.path().join("cut.yaml");
    let steps = "title: A power cut of all
steps:
  - wait: 8s
  - shell: sysctl vm.dirty_expire_centisecs=360000 && echo kept >/synced && touch /unsynced && sync && echo lost >>/unsynced
    via: n2
  - {fault: power-cut:all, as: cut}
  - heal: cut
  - {check: write, within: 2m, assert: ok}
";
    fs::write(&scenario, steps).unwrap();
    let options = ["--scenario", scenario.to_str().unwrap()];
    expect_code(&run(&folder, &[&MACHINES[..], &options].concat()), 0);
    assert_ne!(on("n2", BOOT_ID), before);
    assert_eq!(on("n2", "cat /synced /unsynced"), "kept");
    let ledger = lines(&folder, "ledger.jsonl");
    let observed = ledger.iter().find(|line| line["step"] == "observed");
    assert_eq!(
        observed.unwrap()["evidence"].as_array().map(Vec::len),
        Some(3)
    );
}

#[test]
#[ignore = "needs --full, an idle machine"]
fn a_freeze_and_a_moved_clock_raise_no_alarm() {
    let folder = Folder::new();
    let nemesis = "--nemesis=freeze:n2@at=2s,clock:n1@at=2s,kill:n1@at=14s";
    let options = [nemesis, "--interval=15s", "--time-limit=35"];
    expect_code(&run(&folder, &[&MACHINES[..], &options].concat()), 0);
}

#[test]
#[ignore = "needs --full, an idle machine"]
fn lab_heal_runs_the_machines_that_a_killed_controller_left_halted() {
    for (fault, has_process) in [("power-cut:n2", false), ("freeze:n2", true)] {
        let folder = Folder::new();
        let mut child = start(&folder, fault, "400");
        signal(worker(&child), "KILL");
        child.wait().unwrap();
        assert_eq!(qemu_of("n2").is_some(), has_process, "{fault}");
        expect_code(&lab(&["heal"]), 0);
        assert!(holds_on("n2", "pgrep dqlite-demo"), "{fault}");
        expect_code(&lab(&["status"]), 0);
    }
}

#[test]
#[ignore = "needs --full, an idle machine"]
fn a_machine_that_dies_by_itself_makes_the_run_unknown() {
    let folder = Folder::new();
    let mut child = start(&folder, "pause:n1", "20");
    signal(qemu_of("n3").unwrap(), "KILL");
    assert_eq!(child.wait().unwrap().code(), Some(2));
    let verdict: Value = folder.json("verdict.json");
    let summary = checker(&verdict, "crashes")["summary"].to_string();
    assert!(summary.contains("n3"), "{summary}");
}

/// A run on a machine that QEMU never lets boot. `complaint` is added to QEMU's log.
fn run_halted(folder: &Folder, complaint: &str) -> Command {
    let qemu = folder.path().join("qemu-system-x86_64");
    let script = format!(
        "#!/bin/sh\n/usr/bin/qemu-system-x86_64 -S \"$@\"\nuntil [ \"$1\" = -D ]; do shift; done\necho '{complaint}' >>\"$2\"\n"
    );
    fs::write(&qemu, script).unwrap();
    fs::set_permissions(&qemu, fs::Permissions::from_mode(0o755)).unwrap();
    let mut command = run_command(folder, &["--provider=qemu", "--nodes=1", "--workload=set"]);
    command.env("PATH", format!("{}:/usr/bin:/bin", folder.path().display()));
    // A wait that does not end early outlasts the test.
    command.envs([
        ("HARNESS_ACCELERATOR", "emulation"),
        ("HARNESS_TIMEOUT_SCALE", "10"),
    ]);
    command
}

#[test]
#[ignore = "needs --full, root"]
fn the_wait_for_a_boot_ends_at_an_internal_error_or_a_signal() {
    let folder = Folder::new();
    let failed = run_halted(&folder, "KVM internal error. Suberror: 1")
        .output()
        .unwrap();
    expect_code(&failed, 255);
    assert!(stderr(&failed).contains("Suberror: 1"), "{failed:?}");
    assert_eq!(qemu_of("n1"), None);

    let mut child = run_halted(&folder, "").spawn().unwrap();
    wait_for("a machine", &mut child, || qemu_of("n1").is_some());
    signal(worker(&child), "TERM");
    assert_eq!(child.wait().unwrap().code(), Some(130));
}

#[test]
fn an_unknown_accelerator_is_refused() {
    let folder = Folder::new();
    let output = run_command(&folder, &MACHINES)
        .env("HARNESS_ACCELERATOR", "xen")
        .output()
        .unwrap();
    expect_code(&output, 254);
    assert!(
        stderr(&output).contains("auto, kvm or emulation"),
        "{output:?}"
    );
}
