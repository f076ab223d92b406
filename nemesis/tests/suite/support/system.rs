//! The capabilities of the fake system on the simulated nodes.

use std::{path::PathBuf, time::Duration};

use async_trait::async_trait;
use harness_capabilities::{
    CapabilityError, ChangeError, DataFolder, Invitation, Kill, Leader, Membership, Pause,
    ProcessEvidence, Program, Start, Stop, Transfer, Wipe,
};
use harness_lab::Node;

use super::{NodeBehaviour, Sim, SimNode, SimTransport};

#[async_trait]
impl Program for SimSystem {
    fn program(&self) -> PathBuf {
        "/usr/bin/sim".into()
    }

    async fn newest_process(&self, node: &Node) -> Result<Option<u32>, CapabilityError> {
        Ok(self.0.world().nodes[node.ordinal].newest)
    }
}

/// The fake system, with one process per node.
pub struct SimSystem(pub(super) Sim);

impl SimSystem {
    async fn act(
        &self,
        node: &Node,
        what: &str,
        change: impl FnOnce(&mut SimNode, u32) -> Result<Option<u32>, &'static str> + Send,
    ) -> Result<ProcessEvidence, CapabilityError> {
        let sim = &self.0;
        let transport = SimTransport {
            sim: sim.clone(),
            at: node.ordinal,
            name: node.name.to_string(),
        };
        transport.answer().await?;
        let mut world = sim.world();
        world.next_pid += 1;
        let fresh = world.next_pid;
        world.trace.push(format!("{} {what}", node.name));
        match change(&mut world.nodes[node.ordinal], fresh) {
            Ok(pid) => Ok(ProcessEvidence {
                pid,
                detail: format!("process {} {what}", pid.unwrap_or_default()),
            }),
            Err(detail) => Err(CapabilityError::Failed {
                what: what.to_owned(),
                node: node.name.to_string(),
                detail: detail.to_owned(),
            }),
        }
    }
}

#[async_trait]
impl Start for SimSystem {
    async fn start(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
        self.act(node, "started", |node, fresh| match node.behaviour {
            NodeBehaviour::WontStart => Err("exit code 1"),
            _ => {
                node.pid = node.pid.or(Some(fresh));
                Ok(node.pid)
            }
        })
        .await
    }

    fn start_script(&self, _node: &Node) -> String {
        "start-it".to_owned()
    }

    async fn is_running(&self, node: &Node) -> Result<bool, CapabilityError> {
        Ok(self.0.world().nodes[node.ordinal].pid.is_some())
    }

    fn waits_for_cold_start(&self, _node: &Node) -> bool {
        self.0.world().needs_cold_start
    }

    fn cold_start_limit(&self) -> Duration {
        Duration::from_secs(if self.0.world().needs_cold_start {
            90
        } else {
            0
        })
    }
}

#[async_trait]
impl Stop for SimSystem {
    async fn stop(
        &self,
        node: &Node,
        _at_ns: Option<i64>,
    ) -> Result<ProcessEvidence, CapabilityError> {
        self.act(node, "stopped", |node, _| match node.behaviour {
            NodeBehaviour::SlowToStop => Err("still there"),
            _ => Ok(node.pid.take()),
        })
        .await
    }
}

#[async_trait]
impl Kill for SimSystem {
    async fn kill(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
        self.act(node, "killed", |node, _| Ok(node.pid.take()))
            .await
    }
}

#[async_trait]
impl Pause for SimSystem {
    async fn pause(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
        self.act(node, "paused", |node, _| {
            node.frozen = node.pid.is_some();
            Ok(node.pid)
        })
        .await
    }

    async fn resume(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
        self.act(node, "resumed", |node, _| {
            node.frozen = false;
            Ok(node.pid)
        })
        .await
    }

    fn resume_script(&self, _node: &Node) -> String {
        "resume-it".to_owned()
    }
}

#[async_trait]
impl Leader for SimSystem {
    async fn leader(&self, nodes: &[Node]) -> Option<Node> {
        self.0.world().leader.map(|at| nodes[at].clone())
    }

    async fn voters(&self, nodes: &[Node]) -> Option<Vec<Node>> {
        let voters = self.0.world().voters.clone();
        voters.map(|voters| voters.into_iter().map(|at| nodes[at].clone()).collect())
    }
}

#[async_trait]
impl Wipe for SimSystem {
    async fn wipe(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
        self.act(node, "wiped", |node, _| {
            node.wiped = true;
            Ok(node.pid.take())
        })
        .await
    }

    fn wipe_script(&self, _node: &Node) -> String {
        "wipe-it".to_owned()
    }
}

#[async_trait]
impl Transfer for SimSystem {
    async fn transfer(
        &self,
        _nodes: &[Node],
        to: &Node,
    ) -> Result<ProcessEvidence, CapabilityError> {
        self.0.world().leader = Some(to.ordinal);
        self.act(to, "leads", |node, _| Ok(node.pid)).await
    }
}

/// As in a real cluster, a member cannot join again, and a node that is down cannot admit another.
#[async_trait]
impl Membership for SimSystem {
    async fn stand_by(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
        self.act(node, "stands by", |node, _| Ok(node.pid)).await
    }

    async fn invite(
        &self,
        via: &Node,
        _member: &Node,
        _deadline: Duration,
    ) -> Result<Invitation, ChangeError> {
        self.member(via)?;
        Ok(Invitation { token: None })
    }

    async fn join(
        &self,
        via: &Node,
        member: &Node,
        _invitation: &Invitation,
        _deadline: Duration,
    ) -> Result<(), ChangeError> {
        self.member(via)?;
        let mut world = self.0.world();
        let name = member.name.to_string();
        if world.members.contains(&name) {
            return Err(no("it is a member already"));
        }
        world.trace.push(format!("{name} joined"));
        world.members.push(name);
        let node = &mut world.nodes[member.ordinal];
        (node.wiped, node.pid) = (false, Some(500));
        Ok(())
    }

    async fn remove(
        &self,
        via: &Node,
        member: &Node,
        force: bool,
        _deadline: Duration,
    ) -> Result<(), ChangeError> {
        self.member(via)?;
        let mut world = self.0.world();
        world
            .trace
            .push(format!("{} removed, by force {force}", member.name));
        world.members.retain(|name| *name != member.name.as_str());
        Ok(())
    }

    async fn list(&self, via: &Node, _deadline: Duration) -> Result<Vec<String>, ChangeError> {
        self.member(via)?;
        Ok(self.0.world().members.clone())
    }

    async fn can_access_data(&self, node: &Node, _deadline: Duration) -> Result<bool, ChangeError> {
        Ok(self.member(node).is_ok())
    }
}

impl SimSystem {
    fn member(&self, node: &Node) -> Result<(), ChangeError> {
        let world = self.0.world();
        let there = &world.nodes[node.ordinal];
        match there.pid.is_some() && !there.wiped && there.behaviour == NodeBehaviour::Healthy {
            true => Ok(()),
            false => Err(no("not listening")),
        }
    }
}

fn no(message: &str) -> ChangeError {
    ChangeError::Refused(harness_core::event::OpError {
        kind: "not-running".to_owned(),
        message: message.to_owned(),
    })
}

impl DataFolder for SimSystem {
    fn data_folder(&self, _node: &Node) -> PathBuf {
        "/srv/sim".into()
    }
}
