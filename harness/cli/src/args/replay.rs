//! Arguments of `harness replay`.

use harness_engine::recorded::RecordedRunChoice;

use super::{ResultsFolder, consent::ConsentArgs};

/// A stored run, and where to run it again.
#[derive(clap::Args, Debug)]
pub struct RecordedRunArgs {
    /// A run: its folder, its id, or latest
    #[arg(default_value = "latest")]
    pub run: String,
    /// Use the nodes of this lab.yaml, or with "none" the built-in lab [default: as recorded]
    #[arg(long, value_name = "FILE")]
    pub lab: Option<String>,
    /// Use this Debian suite [default: as recorded]
    #[arg(long, value_name = "SUITE")]
    pub suite: Option<String>,
    /// Install this .deb or folder on the nodes, or "none"; may be given several times [default: as recorded]
    #[arg(long, value_name = "PATH")]
    pub with_file: Vec<String>,
    #[command(flatten)]
    pub consent: ConsentArgs,
    #[command(flatten)]
    pub results: ResultsFolder,
    /// Print results as JSON
    #[arg(long)]
    pub json: bool,
}

impl RecordedRunArgs {
    pub fn choice(&self) -> RecordedRunChoice {
        RecordedRunChoice {
            run: self.run.clone(),
            results: self.results.to_path_buf(),
            lab: self.lab.clone(),
            suite: self.suite.clone(),
            with_file: self.with_file.clone(),
        }
    }
}

#[derive(clap::Args, Debug)]
#[command(after_help = "Exit codes: as for `harness run --repeat`, the worst of the tries.")]
pub struct ReplayArgs {
    /// Number of tries, all with the recorded seed and fault schedule
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=10_000))]
    pub repeat: u16,
    /// Tries at once, each in a lab of its own
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub jobs: usize,
    /// Print the configuration and the fault plan, and exit
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub recorded: RecordedRunArgs,
}
