//! Delays packets to other nodes.

use super::shared::netem;
use crate::fault::{
    Fault,
    options::{FaultOptions, OptionType, option},
    script::{ScriptEnv, Scripts},
};

pub static FAULT: Fault = Fault {
    summary: "delays packets to other nodes; the controller's traffic is not affected",
    options: &[
        option("delay", OptionType::Time, "100ms", "added delay"),
        option("jitter", OptionType::Time, "20ms", "variation of the delay"),
    ],
    ..netem::fault("slow", &netem::scripted(render))
};

fn render(options: &FaultOptions, fault: u32, env: &ScriptEnv) -> Scripts {
    let delay = options.number("delay");
    let jitter = options.number("jitter");
    let effect = netem::NetemEffect {
        netem: format!("netem delay {delay}ms {jitter}ms"),
        relay: format!("slow {delay} {jitter}"),
        description: format!("{delay} ms late, and up to {jitter} ms more or less"),
        affected: "came late",
    };
    netem::render(&effect, fault, env)
}
