//! Runs one crash point: restores the cluster, runs the operation with the fault, checks, and tries repairs.
//!
//! The run is described as `harness run --only` would make it on the nodes of the first cell, so that it can be
//! repeated on a lab of one cluster. It is conducted on its own cell, whose cluster is restored already.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use harness_core::{
    history::Operation,
    length,
    membership::{FailBy, procedure::Procedure},
    meta::FunctionEntry,
    sweep::{
        ACKNOWLEDGED, CrashPoint, OpEnd, PointResult, RESTART, Remains, RepairAttempt, RepairKind,
        SweepOp, Victim, short_name,
    },
    trigger::{Moment, OperationPhase, Trigger},
    verdict::Verdict,
};
use harness_lab::{Node, provider::LabSpec};
use harness_nemesis::{
    fault::options::PROCESS,
    plan::{Schedule, lanes::recorded::RecordedLane},
};
use harness_run::{
    clock,
    conduct::{self, PointSetup, RunSetup, SettleOutcome, SingleStart},
    live::LiveProgress,
    load::LoadedRun,
};
use harness_workloads::{
    judges::CUTS,
    workload::membership::{MembershipParameters, RETRY_FORM, SingleChange, SingleKind},
};

use super::{Cell, SweepContext, SweepError, SweepRequest, inspect, repair};
use crate::{
    failure::Failure,
    lab::Afterwards,
    options::SAMPLE_INTERVAL_MIN,
    recorded::lanes_text,
    request::RunRequest,
    results,
    run::{PreparedRun, RunEnd},
};

/// How far from a log's end the reason of a failed start is looked for, and how much of it is shown.
const ERROR_LINES: usize = 40;
const ERROR_CHARS: usize = 240;

/// A finished run of the operation.
pub(super) struct OperationRun {
    prepared: PreparedRun,
    settled: Option<SettleOutcome>,
    pub(super) run: LoadedRun,
    pub(super) operation: OpEnd,
    /// When it was invoked and completed, nanoseconds since the run started.
    pub(super) span_ns: (u64, u64),
}

fn single_change(op: SweepOp) -> SingleChange {
    SingleChange {
        kind: match (op, op.procedure()) {
            (_, Some(procedure)) => SingleKind::Procedure(procedure),
            (SweepOp::Form, _) => SingleKind::Form,
            (SweepOp::Remove, _) => SingleKind::Remove,
            _ => SingleKind::Join,
        },
        issuer: None,
        leader: None,
    }
}

/// The kind of the operation in the history.
fn operation_kind(request: &SweepRequest) -> &'static str {
    match request.head.operation() {
        RESTART => SingleStart::RESTART,
        _ => single_change(request.head.op).f(),
    }
}

/// The plan of one fault at one point, on one node.
fn plan(request: &SweepRequest, victim: &str, point: &CrashPoint) -> Schedule {
    let (kind, options) = request.fault();
    let phase = |moment| OperationPhase {
        f: operation_kind(request).to_owned(),
        moment,
        delay_ms: 0,
    };
    let entry = FunctionEntry {
        name: point.function.clone(),
        nth: point.nth,
        // Only a trigger that names these may hit their commands.
        after: request
            .head
            .op
            .procedure()
            .is_some_and(Procedure::reconfigures)
            .then(|| phase(Moment::Invoked)),
    };
    let (on_ms, nodes) = (length::ms(request.fault_on), request.nodes_per_cluster());
    let mut plan = Schedule::at_function(kind, victim, entry, on_ms, nodes);
    for fault in &mut plan.faults {
        // Without a crash point, only a kill can be limited to a process.
        let process = request
            .head
            .process()
            .filter(|_| point.function != ACKNOWLEDGED || kind.options.contains(&PROCESS));
        let process = process.map(|name| format!("{}={name}", PROCESS.name));
        let options = [options, process.as_deref().as_slice()].concat();
        fault.options = kind.parse_options(&options).unwrap_or_default();
        if point.function == ACKNOWLEDGED {
            fault.trigger = Some(Trigger::Phase(phase(Moment::Completed)));
        }
    }
    plan
}

/// The run of the operation without faults, on the system with its default options.
/// `node` issues the token, or restarts.
fn run_request(request: &SweepRequest, node: Option<&str>) -> RunRequest {
    let f = request
        .head
        .workload()
        .map_or(operation_kind(request), |_| request.head.operation());
    let only = node.map_or_else(|| f.to_owned(), |node| format!("{f}:{node}"));
    // A sweep takes shorter times than a run does.
    let time = |time: Duration| length::write(time.max(SAMPLE_INTERVAL_MIN));
    let mut run = RunRequest::default()
        .with("system", request.system.key())
        .with("only", only)
        .with("saved-cluster", !request.forms())
        .with("seed", 0)
        .with("time-limit", time(request.fault_on))
        .with("change-timeout", time(request.op_timeout))
        .with_given("fail-by", request.head.fails_by().map(|by| by.as_str()));
    run = match request.head.workload() {
        Some(data) => run.with("workload", data).with("concurrency", "1n"),
        None => run
            .with("workload", "membership")
            .with("initial", request.head.members)
            .with("concurrency", 1)
            .with("sample-interval", time(request.sample_interval)),
    };
    if let Some((name, release)) = request.options().find(|(name, _)| *name == "upgrade-to") {
        run = run.with(name, release);
    }
    if let Some(file) = &request.lab.lab {
        run = run.with("lab", file.to_string_lossy());
    }
    // Repairs need the system to keep running.
    run.afterwards = Afterwards::Keep;
    run
}

/// The run, and whether its options say all about it. They do not if a file of the system's options has changed
/// since the sweep began, or if the journal is too old to have them.
fn prepare(
    (request, lab): (&SweepRequest, &LabSpec),
    plain: &RunRequest,
    plan: &Schedule,
) -> Result<(PreparedRun, bool), Failure> {
    let (system, lab) = (&request.system, || lab.clone());
    let mut whole = plain.clone();
    let own = || system.descriptor.options.iter().map(|option| option.name);
    for (name, value) in request.options() {
        if own().chain(["system"]).any(|known| known == name) {
            whole = whole.with(name, value);
        }
    }
    let lane = RecordedLane {
        name: "point".to_owned(),
        is_drawn: false,
    };
    whole.lanes = lanes_text(&plan.to_plan().faults, &BTreeMap::from([(0, lane)]));
    match PreparedRun::on_lab(&whole, lab()) {
        Ok(run) if run.config.configured.stored == system.configured.stored => Ok((run, true)),
        _ => {
            let mut run = PreparedRun::on_lab(plain, lab())?;
            run.config.configured = system.configured.clone();
            Ok((run, false))
        }
    }
}

/// Refuses roles or a procedure that the system or the lab lacks.
pub(super) fn check(request: &SweepRequest, lab: &LabSpec) -> Result<(), Failure> {
    if let Some(loaded) = harness_workloads::systems::from_file::of(request.system.descriptor) {
        loaded.definition.check_nodes(request.nodes_per_cluster())?;
    }
    if request.head.op.procedure().is_none() {
        return Ok(());
    }
    let prepared = prepare(
        (request, lab),
        &run_request(request, None),
        &Schedule::default(),
    );
    prepared.map(drop)
}

/// Runs the operation on the restored cluster, with a fault at the point if there is one.
pub(super) async fn conduct(
    context: &SweepContext,
    cell: &Cell,
    name: &str,
    point: Option<&CrashPoint>,
) -> Result<OperationRun, SweepError> {
    let request = &context.request;
    let victim = cell.victim(request).await?;
    let issuer = (request.head.victim == Victim::Issuer || request.head.operation() == RESTART)
        .then_some(&victim);
    let leader = match request.head.fails_by() {
        Some(FailBy::UnreachableMember) => Some(cell.leader(request).await?),
        _ => None,
    };
    let plan_on = |victim| point.map_or_else(Schedule::default, |it| plan(request, victim, it));
    let plain = run_request(request, issuer.map(|node| cell.shown_name(node)));
    let (prepared, is_repeatable) = prepare(
        (request, &context.lab_of_point),
        &plain,
        &plan_on(cell.shown_name(&victim)),
    )?;

    let folder = results::store(&context.folder).create(name, clock::wall_ns())?;
    let (plan, nodes) = (plan_on(victim.name.as_str()), cell.nodes.clone());
    let mut setup = prepared.setup(prepared.seed, plan, nodes, &folder, Some(&context.record))?;
    if let (false, Some(fault)) = (is_repeatable, setup.plan.faults.first()) {
        setup.meta.nemesis = vec![fault.kind.to_string()];
        setup.meta.repeat.clear();
    }
    let name_of = |node: &Node| node.name.to_string();
    if let Some(parameters) = setup.workload.membership().cloned() {
        setup.workload = Arc::new(MembershipParameters {
            only: Some(SingleChange {
                issuer: issuer.map(name_of),
                leader: leader.as_ref().map(name_of),
                ..single_change(request.head.op)
            }),
            ..parameters
        });
    }
    let setup = RunSetup {
        point: Some(PointSetup {
            ready: Some(cell.described.clone()),
            unchanged: request.unchanged(),
            settle_limit: request.settle_limit,
        }),
        active_ledger: cell.active_ledger.clone(),
        functions: Some(Arc::clone(&context.programs) as _),
        ..setup
    };
    let conducted = conduct::conduct(setup, &LiveProgress::default(), &context.cancel).await?;
    context.check_cancelled()?;
    let run = tokio::task::spawn_blocking(move || LoadedRun::load(folder)).await??;
    let mut operations = run.history.operations.iter();
    let found = operations
        .find(|operation| *operation.f == *operation_kind(request))
        .ok_or_else(|| SweepError::Refused("the operation is not in the history".to_owned()))?;
    Ok(OperationRun {
        prepared,
        settled: conducted.settled,
        operation: OpEnd::of(found),
        span_ns: (found.invoked_ns, found.completed_ns.unwrap_or(u64::MAX)),
        run,
    })
}

/// Describes the victim of a power cut if its last process has exited by itself.
async fn failed_start(cell: &Cell, run: &LoadedRun) -> Result<Option<String>, SweepError> {
    let cuts = run
        .faults
        .iter()
        .filter(|fault| CUTS.contains(&&*fault.kind));
    let victims = Vec::from_iter(cuts.flat_map(|fault| &fault.nodes));
    let mut nodes = cell.nodes.iter().zip(&run.meta.nodes);
    let (Some((node, meta)), Some(program)) = (
        nodes.find(|(_, meta)| victims.contains(&&meta.name)),
        cell.system.capabilities().program,
    ) else {
        return Ok(None);
    };
    let last = meta.exits.last();
    let Some(exit) = last.filter(|exit| !exit.expected && exit.code != Some(0)) else {
        return Ok(None);
    };
    if program.newest_process(node).await? != Some(exit.pid) {
        return Ok(None);
    }
    let mut logs = run.logs.iter().filter(|log| log.node == meta.name);
    let why = logs.find_map(|log| last_error(&log.bytes));
    let why = why.map_or_else(String::new, |why| format!(": {why}"));
    Ok(Some(format!(
        "{} does not start{why}",
        cell.shown_name(node)
    )))
}

/// The last message that a Go program printed as it gave up.
fn last_error(log: &[u8]) -> Option<String> {
    let mut lines = log.rsplit(|byte| *byte == b'\n').take(ERROR_LINES);
    let message = lines.find_map(|line| line.strip_prefix(b"Error: "))?;
    let message = String::from_utf8_lossy(message);
    Some(message.chars().take(ERROR_CHARS).collect())
}

/// What a point leaves of a cluster with fixed members.
fn failures(run: &LoadedRun, end: &RunEnd) -> Remains {
    let judged = LoadedRun::load_without_history(run.folder.clone());
    let found = judged.iter().flat_map(results::signatures::of_run);
    let undecided = end
        .checkers_with(Verdict::Unknown)
        .into_iter()
        .filter(|_| end.verdict() == Verdict::Unknown);
    Remains {
        odd: found
            .map(|signature| signature.words)
            .chain(undecided.map(|name| format!("{name}: unknown")))
            .collect(),
        ..Remains::default()
    }
}

/// Tries one point.
pub(super) async fn attempt(
    context: &SweepContext,
    cell: &Cell,
    point: &CrashPoint,
) -> Result<PointResult, SweepError> {
    let (request, began) = (&context.request, Instant::now());
    context.check_cancelled()?;
    let fresh = cell.restore(request).await?;
    cell.close_ledger().await?;
    context.check_cancelled()?;
    let name = format!(
        "{:03}-{}",
        point.number,
        short_name(&point.function).replace(['/', ':'], "-")
    );
    let done = conduct(context, cell, &name, Some(point)).await?;
    let (run, settled) = (done.run, done.settled);
    let files = harness_run::node_files::NodeFiles::new(&cell.nodes, &cell.system);
    let end = done
        .prepared
        .judge(&run.folder, done.prepared.seed, Some(files))
        .await?;
    let is_fixed = request.head.workload().is_some();
    let (mut left, failed_start) = if is_fixed {
        (failures(&run, &end), None)
    } else {
        (
            inspect::left(request, cell, &run.views),
            failed_start(cell, &run).await?,
        )
    };
    left.odd.extend(failed_start.clone());
    let agrees = if is_fixed {
        left.is_clean()
    } else {
        left.agrees()
    };
    let fault = run.faults.iter().find(|fault| fault.planned == Some(1));
    let struck = fault.is_some_and(|fault| fault.observed_ns.is_some());
    let evidence = fault.map_or_else(
        || "the fault is not in the ledger".to_owned(),
        |fault| match fault.sentences().next() {
            Some(seen) if struck && request.head.fault.is_simulated_cut() => {
                let all = Vec::from_iter(fault.sentences().map(|said| &*said.text));
                format!("{}: {}", seen.node, all.join("; "))
            }
            Some(seen) if struck => format!("{}: {}", seen.node, seen.text),
            _ => fault.problems.join("; "),
        },
    );
    let mut mends = Vec::new();
    // The run itself repeats these.
    let is_procedure = request.head.op.procedure().is_some();
    let is_retry = |it: &&Operation| match is_procedure {
        true => *it.f == *request.head.op.as_str() && it.invoked_ns > done.span_ns.0,
        false => &*it.f == RETRY_FORM,
    };
    if let Some(retry) = run.history.operations.iter().rfind(is_retry) {
        mends.push(RepairAttempt {
            kind: RepairKind::Retry,
            outcome: Some(OpEnd::of(retry)),
            agrees,
            left: left.clone(),
        });
    } else if request.try_repairs && struck && !is_procedure && !is_fixed {
        mends = repair::try_repairs(context, cell, &left, failed_start.as_ref()).await?;
    }
    let invalid = end.checkers_with(Verdict::Invalid).into_iter();
    let folder = run.folder.folder();
    Ok(PointResult {
        point: point.clone(),
        struck,
        evidence,
        outcome: done.operation,
        settled: settled.map_or(is_fixed, |settled| settled.unchanged),
        settle_ms: settled.map_or(0, |settled| length::ms(settled.took)),
        agrees,
        left,
        verdict: end.verdict(),
        invalid: invalid.map(str::to_owned).collect(),
        mends,
        run: folder
            .strip_prefix(&context.folder)
            .unwrap_or(folder)
            .display()
            .to_string(),
        took_ms: length::ms(began.elapsed()),
        fresh_ms: length::ms(fresh),
    })
}
