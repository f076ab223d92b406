//! Duplicates packets to other nodes.

use super::shared::netem;
use crate::fault::{
    Fault,
    options::{Options, Shape, option},
    script::{Place, Scripted, Scripts},
};

pub static FAULT: Fault = Fault {
    summary: "duplicates some packets to other nodes",
    options: &[option("share", Shape::Share, "10%", "share of the packets")],
    ..netem::fault("duplicate", &SCRIPTS)
};

static SCRIPTS: Scripted = Scripted {
    check: netem::check,
    render,
    recheck: Some(str::to_owned),
};

fn render(options: &Options, fault: u32, place: &Place) -> Scripts {
    let share = options.number("share");
    let effect = netem::Effect {
        netem: format!("netem duplicate {share}%"),
        relay: format!("duplicate {share}"),
        description: format!("{share} % of it twice"),
        affected: "went out twice",
    };
    netem::render(&effect, fault, place)
}
