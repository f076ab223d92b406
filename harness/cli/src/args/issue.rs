//! Arguments of `harness issue`.

#[derive(clap::Args, Debug)]
pub struct IssueArgs {}
