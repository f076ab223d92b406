//! One attempt at a crash point: restores the cluster, makes the point's run, judges it, and tries repairs.

use std::{collections::BTreeSet, time::Instant};

use harness_core::{
    fault::FaultRecord,
    history::Operation,
    holdings,
    internal::{Effect, Effects},
    length,
    operation::OperationKinds,
    sweep::{CrashPoint, OpEnd, PointResult, Remains, RepairAttempt, RepairKind, short_name},
    verdict::{Severity, Verdict},
};
use harness_run::{load::LoadedRun, node_files::NodeFiles};
use harness_workloads::workload::membership::{ChangeName, RETRY_FORM};

use super::{
    Cell, SweepContext, SweepError, SweepPlan, inspect,
    point::{self, OperationRun},
    repair,
};
use crate::{results, run::RunEnd};

/// How many lines from a log's end are searched for the reason of a failed start.
const ERROR_LINES: usize = 40;
/// How much of that reason is shown.
const ERROR_CHARS: usize = 240;

/// The state in which a point has left the cluster.
struct Aftermath {
    left: Remains,
    /// Whether the sources agree or, with fixed members, no checker found anything.
    agrees: bool,
    /// Describes the victim if it no longer starts.
    failed_start: Option<String>,
}

pub(super) async fn attempt(
    context: &SweepContext,
    cell: &Cell,
    point: &CrashPoint,
) -> Result<PointResult, SweepError> {
    let (plan, began) = (&context.plan, Instant::now());
    context.check_cancelled()?;
    let restoring_took = cell.restore(plan).await?;
    cell.close_ledger().await?;
    context.check_cancelled()?;

    let function = short_name(&point.function).replace(['/', ':'], "-");
    let name = format!("{:03}-{function}", point.number);
    let done = point::conduct(context, cell, &name, Some(point)).await?;
    let (prepared, run) = (&done.prepared, &done.run);
    let files = NodeFiles::new(&cell.nodes, &cell.system);
    let end = prepared
        .judge(&run.folder, prepared.seed, Some(files))
        .await?;
    let aftermath = aftermath(plan, cell, run, &end).await?;

    let mut faults = run.faults.iter();
    let fault = faults.find(|fault| fault.planned.is_some() && fault.planned == done.planned_fault);
    let was_injected = fault.is_some_and(|fault| fault.observed_ns.is_some());
    let repairs = match plan.is_on_holdings() {
        true => Vec::from_iter(repair_in_audit(run, &end, &aftermath)),
        false => repairs(context, cell, &done, &aftermath, was_injected).await?,
    };
    let invalid = end.checkers_with(Verdict::Invalid).into_iter();
    let folder = run.folder.folder();
    let folder = folder.strip_prefix(&context.folder).unwrap_or(folder);
    Ok(PointResult {
        point: point.clone(),
        struck: was_injected,
        evidence: evidence(fault, context.plan.sweep.is_simulated_cut()),
        outcome: done.operation.clone(),
        // With fixed members, there are no sources to wait for.
        settled: done
            .settled
            .map_or(plan.has_fixed_members(), |settled| settled.unchanged),
        settle_ms: done.settled.map_or(0, |settled| length::ms(settled.took)),
        agrees: aftermath.agrees,
        left: aftermath.left,
        verdict: end.verdict(),
        invalid: invalid.map(str::to_owned).collect(),
        mends: repairs,
        run: folder.display().to_string(),
        took_ms: length::ms(began.elapsed()),
        fresh_ms: length::ms(restoring_took),
    })
}

async fn aftermath(
    plan: &SweepPlan,
    cell: &Cell,
    run: &LoadedRun,
    end: &RunEnd,
) -> Result<Aftermath, SweepError> {
    if plan.has_fixed_members() || plan.is_on_holdings() || plan.swept.check().is_some() {
        let left = damage(run, end);
        return Ok(Aftermath {
            agrees: left.is_clean(),
            left,
            failed_start: None,
        });
    }
    let mut left = inspect::left(plan, cell, &run.views);
    let failed_start = failed_start(cell, run).await?;
    left.odd.extend(failed_start.clone());
    Ok(Aftermath {
        agrees: left.agrees(),
        left,
        failed_start,
    })
}

/// What proves that the fault took effect, or else why it did not. Of a simulated cut, it also lists what was lost.
fn evidence(fault: Option<&FaultRecord>, is_simulated_cut: bool) -> String {
    let Some(fault) = fault else {
        return "the fault is not in the ledger".to_owned();
    };
    let first = fault.sentences().next();
    match first.filter(|_| fault.observed_ns.is_some()) {
        None => fault.problems.join("; "),
        Some(first) if is_simulated_cut => {
            let all = Vec::from_iter(fault.sentences().map(|sentence| &*sentence.text));
            format!("{}: {}", first.node, all.join("; "))
        }
        Some(first) => format!("{}: {}", first.node, first.text),
    }
}

async fn repairs(
    context: &SweepContext,
    cell: &Cell,
    done: &OperationRun,
    aftermath: &Aftermath,
    was_injected: bool,
) -> Result<Vec<RepairAttempt>, SweepError> {
    // The final phases of a check's run have tried the repairs.
    let Some(change) = context.plan.swept.change() else {
        return Ok(Vec::new());
    };
    if let Some(retry) = retry_in_run(change, done) {
        return Ok(vec![RepairAttempt {
            kind: RepairKind::Retry,
            outcome: Some(OpEnd::of(retry)),
            agrees: aftermath.agrees,
            left: aftermath.left.clone(),
        }]);
    }
    let has_repairs = change.is_join() || change == ChangeName::Remove;
    if !(has_repairs && was_injected && context.request.try_repairs) {
        return Ok(Vec::new());
    }
    let failed_start = aftermath.failed_start.as_ref();
    repair::try_repairs(context, cell, &aftermath.left, failed_start).await
}

/// The last request with which the run's audit has repaired the holdings, or tried to.
fn repair_in_audit(run: &LoadedRun, end: &RunEnd, aftermath: &Aftermath) -> Option<RepairAttempt> {
    let kinds = OperationKinds::of(&run.meta);
    let is_repair = |operation: &&Operation| {
        holdings::Request::of(operation, &kinds).is_some_and(|request| request.is_repair)
    };
    let last = run.history.operations.iter().rfind(is_repair)?;
    Some(RepairAttempt {
        kind: RepairKind::Retry,
        outcome: Some(OpEnd::of(last)),
        agrees: end.verdict() == Verdict::Valid,
        left: aftermath.left.clone(),
    })
}

/// The last repetition of the change within its run. After the heal, a run repeats a procedure or a forming itself.
fn retry_in_run(change: ChangeName, done: &OperationRun) -> Option<&Operation> {
    let is_retry = |operation: &&Operation| match change {
        ChangeName::Procedure(name) => {
            *operation.f == *name && operation.invoked_ns > done.invoked_ns
        }
        _ => *operation.f == *RETRY_FORM,
    };
    done.run.history.operations.iter().rfind(is_retry)
}

/// What a point leaves of a cluster whose members do not change: the run's failures, the harmless traces among its
/// holdings, and the checkers that left it unknown.
fn damage(run: &LoadedRun, end: &RunEnd) -> Remains {
    let judged = LoadedRun::load_without_history(run.folder.clone());
    let signatures = judged.iter().flat_map(results::signatures::of_run);
    let mut odd = BTreeSet::from_iter(signatures.map(|signature| signature.words));
    let results = judged
        .iter()
        .flat_map(|run| &run.verdict)
        .flat_map(|it| &it.results);
    let notes = results
        .filter(|it| it.checker == holdings::CHECKER)
        .flat_map(|it| &it.notes);
    let warnings = notes.filter(|note| note.severity == Severity::Warning);
    odd.extend(warnings.map(|note| format!("{}: {} (a warning)", holdings::CHECKER, note.kind)));
    if end.verdict() == Verdict::Unknown {
        let undecided = end.checkers_with(Verdict::Unknown).into_iter();
        odd.extend(undecided.map(|name| format!("{name}: unknown")));
    }
    Remains {
        odd,
        ..Remains::default()
    }
}

/// Describes the victim of a power cut if its last process has exited by itself.
async fn failed_start(cell: &Cell, run: &LoadedRun) -> Result<Option<String>, SweepError> {
    let faults = run.faults.iter();
    let cuts = faults.filter(|fault| Effects::of(&fault.kind).has(Effect::LosesUnsyncedWrites));
    let victims = Vec::from_iter(cuts.flat_map(|fault| &fault.nodes));
    let mut nodes = cell.nodes.iter().zip(&run.meta.nodes);
    let Some((node, meta)) = nodes.find(|(_, meta)| victims.contains(&&meta.name)) else {
        return Ok(None);
    };
    let Some(program) = cell.system.capabilities().program else {
        return Ok(None);
    };
    let last = meta.exits.last();
    let Some(exit) = last.filter(|exit| !exit.expected && exit.code != Some(0)) else {
        return Ok(None);
    };
    // A newer process shows that a later start has succeeded.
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
