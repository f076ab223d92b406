//! Makes another voter the leader. There is nothing to heal.

use std::time::Duration;

use async_trait::async_trait;
use harness_core::fault::{Evidence, Heal};
use harness_lab::{patience::scaled, remedy::chain};
use tokio::time::{Instant, timeout};

use crate::{
    cluster::{FaultCluster, action::ACTION_LIMIT, node::CLOSED, report::HealOutcome},
    fault::{Capability, Fault, FaultNeeds, Injection, Method, Observation},
    targeting::Targets,
};

pub static FAULT: Fault = Fault {
    summary: "transfers leadership to another voter",
    evidence: "that voter is the leader",
    heal: "nothing to heal",
    needs: FaultNeeds::system(&[Capability::Transfer, Capability::Leader]),
    targets: Targets::Successor,
    ..Fault::new("leader-transfer", &TransferMethod)
};

/// How long the system may take to name its leader.
const LEADER_LIMIT: Duration = Duration::from_secs(3);

struct TransferMethod;

#[async_trait]
impl Method for TransferMethod {
    fn heal_scripts(&self, _fault: &Injection) -> Vec<Heal> {
        Vec::new()
    }

    async fn inject(&self, fault: &Injection) -> Observation {
        let FaultCluster {
            nodes,
            capabilities,
            processes,
            ..
        } = &*fault.cluster;
        let (Some(at), Some(transfer), Some(leader)) = (
            fault.nodes.first(),
            &capabilities.transfer,
            &capabilities.leader,
        ) else {
            return Err("leadership cannot be handed over here".to_owned());
        };
        if processes.is_closed() {
            return Err(CLOSED.to_owned());
        }
        let to = &nodes[*at];
        let before = timeout(LEADER_LIMIT, leader.leader(nodes)).await;
        let before = before.ok().flatten();
        if before.as_ref().is_some_and(|before| before.name == to.name) {
            return Err(format!("{} leads already", to.name));
        }
        let seen = timeout(scaled(ACTION_LIMIT), transfer.transfer(nodes, to))
            .await
            .map_err(|_| format!("no answer within {} s", scaled(ACTION_LIMIT).as_secs()))?
            .map_err(|error| chain(&error))?;
        let before = before.map_or_else(
            || "no leader was known before".to_owned(),
            |before| format!("{} led before", before.name),
        );
        Ok(vec![Evidence {
            node: to.name.to_string(),
            text: format!("{}; {before}", seen.detail),
        }])
    }

    async fn heal(&self, fault: &Injection, _deadline: Instant) -> HealOutcome {
        let mut undone = HealOutcome::default();
        for at in &fault.nodes {
            undone.add_evidence(fault.cluster.name(*at), "nothing to heal");
        }
        undone
    }
}
