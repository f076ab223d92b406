//! Arguments of `harness compare`.

use std::path::PathBuf;

#[derive(clap::Args, Debug)]
pub struct CompareArgs {
    /// The run to compare with: its folder, a unique part of its id, or latest
    pub a: String,
    /// The run whose findings count as new
    #[arg(default_value = "latest")]
    pub b: String,
    /// Also write the comparison as an HTML page
    #[arg(long, short, value_name = "PAGE")]
    pub output: Option<PathBuf>,
    /// Folder that contains runs/
    #[arg(
        long,
        env = "HARNESS_RESULTS",
        value_name = "DIR",
        default_value = "results"
    )]
    pub results: PathBuf,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
}
