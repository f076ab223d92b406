//! What commands answer about the files of campaigns, scenarios and searches, and the ids of signatures.

use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    frozen::{CommandLine, NewKeys, compare, lines, only_corrections},
    keys::{KeyTypes, compare_keys},
};

#[derive(Deserialize)]
struct ReleasedAnswer {
    #[serde(flatten)]
    command: CommandLine,
    exit: i32,
    /// The part of the JSON that depends on neither time nor wording.
    answer: Value,
    #[serde(default)]
    keys: KeyTypes,
}

#[test]
fn released_files_give_the_released_answers() {
    let mut found = Vec::new();
    for answered in lines::<ReleasedAnswer>("answers.jsonl") {
        let name = answered.command.name();
        let output = answered.command.run();
        let now: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|error| {
            panic!(
                "{name}: {error} ({})",
                String::from_utf8_lossy(&output.stderr)
            )
        });
        compare_keys(&name, &answered.keys, &now, &mut found);
        compare(
            &name,
            "",
            &json!({"exit": answered.exit, "answer": answered.answer}),
            &json!({"exit": output.status.code(), "answer": now}),
            NewKeys::Allowed,
            &mut found,
        );
    }
    only_corrections("answers", found);
}
