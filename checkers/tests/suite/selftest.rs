//! Tests the list of checkers, and runs the selftest on a few seeds. `harness selftest` uses a thousand.

use std::collections::BTreeSet;

use harness_checkers::{
    CHECKERS,
    descriptor::Alias,
    registry,
    selftest::{families, run, untried},
};
use serde_json::json;

#[test]
fn every_checker_is_tried() {
    assert!(untried().is_empty(), "{:?}", untried());
}

#[test]
fn every_bug_is_found_and_nothing_else() {
    let (clean, planted) = crate::common::repetitions((2, 1), (40, 15));
    let lines = run(clean, planted, |_| {});
    let expected: usize = families().iter().map(|family| 1 + family.bugs.len()).sum();
    assert_eq!(lines.len(), expected);
    let wrong: Vec<_> = lines.iter().filter(|line| !line.is_right()).collect();
    assert!(wrong.is_empty(), "{wrong:#?}");
    let unverified: Vec<_> = lines
        .iter()
        .filter(|line| line.cells.iter().any(|cell| cell.unverified > 0))
        .collect();
    assert!(unverified.is_empty(), "{unverified:#?}");
    for line in lines {
        let finders = line.cells.iter().filter(|cell| cell.must_find).count();
        assert_eq!(
            finders > 0,
            line.bug.is_some(),
            "{} {:?}",
            line.family,
            line.bug
        );
        assert!(
            line.cells.iter().all(|cell| cell.of >= planted),
            "{} {:?}",
            line.family,
            line.bug
        );
    }
}

#[test]
fn every_name_means_one_checker_which_refuses_unknown_options() {
    let mut seen = BTreeSet::new();
    for info in CHECKERS {
        for alias in (info.aliases)()
            .into_iter()
            .chain([Alias::Variant(info.name)])
        {
            assert!(seen.insert(alias.name()), "{alias:?} is taken");
        }
    }
    for typed in seen {
        let (name, _) = registry::resolve(typed);
        assert_eq!(registry::checker(name, &json!(null)).unwrap().name(), name);
        for options in [json!({"no such option": 1}), json!([])] {
            assert!(registry::checker(name, &options).is_err(), "{name}");
        }
    }
    assert!(registry::checker("no such checker", &json!(null)).is_err());
}

#[test]
fn aliases_resolve_to_a_checker_and_a_model() {
    for (typed, name, model) in [
        ("set", "set-full", None),
        ("mutex", "linearizable", Some("mutex")),
        ("counter", "counter", None),
        ("append", "append", None),
        ("list-append", "list-append", None),
        ("no-ghost", "no-ghost", None),
    ] {
        assert_eq!(registry::resolve(typed), (name, model));
    }
}
