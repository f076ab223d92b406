//! `--results`, which all commands on stored runs have.

use std::{
    ops::Deref,
    path::{Path, PathBuf},
};

use clap::Args;

#[derive(Args, Clone, Debug)]
pub struct ResultsFolder {
    /// Folder that contains runs/
    #[arg(
        long,
        env = "HARNESS_RESULTS",
        value_name = "DIR",
        default_value = "results"
    )]
    results: PathBuf,
}

impl Deref for ResultsFolder {
    type Target = Path;

    fn deref(&self) -> &Path {
        &self.results
    }
}
