//! Arguments of `harness shrink`.

#[derive(clap::Args, Debug)]
pub struct ShrinkArgs {}
