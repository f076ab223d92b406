//! Network, disk, file, resource and clock faults in whole runs on real dqlite.
//!
//! Each fault's effect is checked independently of the harness, while it is active and after healing.

use std::{
    process::Child,
    time::{Duration, Instant},
};

use serde_json::Value;

use super::{
    defects::{assert_only_defects_of_the_product, assert_unexplained_only_by},
    lab::{LIGHT_BANK, count_steps, holds_on, lab, lines, run, run_until_observed},
    process::{signal, worker},
};
use crate::support::{Folder, checker, expect_code, harness, stderr, stdout};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The options of every run here: one fault of six seconds.
const RUN: [&str; 2] = ["--time-limit=15", "--interval=6s/4s"];
/// The same with a fault of 30 seconds.
const LONG_RUN: [&str; 2] = ["--time-limit=37", "--interval=30s/4s"];
/// Options of a run whose controller is killed. Its fault lasts much longer than the node's lease.
const UNATTENDED: [&str; 3] = [
    "--time-limit=300",
    "--interval=200s/4s",
    "--agent-heals-after=6s",
];
/// Time for a node to heal itself: the lease, plus a start of the system.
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

/// Faults that `runs`, `nodes` and `virtual_machines` test.
const ELSEWHERE: [&str; 11] = [
    "delay",
    "power-cut",
    "freeze",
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

/// Lists the faults, and whether the lab supports each given the options of `needs`.
fn catalog() -> Vec<(String, bool)> {
    expect_code(&lab(&["up", "--nodes=3"]), 0);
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

/// Starts a run, and returns it with the fault's node once the fault is observed.
fn start(folder: &Folder, fault: &str, usual: &[&str]) -> (Child, String) {
    // On a busy machine the process can take longer to reach the default limit than the fault lasts.
    let options = match fault {
        "memory" => "/limit=64KiB",
        _ => "",
    };
    let nemesis = format!("--nemesis={fault}{options}:leader");
    let child = run_until_observed(
        folder,
        &[&LIGHT_BANK, usual, &[&nemesis], needs(fault)].concat(),
    );
    let lines = lines(folder, "ledger.jsonl");
    let intend = lines.iter().find(|line| line["step"] == "intend").unwrap();
    (child, intend["nodes"][0].as_str().unwrap().to_owned())
}

fn is_offered(fault: &str) -> bool {
    catalog().contains(&(fault.to_owned(), true))
}

/// Asserts that no fault left anything on any node.
fn assert_clean(fault: &str) {
    let left = "[ -z \"$(ls /var/lib/harness/faults 2>/dev/null)\" ] && ! nft list tables | grep harness && ! tc qdisc show | grep 4841: && ! pgrep -f '[n]etem-serve' \
        && ! find /sys/fs/cgroup -maxdepth 4 -name 'harness-*' | grep . && ! find /srv/harness -name '.harness-*' | grep .";
    assert!(holds_on("all", left), "{fault} left something");
}

/// Makes the tests of each fault.
macro_rules! test_each {
    ($($module:ident $fault:literal,)*) => {
        const TESTED: &[&str] = &[$($fault),*];
        $(mod $module {
            use super::*;

            #[test]
            fn is_seen_from_outside_and_healed() {
                match is_offered($fault) {
                    true => assert_seen_and_healed($fault),
                    false => assert_refused_with_a_remedy($fault),
                }
            }

            #[test]
            #[ignore = "needs --full"]
            fn is_healed_after_the_controller_was_killed() {
                match is_offered($fault) {
                    true => assert_healed_without_the_controller($fault),
                    false => assert_refused_with_a_remedy($fault),
                }
            }
        })*
    };
}

test_each! {
    loss "loss",
    rate "rate",
    slow "slow",
    duplicate "duplicate",
    reorder "reorder",
    corrupt "corrupt",
    disk_full "disk-full",
    slow_io "slow-io",
    io_error "io-error",
    lose_writes "lose-writes",
    stall_io "stall-io",
    fds "fds",
    memory "memory",
    cpu "cpu",
    bitflip "bitflip",
    truncate "truncate",
    remove "remove",
    clock "clock",
}

#[test]
fn every_fault_has_tests_and_most_are_offered_everywhere() {
    let catalog = catalog();
    for (fault, _) in &catalog {
        assert!(TESTED.contains(&fault.as_str()), "add {fault} to test_each");
    }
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
        let offered = (least.to_owned(), true);
        assert!(catalog.contains(&offered), "{least}: {catalog:?}");
    }
}

/// Starts a run, and returns it with the fault's node once the test has seen the fault's effect there.
fn start_and_see(fault: &str) -> (Folder, Child, String) {
    for options in [RUN, LONG_RUN] {
        let folder = Folder::new();
        let (mut child, node) = start(&folder, fault, &options);
        if holds_on(&node, effect(fault)) {
            return (folder, child, node);
        }
        // On a starved machine the look can end after the fault, and then proves nothing.
        let is_over = count_steps(&folder, "heal-asked") > 0;
        assert!(is_over, "{fault} is not seen on {node}");
        child.wait().expect("it ends");
    }
    panic!("{fault} was over each time before the test had looked for it");
}

fn assert_seen_and_healed(fault: &str) {
    let (folder, mut child, node) = start_and_see(fault);
    let code = child.wait().expect("it ends").code();
    let lines = lines(&folder, "ledger.jsonl");
    let steps: Vec<&str> = lines
        .iter()
        .filter_map(|line| line["step"].as_str())
        .collect();
    assert_eq!(
        steps,
        ["intend", "asked", "observed", "heal-asked", "healed"],
        "{lines:#?}"
    );
    let verdict = folder.json("verdict.json");
    assert_eq!(checker(&verdict, "faults")["verdict"], "valid", "{verdict}");
    assert!(
        !holds_on(&node, effect(fault)),
        "{fault} is still seen on {node}"
    );
    assert_clean(fault);
    // Bookworm's raft crashes on a failed write. Only the stack shows that defect, and under sudo many machines keep none.
    let has_no_stack = fault == "io-error" && verdict.to_string().contains("cores-lost");
    let accepted: &[&str] = if has_no_stack { &["crashes"] } else { &[] };
    assert_unexplained_only_by(&folder, code, accepted);
}

/// For each fault: what the node undoes by itself after the controller dies, and what remains.
///
/// The node runs the same scripts as `lab heal`. Only the controller's ledger waits for `lab heal`.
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
const CHANGED: &str = "a file that the system changed since";
/// Exit code of `lab status` while the ledger has an unhealed fault.
const EXIT_FAULTS_LEFT: i32 = 3;
/// Faults after which the node starts the system.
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
fn assert_healed_without_the_controller(fault: &str) {
    let row = SELF_HEALING.iter().find(|(name, ..)| *name == fault);
    let (_, undone, stays) = row.unwrap_or_else(|| panic!("{fault} is not in the table"));
    let folder = Folder::new();
    let (mut child, node) = start(&folder, fault, &UNATTENDED);
    assert!(
        holds_on(&node, effect(fault)),
        "{fault} is not seen on {node}"
    );
    signal(worker(&child), "KILL");
    child.wait().expect("it ends");
    let killed = Instant::now();
    // Its guard ends once it has done its work.
    while !holds_on(&node, "! pgrep -f '[g]uard-watch'") {
        assert!(
            killed.elapsed() < HEALED_WITHIN,
            "{fault}: {node} did not heal itself"
        );
        std::thread::sleep(POLL_INTERVAL);
    }
    // Checked before `lab heal`. The state of a file fault remains if the system changed the file.
    if *stays != CHANGED {
        assert!(
            !holds_on(&node, effect(fault)),
            "{fault} is still seen on {node}: {undone}, by itself; what stays is {stays}"
        );
        assert_clean(fault);
    }
    let runs =
        "read -r pid start </srv/harness/dqlite/pid; grep -qs '^State:.[RSD]' /proc/$pid/status";
    if STARTS.contains(&fault) {
        assert!(
            holds_on(&node, runs),
            "{fault}: {node} did not start the system"
        );
    }
    let status = || harness().args(["lab", "status"]).output().expect("looks");
    expect_code(&status(), EXIT_FAULTS_LEFT);
    let output = harness().args(["lab", "heal"]).output().expect("heals");
    expect_code(&output, 0);
    expect_code(&status(), 0);
    assert!(
        !holds_on(&node, effect(fault)),
        "{fault} is seen again on {node}"
    );
    assert_clean(fault);
    let printed = format!("{}{}", stdout(&output), stderr(&output));
    for text in [
        "healed itself after",
        "its script",
        "healed: nothing of any fault is left",
    ] {
        assert!(printed.contains(text), "{fault}: {printed}");
    }
}

fn assert_refused_with_a_remedy(fault: &str) {
    let folder = Folder::new();
    let mut arguments = [LIGHT_BANK, RUN].concat();
    let nemesis = format!("{fault}:one");
    arguments.extend(["--nemesis", &nemesis]);
    let output = run(&folder, &arguments);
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

/// The system never writes `info.yaml`, so healing restores the flipped byte.
#[test]
fn an_unchanged_file_is_restored() {
    let folder = Folder::new();
    let mut arguments = [LIGHT_BANK, RUN].concat();
    arguments.extend([
        "--nemesis",
        "bitflip/file=info.yaml/kill=no/rejoin=no/at=90%:one",
    ]);
    let output = run(&folder, &arguments);
    assert_only_defects_of_the_product(&folder, output.status.code());
    let lines = lines(&folder, "ledger.jsonl");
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
