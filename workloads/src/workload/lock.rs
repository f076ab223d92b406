//! A few locks. Each client acquires one, keeps it for a while, and releases it.
//!
//! | f | invoke and ok | fail |
//! | --- | --- | --- |
//! | acquire | the number of the lock | of the kind `held`, if another client has it |
//! | release | the same | only if the client still has the lock |
//!
//! Most holds are short, so that the lock changes hands often. Some are long, so that a fault meets a holder.

use std::{sync::Arc, time::Duration};

use harness_config::options::{OptionSpec, Type};
use harness_core::{
    event::{Event, EventType},
    generator::{BoxGenerator, Combine, Context, Generator, Next, Op, OpSpec, each_thread},
    length,
    operation::{DataChange, OperationKind},
    seed::Stream,
};
use rand::Rng;
use serde_json::{Value, json};

use super::{Load, Workload, WorkloadDescriptor};

pub static DESCRIPTOR: WorkloadDescriptor = WorkloadDescriptor {
    name: "lock",
    description: "acquires and releases of locks, for a system's file that lists it",
    options: &[HOLD_TIME],
    operations: &[ACQUIRE, RELEASE],
    also_on: &[],
    rate: 20.0,
    configure: |values| {
        let long_hold = values.time(HOLD_TIME.name)?.unwrap_or_default();
        Ok(Arc::new(LockWorkload { long_hold }))
    },
    checkers: |_, _| vec![("lock", Value::Null)],
};

const HOLD_TIME: OptionSpec = OptionSpec::new(
    "hold-time",
    Type::Text("TIME"),
    "How long a client keeps every fifth lock; it releases the others at once",
)
.default("5s");

pub const ACQUIRE: &str = "acquire";
pub const RELEASE: &str = "release";
/// The error kind of an acquire that found the lock taken.
pub const HELD: &str = "held";
const LOCKS: u32 = 3;
const LONG_ONE_IN: u32 = 5;

#[derive(Debug)]
struct LockWorkload {
    long_hold: Duration,
}

impl Workload for LockWorkload {
    fn descriptor(&self) -> &'static WorkloadDescriptor {
        &DESCRIPTOR
    }

    fn parameters(&self) -> Value {
        json!({ "hold_time_ms": length::ms(self.long_hold) })
    }

    fn operation_kinds(&self) -> Vec<OperationKind> {
        vec![
            OperationKind::write(ACQUIRE, DataChange::Other).or_declined_as(HELD),
            OperationKind::write(RELEASE, DataChange::Other),
        ]
    }

    fn load(&self, load: &Load) -> BoxGenerator {
        let (seed, long_hold) = (load.seed, self.long_hold);
        let all = each_thread(move |thread| {
            LockTurns {
                stream: seed.stream(&format!("workload/lock/{thread}")),
                long_hold,
                acquires: 0,
                hold: None,
            }
            .boxed()
        });
        super::paced(all.boxed(), load)
    }
}

/// The operations of one thread.
struct LockTurns {
    stream: Stream,
    long_hold: Duration,
    /// How many have ended.
    acquires: u64,
    /// The lock that it has, and when to release it.
    hold: Option<(u32, u64)>,
}

impl LockTurns {
    /// The lock of the next acquire, and how long it is to be kept.
    fn next_turn(&self) -> (u32, Duration) {
        let mut rng = self.stream.draw(self.acquires);
        let lock = rng.random_range(0..LOCKS);
        match rng.random_ratio(1, LONG_ONE_IN) {
            true => (lock, self.long_hold),
            false => (lock, Duration::ZERO),
        }
    }
}

impl Generator for LockTurns {
    fn peek(&self, context: &Context<'_>) -> Next {
        match self.hold {
            None => OpSpec::new(ACQUIRE, self.next_turn().0).now(context),
            Some((lock, until_ns)) if context.time_ns >= until_ns => {
                OpSpec::new(RELEASE, lock).now(context)
            }
            Some((_, until_ns)) => Next::Pending {
                until_ns: Some(until_ns),
            },
        }
    }

    fn commit(&mut self, _context: &Context<'_>, _op: &Op) {}

    fn update(&mut self, _context: &Context<'_>, _thread: usize, event: &Event) {
        match (&*event.f, event.event_type) {
            (_, EventType::Invoke) | (RELEASE, EventType::Fail) => {}
            (ACQUIRE, ended) => {
                let (lock, time) = self.next_turn();
                let until_ns = event.time_ns.saturating_add(length::ns(time));
                self.hold = (ended == EventType::Ok).then_some((lock, until_ns));
                self.acquires += 1;
            }
            _ => self.hold = None,
        }
    }
}

#[cfg(test)]
mod tests {
    use harness_core::{
        generator::simulate::{SimulatedResponse, simulate},
        seed::Seed,
    };

    use super::*;

    #[test]
    fn a_client_releases_what_it_holds_until_that_no_longer_fails() {
        let long_hold = Duration::from_secs(5);
        let load = Load {
            seed: Seed(1),
            concurrency: 1,
            names: Arc::from([]),
            rate: Some(20.0),
            time_limit: Duration::from_secs(300),
        };
        let mut answers = Seed(1).stream("answers").draw(0);
        let (mut hold, mut longest_ns) = (None, 0);
        let mut respond = |op: &Op, _| {
            let ends = [EventType::Ok, EventType::Fail, EventType::Info];
            let event_type = ends[answers.random_range(0..ends.len())];
            if let Some((lock, since_ns)) = &hold {
                assert_eq!((&*op.f, &op.value), (RELEASE, lock));
                longest_ns = longest_ns.max(op.time_ns - since_ns);
                hold.take_if(|_| event_type != EventType::Fail);
            } else {
                assert_eq!(&*op.f, ACQUIRE);
                hold = (event_type == EventType::Ok).then(|| (op.value.clone(), op.time_ns));
            }
            SimulatedResponse {
                latency_ns: 1_000_000,
                event_type,
                value: op.value.clone(),
            }
        };
        let mut turns = LockWorkload { long_hold }.load(&load);
        simulate(&mut turns, 1, 2000, &mut respond, &mut |_, _, _| {});
        assert!(longest_ns >= length::ns(long_hold));
    }
}
