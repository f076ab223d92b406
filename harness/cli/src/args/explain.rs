//! Arguments of `harness explain`.

#[derive(clap::Args, Debug)]
#[command(after_help = "Examples:
  harness explain no-ghost
  harness explain 254
  harness explain partition
  harness explain G-single")]
pub struct ExplainArgs {
    /// An invariant, exit code, fault, anomaly, checker or term of the report [default: list them all]
    pub name: Vec<String>,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
}
