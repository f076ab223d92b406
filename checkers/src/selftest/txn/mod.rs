//! Plants one anomaly in a clean history by inserting a few transactions on separate keys.
//!
//! The clean transactions come from [`crate::generate`]. The planted ones go to random positions in the
//! second half, either all concurrent (so only their reads order them) or sequential (for real-time
//! anomalies).

mod table;

use harness_core::{
    event::{Event, EventType, OpError, Process},
    history::pair,
    seed::Seed,
};
use rand::Rng;
use serde_json::{Value, json};

use super::family::{Bug, Family, Judge, SimulatedRun};
use crate::generate::{self, GeneratedWorkload, Parameters};
use table::{LISTS, REGISTERS};

/// Clean transactions per history.
const OPERATIONS: u64 = 150;
const KEYS: u64 = 3;
/// First key and process id of planted transactions, above those of all clean ones.
const FIRST_PLANTED_ID: u64 = 1_000_000;

/// The timing of the planted transactions. Each has its own process.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PlantedTiming {
    Concurrent,
    Sequential,
}

/// An anomaly, and the transactions that make it.
struct PlantedAnomaly {
    name: &'static str,
    /// The length of the prefix of [`MODELS`] that forbids it, and the acceptable witness kinds.
    models: (usize, &'static [&'static str]),
    /// As `models`, for [`LEVELS`].
    levels: (usize, &'static [&'static str]),
    timing: PlantedTiming,
    /// How many of the first transactions fail.
    failed: usize,
    /// Separated by `;`. `wx=1` writes or appends 1 to the key x, and `ry=[1,2]` reads that JSON from y.
    txns: &'static str,
}

/// The value of the invocation or, with `known`, of the `ok` completion.
fn value(steps: &str, write: &str, known: bool) -> Value {
    let step = |text: &str| {
        let (access, value) = text.split_once('=').expect("a step has a value");
        let value: Value = value.parse().expect("the value is JSON");
        let key = FIRST_PLANTED_ID + u64::from(access.ends_with('y'));
        if access.starts_with('w') {
            json!([write, key, value])
        } else {
            json!(["r", key, known.then_some(value)])
        }
    };
    steps.split_whitespace().map(step).collect()
}

/// The plant's events, in order: process, kind, value.
fn events(plant: &PlantedAnomaly, write: &str) -> Vec<(u64, EventType, Value)> {
    let (mut begins, mut ends) = (Vec::new(), Vec::new());
    for (position, steps) in plant.txns.split(';').enumerate() {
        let process = FIRST_PLANTED_ID + position as u64;
        begins.push((process, EventType::Invoke, value(steps, write, false)));
        ends.push(match position < plant.failed {
            true => (process, EventType::Fail, value(steps, write, false)),
            false => (process, EventType::Ok, value(steps, write, true)),
        });
    }
    match plant.timing {
        PlantedTiming::Concurrent => begins.into_iter().chain(ends).collect(),
        PlantedTiming::Sequential => {
            let pairs = begins.into_iter().zip(ends);
            pairs.flat_map(|(begin, end)| [begin, end]).collect()
        }
    }
}

fn simulate(
    seed: u64,
    workload: GeneratedWorkload,
    write: &str,
    plant: Option<&PlantedAnomaly>,
) -> Option<SimulatedRun> {
    let parameters = Parameters {
        seed: Seed(seed),
        keys: KEYS,
        ..Parameters::new(workload, OPERATIONS)
    };
    let clean = generate::collect(&parameters).ok()?;
    let own = plant.map_or_else(Vec::new, |plant| events(plant, write));
    let mut rng = Seed(seed).stream("selftest planted").draw(0);
    let mut positions: Vec<usize> = own
        .iter()
        .map(|_| rng.random_range(clean.len() / 2..clean.len()))
        .collect();
    positions.sort_unstable();
    let mut own = positions.into_iter().zip(own).peekable();
    let mut all: Vec<Event> = Vec::new();
    for (position, event) in clean.into_iter().enumerate() {
        let time_ns = event.time_ns;
        while let Some((_, (process, event_type, value))) = own.next_if(|(at, _)| *at == position) {
            all.push(Event {
                index: 0,
                time_ns,
                process: Process::Client(process),
                node: None,
                event_type,
                f: event.f.clone(),
                value,
                error: (event_type == EventType::Fail).then(|| OpError::new("abort", "simulated")),
            });
        }
        all.push(event);
    }
    for (index, event) in (0..).zip(&mut all) {
        event.index = index;
    }
    Some(SimulatedRun::of_history(
        pair(all).ok()?,
        generate::meta(&parameters),
    ))
}

/// Consistency models, strongest first.
const MODELS: [&str; 6] = [
    "strict-serializable",
    "serializable",
    "snapshot-isolation",
    "causal",
    "read-atomic",
    "read-committed",
];
/// Levels of weak isolation, strongest first.
const LEVELS: [&str; 3] = ["causal", "read-atomic", "read-committed"];

/// The checker for the models, and optionally one for the levels.
type CheckerNames = (&'static str, Option<&'static str>);

fn judge(checker: &'static str, model: &str) -> Judge {
    Judge {
        name: format!("{checker} {model}"),
        ..Judge::with_model(checker, model)
    }
}

fn judges((models, levels): CheckerNames) -> Vec<Judge> {
    let of_model = MODELS.iter().map(|model| judge(models, model));
    let of_level = levels
        .into_iter()
        .flat_map(|checker| LEVELS.iter().map(move |level| judge(checker, level)));
    of_model.chain(of_level).collect()
}

fn bug(plant: &PlantedAnomaly, judges: &[Judge], (_, levels): CheckerNames) -> Bug {
    let (forbidding, kinds) = plant.models;
    let finders = judges[..forbidding].iter().map(|judge| (judge, kinds));
    let (forbidding, kinds) = plant.levels;
    let of_level = judges.iter().filter(|judge| levels == Some(judge.checker));
    let finders = finders.chain(of_level.take(forbidding).map(|judge| (judge, kinds)));
    Bug {
        name: plant.name,
        found_by: finders
            .map(|(judge, kinds)| (judge.name.clone(), kinds))
            .collect(),
    }
}

fn family(
    name: &'static str,
    checkers: CheckerNames,
    (workload, write): (GeneratedWorkload, &'static str),
    plants: &'static [PlantedAnomaly],
) -> Family {
    let judges = judges(checkers);
    let bugs = plants.iter().map(|plant| bug(plant, &judges, checkers));
    let bugs = bugs.collect();
    let make = move |seed, bug: Option<usize>| {
        simulate(seed, workload, write, bug.map(|bug| &plants[bug]))
    };
    Family::of_operations(name, judges, bugs, Box::new(make))
}

/// Transactions of reads and appends.
pub(crate) fn lists() -> Family {
    let workload = (GeneratedWorkload::ListAppend, "append");
    family("list-append", ("append", None), workload, LISTS)
}

/// Transactions of reads and writes of registers.
pub(crate) fn registers() -> Family {
    let checkers = ("rw-register", Some("weak-isolation"));
    family(
        "rw-register",
        checkers,
        (GeneratedWorkload::RwRegister, "w"),
        REGISTERS,
    )
}
