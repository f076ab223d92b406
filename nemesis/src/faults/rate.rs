//! Limits the bandwidth to other nodes.

use harness_lab::doctor::KernelFeature;

use super::shared::traffic::{BURST_BYTES, HtbClass, QUEUE, check_queue, queue};
use crate::fault::{
    AtFunction, Fault, FaultNeeds,
    options::{FaultOptions, OptionType, option},
    script::{ScriptEnv, Scripted, Scripts},
};

pub static FAULT: Fault = Fault {
    summary: "limits the bandwidth to other nodes; the controller's traffic is not affected",
    evidence: "the limit delayed packets to other nodes",
    heal: "removes the queue discipline and the rules; confirmed when both are gone",
    needs: FaultNeeds {
        node: "tc, nftables, a kernel with sch_htb",
        kernel: &[KernelFeature::Htb],
        traffic: true,
        ..FaultNeeds::NOTHING
    },
    options: &[option(
        "bw",
        OptionType::Bandwidth,
        "256kbit",
        "total bandwidth to all other nodes",
    )],
    exclusive: Some(QUEUE),
    at_function: AtFunction::WhileFrozen,
    ..Fault::of_scripts("rate", &SCRIPTS)
};

static SCRIPTS: Scripted = Scripted {
    check,
    render,
    recheck: Some(str::to_owned),
};

/// How many packets wait in a limited class before more are dropped.
const QUEUE_PACKETS: u32 = 200;

fn check(env: &ScriptEnv) -> String {
    let without = "lacks \"the kernel has no htb ($(echo \"$said\" | head -n 1))\" 'use a kernel with sch_htb'";
    check_queue("htb", "", without, env)
}

fn render(options: &FaultOptions, fault: u32, env: &ScriptEnv) -> Scripts {
    let bits = options.number("bw");
    let class = HtbClass {
        rate: format!(
            "rate {bits}bit burst {BURST_BYTES}b cburst {BURST_BYTES}b quantum {BURST_BYTES}"
        ),
        leaf: format!("pfifo limit {QUEUE_PACKETS}"),
        description: format!("a class of {bits} bit/s"),
        must_wait: true,
    };
    queue(&class, fault, env)
}
