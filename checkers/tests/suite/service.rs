//! What the few seeds of the selftest do not reach in `lost-writes`, `service` and `growth`.

use harness_checkers::{registry, selftest::families};
use harness_core::verdict::{CheckInput, LogText, Unlimited, Verdict};
use serde_json::json;

#[test]
fn receipts_decide_whether_a_read_was_stale_or_the_write_lost() {
    let family = families()
        .into_iter()
        .find(|family| family.name == "lost-writes")
        .unwrap();
    let options =
        json!({"model": "cas-register", "keyed": "yes", "stale_read_explanation": "by design"});
    let checker = registry::checker("linearizable", &options).unwrap();
    for (bug, kind, explanation) in [
        (None, "stale-read", Some("by design")),
        (Some(3), "lost-write", None),
    ] {
        let (history, meta) = family.history(3, bug).unwrap();
        let result = checker.check(&CheckInput::of_history(&history, &meta), &Unlimited);
        let witness = &result.witnesses[0];
        assert_eq!(
            (&*witness.kind, witness.explanation.as_deref()),
            (kind, explanation)
        );
    }
}

#[test]
fn every_excuse_holds() {
    for family in families()
        .iter()
        .filter(|family| ["lost-writes", "service"].contains(&family.name))
    {
        let line = harness_checkers::selftest::line(family, None, 9);
        assert!(line.is_right(), "{line:?}");
    }
}

#[test]
fn a_starved_machine_is_not_blamed_on_the_product() {
    let family = families()
        .into_iter()
        .find(|one| one.name == "service")
        .unwrap();
    let checker = registry::checker("service", &json!({"strict": true})).unwrap();
    // Bug 0 is 30 s without a write, and bug 1 a storm of elections.
    for (bug, slow_nodes, delay_s, verdict) in [
        (0, 2, 5, Verdict::Unknown),
        (0, 3, 2, Verdict::Invalid),
        (1, 2, 2, Verdict::Unknown),
        (1, 1, 9, Verdict::Invalid),
    ] {
        let read = |n| {
            json!({"folder": {"node": format!("n{n}"), "start_ns": 20_000_000_000_u64, "end_ns": (20 + delay_s) * 1_000_000_000_u64}}).to_string() + "\n"
        };
        let (text, path) = (String::from_iter((1..=slow_nodes).map(read)), "raft.jsonl");
        let logs = [LogText {
            node: path,
            path,
            bytes: text.as_bytes(),
        }];
        let (history, meta) = family.history(0, Some(bug)).unwrap();
        let mut input = CheckInput::of_history(&history, &meta);
        input.logs = &logs;
        assert_eq!(checker.check(&input, &Unlimited).verdict, verdict);
    }
}

#[test]
fn connecting_to_peers_is_no_leak() {
    let family = families().into_iter().find(|one| one.name == "growth");
    let (history, mut meta) = family.unwrap().history(0, Some(1)).unwrap();
    for peer in ["n2", "n3", "n4", "n5"] {
        meta.workload_options["observed"]["usage"][peer] = json!([]);
    }
    let checker = registry::checker("growth", &json!({})).unwrap();
    let result = checker.check(&CheckInput::of_history(&history, &meta), &Unlimited);
    assert!(result.summary.contains("30 descriptors") && result.notes.is_empty());
}
