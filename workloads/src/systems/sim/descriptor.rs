//! The simulation's options and workloads.

use std::sync::Arc;

use harness_config::options::{OptionError, OptionSpec, Type, Values};
use serde_json::json;

use super::{Sim, SimBug};
use crate::{
    systems::{Configured, SystemDescriptor},
    workload,
};

pub static DESCRIPTOR: SystemDescriptor = SystemDescriptor {
    simulated: true,
    options: OPTIONS,
    workloads: workload::BUILT_IN,
    ..SystemDescriptor::new(
        "sim",
        "a SIMULATION that needs no lab, for testing the harness",
        configure,
    )
};

const OPTIONS: &[OptionSpec] = &[OptionSpec::new(
    "plant",
    Type::Text("BUG"),
    "A bug to plant: lost-write, stale-read, vanished-element, broken-total; half-join, lost-member, resurrection, ghost-after-remove",
)];

fn configure(values: &mut Values) -> Result<Configured, OptionError> {
    let name = values.text("plant");
    let plant: Option<SimBug> = values.parse("plant")?;
    if let (Some(name), Some(plant), Some(workload)) = (name, plant, values.text("workload"))
        && !plant.workloads().contains(&workload)
        && values
            .text(workload::membership::data::OPTION)
            .is_none_or(|data| !plant.workloads().contains(&data))
    {
        let others = plant.workloads().join(" or --workload ");
        let message =
            format!("the workload {workload} cannot show {name}; add --workload {others}");
        return Err(OptionError::new("plant", message));
    }
    Ok(Configured {
        software: None,
        stored: json!({ "plant": name }),
        make: Arc::new(move |_, seed| Arc::new(Sim::new(seed, plant))),
    })
}
