#![doc = include_str!("../README.md")]

mod args;
mod commands;
mod json;
pub mod prelude;
mod progress;
mod terminal;
mod variables;

use std::{io::Write, process::ExitCode};

use harness_core::text::{needs_escape, without_colours};
use harness_engine::{elevate, observer, pool, source};
use harness_run::unformed;

use crate::args::{Cli, Command};

pub use async_trait::async_trait;
pub use harness_core::{exit::Exit, verdict::Verdict};
pub use harness_engine::{failure::Failure, registry::Registry, request::RunRequest, run::RunEnd};
pub use {dqlite_wire, serde_json, tokio};
// Released, and so kept, but more than a user needs.
#[doc(hidden)]
pub use {
    harness_capabilities as capabilities, harness_checkers as checkers, harness_config as config,
    harness_core as model, harness_engine as engine, harness_lab as lab,
    harness_nemesis as nemesis, harness_report as report, harness_workloads as workloads,
};

/// The exit code with which `git bisect run` skips a commit.
const BISECT_SKIP: u8 = 125;

/// The whole command line, with what the registry adds. Call it first in `main`: commands that make many runs start
/// the program again for each.
#[must_use]
pub fn main(registry: &Registry) -> ExitCode {
    if let Err(failure) = args::require_free_flags(registry).and_then(|()| registry.install()) {
        return ExitCode::from(report_failure(&failure).code());
    }
    if let Some(exit) = pool::child::serve() {
        return ExitCode::from(exit.code());
    }
    let cli = match Cli::read() {
        Ok(cli) => cli,
        Err(error) => return usage(&error),
    };
    terminal::init(cli.color, cli.verbose);
    observer::set(progress::OnStderr);
    harness_lab::patience::set_scale(cli.timeout_scale);
    // Shells load completions at every start, and the process that called sudo has already warned.
    if !(matches!(cli.command, Command::Completions(_)) || elevate::was_elevated()) {
        for ignored in variables::unknown_variables() {
            terminal::eprint(&format!("warning: {ignored}"));
        }
    }
    let is_bisecting = cli.is_bisecting();
    let ended = commands::dispatch(cli);
    let is_untestable = ended.as_ref().map_or_else(
        |failure| source::is_failed_build(failure) || unformed::is_cause_of(&failure.message),
        |exit| *exit == Exit::Unknown,
    );
    observer::clear();
    let exit = ended.unwrap_or_else(|failure| report_failure(&failure));
    // A closed pipe is not an error.
    let _ = std::io::stdout().flush();
    let exit = match terminal::stdout_error() {
        None if is_bisecting && is_untestable => return ExitCode::from(BISECT_SKIP),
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
    // The message may quote the output of a node.
    terminal::eprint(&without_colours(&format!("harness: {failure}")));
    failure.exit
}
