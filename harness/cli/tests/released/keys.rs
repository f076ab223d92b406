//! Every released key of `--json` still exists and keeps its type.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde_json::Value;

use crate::frozen::{CommandLine, Difference, lines, only_corrections};

#[derive(Deserialize)]
struct ReleasedKeys {
    #[serde(flatten)]
    command: CommandLine,
    /// The types of each key's values, by its path: `results[].checker`.
    keys: BTreeMap<String, BTreeSet<String>>,
}

fn collect(value: &Value, path: &str, keys: &mut BTreeMap<String, BTreeSet<String>>) {
    let name = match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    };
    let types = keys.entry(path.to_owned()).or_default();
    types.insert(name.to_owned());
    match value {
        Value::Array(elements) => {
            for element in elements {
                collect(element, &format!("{path}[]"), keys);
            }
        }
        Value::Object(fields) => {
            for (key, field) in fields {
                collect(field, &format!("{path}.{key}"), keys);
            }
        }
        _ => {}
    }
}

/// Checks the commands of a frozen file, with `environment` set for each.
pub fn assert_unchanged(frozen: &str, environment: &BTreeMap<String, String>) {
    let mut found = Vec::new();
    for mut printed in lines::<ReleasedKeys>(&format!("{frozen}.jsonl")) {
        let name = printed.command.name();
        printed.command.environment.extend(environment.clone());
        let mut now = BTreeMap::new();
        collect(&printed.command.json(), "", &mut now);
        for (path, types) in &printed.keys {
            let now = now.get(path).cloned().unwrap_or_default();
            if now.is_empty() || !now.is_subset(types) {
                found.push(Difference {
                    case: name.clone(),
                    place: path.clone(),
                    released: types.iter().cloned().collect(),
                    now: now.into_iter().collect(),
                });
            }
        }
    }
    only_corrections(frozen, found);
}
