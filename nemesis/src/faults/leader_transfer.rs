//! Makes another voter the leader. There is nothing to heal.

use std::time::Duration;

use async_trait::async_trait;
use harness_core::fault::{Evidence, Heal};
use tokio::time::{Instant, timeout};

use crate::{
    cluster::{
        Cluster,
        action::ACTION_LIMIT,
        node::CLOSED,
        report::{Undone, with_sources},
    },
    fault::{Capability, Fault, Injection, Method, Needs, Observation},
    target::Targets,
};

pub static FAULT: Fault = Fault {
    summary: "transfers leadership to another voter",
    evidence: "that voter is the leader",
    heal: "nothing to heal",
    needs: Needs::system(&[Capability::Transfer, Capability::Leader]),
    targets: Targets::Successor,
    ..Fault::new("leader-transfer", &Transfer)
};

/// How long the system may take to name its leader.
const LEADER_LIMIT: Duration = Duration::from_secs(3);

struct Transfer;

#[async_trait]
impl Method for Transfer {
    fn heal_scripts(&self, _fault: &Injection) -> Vec<Heal> {
        Vec::new()
    }

    async fn inject(&self, fault: &Injection) -> Observation {
        let Cluster {
            nodes,
            can,
            processes,
            ..
        } = &*fault.cluster;
        let (Some(at), Some(transfer), Some(knows)) =
            (fault.nodes.first(), &can.transfer, &can.leader)
        else {
            return Err("leadership cannot be handed over here".to_owned());
        };
        if processes.is_closed() {
            return Err(CLOSED.to_owned());
        }
        let to = &nodes[*at];
        let before = timeout(LEADER_LIMIT, knows.leader(nodes)).await;
        let before = before.ok().flatten();
        if before.as_ref().is_some_and(|before| before.name == to.name) {
            return Err(format!("{} leads already", to.name));
        }
        let seen = timeout(ACTION_LIMIT, transfer.transfer(nodes, to))
            .await
            .map_err(|_| format!("no answer within {} s", ACTION_LIMIT.as_secs()))?
            .map_err(|error| with_sources(&error))?;
        let before = before.map_or_else(
            || "no leader was known before".to_owned(),
            |before| format!("{} led before", before.name),
        );
        Ok(vec![Evidence {
            node: to.name.to_string(),
            text: format!("{}; {before}", seen.detail),
        }])
    }

    async fn heal(&self, fault: &Injection, _deadline: Instant) -> Undone {
        let mut undone = Undone::default();
        for at in &fault.nodes {
            undone.saw(fault.cluster.name(*at), "nothing to heal");
        }
        undone
    }
}
