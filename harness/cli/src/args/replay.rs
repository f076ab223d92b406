//! Arguments of `harness replay`.

use harness_engine::{
    checkout::{Checkout, CheckoutBuilder},
    failure::{ClassifiedFailure, Failure},
    recorded::{RecordedRun, RecordedRunChoice},
    request::RunRequest,
};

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
    /// Build this checkout, and install it in place of the recorded builds
    #[arg(long, value_name = "DIR")]
    pub source: Option<String>,
    #[command(flatten)]
    pub consent: ConsentArgs,
    #[command(flatten)]
    pub results: ResultsFolder,
    /// Print results as JSON
    #[arg(long)]
    pub json: bool,
}

impl RecordedRunArgs {
    /// Builds `--source`, except in a dry run.
    pub fn choice(&self, is_dry: bool) -> Result<RecordedRunChoice, Failure> {
        let mut choice = RecordedRunChoice {
            run: self.run.clone(),
            results: self.results.to_path_buf(),
            lab: self.lab.clone(),
            suite: self.suite.clone(),
            with_file: self.with_file.clone(),
        };
        if let Some(folder) = &self.source {
            if choice.with_file.is_empty() {
                choice.with_file.push("none".to_owned());
            }
            // The stored run has no say in how it is built.
            let mut options = RecordedRun::open(&choice)?.options;
            options
                .retain(|name, _| ["system", "lab", "suite", "with-file"].contains(&name.as_str()));
            let request = RunRequest::from(options).with("source", folder.as_str());
            if let Some(checkout) = Checkout::resolve(&request)?
                && !is_dry
            {
                let built = CheckoutBuilder::default()
                    .build(&checkout)
                    .map_err(ClassifiedFailure::into_failure)?;
                choice.with_file = vec![built.builds.to_string()];
            }
        }
        Ok(choice)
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
