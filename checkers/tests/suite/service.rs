//! What the few seeds of the selftest do not reach in `lost-writes` and `service`.

use harness_checkers::{registry, selftest::families};
use harness_core::verdict::{CheckInput, Unlimited};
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
