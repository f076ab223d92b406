//! The recorder assigns each event its index and time, and appends it to `history.jsonl`.
//!
//! 1. One lock orders everything: indices have no gaps, and times never decrease with the index.
//! 2. Times are only adjusted forward. An invocation is recorded before dispatch and a completion after it
//!    returns, so the recorded interval always contains the real one.
//! 3. An event reaches the file within [`WRITE_INTERVAL`] and then survives a kill of this process. The file
//!    is synced when [`Recorder::finish`] returns.
//! 4. Writes are double-buffered, and producers must pause while [`Recorder::is_backed_up`]. Joins and
//!    removes, which are few, are also kept in memory ([`Recorder::changes`]).

use std::{
    collections::BTreeSet,
    fs::{File, OpenOptions},
    io::Write,
    path::Path,
    sync::{Arc, Condvar, Mutex, PoisonError},
    thread::JoinHandle,
    time::Duration,
};

use harness_core::{
    event::{Event, EventType, Process},
    history, membership,
    meta::Moment,
    sync::Lock,
};
use harness_nemesis::exec::{
    HoldReceiver, NemesisEvent, NemesisLog, OperationHold, PhaseEvent, Phases,
};
use harness_workloads::workload::Workload;
use thiserror::Error;
use tokio::sync::broadcast;

use crate::clock::RunClock;

/// How long an event may wait in memory before it is written.
pub const WRITE_INTERVAL: Duration = Duration::from_millis(500);
/// Buffer size that triggers an immediate write.
pub const CHUNK_BYTES: usize = 256 * 1024;
/// Buffer size at which generation should pause.
pub const BACKLOG_BYTES: usize = 8 * 1024 * 1024;

/// How many phase events a subscriber may lag before it loses the oldest.
const PHASES_KEPT: usize = 4096;

/// Why a history cannot be written.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum RecordError {
    /// The file cannot be created.
    #[error("create {path}: {detail}")]
    Create { path: String, detail: String },
    /// A write or an fsync failed: events were lost.
    #[error("write the history: {detail}")]
    Write { detail: String },
    /// The writer is gone.
    #[error("the history's writer panicked")]
    Panicked,
}

/// Totals of a finished history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RecorderTotals {
    pub events: u64,
    /// Bytes of the file.
    pub bytes: u64,
}

#[derive(Debug, Default)]
struct RecorderState {
    buffer: Vec<u8>,
    next_index: u64,
    last_ns: u64,
    next_process: u64,
    changes: Vec<Event>,
    workload: Option<Arc<dyn Workload>>,
    keys: BTreeSet<i64>,
    holds: Vec<(String, HoldReceiver)>,
    closed: bool,
    bytes: u64,
    failure: Option<RecordError>,
}

#[derive(Debug)]
struct RecorderShared {
    state: Mutex<RecorderState>,
    wake: Condvar,
    clock: RunClock,
    phases: broadcast::Sender<PhaseEvent>,
}

impl RecorderShared {
    /// Broadcasts an operation's phase. Does nothing without subscribers.
    fn publish_phase(&self, event: &Event) {
        if event.process == Process::Nemesis || self.phases.receiver_count() == 0 {
            return;
        }
        let moment = match event.event_type {
            EventType::Invoke => Moment::Invoked,
            _ => Moment::Completed,
        };
        let subject = event
            .value
            .get("member")
            .and_then(serde_json::Value::as_str);
        // The last subscriber may have just left.
        let _ = self.phases.send(PhaseEvent {
            index: event.index,
            time_ns: event.time_ns,
            moment,
            f: Arc::clone(&event.f),
            subject: subject.map(str::to_owned),
        });
    }
}

/// Stops the writer when the last handle is dropped.
#[derive(Debug)]
struct WriterGuard {
    shared: Arc<RecorderShared>,
    writer: Mutex<Option<JoinHandle<()>>>,
}

impl WriterGuard {
    fn close(&self) -> Result<(), RecordError> {
        self.shared.state.locked().closed = true;
        self.shared.wake.notify_all();
        let writer = self.writer.locked().take();
        match writer.map(JoinHandle::join) {
            Some(Err(_)) => Err(RecordError::Panicked),
            Some(Ok(())) | None => Ok(()),
        }
    }
}

impl Drop for WriterGuard {
    fn drop(&mut self) {
        let _ = self.close();
    }
}

/// A handle to the recorder; clones write to the same history.
#[derive(Clone, Debug)]
pub struct Recorder {
    shared: Arc<RecorderShared>,
    closing: Arc<WriterGuard>,
}

impl Recorder {
    /// Creates the file, which must not exist, and writes the header.
    pub fn create(path: &Path, clock: RunClock) -> Result<Self, RecordError> {
        let failed = |error: std::io::Error| RecordError::Create {
            path: path.display().to_string(),
            detail: error.to_string(),
        };
        let mut file = OpenOptions::new()
            .append(true)
            .create_new(true)
            .open(path)
            .map_err(failed)?;
        let header = history::encode_header();
        file.write_all(header.as_bytes()).map_err(failed)?;
        let shared = Arc::new(RecorderShared {
            state: Mutex::new(RecorderState {
                bytes: header.len() as u64,
                ..RecorderState::default()
            }),
            wake: Condvar::new(),
            clock,
            phases: broadcast::Sender::new(PHASES_KEPT),
        });
        let theirs = Arc::clone(&shared);
        let writer = std::thread::Builder::new()
            .name("history".to_owned())
            .spawn(move || write_all(&theirs, file))
            .map_err(failed)?;
        let closing = Arc::new(WriterGuard {
            shared: Arc::clone(&shared),
            writer: Mutex::new(Some(writer)),
        });
        Ok(Self { shared, closing })
    }

    pub fn clock(&self) -> RunClock {
        self.shared.clock
    }

    /// Records an event, setting its index and possibly advancing its time. Ignored after [`Self::finish`].
    /// For an invocation, returns the holds that must be released before the operation starts.
    pub fn record(&self, event: &mut Event) -> Vec<HoldReceiver> {
        let mut state = self.shared.state.locked();
        if state.closed {
            return Vec::new();
        }
        event.index = state.next_index;
        event.time_ns = event.time_ns.max(state.last_ns);
        state.next_index += 1;
        state.last_ns = event.time_ns;
        self.shared.publish_phase(event);
        if membership::is_change_or_procedure(&event.f) {
            state.changes.push(event.clone());
        }
        let RecorderState { workload, keys, .. } = &mut *state;
        if let (Some(workload), EventType::Invoke) = (workload, event.event_type) {
            workload.add_keys(&event.value, keys);
        }
        let before = state.buffer.len();
        history::encode_event(event, &mut state.buffer);
        if before < CHUNK_BYTES && state.buffer.len() >= CHUNK_BYTES {
            self.shared.wake.notify_one();
        }
        if event.event_type != EventType::Invoke || state.holds.is_empty() {
            return Vec::new();
        }
        let is_meant = |(f, _): &mut (String, HoldReceiver)| *f == *event.f;
        let meant = state.holds.extract_if(.., is_meant);
        meant.map(|(_, held)| held).collect()
    }

    /// Collects the keys that this workload's operations use from now on.
    pub fn keep_keys_of(&self, workload: Arc<dyn Workload>) {
        self.shared.state.locked().workload = Some(workload);
    }

    pub fn keys(&self) -> Vec<i64> {
        self.shared.state.locked().keys.iter().copied().collect()
    }

    /// Events of joins, removes and procedures so far.
    pub fn changes(&self) -> Vec<Event> {
        self.shared.state.locked().changes.clone()
    }

    /// Records an event of the nemesis, with the time of this call. Never waits for the disk.
    pub fn record_nemesis(&self, event: NemesisEvent) {
        self.record(&mut Event {
            index: 0,
            time_ns: self.shared.clock.now_ns(),
            process: Process::Nemesis,
            node: None,
            event_type: event.event_type,
            f: event.f.into(),
            value: event.value,
            error: event.error,
        });
    }

    /// Reserves `count` process numbers and returns the first, a multiple of `multiple`.
    pub fn claim_processes(&self, count: u64, multiple: u64) -> u64 {
        let mut state = self.shared.state.locked();
        let first = state.next_process.next_multiple_of(multiple.max(1));
        state.next_process = first + count;
        first
    }

    /// Reserves all process numbers below `end`.
    pub fn claim_up_to(&self, end: u64) {
        let mut state = self.shared.state.locked();
        state.next_process = state.next_process.max(end);
    }

    /// Whether the write backlog is so large that generation should pause.
    pub fn is_backed_up(&self) -> bool {
        self.shared.state.locked().buffer.len() >= BACKLOG_BYTES
    }

    /// The first write error, if any.
    pub fn failure(&self) -> Option<RecordError> {
        self.shared.state.locked().failure.clone()
    }

    /// Flushes and syncs the file. Blocking and idempotent. Later events are ignored.
    /// Fails if events were lost, now or before.
    pub fn finish(&self) -> Result<RecorderTotals, RecordError> {
        self.closing.close()?;
        let state = self.shared.state.locked();
        match &state.failure {
            Some(failure) => Err(failure.clone()),
            None => Ok(RecorderTotals {
                events: state.next_index,
                bytes: state.bytes,
            }),
        }
    }
}

impl Phases for Recorder {
    fn subscribe(&self) -> broadcast::Receiver<PhaseEvent> {
        self.shared.phases.subscribe()
    }

    fn subscribe_and_hold(&self, f: &str) -> (broadcast::Receiver<PhaseEvent>, OperationHold) {
        let (hold, held) = OperationHold::new();
        // Subscribe under the lock, so that the first matching invocation received is the held one.
        let mut state = self.shared.state.locked();
        state.holds.push((f.to_owned(), held));
        (self.shared.phases.subscribe(), hold)
    }
}

impl NemesisLog for Recorder {
    fn record(&self, event: NemesisEvent) {
        self.record_nemesis(event);
    }
}

/// The writer thread. After recording a failure it keeps draining the buffer, so memory stays bounded.
fn write_all(shared: &RecorderShared, mut file: File) {
    let mut chunk = Vec::with_capacity(CHUNK_BYTES * 2);
    loop {
        let closed = {
            let state = shared.state.locked();
            let idle =
                |state: &mut RecorderState| state.buffer.len() < CHUNK_BYTES && !state.closed;
            let (mut state, _) = shared
                .wake
                .wait_timeout_while(state, WRITE_INTERVAL, idle)
                .unwrap_or_else(PoisonError::into_inner);
            std::mem::swap(&mut state.buffer, &mut chunk);
            state.closed
        };
        let mut written = file.write_all(&chunk);
        if closed && written.is_ok() {
            written = file.sync_all();
        }
        let mut state = shared.state.locked();
        match written {
            Ok(()) => state.bytes += chunk.len() as u64,
            Err(error) => {
                state.failure.get_or_insert(RecordError::Write {
                    detail: error.to_string(),
                });
            }
        }
        if closed {
            return;
        }
        drop(state);
        chunk.clear();
    }
}
