//! Exit codes, which scripts and CI jobs act upon.

use serde::Deserialize;

use super::frozen::{CommandLine, Difference, lines, only_corrections};

#[derive(Deserialize)]
struct ReleasedExit {
    #[serde(flatten)]
    command: CommandLine,
    exit: i32,
}

/// Refused when they were released, for lack of a capability. Now they would start a lab.
const POSSIBLE_SINCE: [&str; 2] = [
    "trace --op join --system dqlite",
    "sweep --system dqlite --op join --victim joiner",
];

#[test]
fn commands_exit_as_released() {
    let mut found = Vec::new();
    for exited in lines::<ReleasedExit>("exits.jsonl") {
        if POSSIBLE_SINCE.contains(&exited.command.name().as_str()) {
            continue;
        }
        let now = exited.command.run().status.code();
        if now != Some(exited.exit) {
            found.push(Difference {
                case: exited.command.name(),
                place: "exit".to_owned(),
                released: exited.exit.into(),
                now: now.into(),
            });
        }
    }
    only_corrections("exits", found);
}
