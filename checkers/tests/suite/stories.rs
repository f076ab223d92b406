//! A witness shows what led to a violation, and only violations have witnesses.

use harness_core::verdict::{Severity, Verdict};
use serde_json::{Value, json};

use crate::common::{edn, judge_edn};

#[test]
fn a_lock_s_story_has_the_release_that_failed() {
    let text = "{:process 0, :type :invoke, :f :acquire, :time 900000000}
{:process 0, :type :ok, :f :acquire, :time 1000000000}
{:process 0, :type :invoke, :f :release, :time 2000000000}
{:process 1, :type :invoke, :f :acquire, :time 3000000000}
{:process 1, :type :ok, :f :acquire, :time 5000000000}
{:process 0, :type :fail, :f :release, :error :lease-gone, :time 5100000000}";
    let witness = judge_edn("lock", &Value::Null, text).witnesses.remove(0);
    assert_eq!(
        witness.story,
        "Process 0 got the lock at 1.00 s and asked to release it at 2.00 s, which failed at 5.10 s (lease-gone); process 1 got it at 5.00 s."
    );
    assert_eq!(witness.operations, [0, 2, 3]);
}

#[test]
fn an_anomaly_that_the_model_allows_is_only_a_warning_beside_a_violation() {
    let txn = |process, steps, outcome| edn(process, "txn", steps, (outcome, steps), "");
    let write_skew = [
        txn(0, "[[:r 1 nil] [:append 2 1]]", "ok"),
        txn(1, "[[:r 2 nil] [:append 1 1]]", "ok"),
        txn(2, "[[:r 1 [1]] [:r 2 [1]]]", "ok"),
    ];
    let aborted_read = txn(3, "[[:append 3 1]]", "fail") + &txn(4, "[[:r 3 [1]]]", "ok");
    let options = json!({"model": "snapshot-isolation"});
    let result = judge_edn(
        "list-append",
        &options,
        &(write_skew.concat() + &aborted_read),
    );
    assert_eq!(result.verdict, Verdict::Invalid);
    let kinds = Vec::from_iter(result.witnesses.iter().map(|witness| &*witness.kind));
    assert_eq!(kinds, ["G1a"]);
    let mut notes = result.notes.iter();
    assert!(notes.any(|note| note.kind == "G2-item" && note.severity == Severity::Warning));
}
