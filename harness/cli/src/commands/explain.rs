//! `harness explain`.

use harness_core::exit::Exit;

use crate::{args::explain::ExplainArgs, failure::Failure};

pub fn explain(_: ExplainArgs) -> Result<Exit, Failure> {
    Err(Failure::usage("not implemented"))
}
