//! Arguments of `harness redact`.

use std::path::PathBuf;

use super::ResultsFolder;

#[derive(clap::Args, Debug)]
#[command(
    after_help = "Example:\n  harness explore --system ./mydb.yaml 2>&1 | harness redact --system ./mydb.yaml"
)]
pub struct RedactArgs {
    /// The file to print; one that ends in .json stays well formed [default: standard input]
    pub file: Option<PathBuf>,
    /// Also remove the secrets of this system, which the results show only after the first run
    #[arg(long, value_name = "NAME|FILE")]
    pub system: Option<String>,
    /// Commands name this checkout in place of its build on this machine
    #[arg(long, default_value = ".", value_name = "DIR")]
    pub source: String,
    #[command(flatten)]
    pub results: ResultsFolder,
}
