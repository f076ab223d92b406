//! Arguments of `harness prune`.

use super::ResultsFolder;

#[derive(clap::Args, Debug)]
pub struct PruneArgs {
    /// Runs to keep: the newest N (100), those younger than a time (14d), all that are invalid (failed), or the
    /// newest of each signature (signatures). A run stays if any rule keeps it
    #[arg(long, required = true, value_name = "RULE,…", value_delimiter = ',')]
    pub keep: Vec<String>,
    /// Print what would be removed, and remove nothing
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub results: ResultsFolder,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
}
