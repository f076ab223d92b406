//! `total-queue`: what excuses a missing element, and the ways in which Jepsen's clients write a queue's history.

use harness_core::{
    format::{self, Format},
    verdict::{
        CheckResult,
        Verdict::{Invalid, Unknown, Valid},
    },
};
use serde_json::Value;

use crate::common::{edn, judge_edn};

fn check(text: &str) -> CheckResult {
    judge_edn("total-queue", &Value::Null, text)
}

fn put(element: u64) -> String {
    let element = element.to_string();
    edn(0, "enqueue", &element, ("ok", &element), "")
}

fn dequeue(kind: &str, value: &str) -> String {
    edn(0, "dequeue", "nil", (kind, value), "")
}

fn event(process: u64, kind: &str, f: &str, value: &str) -> String {
    format!("{{:process {process}, :type :{kind}, :f :{f}, :value {value}}}\n")
}

#[test]
fn an_indeterminate_dequeue_excuses_only_an_element_that_it_can_have_met() {
    let timeout = |process| edn(process, "dequeue", "nil", ("info", "nil"), "");
    let drain = || edn(1, "drain", "nil", ("info", "nil"), "");
    let empty = || dequeue("ok", "nil");
    let [begins, gives_up] = ["invoke", "info"].map(|kind| event(1, kind, "dequeue", "nil"));
    for (operations, verdict) in [
        (vec![timeout(1), put(7), empty()], Unknown),
        (vec![put(7), timeout(1), empty()], Valid),
        (vec![put(7), empty(), timeout(1)], Unknown),
        (vec![begins.clone(), put(7), gives_up, empty()], Valid),
        (vec![begins, put(7), empty()], Valid),
        (vec![put(7), timeout(1), put(8), timeout(2), empty()], Valid),
        (
            vec![put(7), timeout(1), timeout(2), put(8), empty()],
            Unknown,
        ),
        (
            vec![timeout(1), put(7), put(8), timeout(2), empty()],
            Unknown,
        ),
        (vec![timeout(1), put(7), put(8), empty()], Invalid),
        (vec![put(7), put(8), drain(), empty()], Valid),
        (vec![put(7), drain(), put(8), empty()], Unknown),
    ] {
        let text = operations.concat();
        assert_eq!(check(&text).verdict, verdict, "{text}");
    }
    let result = check(&[put(7), timeout(1), put(8), empty()].concat());
    assert!(result.witnesses[0].story.contains("enqueued 8"));
}

#[test]
fn an_empty_queue_is_known_by_jepsen_s_words() {
    let failed = |value, more| edn(0, "dequeue", "nil", ("fail", value), more);
    for (last, verdict) in [
        (failed(":exhausted", ""), Invalid),
        (failed(":empty", ""), Invalid),
        (failed("nil", ":error :exhausted"), Invalid),
        (failed("nil", ":error :empty"), Invalid),
        (failed(":timeout", ""), Unknown),
        (failed("nil", ""), Unknown),
    ] {
        let text = [put(1), put(2), dequeue("ok", "1"), last].concat();
        assert_eq!(check(&text).verdict, verdict, "{text}");
    }
}

#[test]
fn a_drain_that_logs_its_dequeues_is_judged_by_them() {
    let history = |inside: &[String], (kind, value)| {
        let mut text = put(1) + &put(2) + &event(0, "invoke", "drain", "nil");
        // Another process's operation is open while the drain gives way to its dequeues.
        text += &event(1, "invoke", "dequeue", "nil");
        text += &inside.concat();
        text + &event(1, "ok", "dequeue", "1") + &event(0, kind, "drain", value)
    };
    let (exhausted, timeout) = (("ok", ":exhausted"), ("info", ":timeout"));
    let (second, nothing) = (|| dequeue("ok", "2"), || dequeue("fail", "nil"));
    for (inside, end, verdict) in [
        (vec![second(), nothing()], exhausted, Valid),
        (vec![nothing()], exhausted, Invalid),
        (vec![dequeue("fail", ":timeout")], exhausted, Unknown),
        (vec![second(), second(), nothing()], exhausted, Invalid),
        (vec![event(0, "invoke", "dequeue", "nil")], timeout, Unknown),
    ] {
        let text = history(&inside, end);
        assert_eq!(check(&text).verdict, verdict, "{text}");
    }
    let whole = history(&[second(), nothing()], exhausted);
    assert_eq!(judge_edn("fifo-queue", &Value::Null, &whole).verdict, Valid);
    let twice = history(&[second()], ("ok", "[2]"));
    let error = format::read(twice.as_bytes(), Format::Edn).unwrap_err();
    assert!(error.to_string().contains("keep one of the two"), "{error}");
}
