//! Arguments of `harness scenario`.

use std::path::PathBuf;

use clap::{Args, Subcommand, value_parser};
use harness_engine::{options::default_system, tries::TryOptions};

use super::{LabFlags, ResultsFolder, SharedFlag, flags::SystemOptions, shared::ChecksFlag};

const EXAMPLES: &str = "\
Examples:
  harness scenario run lxd-join-ghost --suite trixie --repeat 5
  harness scenario show lxd-join-ghost > mine.yaml
  harness scenario run mine.yaml
  harness scenario matrix --repeat 3";

const EXAMPLES_OF_RUN: &str = "\
Examples:
  harness scenario run lxd-join-ghost --suite trixie --repeat 5
  harness scenario run lxd-324-remove-crash --with-file my-build/
  harness scenario run finding.yaml --source . --base main

Exit codes: 1 reproduced, 0 not reproduced in any try, 2 could not tell";

const EXAMPLES_OF_ASK: &str = "\
Examples:
  harness scenario ask tour-tokens --system microcluster
  harness scenario ask revoked-token --system microcluster --source .
  harness scenario ask harness-checks/revoked-token.yaml --system microcluster --record

Exit codes: 0 every answer is as expected, 1 one is not, 2 a node could not be asked";

#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct ScenarioArgs {
    #[command(subcommand)]
    pub command: ScenarioCommand,
    /// Print results as JSON
    #[arg(long, global = true)]
    pub json: bool,
}

#[derive(Subcommand, Debug)]
pub enum ScenarioCommand {
    /// List scenarios with their variants
    List {
        /// Names or files [default: all built-in scenarios]
        #[arg(value_name = "NAME|FILE")]
        scenarios: Vec<String>,
    },
    /// Validate a scenario and print its file
    Show {
        /// A built-in scenario or a file
        #[arg(value_name = "NAME|FILE")]
        scenario: String,
    },
    /// Try a scenario, and print how often it reproduced
    #[command(after_help = EXAMPLES_OF_RUN)]
    Run(ScenarioRunArgs),
    /// Make the requests of one check on a cluster that stays up, and compare or record the answers
    #[command(after_help = EXAMPLES_OF_ASK)]
    Ask(Box<AskArgs>),
    /// Print how often each scenario reproduced on each suite; with --repeat, run the missing tries first
    #[command(mut_arg("suite", |flag| flag.help("Debian suites: a comma list of bookworm, trixie, forky [default: all]")))]
    Matrix(MatrixArgs),
}

#[derive(Args, Debug)]
pub struct ScenarioRunArgs {
    /// A built-in scenario or a file; append :VARIANT for one of its variants
    #[arg(value_name = "NAME|FILE")]
    pub scenario: String,
    /// Number of tries on each suite
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = value_parser!(u32).range(1..=10_000))]
    pub repeat: u32,
    /// Also try this commit of --source, until the counts tell whether the change fixes it; --repeat is then a limit
    #[arg(long, value_name = "REF")]
    pub base: Option<String>,
    /// Compare with this image in place of a commit; the change is the image of --image or of the system's file
    #[arg(long, value_name = "IMAGE", conflicts_with = "base")]
    pub base_image: Option<String>,
    /// The product's container image [default: as in the scenario, or in the system's file]
    #[arg(of_run_with_env())]
    pub image: Option<String>,
    /// For `git bisect run`: exit with 125, which skips the commit, if --source does not build or the result is unknown
    #[arg(long)]
    pub bisect: bool,
    /// Seed of the first try; the others count up from it [default: the file's, else random]
    #[arg(long)]
    pub seed: Option<String>,
    #[command(flatten)]
    pub tries: TryArgs,
    /// Options of `harness run` that override the file's; `harness scenario matrix` does not count such tries
    #[arg(last = true, value_name = "RUN-OPTIONS")]
    pub overrides: Vec<String>,
}

#[derive(Args, Debug)]
pub struct AskArgs {
    /// A check that has only the steps ask and shell, or its file
    #[arg(value_name = "NAME|FILE")]
    pub check: String,
    #[arg(of_run_with_env(), default_value = default_system())]
    pub system: String,
    /// Write the answers into the check's file, where it has no expected answer or an outdated one
    #[arg(long)]
    pub record: bool,
    #[command(flatten)]
    pub checks: ChecksFlag,
    #[command(flatten)]
    pub choice: LabFlags,
    #[command(flatten)]
    pub system_options: SystemOptions,
}

#[derive(Args, Debug)]
pub struct MatrixArgs {
    /// Names or files, each with all its variants unless :VARIANT follows [default: all built-in scenarios]
    #[arg(value_name = "NAME|FILE")]
    pub scenarios: Vec<String>,
    /// Run what each cell lacks of N decided tries [default: run nothing]
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..=10_000))]
    pub repeat: Option<u32>,
    #[command(flatten)]
    pub tries: TryArgs,
}

#[derive(Args, Debug)]
pub struct TryArgs {
    /// Debian suites: a comma list of bookworm, trixie, forky [default: the scenario's]
    #[arg(long, env = "HARNESS_SUITE", value_delimiter = ',')]
    pub suite: Vec<String>,
    #[arg(of_run_with_env())]
    pub with_file: Vec<String>,
    #[arg(of_run_with_env())]
    pub source: Option<String>,
    /// A lab.yaml that describes the nodes [default: the built-in containers]
    #[arg(long, env = "HARNESS_LAB", value_name = "FILE")]
    pub lab: Option<PathBuf>,
    /// Number of tries at once, each in a lab of its own
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = value_parser!(u8).range(1..=harness_engine::pool::MAX_JOBS as i64))]
    pub jobs: u8,
    #[command(flatten)]
    pub results: ResultsFolder,
    /// Validate, print what would run, and exit
    #[arg(long)]
    pub dry_run: bool,
}

impl TryArgs {
    pub fn options(&self) -> TryOptions {
        TryOptions {
            suites: self.suite.clone(),
            with_file: self.with_file.clone(),
            lab: self.lab.clone(),
            jobs: self.jobs.into(),
            results: self.results.to_path_buf(),
        }
    }
}
