//! Arguments of `harness list`.

use super::ResultsFolder;

#[derive(clap::Args, Debug)]
pub struct ListArgs {
    /// Only invalid runs
    #[arg(long, conflicts_with = "verdict")]
    pub failed: bool,
    /// Only runs with one of these verdicts
    #[arg(long, value_delimiter = ',', value_parser = ["valid", "invalid", "unknown", "running", "not-judged"])]
    pub verdict: Vec<String>,
    /// Only runs of the last TIME (12h, 7d), or since a date in UTC (2026-12-24)
    #[arg(long, value_name = "TIME|DATE")]
    pub since: Option<String>,
    /// Only runs of this system
    #[arg(long, value_name = "NAME")]
    pub system: Option<String>,
    /// Only runs of this workload
    #[arg(long, value_name = "NAME")]
    pub workload: Option<String>,
    /// Only runs with this signature: the start of its id, or a part of its words
    #[arg(long, value_name = "ID|WORDS")]
    pub signature: Option<String>,
    /// List at most N runs
    #[arg(long, short = 'n', value_name = "N", default_value_t = 20)]
    pub limit: usize,
    /// Also write index.html in the results folder, as after copying runs into it
    #[arg(long)]
    pub write_index: bool,
    #[command(flatten)]
    pub results: ResultsFolder,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
}
