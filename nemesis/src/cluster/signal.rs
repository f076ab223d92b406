//! Signalling processes on several nodes at one instant, and confirming that a signal took effect.
//!
//! The processes are looked up first, so no request comes between the instant and the signal. Each
//! agent gets the instant on its own clock; the error bound of that is part of the evidence.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::Path,
    time::Duration,
};

use harness_capabilities::{Capabilities, Program};
use harness_core::frame::signal::{SignalEnd, SignalName, SignalRequest};
use harness_lab::remedy::chain;
use harness_lab::{Node, TransportError, patience::scaled, probe::ProbeSignal};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

use super::action::Signal;
use crate::instant::{Instants, NodeInstant};

/// Lead time for the request to reach every agent, even on a busy machine.
const AHEAD: Duration = Duration::from_millis(250);
/// Timeout for measuring the clock offsets.
const MEASURE_LIMIT: Duration = Duration::from_secs(5);
/// Read limit for `/proc/PID/stat`.
const STAT_BYTES: usize = 4096;
/// How long a signal may take to show in the state of the process.
const STATE_LIMIT: Duration = Duration::from_secs(10);
const STATE_PAUSE: Duration = Duration::from_millis(5);

/// Identifies a process even if its id is reused.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProcessId {
    pid: u32,
    start_time: u64,
}

/// The system's process, if it runs.
pub(crate) async fn find_process(
    node: &Node,
    program: &dyn Program,
) -> Result<Option<ProcessId>, String> {
    let newest = program.newest_process(node).await;
    let Some(pid) = newest.map_err(|error| chain(&error))? else {
        return Ok(None);
    };
    let fields = match stat(node, pid).await {
        Ok(fields) => fields,
        Err(TransportError::Refused { .. }) => return Ok(None),
        Err(error) => return Err(chain(&error)),
    };
    let alive = !fields.starts_with(['Z', 'X']);
    let start_time = start_time(&fields).parse().ok().filter(|_| alive);
    Ok(start_time.map(|start_time| ProcessId { pid, start_time }))
}

/// An instant in the near future, on the clock of each selected node. Omits nodes without an agent or
/// a readable clock.
pub(crate) async fn common_instant(
    nodes: &[Node],
    selected: &[usize],
) -> BTreeMap<usize, NodeInstant> {
    let mut with_agent = selected.to_vec();
    with_agent.retain(|at| nodes[*at].transport.agent().is_some());
    let measured: Vec<&Node> = with_agent.iter().map(|at| &nodes[*at]).collect();
    let Ok(instants) = timeout(scaled(MEASURE_LIMIT), Instants::measure(&measured)).await else {
        return BTreeMap::new();
    };
    let pairs = with_agent.into_iter().zip(instants.after(AHEAD));
    pairs
        .filter_map(|(at, when)| Some((at, when.ok()?)))
        .collect()
}

/// Sends the signal to these processes at one instant. Returns evidence or an error for each node.
///
/// A process may be only a wrapper of the server. So the system's own capability follows, which reaches all that
/// the process started, and fails if any of that still runs.
pub(crate) async fn send_together(
    nodes: &[Node],
    processes: Vec<(usize, ProcessId)>,
    signal: ProbeSignal,
    capabilities: &Capabilities,
) -> Vec<(usize, Result<String, String>)> {
    let measured: Vec<&Node> = processes.iter().map(|(at, _)| &nodes[*at]).collect();
    let instants = Instants::measure(&measured).await.after(AHEAD);
    let mut sending = JoinSet::new();
    for ((at, process), when) in processes.into_iter().zip(instants) {
        let node = nodes[at].clone();
        sending.spawn(async move {
            match when {
                Ok(when) => (at, send(&node, process, signal, when).await),
                Err(why) => (at, Err(why)),
            }
        });
    }
    let mut results = sending.join_all().await;
    let mut following = JoinSet::new();
    for at in BTreeSet::from_iter(results.iter().map(|(at, _)| *at)) {
        let (node, capabilities) = (nodes[at].clone(), capabilities.clone());
        following.spawn(async move { (at, Signal(signal).call(&capabilities, &node).await) });
    }
    for (at, followed) in following.join_all().await {
        if let Err(why) = followed {
            results.retain(|(other, sent)| *other != at || sent.is_err());
            results.push((at, Err(why)));
        }
    }
    results
}

async fn send(
    node: &Node,
    process: ProcessId,
    signal: ProbeSignal,
    when: NodeInstant,
) -> Result<String, String> {
    let pid = process.pid;
    let request = SignalRequest {
        pid,
        start_time: Some(process.start_time),
        signal: match signal {
            ProbeSignal::Kill => SignalName::Kill,
            ProbeSignal::Stop => SignalName::Stop,
        },
        at_monotonic_ns: Some(when.node_ns),
    };
    let agent = node.transport.agent().ok_or("there is no agent")?;
    let SignalEnd { errno, after, .. } = agent
        .signal(&request)
        .await
        .map_err(|error| chain(&error))?;
    if errno != 0 {
        return Err(format!(
            "the kernel sent no signal to process {pid} (error {errno})"
        ));
    }
    confirm(node, pid, signal).await?;
    Ok(format!(
        "process {pid} {}, sent {} µs after the instant that was set for all (clocks known to ± {} µs)",
        effect(signal),
        after.monotonic_ns.saturating_sub(when.node_ns) / 1000,
        when.bound_ns / 1000
    ))
}

/// Describes the state that [`confirm`] waits for.
pub(crate) fn effect(signal: ProbeSignal) -> &'static str {
    match signal {
        ProbeSignal::Kill => "gone after SIGKILL",
        ProbeSignal::Stop => "in state T after SIGSTOP",
    }
}

/// Waits until a process is gone or frozen.
pub(crate) async fn confirm(node: &Node, pid: u32, signal: ProbeSignal) -> Result<(), String> {
    let deadline = Instant::now() + scaled(STATE_LIMIT);
    loop {
        let state = state(node, pid).await.map_err(|e| chain(&e))?;
        let took_effect = match signal {
            ProbeSignal::Kill => matches!(state, None | Some('Z' | 'X')),
            ProbeSignal::Stop => state == Some('T'),
        };
        if took_effect {
            return Ok(());
        }
        if Instant::now() >= deadline {
            let state =
                state.map_or_else(|| "gone".to_owned(), |state| format!("in state {state}"));
            return Err(format!(
                "{}: process {pid} is {state} {} s after the signal",
                node.name,
                scaled(STATE_LIMIT).as_secs()
            ));
        }
        sleep(STATE_PAUSE).await;
    }
}

/// The state letter of a process; `None` if there is no such process.
pub(crate) async fn state(node: &Node, pid: u32) -> Result<Option<char>, TransportError> {
    match stat(node, pid).await {
        Ok(fields) => Ok(fields.chars().next()),
        Err(TransportError::Refused { source, .. }) if is_gone(&source) => Ok(None),
        Err(error) => Err(error),
    }
}

/// The fields of `/proc/PID/stat` from the state on.
pub(crate) async fn stat(node: &Node, pid: u32) -> Result<String, TransportError> {
    let path = format!("/proc/{pid}/stat");
    let bytes = node
        .transport
        .read_file(Path::new(&path), 0, STAT_BYTES)
        .await?;
    // The program's name is in parentheses, and may contain some itself.
    let text = String::from_utf8_lossy(&bytes);
    Ok(text
        .rsplit_once(") ")
        .map_or("", |(_, rest)| rest)
        .to_owned())
}

/// In clock ticks since boot, from the result of [`stat`].
pub(crate) fn start_time(fields: &str) -> &str {
    fields.split_whitespace().nth(19).unwrap_or_default()
}

/// `ENOENT`, or `ESRCH` if the process exited between open and read.
fn is_gone(error: &io::Error) -> bool {
    const ESRCH: i32 = 3;
    error.kind() == io::ErrorKind::NotFound || error.raw_os_error() == Some(ESRCH)
}
