//! Function triggers in whole runs on real dqlite.

use serde_json::Value;

use super::{
    defects::assert_only_defects_of_the_product,
    lab::{lines, run},
};
use crate::support::{Folder, checker, expect_code, harness, stderr};

/// Where a joining `dqlite-demo` of bookworm asks the leader to add it.
const ADD: &str = "github.com/canonical/go-dqlite/client.(*Client).Add";

/// The joiner dies at the function's entry and is started again. The ledger names the function.
#[test]
fn a_joiner_is_killed_where_it_asks_to_be_added() {
    let folder = Folder::new();
    let nemesis = format!("kill:subject@join/fn={ADD}");
    let output = run(
        &folder,
        &[
            "--workload",
            "membership",
            "--nemesis",
            &nemesis,
            // Only the first join is killed.
            "--interval",
            "3s/40s",
            "--time-limit",
            "30",
        ],
    );
    let code = output.status.code().expect("an exit code");
    assert!([0, 1].contains(&code), "{code}: {}", stderr(&output));
    assert_only_defects_of_the_product(&folder, Some(code));
    let verdict = folder.json("verdict.json");
    assert_eq!(checker(&verdict, "faults")["verdict"], "valid");
    let ledger = lines(&folder, "ledger.jsonl");
    let steps: Vec<&str> = ledger
        .iter()
        .filter(|line| line["fault"] == 1)
        .filter_map(|line| line["step"].as_str())
        .collect();
    assert_eq!(
        steps,
        [
            "intend",
            "triggered",
            "asked",
            "observed",
            "heal-asked",
            "healed"
        ]
    );
    let of = |step: &str| {
        let line = ledger.iter().find(|line| line["step"] == step);
        line.unwrap_or_else(|| panic!("no {step}: {ledger:?}"))
    };
    let node = of("intend")["nodes"][0].as_str().expect("a node");
    let what = of("triggered")["what"].as_str().expect("a description");
    assert!(
        what.starts_with(&format!("join of {node} invoked"))
            && what.contains("client.(*Client).Add entered, 1st time, pid "),
        "{what}"
    );
    let bound_ns = of("triggered")["bound_ns"].as_u64().expect("a bound");
    assert!(bound_ns > 0);
    let evidence = of("observed")["evidence"][0]["text"]
        .as_str()
        .expect("evidence");
    assert!(
        evidence.contains("gone after SIGKILL at entry 1 of") && evidence.contains(ADD),
        "{evidence}"
    );
    // The kill follows the join's invocation, within the clock's error bound.
    let fired_ns = of("triggered")["fired_ns"].as_u64().expect("a time");
    let history =
        std::fs::read_to_string(folder.latest().join("history.jsonl")).expect("a history");
    let invoked_ns = history
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok())
        .find(|event| event["f"] == "join" && event["value"]["member"] == *node)
        .and_then(|event| event["time_ns"].as_u64())
        .expect("its join");
    assert!(fired_ns + bound_ns >= invoked_ns, "{fired_ns} {invoked_ns}");
    let meta = folder.json("meta.json");
    let expected = meta["nodes"]
        .as_array()
        .expect("nodes")
        .iter()
        .filter(|of| of["name"] == node)
        .flat_map(|of| of["exits"].as_array().expect("exits"))
        .any(|exit| exit["signal"] == 9 && exit["expected"] == true);
    assert!(expected, "{meta}");
}

#[test]
fn a_function_that_is_not_there_is_refused_with_the_nearest_names() {
    let folder = Folder::new();
    let output = run(
        &folder,
        &["--nemesis", "kill:one@fn=main.mian", "--time-limit", "20"],
    );
    expect_code(&output, 254);
    let message = stderr(&output);
    assert!(message.contains("did you mean main.main?"), "{message}");
    let history = std::fs::read_to_string(folder.latest().join("history.jsonl"));
    assert_eq!(history.expect("a history").lines().count(), 1, "no load");
    expect_code(&harness().args(["lab", "heal"]).output().expect("heals"), 0);
}
