use harness_core::{
    generator::simulate::{SimulatedResponse, simulate},
    seed::Seed,
};

use super::*;

fn load(seed: u64) -> Load {
    Load {
        seed: Seed(seed),
        concurrency: CLIENTS_PER_NODE,
        names: ["n1".into()].into(),
        rate: None,
        time_limit: Duration::from_secs(10),
    }
}

/// Each operation ends in this way after 10 ms, and no poll gets an entry.
fn events(mut generator: BoxGenerator, event_type: EventType) -> Vec<Event> {
    let mut respond = |op: &Op, _| SimulatedResponse {
        latency_ns: 10_000_000,
        event_type,
        value: op.value.clone(),
    };
    let simulated = simulate(
        &mut *generator,
        CLIENTS_PER_NODE,
        100_000,
        &mut respond,
        &mut |_, _, _| {},
    );
    assert!(!simulated.stuck && !simulated.cut);
    simulated.events
}

#[test]
fn final_readers_fail_for_long_enough_to_prove_a_loss_and_stop_sooner_if_they_get_answers() {
    let workload = StreamWorkload::default();
    workload.positions.locked().last = [5, 5];
    let duration = |event_type| {
        let events = events(workload.final_reads(&load(1)).unwrap(), event_type);
        Duration::from_nanos(events.last().unwrap().time_ns)
    };
    let margin = Duration::from_secs(5);
    assert!(duration(EventType::Fail) > ANSWER_LIMIT + margin);
    assert!(duration(EventType::Ok).abs_diff(ANSWER_LIMIT) < margin);
}

#[test]
fn final_reads_go_on_for_as_long_as_the_run_allows() {
    let workload = StreamWorkload::default();
    workload.positions.locked().last = [5, 5];
    let load = Load {
        time_limit: Duration::from_secs(120),
        ..load(1)
    };
    let seconds = |generator, event_type| {
        Duration::from_nanos(events(generator, event_type).last().unwrap().time_ns).as_secs()
    };
    let of_stream = || workload.final_reads(&load).unwrap();
    let of_library = crate::workload::read_on_every_thread(OpSpec::new("read", ()), &load);
    assert!(seconds(of_stream(), EventType::Fail) >= 119);
    assert!(seconds(of_stream(), EventType::Ok) >= 89);
    assert!(seconds(of_library, EventType::Fail) >= 119);
}

#[test]
fn the_option_decides_on_trims_and_otherwise_the_seed() {
    let seeds_with_trims = |trims| {
        let workload = StreamWorkload {
            trims,
            ..StreamWorkload::default()
        };
        let has_trim = |seed: &u64| {
            let events = events(workload.load(&load(*seed)), EventType::Ok);
            events.iter().any(|event| &*event.f == TRIM)
        };
        (0..10).filter(has_trim).count()
    };
    assert_eq!([Some(false), Some(true)].map(seeds_with_trims), [0, 10]);
    assert!((1..10).contains(&seeds_with_trims(None)));
}

#[test]
fn one_client_of_a_node_waits_far_ahead_and_only_polls() {
    let events = events(StreamWorkload::default().load(&load(1)), EventType::Ok);
    let seek = events
        .iter()
        .find(|event| event.value["0"] == FAR_AHEAD)
        .unwrap();
    let own = Vec::from_iter(events.iter().filter(|event| event.process == seek.process));
    assert!(own.len() > 100 && own[2..].iter().all(|event| &*event.f == POLL));
}
