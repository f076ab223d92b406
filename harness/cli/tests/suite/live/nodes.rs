//! Node faults and self-healing on real dqlite in the built-in lab.

use std::{
    io::{BufRead, BufReader},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use super::{
    defects::assert_only_defects_of_the_product,
    lab::{LIGHT_BANK, count_steps, lab, ledger, on, run, run_until_observed},
    process::{signal, worker},
};
use crate::support::{Folder, checker, expect_code, harness, stderr, stdout};

const ONE_FAULT: [&str; 2] = ["--time-limit=16", "--interval=6s/4s"];
/// The lease of the nodes' guards in these tests.
const LEASE: &str = "6s";
/// Time for every guard to heal its node and exit: the lease, plus a start of the system.
const HEALED_WITHIN: Duration = Duration::from_secs(30);

fn bank_under(folder: &Folder, nemesis: &str, more: &[&str]) -> std::process::Output {
    let usual = ["--op-timeout=2s", "--nemesis", nemesis];
    run(folder, &[&LIGHT_BANK[..], &usual, more].concat())
}

/// Starts a run and returns once a fault is observed.
fn begin(folder: &Folder, nemesis: &str, more: &[&str]) -> Child {
    let usual = [
        "--op-timeout=2s",
        "--nemesis",
        nemesis,
        "--agent-heals-after",
        LEASE,
    ];
    run_until_observed(folder, &[&LIGHT_BANK[..], &usual, more].concat())
}

#[test]
fn faults_of_processes_are_observed_and_healed() {
    assert_observed_and_healed(
        "restart:one@at=2s,leader-transfer@at=8s,kill:n1+n2@at=14s,pause:minority@at=20s",
        &["--time-limit=27", "--interval=3s/4s"],
        &[
            ("; then process", "was running"),
            (" leads (", "nothing to heal"),
            ("after the instant that was set", "runs"),
            ("in state T after SIGSTOP", "after SIGCONT"),
        ],
    );
}

#[test]
fn a_wipe_is_observed_and_healed() {
    let evidence = [("its data are removed", "rejoined through")];
    assert_observed_and_healed("wipe:one", &ONE_FAULT, &evidence);
}

#[test]
fn a_reboot_in_a_partition_is_observed_and_healed() {
    let evidence = [("rebooted, back", "table inet harness is gone")];
    // The boot unmounts such a data folder, which must not look like a loss.
    let options = [&ONE_FAULT[..], &["--data-size=64MiB"]].concat();
    assert_observed_and_healed("partition:n2,reboot:n2", &options, &evidence);
}

/// The ledger has evidence that is specific to each fault and to its heal.
fn assert_observed_and_healed(nemesis: &str, times: &[&str], evidence: &[(&str, &str)]) {
    let folder = Folder::new();
    let output = bank_under(&folder, nemesis, times);
    let verdict = folder.json("verdict.json");
    assert_eq!(checker(&verdict, "faults")["verdict"], "valid", "{verdict}");
    let ledger = ledger(&folder);
    let count = |step| count_steps(&folder, step);
    assert_eq!(count("observed"), count("intend"), "{ledger}");
    for (seen, healed) in evidence {
        assert!(ledger.contains(seen) && ledger.contains(healed), "{ledger}");
    }
    expect_code(&lab(&["status"]), 0);
    assert_only_defects_of_the_product(&folder, output.status.code());
}

/// `kill -9` of the harness in each fault: the nodes heal themselves, `lab heal` finishes the rest, and the lab is clean.
#[test]
#[ignore = "needs --full"]
fn nodes_heal_themselves_when_the_harness_was_killed() {
    let state = "read -r pid start </srv/harness/dqlite/pid; cut -d' ' -f3 /proc/$pid/stat 2>/dev/null || echo gone";
    for (nemesis, goes_on) in [
        ("partition:n2", true),
        ("kill:n2", true),
        ("stop:n2", true),
        ("pause:n2", true),
        ("restart:n2", true),
        ("reboot:n2", true),
        ("wipe:n2", false),
        ("leader-transfer:n2+n3", true),
    ] {
        let folder = Folder::new();
        let long = ["--time-limit", "300", "--interval", "200s/4s"];
        let mut child = begin(&folder, nemesis, &long);
        signal(worker(&child), "KILL");
        child.wait().unwrap();
        let until = Instant::now() + HEALED_WITHIN;
        let guards = || on("n2", "pgrep -f '[g]uard-watch' | wc -l");
        while guards() != "0" {
            assert!(Instant::now() < until, "{nemesis}: its guard lives");
            std::thread::sleep(Duration::from_millis(500));
        }
        // Checked before `lab heal`.
        let runs = !["T", "gone"].contains(&on("n2", state).as_str());
        assert_eq!(runs, goes_on, "{nemesis}");
        assert_eq!(
            on("n2", "nft list tables | grep -c harness || true"),
            "0",
            "{nemesis}"
        );
        if nemesis.starts_with("wipe") {
            assert_eq!(
                on("n2", "ls /srv/harness/dqlite | grep -cx data || true"),
                "0"
            );
        }
        let healed = lab(&["heal"]);
        expect_code(&healed, 0);
        let printed = stderr(&healed);
        assert_eq!(
            printed.contains("rejoined through"),
            !goes_on,
            "{nemesis}: {printed}"
        );
        assert!(
            !["T", "gone"].contains(&on("n2", state).as_str()),
            "{nemesis}"
        );
        let alone = printed.contains("healed itself after");
        assert_eq!(
            alone,
            !nemesis.starts_with("leader"),
            "{nemesis}: {}",
            stderr(&healed)
        );
        expect_code(&lab(&["status"]), 0);
        expect_code(&lab(&["heal"]), 0);
    }
    let purged = lab(&["heal", "--purge"]);
    expect_code(&purged, 0);
    assert!(
        stderr(&purged).contains("folders are removed"),
        "{}",
        stderr(&purged)
    );
    let left = on(
        "n2",
        "ls /run/harness-agent | grep -vc ^agent-; pgrep -f '[g]uard-watch' | wc -l",
    );
    assert_eq!(left, "0\n0");
}

/// Closes the SSH port between nodes, as behind a bastion. The controller's address ends in `.1`.
const SITE_FIREWALL: &str = "own=$(ip -o -4 addr show dev eth0 | sed 's/.* inet \\([0-9.]*\\)\\/.*/\\1/'); \
    nft \"add table inet site; add chain inet site in { type filter hook input priority 0; }; add rule inet site in ip saddr != ${own%.*}.1 tcp dport 22 drop\"";

#[test]
fn a_partition_heals_where_nodes_do_not_reach_each_other_by_ssh() {
    expect_code(&lab(&["up"]), 0);
    expect_code(&lab(&["exec", "all", "--", "sh", "-c", SITE_FIREWALL]), 0);
    let folder = Folder::new();
    let short = ["--time-limit", "12", "--interval", "4s/4s"];
    let output = bank_under(&folder, "partition:one", &short);
    let opened = lab(&["exec", "all", "--", "nft", "delete table inet site"]);
    expect_code(&opened, 0);
    expect_code(&output, 0);
    let verdict = folder.json("verdict.json");
    assert_eq!(checker(&verdict, "faults")["verdict"], "valid", "{verdict}");
    let ledger = ledger(&folder);
    assert!(
        ledger.contains("\"port\":9001") && ledger.contains("connects to n"),
        "{ledger}"
    );
}

/// With all nodes damaged, none can rejoin. `lab heal` reports that, and its remedy works.
#[test]
fn damage_that_a_killed_run_left_is_named_and_goes_with_the_next_run() {
    let folder = Folder::new();
    let long = ["--time-limit", "300", "--interval", "200s/4s"];
    let mut child = begin(&folder, "truncate:all", &long);
    signal(worker(&child), "KILL");
    child.wait().unwrap();
    for _ in 0..2 {
        let left = lab(&["heal"]);
        expect_code(&left, 3);
        for text in [
            "and changed by the system since",
            "harness run forms a new cluster",
        ] {
            assert!(stderr(&left).contains(text), "{}", stderr(&left));
        }
    }
    let folder = Folder::new();
    let next = bank_under(&folder, "none", &["--time-limit", "3"]);
    expect_code(&next, 0);
    let healed = lab(&["heal"]);
    expect_code(&healed, 0);
    assert!(
        stderr(&healed).contains("nothing of any fault is left"),
        "{}",
        stderr(&healed)
    );
}

/// A harness that hangs for longer than the lease: the node heals itself, and the fault earns no coverage.
#[test]
fn a_self_healed_fault_earns_no_coverage() {
    let folder = Folder::new();
    let mut child = begin(
        &folder,
        "pause:n2",
        &["--time-limit", "45", "--interval", "40s/4s"],
    );
    let worker = worker(&child);
    signal(worker, "STOP");
    let state = "read -r pid start </srv/harness/dqlite/pid; cut -d' ' -f3 /proc/$pid/stat";
    assert_eq!(on("n2", state), "T");
    let until = Instant::now() + HEALED_WITHIN;
    while on("n2", state) == "T" {
        assert!(Instant::now() < until, "it did not heal itself");
        std::thread::sleep(Duration::from_millis(500));
    }
    signal(worker, "CONT");
    // A parent sudo stops with its child and does not continue by itself.
    signal(child.id(), "CONT");
    // Clients that miss their deadlines are reported as a failure of the harness.
    let code = child.wait().unwrap().code();
    assert!(matches!(code, Some(1 | 2 | 255)), "{code:?}");
    assert!(ledger(&folder).contains("\"step\":\"self-healed\""));
    let verdict = folder.json("verdict.json");
    assert_eq!(
        checker(&verdict, "faults")["verdict"],
        "unknown",
        "{verdict}"
    );
    expect_code(&lab(&["status"]), 0);
}

/// The membership workload tracks members itself and would miss the rejoin.
#[test]
fn a_wipe_among_changes_of_the_membership_is_refused() {
    let folder = Folder::new();
    let output = run(&folder, &["--nemesis", "wipe:one", "--time-limit", "20"]);
    expect_code(&output, 254);
    assert!(
        stderr(&output).contains("--workload"),
        "{}",
        stderr(&output)
    );
    assert!(!folder.path().join("runs").exists(), "a run was started");
}

/// Kills a container of the built-in lab, like a power cut.
fn cut_power(node: &str) {
    let state = std::env::var("HARNESS_STATE").unwrap();
    let stop = [
        "lxc-stop".to_owned(),
        "-k".to_owned(),
        "-P".to_owned(),
        format!("{state}/nodes"),
        "-n".to_owned(),
        format!("harness0-{node}"),
    ];
    let sudo: &[&str] = match rustix::process::geteuid().is_root() {
        true => &[],
        false => &["sudo", "-n"],
    };
    let words = sudo.iter().copied().chain(stop.iter().map(String::as_str));
    let words: Vec<&str> = words.collect();
    let stopped = Command::new(words[0]).args(&words[1..]).status().unwrap();
    assert!(stopped.success(), "{words:?}");
}

/// The dead node is reported during the load and first in the verdict. The system is not blamed.
#[test]
fn a_machine_that_dies_makes_the_run_unknown() {
    let folder = Folder::new();
    let mut child = harness()
        .args([
            "run",
            "--workload",
            "bank",
            "--rate=20",
            // On a busy machine the harness waits longer before it calls a node silent.
            "--time-limit=35",
            "--results",
        ])
        .arg(folder.path())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
    let mut said = |word: &str| {
        let mut lines = lines.by_ref().map(Result::unwrap);
        lines.find(|line| line.contains(word) || line.contains("load done"))
    };
    said("load").expect("the load begins");
    cut_power("n2");
    let named = said("n2 has not answered for").expect("the run goes on");
    assert!(named.starts_with("n2 "), "only after the load: {named}");
    // A full pipe would block the run.
    std::thread::spawn(move || lines.map_while(Result::ok).for_each(drop));
    let output = child.wait_with_output().unwrap();
    expect_code(&output, 2);
    let text = stdout(&output);
    let first = text.lines().next().unwrap();
    assert!(
        first.starts_with("unknown  n2 has not answered since "),
        "{text}"
    );
    let summary = std::fs::read_to_string(folder.latest().join("summary.md")).unwrap();
    assert!(
        summary
            .lines()
            .next()
            .unwrap()
            .contains("n2 has not answered since ")
    );
    let verdict = folder.json("verdict.json");
    for name in ["completeness", "availability", "crashes", "logs"] {
        assert_eq!(
            checker(&verdict, name)["verdict"],
            "unknown",
            "{name}: {verdict}"
        );
    }
    let again = harness()
        .arg("check")
        .arg(folder.latest())
        .output()
        .unwrap();
    expect_code(&again, 2);
    assert_eq!(folder.json("verdict.json")["verdict"], "unknown");
    // The faults are still listed, without the lab's support for them.
    let listed = harness().args(["faults", "kill"]).output().unwrap();
    expect_code(&listed, 0);
    assert!(
        stderr(&listed).contains("cannot ask the lab"),
        "{}",
        stderr(&listed)
    );
}
