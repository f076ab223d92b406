//! Network, disk, file, resource and clock faults in whole runs on real dqlite. Needs root or `sudo -n`.
//!
//! Each fault's effect is checked independently of the harness, while it is active and after healing.
#![cfg(feature = "live")]

#[cfg(feature = "full")]
mod process;
mod support;

use std::{
    process::{Child, Stdio},
    time::{Duration, Instant},
};

#[cfg(feature = "full")]
use process::{signal, worker};
use serde_json::Value;
use support::{Folder, checker, expect_code, harness, stderr, stdout};

/// How long to wait until a fault is observed, including the time to form the cluster.
const OBSERVE_LIMIT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The options of every run here: one fault of six seconds.
const RUN: [&str; 6] = [
    "--workload",
    "bank",
    "--time-limit",
    "15",
    "--interval",
    "6s/4s",
];
/// Options of a run whose controller is killed. Its fault lasts much longer than the node's lease.
#[cfg(feature = "full")]
const UNATTENDED: [&str; 8] = [
    "--workload",
    "bank",
    "--time-limit",
    "300",
    "--interval",
    "200s/4s",
    "--agent-heals-after",
    "6s",
];
/// Time for a node to heal itself: the lease, plus a start of the system.
#[cfg(feature = "full")]
const HEALED_WITHIN: Duration = Duration::from_secs(30);
/// A data folder that can be full.
const SMALL: [&str; 2] = ["--data-size", "64MiB"];

/// A data folder that can fail.
const LAYERED: [&str; 1] = ["--data-layer"];

/// Returns the run options that `fault` requires.
fn needs(fault: &str) -> &'static [&'static str] {
    match fault {
        "disk-full" | "slow-io" => &SMALL,
        "io-error" | "lose-writes" | "stall-io" => &LAYERED,
        _ => &[],
    }
}

/// Faults that `live` and `live_nodes` test.
const ELSEWHERE: [&str; 8] = [
    "partition",
    "kill",
    "stop",
    "pause",
    "restart",
    "reboot",
    "wipe",
    "leader-transfer",
];

/// Returns a script that succeeds on a node while `fault` is active.
fn effect(fault: &str) -> &'static str {
    match fault {
        "loss" => "nft list tables | grep -q harness_loss_",
        "rate" => "tc qdisc show | grep -q 'htb 4841:'",
        // The fault delays each packet by at least 80 ms, so even the fastest connection is slow.
        "slow" => {
            "own=$(ip -o -4 addr show dev eth0 | sed 's/.* inet \\([0-9.]*\\)\\/.*/\\1/'); peer=${own%.*}.11; [ $peer != $own ] || peer=${own%.*}.12; \
             least=9999; for n in 1 2 3 4 5; do a=$(date +%s%N); bash -c \"exec 3<>/dev/tcp/$peer/22\"; b=$(date +%s%N); \
             ms=$(((b - a) / 1000000)); [ $ms -ge $least ] || least=$ms; done; [ $least -ge 70 ]"
        }
        // The agent's relay replaces netem on kernels that lack it.
        "duplicate" | "reorder" | "corrupt" => {
            "tc qdisc show | grep -q netem || { nft list tables | grep -q harness_netem_ && pgrep -f '[n]etem-serve'; }"
        }
        "disk-full" => {
            "f=/srv/harness/dqlite/data/trial; dd if=/dev/zero of=$f bs=4k count=8 conv=fsync 2>&1 | grep -q 'No space left'; full=$?; rm -f $f; exit $full"
        }
        // A busy machine is slow anyway. Once the freezer is gone, only a write that hangs counts.
        "slow-io" => {
            "f=/srv/harness/dqlite/data/trial; write() { timeout 20 dd if=/dev/zero of=$f bs=4k count=1 conv=fsync 2>/dev/null; }; \
             if ! grep -qs 'faults/[0-9]*/freeze' /proc/[0-9]*/cmdline; then write; ended=$?; rm -f $f; exit $((ended != 124)); fi; \
             slow=1; for n in 1 2 3 4 5 6 7 8; do a=$(date +%s%N); write; b=$(date +%s%N); [ $((b - a)) -lt 150000000 ] || slow=0; sleep 0.15; done; rm -f $f; exit $slow"
        }
        "io-error" => {
            "f=/srv/harness/dqlite/data/trial; : >$f; dd if=/dev/zero of=$f bs=4k count=1 conv=notrunc 2>&1 | grep -q 'Input/output error'; failed=$?; rm -f $f; exit $failed"
        }
        "stall-io" => {
            "f=/srv/harness/dqlite/data/trial; timeout --foreground -s KILL 2 dd if=/dev/zero of=$f bs=4k count=1 2>/dev/null; ended=$?; rm -f $f; [ $ended = 137 ]"
        }
        "lose-writes" => {
            "read -r pid start </srv/harness/dqlite/pid; [ ! -e /proc/$pid ] && [ -s /var/lib/harness/faults/1/done ]"
        }
        "fds" => {
            "read -r pid start </srv/harness/dqlite/pid; [ \"$(awk '/^Max open files/ { print $4 }' /proc/$pid/limits)\" -lt 1000 ]"
        }
        "memory" | "cpu" => {
            "find /sys/fs/cgroup -maxdepth 4 -name 'harness-[0-9]*' 2>/dev/null | grep -q ."
        }
        "bitflip" | "truncate" | "remove" => "[ -s /var/lib/harness/faults/1/done ]",
        // Compares the process's vDSO with the shell's. A child of the shell might be in the middle of exec.
        // If the shell's vDSO is unreadable, the fault appears active forever and the test fails.
        "clock" => {
            "vdso() { at=$(sed -n 's/-.*\\[vdso\\]$//p' /proc/$1/maps); dd if=/proc/$1/mem bs=4096 skip=$((0x$at / 4096)) count=2 2>/dev/null | cksum; }; \
             read -r pid start </srv/harness/dqlite/pid; own=$(vdso $$); is=$(vdso $pid); [ \"${own#* }\" = 8192 ] || exit 0; \
             [ \"${is#* }\" = 8192 ] && [ \"$is\" != \"$own\" ]"
        }
        other => panic!("the test knows no effect of {other}"),
    }
}

fn on(node: &str, script: &str) -> bool {
    let script = format!("PATH=$PATH:/usr/sbin:/sbin; {script}");
    let mut command = harness();
    command.args(["lab", "exec", node, "--", "sh", "-c", &script]);
    command
        .output()
        .expect("the binary starts")
        .status
        .success()
}

/// Lists the faults, and whether the lab supports each given the options of `needs`.
fn catalog() -> Vec<(String, bool)> {
    expect_code(&harness().args(["lab", "up"]).output().expect("up"), 0);
    let output = harness()
        .args(["faults", "--json"])
        .output()
        .expect("faults");
    expect_code(&output, 0);
    let printed: Value = serde_json::from_str(&stdout(&output)).expect("JSON");
    assert_eq!(printed["lab"], true);
    let faults = printed["faults"].as_array().expect("faults");
    let ours = faults
        .iter()
        .filter(|fault| !ELSEWHERE.contains(&name(fault).as_str()));
    ours.map(|fault| {
        let offered = fault["offered"].as_bool().expect("a boolean");
        assert_eq!(
            offered,
            fault["lacking"] == Value::Array(Vec::new()),
            "{fault}"
        );
        let by_run = !needs(&name(fault)).is_empty();
        (name(fault), offered || by_run)
    })
    .collect()
}

fn name(fault: &Value) -> String {
    fault["fault"].as_str().expect("a name").to_owned()
}

fn arguments(fault: &str, run: &[&str]) -> Vec<String> {
    let mut all: Vec<String> = run.iter().map(|word| (*word).to_owned()).collect();
    // On a busy machine the process can take longer to reach the default limit than the fault lasts.
    let options = match fault {
        "memory" => "/limit=64KiB",
        _ => "",
    };
    all.extend(["--nemesis".to_owned(), format!("{fault}{options}:leader")]);
    all.extend(needs(fault).iter().map(|word| (*word).to_owned()));
    all
}

fn start(folder: &Folder, fault: &str, run: &[&str]) -> Child {
    harness()
        .args(["run", "--results"])
        .arg(folder.path())
        .args(arguments(fault, run))
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("the binary starts")
}

fn lines(folder: &Folder) -> Vec<Value> {
    // The folder does not exist until the run starts.
    let Ok(latest) = std::fs::canonicalize(folder.path().join("runs/latest")) else {
        return Vec::new();
    };
    let text = std::fs::read_to_string(latest.join("ledger.jsonl")).unwrap_or_default();
    text.lines()
        .filter_map(|line| serde_json::from_str(line).ok())
        .collect()
}

/// Waits until the fault is observed and returns its node.
fn wait_until_observed(folder: &Folder, fault: &str, child: &mut Child) -> String {
    let began = Instant::now();
    loop {
        let lines = lines(folder);
        if lines.iter().any(|line| line["step"] == "observed") {
            let intend = lines.iter().find(|line| line["step"] == "intend");
            let node = intend.and_then(|line| line["nodes"][0].as_str());
            return node.expect("a node").to_owned();
        }
        let ended = child.try_wait().expect("our child");
        assert!(
            ended.is_none() && began.elapsed() < OBSERVE_LIMIT,
            "{fault} was not observed ({ended:?}): {lines:#?}"
        );
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Asserts that no fault left anything on any node.
fn assert_clean(fault: &str) {
    let left = "[ -z \"$(ls /var/lib/harness/faults 2>/dev/null)\" ] && ! nft list tables | grep harness && ! tc qdisc show | grep 4841: && ! pgrep -f '[n]etem-serve' \
        && ! find /sys/fs/cgroup -maxdepth 4 -name 'harness-*' | grep . && ! find /srv/harness -name '.harness-*' | grep .";
    assert!(on("all", left), "{fault} left something");
}

/// The system's verdict is not asserted.
#[test]
fn every_fault_that_is_offered_is_seen_from_outside_and_healed() {
    let offered: Vec<String> = catalog()
        .into_iter()
        .filter(|(_, is)| *is)
        .map(|(name, _)| name)
        .collect();
    // Every supported kernel offers these.
    for least in [
        "clock",
        "loss",
        "rate",
        "disk-full",
        "io-error",
        "lose-writes",
        "fds",
        "bitflip",
        "truncate",
        "remove",
        "slow",
        "duplicate",
        "reorder",
        "corrupt",
    ] {
        assert!(
            offered.iter().any(|fault| fault == least),
            "{least}: {offered:?}"
        );
    }
    for fault in &offered {
        let folder = Folder::new();
        let mut child = start(&folder, fault, &RUN);
        let node = wait_until_observed(&folder, fault, &mut child);
        assert!(on(&node, effect(fault)), "{fault} is not seen on {node}");
        let code = child.wait().expect("it ends").code();
        let lines = lines(&folder);
        assert!(
            [Some(0), Some(1), Some(2)].contains(&code),
            "{fault}: {code:?} {lines:#?}"
        );
        let steps: Vec<&str> = lines
            .iter()
            .filter_map(|line| line["step"].as_str())
            .collect();
        assert_eq!(
            steps,
            ["intend", "asked", "observed", "heal-asked", "healed"],
            "{fault}: {lines:#?}"
        );
        let verdict = folder.json("verdict.json");
        assert_eq!(
            checker(&verdict, "faults")["verdict"],
            "valid",
            "{fault}: {verdict}"
        );
        assert!(!on(&node, effect(fault)), "{fault} is still seen on {node}");
        assert_clean(fault);
    }
}

/// For each fault: what the node undoes by itself after the controller dies, and what remains.
///
/// The node runs the same scripts as `lab heal`. Only the controller's ledger waits for `lab heal`.
#[cfg(feature = "full")]
const SELF_HEALING: [(&str, &str, &str); 18] = [
    ("loss", "its table is removed", "nothing"),
    ("rate", "the queue is removed", "nothing"),
    ("slow", "the queue or relay is removed", "nothing"),
    ("duplicate", "the queue or relay is removed", "nothing"),
    ("reorder", "the queue or relay is removed", "nothing"),
    ("corrupt", "the queue or relay is removed", "nothing"),
    ("disk-full", "there is room, and the system runs", "nothing"),
    ("slow-io", "the file system is thawed", "nothing"),
    ("io-error", "nothing fails, and the system runs", "nothing"),
    ("lose-writes", "the system runs", "the loss of the writes"),
    ("stall-io", "the held writes complete", "nothing"),
    ("fds", "the limit is as it was", "nothing"),
    ("memory", "the group is removed, the system runs", "nothing"),
    ("cpu", "the group is removed", "nothing"),
    // A node cannot wipe and rejoin itself: that needs a request to a member.
    ("bitflip", "the file is put back", CHANGED),
    ("truncate", "the file is put back", CHANGED),
    ("remove", "the file is put back", CHANGED),
    ("clock", "the functions are as they were", "nothing"),
];
/// Restoring such a file would damage it. `lab heal` rejoins the node instead.
#[cfg(feature = "full")]
const CHANGED: &str = "a file that the system changed since";
/// Exit code of `lab status` while the ledger has an unhealed fault.
#[cfg(feature = "full")]
const EXIT_FAULTS_LEFT: i32 = 3;
/// Faults after which the node starts the system.
#[cfg(feature = "full")]
const STARTS: [&str; 7] = [
    "disk-full",
    "io-error",
    "lose-writes",
    "memory",
    "bitflip",
    "truncate",
    "remove",
];

/// The node heals itself in time, and `lab heal` closes the ledger.
#[cfg(feature = "full")]
#[test]
fn every_fault_is_healed_after_the_controller_was_killed() {
    for (fault, _) in catalog().into_iter().filter(|(_, is)| *is) {
        let row = SELF_HEALING.iter().find(|(name, ..)| *name == fault);
        let (_, undone, stays) = row.unwrap_or_else(|| panic!("{fault} is not in the table"));
        let folder = Folder::new();
        let mut child = start(&folder, &fault, &UNATTENDED);
        let node = wait_until_observed(&folder, &fault, &mut child);
        assert!(on(&node, effect(&fault)), "{fault} is not seen on {node}");
        signal(worker(&child), "KILL");
        child.wait().expect("it ends");
        let killed = Instant::now();
        // Its guard ends once it has done its work.
        while !on(&node, "! pgrep -f '[g]uard-watch'") {
            assert!(
                killed.elapsed() < HEALED_WITHIN,
                "{fault}: {node} did not heal itself"
            );
            std::thread::sleep(POLL_INTERVAL);
        }
        // Checked before `lab heal`. The state of a file fault remains if the system changed the file.
        if *stays != CHANGED {
            assert!(
                !on(&node, effect(&fault)),
                "{fault} is still seen on {node}: {undone}, by itself; what stays is {stays}"
            );
            assert_clean(&fault);
        }
        let runs = "read -r pid start </srv/harness/dqlite/pid; grep -qs '^State:.[RSD]' /proc/$pid/status";
        if STARTS.contains(&fault.as_str()) {
            assert!(on(&node, runs), "{fault}: {node} did not start the system");
        }
        let status = || harness().args(["lab", "status"]).output().expect("looks");
        expect_code(&status(), EXIT_FAULTS_LEFT);
        let output = harness().args(["lab", "heal"]).output().expect("heals");
        expect_code(&output, 0);
        expect_code(&status(), 0);
        assert!(
            !on(&node, effect(&fault)),
            "{fault} is seen again on {node}"
        );
        assert_clean(&fault);
        let printed = format!("{}{}", stdout(&output), stderr(&output));
        for text in [
            "healed itself after",
            "its script",
            "healed: nothing of any fault is left",
        ] {
            assert!(printed.contains(text), "{fault}: {printed}");
        }
    }
}

#[test]
fn unsupported_faults_are_refused_with_a_remedy() {
    let refused: Vec<String> = catalog()
        .into_iter()
        .filter(|(_, is)| !is)
        .map(|(name, _)| name)
        .collect();
    // These need the same kernel feature.
    let netem = ["slow", "duplicate", "reorder", "corrupt"].map(str::to_owned);
    let lacking = netem.iter().filter(|fault| refused.contains(fault)).count();
    assert!([0, netem.len()].contains(&lacking), "{refused:?}");
    // A process's clock can be shifted wherever the lab's containers run.
    assert!(!refused.contains(&"clock".to_owned()), "{refused:?}");
    for fault in refused.iter().filter(|fault| needs(fault).is_empty()) {
        let folder = Folder::new();
        let mut arguments = RUN.to_vec();
        let nemesis = format!("{fault}:one");
        arguments.extend(["--nemesis", &nemesis]);
        let output = folder.run(&arguments);
        expect_code(&output, 254);
        let text = stderr(&output);
        assert!(
            text.contains(&format!("{fault} is not supported on n")),
            "{text}"
        );
        assert!(text.contains("use a kernel"), "{text}");
        let history = std::fs::read_to_string(folder.latest().join("history.jsonl"));
        assert_eq!(history.expect("a history").lines().count(), 1, "no load");
        assert_clean(fault);
    }
}

/// The system never writes `info.yaml`, so healing restores the flipped byte.
#[test]
fn an_unchanged_file_is_restored() {
    expect_code(&harness().args(["lab", "up"]).output().expect("up"), 0);
    let folder = Folder::new();
    let mut arguments = RUN.to_vec();
    arguments.extend([
        "--nemesis",
        "bitflip/file=info.yaml/kill=no/rejoin=no/at=90%:one",
    ]);
    let output = folder.run(&arguments);
    let code = output.status.code();
    assert!(
        [Some(0), Some(1), Some(2)].contains(&code),
        "{}",
        stderr(&output)
    );
    let lines = lines(&folder);
    let healed = lines
        .iter()
        .find(|line| line["step"] == "healed")
        .expect("healed");
    let printed = healed["evidence"].to_string();
    assert!(
        printed.contains("info.yaml is put back as it was"),
        "{printed}"
    );
    assert_clean("bitflip");
}
