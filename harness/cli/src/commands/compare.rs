//! `harness compare`.

use harness_core::exit::Exit;

use crate::{args::compare::CompareArgs, failure::Failure};

pub fn compare(_: CompareArgs) -> Result<Exit, Failure> {
    Err(Failure::usage("not implemented"))
}
