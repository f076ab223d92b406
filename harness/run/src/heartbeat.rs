//! Whether each node still answers the harness: every node is asked again and again, whatever the load does.
//!
//! 1. A node is **silent** when it has not answered for [`Pace::silent_after`]. That is shown while the run goes on and kept with the
//!    run, since nothing can be said of a node that was out of reach.
//! 2. It is **lost** after [`Pace::lost_after`]: whatever waits for it gives up. It is asked on, so that its return is seen.
//! 3. A reboot that the harness injects explains that a node is away and comes back anew. No other fault of ours reaches the agent or
//!    its connection.
//! 4. Silence is counted while it is watched: a harness that was itself stopped, or had no processor, finds no node silent.
//! 5. Any answer counts, an error of the node's kernel too. Process 1 and the boot id tell whether the node was started anew; then nothing
//!    of the system runs there, since nobody but the harness starts it.

use std::{
    path::Path,
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
    time::{Duration, Instant},
};

use harness_core::meta::Outage;
use harness_lab::{Node, TransportError};
use harness_nemesis::exec::{Live as Faults, Stage};
use tokio::{
    task::JoinSet,
    time::{MissedTickBehavior, interval, sleep, timeout},
};

use crate::clock::RunClock;

/// How long an answer is waited for before the node is asked again.
const ANSWER_LIMIT: Duration = Duration::from_secs(10);
/// How often silence is counted.
const COUNT_INTERVAL: Duration = Duration::from_millis(200);
/// What one count adds at most.
const COUNT_LIMIT: Duration = Duration::from_secs(1);
/// Bytes that are read of a file that tells one boot from another.
const BOOT_BYTES: usize = 4096;
/// Field 22 of `/proc/1/stat`, when process 1 began, counted from the one behind the program's name.
const START_FIELD: usize = 19;

/// How soon a node that does not answer is noticed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pace {
    /// Between two questions.
    pub every: Duration,
    /// After so long without an answer a node is silent.
    pub silent_after: Duration,
    /// After so long nothing waits for it any more.
    pub lost_after: Duration,
}

impl Default for Pace {
    fn default() -> Self {
        Self {
            every: Duration::from_secs(2),
            silent_after: Duration::from_secs(7),
            lost_after: Duration::from_secs(15),
        }
    }
}

/// Asks all nodes until it is dropped.
#[derive(Debug)]
pub struct Heartbeat {
    shared: Arc<Shared>,
    _asking: JoinSet<()>,
}

#[derive(Debug)]
struct Shared {
    clock: RunClock,
    pace: Pace,
    nodes: Vec<Pulse>,
    faults: OnceLock<Arc<Faults>>,
}

#[derive(Debug)]
struct Pulse {
    name: String,
    heard: Mutex<Heard>,
}

#[derive(Debug)]
struct Heard {
    /// When it answered last.
    last_ns: u64,
    /// How long it was watched since, without an answer.
    silence: Duration,
    /// What told its last boot from others.
    boot: Option<String>,
    /// Whether a reboot of ours was in force since its last answer.
    is_rebooted: bool,
    outages: Vec<Outage>,
}

impl Heartbeat {
    /// Begins to ask these nodes, all of which answer now.
    #[must_use]
    pub fn start(nodes: &[Node], clock: RunClock, pace: Pace) -> Self {
        let pulse = |node: &Node| Pulse {
            name: node.name.to_string(),
            heard: Mutex::new(Heard {
                last_ns: clock.now_ns(),
                silence: Duration::ZERO,
                boot: None,
                is_rebooted: false,
                outages: Vec::new(),
            }),
        };
        let shared = Arc::new(Shared {
            clock,
            pace,
            nodes: nodes.iter().map(pulse).collect(),
            faults: OnceLock::new(),
        });
        let mut asking = JoinSet::new();
        for (at, node) in nodes.iter().enumerate() {
            asking.spawn(ask(Arc::clone(&shared), at, node.clone()));
        }
        asking.spawn(count(Arc::clone(&shared)));
        Self {
            shared,
            _asking: asking,
        }
    }

    /// Names the faults that may explain that a node is away.
    pub fn explain_by(&self, faults: Arc<Faults>) {
        // There is one nemesis a run.
        let _ = self.shared.faults.set(faults);
    }

    /// Nodes that are silent now, and for how long.
    #[must_use]
    pub fn silent(&self) -> Vec<(String, Duration)> {
        let silent_after = self.shared.pace.silent_after;
        let nodes = self.shared.nodes.iter();
        nodes
            .map(|node| (node.name.clone(), node.lock().silence))
            .filter(|(_, silence)| *silence >= silent_after)
            .collect()
    }

    /// Whether nothing should wait for this node any more. One that is not asked is never lost.
    #[must_use]
    pub fn is_lost(&self, node: &str) -> bool {
        let pulse = self.shared.nodes.iter().find(|pulse| pulse.name == node);
        pulse.is_some_and(|pulse| pulse.lock().silence >= self.shared.pace.lost_after)
    }

    /// Waits for something on a node, until the node is lost.
    ///
    /// # Errors
    /// That it is lost, in words.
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

    /// When each node was out of reach, by its name. One that is silent now has an outage without an end.
    #[must_use]
    pub fn outages(&self) -> Vec<(String, Vec<Outage>)> {
        let of = |node: &Pulse| {
            let heard = node.lock();
            let mut outages = heard.outages.clone();
            if heard.silence >= self.shared.pace.silent_after {
                outages.push(Outage {
                    from_ns: heard.last_ns,
                    until_ns: None,
                    restarted: false,
                });
            }
            (node.name.clone(), outages)
        };
        self.shared.nodes.iter().map(of).collect()
    }
}

impl Pulse {
    fn lock(&self) -> MutexGuard<'_, Heard> {
        self.heard.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Shared {
    /// A node that is booting by our hand is expected to be away.
    fn note_reboots(&self) {
        let Some(faults) = self.faults.get() else {
            return;
        };
        for fault in faults.snapshot() {
            if !fault.kind.boots_node {
                continue;
            }
            let struck = |node: &&Pulse| fault.nodes.contains(&node.name);
            for node in self.nodes.iter().filter(struck) {
                let mut heard = node.lock();
                heard.is_rebooted = true;
                // The injection ends when the node is back, or is given up.
                if fault.stage == Stage::Injecting {
                    heard.last_ns = self.clock.now_ns();
                    heard.silence = Duration::ZERO;
                }
            }
        }
    }

    /// The node has answered.
    fn note_answer(&self, at: usize, boot: Option<String>) {
        let now_ns = self.clock.now_ns();
        let mut heard = self.nodes[at].lock();
        let is_other = boot.is_some() && heard.boot.is_some() && boot != heard.boot;
        let restarted = is_other && !heard.is_rebooted;
        if restarted || heard.silence >= self.pace.silent_after {
            let outage = Outage {
                from_ns: heard.last_ns,
                until_ns: Some(now_ns),
                restarted,
            };
            heard.outages.push(outage);
        }
        heard.last_ns = now_ns;
        heard.silence = Duration::ZERO;
        heard.is_rebooted = false;
        if boot.is_some() {
            heard.boot = boot;
        }
    }
}

async fn count(shared: Arc<Shared>) {
    let mut counted = Instant::now();
    loop {
        sleep(COUNT_INTERVAL).await;
        let passed = counted.elapsed().min(COUNT_LIMIT);
        counted = Instant::now();
        for node in &shared.nodes {
            node.lock().silence += passed;
        }
        shared.note_reboots();
    }
}

async fn ask(shared: Arc<Shared>, at: usize, node: Node) {
    let mut turn = interval(shared.pace.every);
    turn.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        turn.tick().await;
        match timeout(ANSWER_LIMIT, boot(&node)).await {
            Ok(Ok(boot)) => shared.note_answer(at, Some(boot)),
            Ok(Err(TransportError::Refused { .. })) => shared.note_answer(at, None),
            Ok(Err(_)) | Err(_) => {}
        }
    }
}

/// What tells a boot of the node from others: the kernel's id, which a container may share with its host, and when process 1 began.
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
