//! Collects versions, clock offsets, process exits, core dumps and logs from the nodes.
//!
//! - An unreachable node does not fail the run. Its data is recorded as unread, so checkers treat it as
//!   unknown.
//! - Nothing here changes a node.
//! - An exit is expected only if explained by an injected fault, a join or remove of its node, or the start
//!   or end of the run. On a node whose own clock a fault moved, times are not compared.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::Arc,
    time::Duration,
};

use harness_core::{
    event::{Event, EventType},
    fault::FaultRecord,
    internal::own_build_key,
    meta::{NodeData, NodeMeta, ProcessExit, Unread, observed::exit_key},
    operation::{ClusterChange, OperationKinds},
    order::OrderBy,
};
use harness_lab::{
    Exec, Node, TransportError, cores, image::OWN_BUILDS_FILE, patience::scaled, remedy,
};
use harness_nemesis::{fault::ExitAfterFault, faults};
use harness_workloads::systems::{CoreDump, System};
use tokio::task::JoinSet;

use crate::{
    heartbeat::Heartbeat,
    store::{RunFolder, StoreError},
};

/// The run's file of [`System::captured_values`], which is never exported.
pub const CAPTURED: &str = "captured.json";
/// Maximum size fetched of each log file.
pub const LOG_LIMIT_BYTES: u64 = 256 * 1024 * 1024;
/// Timeout of one command on a node.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(20);
/// Tolerance for clock error and polling when matching an exit to a fault.
const EXPLAIN_SLACK_NS: u64 = 2_000_000_000;
/// How long after a graceful stop request an exit is still attributed to it.
const STOP_SLACK_NS: u64 = 90_000_000_000;
pub(crate) const SIGKILL: i32 = 9;
pub(crate) const SIGTERM: i32 = 15;

/// The events that can explain a process exit.
pub struct ExitCauses<'a> {
    pub faults: &'a [FaultRecord],
    /// Joins and removes.
    pub changes: &'a [ChangeSpan],
    /// When forming started. Older files on the nodes belong to other runs.
    pub began_wall_ns: u64,
    /// Time 0 of the history. Earlier exits are part of forming.
    pub started_wall_ns: u64,
    /// When the harness started to shut the system down.
    pub ended_wall_ns: u64,
}

/// The interval of a join or remove, during which the node's process may exit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeSpan {
    pub node: String,
    /// Nanoseconds since the start of the run.
    pub start_ns: u64,
    /// `u64::MAX` if no completion was recorded.
    pub end_ns: u64,
    /// Whether it asks the process to stop, as the first try of an upgrade does.
    pub stops: bool,
}

/// The spans of recorded joins, removes and procedures.
pub fn change_spans(events: &[Event]) -> Vec<ChangeSpan> {
    let kinds = OperationKinds::default();
    let invoked = events.iter().enumerate().filter(|(_, event)| {
        event.event_type == EventType::Invoke && kinds.changes_cluster(&event.f)
    });
    let mut upgrades = BTreeSet::new();
    invoked
        .flat_map(|(at, event)| {
            let stops = kinds.changes(&event.f, ClusterChange::Release)
                && upgrades.insert(event.value.to_string());
            let end = events[at + 1..]
                .iter()
                .find(|later| later.process == event.process);
            let others = event.value["others"].as_array().into_iter().flatten();
            let nodes = std::iter::once(&event.value["member"]).chain(others);
            nodes.filter_map(move |node| {
                Some(ChangeSpan {
                    node: node.as_str()?.to_owned(),
                    start_ns: event.time_ns,
                    end_ns: end.map_or(u64::MAX, |end| end.time_ns),
                    stops,
                })
            })
        })
        .collect()
}

/// Reads versions, kernel, clock offset and core dump settings of all nodes concurrently, keeping their
/// order.
pub async fn describe(nodes: &[Node], system: &Arc<dyn System>) -> (Vec<NodeMeta>, Vec<String>) {
    if system.simulated() {
        return (nodes.iter().map(empty).collect(), Vec::new());
    }
    let mut tasks = JoinSet::new();
    for (index, node) in nodes.iter().enumerate() {
        let (node, system) = (node.clone(), Arc::clone(system));
        tasks.spawn(async move { (index, describe_one(&node, &*system).await) });
    }
    let mut described: Vec<NodeMeta> = nodes.iter().map(empty).collect();
    let mut remarks = Vec::new();
    while let Some(joined) = tasks.join_next().await {
        match joined {
            Ok((index, (meta, mut node_remarks))) => {
                described[index] = meta;
                remarks.append(&mut node_remarks);
            }
            Err(error) => remarks.push(format!("failed to describe a node: {error}")),
        }
    }
    (described, remarks)
}

fn empty(node: &Node) -> NodeMeta {
    NodeMeta {
        name: node.name.to_string(),
        address: node.address.to_string(),
        ..NodeMeta::default()
    }
}

async fn describe_one(node: &Node, system: &dyn System) -> (NodeMeta, Vec<String>) {
    let mut meta = empty(node);
    let mut remarks = Vec::new();
    match system.versions(node).await {
        Ok(versions) => meta.versions = versions,
        Err(error) => remarks.push(format!("versions of {}: {error}", node.name)),
    }
    match node.transport.clock_offset().await {
        Ok(clock) => {
            meta.clock_offset_ns = Some(clock.wall_offset_ns);
            meta.clock_bound_ns = Some(clock.bound_ns);
        }
        Err(error) => remarks.push(format!("clock of {}: {error}", node.name)),
    }
    let script = format!(
        "uname -r; {}; cat {OWN_BUILDS_FILE} 2>/dev/null; true",
        cores::SETTINGS_SCRIPT
    );
    match node
        .transport
        .exec(Exec::shell(script).timeout(scaled(COMMAND_TIMEOUT)))
        .await
    {
        Ok(output) => {
            let text = output.stdout_text();
            let mut lines = text.lines();
            meta.kernel = lines.next().unwrap_or_default().to_owned();
            let lost = cores::loss(lines.next().unwrap_or_default());
            for (hash, name) in lines.filter_map(|line| line.split_once(' ')) {
                meta.versions.insert(own_build_key(name), hash.to_owned());
            }
            meta.cores_visible = Some(lost.is_none());
            meta.cores_reason = lost.map(|loss| loss.why).unwrap_or_default();
        }
        Err(error) => remarks.push(format!("kernel of {}: {error}", node.name)),
    }
    (meta, remarks)
}

#[derive(Debug, Default)]
pub struct CollectProblems {
    /// Warnings about unread data. Checkers get the same facts from `meta.json`.
    pub remarks: Vec<String>,
    /// Failures of the harness to store data.
    pub harness_failures: Vec<String>,
}

pub struct RunCollector<'a> {
    pub nodes: &'a [Node],
    pub system: &'a Arc<dyn System>,
    /// Where logs go.
    pub run: &'a RunFolder,
    /// Used to stop waiting for lost nodes.
    pub heartbeat: Option<&'a Arc<Heartbeat>>,
}

impl RunCollector<'_> {
    /// Fetches exits, core dumps and logs from all nodes concurrently. Records unread data in `metas`.
    pub async fn gather(&self, metas: &mut [NodeMeta], causes: &ExitCauses<'_>) -> CollectProblems {
        self.gather_named(metas, causes, &mut BTreeMap::new()).await
    }

    /// Also adds the name of each exit's process to `names`.
    pub(crate) async fn gather_named(
        &self,
        metas: &mut [NodeMeta],
        causes: &ExitCauses<'_>,
        names: &mut BTreeMap<String, &'static str>,
    ) -> CollectProblems {
        let mut gathering = JoinSet::new();
        for (index, node) in self.nodes.iter().enumerate() {
            let one = NodeCollector {
                node: node.clone(),
                system: Arc::clone(self.system),
                run: self.run.clone(),
                heartbeat: self.heartbeat.cloned(),
                gathered: CollectedData::default(),
            };
            gathering.spawn(async move { (index, one.gather().await) });
        }
        let mut problems = CollectProblems::default();
        while let Some(joined) = gathering.join_next().await {
            let (index, gathered) = match joined {
                Ok(result) => result,
                Err(error) => {
                    problems
                        .harness_failures
                        .push(format!("failed to collect from a node: {error}"));
                    continue;
                }
            };
            let Some(meta) = metas.get_mut(index) else {
                continue;
            };
            let offset = meta.clock_offset_ns.unwrap_or(0).wrapping_neg();
            meta.exits.clear();
            for (process, mut exits) in gathered.exits {
                excuse(&mut exits, process, offset, &meta.name, causes);
                names.extend(
                    exits
                        .iter()
                        .filter_map(|exit| Some((exit_key(exit), process?))),
                );
                meta.exits.extend(exits);
                if process.is_some() {
                    meta.exits.order_by_key(|exit| exit.wall_ns);
                }
            }
            // Ignore dumps of earlier runs, but leave them: the user may still need them.
            let of_this_run = gathered
                .core_dumps
                .iter()
                .filter(|dump| dump.wall_ns.saturating_add_signed(offset) >= causes.began_wall_ns);
            meta.core_dumps = of_this_run
                .map(|dump| dump.path.display().to_string())
                .collect();
            if let Some(first) = gathered.unread.first() {
                let unread = gathered.unread.iter();
                let names: Vec<&str> = unread.map(|unread| unread.what.words()).collect();
                let names = names.join(", ");
                let remark = format!("not read on {}: {names} ({})", meta.name, first.why);
                problems.remarks.push(remark);
            }
            meta.unread = gathered.unread;
            problems.harness_failures.extend(gathered.harness_failures);
        }
        if let Err(error) = self.store_captured().await {
            problems.harness_failures.push(remedy::chain(&error));
        }
        problems
    }

    async fn store_captured(&self) -> Result<(), StoreError> {
        let (heartbeat, mut captured) = (self.heartbeat.map(Arc::as_ref), BTreeSet::new());
        for node in self.nodes {
            let values = self.system.captured_values(node);
            let values = unless_lost(heartbeat, node.name.as_str(), values).await;
            captured.extend(values.unwrap_or_default());
        }
        if captured.is_empty() {
            return Ok(());
        }
        self.run.write_json(CAPTURED, &captured)
    }
}

/// Awaits `work`. With a heartbeat, gives up when the node is lost.
/// Fails if the node is lost.
pub(crate) async fn unless_lost<T>(
    heartbeat: Option<&Heartbeat>,
    node: &str,
    work: impl Future<Output = T>,
) -> Result<T, String> {
    match heartbeat {
        Some(heartbeat) => heartbeat.unless_lost(node, work).await,
        None => Ok(work.await),
    }
}

/// Marks the exits of one process that are expected. A fault on another process explains none.
fn excuse(
    exits: &mut [ProcessExit],
    process: Option<&str>,
    offset_ns: i64,
    node: &str,
    causes: &ExitCauses<'_>,
) {
    let mut faults = causes.faults.to_vec();
    faults.retain(|fault| {
        fault
            .facts()
            .process
            .is_none_or(|only| Some(&*only) == process)
    });
    let causes = ExitCauses {
        faults: &faults,
        ..*causes
    };
    excuse_stops(exits, offset_ns, node, &causes);
    for exit in exits {
        let wall_ns = exit.wall_ns.saturating_add_signed(offset_ns);
        // The run ends with SIGKILL. A failure just before that is not its effect.
        let early_ns = if exit.signal == Some(SIGKILL) {
            EXPLAIN_SLACK_NS
        } else {
            0
        };
        exit.expected |= wall_ns < causes.started_wall_ns
            || wall_ns.saturating_add(early_ns) >= causes.ended_wall_ns
            || explained(exit, wall_ns, node, &causes);
    }
}

/// Some programs answer SIGTERM with an exit code other than 0. A later exit is that of the new release.
fn excuse_stops(exits: &mut [ProcessExit], offset_ns: i64, node: &str, causes: &ExitCauses<'_>) {
    for change in causes
        .changes
        .iter()
        .filter(|it| it.stops && it.node == node)
    {
        let first = exits.iter_mut().find(|exit| {
            let wall_ns = exit.wall_ns.saturating_add_signed(offset_ns);
            (change.start_ns..=change.end_ns)
                .contains(&wall_ns.saturating_sub(causes.started_wall_ns))
        });
        if let Some(exit) = first {
            exit.expected |= exit.code.is_some();
        }
    }
}

/// Whether an injected fault or a membership change of the node explains the exit.
fn explained(exit: &ProcessExit, wall_ns: u64, node: &str, causes: &ExitCauses<'_>) -> bool {
    let started_wall_ns = causes.started_wall_ns;
    // A crash during a join is still a crash.
    let in_order = exit.code == Some(0) || matches!(exit.signal, Some(SIGKILL | SIGTERM));
    if in_order && has_moved_clock(node, causes) {
        return may_have_been_ended(exit, node, causes);
    }
    let changed = causes.changes.iter().any(|change| {
        let start = started_wall_ns.saturating_add(change.start_ns);
        let end = started_wall_ns.saturating_add(change.end_ns);
        change.node == node
            && wall_ns.saturating_add(EXPLAIN_SLACK_NS) >= start
            && wall_ns <= end.saturating_add(EXPLAIN_SLACK_NS)
    });
    if in_order && changed {
        return true;
    }
    // A failure just before a fault is not its effect.
    let early_ns = if in_order { EXPLAIN_SLACK_NS } else { 0 };
    causes.faults.iter().any(|fault| {
        let requested = started_wall_ns.saturating_add(fault.asked_ns.unwrap_or(fault.intended_ns));
        // At a crash point the kernel sends the signal, which a busy controller records seconds later.
        let due = fault
            .triggered
            .as_ref()
            .map(|fired| started_wall_ns.saturating_add(fired.due_ns.max(fault.intended_ns)));
        let healed = fault
            .healed_ns
            .map_or(u64::MAX, |healed| started_wall_ns.saturating_add(healed));
        let exit = ExitAfterFault {
            code: exit.code,
            by_sigkill: exit.signal == Some(SIGKILL),
            by_sigterm: exit.signal == Some(SIGTERM),
            before_healed: wall_ns <= healed.saturating_add(EXPLAIN_SLACK_NS),
            during_shutdown: wall_ns <= requested.saturating_add(STOP_SLACK_NS),
        };
        fault.nodes.iter().any(|name| name == node)
            && wall_ns.saturating_add(early_ns) >= due.unwrap_or(requested).min(requested)
            && faults::named(&fault.kind).is_some_and(|kind| (kind.explains_exit)(&exit))
    })
}

/// Whether a fault set the node's own clock, so that the times of its exits mean nothing.
fn has_moved_clock(node: &str, causes: &ExitCauses<'_>) -> bool {
    causes
        .faults
        .iter()
        .any(|fault| fault.facts_on(Some(node)).node_clock)
}

/// Whether a change or a fault explains the exit, at whatever time it was.
fn may_have_been_ended(exit: &ProcessExit, node: &str, causes: &ExitCauses<'_>) -> bool {
    let exit = ExitAfterFault {
        code: exit.code,
        by_sigkill: exit.signal == Some(SIGKILL),
        by_sigterm: exit.signal == Some(SIGTERM),
        before_healed: true,
        during_shutdown: true,
    };
    causes.changes.iter().any(|change| change.node == node)
        || causes.faults.iter().any(|fault| {
            fault.nodes.iter().any(|name| name == node)
                && faults::named(&fault.kind).is_some_and(|kind| (kind.explains_exit)(&exit))
        })
}

#[derive(Default)]
struct CollectedData {
    /// By process, with its name if it has one.
    exits: Vec<(Option<&'static str>, Vec<ProcessExit>)>,
    core_dumps: Vec<CoreDump>,
    unread: Vec<Unread>,
    harness_failures: Vec<String>,
}

/// Collects from one node.
struct NodeCollector {
    node: Node,
    system: Arc<dyn System>,
    run: RunFolder,
    heartbeat: Option<Arc<Heartbeat>>,
    gathered: CollectedData,
}

impl NodeCollector {
    async fn gather(mut self) -> CollectedData {
        let (node, system) = (self.node.clone(), Arc::clone(&self.system));
        for (process, _) in system.capabilities().of_each_process() {
            let exits = match &process {
                Some(process) => self.read(NodeData::Exits, process.exits(&node)).await,
                None => self.read(NodeData::Exits, system.exits(&node)).await,
            };
            let Some(exits) = exits else { break };
            self.gathered
                .exits
                .push((process.map(|process| process.name()), exits));
        }
        let dumps = self
            .read(NodeData::CoreDumps, system.core_dumps(&node))
            .await;
        self.gathered.core_dumps = dumps.unwrap_or_default();
        let log_files = system.capabilities().log_files;
        for path in log_files.map_or_else(Vec::new, |files| files.log_files(&node)) {
            self.fetch(&path).await;
        }
        self.gathered
    }

    async fn read<T, E: std::error::Error>(
        &mut self,
        what: NodeData,
        reading: impl Future<Output = Result<T, E>>,
    ) -> Option<T> {
        let name = self.node.name.as_str();
        let why = match unless_lost(self.heartbeat.as_deref(), name, reading).await {
            Ok(Ok(read)) => return Some(read),
            Ok(Err(error)) => error.to_string(),
            Err(lost) => lost,
        };
        self.gathered.unread.push(Unread { what, why });
        None
    }

    async fn fetch(&mut self, path: &Path) {
        let file = path.file_name().unwrap_or_default().to_string_lossy();
        let local = match self.run.log_path(self.node.name.as_str(), &file) {
            Ok(local) => local,
            Err(error) => return self.record_store_failure(remedy::chain(&error)),
        };
        let node = self.node.clone();
        let fetching = node.transport.download(path, &local, LOG_LIMIT_BYTES);
        let name = node.name.as_str();
        let why = match unless_lost(self.heartbeat.as_deref(), name, fetching).await {
            Ok(Ok(_)) => return,
            Ok(Err(error @ TransportError::Local { .. })) => {
                return self.record_store_failure(remedy::chain(&error));
            }
            // The system never ran on this node.
            Ok(Err(TransportError::Refused { source, .. }))
                if source.kind() == std::io::ErrorKind::NotFound =>
            {
                return;
            }
            Ok(Err(error)) => format!("{}: {}", path.display(), remedy::chain(&error)),
            Err(lost) => lost,
        };
        let what = NodeData::Logs;
        self.gathered.unread.push(Unread { what, why });
    }

    /// Records a failure of the harness to store a log.
    fn record_store_failure(&mut self, why: String) {
        let log = format!("a log of {} was not stored: {why}", self.node.name);
        self.gathered.harness_failures.push(log);
        let what = NodeData::Logs;
        self.gathered.unread.push(Unread { what, why });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fault(kind: &str, asked_ns: u64, healed_ns: u64) -> FaultRecord {
        FaultRecord {
            id: 1,
            kind: kind.to_owned(),
            nodes: vec!["n1".to_owned()],
            intended_ns: asked_ns,
            asked_ns: Some(asked_ns),
            healed_ns: Some(healed_ns),
            ..FaultRecord::default()
        }
    }

    fn exit(code: Option<i32>, signal: Option<i32>) -> ProcessExit {
        ProcessExit {
            pid: 1,
            code,
            signal,
            core: false,
            wall_ns: 0,
            expected: false,
        }
    }

    #[test]
    fn only_our_own_faults_explain_an_end() {
        const SECOND: u64 = 1_000_000_000;
        let started = 1_000 * SECOND;
        fn by<'a>(faults: &'a [FaultRecord], changes: &'a [ChangeSpan]) -> ExitCauses<'a> {
            ExitCauses {
                faults,
                changes,
                began_wall_ns: 990 * SECOND,
                started_wall_ns: 1_000 * SECOND,
                ended_wall_ns: u64::MAX,
            }
        }
        let faults = [fault("kill", 10 * SECOND, 20 * SECOND)];
        for (exit, at_s, node, expected) in [
            (exit(None, Some(9)), 10, "n1", true),
            (exit(None, Some(9)), 10, "n2", false),
            (exit(None, Some(9)), 40, "n1", false),
            (exit(None, Some(11)), 10, "n1", false),
            (exit(Some(2), None), 10, "n1", false),
        ] {
            let wall_ns = started + at_s * SECOND;
            assert_eq!(
                explained(&exit, wall_ns, node, &by(&faults, &[])),
                expected,
                "{exit:?} at {at_s} s on {node}"
            );
        }
        let recorded_late = [FaultRecord {
            asked_ns: Some(18 * SECOND),
            triggered: Some(harness_core::fault::Triggered {
                what: String::new(),
                fired_ns: 12 * SECOND,
                due_ns: 12 * SECOND,
                bound_ns: None,
            }),
            ..faults[0].clone()
        }];
        assert!(explained(
            &exit(None, Some(9)),
            started + 12 * SECOND,
            "n1",
            &by(&recorded_late, &[])
        ));
        let stops = [fault("stop", 10 * SECOND, 20 * SECOND)];
        assert!(explained(
            &exit(Some(0), None),
            started + 60 * SECOND,
            "n1",
            &by(&stops, &[])
        ));
        for (exit, at_s) in [(exit(None, Some(6)), 11), (exit(Some(1), None), 26)] {
            let wall_ns = started + at_s * SECOND;
            let is_explained = explained(&exit, wall_ns, "n1", &by(&stops, &[]));
            assert!(!is_explained, "{exit:?} at {at_s} s");
        }
        let cuts = [fault("truncate", 10 * SECOND, 20 * SECOND)];
        for (at_s, expected) in [(9, false), (10, true)] {
            let (failed, wall_ns) = (exit(Some(1), None), started + at_s * SECOND);
            assert_eq!(explained(&failed, wall_ns, "n1", &by(&cuts, &[])), expected);
        }
        let delayed = [fault("stop", 10 * SECOND, 110 * SECOND)];
        for (at_s, expected) in [(110, true), (130, false)] {
            let (killed, wall_ns) = (exit(None, Some(9)), started + at_s * SECOND);
            let is_explained = explained(&killed, wall_ns, "n1", &by(&delayed, &[]));
            assert_eq!(is_explained, expected, "at {at_s} s");
        }
        for (kind, exit, expected) in [
            ("restart", exit(Some(0), None), true),
            ("restart", exit(None, Some(11)), false),
            ("stop", exit(None, Some(15)), true),
            ("kill", exit(None, Some(15)), false),
            ("wipe", exit(None, Some(9)), true),
            ("lose-writes", exit(None, Some(9)), true),
            ("lose-writes", exit(None, Some(11)), false),
            ("wipe", exit(Some(2), None), false),
            ("reboot", exit(None, Some(15)), true),
            ("reboot", exit(None, Some(6)), false),
            ("leader-transfer", exit(Some(0), None), false),
            ("pause", exit(None, Some(9)), false),
            ("partition", exit(None, Some(9)), false),
        ] {
            let faults = [fault(kind, 10 * SECOND, 20 * SECOND)];
            let wall_ns = started + 11 * SECOND;
            assert_eq!(
                explained(&exit, wall_ns, "n1", &by(&faults, &[])),
                expected,
                "{kind} {exit:?}"
            );
        }
    }

    #[test]
    fn an_upgrade_excuses_the_exit_code_of_the_old_release_only() {
        let span = |start_ns, stops| ChangeSpan {
            node: "n1".into(),
            start_ns,
            end_ns: start_ns + 10,
            stops,
        };
        let causes = ExitCauses {
            faults: &[],
            changes: &[span(10, true), span(30, false)],
            began_wall_ns: 0,
            started_wall_ns: 0,
            ended_wall_ns: u64::MAX,
        };
        let mut exits = [5, 12, 18, 32].map(|wall_ns| ProcessExit {
            wall_ns,
            ..exit(Some(1), None)
        });
        excuse_stops(&mut exits, 0, "n1", &causes);
        assert_eq!(exits.map(|it| it.expected), [false, true, false, false]);
    }

    #[test]
    fn a_join_explains_an_orderly_end_of_its_own_node_only() {
        const SECOND: u64 = 1_000_000_000;
        let event = |event_type, time_ns, value| Event {
            index: 0,
            time_ns,
            process: harness_core::event::Process::Client(1),
            node: None,
            event_type,
            f: "join".into(),
            value,
            error: None,
        };
        let member = serde_json::json!({"member": "n4"});
        let changes = change_spans(&[
            event(EventType::Invoke, 10 * SECOND, member),
            event(EventType::Info, 20 * SECOND, serde_json::Value::Null),
        ]);
        let causes = ExitCauses {
            faults: &[],
            changes: &changes,
            began_wall_ns: 990 * SECOND,
            started_wall_ns: 1_000 * SECOND,
            ended_wall_ns: u64::MAX,
        };
        for (code, signal, at_s, node, expected) in [
            (Some(0), None, 15, "n4", true),
            (None, Some(9), 15, "n4", true),
            (None, Some(11), 15, "n4", false),
            (Some(2), None, 15, "n4", false),
            (Some(0), None, 15, "n3", false),
            (Some(0), None, 30, "n4", false),
        ] {
            let exit = exit(code, signal);
            let wall_ns = (1_000 + at_s) * SECOND;
            assert_eq!(
                explained(&exit, wall_ns, node, &causes),
                expected,
                "{exit:?} at {at_s} s on {node}"
            );
        }
    }
}
