//! `harness campaign`.

use harness_core::exit::Exit;

use crate::{args::campaign::CampaignArgs, failure::Failure};

pub fn campaign(_: CampaignArgs) -> Result<Exit, Failure> {
    Err(Failure::usage("not implemented"))
}
