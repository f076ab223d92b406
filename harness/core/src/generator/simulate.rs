//! Runs a generator in virtual time without a system, for tests and previews.
//!
//! As in the interpreter: one operation per thread, an `info` retires a process (its thread goes on as
//! process number + thread count), completions before new invocations, time never goes back. Pure and
//! deterministic.

use std::{cmp::Reverse, collections::BinaryHeap};

use serde_json::Value;

use super::{Context, Generator, Next, Op, ThreadSet};
use crate::event::{Event, EventType, Process};

/// How a simulated system answers.
#[derive(Clone, Debug, PartialEq)]
pub struct SimulatedResponse {
    pub latency_ns: u64,
    /// How it ends; not `Invoke`.
    pub event_type: EventType,
    /// The result.
    pub value: Value,
}

/// Consecutive fruitless peeks at one instant after which a generator counts as stuck.
pub const SPIN_LIMIT: usize = 20;

/// Consecutive time steps without an event after which a generator counts as stuck. `cycle_times` can wait
/// forever if its children have no threads or no operations.
pub const IDLE_LIMIT: usize = 1000;

#[derive(Clone, Debug, Default)]
pub struct Simulated {
    /// The events, with indices from 0.
    pub events: Vec<Event>,
    /// Virtual time at the end, in nanoseconds.
    pub end_ns: u64,
    /// The generator cannot progress: it waits for an event with no operation pending, spins at one instant,
    /// or only lets time pass ([`IDLE_LIMIT`]).
    pub stuck: bool,
    /// The event limit was reached.
    pub cut: bool,
}

/// Called after each peek, before its result is used.
pub type Inspect<'a> = &'a mut dyn FnMut(&dyn Generator, &Context<'_>, &Next);

/// A pending operation, ordered by completion time, then by invocation order.
type PendingCompletion = Reverse<(u64, usize, usize)>;

/// Runs a generator until it is done and all operations have completed, or until `event_limit` events.
pub fn simulate(
    generator: &mut dyn Generator,
    threads: usize,
    event_limit: usize,
    respond: &mut dyn FnMut(&Op, u64) -> SimulatedResponse,
    inspect: Inspect<'_>,
) -> Simulated {
    let all = ThreadSet::first(threads);
    let mut machine = GeneratorSimulator {
        free: all.clone(),
        threads: all,
        turn: 0,
        processes: (0..threads as u64).collect(),
        open: BinaryHeap::new(),
        answers: vec![None; threads],
        sequence: 0,
        out: Simulated::default(),
    };
    let (mut spins, mut idle) = (0, 0);
    loop {
        let wake_ns = match machine.poll(generator, inspect) {
            _ if machine.out.events.len() >= event_limit => {
                machine.out.cut = true;
                return machine.out;
            }
            Next::Op(op) if op.time_ns <= machine.out.end_ns => {
                machine.invoke(generator, op, respond);
                (spins, idle) = (0, 0);
                continue;
            }
            Next::Op(op) => Some(op.time_ns),
            Next::Pending { until_ns } => until_ns,
            Next::Done if machine.open.is_empty() => return machine.out,
            Next::Done => None,
        };
        let end_ns = machine.open.peek().map(|Reverse((end_ns, ..))| *end_ns);
        match (end_ns, wake_ns) {
            (Some(end_ns), wake_ns) if wake_ns.is_none_or(|wake_ns| end_ns <= wake_ns) => {
                machine.complete(generator);
                (spins, idle) = (0, 0);
            }
            (_, Some(wake_ns)) if wake_ns > machine.out.end_ns && idle < IDLE_LIMIT => {
                machine.out.end_ns = wake_ns;
                idle += 1;
                spins = 0;
            }
            (_, Some(wake_ns)) if wake_ns <= machine.out.end_ns && spins < SPIN_LIMIT => spins += 1,
            (_, _) => {
                machine.out.stuck = true;
                return machine.out;
            }
        }
    }
}

struct GeneratorSimulator {
    threads: ThreadSet,
    free: ThreadSet,
    turn: usize,
    processes: Vec<u64>,
    open: BinaryHeap<PendingCompletion>,
    answers: Vec<Option<(SimulatedResponse, Op)>>,
    sequence: usize,
    out: Simulated,
}

impl GeneratorSimulator {
    fn context(&self) -> Context<'_> {
        Context {
            time_ns: self.out.end_ns,
            free: &self.free,
            threads: &self.threads,
            turn: self.turn,
            processes: &self.processes,
        }
    }

    fn poll(&self, generator: &mut dyn Generator, inspect: Inspect<'_>) -> Next {
        let context = self.context();
        generator.advance(&context);
        let next = generator.peek(&context);
        inspect(generator, &context, &next);
        next
    }

    fn invoke(
        &mut self,
        generator: &mut dyn Generator,
        op: Op,
        respond: &mut dyn FnMut(&Op, u64) -> SimulatedResponse,
    ) {
        generator.commit(&self.context(), &op);
        let thread = op.thread;
        self.free.remove(thread);
        self.turn = (thread + 1) % self.processes.len();
        self.record(generator, thread, EventType::Invoke, &op, op.value.clone());
        let response = respond(&op, self.processes[thread]);
        let end_ns = self.out.end_ns.saturating_add(response.latency_ns);
        self.open.push(Reverse((end_ns, self.sequence, thread)));
        self.sequence += 1;
        self.answers[thread] = Some((response, op));
    }

    fn complete(&mut self, generator: &mut dyn Generator) {
        let Some(Reverse((end_ns, _, thread))) = self.open.pop() else {
            return;
        };
        let Some((response, op)) = self.answers[thread].take() else {
            return;
        };
        self.out.end_ns = self.out.end_ns.max(end_ns);
        self.free.insert(thread);
        self.record(generator, thread, response.event_type, &op, response.value);
        if response.event_type == EventType::Info {
            self.processes[thread] += self.processes.len() as u64;
        }
    }

    fn record(
        &mut self,
        generator: &mut dyn Generator,
        thread: usize,
        event_type: EventType,
        op: &Op,
        value: Value,
    ) {
        let event = Event {
            index: self.out.events.len() as u64,
            time_ns: self.out.end_ns,
            process: Process::Client(self.processes[thread]),
            node: None,
            event_type,
            f: op.f.clone(),
            value,
            error: None,
        };
        generator.update(&self.context(), thread, &event);
        self.out.events.push(event);
    }
}
