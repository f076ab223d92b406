//! `harness check`: multiple targets, error messages and checker aliases.

use crate::support::{Folder, expect_code, harness, stderr, stdout};
use serde_json::{Value, json};

/// Writes a history of `(process, type, f, value)` events and returns its path.
fn history(folder: &Folder, name: &str, events: &[(u64, &str, &str, Value)]) -> String {
    let mut text = "{\"format_version\":1}\n".to_owned();
    for (index, (process, event_type, f, value)) in events.iter().enumerate() {
        let event = json!({
            "index": index, "time_ns": index * 1000, "process": process, "node": "n1",
            "type": event_type, "f": f, "value": value,
        });
        text.push_str(&format!("{event}\n"));
    }
    let path = folder.path().join(name);
    std::fs::write(&path, text).expect("a file");
    path.to_str().expect("a plain path").to_owned()
}

/// A write of 1 followed by a read that returns `seen`.
fn register(folder: &Folder, name: &str, seen: u64) -> String {
    let events = [
        (0, "invoke", "write", json!(1)),
        (0, "ok", "write", json!(1)),
        (1, "invoke", "read", Value::Null),
        (1, "ok", "read", json!(seen)),
    ];
    history(folder, name, &events)
}

fn check(arguments: &[&str]) -> std::process::Output {
    harness()
        .arg("check")
        .args(arguments)
        .output()
        .expect("the binary starts")
}

/// A byte-order mark is skipped with and without `--verify`. Binary input is rejected with a remedy.
#[test]
fn a_bom_is_skipped_and_gzip_is_rejected() {
    let folder = Folder::new();
    let bad = register(&folder, "bad.jsonl", 2);
    let marked = folder.path().join("marked.jsonl");
    let text = std::fs::read_to_string(&bad).expect("what was written");
    std::fs::write(&marked, format!("\u{feff}{text}")).expect("a file");
    let marked = marked.to_str().expect("a plain path");
    for more in [&[][..], &["--verify"]] {
        let arguments = [&["--checker", "linearizable", marked], more].concat();
        expect_code(&check(&arguments), 1);
    }
    let zipped = folder.path().join("h.edn.gz");
    std::fs::write(&zipped, b"\x1f\x8b\x08\0\0").expect("a file");
    let zipped = zipped.to_str().expect("a plain path");
    let refused = check(&["--checker", "linearizable", zipped]);
    expect_code(&refused, 254);
    let message = stdout(&refused) + &stderr(&refused);
    assert!(message.contains("gunzip it first"), "{message}");
}

#[test]
fn jepsens_binary_store_is_named_with_the_file_to_use() {
    let folder = Folder::new();
    let store = folder.path().join("test.jepsen");
    // The header: magic word, version 1, and the offset of the block index.
    std::fs::write(&store, b"JEPSEN\0\0\0\x01\0\0\0\0\0\0\0\x12").expect("a file");
    let store = store.to_str().expect("a plain path");
    for arguments in [&[store][..], &["--checker", "linearizable", store]] {
        let refused = check(arguments);
        expect_code(&refused, 254);
        let message = stdout(&refused) + &stderr(&refused);
        for words in ["Jepsen's binary store", "use history.edn beside it"] {
            assert!(message.contains(words), "{message}");
        }
    }
}

/// Each target gets a line regardless of earlier errors, and the worst exit code wins.
#[test]
fn a_bad_target_does_not_stop_the_others() {
    let folder = Folder::new();
    let (good, bad) = (
        register(&folder, "good.jsonl", 1),
        register(&folder, "bad.jsonl", 2),
    );
    let absent = folder.path().join("absent.jsonl");
    let absent = absent.to_str().expect("a plain path");
    let torn = folder.path().join("torn.jsonl");
    std::fs::write(&torn, "{\"format_version\":1}\n{\"index\":0,\n{}\n").expect("a file");
    let torn = torn.to_str().expect("a plain path");
    let linearizable = ["--checker", "linearizable"];
    let all = check(&[&linearizable[..], &[absent, &good, torn, &bad]].concat());
    expect_code(&all, 254);
    let message = stdout(&all);
    let lines: Vec<&str> = message.lines().collect();
    assert_eq!(lines.len(), 4, "{message}");
    for (line, (word, target)) in lines.iter().zip([
        ("error", absent),
        ("valid", &good),
        ("error", torn),
        ("invalid", &bad),
    ]) {
        assert!(line.contains(word) && line.contains(target), "{line}");
    }
    assert!(lines[0].contains("no such file"), "{message}");
    assert!(lines[2].contains("line 2"), "{message}");
    let all = check(&[&linearizable[..], &["--json", absent, &bad]].concat());
    expect_code(&all, 254);
    let printed: Value = serde_json::from_slice(&all.stdout).expect("JSON");
    assert!(
        printed[0]["error"]
            .as_str()
            .is_some_and(|why| why.contains("no such")),
        "{printed}"
    );
    assert_eq!(printed[1]["verdict"], "invalid", "{printed}");
}

#[test]
fn a_missing_file_is_reported() {
    let folder = Folder::new();
    let results = folder.path().to_str().expect("a plain path");
    for (target, message) in [
        ("absent.jsonl", "no such file, and no such run"),
        (results, "meta.json"),
    ] {
        let output = check(&["--results", results, "--checker", "bank", target]);
        expect_code(&output, 254);
        assert!(stderr(&output).contains(message), "{}", stderr(&output));
    }
    let one = check(&["--json", "--results", results, "absent.jsonl"]);
    expect_code(&one, 254);
    let printed: Value = serde_json::from_slice(&one.stdout).expect("JSON");
    assert!(printed["error"].is_string(), "{printed}");
}

#[test]
fn a_model_that_takes_the_operations_is_named() {
    let folder = Folder::new();
    let events = [
        (0, "invoke", "append", json!(["x", "1"])),
        (0, "ok", "append", json!(["x", "1"])),
        (1, "invoke", "get", json!(["x", null])),
        (1, "ok", "get", json!(["x", "1"])),
    ];
    let file = history(&folder, "store.jsonl", &events);
    let output = check(&["--checker", "linearizable", &file]);
    expect_code(&output, 2);
    assert!(
        stdout(&output).contains("--model key-value"),
        "{}",
        stdout(&output)
    );
    expect_code(
        &check(&["--checker", "linearizable", "--model", "key-value", &file]),
        0,
    );
}

#[test]
fn an_assumed_initial_value_is_reported() {
    let folder = Folder::new();
    let events = [
        (0, "invoke", "txn", json!([["read", "x", null]])),
        (0, "ok", "txn", json!([["read", "x", 0]])),
    ];
    let file = history(&folder, "registers.jsonl", &events);
    let usual = ["--checker", "linearizable", "--model", "multi-register"];
    let output = check(&[&usual[..], &[&file]].concat());
    expect_code(&output, 1);
    assert!(stdout(&output).contains("initial"), "{}", stdout(&output));
    let initial = ["--options", "{\"initial\":{\"x\":0}}"];
    let output = check(&[&usual[..], &initial, &[&file]].concat());
    expect_code(&output, 0);
}

#[test]
fn aliases_select_their_checker() {
    let folder = Folder::new();
    let events = [
        (0, "invoke", "acquire", Value::Null),
        (0, "ok", "acquire", Value::Null),
        (1, "invoke", "acquire", Value::Null),
        (1, "ok", "acquire", Value::Null),
    ];
    let file = history(&folder, "lock.jsonl", &events);
    for (name, checker) in [
        ("lock", "lock"),
        ("mutex", "linearizable"),
        ("owned-mutex", "linearizable"),
    ] {
        let output = check(&["--json", "--checker", name, &file]);
        expect_code(&output, 1);
        let printed: Value = serde_json::from_slice(&output.stdout).expect("JSON");
        assert_eq!(printed["results"][0]["checker"], checker, "{printed}");
    }
    // Knossos's mutex has no owner: it cannot be acquired twice, but any process may release it.
    for (second, third, code) in [("acquire", "release", 1), ("release", "acquire", 0)] {
        let events: Vec<_> = [
            (0, "acquire"),
            (u64::from(second == "release"), second),
            (1, third),
        ]
        .into_iter()
        .flat_map(|(process, f)| ["invoke", "ok"].map(|kind| (process, kind, f, Value::Null)))
        .collect();
        let file = history(&folder, "mutex.jsonl", &events);
        expect_code(&check(&["--checker", "mutex", &file]), code);
    }
    // Two owners can be verified from the history alone.
    let output = check(&["--verify", "--checker", "lock", &file]);
    expect_code(&output, 1);
    let message = stdout(&output);
    assert!(message.contains("verified: 1 of 1 witnesses"), "{message}");
    let made = folder.path().join("set.jsonl");
    let made = made.to_str().expect("a plain path");
    let generate = ["generate", "--workload", "set", "--output", made];
    expect_code(&harness().args(generate).output().expect("it starts"), 0);
    expect_code(&check(&["--checker", "set", made]), 0);
}

#[test]
fn invalid_checker_options_are_rejected() {
    let folder = Folder::new();
    let file = history(&folder, "any.jsonl", &[(0, "invoke", "read", Value::Null)]);
    for (arguments, message) in [
        (
            &["--options", "[1]", "--model", "serializable"][..],
            "options: [1] is not a JSON object",
        ),
        (&["--options", "\"a\""], "is not a JSON object"),
        (&["--model", "nosuch"], "no model is called \"nosuch\""),
    ] {
        for checker in ["list-append", "linearizable"] {
            let output = check(&[&["--checker", checker, &*file][..], arguments].concat());
            expect_code(&output, 254);
            let printed = String::from_utf8_lossy(&output.stderr);
            assert!(printed.contains(message), "{arguments:?}: {printed}");
        }
    }
}

#[test]
fn a_history_comes_from_a_pipe() {
    let folder = Folder::new();
    let text = std::fs::read(register(&folder, "stale.jsonl", 0)).expect("a file");
    for target in ["-", "/dev/stdin"] {
        let mut child = harness()
            .args(["check", "--checker", "linearizable", target])
            .stdin(std::process::Stdio::piped())
            .stdout(std::process::Stdio::piped())
            .stderr(std::process::Stdio::piped())
            .spawn()
            .expect("the binary starts");
        let mut pipe = child.stdin.take().expect("a pipe");
        std::io::Write::write_all(&mut pipe, &text).expect("it is read");
        drop(pipe);
        let output = child.wait_with_output().expect("it ends");
        expect_code(&output, 1);
    }
}

#[test]
fn a_closed_pipe_does_not_change_the_verdict() {
    let folder = Folder::new();
    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    let output = harness()
        .args(["check", "--checker", "linearizable"])
        .arg(register(&folder, "stale.jsonl", 0))
        .stdout(writer)
        .output()
        .expect("the binary starts");
    expect_code(&output, 1);
}

#[test]
fn a_failed_generate_keeps_the_output_file() {
    let folder = Folder::new();
    let kept = folder.path().join("kept.jsonl");
    std::fs::write(&kept, "kept").expect("a file");
    let kept = kept.to_str().expect("a plain path");
    for (arguments, message) in [
        (
            &["--keys", "18446744073709551615"][..],
            "keys must be at most",
        ),
        (&["--reads", "2"], "share of reads must be between 0 and 1"),
        (&["--info", "nan"], "must be between 0 and 1"),
        (
            &["--workload", "rw-register", "--format", "plume"],
            "add --info 0",
        ),
        (
            &["--operations", "2", "--plant", "stale-read"],
            "could not be planted",
        ),
    ] {
        let output = harness()
            .args(["generate", "--output", kept])
            .args(arguments)
            .output()
            .expect("it starts");
        expect_code(&output, 254);
        let printed = stderr(&output);
        assert!(printed.contains(message), "{arguments:?}: {printed}");
        assert_eq!(std::fs::read_to_string(kept).expect("a file"), "kept");
    }
}

/// Exit 0 requires a checked operation. Jepsen's text format is detected, and processes may have names.
#[test]
fn jepsen_text_is_checked_and_no_operations_is_unknown() {
    let folder = Folder::new();
    let text =
        "0\t:invoke\t:write\t2\n0\t:ok\t:write\t2\n1\t:invoke\t:read\tnil\n1\t:ok\t:read\t2\n";
    let failed = text.replace(":ok", ":fail");
    for (name, text, code) in [
        ("valid.txt", text.to_owned(), 0),
        ("stale.txt", text.replace("read\t2", "read\tnil"), 1),
        ("named.txt", text.replace("1\t:", "c1\t:"), 0),
        ("failed.txt", failed, 2),
        ("nemesis.txt", ":nemesis\t:info\t:kill\tnil\n".repeat(3), 2),
    ] {
        let path = folder.path().join(name);
        std::fs::write(&path, text).expect("a file");
        let path = path.to_str().expect("a plain path");
        let output = check(&["--checker", "linearizable", path]);
        expect_code(&output, code);
        let converted = folder.path().join("converted.edn");
        let converted = converted.to_str().expect("a plain path");
        let convert = harness().args(["convert", path, converted]).output();
        expect_code(&convert.expect("the binary starts"), 0);
        expect_code(&check(&["--checker", "linearizable", converted]), code);
    }
}
