//! Arguments of `harness explain`.

#[derive(clap::Args, Debug)]
pub struct ExplainArgs {}
