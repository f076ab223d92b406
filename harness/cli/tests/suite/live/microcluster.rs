//! What `harness/manual/products/microcluster.md` describes, on real daemons.

use std::collections::BTreeMap;

use super::{
    defects::{assert_only_defects_of_the_product, assert_unexplained_only_by, try_again},
    lab::{lines, on, run, try_on},
};
use crate::support::{Folder, checker, expect_code, harness, stdout};

const REVERTER: &str =
    "github.com/canonical/microcluster/v2/internal/rest/resources.controlPost.func1";
/// A slow daemon panics when a client of dqlite gives up on it.
const HANG_UP_PANIC: &str = "logs: fatal panic: failed to write connection header";

/// The most members that each source listed on any of the three members, before `end_ns`.
fn largest_views(folder: &Folder, end_ns: Option<u64>) -> BTreeMap<String, usize> {
    let mut largest = BTreeMap::new();
    for view in lines(folder, "views.jsonl") {
        if let (Some(source), Some(members)) = (view["source"].as_str(), view["members"].as_array())
            && view["node"] != "n4"
            && view["end_ns"].as_u64() < end_ns
        {
            let count = largest.entry(source.to_owned()).or_default();
            *count = members.len().max(*count);
        }
    }
    largest
}

#[test]
fn a_joiner_killed_in_its_reverter_leaves_the_sources_in_disagreement() {
    let folder = Folder::new();
    let output = run(
        &folder,
        &[
            "--system=microcluster@v2.2.4",
            "--heartbeat=1s",
            "--fail-by=port-taken",
            &format!("--nemesis=kill:subject@join/fn={REVERTER}"),
            "--changes=none",
            "--time-limit=15",
            "--seed=1",
        ],
    );
    expect_code(&output, 1);
    assert_only_defects_of_the_product(&folder, Some(1));
    if stdout(&output).contains(HANG_UP_PANIC) {
        try_again(&folder, "a member has panicked, so no join got far");
    }
    let verdict = folder.json("verdict.json");
    for (name, expected) in [
        ("faults", "valid"),
        ("availability", "valid"),
        ("three-source-agreement", "invalid"),
        ("no-pending", "invalid"),
    ] {
        assert_eq!(checker(&verdict, name)["verdict"], expected, "{name}");
    }
    assert_eq!(
        folder.json("meta.json")["system_versions"]["microcluster"],
        "v2.2.4"
    );

    // The library's own check sees the same, and refuses an untouched node.
    let history = lines(&folder, "history.jsonl");
    let refused = history.iter().find(|event| {
        event["f"] == "canary-join" && event.to_string().contains("consistency check")
    });
    let sizes = largest_views(&folder, refused.expect("a refusal")["time_ns"].as_u64());
    assert_eq!(
        ["database", "truststore", "raft"].map(|source| sizes[source]),
        [4, 4, 3]
    );

    let verified = harness()
        .args(["check", "--verify"])
        .arg(folder.latest())
        .output();
    let verified = verified.expect("the binary starts");
    expect_code(&verified, 1);
    assert!(stdout(&verified).contains("witnesses prove what they claim"));
}

#[test]
fn a_joiner_that_is_killed_starts_again_without_the_bad_patch() {
    let folder = Folder::new();
    let point = "github.com/canonical/microcluster/v2/internal/db.(*DqliteDB).waitUpgrade";
    let arguments = [
        "--system=microcluster@v2.2.4",
        "--heartbeat=1s",
        "--fail-by=schema-error",
        &format!("--nemesis=kill:subject@join/fn={point}"),
        "--interval=1s",
        "--changes=none",
        "--time-limit=6",
        "--seed=1",
    ];
    let output = run(&folder, &arguments);
    // The only join is made to fail, which leaves `stats` unknown.
    assert_unexplained_only_by(&folder, output.status.code(), &["stats"]);
    let verdict = folder.json("verdict.json");
    assert_eq!(checker(&verdict, "faults")["verdict"], "valid");
    let log = std::fs::read_to_string(folder.latest().join("logs/n4/microcluster.log")).unwrap();
    assert!(!log.contains("Daemon failed to start"), "{log}");
}

#[test]
fn a_products_own_commands_start_wipe_and_remove() {
    let folder = Folder::new();
    let file = folder.path().join("own.yaml");
    let options = "start: OWN_START=1 microd --heartbeat=1s daemon
wipe: echo wiped >>/tmp/own
remove: echo {node} >/tmp/removed && microd remove {node}
";
    std::fs::write(&file, options).unwrap();
    let arguments = [
        "--system=microcluster@v2.2.4",
        "--heartbeat=1s",
        "--only=remove",
        "--initial=4",
        "--leave-running",
        "--microcluster-options",
        file.to_str().unwrap(),
    ];
    let output = run(&folder, &arguments);
    assert_only_defects_of_the_product(&folder, output.status.code());
    on(
        "n1",
        "grep -a OWN_START=1 /proc/$(pgrep -x microd)/environ && grep wiped /tmp/own",
    );
    assert!(stdout(&try_on("all", "cat /tmp/removed")).contains("n4\n"));
    assert!(!on("n1", "microd list").contains("n4"));
}

#[test]
fn the_tours_pass_and_a_hook_that_is_missing_from_a_log_is_noticed() {
    let folder = Folder::new();
    let file = folder.path().join("tours.yaml");
    let steps = "title: Tours and hooks
steps:
  - wait: settled
  - join: n4
  - wait: settled
  - procedure: tour-status:n2
  - procedure: tour-tokens:n2
  - procedure: tour-database:n2
  - procedure: tour-trust:n2
  - procedure: tour-forwarding:n2
  - procedure: tour-listeners:n2
  - procedure: tour-recovery:n2
  - procedure: tour-settings:n2
  - procedure: tour-resets:n2
  - procedure: tour-schemas:n2
  - procedure: tour-servers:n2
  - procedure: tour-repairs:n2
skip: [probes]
reproduced: [checker: requests]
";
    std::fs::write(&file, steps).unwrap();
    let scenario = format!("--scenario={}", file.display());
    let system = "--system=microcluster@v2.2.4";
    let output = run(
        &folder,
        &[
            system,
            "--heartbeat=1s",
            "--fast-keys",
            "--initial=3",
            &scenario,
        ],
    );
    // The scenario skips the canary.
    assert_unexplained_only_by(&folder, output.status.code(), &["membership-progress"]);
    let history = lines(&folder, "history.jsonl");
    let is_tour =
        |event: &&serde_json::Value| event["f"].as_str().is_some_and(|f| f.starts_with("tour-"));
    let passed = history
        .iter()
        .filter(is_tour)
        .filter(|event| event["type"] == "ok");
    let passed = passed.count();
    if passed < 12 && stdout(&output).contains(HANG_UP_PANIC) {
        try_again(&folder, "a member has panicked during the tours");
    }
    assert_eq!(passed, 12);

    let log = folder.latest().join("logs/n2/microcluster.log");
    let text = std::fs::read_to_string(&log).unwrap();
    std::fs::write(
        &log,
        text.replace("on-new-member name n4", "on-new-member name n9"),
    )
    .unwrap();
    let mut check = harness();
    let checked = check
        .args(["check", "--verify", "--checker=requests"])
        .arg(folder.latest());
    let checked = checked.output().unwrap();
    expect_code(&checked, 1);
    assert!(stdout(&checked).contains("skipped the hook on-new-member"));
}
