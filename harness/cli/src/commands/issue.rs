//! `harness issue`.

use harness_core::exit::Exit;

use crate::{args::issue::IssueArgs, failure::Failure};

pub fn issue(_: IssueArgs) -> Result<Exit, Failure> {
    Err(Failure::usage("not implemented"))
}
