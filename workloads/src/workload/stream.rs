//! An ordered stream, such as a watch or a log. Each client sends entries, and follows the stream through its own node.
//!
//! A reader resumes where it was after each error, and sometimes begins anew elsewhere. Every third reader is slow, so
//! that the product has to keep entries for it. The checker `stream` describes the operations.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use harness_core::{
    event::{Event, EventType},
    generator::{BoxGenerator, Combine, Context, Generator, Next, Op, OpSpec, each_thread},
    operation::{DataChange, Effect, OperationKind},
    seed::Stream,
    sync::Lock,
};
use rand::Rng;
use serde_json::{Map, Value, json};

use super::{DATA_RATE, FINAL_READS_TIMEOUT, Load, Workload, WorkloadDescriptor};

pub static DESCRIPTOR: WorkloadDescriptor = WorkloadDescriptor {
    name: "stream",
    description: "sends to a log or watch, and follows it, for a system's file that lists it",
    options: &[],
    operations: &[SEND, SEEK, POLL, TRIM],
    also_on: &[],
    rate: DATA_RATE,
    configure: |_| Ok(Arc::new(StreamWorkload::default())),
    checkers: |_, _| vec![("stream", json!({"linearizable": true}))],
};

pub const SEND: &str = "send";
pub const SEEK: &str = "seek";
pub const POLL: &str = "poll";
pub const TRIM: &str = "trim";
/// The error kind of a request for entries that are gone.
const TRIMMED: &str = "trimmed";

/// The second key gets few entries, so its readers are often idle, and get notices of progress.
const KEYS: [&str; 2] = ["0", "1"];
const CHANCE_OF_SECOND_KEY: f64 = 0.03;
const CHANCE_OF_POLL: f64 = 0.4;
const CHANCE_OF_POLL_IF_SLOW: f64 = 0.02;
const CHANCE_OF_SEEK: f64 = 0.03;
const CHANCE_OF_TRIM: f64 = 0.01;
const CHANCE_OF_DELETE: f64 = 0.2;
const CHANCE_OF_BATCH: f64 = 0.2;
const BATCH_ENTRIES: usize = 3;
/// The time between two operations of a final reader.
const FINAL_PAUSE: Duration = Duration::from_millis(50);

/// What all clients of a run have learnt together.
#[derive(Clone, Copy, Debug, Default)]
struct Positions {
    /// For each key, the highest that was acknowledged or delivered.
    last: [i64; KEYS.len()],
    /// The entries before it may be gone.
    trimmed: i64,
}

impl Positions {
    fn oldest(self) -> i64 {
        self.trimmed.max(1)
    }

    /// Half of the draws are the two ends of the stream, where an error by one would show.
    fn draw(self, rng: &mut impl Rng) -> i64 {
        let newest = self.last.into_iter().fold(self.oldest(), i64::max);
        match rng.random_range(0..4) {
            0 => self.oldest(),
            1 => newest,
            _ => rng.random_range(self.oldest()..=newest),
        }
    }
}

#[derive(Debug, Default)]
struct StreamWorkload {
    /// The final readers need them too.
    positions: Arc<Mutex<Positions>>,
}

impl StreamWorkload {
    fn clients(&self, load: &Load, is_final: bool) -> impl Generator + 'static {
        let (seed, positions) = (load.seed, Arc::clone(&self.positions));
        each_thread(move |thread| {
            let client = StreamClient {
                thread,
                stream: seed.stream(&format!("workload/stream/{thread}")),
                positions: Arc::clone(&positions),
                is_final,
                turn: 0,
                is_following: false,
                next: [is_final.then(|| positions.locked().oldest()); KEYS.len()],
                deletable: None,
            };
            match is_final {
                true => client.delay(FINAL_PAUSE).boxed(),
                false => client.boxed(),
            }
        })
    }
}

impl Workload for StreamWorkload {
    fn descriptor(&self) -> &'static WorkloadDescriptor {
        &DESCRIPTOR
    }

    fn operation_kinds(&self) -> Vec<OperationKind> {
        let mut trim = OperationKind::write(TRIM, DataChange::Other).or_declined_as(TRIMMED);
        // A short run has only a few.
        trim.may_be_refused = true;
        vec![
            OperationKind::write(SEND, DataChange::Other),
            OperationKind::new(SEEK, Effect::LocalRead),
            OperationKind::new(POLL, Effect::LocalRead),
            trim,
        ]
    }

    fn load(&self, load: &Load) -> BoxGenerator {
        *self.positions.locked() = Positions::default();
        super::paced(self.clients(load, false).boxed(), load)
    }

    fn final_reads(&self, load: &Load) -> Option<BoxGenerator> {
        Some(
            self.clients(load, true)
                .time_limit(FINAL_READS_TIMEOUT)
                .boxed(),
        )
    }
}

/// The operations of one thread.
struct StreamClient {
    thread: usize,
    stream: Stream,
    positions: Arc<Mutex<Positions>>,
    /// It only reads, from the oldest entry to the last.
    is_final: bool,
    /// How many operations have ended.
    turn: u64,
    /// Whether its last seek still holds.
    is_following: bool,
    /// For each key, where it resumes. `None` is the end of the stream.
    next: [Option<i64>; KEYS.len()],
    /// The key and the value of an own entry that was acknowledged, and has not been deleted.
    deletable: Option<(Value, Value)>,
}

fn seek(starts: [Option<i64>; KEYS.len()]) -> OpSpec {
    let keys = KEYS.map(str::to_owned).into_iter();
    OpSpec::new(SEEK, Map::from_iter(keys.zip(starts.map(Value::from))))
}

impl StreamClient {
    fn next_operation(&self) -> Option<OpSpec> {
        let (rng, positions) = (&mut self.stream.draw(self.turn), *self.positions.locked());
        let poll = OpSpec::new(POLL, json!([[POLL]]));
        let is_slow = self.thread % 3 == 2;
        let chance_of_poll = if is_slow {
            CHANCE_OF_POLL_IF_SLOW
        } else {
            CHANCE_OF_POLL
        };
        let wants_poll = self.is_final || rng.random_bool(chance_of_poll);
        if wants_poll && !self.is_following {
            return Some(seek(self.next));
        }
        if self.is_final {
            let mut keys = self.next.iter().zip(positions.last);
            return keys.any(|(next, last)| *next <= Some(last)).then_some(poll);
        }
        Some(if wants_poll {
            poll
        } else if rng.random_bool(CHANCE_OF_SEEK) {
            seek([rng.random::<bool>().then(|| positions.draw(rng)); KEYS.len()])
        } else if rng.random_bool(CHANCE_OF_TRIM) {
            OpSpec::new(TRIM, positions.draw(rng))
        } else {
            OpSpec::new(SEND, self.sends(rng))
        })
    }

    fn sends(&self, rng: &mut impl Rng) -> Value {
        if let Some((key, value)) = &self.deletable
            && rng.random_bool(CHANCE_OF_DELETE)
        {
            return json!([[SEND, key, {"delete": value}]]);
        }
        let key = usize::from(rng.random_bool(CHANCE_OF_SECOND_KEY));
        let count = if rng.random_bool(CHANCE_OF_BATCH) {
            BATCH_ENTRIES
        } else {
            1
        };
        let values = (0..count).map(|part| format!("{}-{}-{part}", self.thread, self.turn));
        values.map(|value| json!([SEND, key, value])).collect()
    }

    fn note_position(&self, key: usize, position: i64) {
        if let Some(last) = self.positions.locked().last.get_mut(key) {
            *last = position.max(*last);
        }
    }

    fn note_sends(&mut self, steps: &Value) {
        for step in steps.as_array().into_iter().flatten() {
            let (key, position, value) = (&step[1], &step[2][0], &step[2][1]);
            if let Some((key, position)) = key.as_u64().zip(position.as_i64()) {
                self.note_position(key as usize, position);
            }
            self.deletable = value.is_string().then(|| (key.clone(), value.clone()));
        }
    }

    fn note_poll(&mut self, step: &Value) {
        for (index, key) in KEYS.into_iter().enumerate() {
            let last_entry = step[1][key].as_array().and_then(|entries| entries.last());
            let delivered = last_entry.and_then(|entry| entry[0].as_i64());
            if let Some(position) = delivered {
                self.note_position(index, position);
            }
            let reached = delivered.max(step[2][key].as_i64());
            self.next[index] = self.next[index].max(reached.map(|it| it.saturating_add(1)));
        }
    }
}

impl Generator for StreamClient {
    fn peek(&self, context: &Context<'_>) -> Next {
        self.next_operation()
            .map_or(Next::Done, |next| next.now(context))
    }

    fn commit(&mut self, _context: &Context<'_>, op: &Op) {
        if &*op.f == TRIM {
            let trimmed = &mut self.positions.locked().trimmed;
            *trimmed = op.value.as_i64().unwrap_or(0).max(*trimmed);
        } else if &*op.f == SEND {
            // No entry is deleted twice, whatever the outcome is.
            self.deletable = None;
        }
    }

    fn update(&mut self, _context: &Context<'_>, _thread: usize, event: &Event) {
        match (&*event.f, event.event_type) {
            (_, EventType::Invoke) => return,
            (SEND, EventType::Ok) => self.note_sends(&event.value),
            (POLL, EventType::Ok) => self.note_poll(&event.value[0]),
            (SEEK, EventType::Ok) => {
                self.next = KEYS.map(|key| event.value[key].as_i64());
                self.is_following = true;
            }
            (SEEK | POLL, _) | (_, EventType::Info) => self.is_following = false,
            _ => {}
        }
        let is_trimmed = event
            .error
            .as_ref()
            .is_some_and(|error| error.kind == TRIMMED);
        if is_trimmed && &*event.f != TRIM {
            // The product may have trimmed by itself, and then only the end of the stream is sure to exist.
            let oldest = Some(self.positions.locked().oldest());
            let was_behind = self.next.iter().any(|next| *next < oldest);
            self.next = self
                .next
                .map(|next| next.max(oldest).filter(|_| was_behind || self.is_final));
        }
        self.turn += 1;
    }
}
