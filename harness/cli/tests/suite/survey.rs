//! `survey --dry-run`. Needs no lab.

use serde_json::{Value, json};

use crate::released::frozen::CommandLine;

fn plan(line: &str) -> Value {
    let line = format!("{line} --dry-run --json");
    CommandLine::of(&Vec::from_iter(line.split(' '))).json()
}

#[test]
fn an_exploration_begins_with_all_that_a_survey_tries() {
    let alone = plan("survey --system microcluster --heartbeat 2s");
    let search = plan("explore --system microcluster --heartbeat 2s");
    assert_eq!(alone["name"], "survey microcluster trixie");
    assert_eq!(alone["options"], search["options"]);
    let [situations, all] = [&alone, &search].map(|plan| plan["survey"].as_array().unwrap());
    let (first, later) = all.split_at(situations.len());
    assert!(situations.iter().all(|it| first.contains(it)) && !later.is_empty());
    for name in [
        "join-via-leader/1/all-up",
        "remove-leader-via-follower/2/all-up",
        "join-via-follower/3/all-stopped",
        "force-remove-dead-via-leader/5/follower-down",
    ] {
        assert!(situations.contains(&json!(name)), "{name}: {alone}");
    }
}
