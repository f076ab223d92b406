//! Arguments of `harness issue`.

use std::path::PathBuf;

#[derive(clap::Args, Debug)]
pub struct IssueArgs {
    /// A run: its folder, a unique part of its id, or latest
    #[arg(default_value = "latest")]
    pub run: String,
    /// Also remove this text, for secrets that are not recognized; can be repeated
    #[arg(long, value_name = "TEXT")]
    pub redact: Vec<String>,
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
