//! The run of one crash point: the change on a restored cluster, with the fault at that point.
//!
//! The run is described as `harness run --only` would make it on the nodes of the first cell, so that it can be
//! repeated on a lab of one cluster. It is conducted on its own cell.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use harness_core::{
    length,
    membership::FailBy,
    meta::FunctionEntry,
    sweep::{ACKNOWLEDGED, CrashPoint, OpEnd},
    trigger::{Moment, OperationPhase, Trigger},
};
use harness_lab::{Node, provider::LabSpec};
use harness_nemesis::{
    fault::options::PROCESS,
    plan::{Schedule, lanes::recorded::RecordedLane},
    targeting::Selector,
};
use harness_run::{
    clock,
    conduct::{self, PointSetup, RunSetup, SettleOutcome},
    live::LiveProgress,
    load::LoadedRun,
};
use harness_workloads::workload::membership::{self, ChangeName};

use super::{Cell, SweepContext, SweepError, SweepPlan, SweepRequest, plan::VictimChoice};
use crate::{
    failure::Failure, lab::Afterwards, options::SAMPLE_INTERVAL_MIN, recorded::lanes_text,
    request::RunRequest, results, run::PreparedRun,
};

/// A finished run of the change.
pub(super) struct OperationRun {
    pub prepared: PreparedRun,
    pub settled: Option<SettleOutcome>,
    pub run: LoadedRun,
    pub operation: OpEnd,
    /// When the change was invoked, in nanoseconds since the run started.
    pub invoked_ns: u64,
    /// `None` if the change never completed.
    pub completed_ns: Option<u64>,
}

impl OperationRun {
    /// How long the change took. One that never completed took for ever.
    pub fn took_ns(&self) -> u64 {
        let completed_ns = self.completed_ns.unwrap_or(u64::MAX);
        completed_ns.saturating_sub(self.invoked_ns)
    }
}

/// The sweep's fault on the node `victim`, at the `nth` entry of `point`.
pub(super) fn schedule(
    request: &SweepRequest,
    plan: &SweepPlan,
    victim: &str,
    point: &str,
    nth: u64,
) -> Schedule {
    let phase = |moment| OperationPhase {
        f: plan.operation_kind().to_owned(),
        moment,
        delay_ms: 0,
    };
    let entry = FunctionEntry {
        name: point.to_owned(),
        nth,
        // A probe may hit the product's commands only if its trigger names the procedure that runs them.
        after: plan.is_done_by_commands().then(|| phase(Moment::Invoked)),
    };
    let (lane, on_ms) = (&plan.fault, length::ms(request.fault_on));
    let mut schedule =
        Schedule::at_function(lane.kind, victim, entry, on_ms, plan.nodes_per_cluster());
    for fault in &mut schedule.faults {
        fault.target = lane.target.with_selector(Selector::named(victim));
        fault.options = lane.options.clone();
        if point == ACKNOWLEDGED {
            fault.trigger = Some(Trigger::Phase(phase(Moment::Completed)));
            // A fault on the whole node names a process only to say where its crash point is.
            if !lane.kind.options.contains(&PROCESS) {
                fault.options = lane.without_process().0.options;
            }
        }
    }
    schedule
}

/// The run of the change without faults, on the system with its default options.
/// `node` issues the token, or the change is about it.
fn run_request(request: &SweepRequest, plan: &SweepPlan, node: Option<&str>) -> RunRequest {
    let change = match plan.change.name {
        // The option `fail-by` below makes it fail.
        ChangeName::FailedJoin => ChangeName::Join,
        name => name,
    };
    let only = node.map_or_else(|| change.to_string(), |node| format!("{change}:{node}"));
    // A sweep accepts shorter times than a run does, so they are raised to the least of a run.
    let time = |time: Duration| length::write(time.max(SAMPLE_INTERVAL_MIN));
    let mut run = RunRequest::default()
        .with("system", request.system.key())
        .with("only", only)
        .with("saved-cluster", !plan.forms())
        .with("seed", 0)
        .with("time-limit", time(request.fault_on))
        .with("change-timeout", time(request.op_timeout))
        .with_given("fail-by", request.head.fails_by().map(|by| by.as_str()));
    run = match plan.data_workload.as_deref() {
        Some(data) => run.with("workload", data).with("concurrency", "1n"),
        None => run
            .with("workload", membership::DESCRIPTOR.name)
            .with("initial", plan.members)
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

/// A validated run of a point.
struct PreparedPoint {
    run: PreparedRun,
    /// Whether the run's options say all about it. They do not if a file of the system's options has changed since
    /// the sweep began, or if the journal is too old to have them.
    is_repeatable: bool,
}

/// Adds the system's options and the fault to `plain`, and validates the result.
fn prepare(
    request: &SweepRequest,
    lab: &LabSpec,
    plain: &RunRequest,
    schedule: &Schedule,
) -> Result<PreparedPoint, Failure> {
    let system = &request.system;
    let is_of_system = |name: &str| {
        let mut options = system.descriptor.options.iter();
        name == "system" || options.any(|option| option.name == name)
    };
    let mut whole = plain.clone();
    for (name, value) in request.options().filter(|(name, _)| is_of_system(name)) {
        whole = whole.with(name, value);
    }
    let lane = RecordedLane {
        name: "point".to_owned(),
        is_drawn: false,
    };
    whole.lanes = lanes_text(&schedule.to_plan().faults, &BTreeMap::from([(0, lane)]));
    if let Ok(run) = PreparedRun::on_lab(&whole, lab.clone())
        && run.config.configured.stored == system.configured.stored
    {
        return Ok(PreparedPoint {
            run,
            is_repeatable: true,
        });
    }
    let mut run = PreparedRun::on_lab(plain, lab.clone())?;
    run.config.configured = system.configured.clone();
    Ok(PreparedPoint {
        run,
        is_repeatable: false,
    })
}

/// Validates the run of the change alone.
pub(super) fn prepare_without_fault(
    request: &SweepRequest,
    plan: &SweepPlan,
    lab: &LabSpec,
) -> Result<(), Failure> {
    let plain = run_request(request, plan, None);
    prepare(request, lab, &plain, &Schedule::default()).map(drop)
}

/// The node of this cell that issues the token or that the change is about, if the sweep chooses one.
fn chosen_node(plan: &SweepPlan, cell: &Cell, victim: &Node) -> Result<Option<Node>, SweepError> {
    Ok(match &plan.change.node {
        Some(name) => Some(cell.node_shown_as(name)?.clone()),
        None if plan.restarts() || plan.victim == VictimChoice::Issuer => Some(victim.clone()),
        None if plan.follows_data() => Some(plan.subject(&cell.nodes).clone()),
        None => None,
    })
}

/// The request names the nodes of the first cell. This gives the change those of the cell that it runs on.
fn name_nodes_of_cell(setup: &mut RunSetup, issuer: Option<&Node>, leader: Option<&Node>) {
    let Some(mut parameters) = setup.workload.membership().cloned() else {
        return;
    };
    if let Some(only) = &mut parameters.only {
        only.issuer = issuer.map(|node| node.name.to_string());
        only.leader = leader.map(|node| node.name.to_string());
    }
    setup.workload = Arc::new(parameters);
}

/// Runs the change on the restored cluster, with the fault at the point if there is one.
pub(super) async fn conduct(
    context: &SweepContext,
    cell: &Cell,
    name: &str,
    point: Option<&CrashPoint>,
) -> Result<OperationRun, SweepError> {
    let (request, plan) = (&context.request, &context.plan);
    let victim = cell.victim(plan).await?;
    let chosen = chosen_node(plan, cell, &victim)?;
    let unreachable = match request.head.fails_by() {
        Some(FailBy::UnreachableMember) => Some(cell.leader(plan).await?),
        _ => None,
    };
    let schedule_on = |victim: &str| match point {
        Some(point) => schedule(request, plan, victim, &point.function, point.nth),
        None => Schedule::default(),
    };
    let shown_chosen = chosen.as_ref().map(|node| cell.shown_name(node));
    let PreparedPoint {
        run: prepared,
        is_repeatable,
    } = prepare(
        request,
        &context.lab_of_point,
        &run_request(request, plan, shown_chosen),
        &schedule_on(cell.shown_name(&victim)),
    )?;

    let folder = results::store(&context.folder).create(name, clock::wall_ns())?;
    let (faults, nodes) = (schedule_on(victim.name.as_str()), cell.nodes.clone());
    let mut setup = prepared.setup(prepared.seed, faults, nodes, &folder, Some(&context.record))?;
    if !is_repeatable && let Some(fault) = setup.plan.faults.first() {
        setup.meta.nemesis = vec![fault.kind.to_string()];
        setup.meta.repeat.clear();
    }
    name_nodes_of_cell(&mut setup, chosen.as_ref(), unreachable.as_ref());
    setup.point = Some(PointSetup {
        ready: Some(cell.described.clone()),
        unchanged: plan.unchanged,
        settle_limit: request.settle_limit,
    });
    setup.active_ledger = cell.active_ledger.clone();
    setup.functions = Some(Arc::clone(&context.programs) as _);
    let conducted = conduct::conduct(setup, &LiveProgress::default(), &context.cancel).await?;
    context.check_cancelled()?;

    let run = tokio::task::spawn_blocking(move || LoadedRun::load(folder)).await??;
    let mut operations = run.history.operations.iter();
    let change = operations
        .find(|operation| *operation.f == *plan.operation_kind())
        .ok_or_else(|| SweepError::Refused("the operation is not in the history".to_owned()))?;
    Ok(OperationRun {
        prepared,
        settled: conducted.settled,
        operation: OpEnd::of(change),
        invoked_ns: change.invoked_ns,
        completed_ns: change.completed_ns,
        run,
    })
}
