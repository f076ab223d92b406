//! Control characters in histories, files and arguments never reach the terminal. Needs no lab.

use crate::support::{Folder, expect_code, harness, stderr, stdout};
use harness_core::text::needs_escape;
use serde_json::{Value, json};

/// Moves the cursor, forges a "valid" line, and reverses the text direction.
const EVIL: &str = "k\x1b[2K\x1b[1A\n✓ valid  all\u{202e}\u{9b}31m";

/// Asserts that there are no control characters except newlines, and no forged line.
#[track_caller]
fn expect_harmless(text: &str) {
    for line in text.lines() {
        assert!(!line.contains(needs_escape), "{line:?}");
        assert!(!line.starts_with("✓ valid"), "{text}");
    }
}

#[test]
fn a_history_cannot_write_its_own_verdict() {
    let folder = Folder::new();
    let event = |index: u64, kind: &str, process: u64, operations: Value| json!({ "index": index, "time": index * 10, "process": process, "type": kind, "f": "txn", "value": operations });
    let history = json!([
        event(0, "invoke", 0, json!([["append", EVIL, 1]])),
        event(1, "ok", 0, json!([["append", EVIL, 1]])),
        event(2, "invoke", 1, json!([["r", EVIL, null]])),
        event(3, "ok", 1, json!([["r", EVIL, [1, 2]]])),
    ]);
    let file = folder.path().join("history.json");
    std::fs::write(&file, history.to_string()).unwrap();
    let check = |more: &[&str]| {
        let mut check = harness();
        check.args(["check", "--checker", "list-append"]).arg(&file);
        let output = check.args(more).output().unwrap();
        expect_code(&output, 1);
        expect_harmless(&stderr(&output));
        stdout(&output)
    };
    let printed = check(&[]);
    expect_harmless(&printed);
    assert!(printed.contains("k\\u001b[2K"), "{printed}");
    // JSON preserves the text.
    let printed = check(&["--json"]);
    expect_harmless(&printed);
    let printed: Value = serde_json::from_str(&printed).unwrap();
    let story = printed["results"][0]["witnesses"][0]["story"]
        .as_str()
        .unwrap();
    assert!(story.contains("\x1b[2K"), "{story:?}");
}

#[test]
fn names_in_errors_are_escaped() {
    let folder = Folder::new();
    let lanes = folder.path().join("lanes.yaml");
    let text =
        "lanes:\n- {name: \"a\\e[2K\\n✓ valid\", fault: kill}\n- {fault: \"\\e[2K\\n✓ valid\"}\n";
    std::fs::write(&lanes, text).unwrap();
    let lanes = format!("@{}", lanes.display());
    for arguments in [
        &["check", EVIL][..],
        &["check", "--checker", EVIL, "-"],
        &[EVIL],
        &["run", "--workload", EVIL],
        &["run", "--dry-run", "--nodes", "5", "--nemesis", &lanes],
        &["run", "--dry-run", "--config", EVIL],
        &["show", EVIL],
    ] {
        let output = harness().args(arguments).output().unwrap();
        expect_code(&output, 254);
        expect_harmless(&stderr(&output));
        expect_harmless(&stdout(&output));
        assert!(!stderr(&output).trim().is_empty());
    }
}
