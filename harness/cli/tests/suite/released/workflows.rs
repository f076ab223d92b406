//! The inputs of the workflows that other repositories call.

use std::{collections::BTreeMap, fs};

use serde::Deserialize;
use serde_json::Value;

use super::frozen::{NewKeys, compare, lines, only_corrections};
use crate::support::top;

#[derive(Deserialize)]
struct ReleasedWorkflow {
    file: String,
    /// By name: `{"type": …, "required": …, "default": …}`.
    inputs: BTreeMap<String, Value>,
}

#[test]
fn a_released_call_needs_no_further_input_and_gets_the_same_defaults() {
    let mut found = Vec::new();
    for ReleasedWorkflow { file, inputs } in lines("workflows.jsonl") {
        let path = top().join(".github/workflows").join(&file);
        let text = fs::read_to_string(path).expect("a workflow");
        let workflow: Value = serde_yaml::from_str(&text).expect("YAML");
        let call = &workflow["on"]["workflow_call"];
        for (name, released) in &inputs {
            let now = &call["inputs"][name];
            compare(&file, name, released, now, NewKeys::Allowed, &mut found);
        }
        for kind in ["inputs", "secrets"] {
            for (name, now) in call[kind].as_object().into_iter().flatten() {
                let was_required = inputs.get(name).is_some_and(|it| it["required"] == true);
                assert!(was_required || now["required"] != true, "{file}: {name}");
            }
        }
    }
    only_corrections("workflows", found);
}
