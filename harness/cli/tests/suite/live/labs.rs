//! Replacing labs, `harness doctor --lab`, and correcting a wrong `lab.yaml`.
//! The machines are the built-in lab's containers, used with a separate state folder.

use std::{
    path::PathBuf,
    process::{Command, Output},
};

use serde_json::Value;

use super::lab::{lab, on, run, status};
use crate::support::{Folder, expect_code, harness, stderr, stdout};

/// Three containers that stand for a user's machines: they accept our key and have no marker.
struct Machines {
    folder: Folder,
    addresses: Vec<String>,
}

impl Machines {
    fn new() -> Self {
        expect_code(&lab(&["up", "--nodes", "3"]), 0);
        let status = status();
        let nodes = status["lab"]["record"]["nodes"].as_array().unwrap();
        let address = |node: &Value| node["address"].as_str().unwrap().to_owned();
        let machines = Self {
            folder: Folder::new(),
            addresses: nodes.iter().map(address).collect(),
        };
        for name in ["id", "other"] {
            let mut keygen = Command::new("ssh-keygen");
            keygen.args(["-q", "-t", "ed25519", "-N", "", "-f"]);
            assert!(keygen.arg(machines.at(name)).status().unwrap().success());
        }
        let known = nodes.iter().map(|node| {
            let key = node["access"]["known_by"]["host-key"].as_str().unwrap();
            format!("{} {key}\n", address(node))
        });
        std::fs::write(machines.at("known_hosts"), known.collect::<String>()).unwrap();
        let key = std::fs::read_to_string(machines.at("id.pub")).unwrap();
        for node in ["n1", "n2", "n3"] {
            on(node, &format!("echo '{key}' >>/root/.ssh/authorized_keys"));
            // Must come last: `lab exec` refuses a node without the marker.
            on(node, "rm /etc/harness-node");
        }
        machines
    }

    fn at(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Writes a lab.yaml with that key, and further fields for each machine.
    fn file(&self, key: &str, fields: [&str; 3]) -> String {
        let mut text = format!(
            "provider: ssh\ndefaults: {{ key: {key}, known_hosts: known_hosts }}\nnodes:\n"
        );
        for (index, (address, fields)) in self.addresses.iter().zip(fields).enumerate() {
            text += &format!(
                "  - {{ name: m{}, address: {address}{fields} }}\n",
                index + 1
            );
        }
        let file = self.at("lab.yaml");
        std::fs::write(&file, text).unwrap();
        file.to_str().unwrap().to_owned()
    }

    /// Runs `harness` without the built-in lab's state and without an SSH agent.
    fn harness(&self, arguments: &[&str]) -> Output {
        let mut command = harness();
        command
            .args(arguments)
            .env("HARNESS_STATE", self.at("state"));
        command.env_remove("SSH_AUTH_SOCK").output().unwrap()
    }

    /// Whether the harness has left nothing on a machine.
    fn is_untouched(&self, index: usize) -> bool {
        let node = format!("root@{}", self.addresses[index]);
        let mut ssh = Command::new("ssh");
        ssh.arg("-i").arg(self.at("id")).arg("-o");
        ssh.arg(format!(
            "UserKnownHostsFile={}",
            self.at("known_hosts").display()
        ));
        let script = "test ! -e /etc/harness-node && ! pgrep perl && ! nft list table inet harness 2>/dev/null";
        ssh.args([&node, script]).status().unwrap().success()
    }
}

#[test]
fn doctor_reports_problems_and_a_corrected_file_is_used() {
    let machines = Machines::new();
    // Each machine has a different problem. The third one's firewall blocks the database port.
    let lacking = ["", ", port: 2222", ""];
    let file = machines.file("id", lacking);
    let firewall = "nft 'add table inet own; add chain inet own in { type filter hook input priority 0; }; add rule inet own in tcp dport 9001 drop'";
    let ssh = |index: usize, script: &str| {
        let mut command = Command::new("ssh");
        command.arg("-i").arg(machines.at("id")).arg("-o");
        command.arg(format!(
            "UserKnownHostsFile={}",
            machines.at("known_hosts").display()
        ));
        command.args([&format!("root@{}", machines.addresses[index]), script]);
        assert!(command.status().unwrap().success(), "{script}");
    };
    ssh(2, firewall);
    ssh(0, "mv /usr/bin/dqlite-demo /usr/bin/hidden");
    let doctor = machines.harness(&["doctor", "--lab", &file]);
    expect_code(&doctor, 2);
    let lines = stdout(&doctor);
    let one = |words: &[&str]| {
        let is_it = |line: &&str| words.iter().all(|word| line.contains(word));
        assert_eq!(
            lines.lines().filter(is_it).count(),
            1,
            "{words:?} in\n{lines}"
        );
    };
    one(&[
        "fail",
        "dqlite",
        "m1: there is no dqlite-demo",
        "→ apt-get install go-dqlite",
    ]);
    one(&["fail", "ssh", "m2", "2222", "refused", "→"]);
    one(&[
        "fail",
        "ports",
        "m1: cannot reach m3 at TCP 9001: no answer",
        "→ let the machines",
    ]);
    one(&["pass", "m1, m3: /usr/sbin/nft"]);
    for index in 0..3 {
        assert!(machines.is_untouched(index), "doctor changes nothing");
    }
    ssh(0, "mv /usr/bin/hidden /usr/bin/dqlite-demo");

    // A failed attempt with a wrong key must not block the corrected file.
    let wrong = machines.file("other", [""; 3]);
    let refused = machines.harness(&["lab", "up", "--lab", &wrong, "--adopt"]);
    expect_code(&refused, 254);
    assert!(
        stderr(&refused).contains("ssh-copy-id"),
        "{}",
        stderr(&refused)
    );
    let status = machines.harness(&["lab", "status"]);
    assert!(
        stdout(&status).contains("no lab is up"),
        "{}",
        stdout(&status)
    );
    let right = machines.file("id", [""; 3]);
    expect_code(
        &machines.harness(&["lab", "up", "--lab", &right, "--adopt"]),
        0,
    );
    expect_code(&machines.harness(&["lab", "status"]), 0);

    // A changed key path does not make it another lab, so `--adopt` is not needed again.
    std::fs::rename(machines.at("id"), machines.at("moved")).unwrap();
    let kept = machines.harness(&["lab", "down"]);
    expect_code(&kept, 255);
    assert!(stderr(&kept).contains("--forget"), "{}", stderr(&kept));
    let moved = machines.file("moved", [""; 3]);
    expect_code(&machines.harness(&["lab", "up", "--lab", &moved]), 0);
    expect_code(&machines.harness(&["lab", "down"]), 0);
    std::fs::rename(machines.at("moved"), machines.at("id")).unwrap();
    for index in 0..3 {
        assert!(
            machines.is_untouched(index),
            "an adopted machine is left unchanged"
        );
    }
}

#[test]
fn only_a_lab_that_a_run_created_is_replaced() {
    let folder = Folder::new();
    let run = |arguments: &[&str]| {
        let usual = ["--workload", "bank", "--time-limit", "1"];
        run(&folder, &[&usual, arguments].concat())
    };
    let nodes = || -> usize {
        let status = status();
        status["lab"]["nodes"].as_array().map_or(0, Vec::len)
    };
    run(&["--nodes", "2"]);
    assert_eq!(nodes(), 2);
    let replaced = run(&["--nodes", "1"]);
    assert_eq!(nodes(), 1);
    let message = stderr(&replaced);
    let line = message
        .lines()
        .find(|line| line.contains("in place of the lab that was up"));
    assert!(
        line.is_some_and(|line| line.contains("1 containers") && line.contains("2 containers")),
        "{message}"
    );

    // `--leave-running` and `lab up` both mean that the user wants to keep the lab.
    run(&["--leave-running"]);
    for asked_for in ["left running", "brought up"] {
        let refused = run(&["--nodes", "2"]);
        expect_code(&refused, 254);
        let message = stderr(&refused);
        assert!(
            message.contains("(remedy: harness lab down, then this command again)"),
            "{asked_for}: {message}"
        );
        assert_eq!(nodes(), 1, "{asked_for}");
        expect_code(&lab(&["down"]), 0);
        expect_code(&lab(&["up", "--nodes", "1"]), 0);
    }
    expect_code(&lab(&["down"]), 0);
}

#[test]
fn a_smaller_run_takes_the_first_nodes_of_a_kept_lab() {
    let folder = Folder::new();
    let run = |option| run(&folder, &["--workload=bank", "--time-limit=2", option]);
    expect_code(&lab(&["up", "--nodes=2"]), 0);
    run("--leave-running");
    on("n2", "pgrep dqlite-demo");
    expect_code(&run("--nodes=1"), 0);
    let meta: Value = folder.json("meta.json");
    assert_eq!(meta["nodes"].as_array().map(Vec::len), Some(1));
    on("n2", "! pgrep dqlite-demo");
}
