//! JSON Schemas of the YAML files, for editors and for the manual's reference. `harness/schemas` has copies.
//!
//! A schema accepts at least what the harness does, which checks more.

use std::collections::BTreeMap;

use harness_config::options::Type;
use harness_workloads::{scenario::ScenarioFile, systems::from_file::format::WholeFile};
use schemars::{JsonSchema, generate::SchemaSettings};
use serde_json::{Value, json};

use crate::{options::declared, results::known::KnownSignatures};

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
    json!({
        "description": format!("The options of `harness run` without their dashes, except `{}`.", without.join("`, `")),
        "type": "object",
        "additionalProperties": false,
        "properties": properties,
    })
}

pub fn system() -> Value {
    derived::<WholeFile>("A system for harness")
}

pub fn scenario() -> Value {
    let mut schema = derived::<ScenarioFile>("A scenario for harness");
    schema["definitions"]["Options"] = options(&["scenario", "variant", "results", "lab"], false);
    refer_to_options(&mut schema);
    for layer in ["SuiteOverrides", "Variant"] {
        refer_to_options(&mut schema["definitions"][layer]);
    }
    schema
}

/// Narrows the field `options` of a mapping, which is derived as any map, and keeps its description.
fn refer_to_options(mapping: &mut Value) {
    let field = &mut mapping["properties"]["options"];
    *field = json!({
        "description": field["description"],
        "allOf": [{ "$ref": "#/definitions/Options" }],
    });
}

pub fn campaign() -> Value {
    let block = json!({ "$ref": "#/definitions/Block" });
    let blocks = |description: &str| json!({ "description": description, "anyOf": [block, { "type": "array", "items": block }] });
    let seeds = json!({
        "description": "How many seeds each configuration gets, counted from `--first-seed`; or a list such as `[7, 0x5eed42]`. The default is 1.",
        "type": ["integer", "string", "array"],
    });
    let mut axes = options(&["seed", "lab", "results"], true);
    axes["properties"]["seeds"] = seeds.clone();
    axes["properties"]["priority"] = json!({
        "description": "Runs with a higher priority start first; the default is 0. Within one priority, each configuration has its first seed before any has its second.",
        "type": "integer",
    });
    axes["properties"]["settings"] = blocks(
        "A list whose items each set several options together. Each item is tried, like a value of an option.",
    );
    json!({
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": "A campaign for harness",
        "description": "Many runs from one file. It may yield 2,000 configurations with 16 MiB of text, and 100,000 runs. A relative path counts from the folder of the file.",
        "type": "object",
        "additionalProperties": false,
        "required": ["matrix"],
        "definitions": { "Block": axes, "Budget": budget() },
        "properties": {
            "name": {
                "description": "A campaign is compared with earlier ones of the same name. The default is the file's name.",
                "type": SCALAR,
            },
            "budget": { "description": "Limits on the campaign.", "allOf": [{ "$ref": "#/definitions/Budget" }] },
            "seeds": seeds,
            "known": { "description": "The file of known defects. `--known` overrides it.", "type": "string" },
            "options": { "description": "Options for each block of `matrix` that does not set them itself.", "allOf": [block] },
            "matrix": blocks("Blocks of options. A block yields a configuration for each combination of the values in its lists. `null` is the option's default."),
            "exclude": {
                "description": "Drops each configuration that has all the values of one item. The items may have 10,000 combinations.",
                "type": "array",
                "items": block,
            },
        },
    })
}

fn budget() -> Value {
    json!({
        "type": "object",
        "additionalProperties": false,
        "properties": {
            "time": {
                "description": "The longest that the campaign may take on one machine, with its images and the time before `--resume`. `--budget` overrides it.",
                "type": ["string", "number"],
            },
            "runs": {
                "description": "The largest number of runs, on all machines together. `--max-runs` overrides it.",
                "type": "integer",
                "minimum": 1,
            },
        },
    })
}

pub fn lab() -> Value {
    derived::<harness_lab::inventory::InventorySchema>("A lab for harness")
}

pub fn known() -> Value {
    derived::<KnownSignatures>("Known defects for harness")
}
