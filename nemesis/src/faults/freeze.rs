//! Halts the node's whole machine, as a hypervisor does for a snapshot or a migration.

use async_trait::async_trait;
use harness_capabilities::Capabilities;
use harness_core::fault::Heal;
use harness_lab::{Node, machine::MachineState};
use tokio::time::Instant;

use super::shared::machine;
use crate::{
    cluster::report::HealOutcome,
    fault::{
        AtFunction, Fault, FaultNeeds, Injection, Method, NodeAbsence, Observation, Offer,
        options::WATCHED_PROCESS,
    },
};

pub static FAULT: Fault = Fault {
    summary: "halts the whole virtual machine; unlike with pause, its kernel acknowledges no packet either",
    evidence: "the machine's process is in state T, and still is before the heal",
    heal: "lets the machine continue, with its clocks jumping forward; confirmed when the node answers",
    options: &[WATCHED_PROCESS],
    needs: FaultNeeds {
        node: machine::NODE_NEEDS,
        ..FaultNeeds::NOTHING
    },
    keeps_node_down: true,
    absence: NodeAbsence::UntilHealed,
    at_function: AtFunction::WhileFrozen,
    ..Fault::new("freeze", &Freeze)
};

struct Freeze;

#[async_trait]
impl Method for Freeze {
    async fn offers(
        &self,
        _kind: &'static Fault,
        nodes: &[Node],
        _: &Capabilities,
    ) -> Vec<(String, Offer)> {
        machine::offers(nodes)
    }

    fn heal_scripts(&self, _fault: &Injection) -> Vec<Heal> {
        Vec::new()
    }

    async fn inject(&self, fault: &Injection) -> Observation {
        machine::take(fault).await?;
        machine::halt(fault, "its machine stands still").await
    }

    async fn lapsed(&self, fault: &Injection, _deadline: Instant) -> Option<String> {
        machine::lapsed(fault, MachineState::Frozen)
    }

    async fn heal(&self, fault: &Injection, deadline: Instant) -> HealOutcome {
        let undone = machine::run_again(fault, deadline).await;
        fault
            .cluster
            .release_machines(fault.id, undone.failures.is_empty());
        undone
    }
}
