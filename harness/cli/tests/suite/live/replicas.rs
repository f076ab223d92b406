//! On each product from a file, a planted defect of one replica is caught. The scenarios are in `replicas/`.

use std::fs;

use crate::support::{Folder, expect_code, harness, stderr};

const SCENARIOS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/suite/live/replicas");

/// Each case has a scenario, the exit code of its run, and the start of its outcome.
fn expect(lab: &str, cases: &[(&str, i32, &str)]) {
    let folder = Folder::new();
    let lab = format!("{{provider: lxc, nodes: 3, {lab}}}");
    fs::write(folder.path().join("lab.yaml"), lab).unwrap();
    for (name, code, outcome) in cases {
        let mut call = harness();
        call.current_dir(folder.path());
        call.args(["run", "--results=.", "--lab=lab.yaml", "--scenario"]);
        let output = call
            .arg(format!("{SCENARIOS}/{name}.yaml"))
            .output()
            .unwrap();
        expect_code(&output, *code);
        let printed = stderr(&output);
        assert!(
            printed.contains(&format!("{name}.yaml: {outcome}")),
            "{printed}"
        );
    }
}

#[test]
#[ignore = "needs --full"]
fn a_replica_of_etcd_nats_or_ovsdb_that_lacks_data_is_invalid() {
    let cases = ["etcd", "nats", "ovsdb"].map(|name| (name, 1, "reproduced"));
    expect("suite: trixie, with: [etcd, nats, ovsdb]", &cases);
}

#[test]
#[ignore = "needs --full"]
fn a_replica_of_valkey_that_lacks_data_is_invalid() {
    expect(
        "suite: trixie, with: [valkey]",
        &[("valkey", 1, "reproduced")],
    );
}

#[test]
#[ignore = "needs --full"]
fn a_dead_replica_of_rabbitmq_is_invalid_and_a_held_message_comes_back() {
    let cases = [
        ("rabbitmq", 1, "reproduced"),
        ("rabbitmq-held", 0, "not reproduced"),
    ];
    expect("suite: forky, with: [rabbitmq]", &cases);
}
