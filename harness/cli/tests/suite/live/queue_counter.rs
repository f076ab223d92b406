//! The workloads `queue` and `counter`.

use std::fs;

use crate::support::{Folder, expect_code, harness, stdout};

pub const PLANTED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/suite/live/planted.yaml");
const RUN: &str = "run --results=. --seed=1 --time-limit=2 --concurrency=1 --rate=40 --system";

/// Each line of `cases` has flags, the exit code, and a part of the output.
fn expect(lab: &str, command: &str, system: &str, cases: &str) -> Folder {
    let folder = Folder::new();
    let lab = format!("{{provider: lxc, nodes: 4, {lab}}}");
    fs::write(folder.path().join("lab.yaml"), lab).unwrap();
    for case in cases.lines() {
        let parts = Vec::from_iter(case.split('|').map(str::trim));
        let mut call = harness();
        call.current_dir(folder.path()).args(command.split(' '));
        call.args([system, "--lab=lab.yaml"]);
        let output = call.args(parts[0].split_whitespace()).output().unwrap();
        expect_code(&output, parts[1].parse().unwrap());
        assert!(stdout(&output).contains(parts[2]), "{}", stdout(&output));
    }
    folder
}

#[test]
fn a_loss_is_told_from_a_late_element_and_from_a_stale_read() {
    let cases = r#"--set=bug=late | 0 | warning replicas-not-read
        --set=bug=lose | 1 | 1 lost
        --set=bug=twice --checker-options={"total-queue":{"at_least_once":true}} | 0 | valid
        --set=bug=lose --workload=counter | 1 | the counter ends at
        --set=bug=replica-lacks --workload=counter | 1 | The data of n3 differs
        --set=bug=stale --workload=counter | 0 | warning stale"#;
    let folder = expect("with: [dqlite]", RUN, PLANTED, cases);
    let page = fs::read_to_string(folder.path().join("runs/latest/report.html")).unwrap();
    assert!(page.contains("as reported by the nodes: n2 from"));
    let cases = "--set=bug=twice | 2 | dequeue null should end as fail empty
        --set=bug=stale | 2 | read null should end as ok 5";
    expect("with: [dqlite]", "system check", PLANTED, cases);
}

/// Like NATS 2.10.22, this server answers SIGTERM with the exit code 1.
const EXITS_WITH_ONE: &str = r#"
name: planted
program: sh
start: echo $$ >{run}/pid; exec sh -c "trap 'exit 1' TERM; sleep 600 & wait"
write: "true"
settle: 2s
options: {bug: none}
files: [client.py]
client: {run: "python3 -IS {files}/client.py", workloads: [counter]}
procedures:
  asked:
    steps: [stop: true, start: true]
    evidence: {run: echo done, shows: done}
  unasked:
    steps: [run: "kill $(cat {run}/pid); sleep 1"]
    evidence: {run: echo done, shows: done}
"#;

#[test]
fn an_exit_code_is_no_crash_only_if_a_step_has_stopped_the_server() {
    let files = Folder::new();
    let system = files.path().join("planted.yaml");
    fs::write(&system, EXITS_WITH_ONE).unwrap();
    fs::create_dir(files.path().join("planted")).unwrap();
    let client = include_str!("planted/client.py");
    fs::write(files.path().join("planted/client.py"), client).unwrap();
    let cases = "--only=asked | 0 | valid
        --only=unasked | 1 | exited with code 1";
    let command = "run --results=. --seed=1 --system";
    expect("with: [dqlite]", command, system.to_str().unwrap(), cases);
}

#[test]
#[ignore = "needs --full"]
fn rabbitmq_loses_messages_only_without_confirms() {
    let lab = "suite: forky, with: [rabbitmq]";
    expect(
        lab,
        "system check",
        "rabbitmq",
        "| 0 | runs again from copies",
    );
    let run = "run --workload=queue --seed=1 --rate=40 --time-limit=30 --interval=15s/5s --system";
    let cases = "--nemesis=partition:leader | 0 | valid
        --nemesis=partition:leader --set=confirms=false | 1 | total-queue: lost";
    expect(lab, run, "rabbitmq", cases);
}

#[test]
#[ignore = "needs --full"]
fn an_excuse_goes_no_further_than_its_reason() {
    let cases = "--set=bug=twice | 1 | 1 duplicated
        --set=bug=unsure | 0 | warning maybe-lost
        --set=bug=endless | 1 | unexpected
        --set=bug=never-empty | 2 | the drain did not finish
        --set=bug=replica-lags --workload=counter --model=linearizable | 0 | valid
        --set=bug=twice --workload=counter | 1 | out of bounds
        --set=bug=stale --workload=counter --model=linearizable | 1 | counter as linearizable";
    expect("with: [dqlite]", RUN, PLANTED, cases);
}
