//! Arguments of `harness campaign`.

#[derive(clap::Args, Debug)]
pub struct CampaignArgs {}
