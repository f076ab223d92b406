//! `--results`, which all commands on stored runs have.

use std::{
    ops::Deref,
    path::{Path, PathBuf},
};

use clap::Args;

use super::SharedFlag;

#[derive(Args, Clone, Debug)]
pub struct ResultsFolder {
    #[arg(of_run_with_env(), default_value = "results")]
    results: PathBuf,
}

impl Deref for ResultsFolder {
    type Target = Path;

    fn deref(&self) -> &Path {
        &self.results
    }
}
