//! Faults on a server that is not the process which the harness started.

use std::fs;

use crate::support::{Folder, expect_code, harness, stderr, stdout};

/// The server is an orphan behind `su -`, with a session and an environment of its own.
const BEHIND_SU: &str = r#"
name: detached
program: sleep
start: su - nobody -s /bin/sh -c "setsid -f sleep 601; exec sleep 602"
write: "true"
settle: 1s
files: [client.py]
options: {bug: none}
client: {run: "python3 -IS {files}/client.py", workloads: [counter]}
"#;
const STEPS: &str = r#"
title: Each fault reaches both processes behind the wrapper
steps:
  - &run {shell: "until [ $(grep -lsx 'Uid:.65534.*' /proc/*/status | xargs -r grep -lx 'State:.S.*' | wc -l) = 2 ]; do sleep 0.1; done", via: n1+n2}
  - {fault: "pause:n1+n2", as: pause}
  - {shell: "grep -lsx 'Uid:.65534.*' /proc/*/status | xargs grep -h State: | xargs", via: n1+n2, matches: 'T .stopped. State: T .stopped.'}
  - heal: pause
  - *run
  - {fault: "kill:n1+n2", as: kill}
  - &gone {shell: "! grep -qsx 'Uid:.65534.*' /proc/*/status", via: n1}
  - heal: kill
  - *run
  - {fault: "stop:n1", as: stop}
  - *gone
  - heal: stop
reproduced: [verdict: invalid]
"#;
/// A step starts the server, as a service manager would.
const STARTED_ELSEWHERE: &str = r#"
ports: [7000]
form:
  - start: true
  - run: setsid -f perl -MIO::Socket -e 'my $s = IO::Socket::INET->new(LocalPort => 7000, Listen => 1); sleep 60' >/dev/null 2>&1
"#;

fn run(system: &str, flag: &str, code: i32) -> String {
    let folder = Folder::new();
    fs::create_dir(folder.path().join("detached")).unwrap();
    for (name, text) in [
        ("lab.yaml", "{provider: lxc, nodes: 2, with: [dqlite]}"),
        ("detached.yaml", system),
        ("detached/client.py", include_str!("planted/client.py")),
        ("steps.yaml", STEPS),
    ] {
        fs::write(folder.path().join(name), text).unwrap();
    }
    let words = "run --results=. --lab=lab.yaml --system=detached.yaml --workload=counter --nodes=2 --concurrency=1 --rate=40";
    let mut call = harness();
    call.current_dir(folder.path()).args(words.split(' '));
    let output = call.args(flag.split(' ')).output().unwrap();
    expect_code(&output, code);
    stdout(&output) + &stderr(&output)
}

#[test]
fn a_fault_counts_only_if_it_reached_the_server() {
    let printed = run(BEHIND_SU, "--scenario=steps.yaml", 0);
    assert!(printed.contains("faults 3 of 3 observed"), "{printed}");
    assert!(printed.contains("not reproduced"), "{printed}");
    let elsewhere = format!("{BEHIND_SU}{STARTED_ELSEWHERE}");
    let kill = "--nemesis=kill:all --interval=1s/1s --time-limit=3";
    let printed = run(&elsewhere, kill, 2);
    assert!(printed.contains("still listens on port 7000"), "{printed}");
    assert!(printed.contains("under user"), "{printed}");
}
