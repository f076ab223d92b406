//! Reads each node's raft folder into `raft.jsonl`: before the load, periodically, at each step of a fault, and at the
//! end. No fault waits for a read.

use std::{
    fs::File,
    io::{self, Write},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use harness_capabilities::Sources;
use harness_checkers::raft::{self, FolderState, RaftLine};
use harness_core::{
    internal::{Effect, Effects},
    sync::Lock,
    view::{Source, View},
};
use harness_lab::{Node, patience::scaled};
use harness_nemesis::exec::{ActiveFault, Executor};
use harness_workloads::systems::{System, raft_disk::FolderWatch};
use tokio::{
    sync::{mpsc, watch},
    task::JoinSet,
    time::{sleep, timeout},
};

use super::ActiveRun;
use crate::{clock::RunClock, collect::unless_lost, heartbeat::Heartbeat, sampler::READ_TIMEOUT};

/// The time between two reads of a folder. It is not scaled on a slow lab, because raft's timers are not.
const INTERVAL: Duration = Duration::from_secs(1);
/// Elections and truncations follow the injection or the heal of a fault, so the next few reads come sooner.
const SHORT_INTERVAL: Duration = Duration::from_millis(500);
const SHORT_INTERVALS_AFTER_FAULT: u32 = 6;
/// How often to look whether the faults have changed.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The last read is repeated while the folder cannot be read, or has a flaw that a write in progress may explain.
const MAX_FINAL_READS: usize = 5;
const FINAL_PAUSE: Duration = Duration::from_millis(300);

pub(super) struct RaftObserver {
    recorder: Arc<RaftRecorder>,
    /// The tasks that read the nodes' folders, and the task that follows the faults.
    folder_readers: JoinSet<()>,
    /// The tasks that ask the daemons for their configuration. The end of the run does not wait for these tasks,
    /// because a node that hangs must not delay it.
    askers: JoinSet<()>,
}

/// What the tasks of all nodes share.
struct RaftRecorder {
    system: Arc<dyn System>,
    /// The open file, or the first error in writing it.
    file: Mutex<io::Result<File>>,
    clock: RunClock,
    executor: Option<Arc<Executor>>,
    heartbeat: Option<Arc<Heartbeat>>,
    is_ending: AtomicBool,
    /// Wakes the tasks when the faults have changed, and when the run is ending.
    wake: watch::Sender<()>,
}

/// What one task needs in order to time its reads.
struct Pace {
    woken: watch::Receiver<()>,
    short_intervals_left: u32,
}

impl ActiveRun<'_> {
    pub(super) async fn start_raft_observer(&mut self, clock: RunClock) {
        let system = Arc::clone(&self.setup.system);
        let mut nodes = self.setup.nodes.to_vec();
        nodes.retain(|node| system.raft_folder(node).is_some());
        if nodes.is_empty() {
            return;
        }
        self.record_measurement(|measured| measured.is_raft_observed = true);
        let recorder = Arc::new(RaftRecorder {
            system: Arc::clone(&system),
            file: Mutex::new(File::create_new(self.setup.folder.path(raft::FILE))),
            clock,
            executor: self.executor.clone(),
            heartbeat: self.heartbeat.clone(),
            is_ending: AtomicBool::new(false),
            wake: watch::Sender::new(()),
        });
        let (mut folder_readers, mut askers) = (JoinSet::new(), JoinSet::new());
        folder_readers.spawn(Arc::clone(&recorder).follow_faults());
        // Nothing is sent on this channel. It closes when every reader has made its first read.
        let (first_read_pending, mut first_reads) = mpsc::channel(1);
        for node in nodes {
            // In a membership run, the sampler asks the daemons already.
            if self.membership.is_none()
                && let Some(sources) = system.capabilities().sources
            {
                askers.spawn(Arc::clone(&recorder).record_answers(node.clone(), sources));
            }
            let pending = first_read_pending.clone();
            folder_readers.spawn(Arc::clone(&recorder).record_states(node, pending));
        }
        drop(first_read_pending);
        // The load should start after the first reads, but a slow node must not hold it up.
        let _ = timeout(INTERVAL, first_reads.recv()).await;
        self.raft = Some(RaftObserver {
            recorder,
            folder_readers,
            askers,
        });
    }

    pub(super) async fn end_raft_observer(&mut self) {
        // If the load itself formed the cluster, there was no folder to read at the start.
        if self.raft.is_none()
            && let Some(clock) = self.clock
        {
            self.start_raft_observer(clock).await;
        }
        let Some(mut observer) = self.raft.take() else {
            return;
        };
        observer.recorder.is_ending.store(true, Ordering::Relaxed);
        observer.recorder.wake.send_replace(());
        // The askers are not aborted, because some daemons die if a client hangs up in the middle of a request.
        observer.askers.detach_all();
        let failures = &mut self.meta.harness_failures;
        while let Some(ended) = observer.folder_readers.join_next().await {
            if let Err(error) = ended {
                failures.push(format!("read raft's files: {error}"));
            }
        }
        if let Err(error) = observer.recorder.close() {
            failures.push(format!("write {}: {error}", raft::FILE));
        }
    }
}

impl RaftRecorder {
    fn write(&self, line: &RaftLine) {
        let mut bytes = serde_json::to_vec(line).unwrap_or_default();
        bytes.push(b'\n');
        let mut file = self.file.locked();
        if let Ok(open) = file.as_mut()
            && let Err(error) = open.write_all(&bytes)
        {
            *file = Err(error);
        }
    }

    /// Returns the first error in writing the file. An asker that answers after this writes nothing.
    fn close(&self) -> io::Result<()> {
        let closed = Err(io::ErrorKind::BrokenPipe.into());
        std::mem::replace(&mut *self.file.locked(), closed).map(drop)
    }

    fn faults(&self) -> Vec<ActiveFault> {
        self.executor
            .as_ref()
            .map_or_else(Vec::new, |executor| executor.live().snapshot())
    }

    /// Whether the node has the fault `io-error`. Its daemon is not asked then: if the fault failed a read that our
    /// request had caused, that read would be counted as one of the system's own.
    fn has_io_errors(&self, node: &Node) -> bool {
        let is_on_node =
            |fault: &ActiveFault| fault.nodes.iter().any(|name| name == node.name.as_str());
        self.faults().iter().any(|fault| {
            Effects::of(fault.kind.name).has(Effect::FailsDiskCalls) && is_on_node(fault)
        })
    }

    /// Wakes the other tasks at each step of a fault, until the run ends.
    async fn follow_faults(self: Arc<Self>) {
        let mut known = Vec::new();
        while self.executor.is_some() && !self.is_ending.load(Ordering::Relaxed) {
            sleep(POLL_INTERVAL).await;
            let faults = self.faults();
            if faults != known {
                known = faults;
                self.wake.send_replace(());
            }
        }
    }

    fn new_pace(&self) -> Pace {
        Pace {
            woken: self.wake.subscribe(),
            short_intervals_left: 0,
        }
    }

    /// Waits until the next read is due, or until a fault is injected or healed. Returns false at the end of the run.
    async fn wait_for_next_read(&self, pace: &mut Pace) -> bool {
        let interval = if pace.short_intervals_left > 0 {
            pace.short_intervals_left -= 1;
            SHORT_INTERVAL
        } else {
            INTERVAL
        };
        if !self.is_ending.load(Ordering::Relaxed)
            && timeout(interval, pace.woken.changed()).await.is_ok()
        {
            pace.short_intervals_left = SHORT_INTERVALS_AFTER_FAULT;
        }
        !self.is_ending.load(Ordering::Relaxed)
    }

    /// Reads the node's folder until the run ends.
    async fn record_states(self: Arc<Self>, node: Node, first_read_pending: mpsc::Sender<()>) {
        let mut watch = FolderWatch::default();
        self.record_state(&node, &mut watch).await;
        drop(first_read_pending);
        let mut pace = self.new_pace();
        while self.wait_for_next_read(&mut pace).await {
            self.record_state(&node, &mut watch).await;
        }
        for _ in 0..MAX_FINAL_READS {
            let is_sound = self.record_state(&node, &mut watch).await;
            if is_sound {
                break;
            }
            sleep(FINAL_PAUSE).await;
        }
    }

    /// Returns whether the folder was read and has no flaw.
    async fn record_state(&self, node: &Node, watch: &mut FolderWatch) -> bool {
        let start_ns = self.clock.now_ns();
        let mut state = FolderState::default();
        match self.read_folder(node, watch).await {
            Ok(read) => state = read,
            Err(why) => state.unread = Some(why),
        }
        state.node = node.name.to_string();
        state.start_ns = start_ns;
        state.end_ns = self.clock.now_ns();
        let is_sound = state.unread.is_none() && state.flaws.is_empty();
        self.write(&RaftLine::Folder(state));
        is_sound
    }

    async fn read_folder(
        &self,
        node: &Node,
        watch: &mut FolderWatch,
    ) -> Result<FolderState, String> {
        // The folder is looked up for each read, because a change of address can move it.
        let folder = self.system.raft_folder(node).unwrap_or_default();
        let limit = scaled(READ_TIMEOUT);
        let reading = timeout(limit, watch.read(node, &folder));
        let in_time = unless_lost(self.heartbeat.as_deref(), node.name.as_str(), reading).await?;
        in_time.map_err(|_| format!("no answer within {limit:?}"))?
    }

    /// Asks the node's daemon for raft's configuration until the run ends.
    async fn record_answers(self: Arc<Self>, node: Node, sources: Arc<dyn Sources>) {
        let mut stores = sources.stores().iter();
        let Some(store) =
            stores.find(|store| (store.source, store.label) == (Source::Raft, Some(raft::ANSWER)))
        else {
            return;
        };
        let mut pace = self.new_pace();
        while self.wait_for_next_read(&mut pace).await {
            if self.has_io_errors(&node) {
                continue;
            }
            let start_ns = self.clock.now_ns();
            for answer in sources.read(&node, store, READ_TIMEOUT).await {
                self.write(&RaftLine::Answer(View {
                    sample: 0,
                    source: store.source,
                    label: answer.label.map(Arc::from),
                    node: node.name.as_str().into(),
                    start_ns,
                    end_ns: self.clock.now_ns(),
                    reading: answer.reading,
                    raft: answer.raft,
                }));
            }
        }
    }
}
