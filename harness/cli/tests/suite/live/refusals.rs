//! Runs that cannot start on real nodes: a missing marker, a cluster that does not form.

use super::lab::{lab, on, run};
use crate::support::{Folder, expect_code, stderr};

/// No run starts, and the message names the node and a remedy.
#[test]
fn a_node_without_our_marker_is_refused() {
    expect_code(&lab(&["up"]), 0);
    on("n3", "mv /etc/harness-node /etc/harness-hidden");
    let folder = Folder::new();
    let output = run(&folder, &["--workload", "bank", "--nemesis", "kill"]);
    expect_code(&output, 255);
    let message = stderr(&output);
    assert!(message.contains("n3 has no marker file"), "{message}");
    assert!(message.contains("remedy"), "{message}");
    assert!(!folder.path().join("runs").exists(), "a run was started");
    expect_code(&lab(&["down"]), 0);
    expect_code(&lab(&["up"]), 0);
    on("n3", "test -e /etc/harness-node");
}

/// A program that ends at once: exit 255, and the logs say why.
#[test]
fn a_cluster_that_does_not_form_leaves_its_logs() {
    expect_code(&lab(&["up"]), 0);
    on(
        "n2",
        "program=$(command -v dqlite-demo) && rm \"$program\" && printf '#!/bin/sh\\necho I break; exit 7\\n' > \"$program\" && chmod +x \"$program\"",
    );
    let folder = Folder::new();
    let output = run(&folder, &["--workload", "bank", "--nemesis", "kill"]);
    expect_code(&output, 255);
    assert!(stderr(&output).contains("I break"), "{}", stderr(&output));
    let log = std::fs::read_to_string(folder.latest().join("logs/n2/dqlite.log"));
    assert!(log.expect("n2's log").contains("I break"));
    let meta = folder.json("meta.json");
    assert!(meta["harness_failures"][0].as_str().is_some(), "{meta}");
    assert!(!folder.latest().join("verdict.json").exists());
}
