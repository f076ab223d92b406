//! What a scenario consists of: its options, its actions and its faults. A feature is a label that is only compared.

use std::collections::BTreeSet;

use harness_run::scenario::file::{ScenarioFile, WrittenStep};

pub type Features = BTreeSet<String>;

/// An action has the name that its operation has in the history, such as `join`.
pub fn of_scenario(scenario: &ScenarioFile) -> Features {
    let mut features = of_options(scenario);
    for step in &scenario.steps {
        add_step(&mut features, step);
    }
    for lane in &scenario.lanes {
        features.insert("lanes".to_owned());
        features.extend(lane["fault"].as_str().map(of_fault));
    }
    features
}

pub fn of_options(scenario: &ScenarioFile) -> Features {
    let options = scenario.options.iter().filter(|(name, _)| *name != "seed");
    let labels = options.map(|(name, value)| format!("{name}={value}"));
    labels.collect()
}

fn add_step(features: &mut Features, step: &WrittenStep) {
    if let Ok(serde_json::Value::Object(fields)) = serde_json::to_value(step) {
        features.extend(fields.into_iter().map(|(name, _)| name));
    }
    features.extend(step.fault.as_deref().map(of_fault));
    // These fields choose among actions, and may name a node after a colon.
    for choice in [&step.procedure, &step.fail_by, &step.send] {
        let name = choice.as_deref().and_then(|text| text.split(':').next());
        features.extend(name.map(str::to_owned));
    }
    for inner in &step.steps {
        add_step(features, inner);
    }
}

/// The kind of a fault with its options, and without its target.
fn of_fault(item: &str) -> String {
    format!("fault {}", item.split(':').next().unwrap_or_default())
}
