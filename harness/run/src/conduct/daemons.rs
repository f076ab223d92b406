//! Watches each node's daemon: measures what it uses and how long it waits for a processor, and starts it again if it exits by itself.
//!
//! Like a service manager, it restarts after an error code or a crash, and gives up after a few tries in a row. It
//! leaves a node alone that is no member, or that a fault, a change or a procedure is working on.

use std::{
    fs,
    sync::{Arc, Mutex},
    time::Duration,
};

use harness_capabilities::{Capabilities, NamedProcess};
use harness_checkers::processor::{self, ProcessorWait};
use harness_core::{
    event::EventType,
    length,
    meta::observed::{self, Usage},
    sync::Lock,
};
use harness_lab::{Exec, Node, patience::scaled, shell::quote};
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

const INTERVAL: Duration = Duration::from_secs(2);
const MEASURE_TIMEOUT: Duration = Duration::from_secs(5);
/// Restarts that are further apart are not in a row.
const STABLE: Duration = Duration::from_secs(60);
/// Beyond this many samples of a node, every other one is dropped.
const SAMPLES_MAX: usize = 128;

/// Prints KiB of memory and descriptors of `$pid` with its descendants, without starting a process.
const MEASURE: &str = r#"memory=0 descriptors=0
add() {
  while read -r key kib _; do [ "$key" = RssAnon: ] && memory=$((memory + kib)) && break; done <"/proc/$1/status"
  for fd in "/proc/$1/fd/"*; do descriptors=$((descriptors + 1)); done
  children=
  read -r children <"/proc/$1/task/$1/children"
  for child in $children; do add "$child"; done
}
add "$pid"
echo "$memory $descriptors"
"#;

type SharedWaits = Arc<Mutex<Vec<ProcessorWait>>>;

pub(super) struct DaemonWatchers {
    waits: SharedWaits,
    stop: Cancel,
    tasks: JoinSet<()>,
}

struct DaemonWatcher {
    node: Node,
    system: Arc<dyn System>,
    process: Option<Arc<dyn NamedProcess>>,
    /// For that process.
    capabilities: Capabilities,
    executor: Option<Arc<Executor>>,
    members: Option<Arc<dyn Members>>,
    recorder: Recorder,
    observed: SharedObserved,
    waits: SharedWaits,
    restart_limit: u64,
}

impl ActiveRun<'_> {
    pub(super) fn watch_daemons(&mut self, recorder: &Recorder) {
        // A single change is judged by the state that it leaves.
        if self.meta.simulated || self.setup.point.is_some() {
            return;
        }
        for process in self.setup.system.capabilities().processes() {
            let nodes = &self.setup.nodes;
            let hosts = (0..nodes.len()).filter(|at| process.runs_on(*at));
            let names = Vec::from_iter(hosts.map(|at| nodes[at].name.to_string()));
            self.observed
                .locked()
                .roles
                .extend((names.len() < nodes.len()).then_some(names));
        }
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

    /// Waits for a last sample and for restarts that are under way, and stores all that was observed.
    pub(super) async fn end_watching(&mut self) {
        if let Some(DaemonWatchers { waits, stop, tasks }) = self.daemons.take() {
            stop.raise(CancelLevel::Stop);
            let _ = timeout(scaled(MEASURE_TIMEOUT), tasks.join_all()).await;
            self.store_waits(&waits.locked());
        } else if self.meta.simulated || self.observed.locked().leaders.is_empty() {
            return;
        }
        let all = json!(*self.observed.locked());
        self.record_fact(observed::OPTION, all);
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
        let process = self.process.as_ref().map(|process| process.name());
        let (mut kept_one_in, mut tries, mut last_try_ns, mut left_down) = (2, 0, 0, None);
        let mut meter = WaitMeter::new(&self.node, process, self.recorder.clock());
        let first_pid = program.newest_process(&self.node).await.ok().flatten();
        meter.measure(first_pid).await;
        for round in 0_u64.. {
            let is_last = timeout(INTERVAL, stop.reached(CancelLevel::Stop))
                .await
                .is_ok();
            let pid = program.newest_process(&self.node).await.ok().flatten();
            let is_due = is_last || round % kept_one_in == 0;
            let is_skipped = pid == left_down || !is_due && self.exists(pid).await;
            let measured = self.measure(pid.filter(|_| !is_skipped));
            let (usage, wait) = tokio::join!(measured, meter.measure(pid));
            self.waits.locked().extend(wait);
            match usage {
                Some(usage) if usage.memory_kib == Some(0) => {
                    if usage.at_ns - last_try_ns > length::ns(STABLE) {
                        tries = 0;
                    }
                    if tries >= self.restart_limit {
                        left_down = pid;
                    } else if !is_last && self.restart(usage.pid).await {
                        (tries, last_try_ns) = (tries + 1, usage.at_ns);
                    }
                }
                Some(usage) if is_due => {
                    let mut observed = self.observed.locked();
                    let samples = observed
                        .usage
                        .entry(observed::with_process(&self.node.name, process))
                        .or_default();
                    if samples.len() >= SAMPLES_MAX {
                        *samples = samples.iter().copied().step_by(2).collect();
                        kept_one_in *= 2;
                    }
                    samples.push(usage);
                }
                _ => {}
            }
            // Each start by a fault gets its own tries.
            if self.has_fault() {
                tries = 0;
            }
            if is_last {
                return;
            }
        }
    }

    /// Whether a fault is active on the node itself, and not merely on its network.
    fn has_fault(&self) -> bool {
        let mut active = self
            .executor
            .iter()
            .flat_map(|executor| executor.live().snapshot());
        active.any(|fault| {
            !fault.kind.needs.traffic && fault.nodes.contains(&self.node.name.to_string())
        })
    }

    /// Far cheaper than a measurement.
    async fn exists(&self, pid: Option<u32>) -> bool {
        let path = format!("/proc/{}/stat", pid.unwrap_or(0));
        self.node
            .transport
            .read_file(path.as_ref(), 0, 1)
            .await
            .is_ok()
    }

    /// A process that has ended has no memory.
    async fn measure(&self, pid: Option<u32>) -> Option<Usage> {
        let mut usage = Usage::default();
        (usage.pid, usage.at_ns) = (pid?, self.recorder.clock().now_ns());
        let mut script = format!("pid={}\n{MEASURE}", usage.pid);
        // A fault may stall, fill or unmount the folder.
        if let Some(data) = self
            .capabilities
            .data
            .as_ref()
            .filter(|_| !self.has_fault())
        {
            script += &format!(
                "exec du -skx {}/",
                quote(&data.data_folder(&self.node).to_string_lossy())
            );
        }
        let command = Exec::shell(script).timeout(scaled(MEASURE_TIMEOUT));
        let text = self.node.transport.exec(command).await.ok()?.stdout_text();
        let mut numbers = text.split_whitespace().map_while(|word| word.parse().ok());
        (usage.memory_kib, usage.descriptors, usage.data_kib) =
            (numbers.next(), numbers.next(), numbers.next());
        usage.memory_kib.and(Some(usage))
    }

    fn should_run(&self) -> bool {
        let name = self.node.name.to_string();
        let changes = self.recorder.changes();
        let spans = collect::change_spans(&changes);
        // After an indeterminate change, the operator decides what becomes of the node.
        let is_settled = spans
            .iter()
            .rfind(|span| span.node == name)
            .is_none_or(|span| {
                changes
                    .iter()
                    .any(|end| end.time_ns == span.end_ns && end.event_type != EventType::Info)
            });
        !self.has_fault()
            && self.members.iter().all(|all| all.members().contains(&name))
            && is_settled
    }

    /// Returns whether it tried.
    async fn restart(&self, pid: u32) -> bool {
        let Some(start) = self
            .capabilities
            .start
            .as_ref()
            .filter(|_| self.should_run())
        else {
            return false;
        };
        let exits = match &self.process {
            Some(process) => process.exits(&self.node).await.ok(),
            None => self.system.exits(&self.node).await.ok(),
        };
        let has_failed = exits.unwrap_or_default().pop().is_some_and(|exit| {
            exit.pid == pid
                && !exit.expected
                && exit.code != Some(0)
                && !matches!(exit.signal, Some(SIGKILL | SIGTERM))
        });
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
