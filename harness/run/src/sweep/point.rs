//! Runs one crash point: restores the cluster, runs the operation with the fault, checks, and tries repairs.

use std::{sync::Arc, time::Instant};

use harness_core::{
    generator::OpSpec,
    history::Operation,
    membership::{JOIN, JoinValue, REMOVE, RemoveValue},
    meta::FunctionEntry,
    seed::Seed,
    sweep::{CrashPoint, FailBy, OpEnd, PointResult, SweepFault, SweepOp, Victim, short_name},
    verdict::{CheckResult, Verdict},
};
use harness_nemesis::{faults, plan::Schedule};
use harness_workloads::{
    judges,
    workload::{Workload, membership::MembershipParameters},
};
use serde_json::json;

use super::{Cell, SweepContext, SweepError, SweepRequest, inspect, repair, subject};
use crate::{
    cancel::CancelLevel,
    check::{Limits, judge},
    clock,
    conduct::{self, CompletedRun, PointSetup, RunSetup},
    heartbeat::HeartbeatTiming,
    live::LiveProgress,
    load::LoadedRun,
    memory::MIB,
    store::RunFolder,
};

/// One client runs the single operation.
const CLIENTS: usize = 1;
/// Limits for checking one point. The memory limit covers the whole process, including loaded symbols.
const JUDGE_LIMITS: Limits = Limits {
    time: std::time::Duration::from_secs(60),
    memory_bytes: 4096 * MIB,
    memory_set_by: "harness sweep",
};

/// A finished run of the operation.
pub(super) struct OperationRun {
    pub(super) conducted: CompletedRun,
    pub(super) run: LoadedRun,
    pub(super) operation: OpEnd,
    /// When it was invoked and completed, nanoseconds since the run started.
    pub(super) span_ns: (u64, u64),
}

/// The operation of a sweep, on the nodes of a cell.
async fn operation(request: &SweepRequest, cell: &Cell) -> Result<OpSpec, SweepError> {
    let member = subject(request, &cell.nodes).name.to_string();
    Ok(match request.head.op {
        SweepOp::Remove => OpSpec::new(
            REMOVE,
            RemoveValue {
                member,
                force: false,
            },
        ),
        SweepOp::Join | SweepOp::FailedJoin => {
            let mut join = JoinValue {
                member,
                ..JoinValue::default()
            };
            match request.head.fails_by() {
                None => {}
                Some(by @ FailBy::UnreachableMember) => {
                    join.make_fail(by, cell.leader(request).await?.name.as_str())
                }
                Some(by) => join.make_fail(by, &bystander(cell)),
            }
            if request.head.victim == Victim::Issuer {
                join.issuer = Some(cell.victim(request).await?.name.to_string());
            }
            OpSpec::new(JOIN, join)
        }
    })
}

/// A member that neither leads nor is asked for the token.
fn bystander(cell: &Cell) -> String {
    cell.nodes[1.min(cell.nodes.len() - 1)].name.to_string()
}

/// The plan of one fault at one function, on one node.
fn plan(request: &SweepRequest, cell: &Cell, victim: &str, point: &CrashPoint) -> Schedule {
    let kind = match request.head.fault {
        SweepFault::Kill => &faults::kill::FAULT,
        SweepFault::PausePartition => &faults::partition::FAULT,
    };
    let on_ms = u64::try_from(request.fault_on.as_millis()).unwrap_or(u64::MAX);
    let entry = FunctionEntry {
        name: point.function.clone(),
        nth: point.nth,
        after: None,
    };
    Schedule::at_function(kind, victim, entry, on_ms, cell.nodes.len())
}

/// A plan without faults.
pub(super) fn no_faults() -> Schedule {
    Schedule::default()
}

/// Runs the operation on the existing cluster with this fault plan.
pub(super) async fn conduct(
    context: &SweepContext,
    cell: &Cell,
    name: &str,
    plan: Schedule,
) -> Result<OperationRun, SweepError> {
    let request = &context.request;
    let folder = context.runs.create(name, clock::wall_ns())?;
    let kind = Arc::new(MembershipParameters {
        initial: Some(request.head.members),
        change_timeout: request.op_timeout,
        only: Some(operation(request, cell).await?),
        ..MembershipParameters::default()
    });
    let faults = plan.faults.iter().map(|fault| fault.kind.to_string());
    let mut meta = request.meta.clone();
    folder.id().clone_into(&mut meta.id);
    meta.workload = kind.name().to_owned();
    meta.nemesis = match plan.faults.is_empty() {
        true => vec!["none".to_owned()],
        false => faults.collect(),
    };
    meta.started_wall_ns = clock::wall_ns();
    meta.workload_options = kind.options();
    let recovery_ms = u64::try_from(request.recovery_timeout.as_millis()).unwrap_or(u64::MAX);
    meta.workload_options["recovery_timeout_ms"] = json!(recovery_ms);
    let setup = RunSetup {
        script: Default::default(),
        system: Arc::clone(&cell.system),
        nodes: cell.nodes.clone(),
        workload: kind,
        plan,
        seed: Seed(meta.seed),
        concurrency: CLIENTS,
        rate: None,
        skipped_operations: Vec::new(),
        saved_cluster: None,
        time_limit: request.op_timeout,
        op_timeout: request.op_timeout,
        recovery_timeout: request.recovery_timeout,
        sample_interval: request.sample_interval,
        leave_running: true,
        meta,
        folder: folder.clone(),
        active_ledger: cell.active_ledger.clone(),
        agent_heals_after: harness_nemesis::exec::DEFAULT_LEASE,
        heartbeat: HeartbeatTiming::default(),
        point: Some(PointSetup {
            nodes: cell.described.clone(),
            unchanged: request.unchanged,
            settle_limit: request.settle_limit,
        }),
        functions: Some(Arc::clone(&context.programs) as _),
    };
    let conducted = conduct::conduct(setup, &LiveProgress::default(), &context.cancel).await?;
    if context.cancel.level() > CancelLevel::Run {
        return Err(SweepError::Interrupted);
    }
    let run = load(folder).await?;
    let found = run
        .history
        .operations
        .iter()
        .find(|operation| is_join_or_remove(operation));
    let found = found
        .ok_or_else(|| SweepError::Refused("the operation is not in the history".to_owned()))?;
    Ok(OperationRun {
        conducted,
        operation: OpEnd::of(found),
        span_ns: (found.invoked_ns, found.completed_ns.unwrap_or(u64::MAX)),
        run,
    })
}

fn is_join_or_remove(operation: &Operation) -> bool {
    matches!(&*operation.f, JOIN | REMOVE)
}

async fn load(folder: RunFolder) -> Result<LoadedRun, SweepError> {
    let loaded = tokio::task::spawn_blocking(move || LoadedRun::load(folder)).await;
    Ok(loaded.map_err(|error| SweepError::Panicked(error.to_string()))??)
}

/// Checks the membership invariants and stores the verdict in the run's folder.
async fn judged(run: LoadedRun) -> Result<(LoadedRun, Verdict, Vec<String>), SweepError> {
    let work = tokio::task::spawn_blocking(move || {
        let verdict = judge(
            &judges::membership_checkers(),
            &run.input(&[]),
            JUDGE_LIMITS,
        );
        run.folder.write_verdict(&verdict)?;
        let invalid = verdict
            .results
            .iter()
            .filter(|result| result.verdict == Verdict::Invalid)
            .map(|result| result.checker.clone())
            .collect();
        let is_injected = run.faults.iter().any(|fault| fault.observed_ns.is_some());
        let merged = point_verdict(&verdict.results, is_injected);
        Ok((run, merged, invalid))
    });
    work.await
        .map_err(|error| SweepError::Panicked(error.to_string()))?
}

/// Merges the invariants' verdicts. A point whose fault was not injected cannot be valid.
fn point_verdict(results: &[CheckResult], is_injected: bool) -> Verdict {
    // These need the final probes of an ordinary run. A sweep tries its own repairs instead.
    let lacks_probes = |result: &CheckResult| {
        result.verdict == Verdict::Unknown
            && matches!(
                result.checker.as_str(),
                "membership-progress" | "removed-is-out"
            )
    };
    let judged = results.iter().filter(|result| !lacks_probes(result));
    let missed = (!is_injected).then_some(Verdict::Unknown);
    Verdict::merge(judged.map(|result| result.verdict).chain(missed))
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
    let victim = cell.victim(request).await?;
    let plan = plan(request, cell, victim.name.as_str(), point);
    let name = format!("{:03}-{}", point.number, short_name(&point.function));
    let done = conduct(context, cell, &name, plan).await?;
    let (run, verdict, invalid) = judged(done.run).await?;
    let left = inspect::left(request, cell, &run.views);
    let fault = run.faults.iter().find(|fault| fault.planned == Some(1));
    let struck = fault.is_some_and(|fault| fault.observed_ns.is_some());
    let evidence = fault.map_or_else(
        || "the fault is not in the ledger".to_owned(),
        |fault| match fault.evidence.first() {
            Some(seen) if struck => format!("{}: {}", seen.node, seen.text),
            _ => fault.problems.join("; "),
        },
    );
    let mends = match request.try_repairs && struck {
        true => repair::try_repairs(context, cell, &left).await?,
        false => Vec::new(),
    };
    let settled = done.conducted.settled;
    let ms = |time: std::time::Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    let folder = run.folder.folder();
    Ok(PointResult {
        point: point.clone(),
        struck,
        evidence,
        outcome: done.operation,
        settled: settled.is_some_and(|settled| settled.unchanged),
        settle_ms: settled.map_or(0, |settled| ms(settled.took)),
        agrees: left.agrees(),
        left,
        verdict,
        invalid,
        mends,
        run: folder
            .strip_prefix(&context.folder)
            .unwrap_or(folder)
            .display()
            .to_string(),
        took_ms: ms(began.elapsed()),
        fresh_ms: ms(fresh),
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_point_is_valid_without_the_final_probes() {
        use super::{
            CheckResult,
            Verdict::{Invalid, Unknown, Valid},
            point_verdict,
        };
        for (agreement, progress, is_injected, expected) in [
            (Valid, Unknown, true, Valid),
            (Valid, Unknown, false, Unknown),
            (Unknown, Unknown, true, Unknown),
            (Valid, Invalid, true, Invalid),
        ] {
            let results = [
                CheckResult::new("three-source-agreement", agreement, String::new()),
                CheckResult::new("membership-progress", progress, String::new()),
            ];
            assert_eq!(point_verdict(&results, is_injected), expected);
        }
    }
}
