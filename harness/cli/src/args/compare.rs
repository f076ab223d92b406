//! Arguments of `harness compare`.

#[derive(clap::Args, Debug)]
pub struct CompareArgs {}
