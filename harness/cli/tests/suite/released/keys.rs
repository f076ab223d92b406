//! Every released key of `--json` still exists and keeps its type.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde_json::Value;

use super::frozen::{CommandLine, Difference, lines, only_corrections};

/// The types of each key's values, by its path: `results[].checker`.
pub type KeyTypes = BTreeMap<String, BTreeSet<String>>;

#[derive(Deserialize)]
struct ReleasedKeys {
    #[serde(flatten)]
    command: CommandLine,
    keys: KeyTypes,
}

fn collect(value: &Value, path: &str, keys: &mut KeyTypes) {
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
        compare_keys(&name, &printed.keys, &printed.command.json(), &mut found);
    }
    only_corrections(frozen, found);
}

/// Appends to `found` each released key that `value` lacks, or has with another type.
pub fn compare_keys(case: &str, released: &KeyTypes, value: &Value, found: &mut Vec<Difference>) {
    let mut now = BTreeMap::new();
    collect(value, "", &mut now);
    for (path, types) in released {
        let now = now.get(path).cloned().unwrap_or_default();
        if now.is_empty() || !now.is_subset(types) {
            found.push(Difference {
                case: case.to_owned(),
                place: path.clone(),
                released: types.iter().cloned().collect(),
                now: now.into_iter().collect(),
            });
        }
    }
}
