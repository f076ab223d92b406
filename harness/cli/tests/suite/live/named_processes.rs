//! Systems with several processes and fixed members.

use std::fs;

use crate::support::{Folder, expect_code, harness, stdout};

const RUN: &str = "run --results=. --system=proxied.yaml --concurrency=2 --rate=40 --seed=1";
const STEPS: &str = r#"
title: Each process is held by its own faults
steps:
  - {shell: "od -An -tx1 $HARNESS_FILES/tools/deep/key", via: n4, matches: ff 00 0d 0a}
  - {fault: "kill/process=proxy:all", as: proxies}
  - {shell: "pgrep -c -u root -x etcd; ! pgrep -u nobody", via: n3, matches: ^1}
  - {fault: "kill:n3", as: node}
  - {shell: "! pgrep -x etcd", via: n3}
  - heal: node
  - {shell: "pgrep -u root && ! pgrep -u nobody", via: n3}
  - {check: write, via: n3}
  - heal: proxies
  - {shell: "until pgrep -u nobody -x etcd; do sleep 0.1; done; xargs <$HARNESS_DATA/starts", via: n3, matches: n3 nobody nobody}
  - {fault: "wipe:n4", as: disk}
  - heal: disk
  - {shell: "until pgrep -x etcd; do sleep 0.1; done; wc -l <$HARNESS_DATA/starts", via: n4, matches: '\b2\s*$'}
  # The server enters this function all the time.
  - {fault: "kill/process=proxy:n3@fn=time.Now", as: point}
  - {check: write, via: n3}
  - {shell: "curl -m 3 127.0.0.1:23790/health; sleep 3", via: n3}
  - await: point
  - {shell: "pkill -KILL -u root -x etcd; sleep 3", via: n3}
skip: [recover, final-reads]
reproduced: [checker: crashes]
"#;

fn project(with: &str) -> Folder {
    let folder = Folder::new();
    fs::create_dir_all(folder.path().join("proxied/tools/deep")).unwrap();
    let lab = format!("{{provider: lxc, nodes: 4, suite: trixie, with: [{with}]}}");
    for (name, bytes) in [
        ("lab.yaml", lab.as_bytes()),
        ("steps.yaml", STEPS.as_bytes()),
        ("proxied.yaml", include_bytes!("proxied.yaml")),
        (
            "proxied/tools/client.py",
            include_bytes!("../../../../../workloads/systems/etcd/client.py"),
        ),
        ("proxied/tools/deep/key", b"\xff\0\r\n"),
    ] {
        fs::write(folder.path().join(name), bytes).unwrap();
    }
    folder
}

fn expect(folder: &Folder, words: &str, plant: Option<&str>, code: i32, part: &str) -> String {
    let mut call = harness();
    call.current_dir(folder.path())
        .args(words.split(' '))
        .arg("--lab=lab.yaml");
    let output = call
        .args(plant.map(|option| format!("--set={option}")))
        .output()
        .unwrap();
    expect_code(&output, code);
    assert!(stdout(&output).contains(part), "{}", stdout(&output));
    stdout(&output)
}

#[test]
fn a_fault_on_one_process_neither_hits_nor_excuses_another() {
    let folder = project("etcd, nats, ovsdb");
    let printed = expect(
        &folder,
        &format!("{RUN} --scenario=steps.yaml"),
        None,
        1,
        "(server) on n3 was killed by SIGKILL",
    );
    assert!(printed.contains("faults 4 of 4 observed"), "{printed}");
    let page = fs::read_to_string(folder.path().join("runs/latest/report.html")).unwrap();
    assert!(page.contains("The proxy on n3 is killed at the entry of time.Now"));
    assert!(page.contains("(proxy) ended by SIGKILL; caused by the harness"));
}

#[test]
fn a_process_that_does_not_restart_or_that_outlives_its_stop_is_found() {
    let folder = project("etcd, nats, ovsdb");
    let once = Some("plant=mkdir started || exit 7");
    expect(
        &folder,
        &format!("{RUN} --only=restart"),
        once,
        1,
        "(proxy) on n4 exited by itself with code 7",
    );
    // What `start` leaves behind ends with its process, but no fault reaches what another command started.
    let escapes = Some("plant-in-write=setsid -f env -i sleep 600 >/dev/null 2>&1");
    expect(
        &folder,
        "system check proxied.yaml",
        escapes,
        2,
        "outlives the stop, so no fault would reach it: sleep 600",
    );
}

#[test]
#[ignore = "needs --full"]
fn valkey_loses_writes_in_a_failover_and_survives_its_sweeps() {
    let folder = project("valkey");
    let run = "run --system=valkey --seed=1 --time-limit=20 --rate=30 --nemesis";
    let sweep = "sweep --system=valkey --only";
    for (words, code, part) in [
        (
            "system check valkey".to_owned(),
            0,
            "was wiped, and accepts a write again",
        ),
        (
            format!("{run} kill/process=sentinel:all --workload=counter"),
            0,
            "valid",
        ),
        (format!("{run} fds/process=sentinel:n4"), 0, "valid"),
        (
            format!("{run} partition:leader"),
            1,
            "acknowledged elements lost",
        ),
        (
            format!("{sweep} restart --first=2 --json"),
            0,
            r#""restart""#,
        ),
        (
            format!("{sweep} form --at=files --nemesis=lose-writes/process=sentinel --first=2"),
            0,
            "sentinel.conf.*",
        ),
    ] {
        expect(&folder, &words, None, code, part);
    }
}
