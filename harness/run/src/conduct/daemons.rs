//! Watches each node's daemon. The watcher measures what the daemon uses and how long it waits for a processor, and
//! starts the daemon again if it exits by itself.
//!
//! Like a service manager, the watcher restarts a daemon after an error code or a crash, and gives up after a few
//! restarts in a row. It leaves alone a node that is not a member, or that a fault, a change or a procedure is working on.

use std::{
    fs,
    sync::{Arc, Mutex},
    time::Duration,
};

use harness_capabilities::{Capabilities, NamedProcess};
use harness_checkers::processor::{self, ProcessorWait};
use harness_core::{
    event::EventType,
    frame::usage::UsageRequest,
    length,
    meta::{
        ProcessExit,
        observed::{self, Usage},
    },
    sync::Lock,
};
use harness_lab::{Node, patience::scaled};
use harness_nemesis::exec::{Executor, Members};
use harness_workloads::systems::System;
use serde_json::json;
use tokio::{task::JoinSet, time::timeout};

use super::{ActiveRun, SharedObserved, membership::MembershipRun, processor::WaitMeter};
use crate::{
    cancel::{Cancel, CancelLevel},
    collect::{self, SIGKILL, SIGTERM},
    recorder::Recorder,
};

/// The length of one round, which is also how soon a daemon that has exited is noticed.
const INTERVAL: Duration = Duration::from_secs(2);
const MEASURE_TIMEOUT: Duration = Duration::from_secs(5);
/// A daemon that has run for this long since its last restart gets all its restarts again.
const STABLE_AFTER: Duration = Duration::from_secs(60);
/// A sample includes the size of the data folder, which is costly, so at first only every second round takes one.
const FIRST_ROUNDS_PER_SAMPLE: u64 = 2;
/// When a daemon has this many samples, every second one is dropped, and further samples come half as often.
const SAMPLES_MAX: usize = 128;

type SharedWaits = Arc<Mutex<Vec<ProcessorWait>>>;

pub(super) struct DaemonWatchers {
    waits: SharedWaits,
    stop: Cancel,
    tasks: JoinSet<()>,
}

struct DaemonWatcher {
    node: Node,
    system: Arc<dyn System>,
    /// `None` if the system has only one process on each node.
    process: Option<Arc<dyn NamedProcess>>,
    /// The capabilities that act on the watched process only.
    capabilities: Capabilities,
    executor: Option<Arc<Executor>>,
    members: Option<Arc<dyn Members>>,
    recorder: Recorder,
    observed: SharedObserved,
    waits: SharedWaits,
    /// How many restarts in a row the daemon gets.
    restart_limit: u64,
}

/// The restarts of one daemon.
#[derive(Default)]
struct Restarts {
    in_a_row: u64,
    last_ns: Option<u64>,
    /// The ended process that the watcher has given up on. A later process of the daemon is watched again.
    given_up_pid: Option<u32>,
}

impl ActiveRun<'_> {
    pub(super) fn watch_daemons(&mut self, recorder: &Recorder) {
        // A single change is judged by the state that it leaves.
        if self.meta.simulated || self.setup.point.is_some() {
            return;
        }
        self.record_hosts_of_processes();
        let (stop, mut tasks) = (Cancel::new(), JoinSet::new());
        let waits = SharedWaits::default();
        let restarts = self.meta.settings.get("restarts");
        for node in &self.setup.nodes {
            for (process, capabilities) in self.setup.system.capabilities().of_each_process() {
                let watcher = DaemonWatcher {
                    process,
                    capabilities,
                    node: node.clone(),
                    system: Arc::clone(&self.setup.system),
                    executor: self.executor.clone(),
                    members: self.membership.as_ref().map(MembershipRun::members),
                    recorder: recorder.clone(),
                    observed: Arc::clone(&self.observed),
                    waits: Arc::clone(&waits),
                    restart_limit: restarts.and_then(|limit| limit.value.as_u64()).unwrap_or(0),
                };
                tasks.spawn(watcher.run(stop.clone()));
            }
        }
        self.daemons = Some(DaemonWatchers { waits, stop, tasks });
    }

    /// Records the nodes of each process that only some nodes run. The service may need a majority of those nodes.
    fn record_hosts_of_processes(&self) {
        let nodes = &self.setup.nodes;
        for process in self.setup.system.capabilities().processes() {
            let hosts = (0..nodes.len()).filter(|at| process.runs_on(*at));
            let names = Vec::from_iter(hosts.map(|at| nodes[at].name.to_string()));
            if names.len() < nodes.len() {
                self.observed.locked().roles.push(names);
            }
        }
    }

    /// Waits for a last sample and for restarts that are under way, and stores all that was observed.
    pub(super) async fn end_watching(&mut self) {
        if let Some(DaemonWatchers { waits, stop, tasks }) = self.daemons.take() {
            stop.raise(CancelLevel::Stop);
            let _ = timeout(scaled(MEASURE_TIMEOUT), tasks.join_all()).await;
            self.store_waits(&waits.locked());
        } else if self.meta.simulated || self.observed.locked().leaders.is_empty() {
            return;
        }
        self.observed.locked().store_in(&mut self.meta);
    }

    fn store_waits(&mut self, waits: &[ProcessorWait]) {
        if waits.is_empty() {
            return;
        }
        let lines = String::from_iter(waits.iter().map(|wait| json!(wait).to_string() + "\n"));
        if let Err(error) = fs::write(self.setup.folder.path(processor::FILE), lines) {
            let failure = format!("write {}: {error}", processor::FILE);
            self.meta.harness_failures.push(failure);
        }
    }
}

impl DaemonWatcher {
    async fn run(self, stop: Cancel) {
        let Some(program) = &self.capabilities.program else {
            return;
        };
        let mut meter = WaitMeter::new(self.node.name.as_str(), self.process_name());
        let first_pid = program.newest_process(&self.node).await.ok().flatten();
        self.measure(first_pid, false, &mut meter).await;
        let mut rounds_per_sample = FIRST_ROUNDS_PER_SAMPLE;
        let mut restarts = Restarts::default();
        let mut sampled_program = None;
        for round in 0_u64.. {
            let stopped = timeout(INTERVAL, stop.reached(CancelLevel::Stop)).await;
            let is_last = stopped.is_ok();
            let is_sample_due = is_last || round % rounds_per_sample == 0;
            let pid = program.newest_process(&self.node).await.ok().flatten();
            let usage = self.measure(pid, is_sample_due, &mut meter).await;
            match usage.filter(|_| pid != restarts.given_up_pid) {
                Some((usage, _)) if has_ended(&usage) => {
                    self.handle_exit(&usage, &mut restarts, is_last).await;
                }
                Some((usage, running)) if is_sample_due => {
                    if running.is_some() && running != sampled_program {
                        self.forget_samples(usage.pid);
                        sampled_program = running;
                    }
                    self.add_sample(usage, &mut rounds_per_sample);
                }
                _ => {}
            }
            // The heal of a fault starts the daemon anew, and that start gets all restarts again.
            if self.has_fault() {
                restarts.in_a_row = 0;
            }
            if is_last {
                return;
            }
        }
    }

    fn process_name(&self) -> Option<&str> {
        self.process.as_ref().map(|process| process.name())
    }

    /// For a process that has become another program, as the shell of an entry point becomes the server.
    fn forget_samples(&self, pid: u32) {
        let daemon = observed::with_process(&self.node.name, self.process_name());
        if let Some(samples) = self.observed.locked().usage.get_mut(&daemon) {
            while samples.pop_if(|sample| sample.pid == pid).is_some() {}
        }
    }

    /// Doubles `rounds_per_sample` whenever the samples reach their limit.
    fn add_sample(&self, usage: Usage, rounds_per_sample: &mut u64) {
        let daemon = observed::with_process(&self.node.name, self.process_name());
        let mut observed = self.observed.locked();
        let samples = observed.usage.entry(daemon).or_default();
        if samples.len() >= SAMPLES_MAX {
            *samples = samples.iter().copied().step_by(2).collect();
            *rounds_per_sample *= 2;
        }
        samples.push(usage);
    }

    /// Restarts the daemon whose process has ended, or gives up on that process.
    async fn handle_exit(&self, ended: &Usage, restarts: &mut Restarts, is_run_ending: bool) {
        let was_stable = restarts
            .last_ns
            .is_some_and(|last_ns| ended.at_ns - last_ns > length::ns(STABLE_AFTER));
        if was_stable {
            restarts.in_a_row = 0;
        }
        if restarts.in_a_row >= self.restart_limit {
            restarts.given_up_pid = Some(ended.pid);
        } else if !is_run_ending && self.restart_if_failed(ended.pid).await {
            restarts.in_a_row += 1;
            restarts.last_ns = Some(ended.at_ns);
        }
    }

    /// Whether a fault is active on the node itself, and not merely on its network.
    fn has_fault(&self) -> bool {
        let Some(executor) = &self.executor else {
            return false;
        };
        let name = self.node.name.to_string();
        let mut active = executor.live().snapshot().into_iter();
        active.any(|fault| !fault.kind.needs.traffic && fault.nodes.contains(&name))
    }

    /// Returns the usage with the device and inode of the program, or `None` if the node gave no answer. Also records
    /// how long the process has waited for a processor.
    async fn measure(
        &self,
        pid: Option<u32>,
        with_data: bool,
        meter: &mut WaitMeter<'_>,
    ) -> Option<(Usage, Option<(u64, u64)>)> {
        let mut request = UsageRequest::default();
        request.pid = pid?;
        // The data folder is left alone during a fault, which may stall, fill or unmount it.
        if let Some(data) = &self.capabilities.data
            && with_data
            && !self.has_fault()
        {
            request.data_folder = Some(data.data_folder(&self.node).display().to_string());
        }
        let (clock, agent) = (self.recorder.clock(), self.node.transport.agent()?);
        let mut usage = Usage::default();
        (usage.pid, usage.at_ns) = (request.pid, clock.now_ns());
        let measured = agent.usage(&request, scaled(MEASURE_TIMEOUT)).await?;
        self.waits
            .locked()
            .extend(meter.add(clock.now_ns(), &measured));
        usage.memory_kib = Some(measured.memory_kib);
        usage.descriptors = Some(measured.descriptors);
        usage.data_kib = measured.data_kib;
        Some((usage, measured.program))
    }

    fn should_run(&self) -> bool {
        let name = self.node.name.to_string();
        let members = self.members.as_ref();
        let is_member = members.is_none_or(|members| members.members().contains(&name));
        is_member && !self.has_fault() && self.is_last_change_settled(&name)
    }

    /// False while a change of the node is under way, and after an indeterminate change. The operator then decides
    /// what becomes of the node.
    fn is_last_change_settled(&self, node: &str) -> bool {
        let events = self.recorder.changes();
        let spans = collect::change_spans(&events);
        let Some(last) = spans.iter().rfind(|span| span.node == node) else {
            return true;
        };
        let mut events = events.iter();
        events.any(|event| event.time_ns == last.end_ns && event.event_type != EventType::Info)
    }

    /// Starts the daemon if this process of it has failed by itself. Returns whether a start was attempted.
    async fn restart_if_failed(&self, pid: u32) -> bool {
        let Some(start) = &self.capabilities.start else {
            return false;
        };
        if !self.should_run() {
            return false;
        }
        let exits = match &self.process {
            Some(process) => process.exits(&self.node).await.ok(),
            None => self.system.exits(&self.node).await.ok(),
        };
        let last_exit = exits.unwrap_or_default().pop();
        let has_failed = last_exit.is_some_and(|exit| exit.pid == pid && is_own_failure(&exit));
        // A fault or a change may have begun while the exits were read.
        if !has_failed || !self.should_run() {
            return false;
        }
        let restart = (self.recorder.clock().now_ns(), self.node.name.to_string());
        self.observed.locked().restarts.push(restart);
        if let Err(error) = start.start(&self.node).await {
            tracing::debug!("{error}");
        }
        true
    }
}

/// A process that has ended has no memory, whether it is a zombie or gone.
fn has_ended(usage: &Usage) -> bool {
    usage.memory_kib == Some(0)
}

/// Whether the process ended with an error or a crash, and not because it was asked to.
fn is_own_failure(exit: &ProcessExit) -> bool {
    let was_told_to_end = exit.expected || matches!(exit.signal, Some(SIGKILL | SIGTERM));
    !was_told_to_end && exit.code != Some(0)
}
