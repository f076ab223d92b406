//! Arguments of `harness export`.

use std::path::PathBuf;

use super::ResultsFolder;

#[derive(clap::Args, Debug)]
pub struct ExportArgs {
    /// A run: its folder, a unique part of its id, or latest
    #[arg(default_value = "latest")]
    pub run: String,
    /// The archive to write, or a folder for it [default: ID.tar.gz]
    #[arg(long, short, value_name = "FILE")]
    pub output: Option<PathBuf>,
    /// Also remove this text, for secrets that are not recognized; can be repeated
    #[arg(long, value_name = "TEXT")]
    pub redact: Vec<String>,
    /// Also pack the nodes' data folders and cores, which hold keys and are not redacted
    #[arg(long)]
    pub with_node_files: bool,
    #[command(flatten)]
    pub results: ResultsFolder,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
}
