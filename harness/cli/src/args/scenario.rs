//! Arguments of `harness scenario`.

#[derive(clap::Args, Debug)]
pub struct ScenarioArgs {}
