//! Commands, flags, their values, defaults and variables.
//!
//! Flags are tested by putting them before `--help`: the binary rejects unknown ones, and otherwise prints
//! help without running. Defaults and variables are read from the bracketed paragraphs of `--help`. The rest
//! of the help text may change.

use std::{collections::BTreeMap, process::Output};

use serde::Deserialize;
use serde_json::Value;

use super::frozen::{CommandLine, Difference, NewKeys, compare, lines, only_corrections};

/// The options in `run --help` depend on `--system` and `--workload`, so each value is tried.
const SYSTEMS: [&str; 7] = [
    "etcd",
    "dqlite",
    "dqlite@app",
    "lxd",
    "incus",
    "microcluster",
    "sim",
];
const WORKLOADS: [&str; 7] = [
    "membership",
    "register",
    "set",
    "bank",
    "append",
    "api",
    "stream",
];

#[derive(Deserialize)]
struct ReleasedCommand {
    command: Vec<String>,
    #[serde(default)]
    subcommands: Vec<String>,
    /// By long name: `{"env": …, "default": …}`.
    options: BTreeMap<String, Value>,
    /// Flags with values, several at once.
    typed: Vec<String>,
}

fn help(command: &[String], flags: &str) -> Output {
    let mut arguments = command.to_vec();
    arguments.extend(flags.split_whitespace().map(ToOwned::to_owned));
    arguments.push("--help".to_owned());
    CommandLine {
        arguments,
        ..CommandLine::default()
    }
    .run()
}

/// Extracts the variable and default of each option from a help text.
fn facts(help: &str) -> BTreeMap<String, Value> {
    let mut options: BTreeMap<String, Value> = BTreeMap::new();
    let mut option = None;
    let mut after_blank = false;
    let mut stated = false;
    for line in help.lines() {
        let text = line.trim();
        let indent = line.len() - line.trim_start().len();
        let long = text.split([' ', ',']).find(|word| word.starts_with("--"));
        if let (Some(long), true) = (long, text.starts_with('-') && (1..10).contains(&indent)) {
            let name = long.trim_end_matches("...").to_owned();
            options.insert(name.clone(), Value::Object(serde_json::Map::new()));
            option = Some(name);
        } else if indent == 0 && !text.is_empty() {
            option = None;
        }
        stated = text.starts_with('[') && (after_blank || stated);
        after_blank = text.is_empty();
        let Some(entry) = option.as_ref().and_then(|name| options.get_mut(name)) else {
            continue;
        };
        let fact = text
            .strip_prefix('[')
            .and_then(|text| text.strip_suffix(']'));
        if let (true, Some((word, value))) = (stated, fact.and_then(|fact| fact.split_once(": "))) {
            // A variable is shown with its value, which is empty here.
            entry[word] = value.trim_end_matches('=').into();
        }
    }
    options
}

#[test]
fn nothing_that_was_offered_is_gone_and_no_default_changed() {
    let mut found = Vec::new();
    for offered in lines::<ReleasedCommand>("commands.jsonl") {
        let name = format!("harness {}", offered.command.join(" "));
        let mut differs = |place: String, released: Value, now: Value| {
            found.push(Difference {
                case: name.clone(),
                place,
                released,
                now,
            });
        };
        for typed in &offered.typed {
            let output = help(&offered.command, typed);
            if output.status.code() != Some(0) {
                let message = String::from_utf8_lossy(&output.stderr);
                let first = message.lines().next().unwrap_or_default();
                differs(format!("{typed} --help"), "taken".into(), first.into());
            }
        }
        for subcommand in &offered.subcommands {
            let command = [&offered.command[..], std::slice::from_ref(subcommand)].concat();
            if help(&command, "").status.code() != Some(0) {
                differs(subcommand.clone(), "a command".into(), "none".into());
            }
        }
        let variants: Vec<String> = if offered.command == ["run"] {
            let systems = SYSTEMS.map(|system| format!("--system {system}"));
            let workloads = WORKLOADS.map(|workload| format!("--workload {workload}"));
            systems.into_iter().chain(workloads).collect()
        } else {
            vec![String::new()]
        };
        let mut now = BTreeMap::new();
        for flags in variants {
            let output = help(&offered.command, &flags);
            now.extend(facts(&String::from_utf8_lossy(&output.stdout)));
        }
        for (option, released) in &offered.options {
            let now = now.get(option).unwrap_or(&Value::Null);
            compare(&name, option, released, now, NewKeys::Allowed, &mut found);
        }
    }
    only_corrections("commands", found);
}
