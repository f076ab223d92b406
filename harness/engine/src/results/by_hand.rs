//! The product's own commands for the steps of a finding.

use harness_core::meta::Meta;
use harness_report::{Model, text::shell_word};
use harness_workloads::systems::{self, from_file};

pub(super) fn add(meta: &Meta, model: &mut Model) {
    let Some(system) = systems::stored(&meta.system, &meta.config) else {
        return;
    };
    let findings = model.findings.iter_mut();
    let steps = findings.flat_map(|finding| &mut finding.steps);
    for action in steps.filter_map(|step| step.action.as_mut()) {
        // The commands are shown for one of the action's nodes, and their heading names all.
        let mut nodes = meta.nodes.iter();
        let Some(example) = nodes.find(|node| action.nodes.contains(&node.name)) else {
            continue;
        };
        let mut commands = Vec::new();
        for [kind, heading, command] in system.by_hand {
            if *kind == action.kind {
                let command = command
                    .replace("{address}", &shell_word(&example.address))
                    .replace("{node}", &shell_word(&example.name));
                commands.push((*heading, command));
            }
        }
        let of_file = from_file::by_hand(&meta.config, &action.kind, example);
        commands.extend(of_file.unwrap_or_default());
        let all_nodes = action.nodes.join(", ");
        action.by_hand = commands
            .into_iter()
            .map(|(heading, command)| (heading.replace("{node}", &all_nodes), command))
            .collect();
    }
}
