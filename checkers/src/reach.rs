//! Finds nodes that were unreachable or whose data was not collected, which checkers cannot judge.
//!
//! Runs of the first release do not record this. There, a node counts as not collected if it ran to the end
//! and lacks data that other nodes have.

use std::collections::BTreeSet;

use harness_core::{
    membership::{self, ChangeKind},
    meta::{
        Meta, NodeData, NodeMeta, Outage,
        record::{MembershipSettings, RunSettings},
    },
    order::InsertAll,
    verdict::CheckInput,
};

use crate::damage::NodeDamage;

/// The systems under test keep three voters and tolerate the loss of one.
const VOTERS: usize = 3;
/// The phase in which nodes are read.
const COLLECT: &str = "collect";

/// A time of the run in few digits: `2.5 s`, `106 s`.
pub(crate) fn seconds(time_ns: u64) -> String {
    const NS: u64 = 1_000_000_000;
    let tenths = time_ns.saturating_add(NS / 20) / (NS / 10);
    match (tenths / 10, tenths % 10) {
        (whole @ 0..10, tenth @ 1..) => format!("{whole}.{tenth} s"),
        (whole, _) => format!("{whole} s"),
    }
}

/// False if the run ended before the phase `collect` finished.
pub(crate) fn was_collected(meta: &Meta) -> bool {
    let collect = meta.phase(COLLECT);
    meta.phases.is_empty() || collect.is_some_and(|phase| phase.end_ns.is_some())
}

/// The nodes from which `what` was not collected, each with the reason.
pub(crate) fn unread<'a>(input: &CheckInput<'a>, what: NodeData) -> Vec<(&'a str, String)> {
    let meta = input.meta;
    if meta.simulated {
        return Vec::new();
    }
    let has = |node: &NodeMeta| match what {
        NodeData::Exits | NodeData::CoreDumps => !node.exits.is_empty(),
        NodeData::Logs => input.logs.iter().any(|log| log.node == node.name),
    };
    let others_have = match what {
        NodeData::Exits | NodeData::CoreDumps => was_ended(meta),
        NodeData::Logs => meta.nodes.iter().any(has),
    };
    let lived = lived_to_the_end(input);
    let why = |node: &'a NodeMeta| {
        if let Some(unread) = node.unread.iter().find(|unread| unread.what == what) {
            return Some(unread.why.clone());
        }
        if has(node) {
            return None;
        }
        if !was_collected(meta) {
            return Some("the run ended before collection".to_owned());
        }
        let is_missing = others_have && lived.contains(node.name.as_str());
        is_missing.then(|| "the run has this data only for other nodes".to_owned())
    };
    let nodes = meta.nodes.iter();
    nodes
        .filter_map(|node| Some((node.name.as_str(), why(node)?)))
        .collect()
}

/// Whether the harness stopped the system at the end, so that every node that ran it has an exit record.
fn was_ended(meta: &Meta) -> bool {
    let Some(collect) = meta.phase(COLLECT) else {
        return false;
    };
    let from_ns = meta.started_wall_ns.saturating_add_signed(collect.start_ns);
    meta.nodes.iter().any(|node| {
        let offset_ns = node.clock_offset_ns.unwrap_or(0).wrapping_neg();
        let mut exits = node.exits.iter();
        exits.any(|exit| exit.wall_ns.saturating_add_signed(offset_ns) >= from_ns)
    })
}

/// Nodes that certainly ran the system when the load ended: initial members that no remove targeted.
fn lived_to_the_end(input: &CheckInput<'_>) -> BTreeSet<String> {
    let live = RunSettings::of(input.meta).live_nodes;
    let initial = MembershipSettings::of(input.meta).initial_members;
    let mut nodes: BTreeSet<String> = [live, initial].into_iter().flatten().flatten().insert_all();
    for operation in &input.history.operations {
        for (kind, _, member) in membership::changes_in(operation) {
            if kind == ChangeKind::Remove {
                nodes.remove(member.as_str());
            }
        }
    }
    nodes
}

/// How many of its nodes a cluster can do without. Systems under test have three voters, or fewer members.
pub(crate) fn bearable_losses(node_count: usize) -> usize {
    usize::from(node_count >= VOTERS)
}

/// Why the node's availability after `from_ns` cannot be judged: it was unreachable, was rebooted without
/// its system or refuses a damaged file, or so many others were gone that quorum may have been lost.
pub(crate) fn out_of_reach(input: &CheckInput<'_>, node: &str, from_ns: u64) -> Option<String> {
    let nodes = &input.meta.nodes;
    let gone = |node: &NodeMeta| {
        let matters = |outage: &&Outage| {
            outage.restarted || outage.until_ns.is_none_or(|until_ns| until_ns >= from_ns)
        };
        let outage = node.outages.iter().rfind(matters);
        let outage = outage.map(|outage| describe_outage(&node.name, outage));
        outage.or_else(|| NodeDamage::of(input, &node.name)?.lasting_refusal())
    };
    let known = nodes.iter().find(|known| known.name == node)?;
    if let Some(why) = gone(known) {
        return Some(why);
    }
    let others: Vec<String> = nodes.iter().filter_map(gone).collect();
    if others.len() > bearable_losses(nodes.len()) {
        return Some(format!("{}: there may be no majority", others.join(", ")));
    }
    // Missing data implies a lost connection only if the run got as far as collecting.
    let unread = unread(input, NodeData::Exits);
    let is_unread = was_collected(input.meta) && unread.iter().any(|(name, _)| *name == node);
    is_unread.then(|| format!("{node} could not be read when the run was over"))
}

/// `n2 has not answered since 106 s`.
pub(crate) fn describe_outage(node: &str, outage: &Outage) -> String {
    let from = seconds(outage.from_ns);
    match outage.until_ns {
        None => format!("{node} has not answered since {from}"),
        Some(until_ns) if outage.restarted => format!(
            "{node} was restarted between {from} and {}, and not by the harness",
            seconds(until_ns)
        ),
        Some(until_ns) => format!("{node} did not answer from {from} to {}", seconds(until_ns)),
    }
}

#[cfg(test)]
mod tests {
    use super::seconds;

    #[test]
    fn times_have_as_many_digits_as_matter() {
        for (ms, shown) in [
            (0, "0 s"),
            (2_040, "2 s"),
            (2_460, "2.5 s"),
            (9_990, "10 s"),
            (106_400, "106 s"),
        ] {
            assert_eq!(seconds(ms * 1_000_000), shown);
        }
    }
}
