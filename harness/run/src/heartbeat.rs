//! Polls every node, independently of the load, to detect outages.
//!
//! 1. A node is **silent** after [`HeartbeatTiming::silent_after`] without a response. This is shown live and stored
//!    with the run, since the state of an unreachable node is unknown.
//! 2. It is **lost** after [`HeartbeatTiming::lost_after`]: all waits for it give up. Polling continues, to detect its
//!    return.
//! 3. A fault that boots or halts a node explains an absence and a restart. No other fault affects the agent or its
//!    connection. A node whose machine is off without such a fault is lost at once.
//! 4. Silence accumulates only while the harness runs, so a stopped or CPU-starved harness does not blame a
//!    node.
//! 5. Any response counts, even an error from the node's kernel. Process 1 and the boot id reveal a restart,
//!    after which the system is not running, since only the harness starts it.

use std::{
    path::Path,
    sync::{Arc, Mutex, OnceLock},
    time::{Duration, Instant},
};

use harness_core::{meta::Outage, sync::Lock};
use harness_lab::{
    Node, TransportError,
    machine::{Machine, MachineState},
    patience::scaled,
};
use harness_nemesis::{
    exec::{ActiveFault, ActiveFaults as Faults, Stage},
    fault::NodeAbsence,
};
use tokio::{
    task::JoinSet,
    time::{MissedTickBehavior, interval, sleep, timeout},
};

use crate::clock::RunClock;

/// Timeout of one poll.
const ANSWER_LIMIT: Duration = Duration::from_secs(10);
/// How often silence is counted.
const COUNT_INTERVAL: Duration = Duration::from_millis(200);
/// Maximum silence added per tick, which discounts stalls of the harness.
const COUNT_LIMIT: Duration = Duration::from_secs(1);
/// Read limit for the files that identify a boot.
const BOOT_BYTES: usize = 4096;
/// Index of the start time (field 22) in `/proc/1/stat`, counted from the field after the program name.
const START_FIELD: usize = 19;

/// Heartbeat timing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeartbeatTiming {
    /// Interval between polls.
    pub every: Duration,
    /// Time without a response until a node is silent.
    pub silent_after: Duration,
    /// Time without a response until a node is lost.
    pub lost_after: Duration,
}

impl Default for HeartbeatTiming {
    fn default() -> Self {
        Self {
            every: Duration::from_secs(2),
            silent_after: scaled(Duration::from_secs(7)),
            lost_after: scaled(Duration::from_secs(15)),
        }
    }
}

/// Polls all nodes until dropped.
#[derive(Debug)]
pub struct Heartbeat {
    shared: Arc<HeartbeatState>,
    _tasks: JoinSet<()>,
}

#[derive(Debug)]
struct HeartbeatState {
    clock: RunClock,
    timing: HeartbeatTiming,
    nodes: Vec<MonitoredNode>,
    faults: OnceLock<Arc<Faults>>,
}

struct MonitoredNode {
    name: String,
    machine: Option<Arc<dyn Machine>>,
    liveness: Mutex<NodeLiveness>,
}

impl std::fmt::Debug for MonitoredNode {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {:?}", self.name, self.liveness)
    }
}

#[derive(Debug, Default)]
struct NodeLiveness {
    /// Time of the last response.
    last_ns: u64,
    /// Silence accumulated since then.
    silence: Duration,
    /// Identifies the node's current boot.
    boot: Option<String>,
    /// Whether an injected reboot was active since the last response.
    is_rebooted: bool,
    /// Its machine went off without a fault, which no later fault excuses.
    has_died: bool,
    outages: Vec<Outage>,
}

impl Heartbeat {
    /// Starts polling. All nodes initially count as responsive.
    pub fn start(nodes: &[Node], clock: RunClock, timing: HeartbeatTiming) -> Self {
        let pulse = |node: &Node| MonitoredNode {
            name: node.name.to_string(),
            machine: node.machine.clone(),
            liveness: Mutex::new(NodeLiveness {
                last_ns: clock.now_ns(),
                ..NodeLiveness::default()
            }),
        };
        let shared = Arc::new(HeartbeatState {
            clock,
            timing,
            nodes: nodes.iter().map(pulse).collect(),
            faults: OnceLock::new(),
        });
        let mut tasks = JoinSet::new();
        for (at, node) in nodes.iter().enumerate() {
            tasks.spawn(poll_node(Arc::clone(&shared), at, node.clone()));
        }
        tasks.spawn(count_silence(Arc::clone(&shared)));
        Self {
            shared,
            _tasks: tasks,
        }
    }

    /// Registers the faults that may explain a node's absence.
    pub fn explain_by(&self, faults: Arc<Faults>) {
        // A run has only one nemesis.
        let _ = self.shared.faults.set(faults);
    }

    /// Nodes that are silent now, and for how long.
    pub fn silent(&self) -> Vec<(String, Duration)> {
        let silent_after = self.shared.timing.silent_after;
        let nodes = self.shared.nodes.iter();
        nodes
            .map(|node| (node.name.clone(), node.liveness.locked().silence))
            .filter(|(_, silence)| *silence >= silent_after)
            .collect()
    }

    /// Whether to stop waiting for this node. A node that is not polled is never lost.
    pub fn is_lost(&self, node: &str) -> bool {
        let pulse = self.shared.nodes.iter().find(|pulse| pulse.name == node);
        pulse.is_some_and(|pulse| pulse.liveness.locked().silence >= self.shared.timing.lost_after)
    }

    /// Awaits `work`, but gives up when the node is lost.
    /// Fails if the node is lost.
    pub async fn unless_lost<T>(
        &self,
        node: &str,
        work: impl Future<Output = T>,
    ) -> Result<T, String> {
        let lost = async {
            while !self.is_lost(node) {
                sleep(COUNT_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            done = work => Ok(done),
            () = lost => Err(format!("{node} does not answer any more")),
        }
    }

    /// Outages by node name. A currently silent node has one without an end.
    pub fn outages(&self) -> Vec<(String, Vec<Outage>)> {
        let of = |node: &MonitoredNode| {
            let liveness = node.liveness.locked();
            let mut outages = liveness.outages.clone();
            if liveness.silence >= self.shared.timing.silent_after {
                outages.push(Outage {
                    from_ns: liveness.last_ns,
                    until_ns: None,
                    restarted: false,
                });
            }
            (node.name.clone(), outages)
        };
        self.shared.nodes.iter().map(of).collect()
    }
}

impl HeartbeatState {
    /// Excuses the silence of nodes that a fault has made absent, and gives up on machines that died.
    fn note_absences(&self) {
        // A heal turns the machine on before its fault leaves the list, so the machines are read second.
        let mut faults = self.active_faults();
        let is_off = |node: &MonitoredNode| {
            node.machine
                .as_ref()
                .is_some_and(|it| it.state() == MachineState::Off)
        };
        let off: Vec<bool> = self.nodes.iter().map(is_off).collect();
        // And a fault enters the list before it turns a machine off.
        faults.extend(self.active_faults());
        for (node, is_off) in self.nodes.iter().zip(off) {
            let mut liveness = node.liveness.locked();
            if liveness.has_died {
                continue;
            }
            let mut is_excused = false;
            for fault in faults
                .iter()
                .filter(|fault| fault.nodes.contains(&node.name))
            {
                liveness.is_rebooted |= fault.kind.absence != NodeAbsence::Never;
                is_excused |= match fault.kind.absence {
                    NodeAbsence::Never => false,
                    // The injection ends when the node is back, or is given up.
                    NodeAbsence::WhileInjecting => fault.stage == Stage::Injecting,
                    NodeAbsence::UntilHealed => {
                        !matches!(fault.stage, Stage::Armed | Stage::HealFailed)
                    }
                };
            }
            if is_excused {
                liveness.last_ns = self.clock.now_ns();
                liveness.silence = Duration::ZERO;
            } else if is_off {
                tracing::warn!(node = node.name, "its machine has ended by itself");
                liveness.has_died = true;
                liveness.silence = self.timing.lost_after;
            }
        }
    }

    fn active_faults(&self) -> Vec<ActiveFault> {
        self.faults
            .get()
            .map_or_else(Vec::new, |faults| faults.snapshot())
    }

    fn note_answer(&self, at: usize, boot: Option<String>) {
        let now_ns = self.clock.now_ns();
        let mut liveness = self.nodes[at].liveness.locked();
        let is_other = boot.is_some() && liveness.boot.is_some() && boot != liveness.boot;
        let restarted = is_other && !liveness.is_rebooted;
        if restarted || liveness.silence >= self.timing.silent_after {
            let outage = Outage {
                from_ns: liveness.last_ns,
                until_ns: Some(now_ns),
                restarted,
            };
            liveness.outages.push(outage);
        }
        liveness.last_ns = now_ns;
        liveness.silence = Duration::ZERO;
        liveness.is_rebooted = false;
        liveness.has_died = false;
        if boot.is_some() {
            liveness.boot = boot;
        }
    }
}

async fn count_silence(shared: Arc<HeartbeatState>) {
    let mut counted = Instant::now();
    loop {
        sleep(COUNT_INTERVAL).await;
        let passed = counted.elapsed().min(COUNT_LIMIT);
        counted = Instant::now();
        for node in &shared.nodes {
            node.liveness.locked().silence += passed;
        }
        shared.note_absences();
    }
}

async fn poll_node(shared: Arc<HeartbeatState>, at: usize, node: Node) {
    let mut turn = interval(shared.timing.every);
    turn.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        turn.tick().await;
        match timeout(scaled(ANSWER_LIMIT), boot(&node)).await {
            Ok(Ok(boot)) => shared.note_answer(at, Some(boot)),
            Ok(Err(TransportError::Refused { .. })) => shared.note_answer(at, None),
            Ok(Err(_)) | Err(_) => {}
        }
    }
}

/// Identifies a boot by the boot id and the start time of process 1. A container may share its host's boot
/// id.
async fn boot(node: &Node) -> Result<String, TransportError> {
    let read = |path| node.transport.read_file(Path::new(path), 0, BOOT_BYTES);
    let stat = read("/proc/1/stat").await?;
    let id = read("/proc/sys/kernel/random/boot_id").await?;
    let stat = String::from_utf8_lossy(&stat);
    let fields = stat.rsplit_once(") ").map_or("", |(_, fields)| fields);
    let began = fields.split_whitespace().nth(START_FIELD);
    let id = String::from_utf8_lossy(&id);
    Ok(format!("{} {}", id.trim(), began.unwrap_or_default()))
}
