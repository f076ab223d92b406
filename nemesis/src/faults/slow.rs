//! Delays packets to other nodes.

use super::shared::netem;
use crate::fault::{
    Fault,
    options::{Options, Shape, option},
    script::{Place, Scripted, Scripts},
};

pub static FAULT: Fault = Fault {
    summary: "what the node sends to other nodes comes late; the controller's does not",
    options: &[
        option("delay", Shape::Time, "100ms", "how late"),
        option("jitter", Shape::Time, "20ms", "by how much that varies"),
    ],
    ..netem::fault("slow", &SCRIPTS)
};

static SCRIPTS: Scripted = Scripted {
    check: netem::check,
    render,
    recheck: Some(str::to_owned),
};

fn render(options: &Options, fault: u32, place: &Place) -> Scripts {
    let delay = options.number("delay");
    let jitter = options.number("jitter");
    let effect = netem::Effect {
        netem: format!("netem delay {delay}ms {jitter}ms"),
        relay: format!("slow {delay} {jitter}"),
        description: format!("{delay} ms late, and up to {jitter} ms more or less"),
        affected: "came late",
    };
    netem::render(&effect, fault, place)
}
