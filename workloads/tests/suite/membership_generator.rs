//! Properties of the membership generator: after any simulated outcome, the next operation is legal.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use harness_core::{
    event::{Event, EventType, Process},
    generator::{
        Op,
        simulate::{Simulated, SimulatedResponse, simulate},
    },
    membership::FailBy,
    seed::Seed,
};
use harness_workloads::workload::{
    Load, Workload,
    membership::{AllowedChange, MembershipParameters, changes::TRIES},
};
use proptest::prelude::*;
use serde_json::Value;

const SECOND_NS: u64 = 1_000_000_000;

fn names(count: usize) -> Arc<[Arc<str>]> {
    (1..=count).map(|n| Arc::from(format!("n{n}"))).collect()
}

/// One run of the load: how each change ends and how long it takes is drawn from `outcomes`.
fn run(
    parameters: &MembershipParameters,
    nodes: usize,
    seed: u64,
    outcomes: &[(EventType, u64)],
) -> Simulated {
    let concurrency = parameters.clients_needed() + 2;
    let load = Load {
        seed: Seed(seed),
        concurrency,
        names: names(nodes),
        rate: Some(1.0),
        time_limit: Duration::from_secs(120),
    };
    let mut generator = parameters.load(&load);
    let mut number = 0;
    let simulated = simulate(
        &mut generator,
        concurrency,
        100_000,
        &mut |op: &Op, _| {
            let (event_type, seconds) = match &*op.f {
                "join" | "remove" => {
                    number += 1;
                    outcomes[number % outcomes.len()]
                }
                _ => (EventType::Ok, 0),
            };
            let value = match event_type {
                EventType::Ok => op.value.clone(),
                _ => Value::Null,
            };
            SimulatedResponse {
                // With 1 ms, changes without an interval would exceed the limit of steps above.
                latency_ns: 20_000_000 + seconds * SECOND_NS,
                event_type,
                value,
            }
        },
        &mut |_, _, _| {},
    );
    assert!(!simulated.stuck && !simulated.cut, "it ends by its time");
    simulated
}

/// A join or remove in progress.
struct PendingChange {
    member: String,
    join: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Status {
    In,
    Out,
    InDoubt,
}

fn check(
    parameters: &MembershipParameters,
    nodes: usize,
    events: &[Event],
) -> Result<(), TestCaseError> {
    let all = names(nodes);
    let cast = parameters.assign_nodes(&all).expect("these nodes fit");
    let mut known: BTreeMap<String, Status> = BTreeMap::new();
    for name in &cast.initial {
        known.insert(name.to_string(), Status::In);
    }
    for name in &cast.standing_by {
        known.insert(name.to_string(), Status::Out);
    }
    let mut open: BTreeMap<Process, PendingChange> = BTreeMap::new();
    let mut in_a_row: BTreeMap<String, u32> = BTreeMap::new();
    let mut removed: BTreeSet<String> = BTreeSet::new();
    let mut failed: BTreeSet<String> = BTreeSet::new();
    let mut batches: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
    for event in events {
        if !matches!(&*event.f, "join" | "remove") {
            continue;
        }
        let join = &*event.f == "join";
        if event.event_type == EventType::Invoke {
            let member = event.value["member"].as_str().expect("a member").to_owned();
            prop_assert_ne!(&*member, &*cast.canary, "the canary is not touched");
            let busy = open.values().any(|other| other.member == member);
            prop_assert!(!busy, "two operations on {member} at once");
            if !parameters.allows(AllowedChange::Concurrent) {
                let one_batch =
                    event.value["batch"].is_u64() && open.values().all(|other| other.join);
                prop_assert!(
                    open.is_empty() || one_batch,
                    "{member} while another change goes on"
                );
            }
            let status = known[&member];
            let force = event.value["force"] == true;
            let tries = in_a_row.get(&member).copied().unwrap_or(0);
            prop_assert!(tries < TRIES, "{member} was tried too often");
            if join {
                prop_assert_eq!(status, Status::Out, "{} joins", member);
                if removed.contains(&member) {
                    prop_assert!(parameters.allows(AllowedChange::Rejoin), "{member} rejoins");
                }
                if failed.contains(&member) {
                    prop_assert!(
                        parameters.allows(AllowedChange::RetryFailed),
                        "{member} again"
                    );
                }
                if let Some(batch) = event.value["batch"].as_u64() {
                    batches.entry(batch).or_default().push(event.time_ns);
                    let size = event.value["together"].as_u64().expect("a size");
                    prop_assert!(size as usize <= parameters.parallel_join);
                }
            } else if status == Status::In {
                let certain = known
                    .iter()
                    .filter(|(name, status)| {
                        let busy = open.values().any(|other| &other.member == *name);
                        **status == Status::In && !busy
                    })
                    .count();
                prop_assert!(certain > cast.floor, "{certain} members, {member} goes");
                let may_force = parameters.allows(AllowedChange::Force)
                    || (tries > 0 && parameters.allows(AllowedChange::RemoveDead));
                prop_assert!(!force || may_force, "{member} by force");
            } else {
                prop_assert_eq!(status, Status::InDoubt, "{} is removed", member);
                prop_assert!(force && parameters.allows(AllowedChange::RetryFailed));
            }
            open.insert(event.process, PendingChange { member, join });
            continue;
        }
        let Some(PendingChange { member, join }) = open.remove(&event.process) else {
            continue;
        };
        let before = known[&member];
        if event.event_type == EventType::Ok {
            in_a_row.remove(&member);
            known.insert(member.clone(), if join { Status::In } else { Status::Out });
            if join {
                removed.remove(&member);
                failed.remove(&member);
            } else if before == Status::In {
                removed.insert(member);
            }
            continue;
        }
        *in_a_row.entry(member.clone()).or_default() += 1;
        if event.event_type == EventType::Info {
            // A node that becomes in doubt gets a new budget of tries.
            if before != Status::InDoubt {
                in_a_row.remove(&member);
            }
            known.insert(member, Status::InDoubt);
        } else if join {
            failed.insert(member);
        }
    }
    for (batch, times) in batches {
        prop_assert!(
            times.iter().all(|time| *time == times[0]),
            "batch {batch} begins at once"
        );
    }
    Ok(())
}

fn parameters() -> impl Strategy<Value = (MembershipParameters, usize)> {
    let changes = proptest::sample::subsequence(
        AllowedChange::PLAIN
            .iter()
            .map(|(change, _)| *change)
            .collect::<Vec<_>>(),
        0..=AllowedChange::PLAIN.len(),
    );
    (4_usize..=12, changes, 0_u64..5).prop_flat_map(|(nodes, changes, interval)| {
        (1..nodes - 1, Just(nodes), Just(changes), Just(interval)).prop_flat_map(
            |(initial, nodes, changes, interval)| {
                (1..=initial, 1..=nodes - 1 - initial).prop_map(move |(floor, parallel_join)| {
                    let parameters = MembershipParameters {
                        initial: Some(initial),
                        floor: Some(floor),
                        parallel_join,
                        changes: changes.iter().copied().collect(),
                        change_interval: Duration::from_secs(interval),
                        ..MembershipParameters::default()
                    };
                    (parameters, nodes)
                })
            },
        )
    })
}

fn outcomes() -> impl Strategy<Value = Vec<(EventType, u64)>> {
    let outcome = prop_oneof![
        6 => Just(EventType::Ok),
        2 => Just(EventType::Fail),
        2 => Just(EventType::Info),
    ];
    prop::collection::vec((outcome, 0_u64..20), 1..40)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn every_operation_is_legal(
        (parameters, nodes) in parameters(),
        seed in any::<u64>(),
        outcomes in outcomes(),
    ) {
        let simulated = run(&parameters, nodes, seed, &outcomes);
        check(&parameters, nodes, &simulated.events)?;
    }
}

fn count(events: &[Event], f: &str) -> usize {
    let invoked = events
        .iter()
        .filter(|event| event.event_type == EventType::Invoke && &*event.f == f);
    invoked.count()
}

#[test]
fn without_trouble_it_goes_on_to_join_and_remove_beside_lists_and_data() {
    let simulated = run(
        &MembershipParameters::default(),
        5,
        7,
        &[(EventType::Ok, 1)],
    );
    for (f, at_least) in [
        ("join", 10),
        ("remove", 10),
        ("list", 30),
        ("add", 80),
        ("read", 1),
    ] {
        let found = count(&simulated.events, f);
        assert!(found >= at_least, "{found} times {f}");
    }
}

#[test]
fn a_batch_is_full_before_it_begins() {
    let parameters = MembershipParameters {
        parallel_join: 8,
        ..MembershipParameters::default()
    };
    let simulated = run(&parameters, 12, 7, &[(EventType::Ok, 1)]);
    let sizes: Vec<u64> = simulated
        .events
        .iter()
        .filter_map(|event| event.value["together"].as_u64())
        .collect();
    assert!(
        sizes.len() >= 16 && sizes.iter().all(|size| *size == 8),
        "{sizes:?}"
    );
}

#[test]
fn a_node_in_doubt_is_removed_by_force_and_rejoins() {
    // The first join is indeterminate, all else succeeds.
    let mut outcomes = vec![(EventType::Ok, 0); 400];
    outcomes[1] = (EventType::Info, 0);
    let simulated = run(&MembershipParameters::default(), 5, 7, &outcomes);
    let of_n4: Vec<String> = simulated
        .events
        .iter()
        .filter(|event| event.event_type == EventType::Invoke && event.value["member"] == "n4")
        .take(3)
        .map(|event| format!("{} {}", event.f, event.value["force"] == true))
        .collect();
    assert_eq!(of_n4, ["join false", "remove true", "join false"]);
}

#[test]
fn refused_changes_are_retried_only_a_few_times() {
    let mut outcomes = vec![(EventType::Fail, 0); 400];
    outcomes[1] = (EventType::Info, 0);
    let simulated = run(&MembershipParameters::default(), 5, 7, &outcomes);
    // One join, then refused forced removals. The floor protects the other members.
    assert_eq!(count(&simulated.events, "join"), 1);
    assert_eq!(count(&simulated.events, "remove"), TRIES as usize);
}

#[test]
fn only_the_first_join_is_made_to_fail() {
    for (by, field, expected) in [
        (FailBy::PortTaken, "fail_by", "port-taken"),
        (FailBy::NameClash, "under", "n1"),
    ] {
        let parameters = MembershipParameters {
            fail_by: Some(by),
            ..MembershipParameters::default()
        };
        let events = run(&parameters, 5, 1, &[(EventType::Ok, 1)]).events;
        let joins = events
            .iter()
            .filter(|event| &*event.f == "join" && event.event_type == EventType::Invoke);
        let failures: Vec<_> = joins.map(|join| join.value[field].as_str()).collect();
        assert_eq!(failures[..3], [Some(expected), None, None], "{by}");
    }
}
