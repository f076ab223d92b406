//! Arguments of `harness compare`.

use std::path::PathBuf;

use super::ResultsFolder;

#[derive(clap::Args, Debug)]
pub struct CompareArgs {
    /// The run to compare with: its folder, a unique part of its id, or latest
    pub a: String,
    /// The run whose anomalies count as new
    #[arg(default_value = "latest")]
    pub b: String,
    /// Also write the comparison as an HTML page
    #[arg(long, short, value_name = "PAGE")]
    pub output: Option<PathBuf>,
    #[command(flatten)]
    pub results: ResultsFolder,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
}
