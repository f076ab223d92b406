//! Injects a fault when the system's process enters a function or reaches a line, where the kernel sends the signal, or
//! makes a file operation, where the layer does.
//!
//! ```text
//! intent ──► arm ──► hit ──► triggered, asked, observed
//!             └── operation over, or run cancelled: disarm ──► not observed, nothing to heal
//! ```
//!
//! - Arming counts as injecting: a probe that may have fired is healed as if it had.
//! - A start command may run the program for other ends, as an entry point does with `--help`. Only the server is hit.
//! - A probe that was lost with its agent is armed again, but only if the process still runs, which
//!   shows that it had not fired. The entry count then restarts, and the gap is part of the evidence.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use harness_capabilities::{Capabilities, Program};
use harness_core::{
    facts::FaultFacts,
    fault::{Evidence, LedgerStep, Triggered},
    meta::FunctionEntry,
};
use harness_lab::remedy::chain;
use harness_lab::{
    Exec, Node,
    patience::scaled,
    probe::{Fire, Keep, Probe, ProbeError, ProbeHit, ProbeSignal},
};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout_at},
};

use super::{
    context::{LaneContext, OpenFault, Setup},
    live::Stage,
    wait::{TriggerProgress, cancelled},
    watched::to_run_time,
};
use crate::{
    cluster::{
        action::{HeldState, ProcessAction, Signal},
        node::{CLOSED, join_until},
        report::{HealOutcome, reason},
        signal::{confirm, effect, state},
    },
    error::PrepareError,
    fault::{AtFunction, NodeAbsence, Observation, StoppedThread},
    file_points,
    plan::Planned,
    points::{Functions, PointError},
    symbols::GoRuntime,
};

/// How long finding and trying a function on all nodes may take before the run.
const CHECK_LIMIT: Duration = Duration::from_secs(120);
/// How long a process that was frozen for an injection may take to resume.
const RESUME_LIMIT: Duration = Duration::from_secs(30);
/// How long arming a lost probe is retried: its node may be booting.
const REARM_LIMIT: Duration = Duration::from_secs(60);
const REARM_PAUSE: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ProbeOutcome {
    /// It fired, or may have.
    Hit,
    NotHit,
    NotArmed,
}

/// Dropping the result disarms it. The capabilities were checked with the plan.
async fn arm(
    functions: &dyn Functions,
    capabilities: &Capabilities,
    node: &Node,
    entry: &FunctionEntry,
    fire: Fire,
    keep: Option<Keep>,
) -> Result<Probe, PointError> {
    if let (Some(pattern), Some(data)) = (entry.file_operation(), &capabilities.data) {
        let folder = data.data_folder(node);
        return Ok(file_points::arm_for(
            node,
            &folder,
            capabilities.program.as_deref(),
            pattern,
            Some(fire),
        )
        .await?
        .probe);
    }
    let program = capabilities
        .program
        .as_ref()
        .map(|it| it.program())
        .unwrap_or_default();
    if let Some(place) = entry.source_line() {
        return functions.arm_line(node, &program, &place, fire, keep).await;
    }
    Ok(functions
        .arm(node, &program, &entry.name, fire, keep)
        .await?
        .probe)
}

/// Arms and disarms each function, without a signal, on every node that its target may select.
pub(super) async fn check(setup: &Setup, planned: &[Planned]) -> Result<(), PrepareError> {
    let mut tried = BTreeSet::new();
    let mut jobs = Vec::new();
    for planned in planned {
        let Some(entry) = planned.entry() else {
            continue;
        };
        let process = planned.process(&setup.capabilities);
        for (at, node) in setup.nodes.iter().enumerate() {
            let (name, process) = (node.name.as_str(), process.as_ref());
            if !planned.target.may_select(name)
                || process.is_some_and(|process| !process.runs_on(at))
                || !tried.insert((
                    name,
                    entry.name.as_str(),
                    process.map(|process| process.name()),
                ))
            {
                continue;
            }
            let key = (planned.id, entry.name.clone(), node.name.to_string());
            let (node, entry) = (node.clone(), entry.clone());
            let (functions, capabilities) = (
                Arc::clone(&setup.functions),
                setup.capabilities.narrowed(process),
            );
            jobs.push((key, async move {
                let fire = Fire {
                    nth: 1,
                    signal: None,
                };
                let point = arm(&*functions, &capabilities, &node, &entry, fire, None).await?;
                // Dropping the probe would disarm it too, but would not wait for that.
                Ok(point.disarm().await.is_ok())
            }));
        }
    }
    for ((id, function, node), answer) in
        join_until(jobs, Instant::now() + scaled(CHECK_LIMIT)).await
    {
        match answer {
            Some(Ok(true)) => {}
            Some(Err(source)) => {
                return Err(PrepareError::Function {
                    id,
                    function,
                    source: Box::new(source),
                });
            }
            Some(Ok(false)) | None => return Err(PrepareError::NoAnswer { node }),
        }
    }
    Ok(())
}

/// Arms a probe and waits until it fires, the operation of `cue` completes, or the run is cancelled.
pub(super) async fn inject(
    context: &LaneContext,
    fault: &OpenFault,
    entry: &FunctionEntry,
    progress: &mut TriggerProgress,
    cancel: &mut watch::Receiver<bool>,
) -> (Observation, ProbeOutcome) {
    let (Some(at), Some(program)) = (fault.probed, fault.watched.program.as_deref()) else {
        let why = "there is no program with functions to watch".to_owned();
        return (Err(why), ProbeOutcome::NotArmed);
    };
    let node = &context.cluster.nodes[at];
    // The program is read before the probe is armed, so that the process stands still only briefly.
    let symbols = match fault.injection.kind.acts_on_thread() {
        true => context.functions.symbols(node, &program.program()).await,
        false => None,
    };
    let site = CrashSite {
        context,
        fault,
        entry,
        program,
        node,
        go: symbols.and_then(|symbols| symbols.go_runtime()),
        kills_commands: progress.is_done_by_commands() && signal(fault) == ProbeSignal::Kill,
    };
    let armed = tokio::select! {
        biased;
        armed = site.arm() => armed,
        () = cancelled(cancel) => Err(format!("{} before the function was watched", context.cancel_reason())),
    };
    let point = match armed {
        Ok(point) => fault.set_point(point),
        Err(why) => return (Err(why), ProbeOutcome::NotArmed),
    };
    drop(progress.hold.take());
    context.live.stage(fault.head.id, Stage::Armed);

    let mut gaps = Vec::new();
    let (point, given_up) = site.wait(point, &mut gaps, progress, cancel).await;
    let failure = |why: String| Err([&[why], &gaps[..]].concat().join("; "));
    let hit = match final_hit(&point, given_up.is_some()).await {
        Ok(Ok(hit)) => hit,
        Ok(Err(entries)) => {
            return (
                failure(site.describe_miss(entries, given_up)),
                ProbeOutcome::NotHit,
            );
        }
        Err(lost) => {
            context
                .journal
                .write_or_report(&fault.head, LedgerStep::Asked)
                .await;
            return (failure(lost.to_string()), ProbeOutcome::Hit);
        }
    };
    let (triggered, mut observation) = match fault.injection.kind.absence {
        NodeAbsence::Never => tokio::join!(site.triggered(&hit, progress), site.observe(&hit)),
        // The node's clock cannot be read afterwards.
        _ => (
            site.triggered(&hit, progress).await,
            site.observe(&hit).await,
        ),
    };
    context.record_injection(fault, Some(triggered)).await;
    if let Ok(evidence) = &mut observation {
        evidence.extend(gaps.into_iter().map(|text| site.evidence(text)));
        evidence.push(site.evidence(FaultFacts::text(|facts| {
            let is_function = entry.file_operation().is_none();
            facts.function = is_function.then(|| entry.short_name().to_owned());
            facts.operation = progress.fired.as_ref().and_then(|fired| fired.operation);
            facts.nodes.extend(progress.subject().map(str::to_owned));
            facts.nodes.push(site.node.name.to_string());
        })));
    }
    (observation, ProbeOutcome::Hit)
}

/// Removes the fault's probe. Returns `Some` if it certainly never fired, which leaves nothing to
/// heal.
pub(super) async fn disarm(fault: &OpenFault, deadline: Instant) -> Option<HealOutcome> {
    let (point, at) = (fault.point()?, fault.probed?);
    if fault.injection.cluster.holds_machines(fault.head.id) {
        // It has fired, and its node does not answer.
        return None;
    }
    let ended = timeout_at(deadline, point.disarm()).await;
    match (ended, point.fired()) {
        (_, Some(_)) => {
            // If the node stays locked its heal fails too, and reports that.
            let _ = timeout_at(deadline, hold_process(fault)).await;
            None
        }
        (Ok(Ok(_)), None) => {
            let mut undone = HealOutcome::default();
            let text = "the probe was removed and had not fired";
            undone.add_evidence(fault.injection.cluster.name(at), text);
            Some(undone)
        }
        _ => None,
    }
}

fn signal(fault: &OpenFault) -> ProbeSignal {
    match fault.injection.kind.at_function {
        AtFunction::Signal(signal) => signal,
        _ => ProbeSignal::Stop,
    }
}

/// Registers the fault as a holder of the process that its probe signalled.
async fn hold_process(fault: &OpenFault) {
    if let Some(at) = fault.probed {
        let state = Signal(signal(fault)).state();
        let processes = &fault.injection.cluster.processes;
        processes.hold(at, state, fault.head.id).await;
    }
}

/// The hit that fired, or else the number of entries.
async fn final_hit(point: &Probe, disarm: bool) -> Result<Result<ProbeHit, u64>, ProbeError> {
    if let Some(hit) = point.fired() {
        return Ok(Ok(hit));
    }
    if !disarm {
        return point.wait_fired().await.map(Ok);
    }
    let end = point.disarm().await?;
    // A hit during the disarming counts.
    let entries = end.hits.iter().copied().max().unwrap_or(0);
    Ok(point.fired().ok_or(entries))
}

/// One function on one node.
struct CrashSite<'a> {
    context: &'a LaneContext,
    fault: &'a OpenFault,
    entry: &'a FunctionEntry,
    program: &'a dyn Program,
    node: &'a Node,
    go: Option<GoRuntime>,
    /// Whether a hit counts in any process of the program.
    kills_commands: bool,
}

impl CrashSite<'_> {
    /// `None` if a hit in another process is to count, or can be told apart only afterwards.
    fn functions_in_server(&self) -> Option<Arc<dyn Functions>> {
        let pid_file = self.program.pid_file().filter(|_| !self.kills_commands)?;
        self.context.functions.in_server(&pid_file)
    }

    /// Dropping the result disarms the probe.
    async fn arm(&self) -> Result<Probe, String> {
        let LaneContext {
            cluster, functions, ..
        } = self.context;
        if cluster.processes.is_closed() {
            return Err(CLOSED.to_owned());
        }
        let fire = Fire {
            nth: self.entry.nth,
            signal: Some(signal(self.fault)),
        };
        let function = &self.entry.name;
        let keep = cluster.guards.keep(self.fault.head.id);
        let in_server = self.functions_in_server();
        let armed = arm(
            &**in_server.as_ref().unwrap_or(functions),
            &self.fault.watched,
            self.node,
            self.entry,
            fire,
            keep,
        );
        armed.await.map_err(|error| {
            let why = chain(&error);
            format!("{function} cannot be watched on {}: {why}", self.node.name)
        })
    }

    /// Waits until the probe fires or is lost for good. Returns the latest probe, and the reason if
    /// waiting was given up. Times without a probe are described in `gaps`.
    async fn wait(
        &self,
        mut point: Arc<Probe>,
        gaps: &mut Vec<String>,
        progress: &mut TriggerProgress,
        cancel: &mut watch::Receiver<bool>,
    ) -> (Arc<Probe>, Option<&'static str>) {
        loop {
            let given_up = tokio::select! {
                biased;
                _ = point.wait_fired() => None,
                () = progress.operation_completed() => Some("the operation was over"),
                () = cancelled(cancel) => Some("the load ended"),
            };
            let is_lost = matches!(point.progress().end, Some(Err(_)));
            if given_up.is_some() || point.fired().is_some() || !is_lost {
                return (point, given_up);
            }
            let lost = Instant::now();
            let again = tokio::select! {
                biased;
                again = self.rearm() => again,
                () = progress.operation_completed() => Err("the operation was over".to_owned()),
                () = cancelled(cancel) => Err("the load ended".to_owned()),
            };
            match again {
                Ok(again) => {
                    point = self.fault.set_point(again);
                    let away_ms = lost.elapsed().as_millis();
                    gaps.push(if point.armed().kept {
                        format!("the agent was not reached for {away_ms} ms, but the probe stayed armed: no entry was missed")
                    } else {
                        format!(
                            "not watched for {away_ms} ms, because the agent was lost: entries until then do not count"
                        )
                    });
                }
                Err(why) => {
                    gaps.push(format!("not watched again: {why}"));
                    return (point, None);
                }
            }
        }
    }

    async fn rearm(&self) -> Result<Probe, String> {
        let deadline = Instant::now() + scaled(REARM_LIMIT);
        let point = loop {
            match self.arm().await {
                Err(_) if Instant::now() < deadline => sleep(REARM_PAUSE).await,
                armed => break armed?,
            }
        };
        // If only the connection was lost, the agent has kept the probe.
        if point.armed().kept {
            return Ok(point);
        }
        match self.check_running().await {
            // The new probe may fire at once, which also explains a process that does not run.
            Err(why) if point.fired().is_none() => Err(why),
            _ => Ok(point),
        }
    }

    async fn newest_process(&self) -> Result<Option<u32>, String> {
        let newest = self.program.newest_process(self.node).await;
        newest.map_err(|error| chain(&error))
    }

    async fn check_running(&self) -> Result<(), String> {
        let state = match self.newest_process().await? {
            Some(pid) => state(self.node, pid).await.map_err(|e| chain(&e))?,
            None => None,
        };
        match state {
            None | Some('Z' | 'X' | 'T') => {
                Err("the system's process does not run, and may have been signalled".to_owned())
            }
            Some(_) => Ok(()),
        }
    }

    fn verb(&self) -> &'static str {
        match (self.entry.file_operation(), self.entry.source_line()) {
            (Some(_), _) => "done",
            (None, Some(_)) => "reached",
            (None, None) => "entered",
        }
    }

    fn describe_miss(&self, entries: u64, given_up: Option<&str>) -> String {
        let FunctionEntry { name, nth, .. } = self.entry;
        let entered = match entries {
            0 => format!("never {}", self.verb()),
            _ => format!("{} {entries} times of the {nth} required", self.verb()),
        };
        let until = given_up.unwrap_or("the probe was removed");
        format!(
            "armed on {} at {name}, {entered} until {until}",
            self.node.name
        )
    }

    async fn triggered(&self, hit: &ProbeHit, progress: &TriggerProgress) -> Triggered {
        let clock = self.context.journal.clock();
        let (fired_ns, bound_ns) = to_run_time(self.node, hit.wall_ns, &*clock).await;
        let what = format!(
            "{} {}, {} time, pid {} on {}",
            self.entry.short_name(),
            self.verb(),
            ordinal(self.entry.nth),
            hit.pid,
            self.node.name
        );
        Triggered {
            what: progress.followed_by(&what),
            fired_ns,
            due_ns: fired_ns,
            bound_ns,
        }
    }

    /// Confirms the signal, and injects the fault if the signal only froze the process for that.
    async fn observe(&self, hit: &ProbeHit) -> Observation {
        let (node, fault, pid) = (self.node, self.fault, hit.pid);
        hold_process(fault).await;
        if let Some(errno) = hit.signal_errno.filter(|errno| *errno != 0) {
            return Err(format!(
                "{}: the kernel sent no signal to process {pid} (error {errno})",
                node.name
            ));
        }
        confirm(node, pid, signal(fault)).await?;
        if !self.kills_commands && self.functions_in_server().is_none() {
            self.check_is_system(pid).await?;
        }
        let place = match self.entry.file_operation() {
            Some(operation) => format!("after its {} {operation} (", ordinal(hit.hit)),
            None => format!(
                "at entry {} of {} (address {:#x}, ",
                hit.hit, self.entry.name, hit.ip
            ),
        };
        let text = format!(
            "process {pid} {} {place}thread {}, {} ns on its monotonic clock)",
            effect(signal(fault)),
            hit.tid,
            hit.monotonic_ns
        );
        let mut evidence = vec![self.evidence(text)];
        if fault.frozen().is_empty() {
            return Ok(evidence);
        }
        let method = fault.injection.kind.method.0;
        self.context.live.stage(fault.head.id, Stage::Injecting);
        let mut injection = fault.injection.clone();
        injection.thread = method.acts_on_thread().then(|| StoppedThread {
            id: hit.tid,
            go: self.go.clone(),
        });
        let injected = method.inject(&injection).await;
        if fault.injection.kind.keeps_node_down {
            // The heal resumes the process, if there still is one.
            evidence.extend(injected?);
            return Ok(evidence);
        }
        // The process resumes even if the injection failed.
        let processes = &self.context.cluster.processes;
        let deadline = Instant::now() + scaled(RESUME_LIMIT);
        let resumed = processes
            .heal(fault.head.id, HeldState::Frozen, fault.frozen(), deadline)
            .await;
        evidence.extend(injected?);
        if !resumed.failures.is_empty() {
            return Err(reason(&resumed.failures));
        }
        evidence.extend(resumed.evidence);
        evidence.extend(method.observe(&fault.injection).await?);
        Ok(evidence)
    }

    /// A hit in another process of the same program does not count, and that process is resumed.
    async fn check_is_system(&self, pid: u32) -> Result<(), String> {
        let (node, newest) = (self.node, self.newest_process().await?);
        if newest == Some(pid) {
            return Ok(());
        }
        if signal(self.fault) == ProbeSignal::Stop {
            let resume = Exec::new(["kill".to_owned(), "-CONT".to_owned(), pid.to_string()]);
            node.transport.exec(resume).await.map_err(|e| chain(&e))?;
        }
        let newest = newest.map_or_else(|| "none".to_owned(), |newest| newest.to_string());
        Err(format!(
            "{}: process {pid} entered it, and the system's is {newest}; name a function that only the system enters",
            node.name
        ))
    }

    fn evidence(&self, text: String) -> Evidence {
        Evidence {
            node: self.node.name.to_string(),
            text,
        }
    }
}

fn ordinal(number: u64) -> String {
    let ending = match (number % 10, number % 100) {
        (_, 11..=13) => "th",
        (1, _) => "st",
        (2, _) => "nd",
        (3, _) => "rd",
        _ => "th",
    };
    format!("{number}{ending}")
}
