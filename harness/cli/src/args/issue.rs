//! Arguments of `harness issue`.

use super::ResultsFolder;

#[derive(clap::Args, Debug)]
pub struct IssueArgs {
    /// A run: its folder, a unique part of its id, or latest
    #[arg(default_value = "latest")]
    pub run: String,
    /// Also remove this text, for secrets that are not recognized; can be repeated
    #[arg(long, value_name = "TEXT")]
    pub redact: Vec<String>,
    #[command(flatten)]
    pub results: ResultsFolder,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
}
