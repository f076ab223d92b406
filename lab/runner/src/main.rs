//! Runs the tests of the workspace in the current folder, for `lab/test`.
//!
//! Contract:
//! - cargo says which tests exist, and none is named here;
//! - a test runs in a process of its own, and its exit status is its result;
//! - it runs once, unless that status says that a race of the product may have spoiled it;
//! - a test that does not run is counted as skipped, with the reason.

mod discover;
mod execute;
mod needs;
mod report;
mod schedule;

use std::{num::NonZeroUsize, process::ExitCode};

use anyhow::{Result, ensure};
use clap::Parser;

use crate::{execute::TestExecutor, report::TestReport};

const EXIT_USAGE: u8 = 254;
const EXIT_CANNOT_RUN: u8 = 255;

/// Installs what is missing, builds, and runs the tests: each capability once, on the real thing.
#[derive(Parser)]
#[command(name = "lab/test", bin_name = "lab/test")]
struct Options {
    /// Also the repetitions, the long property runs and the measurements
    #[arg(long, conflicts_with = "no_lab")]
    full: bool,
    /// Skip the tests that need root
    #[arg(long)]
    no_lab: bool,
    /// How many labs are up at once [default: 3 for each free processor, at most 12]
    #[arg(long, value_name = "N")]
    labs: Option<NonZeroUsize>,
    /// Run only the tests whose package or name contains one of these
    filters: Vec<String>,
}

fn main() -> ExitCode {
    let options = match Options::try_parse() {
        Ok(options) => options,
        Err(error) => {
            let _ = error.print();
            return ExitCode::from(if error.use_stderr() { EXIT_USAGE } else { 0 });
        }
    };
    run(&options).unwrap_or_else(|error| {
        eprintln!("lab/test: {error:#}");
        ExitCode::from(EXIT_CANNOT_RUN)
    })
}

fn run(options: &Options) -> Result<ExitCode> {
    let mut workspace = discover::workspace()?;
    ensure!(!workspace.tests.is_empty(), "cargo has built no test");
    if !options.filters.is_empty() {
        workspace.tests.retain(|test| {
            let title = test.title();
            options.filters.iter().any(|part| title.contains(part))
        });
        if workspace.tests.is_empty() {
            let filters = options.filters.join(" or ");
            eprintln!("lab/test: no test has {filters} in its package or name");
            return Ok(ExitCode::from(EXIT_USAGE));
        }
    }
    let executor = TestExecutor::new(&workspace, options.full)?;
    let report = TestReport::new(&workspace.tests);
    schedule::run(&workspace.tests, options, &executor, &report)?;
    report.finish(executor.logs())
}
