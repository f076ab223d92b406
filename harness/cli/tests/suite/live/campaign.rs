//! A campaign on two real labs at once: killed, cleaned up and resumed.

use std::{
    collections::BTreeSet,
    fs,
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

use serde_json::Value;

use super::process::{signal, worker};
use crate::support::{Folder, expect_code, harness, stderr, stdout};

const CAMPAIGN: &str = "seeds: 2
matrix: {workload: bank, nodes: 3, rate: 20, time-limit: 6s, interval: 2s, nemesis: 'partition:n3'}";

/// The bridges of pools in this network namespace.
fn bridges() -> usize {
    let interfaces = fs::read_to_string("/proc/self/net/dev").expect("interfaces");
    let names = interfaces
        .lines()
        .filter_map(|line| line.trim().split(':').next());
    names
        .filter(|name| name.starts_with("hp") && !name.contains('-'))
        .count()
}

#[test]
fn labs_run_side_by_side_and_none_outlives_a_killed_campaign() {
    let folder = Folder::new();
    fs::write(folder.path().join("c.yaml"), CAMPAIGN).unwrap();
    fs::write(folder.path().join("lab.yaml"), "provider: lxc").unwrap();
    let campaign = |which: &str| {
        let mut command = harness();
        command
            .args(["campaign", which, "--jobs=2", "--json"])
            .current_dir(folder.path());
        command
    };
    let nightly = |script: &str| {
        let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../.github/nightly");
        let output = Command::new(scripts.join(script))
            .env("NIGHTLY_HARNESS", env!("CARGO_BIN_EXE_harness"))
            .env("NIGHTLY_LAB", folder.path().join("lab.yaml"))
            .output();
        expect_code(&output.unwrap(), 0);
    };
    let runs = folder.path().join("results/runs/dqlite-bank-partition");
    let runs_so_far = || fs::read_dir(&runs).map_or(0, Iterator::count);
    let kill_at_run = |which: &str, number: usize| {
        let mut child = campaign(which).stdout(Stdio::null()).spawn().unwrap();
        while runs_so_far() < number {
            assert!(child.try_wait().unwrap().is_none());
            std::thread::sleep(Duration::from_millis(50));
        }
        signal(worker(&child), "KILL");
        child.wait().unwrap();
    };

    nightly("doctor");
    let before = bridges();
    kill_at_run("c.yaml", 2);
    assert_eq!(bridges(), before + 2);
    nightly("down");
    assert_eq!(bridges(), before);

    kill_at_run("--resume=latest", runs_so_far() + 1);
    assert_ne!(bridges(), before);
    expect_code(&super::lab::lab(&["heal"]), 0);
    assert_eq!(bridges(), before);

    kill_at_run("--resume=latest", runs_so_far() + 1);
    let output = campaign("--resume=latest").output().unwrap();
    assert!(matches!(output.status.code(), Some(0 | 2)), "{output:?}");
    assert!(stderr(&output).contains("removed the lab that a killed command left"));
    assert_eq!(bridges(), before);

    let summary: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(summary["state"], "complete");
    let (mut addresses, mut commands) = (BTreeSet::new(), BTreeSet::new());
    for run in summary["runs"].as_array().unwrap() {
        let stored = folder
            .path()
            .join("results")
            .join(run["folder"].as_str().unwrap());
        let meta: Value =
            serde_json::from_slice(&fs::read(stored.join("meta.json")).unwrap()).unwrap();
        assert_eq!(run["verdict"], "valid", "{run}");
        addresses.insert(meta["nodes"][0]["address"].to_string());
        commands.insert(
            meta["repeat"]
                .to_string()
                .replace(run["seed"].as_str().unwrap(), ""),
        );
    }
    assert_eq!(
        (addresses.len(), commands.len()),
        (2, 1),
        "{addresses:?} {commands:?}"
    );
}

#[test]
#[ignore = "needs --full, lab/lxd, root"]
fn the_labs_of_a_campaign_spread_over_the_members_of_an_lxd_cluster() {
    let (folder, own) = (Folder::new(), Path::new(env!("CARGO_MANIFEST_DIR")));
    let mut form = Command::new(own.join("tests/suite/live/lxd_cluster.sh"));
    form.arg(own.join("../../lab/lxd")).arg(folder.path());
    let formed = form.output().unwrap();
    expect_code(&formed, 0);
    let lab = format!("provider: lxd\nnodes: 3\nremote: {}", stdout(&formed));
    fs::write(folder.path().join("lab.yaml"), lab).unwrap();
    fs::write(folder.path().join("c.yaml"), CAMPAIGN).unwrap();

    let mut campaign = harness();
    campaign.args(["campaign", "c.yaml", "--lab=lab.yaml", "--jobs=2"]);
    expect_code(&campaign.current_dir(folder.path()).output().unwrap(), 0);
    let runs = fs::read_dir(folder.path().join("results/runs/dqlite-bank-partition")).unwrap();
    let metas =
        runs.filter_map(|run| fs::read_to_string(run.unwrap().path().join("meta.json")).ok());
    let metas: String = metas.collect();
    for member in ["m1", "m2"] {
        assert!(
            metas.contains(&format!("on the member {member}")),
            "{member}"
        );
    }
    for server in ["m1", "m2"] {
        let mut stop = Command::new(own.join("../../lab/lxd"));
        stop.arg("stop")
            .env("HARNESS_STATE", folder.path().join(server));
        // The second server's mounts are in its own namespace, which ends with the test.
        stop.output().unwrap();
    }
}
