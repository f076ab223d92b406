//! What a run concludes after its faults: the members' data, the exits, a removal without an answer.

use std::{fs, process::Output};

use super::lab::{run, run_until_observed};
use crate::support::{Folder, checker, expect_code, stdout};

/// n2 comes back from an older copy than the others.
const OLDER_COPY: &str = r#"
title: One member lacks keys for good
options: {system: etcd, nodes: 3, rate: 10}
steps:
  - {shell: &save "etcdctl --endpoints $HARNESS_ADDRESS:2379 snapshot save $HARNESS_RUN/backup.db", via: n2}
  - wait: 5s
  - load: off
  - {shell: *save, via: n1+n3}
  - {fault: "kill:all", as: down}
  - shell: >-
      net=${HARNESS_ADDRESS%.*}; rm -r $HARNESS_DATA/etcd &&
      etcdctl snapshot restore $HARNESS_RUN/backup.db --name $HARNESS_NODE --data-dir $HARNESS_DATA/etcd
      --initial-advertise-peer-urls http://$HARNESS_ADDRESS:2380
      --initial-cluster n1=http://$net.11:2380,n2=http://$net.12:2380,n3=http://$net.13:2380
    via: n1+n2+n3
reproduced: [checker: crashes]
"#;

/// The leader is cut off before it can commit. With n2 down, only its own log can win the next election.
const LOST_LEADER: &str = r#"
title: A removal loses its leader
options: {nodes: 4, initial: 3}
steps:
  - load: off
  - {fault: "kill:n2"}
  - {fault: "partition:n1", as: cut}
  - {remove: n2, via: n1, force: true, background: true, as: removal, assert: ok}
  - wait: 10s
  - heal: cut
  - await: removal
skip: [recover, settle, probes, final-reads]
"#;

fn run_scenario(folder: &Folder, text: &str, further: &[&str]) -> Output {
    let file = folder.path().join("case.yaml");
    fs::write(&file, text).unwrap();
    run(
        folder,
        &[&["--scenario", file.to_str().unwrap()], further].concat(),
    )
}

#[test]
fn a_member_that_lacks_data_for_good_is_named() {
    let folder = Folder::new();
    let lab = folder.path().join("lab.yaml");
    let text = "provider: lxc\nnodes: 3\nsuite: trixie\nwith: [etcd, nats, ovsdb]\n";
    fs::write(&lab, text).unwrap();
    for (workload, words) in [
        ("set", "n2 lacks data"),
        ("register", "The data of n2 differs"),
    ] {
        let flags = ["--lab", lab.to_str().unwrap(), "--workload", workload];
        let output = run_scenario(&folder, OLDER_COPY, &flags);
        expect_code(&output, 1);
        assert!(stdout(&output).contains(words), "{}", stdout(&output));
    }
}

#[test]
#[ignore = "needs --full"]
fn a_daemon_that_exits_is_reported_and_started_again_up_to_a_limit() {
    const ABORTS: &str = r#"
title: n2 aborts once, and n3 twice
options: {nodes: 3, workload: bank, rate: 10, restarts: 1, recovery-timeout: 10s}
steps:
  - {shell: &abort "read -r pid _ </srv/harness/dqlite/pid; kill -ABRT $pid", via: n2+n3}
  - wait: 1s
  - {check: write, via: n3, within: 60s}
  - {shell: *abort, via: n3}
reproduced: [checker: crashes]
"#;
    let folder = Folder::new();
    expect_code(&run_scenario(&folder, ABORTS, &[]), 1);
    let verdict = folder.json("verdict.json");
    assert_eq!(checker(&verdict, "crashes")["figures"]["crash_count"], 3);
    assert_eq!(checker(&verdict, "lost-writes")["verdict"], "valid");
    let options = &folder.json("meta.json")["workload_options"];
    assert_eq!(options["not_running_at_end"], serde_json::json!(["n3"]));
}

/// Returns the backtrace of n2, after SIGABRT to the thread whose id the shell word gives.
fn abort_thread(thread: &str) -> String {
    let text = format!("title: n2 aborts
options: {{nodes: 3, workload: set, rate: 5, restarts: 0}}
steps:
  - shell: read -r pid _ </srv/harness/dqlite/pid; kill -ABRT {thread}; while [ -e /proc/$pid ]; do sleep 0.1; done
    via: n2
  - wait: 3s
skip: [recover, final-reads]
reproduced: [checker: crashes]");
    let folder = Folder::new();
    expect_code(&run_scenario(&folder, &text, &[]), 1);
    for (archive, file) in [("n1/data", "info.yaml"), ("n2/crash", "bin/dqlite-demo")] {
        let path = folder.latest().join(format!("node-files/{archive}.tar.gz"));
        let listed = std::process::Command::new("tar")
            .arg("-tf")
            .arg(path)
            .output()
            .unwrap();
        assert!(stdout(&listed).contains(file), "{listed:?}");
    }
    fs::read_to_string(folder.latest().join("backtraces/n2.txt")).unwrap()
}

#[test]
fn a_crash_leaves_data_program_and_backtrace() {
    assert!(abort_thread("$pid").contains("SIGABRT"));
}

#[test]
#[ignore = "needs --full, an idle machine"]
fn the_backtrace_of_a_core_goes_past_the_signal_handler_of_go() {
    // dqlite's thread is the one that waits for up to 1,024 events.
    let backtrace = abort_thread(
        "$(until grep -l '^[0-9]* [^ ]* [^ ]* 0x400 ' /proc/$pid/task/*/syscall; do true; done | cut -d/ -f5)",
    );
    assert!(backtrace.contains(" in uv_run "), "{backtrace}");
}

#[test]
#[ignore = "needs --full"]
fn a_valid_run_through_the_go_driver_keeps_no_node_files() {
    let folder = Folder::new();
    let options = "--system=dqlite@app --suite=forky --go-driver --auto-recovery=false --nodes=3 --workload=append --time-limit=3";
    expect_code(&run(&folder, &Vec::from_iter(options.split(' '))), 0);
    assert!(!folder.latest().join("node-files").exists());
}

#[test]
fn without_the_ledger_a_kill_is_no_crash() {
    let folder = Folder::new();
    let options =
        "--nodes=3 --workload=set --rate=5 --nemesis=kill:n3 --interval=6s/1s --time-limit=8";
    let mut child = run_until_observed(&folder, &Vec::from_iter(options.split(' ')));
    fs::remove_file(folder.latest().join("ledger.jsonl")).unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(2));
    let verdict = folder.json("verdict.json");
    let crashes = checker(&verdict, "crashes");
    assert_eq!(crashes["verdict"], "unknown");
    assert!(crashes.to_string().contains("ledger.jsonl"), "{crashes}");
}

#[test]
#[ignore = "needs --full, an idle machine"]
fn a_removal_that_lost_its_leader_is_ok_only_if_it_was_committed() {
    let undone = LOST_LEADER.replace("  - {fault: \"kill:n2\"}\n", "");
    for (text, outcome) in [(LOST_LEADER, "ok"), (&undone, "info")] {
        let folder = Folder::new();
        run_scenario(&folder, text, &[]);
        let events = super::lab::lines(&folder, "history.jsonl");
        let end = events.iter().rfind(|event| event["f"] == "remove").unwrap();
        assert_eq!(end["type"], outcome, "{end}");
    }
}
