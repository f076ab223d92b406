//! Flips bits in packets to other nodes.

use super::shared::netem;
use crate::fault::{
    Fault,
    options::FaultOptions,
    script::{ScriptEnv, Scripts},
};

pub static FAULT: Fault = Fault {
    summary: "flips a bit in some packets to other nodes; most of them fail their checksum and are dropped",
    options: &[netem::share("10%")],
    ..netem::fault("corrupt", &netem::scripted(render))
};

fn render(options: &FaultOptions, fault: u32, env: &ScriptEnv) -> Scripts {
    let share = options.number("share");
    let effect = netem::NetemEffect {
        netem: format!("netem corrupt {share}%"),
        relay: format!("corrupt {share}"),
        description: format!("{share} % of it with a bit flipped"),
        affected: "had a bit flipped",
    };
    netem::render(&effect, fault, env)
}
