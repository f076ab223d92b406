//! Membership runs on real LXD in the built-in lab.

use std::process::{Command, Output};

use super::{defects::assert_only_defects_of_the_product, lab::run};
use crate::support::{Folder, checker, expect_code, stderr};

/// Members at first, those that join, and the canary.
const NODES: &str = "5";

/// Without faults, every source is read and each invalid result has a witness.
#[test]
fn joins_and_removes_one_after_the_other_are_judged() {
    let folder = Folder::new();
    let arguments = [
        "--system=lxd",
        "--nodes",
        NODES,
        "--changes=rejoin",
        "--time-limit=25",
    ];
    let output = run(&folder, &arguments);
    assert_only_defects_of_the_product(&folder, output.status.code());
    let verdict = folder.json("verdict.json");
    for result in verdict["results"].as_array().expect("results") {
        let name = result["checker"].as_str().expect("a name");
        let looked = result["verdict"] != "unknown";
        assert!(looked, "{name}: {result}\n{}", stderr(&output));
        let proven = !result["witnesses"]
            .as_array()
            .expect("witnesses")
            .is_empty();
        assert!(result["verdict"] != "invalid" || proven, "{name}: {result}");
    }
    for name in [
        "no-lost",
        "no-pending",
        "no-resurrection",
        "role-agreement",
        "membership-progress",
        "linearizable-membership",
        "set-full",
    ] {
        assert_eq!(
            checker(&verdict, name)["verdict"],
            "valid",
            "{name}: {verdict}"
        );
    }
    let meta = folder.json("meta.json");
    assert_eq!(
        meta["workload_options"]["sources"],
        serde_json::json!(["database", "truststore", "raft", "cache"])
    );
    let report = std::fs::read_to_string(folder.latest().join("report.html")).expect("a report");
    for word in ["truststore", "raft_nodes", "voter"] {
        assert!(report.contains(word), "the report lacks {word}");
    }
}

/// The quick tier has this kill in `scenario`.
#[test]
#[ignore = "needs --full"]
fn a_joiner_that_is_killed_is_seen_and_judged() {
    let folder = Folder::new();
    super::joiner::is_killed_and_judged(&folder, &[]);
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

#[test]
#[ignore = "needs --full, lab/lxd"]
fn a_killed_joiner_is_judged_on_instances_of_lxd_too() {
    let server = Server::start();
    let folder = Folder::new();
    let file = folder.path().join("lab.yaml");
    let lab = format!(
        "provider: lxd\nremote: {}\nwith: [dqlite, lxd]\n",
        server.socket()
    );
    std::fs::write(&file, lab).expect("lab.yaml");
    super::joiner::is_killed_and_judged(
        &folder,
        &["--lab", file.to_str().expect("a path in UTF-8")],
    );
    assert_eq!(folder.json("meta.json")["provider"], "lxd");
    expect_code(&super::lab::lab(&["down"]), 0);
}
