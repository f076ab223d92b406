//! Arguments of `harness replay`.

#[derive(clap::Args, Debug)]
pub struct ReplayArgs {}
