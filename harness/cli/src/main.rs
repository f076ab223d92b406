//! Entry point: parses the arguments, runs one command, and maps its result to an exit code.

mod args;
mod catalog;
mod commands;
mod elevate;
mod failure;
mod heal;
mod json;
mod options;
mod pool;
mod progress;
mod signatures;
mod terminal;
mod variables;

use std::{io::Write, process::ExitCode};

use harness_core::{exit::Exit, text::needs_escape};

use crate::{
    args::{Cli, Command},
    failure::Failure,
};

fn main() -> ExitCode {
    let cli = match Cli::read() {
        Ok(cli) => cli,
        Err(error) => return usage(&error),
    };
    terminal::init(cli.color, cli.verbose);
    harness_lab::patience::set_scale(cli.timeout_scale);
    // Shells load completions at every start, and the process that called sudo has already warned.
    if !(matches!(cli.command, Command::Completions(_)) || elevate::was_elevated()) {
        for ignored in variables::unknown_variables() {
            terminal::eprint(&format!("warning: {ignored}"));
        }
    }
    let exit = match commands::dispatch(cli) {
        Ok(exit) => exit,
        Err(failure) => report_failure(&failure),
    };
    // A closed pipe is not an error.
    let _ = std::io::stdout().flush();
    let exit = match terminal::stdout_error() {
        None => exit,
        Some(why) => report_failure(&Failure::harness(format!(
            "results could not be written to standard output: {why}"
        ))),
    };
    ExitCode::from(exit.code())
}

/// Prints a usage error or help. Errors exit with 254, because clap's code 2 means `unknown` here.
fn usage(error: &clap::Error) -> ExitCode {
    // The message quotes arguments, which may contain control characters.
    let message = error.render().to_string();
    if message.lines().any(|line| line.contains(needs_escape)) {
        terminal::eprint(&message);
    } else {
        let _ = error.print();
    }
    if let Some(variable) = variables::variable_at_fault(error) {
        terminal::eprint(&format!("The value is from the environment: {variable}."));
    }
    match error.kind() {
        clap::error::ErrorKind::DisplayHelp | clap::error::ErrorKind::DisplayVersion => {
            ExitCode::SUCCESS
        }
        _ => ExitCode::from(Exit::Usage.code()),
    }
}

fn report_failure(failure: &Failure) -> Exit {
    terminal::eprint(&format!("harness: {failure}"));
    failure.exit
}
