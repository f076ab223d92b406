//! Kills the system and removes its data. The heal lets the node join again (`cluster::rejoin`).

use std::sync::Arc;

use async_trait::async_trait;
use harness_core::fault::Heal;
use tokio::time::Instant;

use crate::{
    cluster::{
        FaultCluster,
        action::{Applied, Holds, LockedProcess, ProcessAction, is_down},
        node::{heal_each, heals},
        rejoin,
        report::HealOutcome,
    },
    fault::{
        Capability, ExitAfterFault, Fault, FaultNeeds, Injection, Method, Observation, OnProcess,
        WIPE_HEAL_LIMIT,
    },
    targeting::{Count, Selector, Target, Targets},
};

pub static FAULT: Fault = Fault {
    summary: "kills the system's process and removes its data, as if the disk were lost; not available with the membership workload",
    evidence: "the process and its data are gone",
    heal: "a live member removes the node by force, and it joins again; a fixed member is started again; confirmed when it serves as a member",
    needs: FaultNeeds::system(&[Capability::Wipe, Capability::Membership]),
    targets: Targets::Nodes(&TARGETS),
    keeps_node_down: true,
    changes_membership: true,
    explains_exit: ExitAfterFault::killed_before_healed,
    heal_limit: WIPE_HEAL_LIMIT,
    ..Fault::new("wipe", &WipeMethod)
};

/// A majority that lost its data could not be healed.
const TARGETS: [Target; 4] = [
    Target::Random,
    Target::Nodes(Selector::One),
    Target::Nodes(Selector::Minority(Count::Voters)),
    Target::Nodes(Selector::Leader),
];

struct WipeMethod;

#[async_trait]
impl Method for WipeMethod {
    /// The heal script wipes too, so a node that must keep its data must not be in the ledger.
    async fn permit(&self, cluster: &FaultCluster, nodes: &[usize]) -> Result<(), String> {
        for at in nodes {
            let holds = cluster.processes.holds[*at].try_lock();
            if let Some(why) = holds.ok().and_then(|holds| refusal(&holds)) {
                return Err(format!("{}: {why}", cluster.name(*at)));
            }
        }
        cluster.processes.may_wipe(nodes).await
    }

    /// A node cannot rejoin on its own; the script only leaves it clean.
    fn heal_scripts(&self, fault: &Injection) -> Vec<Heal> {
        let wipe = fault.cluster.capabilities.wipe.as_ref();
        heals(&fault.cluster.nodes, &fault.nodes, |node| {
            Some(wipe?.wipe_script(node))
        })
    }

    async fn inject(&self, fault: &Injection) -> Observation {
        OnProcess(&Self).inject(fault).await
    }

    async fn heal(&self, fault: &Injection, deadline: Instant) -> HealOutcome {
        heal_each(&fault.cluster.nodes, &fault.nodes, deadline, |at| {
            let (processes, id) = (Arc::clone(&fault.cluster.processes), fault.id);
            async move {
                let mut holds = processes.holds[at].lock().await;
                Ok(vec![processes.rejoin(at, id, &mut holds, deadline).await?])
            }
        })
        .await
    }
}

#[async_trait]
impl ProcessAction for WipeMethod {
    fn claim(&self, holds: &mut Holds, fault: u32) -> Option<Applied> {
        let refusal = refusal(holds);
        if refusal.is_none() {
            holds.wiped = Some(fault);
        }
        refusal.map(Applied::Failed)
    }

    async fn apply(&self, process: &mut LockedProcess<'_>) -> Applied {
        rejoin::wipe(&process.capabilities, process.node).await
    }
}

/// A process that another fault holds is left to that fault.
fn refusal(holds: &Holds) -> Option<String> {
    let paused = holds.frozen.first();
    let paused = paused.map(|other| format!("is paused by fault {other}"));
    holds.down.first().copied().map(is_down).or(paused)
}
