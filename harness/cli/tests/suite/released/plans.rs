//! Plans of fixed seeds, and the configuration that a dry run merges from flags, environment and files.

use serde::Deserialize;
use serde_json::Value;

use super::frozen::{CommandLine, Difference, NewKeys, compare, lines, only_corrections};

#[derive(Deserialize)]
struct ReleasedPlan {
    #[serde(flatten)]
    command: CommandLine,
    config: Value,
    plan: Value,
}

/// A seed that a user recorded with a failure must still yield the same plan.
#[test]
fn a_seed_repeats_the_released_plan_and_every_value_is_merged_as_before() {
    let mut found = Vec::new();
    for planned in lines::<ReleasedPlan>("plans.jsonl") {
        let name = planned.command.name();
        let output = planned.command.run();
        if !output.status.success() {
            eprintln!("{name}: {}", String::from_utf8_lossy(&output.stderr));
            found.push(Difference {
                case: name,
                place: "exit".to_owned(),
                released: 0.into(),
                now: output.status.code().into(),
            });
            continue;
        }
        let now: Value = serde_json::from_slice(&output.stdout).expect("JSON");
        let mut check = |key: &str, released, new_keys| {
            compare(&name, key, released, &now[key], new_keys, &mut found);
        };
        check("config", &planned.config, NewKeys::Allowed);
        check("plan", &planned.plan, NewKeys::Refused);
    }
    only_corrections("plans", found);
}
