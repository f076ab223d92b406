//! Generates histories of concurrent processes on a simulated object. Each step advances a random process.

use harness_core::{
    event::{Event, EventType, OpError, Process},
    history::pair,
    meta::Meta,
    seed::Seed,
};
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use serde_json::Value;

use super::family::{Bug, Family, Judge, Simulate, SimulatedRun};

const PROCESSES: usize = 5;
/// Operations per history, not counting the final requests.
const OPERATIONS: usize = 120;
/// Fraction of unreliable requests that are indeterminate.
const LOST_SHARE: f64 = 0.03;
/// Fraction of unreliable requests that fail.
const FAILED_SHARE: f64 = 0.03;

pub(crate) struct ObjectRequest {
    pub f: &'static str,
    pub input: Value,
    /// Whether the simulation may reject it or lose its answer.
    pub may_fail: bool,
}

impl ObjectRequest {
    fn invocation(&self) -> ObjectEvent {
        (EventType::Invoke, self.f, self.input.clone(), None)
    }

    fn answer(&self, applied: Result<Value, &'static str>) -> ObjectEvent {
        match applied {
            Ok(value) => (EventType::Ok, self.f, value, None),
            Err(kind) => (EventType::Fail, self.f, self.input.clone(), Some(kind)),
        }
    }

    pub fn reliable(f: &'static str, input: Value) -> Self {
        Self {
            f,
            input,
            may_fail: false,
        }
    }

    pub fn unreliable(f: &'static str, input: Value) -> Self {
        Self {
            f,
            input,
            may_fail: true,
        }
    }
}

/// The index of the bug that is still to be planted.
#[derive(Default)]
pub(crate) struct BugSwitch(Option<usize>);

impl BugSwitch {
    /// Whether to plant this bug now. True at most once.
    pub fn fires(&mut self, bug: usize) -> bool {
        self.0.take_if(|wanted| *wanted == bug).is_some()
    }
}

/// A sequential object, and the requests that clients send to it.
pub(crate) trait SimulatedObject {
    /// `None`: this process has nothing to do now.
    fn next_request(&mut self, rng: &mut ChaCha8Rng, process: usize) -> Option<ObjectRequest>;

    /// Returns the answer, or the kind of error. `bug` fires only in the second half, for a request whose
    /// answer is recorded.
    fn apply(
        &mut self,
        rng: &mut ChaCha8Rng,
        process: usize,
        request: &ObjectRequest,
        bug: &mut BugSwitch,
    ) -> Result<Value, &'static str>;

    /// Requests that one process sends in turn after all others, until `None`.
    fn final_request(&mut self, _number: usize, _bug: &mut BugSwitch) -> Option<ObjectRequest> {
        None
    }
}

/// The family of a checker of such objects.
pub(crate) fn family<T: SimulatedObject + Default>(
    checker: &'static str,
    bugs: Vec<Bug>,
) -> Family {
    Family::of_operations(checker, vec![Judge::new(checker)], bugs, histories::<T>())
}

pub(crate) fn histories<T: SimulatedObject + Default>() -> Simulate {
    Box::new(|seed, bug| {
        let mut bug = BugSwitch(bug);
        let events = history(seed, &mut T::default(), &mut bug);
        if bug.0.is_some() {
            return None;
        }
        let history = pair(events).ok()?;
        Some(SimulatedRun::of_history(history, Meta::default()))
    })
}

/// An event's type, `f`, value, and kind of error.
type ObjectEvent = (EventType, &'static str, Value, Option<&'static str>);

enum InFlight {
    Invoked(ObjectRequest),
    Answered(ObjectEvent),
}

fn history(seed: u64, object: &mut dyn SimulatedObject, bug: &mut BugSwitch) -> Vec<Event> {
    let mut rng = Seed(seed).stream("selftest").draw(0);
    let mut events: Vec<Event> = Vec::new();
    let mut names: Vec<u64> = (0..PROCESSES as u64).collect();
    let mut in_flight: Vec<Option<InFlight>> = (0..PROCESSES).map(|_| None).collect();
    let (mut invoked, mut time_ns, mut idle) = (0, 0_u64, 0);
    let mut next_name = PROCESSES as u64;
    // The history also ends when the object has no more requests.
    while (invoked < OPERATIONS && idle < OPERATIONS) || in_flight.iter().any(Option::is_some) {
        let at = rng.random_range(0..PROCESSES);
        time_ns += rng.random_range(1_000..40_000_u64);
        let late = invoked * 2 > OPERATIONS;
        let event = match in_flight[at].take() {
            None if invoked >= OPERATIONS => continue,
            None => {
                let Some(request) = object.next_request(&mut rng, at) else {
                    idle += 1;
                    continue;
                };
                invoked += 1;
                let event = request.invocation();
                in_flight[at] = Some(InFlight::Invoked(request));
                event
            }
            Some(InFlight::Invoked(request)) => {
                let draw: f64 = rng.random();
                let off = &mut BugSwitch::default();
                let answer = if request.may_fail && draw < FAILED_SHARE {
                    request.answer(Err("busy"))
                } else if request.may_fail && draw < FAILED_SHARE + LOST_SHARE {
                    if rng.random() {
                        drop(object.apply(&mut rng, at, &request, off));
                    }
                    (EventType::Info, request.f, request.input, Some("timeout"))
                } else {
                    let bug = if late { &mut *bug } else { off };
                    request.answer(object.apply(&mut rng, at, &request, bug))
                };
                in_flight[at] = Some(InFlight::Answered(answer));
                continue;
            }
            Some(InFlight::Answered(answer)) => answer,
        };
        let is_lost = event.0 == EventType::Info;
        push(&mut events, names[at], time_ns, event);
        if is_lost {
            names[at] = next_name;
            next_name += 1;
        }
    }
    for number in 0.. {
        let Some(request) = object.final_request(number, bug) else {
            break;
        };
        time_ns += 10_000;
        push(&mut events, names[0], time_ns, request.invocation());
        time_ns += 10_000;
        let applied = object.apply(&mut rng, 0, &request, &mut BugSwitch::default());
        push(&mut events, names[0], time_ns, request.answer(applied));
    }
    events
}

fn push(
    events: &mut Vec<Event>,
    process: u64,
    time_ns: u64,
    (event_type, f, value, error): ObjectEvent,
) {
    events.push(Event {
        index: events.len() as u64,
        time_ns,
        process: Process::Client(process),
        node: None,
        event_type,
        f: f.into(),
        value,
        error: error.map(|kind| OpError::new(kind, "simulated")),
    });
}
