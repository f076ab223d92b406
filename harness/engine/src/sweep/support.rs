//! Refuses a sweep whose change or fault the system or the lab cannot have, before any node is touched.

use harness_core::trigger::FILE_POINT;
use harness_lab::provider::LabSpec;
use harness_nemesis::{
    exec::{PrepareError, check_capabilities},
    faults::LAYER_OPTION,
};

use super::{SweepPlan, SweepRequest, plan::VictimChoice, point};
use crate::{failure::Failure, options::faults::lacking_option};

/// The names of the nodes of the first cell.
fn first_cell(plan: &SweepPlan, lab: &LabSpec) -> Vec<String> {
    let mut names = lab.node_names();
    names.truncate(plan.nodes_per_cluster());
    names
}

pub(super) fn check_change(
    request: &SweepRequest,
    plan: &SweepPlan,
    lab: &LabSpec,
) -> Result<(), Failure> {
    let offer = request.system.configured.offer();
    offer.check_nodes(plan.nodes_per_cluster())?;
    let mut members = first_cell(plan, lab);
    members.truncate(plan.sweep.members);
    if let Some(node) = plan.swept.node()
        && !members.contains(node)
    {
        return Err(Failure::usage(format!(
            "only: {node:?} is no initial member; there are {}",
            members.join(", ")
        )));
    }
    if plan.swept.procedure().is_some() || plan.swept.check().is_some() {
        // A run knows what each procedure and each step needs.
        point::prepare_without_fault(request, plan, lab)?;
    }
    Ok(())
}

pub(super) fn check_fault(
    request: &SweepRequest,
    plan: &SweepPlan,
    lab: &LabSpec,
) -> Result<(), Failure> {
    let refusal = |error: PrepareError| Failure::usage(format!("nemesis: {error}"));
    let (kind, nodes) = (plan.fault.kind, first_cell(plan, lab));
    kind.check_machines(lab.traits().has_machines)
        .map_err(refusal)?;
    check_needed_option(request, plan)?;
    let capabilities = request.system.configured.offer().capabilities;
    if plan.victim_needs_leader() && capabilities.leader.is_none() {
        return Err(Failure::usage(format!(
            "nemesis: {} does not say which node leads, so the target {} cannot be found; write subject, or the name of a node",
            request.head.system, plan.fault.target
        )));
    }
    let named = match &plan.victim {
        VictimChoice::Named(name) => Some(check_named_victim(plan, name, &nodes)?),
        _ => None,
    };
    // The points are not known before the trace, and any point of the same sort needs the same capabilities.
    let any_point = match plan.sweep.is_at_files {
        true => format!("{FILE_POINT}write:*"),
        false => "main".to_owned(),
    };
    let schedule = point::schedule(request, plan, named.unwrap_or(&nodes[0]), &any_point, 1);
    for planned in &schedule.faults {
        check_capabilities(&capabilities, planned).map_err(refusal)?;
        if named.is_some() {
            planned
                .check_roles(&capabilities, &nodes)
                .map_err(refusal)?;
        }
    }
    Ok(())
}

fn check_named_victim<'a>(
    plan: &SweepPlan,
    name: &'a str,
    nodes: &[String],
) -> Result<&'a str, Failure> {
    // The subject is the last node of a cell, and no other has a part in such a change.
    let candidates = match plan.leaves_subject_alone() {
        true => &nodes[nodes.len() - 1..],
        false => nodes,
    };
    if candidates.iter().any(|node| node == name) {
        return Ok(name);
    }
    Err(Failure::usage(format!(
        "nemesis: {name:?} is neither a target nor a node that takes part in the {}; there are {}, or {}",
        plan.swept,
        plan.victim_words().join(", "),
        candidates.join(", ")
    )))
}

/// A sweep turns the data layer on by itself. Any other option that the fault needs must be given.
fn check_needed_option(request: &SweepRequest, plan: &SweepPlan) -> Result<(), Failure> {
    let kind = plan.fault.kind;
    let Some(needed) = kind.needs.option.filter(|needed| *needed != LAYER_OPTION) else {
        return Ok(());
    };
    if request.options().any(|(name, _)| name == needed.name) {
        return Ok(());
    }
    let (reason, remedy) = lacking_option(request.system.descriptor, kind).unwrap_or_else(|| {
        (
            format!("it needs --{}", needed.name),
            format!("give the sweep {}", needed.example),
        )
    });
    Err(Failure::usage(format!(
        "nemesis: {kind} is not supported here: {reason}; {remedy}"
    )))
}
