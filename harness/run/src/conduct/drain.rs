//! The final reads of a queue: dequeues through every running member, until each has found it empty for the settle time.
//!
//! One empty answer is not enough: an element that a dead client held comes back later.
//!
//! The drain ends early once an element proves the run invalid, since such a queue may never become empty.

use std::{
    collections::{BTreeMap, BTreeSet},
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

use super::{
    ActiveRun, ConductError, InterpreterCall, final_reads::ANSWER_LIMIT, membership::SETTLE,
};
use crate::{cancel::Cancel, recorder::Recorder};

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
        let drain = Drain::new(members.len(), settle, allowed);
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
    /// Of each element whose enqueue was invoked.
    keys: BTreeSet<i64>,
    /// How often one element may come out. `None`: any number of times.
    deliveries_max: Option<usize>,
}

#[derive(Default)]
struct Drain {
    allowed: AllowedElements,
    settle_ns: u64,
    /// By thread: the time of its next dequeue, and of its first and last empty answer in a row.
    next_ns: Vec<u64>,
    empty_ns: Vec<Option<(u64, u64)>>,
    /// By key: how often each element came out.
    deliveries: BTreeMap<i64, usize>,
    progress_ns: Option<u64>,
    is_stuck: bool,
    is_refuted: bool,
    finished: Arc<OnceLock<()>>,
}

impl Drain {
    fn new(threads: usize, settle: Duration, allowed: AllowedElements) -> Self {
        Self {
            allowed,
            settle_ns: length::ns(settle),
            next_ns: vec![0; threads],
            empty_ns: vec![None; threads],
            ..Self::default()
        }
    }

    fn note_element(&mut self, thread: usize, event: &Event) {
        let key = key_of(&event.value);
        let deliveries = self.deliveries.entry(key).or_default();
        *deliveries += 1;
        self.is_refuted |= !self.allowed.keys.contains(&key)
            || self
                .allowed
                .deliveries_max
                .is_some_and(|most| *deliveries > most);
        // An element that comes again and again is no progress, and must not fill the history.
        match *deliveries {
            1 => self.progress_ns = Some(event.time_ns),
            _ => self.next_ns[thread] = event.time_ns + length::ns(PAUSE),
        }
        self.empty_ns.fill(None);
    }
}

impl Generator for Drain {
    fn advance(&mut self, context: &Context<'_>) {
        let since_ns = *self.progress_ns.get_or_insert(context.time_ns);
        self.is_stuck |= context.time_ns > since_ns + self.settle_ns + length::ns(ANSWER_LIMIT)
            || (0..self.next_ns.len()).any(|thread| !context.threads.contains(thread));
    }

    fn peek(&self, context: &Context<'_>) -> Next {
        let free = (0..self.next_ns.len()).filter(|thread| context.free.contains(*thread));
        match free.min_by_key(|thread| self.next_ns[*thread]) {
            _ if self.is_stuck || self.is_refuted || self.finished.get().is_some() => Next::Done,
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
        let (now_ns, own) = (event.time_ns, &mut self.empty_ns[thread]);
        match event.event_type {
            EventType::Invoke => return,
            EventType::Ok if !event.value.is_null() => return self.note_element(thread, event),
            EventType::Ok => own.get_or_insert((now_ns, now_ns)).1 = now_ns,
            EventType::Fail if event.error.iter().any(|error| error.kind == EMPTY) => {
                own.get_or_insert((now_ns, now_ns)).1 = now_ns;
            }
            EventType::Fail | EventType::Info => *own = None,
        }
        self.next_ns[thread] = now_ns + length::ns(PAUSE);
        let has_settled = |(first_ns, last_ns)| last_ns >= first_ns + self.settle_ns;
        if self.empty_ns.iter().all(|own| own.is_some_and(has_settled)) {
            self.finished.get_or_init(|| ());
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
        let mut drain = Drain::new(1, Duration::from_secs(1), allowed);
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
