//! The pages on the commands, and on the options of systems and workloads.

use clap::{Arg, Command};
use harness_config::options::OptionSpec;
use harness_report::text::capital;
use harness_workloads::{systems::SYSTEMS, workload::WORKLOADS};

use super::page::{Page, code};
use crate::args::{Cli, flags};

const HEAD: [&str; 2] = ["option", "meaning"];

pub(super) fn commands() -> Page {
    let mut page = Page::new("Commands");
    let harness = Cli::grouped();
    page.paragraph(
        "`harness COMMAND --help` has the same, with examples. Every command takes these options:",
    );
    page.table(HEAD, harness.get_arguments().map(argument_row));
    for command in harness.get_subcommands() {
        describe(&mut page, "harness", command);
    }
    page
}

fn describe(page: &mut Page, parent: &str, command: &Command) {
    let name = format!("{parent} {}", command.get_name());
    page.heading(&name);
    let about = command.get_about().map(ToString::to_string);
    page.paragraph(&format!("{}.", about.unwrap_or_default()));
    let (of_choice, own): (Vec<&Arg>, Vec<&Arg>) = command
        .get_arguments()
        .filter(|argument| !argument.is_hide_set())
        .partition(|argument| flags::belongs_to_choice(argument));
    page.table(HEAD, own.into_iter().map(argument_row));
    if !of_choice.is_empty() {
        page.paragraph("[The chosen system or workload](options.md) adds further options.");
    }
    for inner in command.get_subcommands().filter(|it| !it.is_hide_set()) {
        describe(page, &name, inner);
    }
}

fn argument_row(argument: &Arg) -> [String; 2] {
    let takes_value = argument.get_action().takes_values();
    let value = match argument.get_value_names() {
        Some([name, ..]) => name.to_string(),
        _ => argument.get_id().as_str().to_uppercase(),
    };
    let name = match (argument.get_long(), takes_value) {
        (Some(long), true) => format!("--{long} {value}"),
        (Some(long), false) => format!("--{long}"),
        (None, _) => value,
    };
    let help = argument.get_help().map(ToString::to_string);
    let mut meaning = Vec::from_iter(help);
    if takes_value {
        meaning.extend(choices(argument));
        let default = argument.get_default_values().first();
        meaning.extend(default.map(|value| format!("[default: {}]", value.to_string_lossy())));
    }
    [code(&name), meaning.join(" ")]
}

fn choices(argument: &Arg) -> Option<String> {
    let values = argument.get_possible_values();
    let shown = values.iter().filter(|value| !value.is_hide_set());
    let names = Vec::from_iter(shown.map(|value| value.get_name()));
    (!names.is_empty()).then(|| format!("[values: {}]", names.join(", ")))
}

pub(super) fn options() -> Page {
    let mut page = Page::new("Options of systems and workloads");
    let mut rows_before = Vec::new();
    for system in SYSTEMS.all() {
        page.heading(&format!("System {}", system.name));
        let workloads = system.offered_workloads();
        let names = Vec::from_iter(workloads.iter().map(|workload| code(workload.name)));
        page.paragraph(&format!(
            "{}. Its workloads are {}.",
            capital(system.description),
            names.join(", ")
        ));
        let rows = Vec::from_iter(system.options.iter().map(option_row));
        if rows == rows_before {
            page.paragraph("Its options are those of the system before it.");
        } else {
            page.table(HEAD, rows.clone());
        }
        rows_before = rows;
    }
    for workload in WORKLOADS.all() {
        page.heading(&format!("Workload {}", workload.name));
        page.paragraph(&format!(
            "{}. Its default rate is {} operations a second.",
            capital(workload.description),
            workload.rate
        ));
        page.table(HEAD, workload.options.iter().map(option_row));
    }
    page
}

fn option_row(option: &OptionSpec) -> [String; 2] {
    let name = format!("--{} {}", option.name, flags::placeholder(option));
    [code(&name), flags::help(option)]
}
