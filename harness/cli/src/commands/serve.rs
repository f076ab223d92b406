//! `harness serve`.

use harness_core::exit::Exit;

use crate::{args::serve::ServeArgs, failure::Failure};

pub fn serve(_: ServeArgs) -> Result<Exit, Failure> {
    Err(Failure::usage("not implemented"))
}
