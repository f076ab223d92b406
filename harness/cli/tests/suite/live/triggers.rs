//! Triggers on real dqlite: log, file, query, HTTP, view, time and other lanes.

use harness_core::fault::{FaultRecord, decode, fold};

use super::defects::assert_unexplained_only_by;
use crate::support::{Folder, harness, stderr, stdout};

/// One lane for each trigger, spaced so that they do not interfere.
const LANES: &str = r#"
lanes:
  - name: query
    fault: kill
    target: leader
    start: 2s
    trigger: query=sql:SELECT count(*) > 100 FROM elements
    duration: 3s
    count: 1
  - name: log          # the one that was killed looks for the leader when it comes back
    fault: pause
    target: subject
    start: 2s
    trigger: log=no known leader|connected
    duration: 2s
    count: 1
  - name: with         # struck while it is down: recorded, and nothing more
    fault: pause
    target: subject
    start: {with: query, when: observed, after: 0s}
    duration: 1s
    count: 1
  - name: segment      # who comes back opens a segment of its own
    fault: kill
    target: other
    start: 2s
    trigger: file=created:open-*
    duration: 3s
    count: 1
  - name: view
    fault: partition
    target: subject
    start: 18s
    trigger: view=raft:n1:voter
    duration: 3s
    count: 1
  - name: answer
    fault: kill
    target: subject
    start: 26s
    trigger: query:n2=http:/harness-formed~1
    duration: 3s
    count: 1
"#;

fn fired<'a>(faults: &'a [FaultRecord], what: &str) -> &'a FaultRecord {
    let found = faults.iter().find(|fault| {
        let triggered = fault.triggered.as_ref();
        triggered.is_some_and(|triggered| triggered.what.contains(what))
    });
    found.unwrap_or_else(|| panic!("{what}: {faults:#?}"))
}

#[test]
fn each_trigger_fires_on_real_dqlite() {
    let folder = Folder::new();
    let file = folder.path().join("lanes.yaml");
    std::fs::create_dir_all(folder.path()).unwrap();
    std::fs::write(&file, LANES).unwrap();
    let output = harness()
        .args([
            "run",
            "--workload",
            "set",
            "--time-limit",
            "36",
            "--rate=50",
            "--seed",
            "7",
        ])
        .arg("--nemesis")
        .arg(format!("@{}", file.display()))
        .arg("--results")
        .arg(folder.path())
        .output()
        .unwrap();
    let code = output.status.code();
    let printed = format!("{}\n{}", stdout(&output), stderr(&output));
    assert!(matches!(code, Some(0..=2)), "{code:?}: {printed}");
    // One lane pauses a node that is down, which cannot be observed.
    assert_unexplained_only_by(&folder, code, &["faults"]);
    let ledger = std::fs::read(folder.path().join("runs/latest/ledger.jsonl")).unwrap();
    let faults = fold(&decode(&ledger).unwrap());
    for (what, target) in [
        ("FROM elements\" gave 1", None),
        ("in /srv/harness/dqlite/dqlite.log of n", None),
        ("/open-", None),
        ("shows n1 voter", Some("n1")),
        ("/harness-formed of n2 answered 200", Some("n2")),
        (") observed", None),
    ] {
        let fault = fired(&faults, what);
        assert!(fault.healed_ns.is_some(), "{what}: {fault:#?}");
        if let Some(node) = target {
            assert_eq!(fault.nodes, [node], "{what}");
        }
        // Only an observed fault has a delay. A node that is already down cannot be killed again.
        assert_eq!(fault.late_ns().is_some(), fault.observed_ns.is_some());
    }
    let held = faults.iter().filter(|fault| fault.took_effect()).count();
    assert!(held >= 4, "{faults:#?}");
    let report = std::fs::read_to_string(folder.path().join("runs/latest/report.html")).unwrap();
    assert!(
        report.contains("waited for raft (socket) of"),
        "the report says what it waited for"
    );
    // The run can be repeated after its folder was moved and the lane file deleted.
    std::fs::remove_file(&file).unwrap();
    let moved = folder.path().join("moved");
    std::fs::rename(folder.latest(), &moved).unwrap();
    let shown = harness().arg("show").arg(&moved).output().unwrap();
    let shown = stdout(&shown);
    let repeat = shown
        .lines()
        .find_map(|line| line.trim().strip_prefix("repeat"));
    let repeat = repeat.unwrap_or_else(|| panic!("{shown}")).trim();
    let copy = moved.join("lanes.yaml");
    assert!(repeat.contains(&format!("@{}", copy.display())), "{repeat}");
    let arguments = repeat.split_whitespace().skip(1);
    let dry = harness()
        .args(arguments)
        .args(["--dry-run", "--json"])
        .output()
        .unwrap();
    let dry: serde_json::Value = serde_json::from_slice(&dry.stdout).expect("JSON");
    let plan = std::fs::read(moved.join("plan.json")).unwrap();
    let plan: serde_json::Value = serde_json::from_slice(&plan).unwrap();
    assert_eq!(dry["plan"], plan);
}
