//! `harness replay`.

use harness_core::exit::Exit;

use crate::{args::replay::ReplayArgs, failure::Failure};

pub fn replay(_: ReplayArgs) -> Result<Exit, Failure> {
    Err(Failure::usage("not implemented"))
}
