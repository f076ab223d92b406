#![doc = include_str!("../../manual/library.md")]

mod args;
mod commands;
mod json;
pub mod prelude;
mod progress;
mod terminal;
mod variables;

use std::{io::Write, process::ExitCode};

use harness_core::text::{needs_escape, without_colours};
use harness_engine::{elevate, failure::ClassifiedFailure, observer, pool};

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
    let is_skipped = is_bisecting && says_nothing_of_commit(&ended);
    observer::clear();
    let exit = ended.unwrap_or_else(|classified| report_failure(&classified.failure));
    // A closed pipe is not an error.
    let _ = std::io::stdout().flush();
    let exit = match terminal::stdout_error() {
        None if is_skipped => return ExitCode::from(BISECT_SKIP),
        None => exit,
        Some(why) => report_failure(&Failure::harness(format!(
            "results could not be written to standard output: {why}"
        ))),
    };
    ExitCode::from(exit.code())
}

/// Whether a command that ended so shows neither that the commit under test is good nor that it is bad.
fn says_nothing_of_commit(ended: &Result<Exit, ClassifiedFailure>) -> bool {
    match ended {
        Ok(exit) => *exit == Exit::Unknown,
        Err(failure) => failure.untestable.is_some(),
    }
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

#[cfg(test)]
mod tests {
    use harness_engine::failure::Untestable;

    use super::*;

    #[test]
    fn the_class_of_a_failure_decides_whether_bisection_skips_it_and_its_message_does_not() {
        for message in [
            "build: the checkout (0123abc) does not build on trixie",
            "the system could not be made ready: n1 does not answer",
            "worded in quite another way",
        ] {
            let failure = || Failure::usage(message);
            assert!(!says_nothing_of_commit(&Err(failure().into())), "{message}");
            for why in [Untestable::DoesNotBuild, Untestable::NoCluster] {
                let untestable = ClassifiedFailure::untestable(why, failure());
                assert!(says_nothing_of_commit(&Err(untestable)), "{message}");
            }
        }
        assert!(says_nothing_of_commit(&Ok(Exit::Unknown)));
        assert!(!says_nothing_of_commit(&Ok(Exit::Invalid)));
    }
}
