//! What the few seeds of the selftest do not reach in `lost-writes`, `service` and `growth`.

use harness_checkers::{registry, selftest::families};
use harness_core::{
    fault::FaultRecord,
    history::History,
    meta::{
        Meta,
        observed::{Observed, Usage},
    },
    verdict::{CheckInput, CheckResult, LogText, Unlimited, Verdict},
};
use serde_json::{Value, json};

const SECOND_NS: u64 = 1_000_000_000;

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

/// The history and the record of the family's run with this bug.
fn planted(name: &str, bug: usize) -> (History, Meta) {
    let family = families().into_iter().find(|family| family.name == name);
    family.unwrap().history(0, Some(bug)).unwrap()
}

fn judged(name: &str, options: &Value, input: &CheckInput<'_>) -> CheckResult {
    let checker = registry::checker(name, options).unwrap();
    checker.check(input, &Unlimited)
}

#[test]
fn an_unknown_leader_is_no_change_and_hides_none() {
    let (history, mut meta) = planted("service", 1);
    for (leaders, change_count, verdict) in [
        (["n1", "n1"], 0, Verdict::Valid),
        (["n1", "n2"], 7, Verdict::Invalid),
    ] {
        let mut observed = Observed::default();
        for (second, leader) in (0..32).step_by(4).zip(leaders.iter().cycle()) {
            let named = (second * SECOND_NS, Some((*leader).to_owned()));
            observed
                .leaders
                .extend([named, ((second + 3) * SECOND_NS, None)]);
        }
        observed.store_in(&mut meta);
        let input = CheckInput::of_history(&history, &meta);
        let result = judged("service", &json!({"strict": true}), &input);
        assert_eq!(result.figures["leader_change_count"], change_count);
        assert_eq!(result.verdict, verdict);
    }
}

#[test]
fn data_with_three_replicas_on_five_nodes_must_be_served_only_while_one_is_down() {
    // Bug 0 is 30 s without a write through n2.
    let (history, mut meta) = planted("service", 0);
    meta.nodes.truncate(1);
    for name in ["n2", "n3", "n4", "n5"] {
        let mut node = meta.nodes[0].clone();
        node.name = name.to_owned();
        meta.nodes.push(node);
    }
    for (down, replicas, is_blamed) in [
        (&["n4", "n5"][..], None, true),
        (&["n4", "n5"], Some(5), true),
        (&["n4", "n5"], Some(3), false),
        (&["n5"], Some(3), true),
    ] {
        let faults = [FaultRecord {
            nodes: down.iter().map(|name| (*name).to_owned()).collect(),
            asked_ns: Some(0),
            ..FaultRecord::default()
        }];
        let mut input = CheckInput::of_history(&history, &meta);
        input.faults = &faults;
        let options = json!({"strict": true, "replicas": replicas});
        let verdict = judged("service", &options, &input).verdict;
        assert_eq!(
            verdict == Verdict::Invalid,
            is_blamed,
            "{down:?} {replicas:?}"
        );
    }
}

#[test]
fn the_start_of_a_process_is_no_leak_and_hides_none() {
    // The load ends at the time 10, and the last sample is from after that.
    let (history, mut meta) = planted("growth", 0);
    for (memory_mib, is_leak) in [
        (&[28, 46, 48, 55, 56, 60, 61][..], false),
        (&[9, 180, 260, 262, 262, 263], false),
        (&[9, 260], false),
        (&[9, 180, 200, 220, 240, 260], true),
        (&[9, 60, 60, 60, 260, 260], true),
    ] {
        let sample = |(at_ns, mib): (u64, &u64)| {
            let mut usage = Usage::default();
            (usage.at_ns, usage.memory_kib) = (at_ns, Some(mib << 10));
            usage
        };
        let times_ns = 11 - memory_mib.len() as u64..;
        let mut observed = Observed::default();
        let samples = times_ns.zip(memory_mib).map(sample).collect();
        observed.usage.insert("n1".to_owned(), samples);
        observed.store_in(&mut meta);
        let result = judged(
            "growth",
            &json!({}),
            &CheckInput::of_history(&history, &meta),
        );
        assert_eq!(!result.notes.is_empty(), is_leak, "{memory_mib:?}");
    }
}
