//! Recognises the death of a process at a breakpoint of the harness.
//!
//! The fault `delay` makes a goroutine call into Go's runtime, which then executes breakpoints for the agent. One that the
//! agent does not catch kills the program. Go logs that as a SIGTRAP in a function `debugCall…`, which no program calls by itself.

use std::sync::LazyLock;

use harness_core::{
    fault::FaultRecord,
    internal::{Effect, Effects},
    log::MARGIN_NS,
    meta::{NodeMeta, ProcessExit},
    verdict::CheckInput,
};
use regex::bytes::Regex;

/// The kind of the notes about such a death.
pub(crate) const NOTE: &str = "killed-by-harness";

static TRAP: LazyLock<Option<Regex>> = LazyLock::new(|| {
    Regex::new(r"SIGTRAP: trace trap\n(.*\n){1,3}goroutine .*\n(runtime\.)?debugCall").ok()
});

/// The exits of a node that a delay has caused, each with that delay.
///
/// A delay ends with its process, so it causes at most the first exit in its time. Each logged trap accounts for one exit.
pub(crate) fn exits<'a>(
    input: &CheckInput<'a>,
    node: &'a NodeMeta,
) -> Vec<(&'a ProcessExit, &'a FaultRecord)> {
    let is_delay_here = |fault: &&FaultRecord| {
        Effects::of(&fault.kind).has(Effect::HoldsThread) && fault.nodes.contains(&node.name)
    };
    let delays = input.faults.iter().filter(is_delay_here);
    let suspects: Vec<_> = delays
        .filter_map(|delay| Some((first_exit_during(input, node, delay)?, delay)))
        .collect();
    // If there are fewer traps than suspects, one of these exits is the product's, and nothing says which.
    if suspects.is_empty() || logged_traps(input, node) < suspects.len() {
        return Vec::new();
    }
    suspects
}

fn first_exit_during<'a>(
    input: &CheckInput<'_>,
    node: &'a NodeMeta,
    delay: &FaultRecord,
) -> Option<&'a ProcessExit> {
    let zero_ns = input.meta.started_on(node);
    let from_ns = zero_ns.saturating_add(delay.asked_ns?);
    let until_ns = zero_ns.saturating_add(delay.healed_ns.unwrap_or(u64::MAX));
    let during = from_ns..=until_ns.saturating_add(MARGIN_NS);
    let mut exits = node.exits.iter();
    exits.find(|exit| !exit.expected && during.contains(&exit.wall_ns))
}

fn logged_traps(input: &CheckInput<'_>, node: &NodeMeta) -> usize {
    let Some(trap) = TRAP.as_ref() else {
        return 0;
    };
    let logs = input.logs.iter().filter(|log| log.node == node.name);
    logs.map(|log| trap.find_iter(log.bytes).count()).sum()
}
