//! `harness explain`.

use std::collections::BTreeSet;

use harness_checkers::{CHECKERS, registry, selftest, txn};
use harness_core::membership::invariants::INVARIANTS;
use harness_nemesis::faults;
use harness_report::glossary::{ANOMALIES, FINDINGS};
use serde_json::Value;

use crate::support::{expect_code, harness, stderr, stdout};

fn explain(arguments: &str) -> std::process::Output {
    let output = harness().arg("explain").args(arguments.split(' ')).output();
    output.expect("the binary starts")
}

#[test]
fn every_catalogue_is_explained() {
    let topics: Vec<Value> = serde_json::from_slice(&explain("--json").stdout).unwrap();
    let explained: BTreeSet<&str> = topics
        .iter()
        .map(|topic| topic["name"].as_str().unwrap())
        .collect();
    let (anomalies, planted) = (txn::anomalies(), selftest::witness_kinds());
    let mut names = BTreeSet::from(["0", "1", "2", "3", "125", "130", "254", "255"]);
    names.extend(INVARIANTS.iter().map(|invariant| invariant.name));
    names.extend(faults::FAULTS.all().iter().map(|fault| fault.name));
    names.extend(CHECKERS.iter().map(|info| info.name));
    names.extend(ANOMALIES.iter().map(|term| term.word));
    names.extend(anomalies.iter().map(|(name, _)| name.as_str()));
    names.extend(planted.iter().map(String::as_str));
    assert!(planted.contains("half-a-member"));
    let missing = &names - &explained;
    assert!(
        missing.is_empty(),
        "add to the report's glossary: {missing:?}"
    );
    for checker in FINDINGS.iter().flat_map(|(_, checkers)| *checkers) {
        assert!(registry::info(checker).is_some(), "{checker}");
    }
}

#[test]
fn names_are_found_as_people_type_them() {
    for (typed, expected) in [
        ("NO_GHOST", "removed or never joined"),
        ("exit code 3", "harness lab heal"),
        ("kill:leader@join", "kill (fault)"),
        ("g1c", "read-committed"),
        ("G-single-realtime", "ended before it began"),
        ("stale read", "overwritten"),
        ("suites", "The Debian release"),
        ("set", "set-full (checker)"),
    ] {
        let output = explain(typed);
        expect_code(&output, 0);
        assert!(stdout(&output).contains(expected), "{}", stdout(&output));
    }
}

#[test]
fn an_unknown_name_gets_a_suggestion() {
    for (typed, expected) in [
        ("no-gohst", "did you mean no-ghost"),
        ("atomic", "info-join-atomic, info-remove-atomic"),
        ("137", "0, 1, 2, 3, 125, 130, 254, 255"),
        ("xyzzy --json", "harness explain lists all names"),
    ] {
        let output = explain(typed);
        expect_code(&output, 254);
        assert!(stderr(&output).contains(expected), "{}", stderr(&output));
        assert_eq!(stdout(&output), "");
    }
}
