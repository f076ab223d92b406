//! Loads stored runs for the membership checker.
//!
//! The folders here are runs on real systems without their data operations and most of their samples.
//! `false-result.json` is a wrong result that an earlier version gave and its verifier confirmed.

use std::{
    fs,
    path::{Path, PathBuf},
};

use harness_checkers::{registry, selftest::membership::ModelRun, verify::Verification};
use harness_core::{
    fault,
    verdict::{CheckInput, CheckResult},
    view,
};
use serde_json::Value;

pub fn folder(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/recorded")
        .join(name)
}

pub fn load(folder: &Path) -> ModelRun {
    let read = |name: &str| fs::read(folder.join(name)).unwrap();
    let history = String::from_utf8(read("history.jsonl")).unwrap();
    let events = history.lines().skip(1);
    ModelRun {
        events: events
            .map(|line| serde_json::from_str(line).unwrap())
            .collect(),
        views: view::decode(&read("views.jsonl")).unwrap().0,
        faults: fault::fold(&fault::decode(&read("ledger.jsonl")).unwrap()),
        meta: serde_json::from_slice(&read("meta.json")).unwrap(),
        final_ns: 0,
        began: Default::default(),
    }
}

pub fn false_result(name: &str) -> CheckResult {
    serde_json::from_slice(&fs::read(folder(name).join("false-result.json")).unwrap()).unwrap()
}

pub fn result(run: &ModelRun, checker: &str) -> CheckResult {
    let mut results = run.judge().into_iter();
    results.find(|result| result.checker == checker).unwrap()
}

/// Whether the verifier confirms each witness of a result that has some.
pub fn confirms(run: &ModelRun, result: &CheckResult) -> Vec<bool> {
    let history = run.history();
    let input = CheckInput {
        views: &run.views,
        faults: &run.faults,
        ..CheckInput::of_history(&history, &run.meta)
    };
    let found = registry::verify(&Value::Null, &input, result);
    assert!(!found.is_empty(), "{result:#?}");
    found
        .iter()
        .map(|one| *one == Verification::Confirmed)
        .collect()
}
