//! Turns the node's machine off. The heal boots it, restores its partitions and its guard, and starts the system.

use std::time::Duration;

use async_trait::async_trait;
use harness_capabilities::Capabilities;
use harness_core::fault::Heal;
use harness_lab::{Node, machine::MachineState, remedy::chain};
use tokio::time::Instant;

use super::shared::machine;
use crate::{
    cluster::{action::HeldState, report::HealOutcome},
    fault::{
        AtFunction, Capability, Fault, FaultNeeds, Injection, Method, NodeAbsence, Observation,
        Offer, options::WATCHED_PROCESS,
    },
};

pub static FAULT: Fault = Fault {
    summary: "cuts the power of virtual machines, at one instant; what their kernels have not written to the disk is lost",
    evidence: "the machine's process is gone, and still is before the heal",
    heal: "turns the machine on and starts the system; confirmed when its process runs",
    options: &[WATCHED_PROCESS],
    needs: FaultNeeds {
        node: machine::NODE_NEEDS,
        ..FaultNeeds::system(&[Capability::Start])
    },
    keeps_node_down: true,
    absence: NodeAbsence::UntilHealed,
    at_function: AtFunction::WhileFrozen,
    heal_limit: Duration::from_secs(120),
    ..Fault::new("power-cut", &PowerCut)
};

struct PowerCut;

#[async_trait]
impl Method for PowerCut {
    async fn offers(
        &self,
        _kind: &'static Fault,
        nodes: &[Node],
        _: &Capabilities,
    ) -> Vec<(String, Offer)> {
        machine::offers(nodes)
    }

    fn heal_scripts(&self, fault: &Injection) -> Vec<Heal> {
        let processes = &fault.cluster.processes;
        processes.heal_scripts(fault.id, HeldState::Down, &fault.nodes)
    }

    async fn inject(&self, fault: &Injection) -> Observation {
        machine::take(fault).await?;
        let (processes, mut ran) = (&fault.cluster.processes, Vec::new());
        for at in &fault.nodes {
            ran.push(processes.may_run(*at).await);
        }
        let evidence = machine::halt(fault, "its power is cut").await?;
        for (_, machine) in machine::machines(fault) {
            machine.power_off().await.map_err(|error| chain(&error))?;
        }
        for (node, _) in machine::machines(fault) {
            // A machine that is off sends no reset, so calls on its sessions would wait for a timeout.
            node.transport.close().await;
        }
        for (at, ran) in fault.nodes.iter().zip(ran) {
            processes.hold_after_boot(*at, fault.id, ran).await;
        }
        Ok(evidence)
    }

    async fn lapsed(&self, fault: &Injection, _deadline: Instant) -> Option<String> {
        machine::lapsed(fault, MachineState::Off)
    }

    async fn heal(&self, fault: &Injection, deadline: Instant) -> HealOutcome {
        let cluster = &fault.cluster;
        let mut undone = machine::run_again(fault, deadline).await;
        let are_back = undone.failures.is_empty();
        if are_back && cluster.holds_machines(fault.id) {
            cluster.network.restore_rules(&fault.nodes).await;
            cluster.guards.rearm(&fault.nodes).await;
        }
        cluster.release_machines(fault.id, are_back);
        if are_back {
            let processes = &cluster.processes;
            undone.extend(
                processes
                    .heal(fault.id, HeldState::Down, &fault.nodes, deadline)
                    .await,
            );
        }
        undone
    }
}
