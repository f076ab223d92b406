//! `harness shrink`.

use harness_core::exit::Exit;

use crate::{args::shrink::ShrinkArgs, failure::Failure};

pub fn shrink(_: ShrinkArgs) -> Result<Exit, Failure> {
    Err(Failure::usage("not implemented"))
}
