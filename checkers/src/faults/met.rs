//! Warns of faults that were in force, but that the system never ran into.

use std::collections::BTreeMap;

use harness_core::{
    fault::{FaultRecord, error_messages},
    verdict::{CheckInput, Note, Severity},
};

use super::earns_coverage;
use crate::words;

/// Whether a client got the fault's error, or a target's process ended by itself, while the fault lasted.
fn has_symptom(fault: &FaultRecord, input: &CheckInput<'_>) -> bool {
    let messages = error_messages(&fault.kind);
    if messages.is_empty() {
        return false;
    }
    let lasted = fault.asked_ns.unwrap_or(fault.intended_ns)..=fault.healed_ns.unwrap_or(u64::MAX);
    let was_answered = input
        .history
        .operations
        .iter()
        .filter(|operation| {
            operation
                .completed_ns
                .is_some_and(|ns| lasted.contains(&ns))
        })
        .filter_map(|operation| Some(operation.error.as_ref()?.message.to_lowercase()))
        .any(|answer| messages.iter().any(|message| answer.contains(message)));
    let mut targets = input
        .meta
        .nodes
        .iter()
        .filter(|node| fault.nodes.contains(&node.name));
    was_answered
        || targets.any(|node| {
            let start_ns = input.meta.started_on(node);
            let mut exits = node.exits.iter().filter(|exit| !exit.expected);
            exits.any(|exit| lasted.contains(&exit.wall_ns.saturating_sub(start_ns)))
        })
}

/// One for each kind that has a fault which the system met on none of its nodes.
pub(super) fn warnings(input: &CheckInput<'_>) -> Vec<Note> {
    let mut unmet = BTreeMap::new();
    for fault in input.faults.iter().filter(|fault| earns_coverage(fault)) {
        let facts = fault.facts();
        if let (false, Some(why)) = (facts.met, facts.advice)
            && !has_symptom(fault, input)
        {
            unmet.entry(&fault.kind).or_insert((0, why)).0 += 1;
        }
    }
    let notes = unmet.into_iter().map(|(kind, (count, why))| {
        let all = input
            .faults
            .iter()
            .filter(|fault| fault.kind == *kind)
            .count();
        let why = words::excerpt(why.as_bytes());
        let text = format!("{kind} was in force but not met, {count} of {all} times: {why}");
        words::note("not-met", Severity::Warning, text)
    });
    notes.collect()
}

#[cfg(test)]
mod tests {
    use harness_core::{
        fault::Evidence,
        history::{decode_events, encode_header, pair},
        meta::{Meta, NodeMeta, ProcessExit},
    };
    use serde_json::json;

    use super::*;

    const MET: &str = r#"{"facts":{"met":true}}"#;
    const NOT_MET: &str = r#"{"facts":{"advice":"write more"}}"#;

    /// For a disk that is full from 10 to 20 ns, a client's ENOSPC at `answer_ns`, and a crash at `exit_ns`.
    fn warns(evidence: &[&str], answer_ns: u64, exit_ns: u64) -> bool {
        let evidence = evidence.iter().map(|text| Evidence {
            node: "n1".into(),
            text: (*text).into(),
        });
        let fault = FaultRecord {
            kind: "disk-full".into(),
            nodes: vec!["n1".into()],
            asked_ns: Some(10),
            observed_ns: Some(10),
            healed_ns: Some(20),
            evidence: evidence.collect(),
            ..FaultRecord::default()
        };
        let invoke = json!({"index": 0, "time_ns": 0, "process": 0, "type": "invoke", "f": "add"});
        let fail = json!({"index": 1, "time_ns": answer_ns, "process": 0, "type": "fail", "f": "add",
            "error": {"kind": "error", "message": "No space left on device"}});
        let lines = format!("{}{invoke}\n{fail}\n", encode_header());
        let history = pair(decode_events(lines.as_bytes()).unwrap().0).unwrap();
        let exit: ProcessExit =
            serde_json::from_value(json!({"pid": 1, "wall_ns": exit_ns, "expected": false}))
                .unwrap();
        let node = NodeMeta {
            name: "n1".into(),
            exits: vec![exit],
            ..NodeMeta::default()
        };
        let meta = Meta {
            nodes: vec![node],
            ..Meta::default()
        };
        !warnings(&CheckInput {
            faults: &[fault],
            ..CheckInput::of_history(&history, &meta)
        })
        .is_empty()
    }

    #[test]
    fn only_a_fault_without_any_sign_from_the_system_is_a_warning() {
        assert!(warns(&[NOT_MET], 5, 25));
        assert!(!warns(&[NOT_MET], 15, 25));
        assert!(!warns(&[NOT_MET], 5, 15));
        assert!(!warns(&[NOT_MET, MET], 5, 25));
        assert!(!warns(&["as in an older ledger"], 5, 25));
    }
}
