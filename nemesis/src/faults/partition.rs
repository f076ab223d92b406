//! Drops packets between nodes. The rules of all active partitions are merged by `cluster::network`.
//!
//! A boot clears the rules and counters of a node, so each step that sets or reads them waits until
//! no other fault is booting one of its nodes.

use async_trait::async_trait;
use harness_core::fault::Heal;
use harness_lab::Node;
use tokio::time::Instant;

use crate::{
    cluster::{
        NoBoot,
        network::has_table,
        nft,
        node::{check_each, heals},
        report::{HealOutcome, reason},
    },
    error::PrepareError,
    fault::{
        AtFunction, Fault, FaultNeeds, Injection, Method, Observation, options::WATCHED_PROCESS,
    },
    targeting::Targets,
};

pub static FAULT: Fault = Fault {
    summary: "drops all packets between groups of nodes, on established connections too; the controller is never cut off",
    evidence: "each node dropped packets of every peer that it is cut off from",
    heal: "removes the rules; confirmed when they are gone and every separated pair connects as it did before the load",
    options: &[WATCHED_PROCESS],
    needs: FaultNeeds {
        node: "nftables",
        traffic: true,
        ..FaultNeeds::NOTHING
    },
    targets: Targets::Sides,
    at_function: AtFunction::WhileFrozen,
    hatch: Some(0),
    ..Fault::new("partition", &Partition)
};

struct Partition;

#[async_trait]
impl Method for Partition {
    async fn check(&self, nodes: &[Node]) -> Result<(), PrepareError> {
        check_addresses(nodes)?;
        check_each(nodes, check_nftables).await
    }

    fn heal_scripts(&self, fault: &Injection) -> Vec<Heal> {
        heals(&fault.cluster.nodes, &fault.cut.nodes(), |_| {
            Some(nft::HEAL.to_owned())
        })
    }

    async fn inject(&self, fault: &Injection) -> Observation {
        let _no_boot = defer_boots(fault).await;
        let troubles = fault.cluster.network.inject(fault.id, &fault.cut).await;
        if troubles.is_empty() {
            Ok(Vec::new())
        } else {
            Err(reason(&troubles))
        }
    }

    async fn observe(&self, fault: &Injection) -> Observation {
        let _no_boot = defer_boots(fault).await;
        fault.cluster.network.observe(&fault.cut).await
    }

    async fn lapsed(&self, fault: &Injection, deadline: Instant) -> Option<String> {
        let _no_boot = tokio::time::timeout_at(deadline, defer_boots(fault))
            .await
            .ok()?;
        fault.cluster.network.lapsed(&fault.cut, deadline).await
    }

    async fn heal(&self, fault: &Injection, deadline: Instant) -> HealOutcome {
        let network = &fault.cluster.network;
        network.heal(fault.id, &fault.cut, deadline).await
    }
}

/// Covers both ends of each pair: a one-way cut counts the packets of a peer that has no rules itself.
async fn defer_boots(fault: &Injection) -> NoBoot<'_> {
    let ends: Vec<usize> = fault
        .cut
        .pairs()
        .into_iter()
        .flat_map(|(a, b)| [a, b])
        .collect();
    fault.cluster.defer_boots(&ends).await
}

fn check_addresses(nodes: &[Node]) -> Result<(), PrepareError> {
    for (at, node) in nodes.iter().enumerate() {
        if let Some(other) = nodes[..at]
            .iter()
            .find(|other| other.address == node.address)
        {
            return Err(PrepareError::SharedAddress {
                first: other.name.to_string(),
                second: node.name.to_string(),
                address: node.address,
            });
        }
    }
    Ok(())
}

async fn check_nftables(node: Node) -> Result<(), PrepareError> {
    let name = node.name.to_string();
    match has_table(&node).await {
        Ok(false) => Ok(()),
        Ok(true) => Err(PrepareError::LeftOver { node: name }),
        Err(trouble) => Err(PrepareError::NoNft {
            node: name,
            detail: trouble.text,
        }),
    }
}
