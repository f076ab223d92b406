//! Facts come back as they were given, in the stored form that releases read, whatever the sentences say.

use serde_json::json;

use super::*;
use crate::{
    fault::{Evidence, FaultRecord},
    meta::Meta,
    verdict::{CheckResult, Verdict, Witness},
};

fn witness(title: &str) -> Witness {
    Witness {
        title: title.to_owned(),
        ..Witness::default()
    }
}

/// The title and the member of each witness.
fn members(result: &CheckResult) -> Vec<String> {
    let all = result.witnesses_with_facts(&Meta::default()).into_iter();
    all.map(|(witness, facts)| format!("{} {}", witness.title, facts.member.unwrap_or_default()))
        .collect()
}

#[test]
fn a_witness_keeps_its_facts_beside_plain_ones_and_when_it_is_moved() {
    let mut result = CheckResult::new("membership", Verdict::Invalid, "");
    result.witnesses.push(witness("a"));
    result.add_witness(witness("b"), WitnessFacts::of_member("n2"));
    result.witnesses.push(witness("c"));
    assert_eq!(members(&result), ["a ", "b n2", "c "]);
    let stored = json!({"witnesses": [{}, {"member": "n2"}]});
    assert_eq!(result.figures[FIGURE], stored);
    assert_eq!(result.measured_figures().count(), 0);

    let mut taken = result.take_witnesses();
    assert!(result.witnesses.is_empty() && result.figures.is_empty());
    taken.rotate_left(1);
    for (witness, facts) in taken {
        result.add_witness(witness, facts);
    }
    assert_eq!(members(&result), ["b n2", "c ", "a "]);
}

#[test]
fn facts_that_cannot_be_read_do_not_cost_the_others() {
    let mut result = CheckResult::unknown("membership", "out of time");
    result.witnesses = vec![witness("a"), witness("b")];
    let stored = json!({"cause": "of-a-later-release", "witnesses": [{"member": 7}, {"member": "n2", "later": 1}]});
    result.set_figure(FIGURE, stored);
    assert_eq!(members(&result), ["a ", "b n2"]);
    assert_eq!(result.cause(), UnknownCause::Other);
}

#[test]
fn only_a_result_without_facts_has_its_cause_read_from_its_summary() {
    let mut result = CheckResult::unknown("stats", "out of time");
    assert_eq!(result.cause(), UnknownCause::Limit);
    result.set_cause(UnknownCause::NeverOk);
    result.set_cause(UnknownCause::Other);
    assert_eq!(result.cause(), UnknownCause::NeverOk);
    assert_eq!(result.figures[FIGURE], json!({"cause": "never-ok"}));
}

#[test]
fn the_facts_of_a_fault_are_merged_over_its_evidence_and_ignore_its_sentences() {
    let met = FaultFacts::text(|facts| facts.met = true);
    assert_eq!(met, r#"{"facts":{"met":true}}"#);
    let evidence = [
        ("n1", met),
        ("n1", FaultFacts::text(|facts| facts.restored = Some(true))),
        ("n2", FaultFacts::text(|facts| facts.restored = Some(false))),
        ("n2", "met: the wording of an earlier release".to_owned()),
        ("n2", r#"{"facts":"printed by a node"}"#.to_owned()),
    ];
    let fault = FaultRecord {
        evidence: Vec::from(evidence.map(|(node, text)| Evidence {
            node: node.to_owned(),
            text,
        })),
        ..FaultRecord::default()
    };
    let seen = |node| (fault.facts_on(node).met, fault.facts_on(node).restored);
    assert_eq!(seen(Some("n1")), (true, Some(true)));
    assert_eq!(seen(Some("n2")), (false, Some(false)));
    assert_eq!(seen(None), (true, Some(false)));
    assert_eq!(fault.sentences().count(), 2);
}

#[test]
fn tags_are_found_whatever_text_follows_them() {
    let failed_by = |reason: String| FaultRecord {
        problems: vec![reason],
        ..FaultRecord::default()
    };
    assert!(failed_by(never_fired_reason("in any words")).never_fired());
    assert!(!failed_by("no leader was found".to_owned()).never_fired());
    let message = format!("n1 exited; {}", quote_log("\"panic\""));
    assert_eq!(without_quoted_log(&message), "n1 exited");
}
