//! `harness export`.

use harness_core::exit::Exit;

use crate::{args::export::ExportArgs, failure::Failure};

pub fn export(_: ExportArgs) -> Result<Exit, Failure> {
    Err(Failure::usage("not implemented"))
}
