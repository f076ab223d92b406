//! Reorders packets to other nodes: some are sent at once and overtake the delayed rest.

use super::shared::netem;
use crate::fault::{
    Fault,
    options::{FaultOptions, OptionType, option},
    script::{ScriptEnv, Scripts},
};

pub static FAULT: Fault = Fault {
    summary: "reorders packets to other nodes: some are sent at once, the rest are delayed",
    options: &[
        netem::share("25%"),
        option(
            "delay",
            OptionType::Time,
            "50ms",
            "delay of the other packets",
        ),
    ],
    ..netem::fault("reorder", &netem::scripted(render))
};

fn render(options: &FaultOptions, fault: u32, env: &ScriptEnv) -> Scripts {
    let share = options.number("share");
    let delay = options.number("delay");
    let effect = netem::NetemEffect {
        netem: format!("netem delay {delay}ms reorder {share}%"),
        relay: format!("reorder {share} {delay}"),
        description: format!("{share} % of it at once and the rest {delay} ms late"),
        affected: "overtook the others",
    };
    netem::render(&effect, fault, env)
}
