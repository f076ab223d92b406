//! Arguments of `harness export`.

#[derive(clap::Args, Debug)]
pub struct ExportArgs {}
