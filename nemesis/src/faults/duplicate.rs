//! Duplicates packets to other nodes.

use super::shared::netem;
use crate::fault::{
    Fault,
    options::FaultOptions,
    script::{ScriptEnv, Scripts},
};

pub static FAULT: Fault = Fault {
    summary: "duplicates some packets to other nodes",
    options: &[netem::share("10%")],
    ..netem::fault("duplicate", &netem::scripted(render))
};

fn render(options: &FaultOptions, fault: u32, env: &ScriptEnv) -> Scripts {
    let share = options.number("share");
    let effect = netem::NetemEffect {
        netem: format!("netem duplicate {share}%"),
        relay: format!("duplicate {share}"),
        description: format!("{share} % of it twice"),
        affected: "went out twice",
    };
    netem::render(&effect, fault, env)
}
