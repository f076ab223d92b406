//! For faults that halt a node's machine from outside, until their heal.
//!
//! Meanwhile the node counts as booting, so that other faults wait for it.

use std::{sync::Arc, time::Duration};

use harness_core::fault::Evidence;
use harness_lab::{
    Node,
    machine::{Machine, MachineState},
    patience::scaled,
    remedy::chain,
};
use tokio::time::{Instant, sleep};

use crate::{
    cluster::{
        node::{CLOSED, heal_each, run_machine},
        report::HealOutcome,
    },
    fault::{Injection, Observation, Offer, script::Lack},
};

pub(crate) const NODE_NEEDS: &str = "a virtual machine (--provider qemu)";
/// How long a machine may take to stand still.
const HALT_LIMIT: Duration = Duration::from_secs(5);
const HALT_PAUSE: Duration = Duration::from_millis(2);

pub(crate) fn offers(nodes: &[Node]) -> Vec<(String, Offer)> {
    let offer = |node: &Node| match node.machine {
        Some(_) => Offer::Offered(None),
        None => Offer::Lacking(Lack {
            reason: "it is no virtual machine that the harness runs".to_owned(),
            remedy: Some("give the run --provider qemu".to_owned()),
        }),
    };
    nodes
        .iter()
        .map(|node| (node.name.to_string(), offer(node)))
        .collect()
}

/// The fault's nodes, each with its machine.
pub(crate) fn machines(fault: &Injection) -> impl Iterator<Item = (&Node, &Arc<dyn Machine>)> {
    let nodes = fault.nodes.iter().map(|at| &fault.cluster.nodes[*at]);
    nodes.filter_map(|node| Some((node, node.machine.as_ref()?)))
}

/// Waits until no other fault has these machines, and takes them for this one.
pub(crate) async fn take(fault: &Injection) -> Result<(), String> {
    fault.cluster.hold_machines(fault.id, &fault.nodes).await;
    if fault.cluster.processes.is_closed() {
        return Err(CLOSED.to_owned());
    }
    Ok(())
}

/// Freezes all machines at one instant. The evidence calls that `effect`.
pub(crate) async fn halt(fault: &Injection, effect: &str) -> Observation {
    let (began, mut evidence) = (Instant::now(), Vec::new());
    for (node, machine) in machines(fault) {
        machine.freeze().map_err(|error| chain(&error))?;
        let text = match fault.nodes.len() {
            1 => effect.to_owned(),
            _ => format!(
                "{effect}, {} µs after the instant for all",
                began.elapsed().as_micros()
            ),
        };
        let node = node.name.to_string();
        evidence.push(Evidence { node, text });
    }
    for (node, machine) in machines(fault) {
        while machine.state() != MachineState::Frozen {
            if began.elapsed() >= scaled(HALT_LIMIT) {
                return Err(format!("{}: its machine does not stand still", node.name));
            }
            sleep(HALT_PAUSE).await;
        }
    }
    Ok(evidence)
}

/// Why the fault is no longer in effect, if a machine has left the state that the fault put it in.
pub(crate) fn lapsed(fault: &Injection, expected: MachineState) -> Option<String> {
    let (node, _) = machines(fault).find(|(_, machine)| machine.state() != expected)?;
    Some(format!(
        "{}: something else started or ended its machine",
        node.name
    ))
}

/// Runs the machines again, if this fault has them. The caller gives them back once they are fit for other faults.
pub(crate) async fn run_again(fault: &Injection, deadline: Instant) -> HealOutcome {
    let cluster = &fault.cluster;
    if !cluster.holds_machines(fault.id) {
        return HealOutcome::default();
    }
    heal_each(&cluster.nodes, &fault.nodes, deadline, |at| {
        let node = cluster.nodes[at].clone();
        async move { Ok(vec![run_machine(&node).await?]) }
    })
    .await
}
