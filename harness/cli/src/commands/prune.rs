//! `harness prune`.

use harness_core::exit::Exit;

use crate::{args::prune::PruneArgs, failure::Failure};

pub fn prune(_: PruneArgs) -> Result<Exit, Failure> {
    Err(Failure::usage("not implemented"))
}
