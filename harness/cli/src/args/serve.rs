//! Arguments of `harness serve`.

use super::ResultsFolder;

#[derive(clap::Args, Debug)]
pub struct ServeArgs {
    /// Port on 127.0.0.1; 0 takes a free one
    #[arg(long, short, default_value_t = 8080)]
    pub port: u16,
    /// Also serve the nodes' data folders and cores, which hold keys and are not redacted
    #[arg(long)]
    pub with_node_files: bool,
    #[command(flatten)]
    pub results: ResultsFolder,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
}
