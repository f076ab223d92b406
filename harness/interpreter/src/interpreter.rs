//! The interpreter takes operations from a generator, dispatches them to workers and records the results.
//!
//! 1. One event loop owns the generator, its context and the free threads. Workers own their clients. They
//!    communicate only by messages.
//! 2. Every `invoke` that is recorded gets exactly one `ok`, `fail` or `info` by the time
//!    [`Interpreter::run`] returns.
//! 3. An `info` retires its process; the thread continues as that number plus the concurrency. Numbers are
//!    never reused in a run, even by later calls with the same recorder.
//! 4. It ends in bounded time after the generator is done or the run is cancelled: pending operations time
//!    out, and an unresponsive worker is abandoned [`GRACE`] later.
//! 5. Memory is bounded: generation pauses while the disk is behind.
//!
//! Modelled on Jepsen's interpreter, but enforces the deadlines itself.

use std::{collections::BTreeSet, future::pending, sync::Arc, time::Duration};

use harness_core::{
    event::{Event, EventType, OpError, Process},
    generator::{BoxGenerator, Context, Generator, Next, Op, ThreadSet},
};
use harness_lab::patience::scaled;
use harness_nemesis::exec::HoldReceiver;
use harness_workloads::client::{Clients, Completion};
use serde_json::Value;
use thiserror::Error;
use tokio::{
    sync::mpsc,
    task::{AbortHandle, JoinSet},
    time::{Instant, MissedTickBehavior, interval, sleep, sleep_until},
};

use crate::{
    cancel::{Cancel, CancelLevel},
    clock::RunClock,
    deadlines::Deadlines,
    recorder::Recorder,
    stats::{Counters, Stats},
    worker::{HOLD_LIMIT, Job, JobResult, Worker},
};

/// How long after an operation's deadline its worker is abandoned, on an ordinary machine. Time in which the
/// controller itself stalls does not count. A held operation's deadline starts on release.
pub const GRACE: Duration = Duration::from_secs(2);
/// How often to check for overdue operations.
pub const WATCH_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum number of threads.
pub const CONCURRENCY_LIMIT: usize = 65_536;
/// Maximum number of operations generated before completions are processed.
const GENERATE_BATCH: usize = 256;
/// Maximum number of completions processed at once.
const RECEIVE_BATCH: usize = 1024;
/// Pause while the disk is behind.
const BACKLOG_PAUSE: Duration = Duration::from_millis(1);
/// Maximum number of distinct harness failures in a summary.
pub const FAILURE_LIMIT: usize = 100;

pub struct RunSpec {
    pub generator: BoxGenerator,
    pub clients: Arc<dyn Clients>,
    /// Number of threads, 1 to [`CONCURRENCY_LIMIT`].
    pub concurrency: usize,
    pub deadlines: Deadlines,
    /// Also provides the run's clock.
    pub recorder: Recorder,
    pub cancel: Cancel,
    /// Live counters.
    pub stats: Arc<Stats>,
}

/// Why the interpreter stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InterpreterEnd {
    /// The generator was done.
    Done,
    Cancelled,
    /// The generator waited for an event, and none could come any more.
    Stuck,
    /// The history could not be written.
    Unrecorded,
}

#[derive(Clone, Debug)]
pub struct InterpreterSummary {
    pub ended: InterpreterEnd,
    pub invoked: u64,
    pub ok: u64,
    /// Includes `no_client`.
    pub fail: u64,
    pub info: u64,
    /// Operations for which no client could be opened.
    pub no_client: u64,
    /// Nanoseconds since the start of the run.
    pub start_ns: u64,
    /// When the last operation completed.
    pub end_ns: u64,
    /// At most [`FAILURE_LIMIT`].
    pub harness_failures: BTreeSet<String>,
}

/// The released name of [`InterpreterSummary`].
pub use self::InterpreterSummary as RunSummary;

#[derive(Debug, Error)]
#[non_exhaustive]
pub enum InterpreterError {
    /// No threads, or too many.
    #[error("concurrency {found} is not between 1 and {CONCURRENCY_LIMIT}")]
    Concurrency { found: usize },
}

pub struct Interpreter {
    generator: BoxGenerator,
    clients: Arc<dyn Clients>,
    deadlines: Deadlines,
    recorder: Recorder,
    clock: RunClock,
    cancel: Cancel,
    stats: Arc<Stats>,
    /// Counters by kind of operation: few, so a list is the fastest map.
    counters: Vec<(Arc<str>, Arc<Counters>)>,
    all: ThreadSet,
    free: ThreadSet,
    turn: usize,
    processes: Vec<u64>,
    threads: Vec<WorkerHandle>,
    workers: JoinSet<()>,
    finished: mpsc::UnboundedSender<JobResult>,
    open: usize,
    /// Set once generation has stopped.
    ended: Option<InterpreterEnd>,
    summary: InterpreterSummary,
}

/// The event loop's handle to a worker.
struct WorkerHandle {
    jobs: mpsc::Sender<Job>,
    abort: AbortHandle,
    node: Option<Arc<str>>,
    open: Option<InFlightOperation>,
}

/// A pending operation.
struct InFlightOperation {
    f: Arc<str>,
    since_ns: u64,
    /// Whether the nemesis may delay its start.
    held: bool,
    /// How many checks have found it past its deadline.
    overdue_checks: u32,
}

/// Which pending operations to abandon.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Abandon {
    /// Those past their deadline.
    Overdue,
    All,
}

/// When to poll the generator again.
enum Wake {
    /// After yielding to other tasks.
    Soon,
    /// At this time, or after an event.
    At(u64),
    /// When the disk may have caught up.
    Backlog,
    /// After an event.
    Event,
}

impl Interpreter {
    /// Runs a generator to its end. Consecutive calls may share a recorder; process numbers then continue.
    /// Fails if the concurrency is out of range. Later failures are in the summary.
    pub async fn run(spec: RunSpec) -> Result<InterpreterSummary, InterpreterError> {
        if spec.concurrency == 0 || spec.concurrency > CONCURRENCY_LIMIT {
            return Err(InterpreterError::Concurrency {
                found: spec.concurrency,
            });
        }
        let (finished, mut completions) = mpsc::unbounded_channel();
        let mut this = Self::new(spec, finished);
        this.event_loop(&mut completions).await;
        this.summary.end_ns = this.clock.now_ns();
        this.summary.ended = this.ended.unwrap_or(InterpreterEnd::Done);
        if let Some(failure) = this.recorder.failure() {
            this.note_failure(failure.to_string());
        }
        // Drops the remaining clients. None has a pending operation.
        this.workers.shutdown().await;
        Ok(this.summary)
    }

    fn new(spec: RunSpec, finished: mpsc::UnboundedSender<JobResult>) -> Self {
        let count = spec.concurrency as u64;
        let clock = spec.recorder.clock();
        let first = spec.recorder.claim_processes(count, count);
        let mut this = Self {
            generator: spec.generator,
            clients: spec.clients,
            deadlines: spec.deadlines,
            recorder: spec.recorder,
            clock,
            cancel: spec.cancel,
            stats: spec.stats,
            counters: Vec::new(),
            all: ThreadSet::first(spec.concurrency),
            free: ThreadSet::first(spec.concurrency),
            turn: 0,
            processes: (first..first + count).collect(),
            threads: Vec::with_capacity(spec.concurrency),
            workers: JoinSet::new(),
            finished,
            open: 0,
            ended: None,
            summary: InterpreterSummary {
                ended: InterpreterEnd::Done,
                invoked: 0,
                ok: 0,
                fail: 0,
                info: 0,
                no_client: 0,
                start_ns: clock.now_ns(),
                end_ns: 0,
                harness_failures: BTreeSet::new(),
            },
        };
        for number in 0..spec.concurrency {
            let thread = this.spawn_worker(number);
            this.threads.push(thread);
        }
        this
    }

    fn spawn_worker(&mut self, thread: usize) -> WorkerHandle {
        // A worker has at most one operation at a time.
        let (jobs, theirs) = mpsc::channel(1);
        let worker = Worker {
            thread,
            clients: Arc::clone(&self.clients),
            deadlines: self.deadlines.clone(),
            clock: self.clock,
            cancel: self.cancel.clone(),
        };
        let abort = self
            .workers
            .spawn(worker.run(theirs, self.finished.clone()));
        WorkerHandle {
            jobs,
            abort,
            node: self.clients.node_of_thread(thread),
            open: None,
        }
    }

    async fn event_loop(&mut self, completions: &mut mpsc::UnboundedReceiver<JobResult>) {
        let cancel = self.cancel.clone();
        let mut batch = Vec::with_capacity(RECEIVE_BATCH);
        let mut watch = interval(WATCH_INTERVAL);
        watch.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            if cancel.is_raised() {
                self.ended.get_or_insert(InterpreterEnd::Cancelled);
            }
            if cancel.level() == CancelLevel::Leave {
                self.abandon(Abandon::All);
            }
            let wake = self.generate();
            if self.ended.is_some() && self.open == 0 {
                return;
            }
            let again = async {
                match wake {
                    Wake::Soon => tokio::task::yield_now().await,
                    Wake::At(time_ns) => {
                        let at = self.clock.origin() + Duration::from_nanos(time_ns);
                        sleep_until(Instant::from_std(at)).await;
                    }
                    Wake::Backlog => sleep(BACKLOG_PAUSE).await,
                    Wake::Event => pending().await,
                }
            };
            let cancelled = async {
                match cancel.level() {
                    CancelLevel::Run => cancel.reached(CancelLevel::Stop).await,
                    CancelLevel::Stop => cancel.reached(CancelLevel::Leave).await,
                    CancelLevel::Leave => pending().await,
                }
            };
            tokio::select! {
                biased;
                // Comes first so that a busy run cannot starve it.
                _ = watch.tick() => {
                    self.abandon(Abandon::Overdue);
                    // Unrecorded operations cannot be checked.
                    if self.recorder.failure().is_some() {
                        self.ended.get_or_insert(InterpreterEnd::Unrecorded);
                    }
                }
                _ = completions.recv_many(&mut batch, RECEIVE_BATCH) => {}
                () = again => {}
                () = cancelled => {}
            }
            for finished in batch.drain(..) {
                self.complete(finished);
            }
        }
    }

    /// Invokes the operations that are due and returns when to poll again.
    fn generate(&mut self) -> Wake {
        for _ in 0..GENERATE_BATCH {
            if self.ended.is_some() || self.free.is_empty() {
                return Wake::Event;
            }
            if self.recorder.is_backed_up() {
                return Wake::Backlog;
            }
            let context = Context {
                time_ns: self.clock.now_ns(),
                free: &self.free,
                threads: &self.all,
                turn: self.turn,
                processes: &self.processes,
            };
            self.generator.advance(&context);
            match self.generator.peek(&context) {
                Next::Op(op) if op.time_ns <= context.time_ns => {
                    self.generator.commit(&context, &op);
                    let time_ns = context.time_ns;
                    self.invoke(op, time_ns);
                }
                Next::Op(op) => return Wake::At(op.time_ns),
                Next::Pending {
                    until_ns: Some(until_ns),
                } if until_ns <= context.time_ns => return Wake::Soon,
                Next::Pending {
                    until_ns: Some(until_ns),
                } => return Wake::At(until_ns),
                Next::Pending { until_ns: None } => {
                    if self.open == 0 {
                        self.ended = Some(InterpreterEnd::Stuck);
                        self.note_failure(
                            "the generator waits for an event, and none can come".to_owned(),
                        );
                    }
                    return Wake::Event;
                }
                Next::Done => {
                    self.ended = Some(InterpreterEnd::Done);
                    return Wake::Event;
                }
            }
        }
        Wake::Soon
    }

    fn invoke(&mut self, op: Op, time_ns: u64) {
        let Op {
            thread, f, value, ..
        } = op;
        self.free.remove(thread);
        self.turn = (thread + 1) % self.threads.len();
        let (event, held) = self.record(thread, EventType::Invoke, &f, time_ns, value, None);
        self.open += 1;
        self.summary.invoked += 1;
        let is_held = !held.is_empty();
        let slot = &mut self.threads[thread];
        let job = Job {
            f: Arc::clone(&f),
            value: event.value,
            process: self.processes[thread],
            held,
        };
        slot.open = Some(InFlightOperation {
            f,
            since_ns: event.time_ns,
            held: is_held,
            overdue_checks: 0,
        });
        // A dead worker (its client panicked on drop) is later abandoned like one that hangs.
        let _ = slot.jobs.try_send(job);
    }

    fn complete(&mut self, finished: JobResult) {
        let JobResult {
            thread,
            process,
            stamp_ns,
            completion,
            failure,
        } = finished;
        // From an abandoned worker: the operation is already recorded as `info`.
        if self.processes[thread] != process {
            return;
        }
        let Some(open) = self.threads[thread].open.take() else {
            return;
        };
        if let Some(failure) = failure {
            self.note_failure(failure);
        }
        let (event_type, value, error) = match completion {
            Completion::Ok(value) => (EventType::Ok, value, None),
            Completion::Fail(error) => (EventType::Fail, Value::Null, Some(error)),
            Completion::Info(error) => (EventType::Info, Value::Null, Some(error)),
        };
        match event_type {
            EventType::Ok => self.summary.ok += 1,
            EventType::Fail => self.summary.fail += 1,
            EventType::Info | EventType::Invoke => self.summary.info += 1,
        }
        if error
            .as_ref()
            .is_some_and(|error| error.kind == "no-client")
        {
            self.summary.no_client += 1;
        }
        self.open -= 1;
        // Free the thread first, so that the generator's `update` sees the current state.
        self.free.insert(thread);
        self.record(thread, event_type, &open.f, stamp_ns, value, error);
        if event_type == EventType::Info {
            let count = self.threads.len() as u64;
            self.processes[thread] = self.next_process(process, count);
        }
    }

    /// Reserves the thread's next process number.
    fn next_process(&self, process: u64, count: u64) -> u64 {
        let next = process + count;
        self.recorder.claim_up_to(next + 1);
        next
    }

    /// Records and counts an event and updates the generator. Returns the event and any holds on it.
    fn record(
        &mut self,
        thread: usize,
        event_type: EventType,
        f: &Arc<str>,
        time_ns: u64,
        value: Value,
        error: Option<OpError>,
    ) -> (Event, Vec<HoldReceiver>) {
        let mut event = Event {
            index: 0,
            time_ns,
            process: Process::Client(self.processes[thread]),
            node: self.threads[thread].node.clone(),
            event_type,
            f: Arc::clone(f),
            value,
            error,
        };
        let held = self.recorder.record(&mut event);
        self.count(&event);
        let context = Context {
            time_ns: event.time_ns,
            free: &self.free,
            threads: &self.all,
            turn: self.turn,
            processes: &self.processes,
        };
        self.generator.update(&context, thread, &event);
        (event, held)
    }

    fn count(&mut self, event: &Event) {
        let known = self.counters.iter().find(|(f, _)| *f == event.f);
        if let Some((_, counters)) = known {
            counters.count(event.event_type);
            return;
        }
        let counters = self.stats.of(&event.f);
        counters.count(event.event_type);
        if self.counters.len() < crate::stats::KIND_LIMIT {
            self.counters.push((Arc::clone(&event.f), counters));
        }
    }

    /// Completes the selected operations as `info` and replaces their workers.
    fn abandon(&mut self, which: Abandon) {
        let now_ns = self.clock.now_ns();
        for thread in 0..self.threads.len() {
            let Some(open) = &mut self.threads[thread].open else {
                continue;
            };
            let deadline = self.deadlines.of(&open.f) + self.clients.start_limit(&open.f);
            let before = if open.held {
                HOLD_LIMIT
            } else {
                Duration::ZERO
            };
            let waited = Duration::from_nanos(now_ns.saturating_sub(open.since_ns));
            open.overdue_checks += u32::from(waited >= before + deadline);
            // The grace is counted in checks: a stall delays them as it delays the worker.
            let is_overdue = WATCH_INTERVAL * open.overdue_checks > scaled(GRACE);
            if which == Abandon::Overdue && !is_overdue {
                continue;
            }
            let f = Arc::clone(&open.f);
            let failure = (which == Abandon::Overdue).then(|| {
                format!("a client ignored its deadline in `{f}`; its worker was abandoned")
            });
            self.threads[thread].abort.abort();
            let fresh = self.spawn_worker(thread);
            let open = std::mem::replace(&mut self.threads[thread], fresh).open;
            self.threads[thread].open = open;
            let (kind, message) = match which {
                Abandon::Overdue => ("timeout", format!("no answer within {deadline:?}")),
                Abandon::All => ("interrupted", "the run was ended at once".to_owned()),
            };
            self.complete(JobResult {
                thread,
                process: self.processes[thread],
                stamp_ns: now_ns,
                completion: Completion::Info(OpError::new(kind, message)),
                failure,
            });
        }
    }

    fn note_failure(&mut self, text: String) {
        if self.summary.harness_failures.len() < FAILURE_LIMIT {
            tracing::warn!("{text}");
            self.summary.harness_failures.insert(text);
        }
    }
}
