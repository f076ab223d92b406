//! Arguments of `harness explain`.

#[derive(clap::Args, Debug)]
#[command(after_help = "Examples:
  harness explain no-ghost
  harness explain 254
  harness explain partition
  harness explain G-single")]
pub struct ExplainArgs {
    /// An invariant, exit code, fault, anomaly, checker, term of the report or id of a signature [default: list them all]
    pub name: Vec<String>,
    /// Folder that contains runs/, in which a signature is looked up
    #[arg(
        long,
        env = "HARNESS_RESULTS",
        value_name = "DIR",
        default_value = "results"
    )]
    pub results: std::path::PathBuf,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
}
