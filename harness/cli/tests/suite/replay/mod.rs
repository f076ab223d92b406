//! `replay` and `shrink`: recorded plans, the search against flaky oracles, and both commands on simulations.

use std::{fs, path::Path, process::Output};

use serde_json::{Value, json};

mod consent;
mod search;

use crate::support::{Folder, expect_code, golden, harness, stderr, stdout};

const LOST_WRITE: &str = "run --system sim --workload set --plant lost-write --time-limit 1 --rate 500 --seed 1 --nodes 2 --concurrency 2";

/// Runs a command line in `folder`, which is also its results folder.
#[track_caller]
fn call(folder: &Folder, line: &str, code: i32) -> Output {
    let mut command = harness();
    command
        .current_dir(folder.path())
        .env("HARNESS_RESULTS", ".")
        .env("HARNESS_STATE", folder.path().join("state"));
    let output = command.args(line.split(' ')).output().unwrap();
    expect_code(&output, code);
    output
}

#[track_caller]
fn call_json(folder: &Folder, line: &str, code: i32) -> Value {
    serde_json::from_slice(&call(folder, &format!("{line} --json"), code).stdout).unwrap()
}

#[track_caller]
fn refused(folder: &Folder, line: &str, words: &str) {
    let message = stderr(&call(folder, line, 254));
    assert!(message.contains(words), "{words} in {message}");
}

fn read_json(path: &Path) -> Value {
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}

/// A folder that holds `copy/`, with the small files of a run.
fn with_copy(run: &Path) -> Folder {
    let folder = Folder::new();
    fs::create_dir(folder.path().join("copy")).unwrap();
    for file in ["meta.json", "plan.json"] {
        fs::copy(run.join(file), folder.path().join("copy").join(file)).unwrap();
    }
    folder
}

fn edit(folder: &Folder, file: &str, change: impl FnOnce(&mut Value)) {
    let path = folder.path().join(file);
    let mut value = read_json(&path);
    change(&mut value);
    fs::write(path, value.to_string()).unwrap();
}

#[test]
fn released_runs_are_replayed_with_their_plans() {
    let runs = harness_run::store::RunStore::new(&golden("released"), None)
        .list()
        .unwrap();
    assert!(runs.len() >= 12);
    for run in runs {
        let folder = with_copy(run.folder.folder());
        let replayed = call_json(&folder, "replay copy --dry-run", 0);
        assert_eq!(replayed["plan"], read_json(&run.folder.path("plan.json")));
        let recorded = read_json(&run.folder.path("meta.json"));
        for key in [
            "system",
            "seed",
            "rate",
            "concurrency",
            "time_limit_s",
            "data_layer",
        ] {
            assert_eq!(replayed["config"][key], recorded["config"][key], "{key}");
        }
    }
}

#[test]
fn the_plan_is_replayed_even_if_the_seed_and_lanes_give_another() {
    let folder = with_copy(&golden("killed-joiner"));
    edit(&folder, "copy/meta.json", |meta| {
        meta["repeat"] = json!(["run", "--system", "lxd", "--time-limit", "200"])
    });
    for file in [
        "lanes.yaml",
        "lanes-triggers.yaml",
        "lanes-two-of-four.yaml",
    ] {
        fs::copy(
            golden("released/inputs").join(file),
            folder.path().join("l.yaml"),
        )
        .unwrap();
        let mut drawn = call_json(
            &folder,
            "run --system lxd --nodes 6 --seed 9 --time-limit 200 --nemesis @l.yaml --dry-run",
            0,
        );
        edit(&folder, "copy/plan.json", |plan| {
            *plan = drawn["plan"].clone()
        });
        fs::rename(
            folder.path().join("l.yaml"),
            folder.path().join("copy/lanes.yaml"),
        )
        .unwrap();
        let replayed = call_json(&folder, "replay copy --dry-run", 0);
        assert_eq!(
            replayed["plan"]["faults"],
            drawn["plan"]["faults"].take(),
            "{file}"
        );
    }
}

#[test]
fn bad_input_is_refused_with_its_place() {
    let folder = with_copy(&golden("killed-joiner"));
    for (entries, words) in [
        ("{start: soon, duration: 2s}", "l.yaml:4:"),
        ("{start: 0s, duration: 2s, order: 1 1}", "each once"),
        (
            "{start: 0s, duration: 5s}, {start: 2s, duration: 5s}",
            "still on",
        ),
        ("{start: 59s, duration: 5s}", "raise --time-limit"),
        ("", "lists no fault"),
    ] {
        let text = format!("lanes:\n- fault: kill\n  target: one\n  schedule: [{entries}]\n");
        fs::write(folder.path().join("l.yaml"), text).unwrap();
        refused(&folder, "run --nemesis @l.yaml --dry-run", words);
    }
    refused(
        &folder,
        "run --system sim --skip-operations fly",
        "it has join",
    );
    refused(
        &folder,
        "run --system sim --workload set --skip-operations add,read",
        "no operation is left",
    );
    refused(
        &folder,
        "run --system sim --saved-cluster",
        "cannot be saved",
    );
    refused(&folder, "replay l.yaml", "tar -xf");
    refused(&folder, "shrink copy --confidence 0.95", "such as 95");
    edit(&folder, "copy/plan.json", |plan| {
        plan["faults"][0]["kind"] = json!("melt")
    });
    refused(&folder, "replay copy --dry-run", "copy: plan.json:");
    edit(&folder, "copy/meta.json", |meta| {
        meta["repeat"] = json!(["sweep", "--op", "join"])
    });
    refused(
        &folder,
        "replay copy --dry-run",
        "repeat it with harness sweep --op join",
    );
}

#[test]
fn a_moved_run_fails_again_and_other_versions_are_reported() {
    let folder = Folder::new();
    let run = call_json(&folder, LOST_WRITE, 1);
    fs::rename(folder.latest(), folder.path().join("moved")).unwrap();
    fs::write(folder.path().join("harness.yaml"), "skip-operations: add").unwrap();
    edit(&folder, "moved/meta.json", |meta| {
        meta["system_versions"]["raft"] = json!("0.1")
    });
    let replayed = call_json(&folder, "replay moved --repeat 2 --jobs 2", 1);
    assert_eq!(replayed["again"], json!({"seen": 2, "tries": 2}));
    assert_eq!(replayed["signatures"][0]["id"], run["signatures"][0]["id"]);
    assert_eq!(replayed["signatures"][0]["rate"]["seen"], 2);
    assert_eq!(
        replayed["differences"],
        json!([{"name": "raft", "recorded": "0.1", "now": null}])
    );

    edit(&folder, "moved/meta.json", |meta| {
        meta["repeat"] = json!([
            "run",
            "--system",
            "sim",
            "--workload",
            "set",
            "--time-limit",
            "1"
        ])
    });
    assert!(stdout(&call(&folder, "replay moved", 0)).contains("invalid again in 0 of 1"));
    refused(&folder, "shrink latest", "no failure to shrink");
}

#[test]
fn a_shrunk_simulation_is_a_scenario_that_fails() {
    let folder = Folder::new();
    call(&folder, LOST_WRITE, 1);
    refused(&folder, "shrink --signature 00000000", "no such failure");
    assert_eq!(
        call_json(&folder, "shrink --budget 1ms", 2)["finished"],
        false
    );
    let shrunk = call_json(&folder, "shrink --confirm 0", 0);
    assert_eq!(
        shrunk["result"],
        json!({"faults": [], "operations": ["add"], "clients": 1, "nodes": 1, "time_limit_s": 1})
    );
    let resumed = call_json(&folder, "shrink --confirm 1", 0);
    let (last, earlier) = resumed["tries"].as_array().unwrap().split_last().unwrap();
    assert_eq!(json!(earlier), shrunk["tries"]);
    assert_eq!(last["dimension"], "result");
    let history = folder
        .path()
        .join(last["folder"].as_str().unwrap())
        .join("history.jsonl");
    // Only the final read is left.
    assert_eq!(
        fs::read_to_string(history)
            .unwrap()
            .matches(r#""f":"read""#)
            .count(),
        2
    );
    refused(&folder, "shrink --fresh", "--restart");
    call(
        &folder,
        shrunk["command"]
            .as_str()
            .unwrap()
            .strip_prefix("harness ")
            .unwrap(),
        1,
    );
    assert_eq!(
        call_json(&folder, "replay latest", 1)["scenario"],
        json!({"seen": 1, "tries": 1})
    );
}
