//! Replies that do not match their requests.

use harness_core::{
    format::Format,
    verdict::{HistoryBytes, Unlimited},
};

use super::*;

/// A transaction with this request and reply, followed by others of its process.
fn answered(request: &Value, reply: &Value, later: &Value) -> Vec<Line> {
    let mut lines = vec![(0, "invoke", request.clone()), (0, "ok", reply.clone())];
    for txn in later.as_array().unwrap() {
        lines.extend(alone(0, "ok", txn.clone()));
    }
    lines
}

fn from_bytes(name: &str, lines: &[Line]) -> CheckResult {
    let line = |(process, kind, value): &Line| {
        json!({"process": process, "type": kind, "f": "txn", "value": value}).to_string() + "\n"
    };
    let text: String = lines.iter().map(line).collect();
    let source = HistoryBytes {
        bytes: text.as_bytes(),
        format: Format::JepsenJson,
        threads: 0,
        release: &|_| {},
        run: None,
    };
    let checker = registry::checker(name, &Value::Null).unwrap();
    checker.check_bytes(&source, &Unlimited).unwrap().0
}

#[test]
fn a_reply_is_compared_with_its_request() {
    // Each row: what happened, request, reply, later transactions, verdict.
    let table = json!([
        [
            "a dropped write is missed",
            [["r", 3, null], ["w", 3, 7], ["r", 4, null]],
            [["r", 3, null]],
            [[["r", 3, null]]],
            "invalid"
        ],
        [
            "a dropped write is seen",
            [["r", 3, null], ["w", 3, 7]],
            [["r", 3, null]],
            [[["r", 3, 7]]],
            "unknown"
        ],
        [
            "everything is dropped",
            [["w", 3, 7]],
            [],
            [[["r", 3, null]]],
            "invalid"
        ],
        [
            "a read is dropped",
            [["w", 3, 7], ["r", 4, null]],
            [["w", 3, 7]],
            [],
            "unknown"
        ],
        [
            "a read may precede or follow a dropped write",
            [["r", 3, null], ["w", 3, 7], ["r", 3, null]],
            [["r", 3, 7]],
            [],
            "unknown"
        ],
        [
            "another value is reported, and the requested one is read",
            [["w", 3, 7]],
            [["w", 3, 8]],
            [[["r", 3, 7]], [["w", 4, 1]]],
            "unknown"
        ],
        [
            "another value is reported, and another key is stale",
            [["w", 3, 7], ["w", 4, 1]],
            [["w", 3, 8], ["w", 4, 1]],
            [[["r", 4, null]]],
            "invalid"
        ],
        [
            "a write is added",
            [["w", 3, 7]],
            [["w", 3, 7], ["w", 4, 1]],
            [[["r", 4, null]]],
            "unknown"
        ],
        [
            "the system chooses the value",
            [["w", 3, null]],
            [["w", 3, 8]],
            [[["r", 3, 8]]],
            "valid"
        ],
        [
            "the chosen value is dropped",
            [["w", 3, null], ["w", 4, 1]],
            [["w", 4, 1]],
            [[["r", 3, 8]], [["r", 3, null]]],
            "unknown"
        ],
        [
            "keys come in another order",
            [["w", 3, 7], ["r", 4, null]],
            [["r", 4, null], ["w", 3, 7]],
            [[["r", 3, 7]]],
            "valid"
        ],
        [
            "the invocation has no steps",
            null,
            [["w", 3, 7]],
            [[["r", 3, 7]]],
            "valid"
        ],
    ]);
    for row in table.as_array().unwrap() {
        let lines = answered(&row[1], &row[2], &row[3]);
        for name in ["rw-register", "weak-isolation"] {
            let (loaded, streamed) = (
                verified(name, &Value::Null, &lines),
                from_bytes(name, &lines),
            );
            for result in [&loaded, &streamed] {
                let context = format!("{name}: {}: {}", row[0], result.summary);
                assert_eq!(row[4], result.verdict.as_str(), "{context}");
                let noted = result.notes.iter().any(|note| note.kind == "reply-differs");
                assert_eq!(noted, row[4] != "valid", "{context}");
            }
            let located = streamed.summary.contains("operation 0: line 2, column ");
            assert_eq!(located, row[4] == "unknown", "{}", streamed.summary);
        }
    }
}

#[test]
fn lists_and_multi_registers_do_not_pass_with_a_dropped_write() {
    let (reply, later) = (json!([["r", 4, null]]), json!([[["r", 3, null]]]));
    let lines = |write: &str| answered(&json!([[write, 3, 7], ["r", 4, null]]), &reply, &later);
    let lists = verified("list-append", &Value::Null, &lines("append"));
    assert_eq!(lists.verdict, Verdict::Invalid, "{}", lists.summary);
    let options = json!({"model": "multi-register"});
    let object = check("linearizable", &options, &lines("w"));
    assert_eq!(object.verdict, Verdict::Unknown);
    assert!(object.summary.contains("the steps of the request"));
}

#[test]
fn the_verifier_refutes_a_witness_that_ignores_the_request() {
    let later = json!([[["r", 3, [7]]]]);
    let reply = json!([["r", 4, null]]);
    let claim = check(
        "list-append",
        &Value::Null,
        &answered(&reply, &reply, &later),
    );
    assert_eq!(claim.witnesses[0].kind, "unwritten-read");
    let request = json!([["append", 3, 7], ["r", 4, null]]);
    let (history, meta) = (
        history(&answered(&request, &reply, &later)),
        Meta::default(),
    );
    let found = verify(
        &Value::Null,
        &CheckInput::of_history(&history, &meta),
        &claim,
    );
    assert!(matches!(found[0], Verification::Refuted(_)), "{found:?}");
}
