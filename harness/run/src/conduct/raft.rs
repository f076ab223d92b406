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
    sync::Lock,
    view::{Source, View},
};
use harness_lab::{Node, patience::scaled};
use harness_nemesis::exec::{ActiveFault, Executor};
use harness_workloads::systems::{System, raft_disk::FolderWatch};
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

use super::ActiveRun;
use crate::{clock::RunClock, collect::unless_lost, heartbeat::Heartbeat, sampler::READ_TIMEOUT};

/// Not scaled on a slow lab, because raft's timers are not.
const INTERVAL: Duration = Duration::from_secs(1);
/// Elections and truncations follow a step of a fault, so this many pauses after one are half as long.
const SHORT_PAUSES: u32 = 6;
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Reads at the end, while the folder is unread or has a flaw that may pass.
const FINAL_READS: usize = 5;
const FINAL_PAUSE: Duration = Duration::from_millis(300);

pub(super) struct RaftObserver {
    shared: Arc<Shared>,
    reading: JoinSet<()>,
    /// Not waited for: a node that hangs must not delay the end.
    asking: JoinSet<()>,
}

struct Shared {
    system: Arc<dyn System>,
    file: Mutex<io::Result<File>>,
    clock: RunClock,
    executor: Option<Arc<Executor>>,
    heartbeat: Option<Arc<Heartbeat>>,
    is_ending: AtomicBool,
}

impl ActiveRun<'_> {
    pub(super) async fn start_raft_observer(&mut self, clock: RunClock) {
        let system = Arc::clone(&self.setup.system);
        let mut nodes = self.setup.nodes.to_vec();
        nodes.retain(|node| system.raft_folder(node).is_some());
        if nodes.is_empty() {
            return;
        }
        self.record_fact(raft::OBSERVED, true.into());
        let shared = Arc::new(Shared {
            system: Arc::clone(&system),
            file: Mutex::new(File::create_new(self.setup.folder.path(raft::FILE))),
            clock,
            executor: self.executor.clone(),
            heartbeat: self.heartbeat.clone(),
            is_ending: AtomicBool::new(false),
        });
        let (mut reading, mut asking) = (JoinSet::new(), JoinSet::new());
        let (unread, mut all_read) = mpsc::channel(1);
        for node in nodes {
            // The sampler of a membership run asks already.
            if let (Some(sources), None) = (system.capabilities().sources, &self.membership) {
                asking.spawn(Arc::clone(&shared).record_answers(node.clone(), sources));
            }
            reading.spawn(Arc::clone(&shared).record_states(node, unread.clone()));
        }
        drop(unread);
        let _ = timeout(INTERVAL, all_read.recv()).await;
        self.raft = Some(RaftObserver {
            shared,
            reading,
            asking,
        });
    }

    pub(super) async fn end_raft_observer(&mut self) {
        if let (None, Some(clock)) = (&self.raft, self.clock) {
            // The load formed the cluster.
            self.start_raft_observer(clock).await;
        }
        let Some(mut observer) = self.raft.take() else {
            return;
        };
        observer.shared.is_ending.store(true, Ordering::Relaxed);
        // Some daemons die if a client hangs up in the middle of a request.
        observer.asking.detach_all();
        let failures = &mut self.meta.harness_failures;
        while let Some(ended) = observer.reading.join_next().await {
            failures.extend(
                ended
                    .err()
                    .map(|error| format!("read raft's files: {error}")),
            );
        }
        let closed = Err(io::ErrorKind::BrokenPipe.into());
        let file = std::mem::replace(&mut *observer.shared.file.locked(), closed);
        failures.extend(
            file.err()
                .map(|error| format!("write {}: {error}", raft::FILE)),
        );
    }
}

impl Shared {
    fn write(&self, line: &RaftLine) {
        let mut bytes = serde_json::to_vec(line).unwrap_or_default();
        bytes.push(b'\n');
        let mut file = self.file.locked();
        if let Ok(Err(error)) = file.as_mut().map(|file| file.write_all(&bytes)) {
            *file = Err(error);
        }
    }

    fn faults(&self) -> Vec<ActiveFault> {
        self.executor
            .as_ref()
            .map_or_else(Vec::new, |executor| executor.live().snapshot())
    }

    /// A read that this fault fails would count as one of the system's.
    fn fails_reads(&self, node: &Node) -> bool {
        let is_on_node =
            |fault: &ActiveFault| fault.nodes.iter().any(|name| name == node.name.as_str());
        self.faults()
            .iter()
            .any(|fault| fault.kind.name == "io-error" && is_on_node(fault))
    }

    /// Waits until the next read is due. Returns false at the end of the run.
    async fn pause(&self, faults: &mut Vec<ActiveFault>, short_pauses: &mut u32) -> bool {
        let until = Instant::now() + INTERVAL / if *short_pauses > 0 { 2 } else { 1 };
        *short_pauses = short_pauses.saturating_sub(1);
        while Instant::now() < until && !self.is_ending.load(Ordering::Relaxed) {
            sleep(POLL_INTERVAL).await;
            if std::mem::replace(faults, self.faults()) != *faults {
                *short_pauses = SHORT_PAUSES;
                break;
            }
        }
        !self.is_ending.load(Ordering::Relaxed)
    }

    async fn record_states(self: Arc<Self>, node: Node, unread: mpsc::Sender<()>) {
        let (mut faults, mut short_pauses) = (Vec::new(), 0);
        let mut watch = FolderWatch::default();
        self.record_state(&node, &mut watch).await;
        drop(unread);
        while self.pause(&mut faults, &mut short_pauses).await {
            self.record_state(&node, &mut watch).await;
        }
        for _ in 0..FINAL_READS {
            if self.record_state(&node, &mut watch).await {
                break;
            }
            sleep(FINAL_PAUSE).await;
        }
    }

    /// Returns whether the folder was read and has no flaw.
    async fn record_state(&self, node: &Node, watch: &mut FolderWatch) -> bool {
        let (start_ns, limit) = (self.clock.now_ns(), scaled(READ_TIMEOUT));
        // A change of address can move the folder.
        let folder = self.system.raft_folder(node).unwrap_or_default();
        let reading = timeout(limit, watch.read(node, &folder));
        let mut state = FolderState::default();
        match unless_lost(self.heartbeat.as_deref(), node.name.as_str(), reading).await {
            Ok(Ok(Ok(read))) => state = read,
            Ok(Ok(Err(why))) | Err(why) => state.unread = Some(why),
            Ok(Err(_)) => state.unread = Some(format!("no answer within {limit:?}")),
        }
        (state.node, state.start_ns, state.end_ns) =
            (node.name.to_string(), start_ns, self.clock.now_ns());
        let is_sound = state.unread.is_none() && state.flaws.is_empty();
        self.write(&RaftLine::Folder(state));
        is_sound
    }

    async fn record_answers(self: Arc<Self>, node: Node, sources: Arc<dyn Sources>) {
        let mut stores = sources.stores().iter();
        let Some(store) =
            stores.find(|store| (store.source, store.label) == (Source::Raft, Some(raft::ANSWER)))
        else {
            return;
        };
        let (mut faults, mut short_pauses) = (Vec::new(), 0);
        while self.pause(&mut faults, &mut short_pauses).await {
            if self.fails_reads(&node) {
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
