//! The main job on machines that the harness did not create, set up as an administrator would: a user with sudo
//! and no root login, SSH on another port and only from a jump host, IPv6 addresses behind host names, a firewall
//! that opens only the system's ports, and hashed `known_hosts`.
//!
//! The machines are the built-in lab's containers. Needs root, to give the harness a hosts file of its own.

use std::{
    fs,
    path::PathBuf,
    process::{Command, Output, Stdio},
};

use serde_json::Value;

use super::defects::assert_only_defects_of_the_product;
use crate::support::{Folder, checker, expect_code, harness, stderr, stdout};

/// The last container is the jump host.
const MACHINES: usize = 5;
const SSH_PORT: u16 = 2222;
/// dqlite-demo's HTTP interface and its database.
const SYSTEM_PORTS: &str = "8001, 9001";

/// Lists what a machine has: files, mounts, processes, addresses, firewall, queues and control groups.
/// A new IPv6 address is `tentative` for its first seconds.
const INVENTORY: &str = "sudo sh -c 'find / -xdev ! -path \"/run/sudo*\" ! -path \"/var/log/*\"; find /run /dev/shm /sys/fs/cgroup/ -name \"harness*\"; \
    cut -d\" \" -f2 /proc/mounts; ps -eo comm= | grep -vE \"^(sshd|sudo|sh|ps|grep)\"; \
    ip -o address | sed \"s/ tentative//\"; nft -s list ruleset; tc qdisc'";

fn succeed(command: &mut Command) -> String {
    let output = command.stdin(Stdio::null()).output().unwrap();
    expect_code(&output, 0);
    stdout(&output)
}

fn host(number: usize) -> String {
    format!("db{number}.lab.test")
}

fn address(number: usize) -> String {
    format!("fd83:7e57::{number}")
}

struct Site {
    folder: Folder,
    /// The jump host's IPv4 address, the only one that the controller can reach.
    jump: String,
}

impl Site {
    fn new() -> Self {
        let folder = Folder::new();
        let containers = folder.path().join("containers.yaml");
        let nodes = MACHINES + 1;
        // Incus is there only so that its test and this one need one image.
        let image = "suite: trixie\nwith: [dqlite, incus]\npackages: [sudo]";
        let text = format!("provider: lxc\nnodes: {nodes}\n{image}\n");
        fs::write(&containers, text).unwrap();
        succeed(harness().args(["lab", "up", "--lab"]).arg(&containers));
        let status = succeed(harness().args(["lab", "status", "--json"]));
        let status: Value = serde_json::from_str(&status).unwrap();
        let nodes = status["lab"]["record"]["nodes"].as_array().unwrap();
        let site = Self {
            folder,
            jump: nodes[MACHINES]["address"].as_str().unwrap().to_owned(),
        };
        let mut keygen = Command::new("ssh-keygen");
        succeed(
            keygen
                .args(["-q", "-t", "ed25519", "-N", "", "-f"])
                .arg(site.at("id")),
        );
        let mut known_hosts = String::new();
        for (node, number) in nodes.iter().zip(1..) {
            site.set_up(number);
            let name = if number > MACHINES {
                site.jump.clone()
            } else {
                host(number)
            };
            let key = node["access"]["known_by"]["host-key"].as_str().unwrap();
            known_hosts += &format!("[{name}]:{SSH_PORT} {key}\n");
        }
        fs::write(site.at("known_hosts"), known_hosts).unwrap();
        succeed(
            Command::new("ssh-keygen")
                .args(["-H", "-f"])
                .arg(site.at("known_hosts")),
        );
        fs::write(site.at("hosts"), Self::hosts()).unwrap();
        site.write_files();
        site
    }

    fn at(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn hosts() -> String {
        let line = |number| format!("{} {}\n", address(number), host(number));
        (1..=MACHINES).map(line).collect()
    }

    /// Turns a container into such a machine. Root's sshd keeps running as process 1, behind the firewall.
    fn set_up(&self, number: usize) {
        let key = fs::read_to_string(self.at("id.pub")).unwrap();
        let (own, jump, hosts) = (address(number), address(MACHINES + 1), Self::hosts());
        let open = match number > MACHINES {
            true => format!("tcp dport {SSH_PORT} accept"),
            false => format!(
                "ip6 saddr {jump} tcp dport {SSH_PORT} accept\n\
                 ip6 saddr {}-{} tcp dport {{ {SYSTEM_PORTS} }} accept",
                address(1),
                address(MACHINES)
            ),
        };
        let script = format!(
            r#"set -e
useradd -m -s /bin/bash -p '*' ops
echo 'ops ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/ops
install -d -o ops -m 700 /home/ops/.ssh
echo '{key}' >/home/ops/.ssh/authorized_keys
printf '{hosts}' >>/etc/hosts
sysctl -qw net.ipv6.conf.eth0.disable_ipv6=0
ip address add {own}/64 dev eth0 nodad
/usr/sbin/sshd -p {SSH_PORT} -o PermitRootLogin=no -o PidFile=none </dev/null >/dev/null 2>&1
nft -f - <<'RULES'
table inet filter {{
  chain input {{
    type filter hook input priority 0; policy drop;
    iif lo accept
    ct state established,related accept
    icmpv6 type {{ nd-neighbor-solicit, nd-neighbor-advert }} accept
    tcp sport != 22 tcp dport 22 tcp flags != syn accept
    {open}
  }}
}}
RULES
rm -rf /etc/harness-node /root/.ssh /run/harness-agent /var/lib/harness-agent /var/tmp/harness-0 /tmp/harness-0"#
        );
        let node = format!("n{number}");
        succeed(harness().args(["lab", "exec", &node, "--", "sh", "-c", &script]));
    }

    fn write_files(&self) {
        let jump = &self.jump;
        let mut text = format!(
            "provider: ssh\ndefaults:\n  user: ops\n  port: {SSH_PORT}\n  key: id\n  known_hosts: known_hosts\n  jump: ops@{jump}:{SSH_PORT}\nnodes:\n"
        );
        for number in 1..=MACHINES {
            // The first is given by its address, and its host key is known by its name.
            let address = match number {
                1 => format!("'{}', host: {}", address(1), host(1)),
                _ => host(number),
            };
            text += &format!("  - {{ name: db{number}, address: {address} }}\n");
        }
        fs::write(self.at("lab.yaml"), text).unwrap();
        let folder = self.folder.path().display();
        let config = format!(
            "Host *.lab.test\nProxyJump {jump}\nHost *\nUser ops\nPort {SSH_PORT}\nBatchMode yes\n\
             IdentityFile {folder}/id\nUserKnownHostsFile {folder}/known_hosts\nUpdateHostKeys no\n"
        );
        fs::write(self.at("ssh_config"), config).unwrap();
    }

    /// Runs `harness` as the machines' owner would: it resolves their names, and knows nothing of the containers.
    fn harness(&self, arguments: &[&str]) -> Output {
        let with_hosts = "mount --bind hosts /etc/hosts && exec \"$@\"";
        let mut command = Command::new("unshare");
        command
            .args(["--mount", "sh", "-c", with_hosts, "sh"])
            .arg(env!("CARGO_BIN_EXE_harness"))
            .args(arguments)
            .current_dir(self.folder.path())
            .env("HARNESS_STATE", self.at("state"))
            .env("HARNESS_RESULTS", self.folder.path())
            .env_remove("SSH_AUTH_SOCK");
        command.stdin(Stdio::null()).output().unwrap()
    }

    /// Each line names its machine.
    fn inventory(&self) -> Vec<String> {
        let of = |number| {
            let mut ssh = Command::new("ssh");
            ssh.arg("-F").arg(self.at("ssh_config"));
            let text = succeed(ssh.args([&host(number), INVENTORY]));
            let lines = text.lines().map(|line| format!("db{number}: {line}"));
            lines.collect::<Vec<_>>()
        };
        let mut lines: Vec<String> = (1..=MACHINES).flat_map(of).collect();
        lines.sort();
        lines
    }
}

#[test]
#[ignore = "needs root"]
fn the_main_job_runs_on_locked_down_machines_and_leaves_nothing() {
    let site = Site::new();
    let before = site.inventory();
    expect_code(&site.harness(&["doctor", "--lab", "lab.yaml"]), 0);
    expect_code(
        &site.harness(&["lab", "up", "--lab", "lab.yaml", "--adopt"]),
        0,
    );
    // A process that was just removed, or is about to join, can be neither shifted nor killed. So each is tried twice.
    let nemesis =
        "clock:one@at=1s,partition:one@at=2s,kill:one@at=8s,kill:one@at=13s,clock:one@at=15s";
    let run = format!(
        "run --lab lab.yaml --nemesis {nemesis} --time-limit 20 --interval 4s/3s --seed 1 --leave-running"
    );
    let output = site.harness(&run.split(' ').collect::<Vec<_>>());
    let printed = stdout(&output) + &stderr(&output);
    assert!(matches!(output.status.code(), Some(0..=2)), "{printed}");
    assert_only_defects_of_the_product(&site.folder, output.status.code());
    assert!(
        !printed.contains("do not connect to each other"),
        "{printed}"
    );
    let verdict = site.folder.json("verdict.json");
    for name in ["faults", "completeness", "set-full", "no-lost"] {
        let result = checker(&verdict, name);
        assert_eq!(result["verdict"], "valid", "{result}\n{printed}");
    }
    eprintln!("{}", stdout(&output));
    expect_code(&site.harness(&["lab", "down"]), 0);
    let after = site.inventory();
    let only_in = |one: &[String], other: &[String]| -> Vec<String> {
        let lacking = one.iter().filter(|line| other.binary_search(line).is_err());
        lacking.cloned().collect()
    };
    assert_eq!(
        (only_in(&after, &before), only_in(&before, &after)),
        (vec![], vec![]),
        "added, and removed"
    );
}
