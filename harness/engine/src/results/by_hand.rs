//! The product's own commands for the steps of a finding.

use harness_core::meta::Meta;
use harness_report::{Model, text::shell_word};
use harness_workloads::systems::{self, from_file};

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
        let rows = rows.filter(|[kind, ..]| *kind == action.kind);
        let filled = rows.map(|[_, place, command]| {
            let command = command.replace("{address}", &shell_word(&first.address));
            (*place, command.replace("{node}", &shell_word(&first.name)))
        });
        let of_file = from_file::by_hand(&meta.config, &action.kind, first);
        let nodes = action.nodes.join(", ");
        action.by_hand = filled
            .chain(of_file.unwrap_or_default())
            .map(|(place, command)| (place.replace("{node}", &nodes), command))
            .collect();
    }
}
