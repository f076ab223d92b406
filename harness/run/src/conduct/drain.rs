//! The final reads of a queue. The drain dequeues through every running member, until each member has found the queue
//! empty for the settle time.
//!
//! One empty answer is not enough, because an element that a dead client held comes back later.
//!
//! The drain ends early once an element proves the run invalid, since such a queue may never become empty.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::{Arc, OnceLock},
    time::Duration,
};

use harness_checkers::{
    final_reads::PHASE,
    total_queue::{self, EMPTY},
};
use harness_core::{
    event::{Event, EventType},
    generator::{Combine, Context, Generator, Next, Op},
    length,
    meta::record::DrainState,
};
use harness_workloads::{
    judges,
    workload::queue::{DEQUEUE, key_of},
};
use serde::Deserialize as _;

use super::{ActiveRun, ConductError, InterpreterCall, membership::SETTLE};
use crate::{cancel::Cancel, recorder::Recorder};

/// The pause of a thread after a dequeue that brought no new element.
const PAUSE: Duration = Duration::from_millis(500);
/// A drain may take this much longer than the load that filled the queue.
const EXTRA_TIME: Duration = Duration::from_secs(600);

impl ActiveRun<'_> {
    pub(super) async fn drain(&mut self, recorder: &Recorder) -> Result<(), ConductError> {
        let members = self.running_members(recorder).await?;
        if members.is_empty() {
            return Ok(());
        }
        let system = &self.setup.system;
        let clients = self.setup.data_clients(&members);
        let settle = system.timing().map_or(SETTLE, |timing| timing.settle);
        let allowed = AllowedElements {
            keys: recorder.keys().into_iter().collect(),
            deliveries_max: self.deliveries_max(),
        };
        let drain = Drain::new(members.len(), settle, self.answer_limit(), allowed);
        let finished = Arc::clone(&drain.finished);
        let drain = drain.time_limit(self.setup.time_limit + settle + EXTRA_TIME);
        self.begin_phase(PHASE, None)?;
        self.interpret(InterpreterCall {
            generator: self.without_lost(drain.boxed(), &*clients, members.len()),
            clients,
            concurrency: members.len(),
            deadlines: self.deadlines(),
            recorder: recorder.clone(),
            cancel: Cancel::new(),
        })
        .await?;
        if finished.get().is_some() {
            self.record_measurement(|measured| measured.drain = Some(DrainState::Finished));
        }
        Ok(())
    }

    /// How often one element may come out of a correct queue, or `None` if the system promises no limit.
    ///
    /// The load enqueues each element once, and each step of a scenario can enqueue it again.
    fn deliveries_max(&self) -> Option<usize> {
        let checkers = judges::checker_options(&self.meta);
        let (_, options) = checkers
            .iter()
            .find(|(name, _)| *name == total_queue::NAME)?;
        let options = total_queue::Options::deserialize(options).unwrap_or_default();
        (!options.at_least_once).then(|| 1 + self.setup.script.steps.len())
    }
}

/// What can come out of a correct queue.
#[derive(Default)]
struct AllowedElements {
    /// The key of each element whose enqueue was invoked.
    keys: BTreeSet<i64>,
    /// How often one element may come out. `None`: any number of times.
    deliveries_max: Option<usize>,
}

impl AllowedElements {
    fn allows(&self, key: i64, deliveries: usize) -> bool {
        self.keys.contains(&key) && self.deliveries_max.is_none_or(|most| deliveries <= most)
    }
}

/// The times of the first and the last of a thread's empty answers in a row.
#[derive(Clone, Copy)]
struct EmptyAnswers {
    first_ns: u64,
    last_ns: u64,
}

/// The generator of the drain, with one thread for each member.
#[derive(Default)]
struct Drain {
    allowed: AllowedElements,
    settle_ns: u64,
    /// How much longer than the settle time the drain may go without a new element.
    answer_limit_ns: u64,
    /// For each thread, the earliest time of its next dequeue.
    next_ns: Vec<u64>,
    /// For each thread, its empty answers since the last element or error.
    empty: Vec<Option<EmptyAnswers>>,
    /// For each key, how often its element came out.
    deliveries: BTreeMap<i64, usize>,
    /// When the last new element came out, or else when the drain began.
    progress_ns: Option<u64>,
    /// Whether the drain cannot finish, because it makes no progress or has lost a thread.
    is_stuck: bool,
    /// Whether an element has come out that a correct queue cannot deliver.
    is_refuted: bool,
    /// Set once the queue has stayed empty. The run reads this after the interpreter has consumed the generator.
    finished: Arc<OnceLock<()>>,
}

impl Drain {
    fn new(
        threads: usize,
        settle: Duration,
        answer_limit: Duration,
        allowed: AllowedElements,
    ) -> Self {
        Self {
            allowed,
            settle_ns: length::ns(settle),
            answer_limit_ns: length::ns(answer_limit),
            next_ns: vec![0; threads],
            empty: vec![None; threads],
            ..Self::default()
        }
    }

    fn threads(&self) -> Range<usize> {
        0..self.next_ns.len()
    }

    fn note_element(&mut self, thread: usize, event: &Event) {
        let key = key_of(&event.value);
        let deliveries = self.deliveries.entry(key).or_default();
        *deliveries += 1;
        let deliveries = *deliveries;
        self.is_refuted |= !self.allowed.allows(key, deliveries);
        if deliveries == 1 {
            self.progress_ns = Some(event.time_ns);
        } else {
            // An element that comes again and again is no progress, and must not fill the history.
            self.pause(thread, event.time_ns);
        }
        self.empty.fill(None);
    }

    fn note_empty(&mut self, thread: usize, now_ns: u64) {
        let first_ns = self.empty[thread].map_or(now_ns, |earlier| earlier.first_ns);
        self.empty[thread] = Some(EmptyAnswers {
            first_ns,
            last_ns: now_ns,
        });
        self.pause(thread, now_ns);
        let has_settled =
            |answers: EmptyAnswers| answers.last_ns >= answers.first_ns + self.settle_ns;
        if self
            .empty
            .iter()
            .all(|answers| answers.is_some_and(has_settled))
        {
            self.finished.get_or_init(|| ());
        }
    }

    /// An error says nothing about the queue, so the thread's settle time begins anew.
    fn note_error(&mut self, thread: usize, now_ns: u64) {
        self.empty[thread] = None;
        self.pause(thread, now_ns);
    }

    fn pause(&mut self, thread: usize, now_ns: u64) {
        self.next_ns[thread] = now_ns + length::ns(PAUSE);
    }
}

impl Generator for Drain {
    fn advance(&mut self, context: &Context<'_>) {
        let progress_ns = *self.progress_ns.get_or_insert(context.time_ns);
        let is_overdue = context.time_ns > progress_ns + self.settle_ns + self.answer_limit_ns;
        let has_lost_thread = self
            .threads()
            .any(|thread| !context.threads.contains(thread));
        self.is_stuck |= is_overdue || has_lost_thread;
    }

    fn peek(&self, context: &Context<'_>) -> Next {
        if self.is_stuck || self.is_refuted || self.finished.get().is_some() {
            return Next::Done;
        }
        let free = self
            .threads()
            .filter(|thread| context.free.contains(*thread));
        match free.min_by_key(|thread| self.next_ns[*thread]) {
            None => Next::Pending { until_ns: None },
            Some(thread) => Next::Op(Op {
                time_ns: self.next_ns[thread].max(context.time_ns),
                thread,
                f: DEQUEUE.into(),
                value: ().into(),
            }),
        }
    }

    fn commit(&mut self, _context: &Context<'_>, _op: &Op) {}

    fn update(&mut self, _context: &Context<'_>, thread: usize, event: &Event) {
        // A client reports an empty queue either as `ok` without a value, or as a failure of the kind `empty`.
        let failed_as_empty = event.error.iter().any(|error| error.kind == EMPTY);
        match event.event_type {
            EventType::Invoke => {}
            EventType::Ok if event.value.is_null() => self.note_empty(thread, event.time_ns),
            EventType::Ok => self.note_element(thread, event),
            EventType::Fail if failed_as_empty => self.note_empty(thread, event.time_ns),
            EventType::Fail | EventType::Info => self.note_error(thread, event.time_ns),
        }
    }
}

#[cfg(test)]
mod tests {
    use harness_core::generator::simulate::{SimulatedResponse, simulate};
    use serde_json::{Value, json};

    use super::*;

    /// Drains a queue into which 0 to 99 were put, with a settle time of 1 s. `answer` gets the number of the dequeue.
    /// Returns the number of dequeues, and whether the queue was found empty for good.
    fn drain(deliveries_max: Option<usize>, answer: fn(u64) -> Value) -> (u64, bool) {
        let allowed = AllowedElements {
            keys: (0..100).map(|element| key_of(&json!(element))).collect(),
            deliveries_max,
        };
        let mut drain = Drain::new(1, Duration::from_secs(1), Duration::from_secs(30), allowed);
        let mut dequeues = 0;
        let mut respond = |_: &Op, _| {
            dequeues += 1;
            SimulatedResponse {
                latency_ns: 1_000,
                event_type: EventType::Ok,
                value: answer(dequeues - 1),
            }
        };
        let simulated = simulate(&mut drain, 1, 10_000, &mut respond, &mut |_, _, _| {});
        assert!(!simulated.stuck && !simulated.cut);
        (dequeues, drain.finished.get().is_some())
    }

    #[test]
    fn a_correct_queue_is_drained_until_it_stays_empty() {
        let in_order = |number| json!((number < 100).then_some(number));
        assert_eq!(drain(Some(1), in_order), (103, true));
        let each_twice = |number| json!((number < 20).then_some(number / 2));
        assert_eq!(drain(None, each_twice), (23, true));
    }

    #[test]
    fn the_drain_ends_at_an_element_that_proves_the_run_invalid() {
        assert_eq!(drain(None, |number| json!(number)), (101, false));
        assert_eq!(drain(Some(1), |_| json!(7)), (2, false));
    }

    #[test]
    fn an_element_that_may_come_again_is_asked_for_slowly_and_not_for_ever() {
        let (dequeues, is_finished) = drain(None, |_| json!(7));
        assert!((60..70).contains(&dequeues) && !is_finished, "{dequeues}");
    }
}
