//! Duplicates packets to other nodes.

use super::shared::netem;
use crate::fault::{
    Fault,
    options::{FaultOptions, OptionType, option},
    script::{ScriptEnv, Scripted, Scripts},
};

pub static FAULT: Fault = Fault {
    summary: "duplicates some packets to other nodes",
    options: &[option(
        "share",
        OptionType::Share,
        "10%",
        "share of the packets",
    )],
    ..netem::fault("duplicate", &SCRIPTS)
};

static SCRIPTS: Scripted = Scripted {
    check: netem::check,
    render,
    recheck: Some(str::to_owned),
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
