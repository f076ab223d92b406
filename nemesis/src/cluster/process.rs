//! The system's process on each node, and the faults that hold it down or frozen.
//!
//! Several faults can hold the same process; it comes back when the last of them is healed. Nothing
//! is started on a node that is no member and ran nothing, nor on one that the workload wiped since.
//!
//! If the system names its processes, a fault holds all of a node or one of them, and each comes back by itself.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use harness_capabilities::{Capabilities, NamedProcess};
use harness_core::{
    facts::FaultFacts,
    fault::{Evidence, Heal},
    sync::Lock,
};
use harness_lab::{Node, patience::scaled, probe::ProbeSignal};
use tokio::{
    sync::{Mutex, MutexGuard},
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

use super::{
    action::{
        ACTION_LIMIT, Applied, HeldState, Holds, LockedProcess, Members, ProcessAction,
        Simultaneity, call_with_timeout,
    },
    node::{CLOSED, heal_each, heals, index_of, join_until},
    report::{Cause, HealOutcome, NodeFailure},
    signal,
};
use crate::instant::NodeInstant;

/// Pause before a start or resume is retried on a node that did not answer.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
const LOOK_LIMIT: Duration = Duration::from_secs(1);
/// Evidence for a node that is not started again.
const WIPED: &str = "was wiped since, and is left as it is";
/// Grace period for a process whose stop timed out, before it is checked again.
const LATE_STOP_PAUSE: Duration = Duration::from_secs(2);

/// The result on each node; `None` if it did not answer in time.
type Answers = Vec<(usize, Option<Applied>)>;

/// What a heal did about the processes of one node.
pub(crate) struct Released {
    text: String,
    waits_for_cold_start: bool,
}

impl Released {
    /// For a node on which nothing was started or resumed.
    fn untouched(text: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            waits_for_cold_start: false,
        }
    }

    /// The texts of its evidence.
    pub fn into_texts(self) -> Vec<String> {
        let mut texts = vec![self.text];
        if self.waits_for_cold_start {
            texts.push(FaultFacts::text(|facts| facts.waits_for_cold_start = true));
        }
        texts
    }
}

pub(crate) struct Processes {
    pub nodes: Vec<Node>,
    pub capabilities: Capabilities,
    /// `None` if all nodes are members throughout.
    pub members: Option<Arc<dyn Members>>,
    /// One for each node; locked while its process is acted on.
    pub holds: Vec<Mutex<Holds>>,
    /// The faults that act on one named process.
    narrowed: std::sync::Mutex<BTreeMap<u32, Arc<dyn NamedProcess>>>,
    /// Set when the final heal begins, before it takes the locks: a later injection sees it, and an
    /// earlier one is healed.
    closed: AtomicBool,
}

impl Processes {
    pub fn new(
        nodes: Vec<Node>,
        capabilities: Capabilities,
        members: Option<Arc<dyn Members>>,
    ) -> Arc<Self> {
        Arc::new(Self {
            holds: nodes.iter().map(|_| Mutex::default()).collect(),
            nodes,
            capabilities,
            members,
            narrowed: std::sync::Mutex::default(),
            closed: AtomicBool::new(false),
        })
    }

    pub fn narrow(&self, fault: u32, process: Arc<dyn NamedProcess>) {
        self.narrowed.locked().insert(fault, process);
    }

    /// The only process that the fault acts on; `None` if it acts on all.
    pub fn name_for(&self, fault: u32) -> Option<&'static str> {
        Some(self.narrowed.locked().get(&fault)?.name())
    }

    pub fn capabilities_for(&self, fault: u32) -> Capabilities {
        self.capabilities
            .narrowed(self.narrowed.locked().get(&fault))
    }

    async fn lock(&self, at: usize, fault: u32) -> MutexGuard<'_, Holds> {
        let mut holds = self.holds[at].lock().await;
        holds
            .only
            .extend(self.name_for(fault).map(|name| (fault, name)));
        holds
    }

    pub fn close(&self) {
        self.closed.store(true, Ordering::SeqCst);
    }

    pub fn is_closed(&self) -> bool {
        self.closed.load(Ordering::SeqCst)
    }

    /// The nodes that are or may be members; `None` if all are.
    pub fn members(&self) -> Option<Vec<usize>> {
        let names = self.members.as_ref()?.members();
        Some(
            names
                .iter()
                .filter_map(|name| index_of(&self.nodes, name))
                .collect(),
        )
    }

    /// How often the workload has wiped a node so far.
    pub fn wipe_count(&self, at: usize) -> u64 {
        let members = self.members.as_ref();
        members.map_or(0, |members| {
            members.wipe_count(self.nodes[at].name.as_str())
        })
    }

    pub fn heal_scripts(&self, fault: u32, state: HeldState, nodes: &[usize]) -> Vec<Heal> {
        let Capabilities { start, pause, .. } = self.capabilities_for(fault);
        heals(&self.nodes, nodes, |node| match state {
            HeldState::Down => Some(start.as_ref()?.start_script(node)),
            HeldState::Frozen => Some(pause.as_ref()?.resume_script(node)),
        })
    }

    /// Registers a fault whose probe has signalled the process already. Idempotent.
    pub async fn hold(&self, at: usize, state: HeldState, fault: u32) {
        let mut holds = self.lock(at, fault).await;
        if holds.in_state(state).insert(fault) && state == HeldState::Down {
            holds.wipe_count = self.wipe_count(at);
        }
    }

    /// Whether the process runs, or may. Quick, because an injection waits for it.
    pub async fn may_run(&self, at: usize) -> bool {
        let Some(program) = &self.capabilities.program else {
            return true;
        };
        let found = timeout(
            LOOK_LIMIT,
            signal::find_process(&self.nodes[at], &**program),
        )
        .await;
        !matches!(found, Ok(Ok(None)))
    }

    /// Registers a fault that has ended all processes of a node. `ran` says whether the system's was one.
    pub async fn hold_after_boot(&self, at: usize, fault: u32, ran: bool) {
        let mut holds = self.holds[at].lock().await;
        holds.down.insert(fault);
        holds.wipe_count = self.wipe_count(at);
        if !ran && holds.down.len() == 1 {
            self.locked(at, fault, &mut holds, None).record_no_process();
        }
    }

    /// Applies an action to these nodes concurrently. It counts if it took effect on one and failed on none.
    pub async fn inject(
        self: &Arc<Self>,
        fault: u32,
        action: &'static dyn ProcessAction,
        nodes: &[usize],
    ) -> Result<Vec<Evidence>, String> {
        let several = nodes.len() > 1;
        let agents = nodes
            .iter()
            .all(|at| self.nodes[*at].transport.agent().is_some());
        let answers = match (action.simultaneity(), &self.capabilities.program) {
            (Simultaneity::BySignal(signal), Some(_)) if several && agents => {
                let sorted = nodes.iter().copied().collect();
                // As a task, it keeps the locks until it ends even if we stop waiting.
                let task =
                    tokio::spawn(Arc::clone(self).signal_together(fault, action, signal, sorted));
                match timeout(scaled(action.limit()), task).await {
                    Ok(Ok(answers)) => answers,
                    _ => nodes.iter().map(|at| (*at, None)).collect(),
                }
            }
            (Simultaneity::ByCommand, _) if several => {
                let instants = signal::common_instant(&self.nodes, nodes).await;
                self.apply_each(fault, action, nodes, instants).await
            }
            _ => self.apply_each(fault, action, nodes, BTreeMap::new()).await,
        };
        self.summarize(answers, scaled(action.limit()))
    }

    fn summarize(&self, answers: Answers, limit: Duration) -> Result<Vec<Evidence>, String> {
        let (mut evidence, mut failures, mut seen) = (Vec::new(), Vec::new(), 0);
        for (node, answer) in answers {
            let name = self.nodes[node].name.to_string();
            match answer {
                Some(Applied::Observed(text)) => {
                    seen += 1;
                    evidence.push(Evidence { node: name, text });
                }
                Some(Applied::Already(text)) => evidence.push(Evidence { node: name, text }),
                Some(Applied::Failed(text)) => failures.push(format!("{name}: {text}")),
                None => failures.push(format!("{name}: no answer within {} s", limit.as_secs())),
            }
        }
        if failures.is_empty() && seen > 0 {
            return Ok(evidence);
        }
        failures.extend(evidence.iter().map(|e| format!("{}: {}", e.node, e.text)));
        Err(failures.join("; "))
    }

    async fn apply_each(
        self: &Arc<Self>,
        fault: u32,
        action: &'static dyn ProcessAction,
        nodes: &[usize],
        instants: BTreeMap<usize, NodeInstant>,
    ) -> Answers {
        let mut jobs = Vec::new();
        for at in nodes.iter().copied() {
            let (this, when) = (Arc::clone(self), instants.get(&at).copied());
            jobs.push((at, async move {
                let mut holds = this.lock(at, fault).await;
                match this.claim(action, &mut holds, fault) {
                    Some(settled) => settled,
                    None => {
                        action
                            .apply(&mut this.locked(at, fault, &mut holds, when))
                            .await
                    }
                }
            }));
        }
        join_until(jobs, Instant::now() + scaled(action.limit())).await
    }

    async fn signal_together(
        self: Arc<Self>,
        fault: u32,
        action: &'static dyn ProcessAction,
        signal: ProbeSignal,
        nodes: BTreeSet<usize>,
    ) -> Answers {
        // In ascending order, so that two faults cannot deadlock.
        let mut held = Vec::new();
        for at in nodes {
            held.push((at, self.lock(at, fault).await));
        }
        let mut answers = Vec::new();
        let (mut lookups, mut absent) = (JoinSet::new(), BTreeSet::new());
        let each = self.capabilities_for(fault).of_each_process();
        for (at, holds) in &mut held {
            match self.claim(action, holds, fault) {
                Some(settled) => answers.push((*at, Some(settled))),
                None => {
                    absent.insert(*at);
                    for program in each.iter().filter_map(|(_, own)| own.program.clone()) {
                        let (at, node) = (*at, self.nodes[*at].clone());
                        lookups.spawn(
                            async move { (at, signal::find_process(&node, &*program).await) },
                        );
                    }
                }
            }
        }
        let mut running = Vec::new();
        for (at, found) in lookups.join_all().await {
            match found {
                Ok(Some(process)) => running.push((at, process)),
                Ok(None) => continue,
                Err(why) => answers.push((at, Some(Applied::Failed(why)))),
            }
            absent.remove(&at);
        }
        let capabilities = self.capabilities_for(fault);
        for (at, sent) in signal::send_together(&self.nodes, running, signal, &capabilities).await {
            answers.push((
                at,
                Some(sent.map_or_else(Applied::Failed, Applied::Observed)),
            ));
        }
        for (at, holds) in &mut held {
            holds.wipe_count = self.wipe_count(*at);
            if absent.contains(at) {
                // The capability reports why there is no process.
                let applied = action
                    .apply(&mut self.locked(*at, fault, holds, None))
                    .await;
                answers.push((*at, Some(applied)));
            }
        }
        answers
    }

    fn claim(&self, action: &dyn ProcessAction, holds: &mut Holds, fault: u32) -> Option<Applied> {
        if self.is_closed() {
            return Some(Applied::Failed(CLOSED.to_owned()));
        }
        holds
            .already_wiped()
            .map(Applied::Failed)
            .or_else(|| action.claim(holds, fault))
    }

    fn locked<'a>(
        &'a self,
        at: usize,
        fault: u32,
        holds: &'a mut Holds,
        when: Option<NodeInstant>,
    ) -> LockedProcess<'a> {
        LockedProcess {
            node: &self.nodes[at],
            capabilities: self.capabilities_for(fault),
            fault,
            holds,
            wipe_count: self.wipe_count(at),
            members: self.members.as_deref(),
            when,
        }
    }

    /// Releases these nodes, and brings back each process that no other fault holds.
    pub async fn heal(
        self: &Arc<Self>,
        fault: u32,
        state: HeldState,
        nodes: &[usize],
        deadline: Instant,
    ) -> HealOutcome {
        heal_each(&self.nodes, nodes, deadline, |at| {
            let this = Arc::clone(self);
            async move { Ok(this.release(at, state, fault, deadline).await?.into_texts()) }
        })
        .await
    }

    async fn release(
        &self,
        at: usize,
        state: HeldState,
        fault: u32,
        deadline: Instant,
    ) -> Result<Released, NodeFailure> {
        let mut holds = self.lock(at, fault).await;
        holds.in_state(state).remove(&fault);
        if let Some(text) = holds.already_wiped() {
            return Ok(Released::untouched(text));
        }
        if let Some(other) = holds.covering(state, fault) {
            return Ok(Released::untouched(match state {
                HeldState::Down => format!("is left down, by fault {other}"),
                HeldState::Frozen => format!("is left paused, by fault {other}"),
            }));
        }
        if holds.found_nothing.remove(&fault) {
            return Ok(Released::untouched(
                "nothing ran here, and nothing is started",
            ));
        }
        if state == HeldState::Down && self.wipe_count(at) > holds.wipe_count {
            return Ok(Released::untouched(WIPED));
        }
        loop {
            match self.bring_back(at, state, fault, &holds).await {
                Err(trouble)
                    if trouble.cause == Cause::Lab && Instant::now() + RETRY_PAUSE < deadline =>
                {
                    sleep(RETRY_PAUSE).await;
                }
                answer => return answer,
            }
        }
    }

    /// Kills the process for a heal that needs it gone, and holds it down until [`Self::heal`]. Also
    /// works during the final heal.
    pub async fn kill_to_heal(&self, at: usize, fault: u32) -> Result<String, String> {
        let mut holds = self.holds[at].lock().await;
        let already = holds.already_down(fault);
        holds.down.insert(fault);
        holds.wipe_count = self.wipe_count(at);
        if let Some(text) = already {
            return Ok(text);
        }
        let kill = self
            .capabilities
            .kill
            .as_ref()
            .map(|it| it.kill(&self.nodes[at]));
        Ok(call_with_timeout("kill", kill).await?.detail)
    }

    /// Starts the process after a fault that may have ended it, unless another fault holds it down or the
    /// node was wiped since.
    pub(crate) async fn ensure_running(
        &self,
        at: usize,
        fault: u32,
        wipe_count: u64,
    ) -> Result<Released, NodeFailure> {
        let holds = self.lock(at, fault).await;
        if let Some(other) = holds.covering(HeldState::Down, fault) {
            return Ok(Released::untouched(format!(
                "is left down, by fault {other}"
            )));
        }
        if self.wipe_count(at) > wipe_count {
            return Ok(Released::untouched(WIPED));
        }
        self.bring_back(at, HeldState::Down, fault, &holds).await
    }

    /// Starts or resumes those processes of the fault that no other one holds.
    async fn bring_back(
        &self,
        at: usize,
        state: HeldState,
        fault: u32,
        holds: &Holds,
    ) -> Result<Released, NodeFailure> {
        let all = self.capabilities_for(fault);
        if holds.overlapping(state, fault).is_none() {
            return self.start_or_resume(at, state, &all).await;
        }
        let mut each = Vec::new();
        for process in all.processes() {
            each.push(match holds.holder(state, Some(process.name())) {
                Some(other) => {
                    Released::untouched(format!("{} is left to fault {other}", process.name()))
                }
                None => {
                    self.start_or_resume(at, state, &all.narrowed(Some(&process)))
                        .await?
                }
            });
        }
        let texts: Vec<&str> = each.iter().map(|released| &*released.text).collect();
        Ok(Released {
            text: texts.join("; "),
            waits_for_cold_start: each.iter().any(|released| released.waits_for_cold_start),
        })
    }

    async fn start_or_resume(
        &self,
        at: usize,
        state: HeldState,
        capabilities: &Capabilities,
    ) -> Result<Released, NodeFailure> {
        let node = &self.nodes[at];
        let name = node.name.as_str();
        let action = async {
            match state {
                HeldState::Frozen => Some(capabilities.pause.as_ref()?.resume(node).await),
                HeldState::Down => Some(capabilities.start.as_ref()?.start(node).await),
            }
        };
        match timeout(scaled(ACTION_LIMIT), action).await {
            Ok(Some(Ok(seen))) => {
                let start = self.capabilities.start.as_ref();
                Ok(Released {
                    text: seen.detail,
                    waits_for_cold_start: start
                        .is_some_and(|start| start.waits_for_cold_start(node)),
                })
            }
            Ok(Some(Err(error))) => Err(NodeFailure::capability(name, &error)),
            Ok(None) => Err(NodeFailure::lab(
                name,
                "the system lacks the capability to recover the node",
            )),
            Err(_) => Err(NodeFailure::lab(
                name,
                format!(
                    "not started or resumed within {} s",
                    scaled(ACTION_LIMIT).as_secs()
                ),
            )),
        }
    }

    /// Starts processes that exited only after their stop had timed out. Call it after all heals.
    pub async fn restart_late_stops(self: &Arc<Self>, deadline: Instant) -> HealOutcome {
        // A lock that is still taken belongs to an action that hangs, which is reported already.
        let is_late = |at: &usize| {
            self.holds[*at]
                .try_lock()
                .is_ok_and(|mut holds| std::mem::take(&mut holds.late_stop))
        };
        let late: Vec<usize> = (0..self.nodes.len()).filter(is_late).collect();
        heal_each(&self.nodes, &late, deadline, |at| {
            let this = Arc::clone(self);
            async move {
                sleep(LATE_STOP_PAUSE).await;
                let holds = this.holds[at].lock().await;
                if this.wipe_count(at) > holds.wipe_count {
                    return Ok(vec![WIPED.to_owned()]);
                }
                let starting = this.start_or_resume(at, HeldState::Down, &this.capabilities);
                Ok(starting.await?.into_texts())
            }
        })
        .await
    }
}
