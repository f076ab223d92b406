//! Finds planned faults that need the same part of a node at the same time, such as its data layer.
//!
//! Only the first of two such faults is injected there, and the second makes the run unknown.

use std::collections::BTreeSet;

use harness_nemesis::{
    plan::{Planned, Schedule},
    targeting::Selector,
};

use crate::failure::Failure;

const REMEDY: &str = "give them different nodes, or test them in separate runs";

/// Refuses a plan in which two such faults meet on a node, whatever the cluster does.
pub(super) fn refuse_certain(plan: &Schedule) -> Result<(), Failure> {
    let certain = overlapping(plan).find(|(first, second)| share_a_node(first, second));
    match certain {
        Some((first, second)) => Err(Failure::usage(format!(
            "nemesis: {}:{} and {}:{} would overlap on a node, which can have only one of them at a time; {REMEDY}",
            first.kind, first.target, second.kind, second.target
        ))),
        None => Ok(()),
    }
}

/// A warning for each pair of kinds that may meet on a node.
pub fn warnings(plan: &Schedule) -> BTreeSet<String> {
    overlapping(plan)
        .filter(|(first, second)| !are_apart(first, second))
        .map(|(first, second)| {
            let mut names = [first.kind.name, second.kind.name];
            names.sort_unstable();
            let [one, other] = names;
            format!(
                "{one} and {other} cannot overlap on a node, and may in this plan. The later one is then not injected there, and the run is unknown; {REMEDY}"
            )
        })
        .collect()
}

/// The pairs of faults that need the same part of a node, and whose planned times overlap.
fn overlapping(plan: &Schedule) -> impl Iterator<Item = (&Planned, &Planned)> {
    let faults = &plan.faults;
    let exclusive = faults
        .iter()
        .enumerate()
        .filter(|(_, fault)| fault.kind.exclusive.is_some());
    // A plan is sorted by the time of injection.
    exclusive.flat_map(|(index, first)| {
        faults[index + 1..]
            .iter()
            .take_while(move |second| second.inject_ms < first.heal_ms)
            .filter(move |second| second.kind.exclusive == first.kind.exclusive)
            .map(move |second| (first, second))
    })
}

fn share_a_node(first: &Planned, second: &Planned) -> bool {
    let is_fixed =
        |fault: &Planned| !fault.is_drawn && fault.trigger.is_none() && fault.until.is_none();
    if !(is_fixed(first) && is_fixed(second)) {
        return false;
    }
    match (first.target.selector(), second.target.selector()) {
        (Some(Selector::All), _) | (_, Some(Selector::All)) => true,
        (Some(Selector::Majority(one)), Some(Selector::Majority(other))) => one == other,
        _ => named_nodes(first)
            .zip(named_nodes(second))
            .is_some_and(|(one, other)| !one.is_disjoint(&other)),
    }
}

fn are_apart(first: &Planned, second: &Planned) -> bool {
    second.target.selector() == Some(&Selector::Other)
        || named_nodes(first)
            .zip(named_nodes(second))
            .is_some_and(|(one, other)| one.is_disjoint(&other))
}

/// `None` if the nodes are chosen only when the fault is injected.
fn named_nodes(fault: &Planned) -> Option<BTreeSet<&String>> {
    let may_be_alias = fault.target.alias(&[] as &[&str]).is_some();
    match fault.target.selector()? {
        Selector::List(names) if !may_be_alias => Some(names.iter().collect()),
        _ => None,
    }
}
