//! Generates synthetic histories. The same parameters and seed give a byte-identical history.
//!
//! At each step one random process advances: its operation is invoked, takes effect, or completes.
//!
//! ```text
//! p0   ├── invoke ── takes effect ── ok ──┤
//! p1        ├── invoke ──── takes effect ─────── ok ──┤
//! ```
//!
//! Operations take effect one at a time between their invocation and their completion, so that every history
//! is linearizable (and strictly serializable) by construction, unless an anomaly is [planted](Plant). Events
//! are streamed, so memory depends on the processes and the object, not on the length of the history.

mod store;

use std::sync::Arc;

use harness_core::{
    event::{Event, EventType, OpError, Process},
    meta::{
        Meta,
        record::{Account, DataSettings},
    },
    seed::Seed,
};
use rand::Rng;
use serde_json::Value;
use thiserror::Error;

use store::{ApplyContext, GeneratorStore, WriteEffect};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GeneratedWorkload {
    /// Read and write, `[key, value]`.
    Register,
    /// Read, write and compare-and-set, `[key, value]`.
    CasRegister,
    /// Get, put and append of text, `[key, text]`.
    KeyValue,
    /// Add, and reads of the whole set at the end.
    Set,
    /// Transfer, and reads of all accounts.
    Bank,
    /// Transactions of reads and appends to lists.
    ListAppend,
    /// Transactions of reads and writes of registers.
    RwRegister,
}

impl GeneratedWorkload {
    /// Names for the command line.
    pub const ALL: [(Self, &'static str); 7] = [
        (Self::Register, "register"),
        (Self::CasRegister, "cas-register"),
        (Self::KeyValue, "key-value"),
        (Self::Set, "set"),
        (Self::Bank, "bank"),
        (Self::ListAppend, "list-append"),
        (Self::RwRegister, "rw-register"),
    ];

    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL
            .iter()
            .find(|(_, known)| *known == name)
            .map(|(workload, _)| *workload)
    }
}

/// An anomaly to plant. By default it occurs once, near the middle (sets: visible in the final reads).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Plant {
    /// A read returns a value that had been overwritten before it began. Registers, key-value.
    StaleRead,
    /// A write is acknowledged and forgotten, and then read. Registers, key-value.
    LostWrite,
    /// An acknowledged element disappears. Sets.
    LostElement,
    /// An element is read twice in one read. Sets.
    DuplicateElement,
    /// A read sees only half of a transfer. Bank.
    BrokenTotal,
    /// An acknowledged append is never seen by later transactions. List-append.
    LostAppend,
    /// After the first 1 % of operations, read-only transactions read a frozen snapshot. The history is
    /// serializable, but real-time edges put nearly all transactions in one component. List-append.
    OldSnapshot,
}

impl Plant {
    /// Names for the command line.
    pub const ALL: [(Self, &'static str); 7] = [
        (Self::StaleRead, "stale-read"),
        (Self::LostWrite, "lost-write"),
        (Self::LostElement, "lost-element"),
        (Self::DuplicateElement, "duplicate-element"),
        (Self::BrokenTotal, "broken-total"),
        (Self::LostAppend, "lost-append"),
        (Self::OldSnapshot, "old-snapshot"),
    ];

    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL
            .iter()
            .find(|(_, known)| *known == name)
            .map(|(plant, _)| *plant)
    }

    fn fits(self, workload: GeneratedWorkload) -> bool {
        match self {
            Self::StaleRead | Self::LostWrite => {
                matches!(
                    workload,
                    GeneratedWorkload::Register
                        | GeneratedWorkload::CasRegister
                        | GeneratedWorkload::KeyValue
                )
            }
            Self::LostElement | Self::DuplicateElement => workload == GeneratedWorkload::Set,
            Self::BrokenTotal => workload == GeneratedWorkload::Bank,
            Self::LostAppend | Self::OldSnapshot => workload == GeneratedWorkload::ListAppend,
        }
    }
}

#[derive(Clone, Debug)]
pub struct Parameters {
    pub workload: GeneratedWorkload,
    pub operations: u64,
    /// Concurrent processes.
    pub processes: u64,
    /// Keys, or accounts; for list-append: keys in use at once.
    pub keys: u64,
    pub seed: Seed,
    /// Share of reads, 0 to 1. In transactions: of micro-operations.
    pub reads: f64,
    /// Number of distinct values to write; 0 makes every write unique.
    pub values: u64,
    /// Share of operations whose outcome is not known.
    pub info: f64,
    /// Share of operations that fail.
    pub fail: f64,
    /// Appends to a list before another key takes its place.
    pub appends_per_key: u64,
    /// The smallest number of micro-operations of a transaction.
    pub transaction_min: u64,
    /// The largest number of micro-operations of a transaction.
    pub transaction_max: u64,
    /// Nodes that processes are bound to in turn, `n1` to `n…`; 0: none are named.
    pub nodes: u64,
    pub plant: Option<Plant>,
}

impl Parameters {
    /// 10 processes, 10 keys, seed 1, half reads, unique values, 1 % info, 1 % fail.
    pub fn new(workload: GeneratedWorkload, operations: u64) -> Self {
        Self {
            workload,
            operations,
            processes: 10,
            keys: 10,
            seed: Seed(1),
            reads: 0.5,
            values: 0,
            info: 0.01,
            fail: 0.01,
            appends_per_key: 32,
            transaction_min: 1,
            transaction_max: 4,
            nodes: 0,
            plant: None,
        }
    }
}

#[derive(Debug, Error, PartialEq, Eq)]
#[non_exhaustive]
pub enum GenerateError {
    #[error("{what} must be at least 1")]
    Zero { what: &'static str },
    #[error("{what} must be at most {LIMIT}")]
    Large { what: &'static str },
    #[error("the share of {what} must be between 0 and 1")]
    Share { what: &'static str },
    #[error("the smallest number of micro-operations of a transaction is above the largest")]
    Transaction,
    #[error("this anomaly cannot be planted in this workload")]
    Plant,
    /// With repeated values, another write could explain the planted anomaly.
    #[error("a planted anomaly needs unique writes (values 0)")]
    PlantValues,
}

/// The largest number of processes, keys, nodes, and micro-operations of a transaction.
const LIMIT: u64 = 10_000_000;

/// Operations between two prunings of old lists.
const PRUNE_EVERY: u64 = 1_024;

struct GeneratedOp {
    f: &'static str,
    input: Value,
    output: Value,
    event_type: EventType,
    error: Option<OpError>,
    applied: bool,
    invoked: u64,
    effect: WriteEffect,
}

struct Actor {
    process: u64,
    node: Option<Arc<str>>,
    open: Option<GeneratedOp>,
}

/// Makes a history, event by event. Returns whether the anomaly, if one was asked for, was planted.
pub fn generate(
    parameters: &Parameters,
    mut each: impl FnMut(Event),
) -> Result<bool, GenerateError> {
    check(parameters)?;
    let mut rng = parameters.seed.stream("generate").draw(0);
    let mut store = GeneratorStore::new(parameters);
    let names: Vec<Arc<str>> = (1..=parameters.nodes)
        .map(|node| Arc::from(format!("n{node}")))
        .collect();
    let mut actors: Vec<Actor> = (0..parameters.processes)
        .map(|process| Actor {
            process,
            node: (!names.is_empty()).then(|| Arc::clone(&names[process as usize % names.len()])),
            open: None,
        })
        .collect();
    let mut f_names: Vec<(&'static str, Arc<str>)> = Vec::new();
    let mut next_process = parameters.processes;
    let (mut index, mut time_ns, mut invoked) = (0_u64, 0_u64, 0_u64);
    let mut finals = if parameters.workload == GeneratedWorkload::Set {
        parameters.processes
    } else {
        0
    };
    let mut emit = |index: &mut u64,
                    actor: &Actor,
                    event_type,
                    f: &'static str,
                    value: Value,
                    error,
                    time_ns: u64| {
        let f = match f_names.iter().find(|(known, _)| *known == f) {
            Some((_, shared)) => Arc::clone(shared),
            None => {
                f_names.push((f, Arc::from(f)));
                Arc::from(f)
            }
        };
        each(Event {
            index: *index,
            time_ns,
            process: Process::Client(actor.process),
            node: actor.node.clone(),
            event_type,
            f,
            value,
            error,
        });
        *index += 1;
    };
    loop {
        let at = rng.random_range(0..actors.len());
        time_ns += rng.random_range(1_000..40_000);
        let busy = actors.iter().any(|actor| actor.open.is_some());
        let drained = invoked >= parameters.operations;
        let actor = &mut actors[at];
        let Some(open) = &mut actor.open else {
            let operation = if !drained {
                store.invoke(parameters, &mut rng, invoked)
            } else if finals > 0 && !(busy && finals == parameters.processes) {
                finals -= 1;
                Some(("read", Value::Null))
            } else if !busy && finals == 0 {
                return Ok(parameters.plant.is_none() || store.planted());
            } else {
                None
            };
            let Some((f, input)) = operation else {
                continue;
            };
            invoked += 1;
            if invoked.is_multiple_of(PRUNE_EVERY) {
                store.prune(
                    actors
                        .iter()
                        .filter_map(|actor| actor.open.as_ref())
                        .map(|open| &open.input)
                        .chain([&input]),
                );
            }
            let actor = &mut actors[at];
            emit(
                &mut index,
                actor,
                EventType::Invoke,
                f,
                input.clone(),
                None,
                time_ns,
            );
            actor.open = Some(GeneratedOp {
                f,
                input,
                output: Value::Null,
                event_type: EventType::Ok,
                error: None,
                applied: false,
                invoked: index - 1,
                effect: WriteEffect::default(),
            });
            continue;
        };
        if !open.applied {
            open.applied = true;
            apply(parameters, &mut rng, &mut store, open, drained);
            continue;
        }
        let Some(open) = actor.open.take() else {
            continue;
        };
        let retire = open.event_type == EventType::Info;
        store.complete(&open.effect, open.event_type, index);
        emit(
            &mut index,
            actor,
            open.event_type,
            open.f,
            open.output,
            open.error,
            time_ns,
        );
        if retire {
            actor.process = next_process;
            next_process += 1;
        }
    }
}

fn check(parameters: &Parameters) -> Result<(), GenerateError> {
    for (number, what) in [
        (parameters.processes, "processes"),
        (parameters.keys, "keys"),
        (parameters.appends_per_key, "appends per key"),
        (
            parameters.transaction_min,
            "micro-operations per transaction",
        ),
    ] {
        if number == 0 {
            return Err(GenerateError::Zero { what });
        }
    }
    for (number, what) in [
        (parameters.processes, "processes"),
        (parameters.keys, "keys"),
        (parameters.nodes, "nodes"),
        (
            parameters.transaction_max,
            "micro-operations per transaction",
        ),
    ] {
        if number > LIMIT {
            return Err(GenerateError::Large { what });
        }
    }
    for (share, what) in [
        (parameters.reads, "reads"),
        (parameters.info, "operations with an unknown outcome"),
        (parameters.fail, "operations that fail"),
    ] {
        if !(0.0..=1.0).contains(&share) {
            return Err(GenerateError::Share { what });
        }
    }
    if parameters.transaction_min > parameters.transaction_max {
        return Err(GenerateError::Transaction);
    }
    match parameters.plant {
        Some(plant) if !plant.fits(parameters.workload) => Err(GenerateError::Plant),
        Some(Plant::StaleRead | Plant::LostWrite) if parameters.values != 0 => {
            Err(GenerateError::PlantValues)
        }
        _ => Ok(()),
    }
}

/// Draws the operation's outcome and applies it to the store if it takes effect.
fn apply(
    parameters: &Parameters,
    rng: &mut impl Rng,
    store: &mut GeneratorStore,
    open: &mut GeneratedOp,
    last_reads: bool,
) {
    let moment = ApplyContext {
        invoked: open.invoked,
        may_plant: true,
    };
    let draw: f64 = rng.random();
    let spared = last_reads || store.is_reserved(&open.input);
    if !spared && draw < parameters.fail {
        open.event_type = EventType::Fail;
        open.output = open.input.clone();
        open.error = Some(OpError::new("busy", "simulated"));
        store.forget(&open.input);
        return;
    }
    if !spared && draw < parameters.fail + parameters.info {
        open.event_type = EventType::Info;
        open.error = Some(OpError::new("timeout", "simulated"));
        let took_effect: bool = rng.random();
        if took_effect {
            // The result is never observed, so it cannot carry the anomaly.
            let unseen = ApplyContext {
                may_plant: false,
                ..moment
            };
            drop(store.apply(parameters, rng, (open.f, &open.input), unseen));
        }
        store.forget(&open.input);
        open.output = open.input.clone();
        return;
    }
    match store.apply(parameters, rng, (open.f, &open.input), moment) {
        Ok((output, effect)) => {
            open.output = output;
            open.effect = effect;
        }
        Err(kind) => {
            open.event_type = EventType::Fail;
            open.output = open.input.clone();
            open.error = Some(OpError::new(kind, "simulated"));
            store.forget(&open.input);
        }
    }
}

/// Generates a whole history in memory.
pub fn collect(parameters: &Parameters) -> Result<Vec<Event>, GenerateError> {
    let mut events = Vec::new();
    generate(parameters, |event| events.push(event))?;
    Ok(events)
}

/// A `Meta` with the settings that checkers need for this history.
pub fn meta(parameters: &Parameters) -> Meta {
    Meta::with_options(DataSettings::options_with(|settings| {
        if matches!(parameters.workload, GeneratedWorkload::Bank) {
            settings.total = i64::try_from(parameters.keys * store::OPENING_BALANCE).ok();
            settings.accounts = Some(Account::numbered(parameters.keys));
            settings.allow_negative = Some(false);
        }
    }))
}

/// The record of [`meta`], as it is stored.
pub fn workload_options(parameters: &Parameters) -> Value {
    meta(parameters).into_options()
}
