//! The final reads of a queue: dequeues through every running member, until each has found it empty for the settle time.
//!
//! One empty answer is not enough: an element that a dead client held comes back later.

use std::{
    collections::BTreeSet,
    sync::{Arc, OnceLock},
    time::Duration,
};

use harness_checkers::{
    final_reads::PHASE,
    total_queue::{DRAINED, EMPTY},
};
use harness_core::{
    event::{Event, EventType},
    generator::{Combine, Context, Generator, Next, Op},
    length,
};
use harness_workloads::workload::{membership::data, queue::DEQUEUE};

use super::{
    ActiveRun, ConductError, InterpreterCall,
    final_reads::{ANSWER_LIMIT, digest},
    membership::SETTLE,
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
        let clients = system.clients(&members, &data::of(&self.setup.workload));
        let settle = system.timing().map_or(SETTLE, |timing| timing.settle);
        let drain = Drain::new(members.len(), settle);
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
        self.record_fact(DRAINED, finished.get().is_some().into());
        Ok(())
    }
}

#[derive(Default)]
struct Drain {
    settle_ns: u64,
    /// By thread: the time of its next dequeue, and of its first and last empty answer in a row.
    next_ns: Vec<u64>,
    empty_ns: Vec<Option<(u64, u64)>>,
    /// Digests of the elements. One that comes again and again is no progress.
    seen: BTreeSet<u64>,
    progress_ns: Option<u64>,
    is_stuck: bool,
    finished: Arc<OnceLock<()>>,
}

impl Drain {
    fn new(threads: usize, settle: Duration) -> Self {
        Self {
            settle_ns: length::ns(settle),
            next_ns: vec![0; threads],
            empty_ns: vec![None; threads],
            ..Self::default()
        }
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
            _ if self.is_stuck || self.finished.get().is_some() => Next::Done,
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
            EventType::Ok => {
                if self.seen.insert(digest(&event.value)) {
                    self.progress_ns = Some(now_ns);
                }
                return self.empty_ns.fill(None);
            }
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
