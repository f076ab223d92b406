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
    #[command(flatten)]
    pub results: super::ResultsFolder,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
}
