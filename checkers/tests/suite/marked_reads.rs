//! Every checker with final reads finds them by Jepsen's `:final? true`. `last_reads` tests that of `set-full`.

use harness_core::verdict::Verdict::{Invalid, NotApplicable, Unknown, Valid};
use serde_json::{Value, json};

use crate::common::{edn, judge_edn};

const MARKED: &str = ":final? true";

fn write(f: &str, value: &str) -> String {
    edn(0, f, value, ("ok", value), "")
}

fn final_read(process: u64, value: &str) -> String {
    edn(process, "read", "nil", ("ok", value), MARKED)
}

#[test]
fn a_counter_s_stale_read_is_judged_by_the_marked_reads() {
    let stale = write("add", "3") + &edn(1, "read", "nil", ("ok", "0"), "");
    let failed = edn(1, "read", "nil", ("fail", "nil"), MARKED);
    let unmarked = edn(1, "read", "nil", ("ok", "3"), "");
    let (full, lags) = (|process| final_read(process, "3"), final_read(1, "0"));
    for (reads, verdict, note) in [
        (vec![full(0), full(1)], Valid, Some("stale")),
        (vec![lags.clone(), full(0), full(1)], Valid, Some("stale")),
        (vec![lags, full(0)], Invalid, Some("lost")),
        (vec![full(0), failed], Unknown, Some("not-read")),
        (vec![unmarked], Unknown, None),
    ] {
        let text = stale.clone() + &reads.concat();
        let result = judge_edn("counter", &json!({"linearizable": false}), &text);
        assert_eq!(result.verdict, verdict, "{text}");
        assert_eq!(result.notes.first().map(|note| &*note.kind), note, "{text}");
    }
}

#[test]
fn the_marked_reads_of_all_processes_must_agree() {
    let failed = edn(1, "read", "nil", ("info", "nil"), MARKED);
    let unmarked = edn(1, "read", "nil", ("ok", "[1]"), "");
    for (other, verdict, says) in [
        (final_read(1, "[2 1]"), Valid, "process 0, process 1"),
        (final_read(1, "[1]"), Invalid, "differ"),
        (failed, Unknown, "process 1"),
    ] {
        let text = write("add", "1") + &final_read(0, "[1 2]") + &other;
        let result = judge_edn("final-reads", &Value::Null, &text);
        assert_eq!(result.verdict, verdict, "{text}");
        assert!(result.summary.contains(says), "{}", result.summary);
    }
    let result = judge_edn("final-reads", &Value::Null, &unmarked);
    assert_eq!(result.verdict, NotApplicable);
}

#[test]
fn the_marked_reads_must_have_every_write() {
    let append = write("txn", "[[:append 1 5]]");
    let list = |list: &str| {
        let answer = format!("[[:r 1 {list}]]");
        edn(1, "txn", "[[:r 1 nil]]", ("ok", &answer), MARKED)
    };
    let transfer = write("transfer", "{:from 0, :to 1, :amount 1}");
    for (operations, verdict) in [
        ([append.clone(), list("[5]")], Valid),
        ([append.clone(), list("[]")], Invalid),
        // The read is too early, the register has no key, and the first balances are not known.
        ([list("[]"), append], Unknown),
        ([write("write", "5"), final_read(1, "4")], Unknown),
        ([transfer, final_read(1, "{0 5, 1 5}")], Unknown),
    ] {
        let text = operations.concat();
        let result = judge_edn("lost-writes", &Value::Null, &text);
        assert_eq!(result.verdict, verdict, "{text}");
    }
}
