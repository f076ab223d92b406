//! An ordered stream, such as a watch or a log. Clients send entries, and follow the stream through their own nodes.
//!
//! A reader resumes where it was after each error. The checker `stream` describes the operations.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use harness_checkers::final_reads::ANSWER_LIMIT;
use harness_config::options::{OptionSpec, Type};
use harness_core::{
    event::{Event, EventType},
    generator::{BoxGenerator, Combine, Context, Generator, Next, Op, OpSpec, each_thread},
    length,
    operation::{DataChange, Effect, OperationKind},
    seed::Stream,
    sync::Lock,
};
use rand::Rng;
use serde_json::{Map, Value, json};

#[cfg(test)]
mod tests;

use super::{DATA_RATE, Load, Workload, WorkloadDescriptor, final_reads_limit};

pub static DESCRIPTOR: WorkloadDescriptor = WorkloadDescriptor {
    name: "stream",
    description: "sends to a log or watch, and follows it, for a system's file that lists it",
    options: &[TRIMS],
    operations: &[SEND, SEEK, POLL, TRIM],
    also_on: &[],
    rate: DATA_RATE,
    configure: |values| {
        Ok(Arc::new(StreamWorkload {
            trims: values.get(TRIMS.name).and_then(Value::as_bool),
            positions: Arc::default(),
        }))
    },
    checkers: |_, _| vec![("stream", json!({"linearizable": true}))],
};

pub const TRIMS: OptionSpec = OptionSpec::new(
    "trims",
    Type::Switch,
    "Whether clients discard old entries; by default they do in half of the seeds",
);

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
const CHANCE_OF_SEEK: f64 = 0.05;
/// A trim ends the readers that lag, and so hides how they catch up. Only this share of the runs has trims.
const CHANCE_OF_RUN_WITH_TRIMS: f64 = 0.5;
const CHANCE_OF_TRIM: f64 = 0.03;
/// Seeks and trims stay within about a thousand positions of the end, since each seek has all later entries sent again.
const DISTANCE_BITS_MAX: u32 = 10;
/// No load reaches a position that is this far ahead, unless it runs for hours.
const FAR_AHEAD: i64 = 1 << 24;
const CHANCE_OF_DELETE: f64 = 0.2;
const CHANCE_OF_BATCH: f64 = 0.2;
const BATCH_ENTRIES: usize = 3;
/// The time after each operation of a client that only reads, and after an error of any client.
const PAUSE: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    /// Sends, polls and trims, and sometimes begins to read anew elsewhere. Every third polls seldom, so that the product
    /// has to keep entries for it.
    Mixed,
    /// Only polls, so that no failed send ends its connection.
    Follower,
    /// Only sends, which lets the stream grow quickly.
    Writer,
    /// Follows from a position far ahead, and so must get nothing, whatever happens to its member meanwhile.
    Waiter,
    /// Reads from the oldest entry to the last.
    FinalReader,
}

/// The roles of a node's clients, in their order.
const ROLES: [Role; 4] = [Role::Mixed, Role::Follower, Role::Writer, Role::Waiter];
/// With so many clients, a node has one of each role.
pub const CLIENTS_PER_NODE: usize = ROLES.len();
/// The same without the role that gets no entries.
pub const BUSY_CLIENTS_PER_NODE: usize = CLIENTS_PER_NODE - 1;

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

    fn newest(self) -> i64 {
        self.last.into_iter().fold(self.oldest(), i64::max)
    }

    fn draw_existing(self, rng: &mut impl Rng) -> i64 {
        self.oldest().max(self.newest() - draw_distance(rng))
    }

    /// Where a reader begins: at the end of the stream, after it, or before it.
    fn draw_start(self, rng: &mut impl Rng) -> Option<i64> {
        match rng.random_range(0..4) {
            0 => None,
            1 => Some(self.newest().saturating_add(draw_distance(rng))),
            _ => Some(self.draw_existing(rng)),
        }
    }
}

/// Each order of magnitude is equally likely.
fn draw_distance(rng: &mut impl Rng) -> i64 {
    let bits = rng.random_range(0..=DISTANCE_BITS_MAX);
    rng.random_range(0..1 << bits)
}

#[derive(Debug, Default)]
struct StreamWorkload {
    /// `None` leaves it to the seed.
    trims: Option<bool>,
    /// The final readers need them too.
    positions: Arc<Mutex<Positions>>,
}

impl StreamWorkload {
    fn clients(&self, load: &Load, is_final: bool) -> impl Generator + 'static {
        let (seed, positions) = (load.seed, Arc::clone(&self.positions));
        let nodes = load.names.len().max(1);
        let patience = final_reads_limit(load).saturating_sub(ANSWER_LIMIT);
        let trims = self.trims.unwrap_or_else(|| {
            let mut rng = seed.stream("workload/stream/trims").draw(0);
            rng.random_bool(CHANCE_OF_RUN_WITH_TRIMS)
        });
        each_thread(move |thread| {
            let role = match is_final {
                true => Role::FinalReader,
                false => ROLES[thread / nodes % ROLES.len()],
            };
            let start = match role {
                Role::FinalReader => Some(positions.locked().oldest()),
                Role::Waiter => Some(FAR_AHEAD),
                Role::Mixed | Role::Follower | Role::Writer => None,
            };
            let client = StreamClient {
                thread,
                stream: seed.stream(&format!("workload/stream/{thread}")),
                positions: Arc::clone(&positions),
                role,
                trims,
                resumes_at_ns: 0,
                turn: 0,
                is_following: false,
                next: [start; KEYS.len()],
                sought_at_ns: 0,
                patience,
                deletable: None,
            };
            client.boxed()
        })
    }
}

impl Workload for StreamWorkload {
    fn descriptor(&self) -> &'static WorkloadDescriptor {
        &DESCRIPTOR
    }

    fn operation_kinds(&self) -> Vec<OperationKind> {
        let mut trim = OperationKind::write(TRIM, DataChange::Other).or_declined_as(TRIMMED);
        // A run may have few, or none.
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
                .time_limit(final_reads_limit(load))
                .boxed(),
        )
    }
}

/// The operations of one thread.
struct StreamClient {
    thread: usize,
    stream: Stream,
    positions: Arc<Mutex<Positions>>,
    role: Role,
    trims: bool,
    resumes_at_ns: u64,
    /// How many operations have ended.
    turn: u64,
    /// Whether its last seek still holds.
    is_following: bool,
    /// When its last successful seek ended.
    sought_at_ns: u64,
    /// How long after that a final reader waits for the entries that it lacks.
    patience: Duration,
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
    fn next_operation(&self, now_ns: u64) -> Option<OpSpec> {
        let (rng, positions) = (&mut self.stream.draw(self.turn), *self.positions.locked());
        let poll = OpSpec::new(POLL, json!([[POLL]]));
        let is_slow = self.thread % 3 == 2;
        let chance_of_poll = if is_slow {
            CHANCE_OF_POLL_IF_SLOW
        } else {
            CHANCE_OF_POLL
        };
        let wants_poll = match self.role {
            Role::Writer => return Some(OpSpec::new(SEND, self.sends(rng))),
            Role::Mixed => rng.random_bool(chance_of_poll),
            Role::Follower | Role::Waiter | Role::FinalReader => true,
        };
        if wants_poll && !self.is_following {
            return Some(seek(self.next));
        }
        if self.role == Role::FinalReader {
            let mut keys = self.next.iter().zip(positions.last);
            let lacks_entries = keys.any(|(next, last)| *next <= Some(last));
            let has_time = now_ns < self.sought_at_ns + length::ns(self.patience);
            return (lacks_entries && has_time).then_some(poll);
        }
        Some(if wants_poll {
            poll
        } else if rng.random_bool(CHANCE_OF_SEEK) {
            seek([positions.draw_start(rng); KEYS.len()])
        } else if self.trims && rng.random_bool(CHANCE_OF_TRIM) {
            OpSpec::new(TRIM, positions.draw_existing(rng))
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
        if context.time_ns < self.resumes_at_ns {
            let until_ns = Some(self.resumes_at_ns);
            return Next::Pending { until_ns };
        }
        self.next_operation(context.time_ns)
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

    fn update(&mut self, context: &Context<'_>, _thread: usize, event: &Event) {
        match (&*event.f, event.event_type) {
            (_, EventType::Invoke) => return,
            (SEND, EventType::Ok) => self.note_sends(&event.value),
            (POLL, EventType::Ok) => self.note_poll(&event.value[0]),
            (SEEK, EventType::Ok) => {
                self.next = KEYS.map(|key| event.value[key].as_i64());
                self.is_following = true;
                self.sought_at_ns = context.time_ns;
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
            self.next = self.next.map(|next| {
                next.max(oldest)
                    .filter(|_| was_behind || self.role == Role::FinalReader)
            });
        }
        if event.event_type != EventType::Ok || !matches!(self.role, Role::Mixed | Role::Writer) {
            self.resumes_at_ns = context.time_ns + length::ns(PAUSE);
        }
        self.turn += 1;
    }
}
