//! Arguments of `harness serve`.

#[derive(clap::Args, Debug)]
pub struct ServeArgs {}
