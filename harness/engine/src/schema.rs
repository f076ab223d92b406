//! JSON Schemas of the YAML files, for editors. `harness/schemas` has copies.
//!
//! A schema accepts at least what the harness does, which checks more.

use std::collections::BTreeMap;

use harness_config::options::Type;
use harness_run::scenario::file::ScenarioFile;
use harness_workloads::systems::from_file::format::WholeFile;
use schemars::{JsonSchema, generate::SchemaSettings};
use serde_json::{Value, json};

use crate::options::declared;

const SCALAR: [&str; 3] = ["string", "number", "boolean"];

fn derived<T: JsonSchema>(title: &str) -> Value {
    let mut schema = SchemaSettings::draft07()
        .into_generator()
        .into_root_schema_for::<T>()
        .to_value();
    schema["title"] = json!(title);
    allow_scalars(&mut schema);
    schema
}

/// Where the harness expects text, it also reads `60` and `true` as text.
fn allow_scalars(schema: &mut Value) {
    match schema {
        Value::Object(fields) => {
            let is_text = |kind: &Value| *kind == "string" || *kind == json!(["string", "null"]);
            if fields.get("type").is_some_and(is_text)
                && !fields.contains_key("enum")
                && !fields.contains_key("const")
            {
                fields["type"] = json!(SCALAR);
            }
            fields.values_mut().for_each(allow_scalars);
        }
        Value::Array(items) => items.iter_mut().for_each(allow_scalars),
        _ => {}
    }
}

/// The options of a run, without those that the file cannot give. In a matrix, any may be a list.
fn options(without: &[&str], is_matrix: bool) -> Value {
    let mut properties = BTreeMap::new();
    for option in declared::all().filter(|option| !without.contains(&option.name)) {
        let mut property = json!({ "description": option.help });
        match option.value {
            _ if is_matrix => {}
            Type::Count(_) => property["type"] = json!("integer"),
            Type::Switch => property["type"] = json!("boolean"),
            _ => {}
        }
        properties.entry(option.name).or_insert(property);
    }
    json!({ "type": "object", "additionalProperties": false, "properties": properties })
}

pub fn system() -> Value {
    derived::<WholeFile>("A system for harness")
}

pub fn scenario() -> Value {
    let mut schema = derived::<ScenarioFile>("A scenario for harness");
    let reference = json!({ "$ref": "#/definitions/Options" });
    schema["definitions"]["Options"] = options(&["scenario", "variant", "results", "lab"], false);
    schema["properties"]["options"] = reference.clone();
    for layer in ["SuiteOverrides", "Variant"] {
        schema["definitions"][layer]["properties"]["options"] = reference.clone();
    }
    schema
}

pub fn campaign() -> Value {
    let block = json!({ "$ref": "#/definitions/Block" });
    let blocks = json!({ "anyOf": [block, { "type": "array", "items": block }] });
    let seeds = json!({ "description": "A count, or a list of seeds", "type": ["integer", "string", "array"] });
    let mut axes = options(&["seed", "lab", "results"], true);
    axes["properties"]["seeds"] = seeds.clone();
    axes["properties"]["priority"] =
        json!({ "description": "Higher ones run first", "type": "integer" });
    axes["properties"]["settings"] = blocks.clone();
    json!({
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": "A campaign for harness",
        "type": "object",
        "additionalProperties": false,
        "required": ["matrix"],
        "definitions": { "Block": axes },
        "properties": {
            "name": { "type": SCALAR },
            "budget": {
                "type": "object",
                "additionalProperties": false,
                "properties": { "time": { "type": ["string", "number"] }, "runs": { "type": "integer", "minimum": 1 } },
            },
            "seeds": seeds,
            "known": { "description": "The file of known signatures", "type": "string" },
            "options": block,
            "matrix": blocks,
            "exclude": { "type": "array", "items": block },
        },
    })
}

pub fn lab() -> Value {
    derived::<harness_lab::inventory::InventorySchema>("A lab for harness")
}
