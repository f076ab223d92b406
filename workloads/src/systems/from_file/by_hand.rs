//! The commands of a change, for the reader of a bug report.

use harness_core::meta::NodeMeta;
use serde_json::Value;

use super::{
    catalog::{Settings, of_config},
    format::At,
    template::{self, Variables},
};

/// Place and script of each step of `action` on `node`, with the options of the run that has this `config`.
/// The values that a reader must supply are in capitals. `None` if the system has no file, or no such action.
pub fn by_hand(
    config: &Value,
    action: &str,
    node: &NodeMeta,
) -> Option<Vec<(&'static str, String)>> {
    let definition = of_config(config)?.definition;
    let file = &definition.file;
    let steps = match action {
        "join" => file.join.as_ref(),
        "remove" => file.remove.as_ref(),
        "force-remove" => file.force_remove.as_ref().or(file.remove.as_ref()),
        _ => None,
    }?;
    let mut values: Variables = Settings::of_config(config)?.options;
    values.insert("node".to_owned(), node.name.clone());
    values.insert("address".to_owned(), node.address.clone());
    let mut rows = Vec::new();
    for step in steps {
        let started = definition
            .processes
            .iter()
            .filter(|process| step.start && step.is_about(process));
        let starts = started
            .skip(step.run.iter().len())
            .map(|process| &process.start);
        let commands = step.run.iter().chain(starts);
        let texts = step.set.values().chain(commands.clone());
        for name in texts.flat_map(|text| template::names(text)) {
            values.entry(name.to_owned()).or_insert(name.to_uppercase());
        }
        for (name, text) in &step.set {
            values.insert(name.clone(), template::fill(text, &values));
        }
        let place = match step.at {
            At::Node => "{node}",
            At::Via => "a member",
            At::Leader => "the leader",
        };
        let needed = commands.filter(|_| !step.harmless || !step.capture.is_empty());
        rows.extend(needed.map(|command| (place, template::shell(command.trim(), &values))));
    }
    Some(rows)
}
