//! The sampler periodically reads every membership source on every node into `views.jsonl`.
//!
//! 1. Each read is a separate task with a deadline, so a slow or dead node does not delay the others.
//! 2. A round skips sources that an earlier round is still reading.
//! 3. Reads of one round share its number, and carry start and end times on the run's clock.
//! 4. A **complete round** reads every source, including costly ones, and waits for busy ones instead of
//!    skipping them. It ends when all its views are queued for the writer.
//! 5. A view reaches the file within [`FLUSH_INTERVAL`]. The queue is bounded: with a slow disk, sources stay
//!    busy and rounds skip more of them, but no view is lost.
//! 6. A read error becomes an unread view; a write error is a failure of the harness.

use std::{
    collections::HashMap,
    fs::{File, OpenOptions},
    io::Write,
    path::Path,
    sync::{Arc, Weak},
    thread::JoinHandle,
    time::{Duration, Instant},
};

use harness_capabilities::{ReadCost, SourceStore, Sources, StoreReading};
use harness_core::{
    sync::Lock,
    view::{self, Member, Reading, Source, UnreadKind, View},
};
use harness_lab::Node;
use thiserror::Error;
use tokio::{
    sync::{Mutex, OwnedMutexGuard, mpsc, oneshot},
    task::{JoinError, JoinSet},
    time::{MissedTickBehavior, interval, timeout},
};

pub use harness_workloads::systems::sampling::COSTLY_ONE_IN;

use crate::{clock::RunClock, collect::unless_lost, heartbeat::Heartbeat, worker::panic_text};

pub const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// Extra wait for a reader that ignores its deadline.
const READ_GRACE: Duration = Duration::from_secs(1);
/// How long a view may wait in memory before it is written.
pub const FLUSH_INTERVAL: Duration = Duration::from_secs(1);
/// Capacity of the writer's queue.
const QUEUE_LIMIT: usize = 4096;
/// Buffer size that triggers an immediate write.
const CHUNK_BYTES: usize = 256 * 1024;
/// Maximum number of queued requests for a complete round.
const REQUEST_LIMIT: usize = 8;

/// Why views are not recorded.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum SampleError {
    /// The file, or the thread that writes it, cannot be created.
    #[error("create {path}: {detail}")]
    Create { path: String, detail: String },
    /// Views were lost.
    #[error("write the views: {0}")]
    Write(String),
    /// A reader panicked: its views are missing.
    #[error("reading a membership source panicked: {0}")]
    Panicked(String),
    /// The sampler is gone.
    #[error("the sampler ended early: {0}")]
    Gone(String),
}

/// Sampler configuration.
pub struct Sampling {
    /// The nodes of the lab.
    pub nodes: Vec<Node>,
    pub sources: Arc<dyn Sources>,
    /// Between the starts of two rounds.
    pub interval: Duration,
    pub read_timeout: Duration,
    pub clock: RunClock,
    /// Used to stop waiting for lost nodes.
    pub heartbeat: Option<Arc<Heartbeat>>,
}

/// A running sampler.
pub struct Sampler {
    changes: Arc<ViewTracker>,
    requests: mpsc::Sender<oneshot::Sender<()>>,
    rounds: tokio::task::JoinHandle<Option<String>>,
    views: mpsc::Sender<View>,
    writer: JoinHandle<Result<u64, SampleError>>,
}

impl Sampler {
    /// Creates the file with its header and starts the first round.
    pub fn start(path: &Path, sampling: Sampling) -> Result<Self, SampleError> {
        let failed = |error: std::io::Error| SampleError::Create {
            path: path.display().to_string(),
            detail: error.to_string(),
        };
        let mut file = OpenOptions::new()
            .append(true)
            .create_new(true)
            .open(path)
            .map_err(failed)?;
        file.write_all(view::encode_header().as_bytes())
            .map_err(failed)?;
        let (views, queue) = mpsc::channel(QUEUE_LIMIT);
        let runtime = tokio::runtime::Handle::current();
        let writer = std::thread::Builder::new()
            .name("views".to_owned())
            .spawn(move || runtime.block_on(write_all(file, queue)))
            .map_err(failed)?;
        let (requests, round_requests) = mpsc::channel(REQUEST_LIMIT);
        let changes = Arc::new(ViewTracker::default());
        let rounds = Rounds::new(sampling, views.clone(), Arc::clone(&changes));
        Ok(Self {
            changes,
            requests,
            rounds: tokio::spawn(rounds.run(round_requests)),
            views,
            writer,
        })
    }

    /// Takes a complete round now and waits for it.
    pub async fn complete_round(&self) -> Result<(), SampleError> {
        let gone = || SampleError::Gone("the sampling task has stopped".to_owned());
        let (done, ended) = oneshot::channel();
        self.requests.send(done).await.map_err(|_| gone())?;
        ended.await.map_err(|_| gone())
    }

    /// A live handle to the latest content of every source.
    pub(crate) fn latest(&self) -> Arc<ViewTracker> {
        Arc::clone(&self.changes)
    }

    /// Collects a copy of every view from now on, until the returned value is dropped.
    pub(crate) fn watch(&self) -> Arc<WatchedViews> {
        let watched = Arc::default();
        self.changes.lock().watched = Arc::downgrade(&watched);
        watched
    }

    /// Time since any source last changed. For a failed read, the error kind counts but the message does not.
    pub fn unchanged_for(&self) -> Duration {
        self.changes.lock().since.elapsed()
    }

    /// Stops sampling and syncs the file. Returns the number of views.
    /// Fails if views were lost, or a part of the sampler panicked.
    pub async fn finish(self) -> Result<u64, SampleError> {
        drop(self.requests);
        let ended = self.rounds.await;
        drop(self.views);
        let writer = self.writer;
        let written = tokio::task::spawn_blocking(move || writer.join()).await;
        let panicked = ended.map_err(|error| SampleError::Gone(error.to_string()))?;
        if let Some(panicked) = panicked {
            return Err(SampleError::Panicked(panicked));
        }
        match written {
            Ok(Ok(written)) => written,
            _ => Err(SampleError::Gone("the writer panicked".to_owned())),
        }
    }
}

/// The part of a view that is compared to detect changes.
#[derive(Clone, Debug, PartialEq, Eq)]
enum ViewContent {
    Members(Vec<Member>),
    Unread(UnreadKind),
}

/// Node, source and label.
type ViewKey = (Arc<str>, &'static str, Option<Arc<str>>);

/// The latest contents and the time of the last change.
struct LatestContents {
    last: HashMap<ViewKey, ViewContent>,
    since: Instant,
    watched: Weak<WatchedViews>,
}

/// The current views since [`Sampler::watch`], in the order in which their reads ended.
#[derive(Default)]
pub(crate) struct WatchedViews(std::sync::Mutex<Vec<View>>);

impl WatchedViews {
    pub(crate) fn lock(&self) -> std::sync::MutexGuard<'_, Vec<View>> {
        self.0.locked()
    }
}

/// Tracks the latest content of every source.
pub(crate) struct ViewTracker(std::sync::Mutex<LatestContents>);

impl Default for ViewTracker {
    fn default() -> Self {
        Self(std::sync::Mutex::new(LatestContents {
            last: HashMap::new(),
            since: Instant::now(),
            watched: Weak::new(),
        }))
    }
}

impl ViewTracker {
    fn lock(&self) -> std::sync::MutexGuard<'_, LatestContents> {
        self.0.locked()
    }

    /// For each source, the minimum and maximum member count. Ignores empty views, which non-members have.
    pub(crate) fn members(&self) -> Vec<(&'static str, usize, usize)> {
        let latest = self.lock();
        let of = |source: Source| {
            let counts = latest.last.iter().filter_map(|((_, name, _), content)| {
                let ViewContent::Members(members) = content else {
                    return None;
                };
                (*name == source.as_str() && !members.is_empty()).then_some(members.len())
            });
            let counts: Vec<usize> = counts.collect();
            Some((
                source.as_str(),
                *counts.iter().min()?,
                *counts.iter().max()?,
            ))
        };
        Source::ALL.into_iter().filter_map(of).collect()
    }

    fn note(&self, view: &View) {
        // Past configurations from the log are not current state.
        if view.label.as_deref() == Some(view::LOG) {
            return;
        }
        let content = match &view.reading {
            Reading::Members(members) => {
                let mut members = members.clone();
                members.sort_unstable();
                ViewContent::Members(members)
            }
            Reading::Unread { kind, .. } => ViewContent::Unread(*kind),
        };
        let key = (
            Arc::clone(&view.node),
            view.source.as_str(),
            view.label.clone(),
        );
        let mut latest = self.lock();
        if let Some(watched) = latest.watched.upgrade() {
            watched.lock().push(view.clone());
        }
        if latest.last.get(&key) != Some(&content) {
            latest.last.insert(key, content);
            latest.since = Instant::now();
        }
    }
}

/// One source on one node.
struct SourceSlot {
    node: Node,
    store: SourceStore,
    /// Held while it is read.
    busy: Arc<Mutex<()>>,
}

struct Rounds {
    slots: Vec<SourceSlot>,
    sampling: Sampling,
    views: mpsc::Sender<View>,
    changes: Arc<ViewTracker>,
    round: u64,
    reading: JoinSet<()>,
    /// The first panic of a reader.
    panicked: Option<String>,
}

impl Rounds {
    fn new(sampling: Sampling, views: mpsc::Sender<View>, changes: Arc<ViewTracker>) -> Self {
        let stores = sampling.sources.stores().to_vec();
        let slot = |node: &Node, store: &SourceStore| SourceSlot {
            node: node.clone(),
            store: *store,
            busy: Arc::default(),
        };
        let slots = sampling
            .nodes
            .iter()
            .flat_map(|node| stores.iter().map(move |store| slot(node, store)))
            .collect();
        Self {
            slots,
            sampling,
            views,
            changes,
            round: 0,
            reading: JoinSet::new(),
            panicked: None,
        }
    }

    async fn run(
        mut self,
        mut round_requests: mpsc::Receiver<oneshot::Sender<()>>,
    ) -> Option<String> {
        let mut tick = interval(self.sampling.interval);
        // Do not catch up on rounds missed during a stall.
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                request = round_requests.recv() => match request {
                    Some(done) => self.start_complete(done),
                    None => break,
                },
                _ = tick.tick() => self.start_periodic(),
                Some(ended) = self.reading.join_next() => self.record_panic(ended),
            }
        }
        while let Some(ended) = self.reading.join_next().await {
            self.record_panic(ended);
        }
        self.panicked
    }

    fn record_panic(&mut self, ended: Result<(), JoinError>) {
        if let Err(error) = ended
            && error.is_panic()
        {
            let text = panic_text(&*error.into_panic());
            self.panicked.get_or_insert(text);
        }
    }

    fn next_round(&mut self) -> u64 {
        let round = self.round;
        self.round += 1;
        round
    }

    fn start_periodic(&mut self) {
        let round = self.next_round();
        let costly = round.is_multiple_of(COSTLY_ONE_IN);
        for slot in &self.slots {
            if slot.store.cost == ReadCost::High && !costly {
                continue;
            }
            if let Ok(guard) = Arc::clone(&slot.busy).try_lock_owned() {
                let read = self.read(slot, round);
                self.reading.spawn(read.run(guard));
            }
        }
    }

    fn start_complete(&mut self, done: oneshot::Sender<()>) {
        let round = self.next_round();
        let mut all = JoinSet::new();
        for slot in &self.slots {
            let busy = Arc::clone(&slot.busy);
            let read = self.read(slot, round);
            all.spawn(async move {
                let guard = busy.lock_owned().await;
                read.run(guard).await;
            });
        }
        self.reading.spawn(async move {
            while let Some(ended) = all.join_next().await {
                if let Err(error) = ended
                    && error.is_panic()
                {
                    std::panic::resume_unwind(error.into_panic());
                }
            }
            // The requester may be gone.
            let _ = done.send(());
        });
    }

    fn read(&self, slot: &SourceSlot, round: u64) -> SourceReadTask {
        SourceReadTask {
            node: slot.node.clone(),
            store: slot.store,
            round,
            sources: Arc::clone(&self.sampling.sources),
            deadline: self.sampling.read_timeout,
            clock: self.sampling.clock,
            heartbeat: self.sampling.heartbeat.clone(),
            views: self.views.clone(),
            changes: Arc::clone(&self.changes),
        }
    }
}

/// One read of one source on one node.
struct SourceReadTask {
    node: Node,
    store: SourceStore,
    round: u64,
    sources: Arc<dyn Sources>,
    deadline: Duration,
    clock: RunClock,
    heartbeat: Option<Arc<Heartbeat>>,
    views: mpsc::Sender<View>,
    changes: Arc<ViewTracker>,
}

impl SourceReadTask {
    async fn run(self, guard: OwnedMutexGuard<()>) {
        let start_ns = self.clock.now_ns();
        let reading = self.sources.read(&self.node, &self.store, self.deadline);
        let limit = self.deadline + READ_GRACE;
        let node = self.node.name.as_str();
        let reading = unless_lost(self.heartbeat.as_deref(), node, timeout(limit, reading));
        let read = match reading.await {
            Ok(Ok(readings)) => Ok(readings),
            Ok(Err(_)) => Err(format!("no answer within {limit:?}")),
            Err(lost) => Err(lost),
        };
        let end_ns = self.clock.now_ns();
        let readings = read.unwrap_or_else(|message| {
            vec![StoreReading::new(
                self.store.label,
                Reading::Unread {
                    kind: UnreadKind::Timeout,
                    message,
                },
            )]
        });
        for reading in readings {
            let view = View {
                sample: self.round,
                source: self.store.source,
                label: reading.label.map(Arc::from),
                node: Arc::from(self.node.name.as_str()),
                start_ns,
                end_ns,
                reading: reading.reading,
                raft: reading.raft,
            };
            self.changes.note(&view);
            // If the writer is gone, `finish` reports it.
            let _ = self.views.send(view).await;
        }
        drop(guard);
    }
}

/// Writes until the queue closes. Keeps draining it after a failure, so that readers never block.
async fn write_all(mut file: File, mut queue: mpsc::Receiver<View>) -> Result<u64, SampleError> {
    let mut chunk = Vec::with_capacity(CHUNK_BYTES * 2);
    let mut count = 0;
    let mut failure = None;
    let mut flush = interval(FLUSH_INTERVAL);
    let mut write = |file: &mut File, chunk: &mut Vec<u8>| {
        if let Err(error) = file.write_all(chunk) {
            failure.get_or_insert_with(|| SampleError::Write(error.to_string()));
        }
        chunk.clear();
    };
    loop {
        tokio::select! {
            view = queue.recv() => match view {
                Some(view) => {
                    view::encode_view(&view, &mut chunk);
                    count += 1;
                    if chunk.len() >= CHUNK_BYTES {
                        write(&mut file, &mut chunk);
                    }
                }
                None => break,
            },
            _ = flush.tick() => write(&mut file, &mut chunk),
        }
    }
    write(&mut file, &mut chunk);
    let synced = file.sync_all();
    match (failure, synced) {
        (Some(failure), _) => Err(failure),
        (None, Err(error)) => Err(SampleError::Write(error.to_string())),
        (None, Ok(())) => Ok(count),
    }
}
