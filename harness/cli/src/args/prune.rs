//! Arguments of `harness prune`.

#[derive(clap::Args, Debug)]
pub struct PruneArgs {}
