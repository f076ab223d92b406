//! `harness scenario`.

use harness_core::exit::Exit;

use crate::{args::scenario::ScenarioArgs, failure::Failure};

pub fn scenario(_: ScenarioArgs) -> Result<Exit, Failure> {
    Err(Failure::usage("not implemented"))
}
