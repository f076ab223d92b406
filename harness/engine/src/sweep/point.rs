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
    trigger::{FILE_POINT, Moment, OperationPhase, Trigger},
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
    scenario::outcome::StepLog,
};
use harness_workloads::api;
use harness_workloads::workload::membership::{self, ChangeName};

use super::{Cell, SweepContext, SweepError, SweepPlan, SweepRequest, plan::VictimChoice, swept};
use crate::{
    failure::Failure,
    lab::Afterwards,
    options::{
        SAMPLE_INTERVAL_MIN,
        scenario::{NamedScenario, STEPS_TIME_LIMIT},
    },
    recorded::lanes_text,
    request::RunRequest,
    results,
    run::PreparedRun,
    steps::step,
};

/// The number of the sweep's fault in the plan of a change's run, which has no other.
const PLANNED_FAULT: u32 = 1;
/// The fewest clients that the workload `membership` takes.
const CLIENTS_BESIDE_STEPS: usize = 4;

/// A finished run of the change.
pub(super) struct OperationRun {
    pub prepared: PreparedRun,
    pub settled: Option<SettleOutcome>,
    pub run: LoadedRun,
    pub operation: OpEnd,
    /// The number of the sweep's fault in the ledger.
    pub planned_fault: Option<u32>,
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
        f: plan.operation_kind(),
        moment,
        delay_ms: 0,
    };
    let entry = FunctionEntry {
        name: point.to_owned(),
        nth,
        // A probe may hit the product's commands only if its trigger names the procedure that runs them.
        // Under load, it must not fire before the procedure has begun.
        after: (plan.is_done_by_commands() || plan.is_under_load()).then(|| phase(Moment::Invoked)),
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
    // A sweep accepts shorter times than a run does, so they are raised to the least of a run.
    let time = |time: Duration| length::write(time.max(SAMPLE_INTERVAL_MIN));
    let mut run = RunRequest::default()
        .with("system", request.system.key())
        .with("saved-cluster", !plan.forms())
        .with("seed", 0)
        .with("change-timeout", time(request.op_timeout))
        .with_given("fail-by", plan.sweep.fail_by.map(|by| by.as_str()));
    run = match plan.sweep.workload.as_deref() {
        Some(data) => run.with("workload", data).with("concurrency", "1n"),
        None => run
            .with("workload", membership::DESCRIPTOR.name)
            .with("initial", plan.sweep.members)
            .with(
                "concurrency",
                plan.swept.check().map_or(1, |_| CLIENTS_BESIDE_STEPS),
            )
            .with("sample-interval", time(request.sample_interval)),
    };
    if plan.swept.check().is_some() {
        run = run.with("time-limit", STEPS_TIME_LIMIT);
        if plan.has_fixed_members() {
            run.options.remove("change-timeout");
        }
    } else {
        // The option `fail-by` makes a failed join fail.
        let change = match plan.swept.is_join() {
            true => ChangeName::Join.to_string(),
            false => plan.swept.to_string(),
        };
        let only = node.map_or_else(|| change.clone(), |node| format!("{change}:{node}"));
        run = run
            .with("only", only)
            .with("time-limit", time(request.fault_on));
    }
    if let Some(check) = plan.swept.check().filter(|check| check.sends_to_api()) {
        let option = if plan.has_fixed_members() {
            "workload"
        } else {
            membership::data::OPTION
        };
        run.options.extend(check.options.clone());
        run = run
            .with(option, api::DESCRIPTOR.name)
            .with_given(api::OPTION, plan.sweep.option(api::OPTION))
            .with_given(api::ROUTES, swept::route_of(check));
    }
    run = run.with_given("upgrade-to", plan.sweep.option("upgrade-to"));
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
    scenario: Option<NamedScenario>,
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
    if let Ok(run) = PreparedRun::on_lab(&whole, scenario.clone(), lab.clone())
        && run.config.configured.stored == system.configured.stored
    {
        return Ok(PreparedPoint {
            run,
            is_repeatable: true,
        });
    }
    let mut run = PreparedRun::on_lab(plain, scenario, lab.clone())?;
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
    let scenario = scenario(request, plan, None)?;
    prepare(request, lab, &plain, &Schedule::default(), scenario).map(drop)
}

/// The scenario of a swept check, with the fault on this node at this point. `None` for a change.
fn scenario(
    request: &SweepRequest,
    plan: &SweepPlan,
    at: Option<(&Node, &CrashPoint)>,
) -> Result<Option<NamedScenario>, Failure> {
    let Some(check) = plan.swept.check() else {
        return Ok(None);
    };
    let fault = at.map(|(victim, point)| {
        let (lane, name) = (&plan.fault, point.function.as_str());
        let target = lane
            .target
            .with_selector(Selector::named(victim.name.as_str()));
        let trigger = match name {
            ACKNOWLEDGED => String::new(),
            _ if name.starts_with(FILE_POINT) => format!("@{name}"),
            _ => format!("@fn={name}"),
        };
        let fault = format!("{}{}:{target}{trigger}", lane.kind, lane.options);
        let duration = length::write(request.fault_on);
        (
            name,
            step!(fault: fault, duration: duration, r#as: swept::POINT),
        )
    });
    NamedScenario::of_written(&check.name, &swept::scenario(check, fault)).map(Some)
}

/// The node of this cell that issues the token or that the change is about, if the sweep chooses one.
fn chosen_node(plan: &SweepPlan, cell: &Cell, victim: &Node) -> Result<Option<Node>, SweepError> {
    Ok(match plan.swept.node() {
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
    let unreachable = match plan.sweep.fail_by {
        Some(FailBy::UnreachableMember) => Some(cell.leader(plan).await?),
        _ => None,
    };
    let schedule_on = |victim: &str| match point {
        Some(point) if plan.swept.check().is_none() => {
            schedule(request, plan, victim, &point.function, point.nth)
        }
        _ => Schedule::default(),
    };
    let shown_chosen = chosen.as_ref().map(|node| cell.shown_name(node));
    let PreparedPoint {
        run: prepared,
        is_repeatable,
    } = prepare(
        request,
        &context.lab_of_point,
        // A trace has no load beside the change, so that it finds the functions of the change alone.
        &run_request(request, plan, shown_chosen)
            .with_given("rate", point.and(plan.sweep.option("rate"))),
        &schedule_on(cell.shown_name(&victim)),
        scenario(request, plan, point.map(|point| (&victim, point)))?,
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
        unchanged: plan.unchanged(),
        settle_limit: request.settle_limit,
    });
    setup.active_ledger = cell.active_ledger.clone();
    setup.functions = Some(Arc::clone(&context.programs) as _);
    let conducted = conduct::conduct(setup, &LiveProgress::default(), &context.cancel).await?;
    context.check_cancelled()?;

    let run = tokio::task::spawn_blocking(move || LoadedRun::load(folder)).await??;
    let steps = StepLog::read(&run.folder)?;
    let end = match &steps {
        Some(steps) => swept::end_of_steps(steps),
        None => end_of_change(plan, &run),
    };
    let not_begun = || SweepError::Refused(format!("the {} has not begun", plan.swept));
    let (operation, invoked_ns, completed_ns) = end.ok_or_else(not_begun)?;
    Ok(OperationRun {
        prepared,
        settled: conducted.settled,
        operation,
        planned_fault: steps
            .as_ref()
            .map_or(Some(PLANNED_FAULT), swept::planned_fault),
        invoked_ns,
        completed_ns,
        run,
    })
}

/// How the change has ended, when it was invoked, and when it completed.
fn end_of_change(plan: &SweepPlan, run: &LoadedRun) -> Option<(OpEnd, u64, Option<u64>)> {
    let mut operations = run.history.operations.iter();
    let change = operations.find(|operation| *operation.f == *plan.operation_kind())?;
    Some((OpEnd::of(change), change.invoked_ns, change.completed_ns))
}
