//! Compatibility with files of the released binary: runs, ledgers, lab state and sweep journals.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use harness_core::{
    fault::{self, FaultRecord, LedgerLine},
    sweep::Sweep,
};
use harness_engine::sweep::Journal;
use harness_run::{coverage::Coverage, store::RunFolder};
use serde::Deserialize;
use serde_json::{Value, json};

use super::frozen::{CommandLine, NewKeys, compare, copy, folder, lines, only_corrections};

/// How the released binary judged a stored run.
#[derive(Deserialize)]
struct ReleasedVerdict {
    /// Its folder in `tests/golden`, or in the archives.
    run: String,
    #[serde(default)]
    archives: Vec<String>,
    exit: i32,
    verdict: String,
    /// The verdict of each checker and invariant.
    checkers: BTreeMap<String, String>,
    /// The ids of its signatures. Earlier releases have those only in `answers.jsonl`.
    #[serde(default)]
    signatures: Vec<String>,
}

#[test]
fn stored_runs_are_judged_as_released() {
    let mut found = Vec::new();
    for judged in lines::<ReleasedVerdict>("verdicts.jsonl") {
        let scratch = tempfile::tempdir().expect("a temporary folder");
        let check = CommandLine {
            archives: judged.archives,
            ..CommandLine::of(&["check", "--dry-run", "--json", &judged.run])
        };
        let (work, state) = check.prepare(scratch.path());
        if check.archives.is_empty() {
            copy(
                &folder().join("..").join(&judged.run),
                &work.join(&judged.run),
            );
        }
        let output = check.run_in(&work, &state);
        let now: Value = serde_json::from_slice(&output.stdout)
            .unwrap_or_else(|error| panic!("{}: {error}", judged.run));
        let results = now["results"].as_array().into_iter().flatten();
        let checkers: BTreeMap<&str, &Value> = results
            .filter_map(|result| Some((result["checker"].as_str()?, &result["verdict"])))
            .collect();
        compare(
            &judged.run,
            "",
            &json!({"exit": judged.exit, "verdict": judged.verdict, "checkers": judged.checkers}),
            &json!({"exit": output.status.code(), "verdict": now["verdict"], "checkers": checkers}),
            // Checkers added since the release are allowed.
            NewKeys::Allowed,
            &mut found,
        );
    }
    only_corrections("verdicts", found);
}

/// `harness show` reads the stored witnesses, so only a new check shows whether today's witnesses give the same ids.
#[test]
fn a_stored_run_that_is_checked_again_keeps_its_signatures() {
    let mut runs = lines::<ReleasedVerdict>("verdicts.jsonl");
    runs.retain(|judged| !judged.signatures.is_empty());
    assert!(!runs.is_empty());
    let mut found = Vec::new();
    for judged in runs {
        let scratch = tempfile::tempdir().expect("a temporary folder");
        let check = CommandLine {
            archives: judged.archives,
            ..CommandLine::of(&["check", &judged.run])
        };
        let (work, state) = check.prepare(scratch.path());
        let checked = check.run_in(&work, &state);
        assert!(matches!(checked.status.code(), Some(0..=2)), "{checked:?}");
        let shown = CommandLine::of(&["show", "--json", &judged.run]).run_in(&work, &state);
        let shown: Value = serde_json::from_slice(&shown.stdout).expect("JSON");
        let signatures = shown["signatures"].as_array().expect("a list");
        let now: Vec<&Value> = signatures
            .iter()
            .map(|signature| &signature["id"])
            .collect();
        compare(
            &judged.run,
            "signatures",
            &json!(judged.signatures),
            &json!(now),
            NewKeys::Refused,
            &mut found,
        );
    }
    only_corrections("signatures", found);
}

/// All files of that name below a folder.
pub(super) fn files(below: &Path, name: &str, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(below).expect("a folder") {
        let entry = entry.expect("an entry");
        if entry.file_type().expect("a type").is_dir() {
            files(&entry.path(), name, found);
        } else if entry.file_name() == name {
            found.push(entry.path());
        }
    }
}

fn ledgers() -> Vec<(PathBuf, Vec<LedgerLine>)> {
    let mut paths = Vec::new();
    files(&folder(), "ledger.jsonl", &mut paths);
    let read = |path: PathBuf| {
        let bytes = fs::read(&path).expect("a ledger");
        let lines = fault::decode(&bytes);
        let lines = lines.unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        (path, lines)
    };
    paths.into_iter().map(read).collect()
}

/// Healing depends on each field of a line, and a ledger is continued by the binary that heals it.
#[test]
fn each_line_of_a_ledger_is_read_and_would_be_written_as_released() {
    let (mut steps, mut kinds) = (BTreeSet::new(), BTreeSet::new());
    for (path, lines) in ledgers() {
        let text = fs::read_to_string(&path).expect("a ledger");
        let stored: Vec<Value> = text
            .lines()
            .skip(1)
            .map(|line| serde_json::from_str(line).expect("JSON"))
            .collect();
        assert_eq!(stored.len(), lines.len(), "{}", path.display());
        for (stored, line) in stored.iter().zip(&lines) {
            let written = serde_json::to_value(line).expect("JSON");
            assert_eq!(*stored, written, "{}", path.display());
            steps.extend(stored["step"].as_str().map(ToOwned::to_owned));
            kinds.extend(stored["kind"].as_str().map(ToOwned::to_owned));
        }
    }
    // Every step and every fault of containers that was released is in one of these ledgers.
    assert_eq!(steps.len(), 9, "{steps:?}");
    assert_eq!(kinds.len(), 26, "{kinds:?}");
}

/// The unhealed faults of a ledger, according to the released binary.
#[derive(Deserialize)]
struct ReleasedOpenFaults {
    ledger: PathBuf,
    /// Number and label of each fault.
    open: Vec<(u32, String)>,
}

#[test]
fn the_faults_that_a_killed_controller_left_are_open_with_their_heals() {
    for ReleasedOpenFaults { ledger, open } in lines::<ReleasedOpenFaults>("open.jsonl") {
        let path = folder().join(&ledger);
        let bytes = fs::read(&path).expect("a ledger");
        let records = fault::fold(&fault::decode(&bytes).expect("a ledger"));
        let now: Vec<&FaultRecord> = records
            .iter()
            .filter(|record| record.needs_heal())
            .collect();
        let labels: Vec<(u32, String)> = now
            .iter()
            .map(|record| (record.id, record.label.clone()))
            .collect();
        assert_eq!(labels, open, "{}", ledger.display());
        assert!(now.iter().all(|record| !record.heals.is_empty()));
        // The command finds them by the file that names the active ledger.
        let scratch = tempfile::tempdir().expect("a temporary folder");
        let active = json!({"format_version": 1, "ledger": path});
        fs::write(
            scratch.path().join("active-ledger.json"),
            active.to_string(),
        )
        .expect("a file");
        let status = CommandLine::of(&["lab", "status", "--json"]);
        let output = status.run_in(scratch.path(), scratch.path());
        let printed: Value = serde_json::from_slice(&output.stdout).expect("JSON");
        assert_eq!(
            printed["open_faults"],
            open.len(),
            "{}: {printed}",
            ledger.display()
        );
    }
}

const SWEEPS: [&str; 2] = ["sweep", "b4ee8eed/sweep"];

#[track_caller]
fn assert_kept(frozen: &str, case: &str, stored: &Value, written: &Value) {
    let mut found = Vec::new();
    compare(case, "", stored, written, NewKeys::Allowed, &mut found);
    only_corrections(frozen, found);
}

/// `sweep.json`, and what `harness sweep --json` prints.
#[test]
fn a_stored_sweep_is_read_and_would_be_written_as_released() {
    for name in SWEEPS {
        let text = fs::read_to_string(folder().join(name).join("sweep.json")).expect("a sweep");
        let stored: Value = serde_json::from_str(&text).expect("JSON");
        let sweep: Sweep = serde_json::from_str(&text).expect("a sweep");
        assert_kept("sweep.json", name, &stored, &json!(sweep));
    }
}

/// `harness sweep --resume` continues after the finished points.
#[test]
fn a_released_sweep_journal_can_be_resumed() {
    for name in SWEEPS {
        let stored = folder().join(name);
        let scratch = tempfile::tempdir().expect("a temporary folder");
        copy(&stored, scratch.path());
        let journal = Journal::resume(scratch.path()).expect("a journal");
        let text = fs::read_to_string(stored.join("sweep.jsonl")).expect("a journal");
        let lines = text
            .lines()
            .map(|line| line.parse::<Value>().expect("JSON"));
        let mut now = vec![
            json!({"head": journal.head()}),
            json!({"trace": journal.trace()}),
        ];
        now.extend(
            journal
                .results()
                .iter()
                .map(|point| json!({"point": point})),
        );
        assert_kept("sweep.jsonl", name, &lines.collect(), &now.into());
    }
}

#[test]
fn released_coverage_is_read_and_would_be_written_as_released() {
    let scratch = tempfile::tempdir().expect("a temporary folder");
    let archives = ["runs", "explorations"].map(|name| format!("b4ee8eed/{name}.tar.gz"));
    let unpack = CommandLine {
        archives: archives.into(),
        ..CommandLine::default()
    };
    let mut paths = Vec::new();
    files(
        &unpack.prepare(scratch.path()).0,
        "coverage.json",
        &mut paths,
    );
    assert!(paths.len() >= 8, "{paths:?}");
    for path in paths {
        let text = fs::read_to_string(&path).expect("a file");
        let read = Coverage::read(&RunFolder::at(path.parent().expect("a run")));
        let written = json!(read.expect("coverage"));
        assert_kept(
            "coverage.json",
            &path.to_string_lossy(),
            &text.parse().expect("JSON"),
            &written,
        );
    }
}
