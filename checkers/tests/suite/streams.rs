//! `stream`: each rule with a history that breaks it and one that keeps it, in the form of Jepsen's Kafka workload.

use harness_checkers::{registry, verify::Verification};
use harness_core::{
    fault::FaultRecord,
    format::{self, Format},
    meta::Meta,
    verdict::{CheckInput, Unlimited, Verdict},
};
use serde_json::{Value, json};

use crate::common::{judge, judge_edn};

/// Each line is `PROCESS OUTCOME F RESULT`, where the result is in EDN. An operation begins one second after the one
/// before it, and `wait` lets ten more pass. A line that begins with `+` overlaps the one before it.
fn history(lines: &str) -> String {
    let (mut events, mut time_s) = (Vec::new(), 0_u64);
    for line in lines.lines().map(str::trim) {
        let overlaps = line.starts_with('+');
        time_s += if line == "wait" {
            10
        } else {
            u64::from(!overlaps)
        };
        let parts = Vec::from_iter(line.trim_start_matches('+').splitn(4, ' '));
        let [process, outcome, f, result] = parts[..] else {
            continue;
        };
        let event = |kind: &str| {
            let time_ns = time_s * 1_000_000_000;
            format!(
                "{{:process {process}, :type :{kind}, :f :{f}, :value {result}, :time {time_ns}}}\n"
            )
        };
        let at = events.len() - usize::from(overlaps);
        events.insert(at, event("invoke"));
        events.push(event(outcome));
    }
    events.concat()
}

/// The kinds of the witnesses, or else the verdict.
fn judged(options: &Value, lines: &str) -> String {
    let result = judge_edn("stream", options, &history(lines));
    if result.verdict != Verdict::Invalid {
        return result.verdict.as_str().to_owned();
    }
    let mut kinds = Vec::from_iter(result.witnesses.iter().map(|witness| witness.kind.as_str()));
    kinds.sort_unstable();
    kinds.dedup();
    kinds.join(" ")
}

#[track_caller]
fn assert_cases(options: &Value, start: &str, cases: &[(&str, &str)]) {
    for (expected, lines) in cases {
        let found = judged(options, &format!("{start}\n{lines}"));
        assert_eq!(found, *expected, "{lines}");
    }
}

const THREE_SENDS: &str = "0 ok send [[:send 1 [10 :a]]]
    0 ok send [[:send 1 [12 :b]]]
    0 ok send [[:send 1 [13 :c]]]";
const ALL_READ: &str = "9 ok poll [[:poll {1 [[10 :a] [12 :b] [13 :c]]}]]";

#[test]
fn a_poll_gets_the_entries_that_were_sent_and_no_others() {
    let cases = [
        ("valid", ""),
        (
            "diverged",
            "1 ok send [[:send 1 [12 :d]]]\n2 ok poll [[:poll {1 [[12 :d]]}]]",
        ),
        ("valid", "1 info send [[:send 1 [12 :d]]]"),
        ("duplicated", "9 ok poll [[:poll {1 [[14 :a]]}]]"),
        ("unexpected", "9 ok poll [[:poll {1 [[14 :d]]}]]"),
        (
            "valid",
            "1 info send [[:send 1 :d]]\n9 ok poll [[:poll {1 [[14 :d]]}]]",
        ),
        (
            "aborted-read",
            "1 fail send [[:send 1 :d]]\n9 ok poll [[:poll {1 [[14 :d]]}]]",
        ),
        (
            "future-read",
            "9 ok poll [[:poll {1 [[14 :d]]}]]\n1 ok send [[:send 1 [14 :d]]]",
        ),
        (
            "precommitted-read",
            "1 ok txn [[:send 2 [0 :d]] [:poll {2 [[0 :d]]}]]",
        ),
        ("unknown", "1 ok poll [[:poll {1 7}]]"),
    ];
    assert_cases(&Value::Null, &format!("{THREE_SENDS}\n{ALL_READ}"), &cases);
}

#[test]
fn a_reader_goes_on_where_its_last_committed_poll_ended() {
    let start = format!("{THREE_SENDS}\n{ALL_READ}\n1 ok poll [[:poll {{1 [[10 :a]]}}]]");
    let cases = [
        (
            "valid",
            "1 ok poll [[:poll {1 [[12 :b]]}] [:poll {1 [[13 :c]]}]]",
        ),
        ("skipped", "1 ok poll [[:poll {1 [[13 :c]]}]]"),
        ("skipped", "2 ok poll [[:poll {1 [[10 :a] [13 :c]]}]]"),
        ("read-went-back", "1 ok poll [[:poll {1 [[10 :a]]}]]"),
        (
            "read-went-back",
            "2 ok poll [[:poll {1 [[12 :b]]}] [:poll {1 [[12 :b]]}]]",
        ),
        (
            "valid",
            "1 fail txn [[:poll {1 [[12 :b]]}]]\n1 ok txn [[:poll {1 [[12 :b]]}]]",
        ),
        (
            "skipped",
            "1 fail txn [[:poll {1 [[12 :b]]}]]\n1 ok txn [[:poll {1 [[13 :c]]}]]",
        ),
        (
            "skipped",
            "1 ok assign [1 2]\n1 ok poll [[:poll {1 [[13 :c]]}]]",
        ),
        (
            "valid",
            "1 ok assign [2]\n1 ok assign [1]\n1 ok poll [[:poll {1 [[13 :c]]}]]",
        ),
        // The product may move a subscriber between two operations, but not within one.
        (
            "valid",
            "1 ok subscribe [1]\n1 ok poll [[:poll {1 [[13 :c]]}]]",
        ),
        (
            "skipped",
            "1 ok subscribe [1]\n1 ok poll [[:poll {1 [[10 :a] [13 :c]]}]]",
        ),
    ];
    assert_cases(&Value::Null, &start, &cases);
}

#[test]
fn without_seeks_some_reader_must_get_each_entry() {
    let cases = [
        ("lost", "1 ok poll [[:poll {1 [[12 :b] [13 :c]]}]]"),
        ("lost", "1 ok poll [[:poll {1 [[10 :a] [12 :b]]}]]"),
        ("unknown", ""),
    ];
    assert_cases(&Value::Null, THREE_SENDS, &cases);
}

#[test]
fn positions_rise_within_a_process_and_if_promised_in_real_time() {
    let sends = |second: &str| {
        format!(
            "0 ok send [[:send 1 [5 :a]]]\n{second} ok send [[:send 1 [4 :b]]]\n9 ok poll [[:poll {{1 [[4 :b] [5 :a]]}}]]"
        )
    };
    let linearizable = json!({"linearizable": true});
    assert_eq!(judged(&Value::Null, &sends("0")), "send-went-back");
    assert_eq!(judged(&Value::Null, &sends("1")), "valid");
    assert_eq!(judged(&linearizable, &sends("1")), "send-went-back");
    assert_eq!(judged(&linearizable, &sends("+1")), "valid");
}

#[test]
fn transactions_do_not_read_from_each_other() {
    let cycle = "0 ok txn [[:send 1 [0 :a]] [:poll {2 [[0 :b]]}]]
        +1 ok txn [[:send 2 [0 :b]] [:poll {1 [[0 :a]]}]]";
    assert_eq!(judged(&Value::Null, cycle), "causality-cycle");
    assert_eq!(judged(&json!({"allow_cycles": true}), cycle), "valid");
}

#[test]
fn a_reader_gets_all_from_its_seek_on_and_notices_are_true() {
    let cases = [
        ("valid", "1 ok poll [[:poll {1 [[12 :b] [13 :c]]} {1 20}]]"),
        ("skipped", "1 ok poll [[:poll {1 [[13 :c]]}]]"),
        ("read-went-back", "1 ok poll [[:poll {1 [[10 :a]]}]]"),
        ("false-progress", "1 ok poll [[:poll {1 [[12 :b]]} {1 13}]]"),
        (
            "progress-went-back",
            "1 ok poll [[:poll {1 [[12 :b] [13 :c]]} {1 12}]]",
        ),
        ("progress-went-back", "1 ok poll [[:poll {} {1 9}]]"),
        (
            "false-progress",
            "1 ok poll [[:poll {} {1 13}]]\n1 ok poll [[:poll {1 [[12 :b]]}]]",
        ),
        (
            "unknown",
            "1 ok poll [[:poll {1 [[12 :b]]}]]\n1 ok poll [[:poll {}]]",
        ),
    ];
    assert_cases(
        &Value::Null,
        &format!("{THREE_SENDS}\n1 ok seek {{1 11}}"),
        &cases,
    );
}

#[test]
fn a_trim_excuses_only_earlier_entries_and_only_if_the_product_skips_them() {
    let after = |trim: &str| {
        format!("{THREE_SENDS}\n1 ok seek {{1 1}}\n{trim}\n1 ok poll [[:poll {{1 [[13 :c]]}}]]")
    };
    let skips = json!({"skips_trimmed": true});
    assert_eq!(judged(&skips, &after("2 info trim 13")), "valid");
    assert_eq!(judged(&skips, &after("2 ok trim 12")), "skipped");
    assert_eq!(judged(&skips, &after("2 fail trim 13")), "skipped");
    assert_eq!(judged(&Value::Null, &after("2 ok trim 13")), "skipped");
}

#[test]
fn a_frequent_anomaly_hides_no_other_and_each_kind_of_gap_has_its_own_signature() {
    let gap = "1 ok seek {1 11}\n1 ok poll [[:poll {1 [[13 :c]]}]]\n".repeat(20);
    let lines = format!(
        "{THREE_SENDS}\n{gap}2 ok trim 10\n2 ok seek {{1 10}}\n2 ok poll [[:poll {{1 [[12 :b]]}}]]"
    );
    let details = |lines: &str| {
        let witnesses = judge_edn("stream", &Value::Null, &history(lines)).take_witnesses();
        Vec::from_iter(
            witnesses
                .into_iter()
                .map(|(_, facts)| facts.detail.unwrap_or_default()),
        )
    };
    assert_eq!(
        details(&lines),
        ["skipped an entry that still exists", "skipped at a trim"]
    );
    // Now no poll after the last send shows the entry.
    assert_eq!(
        details(&format!("{lines}\n0 ok send [[:send 1 [14 :d]]]")),
        ["", "skipped at a trim"]
    );
}

#[test]
fn a_batch_arrives_in_one_poll() {
    let start = "0 ok send [[:send 1 [5 :a]] [:send 1 [5 :b]]]\n1 ok seek {1 1}";
    let cases = [
        ("valid", "1 ok poll [[:poll {1 [[5 :a] [5 :b]]}]]"),
        ("split-batch", "1 ok poll [[:poll {1 [[5 :b]]}]]"),
    ];
    assert_cases(&Value::Null, start, &cases);
}

/// Jepsen's text format has no times, so only EDN is tried.
#[test]
fn an_entry_is_lost_if_a_final_reader_has_long_polled_for_it() {
    for (last_poll, verdict) in [("ok", Verdict::Invalid), ("fail", Verdict::Unknown)] {
        let text = history(&format!(
            "{THREE_SENDS}
            1 ok seek {{1 11}}
            1 ok poll [[:poll {{1 [[12 :b]]}}]]
            wait
            1 {last_poll} poll [[:poll {{}}]]"
        ));
        let (history, meta) = (
            format::read(text.as_bytes(), Format::Edn).unwrap(),
            Meta::default(),
        );
        let result = judge(
            &*registry::checker("stream", &Value::Null).unwrap(),
            &history,
            &meta,
        );
        assert_eq!(result.verdict, verdict);
        let input = CheckInput::of_history(&history, &meta);
        let verified = registry::verify(&Value::Null, &input, &result);
        assert_eq!(
            verified,
            vec![Verification::Confirmed; usize::from(verdict == Verdict::Invalid)]
        );
    }
}

#[test]
fn a_poll_without_a_result_may_have_got_what_was_sent_before_it() {
    let sent_later = "9 ok poll [[:poll]]\n0 ok send [[:send 1 [14 :d]]]\n9 ok poll [[:poll {}]]";
    let cases = [
        ("lost", "9 ok poll [[:poll {}]]"),
        ("unknown", "9 ok poll [[:poll]]"),
        ("lost", sent_later),
    ];
    assert_cases(&Value::Null, THREE_SENDS, &cases);
}

#[test]
fn two_sends_share_no_offset_in_a_history_of_kafka() {
    let cases = [
        ("diverged", "1 ok assign [1]"),
        ("diverged", "1 ok subscribe [1]"),
        ("diverged", "2 ok txn [[:poll {}]]"),
        ("valid", "1 ok seek {1 1}"),
    ];
    for (expected, reader) in cases {
        let lines = format!(
            "0 ok send [[:send 1 [5 :a]] [:send 1 [5 :b]]]
            {reader}
            1 ok poll [[:poll {{1 [[5 :a] [5 :b]]}}]]"
        );
        assert_eq!(judged(&Value::Null, &lines), expected, "{reader}");
    }
}

#[test]
fn a_subscription_excuses_only_its_own_reader_while_it_lasts() {
    let start = format!("{THREE_SENDS}\n9 ok subscribe [1]\n{ALL_READ}");
    let skips = "1 ok poll [[:poll {1 [[10 :a]]}]]\n1 ok poll [[:poll {1 [[13 :c]]}]]";
    for (expected, reader) in [
        ("skipped", "1 ok assign [1]"),
        ("skipped", "1 ok subscribe [1]\n1 ok assign [1]"),
        ("skipped", "1 ok assign [1]\n1 fail subscribe [1]"),
        ("valid", "1 ok assign [1]\n1 ok subscribe [1]"),
    ] {
        assert_cases(
            &Value::Null,
            &format!("{start}\n{reader}"),
            &[(expected, skips)],
        );
    }
    let leaves_group = "9 ok assign [1]\n9 ok poll [[:poll {1 [[10 :a]]}]]";
    assert_cases(&Value::Null, &start, &[("valid", leaves_group)]);
    let summary = judge_edn("stream", &Value::Null, &history(&start)).summary;
    assert!(summary.ends_with("only within each operation"), "{summary}");
}

#[test]
fn a_rebalance_moves_a_reader_only_in_its_keys_and_only_between_polls() {
    let goes_back = "[[:poll {1 [[10 :a] [12 :b]]}] [:poll {1 [[10 :a]]}]]";
    let has_gap = "[[:poll {1 [[10 :a] [13 :c]]}]]";
    for (expected, outcome, polls, keys) in [
        ("valid", "ok", goes_back, "[1]"),
        ("valid", "info", goes_back, "[2 1]"),
        ("read-went-back", "ok", goes_back, "[2]"),
        ("read-went-back", "ok", goes_back, "[]"),
        ("skipped", "ok", has_gap, "[1]"),
    ] {
        let lines = format!(
            "{THREE_SENDS}\n{ALL_READ}\n1 ok subscribe [1]
            1 {outcome} poll {polls}, :rebalance-log ({{:type :revoked, :keys {keys}}})"
        );
        assert_eq!(judged(&Value::Null, &lines), expected, "{lines}");
    }
}

#[test]
fn a_reader_may_begin_again_if_it_has_asked_for_that() {
    for (expected, assign) in [
        ("valid", "ok assign [1], :seek-to-beginning? true"),
        ("read-went-back", "ok assign [1], :seek-to-beginning? false"),
        (
            "read-went-back",
            "fail assign [1], :seek-to-beginning? true",
        ),
    ] {
        let lines = format!("{THREE_SENDS}\n9 ok assign [1]\n{ALL_READ}\n9 {assign}\n{ALL_READ}");
        assert_eq!(judged(&Value::Null, &lines), expected, "{assign}");
    }
}

#[test]
fn an_unread_entry_is_lost_only_if_a_reader_with_its_key_has_waited_for_it() {
    let start = format!("{THREE_SENDS}\n0 ok send [[:send 2 [0 :d]]]\n9 ok assign [1]\n{ALL_READ}");
    let empty_polls = |count| "1 ok poll [[:poll {}]]\n".repeat(count);
    for (expected, reader, polls) in [
        ("lost", "assign [2]", empty_polls(5)),
        ("unknown", "assign [2]", empty_polls(4)),
        ("unknown", "assign [1]", empty_polls(5)),
        ("unknown", "subscribe [2]", empty_polls(5)),
        // The history ends during the load, when a fault may still keep the entry from its reader.
        (
            "unknown",
            "assign [2]",
            empty_polls(5) + "0 ok send [[:send 1 [14 :e]]]",
        ),
    ] {
        let lines = format!("{start}\n1 ok {reader}\n{polls}");
        assert_eq!(judged(&Value::Null, &lines), expected, "{lines}");
    }
}

#[test]
fn a_healthy_history_of_kafka_is_not_invalid_wherever_it_is_cut() {
    let whole = format!(
        "1 ok assign [1]\n{THREE_SENDS}
        0 ok send [[:send 2 [0 :d]]]
        1 ok poll [[:poll {{}}]]
        1 ok poll [[:poll {{1 [[10 :a]]}}]]
        2 ok assign [1 2], :seek-to-beginning? true
        2 ok poll [[:poll {{}}]]
        2 ok poll [[:poll {{1 [[10 :a] [12 :b] [13 :c]]}}]]
        2 ok poll [[:poll {{2 [[0 :d]]}}]]"
    );
    let lines: Vec<&str> = whole.lines().collect();
    for end in 1..lines.len() {
        assert_eq!(judged(&Value::Null, &lines[..end].join("\n")), "unknown");
    }
    assert_eq!(judged(&Value::Null, &whole), "valid");
}

/// One reader skips each second entry, three seconds apart. A fault lasts from the fifth gap until after the seventh.
#[test]
fn the_first_and_the_last_gap_before_during_and_after_a_fault_have_a_witness() {
    const SECOND_NS: u64 = 1_000_000_000;
    let mut lines = "1 ok seek {1 0}\n".to_owned();
    for missed in (0..24).step_by(2) {
        let got = missed + 1;
        lines += &format!(
            "0 ok send [[:send 1 [{missed} {missed}]]]\n0 ok send [[:send 1 [{got} {got}]]]
            1 ok poll [[:poll {{1 [[{got} {got}]]}}]]\n"
        );
    }
    // A later reader meets the first gap again, which says nothing new about its cause.
    lines += "wait\n2 ok seek {1 0}\n2 ok poll [[:poll {1 [[1 1]]}]]";
    let history = format::read(history(&lines).as_bytes(), Format::Edn).unwrap();
    let (meta, checker) = (Meta::default(), registry::checker("stream", &Value::Null));
    let faults = [FaultRecord {
        asked_ns: Some(15 * SECOND_NS),
        heal_asked_ns: Some(23 * SECOND_NS),
        ..FaultRecord::default()
    }];
    let mut input = CheckInput::of_history(&history, &meta);
    input.faults = &faults;
    let result = checker.unwrap().check(&input, &Unlimited);
    let witnesses = result.witnesses.iter();
    let ends_s: Vec<u64> = witnesses.map(|gap| gap.end_ns / SECOND_NS).collect();
    assert_eq!(ends_s, [4, 13, 16, 22, 25, 37]);
    assert_eq!(result.figures["anomaly_counts"]["skipped"], 13);
    assert_eq!(result.notes.len(), 1);
}
