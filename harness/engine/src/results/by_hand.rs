//! The product's own commands for the steps of a finding.

use harness_core::meta::Meta;
use harness_report::{Model, text::shell_word};
use harness_workloads::systems;

pub(super) fn add(meta: &Meta, model: &mut Model) {
    let Some(system) = systems::stored(&meta.system, &meta.config) else {
        return;
    };
    let steps = model.findings.iter_mut().flat_map(|it| &mut it.steps);
    for action in steps.filter_map(|step| step.action.as_mut()) {
        let mut nodes = meta.nodes.iter();
        let Some(first) = nodes.find(|node| action.nodes.contains(&node.name)) else {
            continue;
        };
        let rows = system.by_hand.iter();
        let filled = rows
            .filter(|[kind, ..]| *kind == action.kind)
            .map(|[_, place, command]| {
                let command = command.replace("{address}", &shell_word(&first.address));
                (
                    place.replace("{node}", &action.nodes.join(", ")),
                    command.replace("{node}", &shell_word(&first.name)),
                )
            });
        action.by_hand = filled.collect();
    }
}
