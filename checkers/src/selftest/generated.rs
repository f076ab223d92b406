//! Histories of [`crate::generate`] for the selftest.

use harness_core::{
    event::{Event, EventType, Process},
    format::{self, Format},
    history::pair,
    meta::Meta,
    seed::Seed,
};
use serde_json::json;

use super::family::{Simulate, SimulatedRun};
use crate::generate::{self, GeneratedWorkload, Parameters, Plant};

/// Operations of a generated history.
const OPERATIONS: u64 = 150;
const KEYS: u64 = 3;

fn events(
    workload: GeneratedWorkload,
    plants: &[Plant],
    seed: u64,
    bug: Option<usize>,
) -> Option<(Vec<Event>, Parameters)> {
    let parameters = Parameters {
        seed: Seed(seed),
        plant: bug.map(|bug| plants[bug]),
        keys: KEYS,
        ..Parameters::new(workload, OPERATIONS)
    };
    let mut events = Vec::new();
    let planted = generate::generate(&parameters, |event| events.push(event)).ok()?;
    (bug.is_none() || planted).then_some((events, parameters))
}

/// Bug `n` is `plants[n]`.
pub(crate) fn histories(workload: GeneratedWorkload, plants: &'static [Plant]) -> Simulate {
    Box::new(move |seed, bug| {
        let (events, parameters) = events(workload, plants, seed, bug)?;
        Some(SimulatedRun::of_history(
            pair(events).ok()?,
            generate::meta(&parameters),
        ))
    })
}

/// As [`histories`], but read from a Jepsen file whose clients have names instead of numbers.
pub(crate) fn with_named_clients(
    workload: GeneratedWorkload,
    plants: &'static [Plant],
) -> Simulate {
    Box::new(move |seed, bug| {
        let mut text = String::new();
        for event in events(workload, plants, seed, bug)?.0 {
            let (Process::Client(process), kind) = (event.process, event.event_type.as_str())
            else {
                continue;
            };
            let mut line = json!({"process": format!("client-{process}"), "type": kind, "f": &*event.f, "value": event.value});
            if event.event_type == EventType::Fail {
                line["error"] = json!("busy");
            }
            text += &format!("{line}\n");
        }
        let history = format::read(text.as_bytes(), Format::JepsenJson).ok()?;
        Some(SimulatedRun::of_history(history, Meta::default()))
    })
}
