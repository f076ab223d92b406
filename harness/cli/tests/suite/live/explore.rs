//! Explorations of real clusters. They may meet any defect, so no verdict is asserted.

use std::{fs, path::Path, process::Command};

use serde_json::Value;

use crate::support::{Folder, harness};

fn summary(folder: &Folder, arguments: &[&str]) -> Value {
    let mut command = harness();
    let output = command
        .args(arguments)
        .arg("--json")
        .current_dir(folder.path())
        .output()
        .unwrap();
    assert!(matches!(output.status.code(), Some(0..=2)), "{output:?}");
    serde_json::from_slice(&output.stdout).unwrap()
}

#[test]
fn shards_watch_functions_and_their_merge_has_what_both_reached() {
    let folder = Folder::new();
    let shard = |part: &str, results: &str| {
        let common = [
            "explore",
            "--settle=5s",
            "--nodes=4",
            "--kinds=episodes",
            "--max-episodes=2",
            "--no-shrink",
        ];
        summary(
            &folder,
            &[&common[..], &[part, results, "--kept=kept.json"]].concat(),
        )
    };
    let first = shard("--shard=1/2", "--results=one");
    assert_eq!(first["runs"][0]["episode"], "load only");
    let second = shard("--shard=2/2", "--results=two");
    let functions = |summary: &Value, at: fn(&[Value]) -> Option<&Value>| {
        let points = summary["exploration"]["curves"][1]["points"]
            .as_array()
            .unwrap();
        at(points).unwrap()[1].as_u64().unwrap()
    };
    let reached = functions(&first, <[_]>::last);
    assert!(reached > 0, "{first}");
    assert_eq!(functions(&second, <[_]>::first), reached);

    let merged = summary(&folder, &["campaign", "merge", "one", "two"]);
    assert_eq!(merged["counts"]["planned"], 2);
    assert_eq!(
        functions(&merged, <[_]>::last),
        functions(&second, <[_]>::last)
    );
    let page = fs::read_to_string(folder.path().join("results/campaigns/latest/report.html"));
    assert!(page.unwrap().contains("Never entered: "));
}

#[test]
#[ignore = "needs --full"]
fn a_survey_reaches_every_situation_that_applies() {
    let folder = Folder::new();
    let arguments = ["survey", "--system=dqlite@app", "--nodes=4", "--jobs=3"];
    let survey = &summary(&folder, &arguments)["survey"];
    let situations = survey["situations"].as_array().unwrap();
    let count = |status: &str| {
        situations
            .iter()
            .filter(|it| it["status"] == status)
            .count()
    };
    assert_eq!(count("not-reached"), 0, "{survey}");
    assert!(count("passed") * 2 > situations.len(), "{survey}");
    let left_out = survey["left_out"].to_string();
    assert!(left_out.contains("serve/5/all-up"), "{left_out}");
}

#[test]
#[ignore = "needs --full"]
fn the_nightly_carries_its_kept_episodes() {
    let folder = Folder::new();
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../.github/nightly/explore");
    let output = Command::new(script)
        .args(["dqlite", "--kinds=episodes"])
        .env("NIGHTLY_HARNESS", env!("CARGO_BIN_EXE_harness"))
        .env("NIGHTLY_BUDGET", "2m")
        .env("NIGHTLY_JOBS", "2")
        .env("NIGHTLY_OUT", folder.path())
        .output()
        .unwrap();
    assert!(matches!(output.status.code(), Some(0 | 1)), "{output:?}");
    let kept = fs::read(folder.path().join("carried/kept.json")).unwrap();
    let kept: Value = serde_json::from_slice(&kept).unwrap();
    assert!(!kept["kept"].as_array().unwrap().is_empty());
}
