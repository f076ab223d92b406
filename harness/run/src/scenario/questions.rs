//! The steps that ask nodes and compare their answers: `ask`, and `shell` with something to compare.

use std::sync::Arc;

use harness_lab::Node;
use harness_workloads::check::{
    asker::{Asker, Audience, Reply},
    question::Question,
    tour::OTHER,
};

use super::{
    actions::{PickedNodes, StepCluster},
    roles::Roles,
};

/// What the steps of one check share. A scenario that begins no check is like one without a name.
#[derive(Default)]
pub(super) struct CurrentCheck {
    pub name: Option<String>,
    pub asker: Arc<Asker>,
    /// The member that a step without `via` asks, once a step has needed it.
    pub own: Option<Node>,
}

impl CurrentCheck {
    pub fn named(name: &str) -> Self {
        Self {
            name: Some(name.to_owned()),
            ..Self::default()
        }
    }

    /// The check keeps its own member for as long as that runs.
    pub async fn audience(
        &mut self,
        cluster: &StepCluster,
        roles: &Roles<'_>,
    ) -> Result<Audience, String> {
        let members = roles.running.clone();
        self.own
            .take_if(|own| members.iter().all(|member| member.name != own.name));
        if self.own.is_none() {
            let leader = match cluster.system.capabilities().leader {
                Some(leadership) => leadership.leader(&members).await,
                None => None,
            };
            let follows = |node: &&Node| leader.as_ref().is_none_or(|it| it.name != node.name);
            self.own = members.iter().find(follows).or(members.first()).cloned();
        }
        let own = self.own.clone().ok_or("no member runs")?;
        Ok(Audience { own, members })
    }

    /// As [`Self::audience`], for a command. That may run while all members are down, or at a moment that the scenario
    /// has timed, so the leader is looked up only if the step depends on the check's own member.
    pub async fn audience_of_command(
        &mut self,
        cluster: &StepCluster,
        roles: &Roles<'_>,
        script: &str,
        via: Option<&str>,
    ) -> Result<Audience, String> {
        let asks_by_own = via.is_none_or(|via| via.split('+').any(|word| word == OTHER));
        // `$other_name` and `$other_address` are of the check's own member, on any node but that.
        if asks_by_own || (script.contains("other_") && !roles.running.is_empty()) {
            return self.audience(cluster, roles).await;
        }
        let mut candidates = self.own.iter().chain(&roles.running).chain(&cluster.nodes);
        Ok(Audience {
            own: candidates.next().ok_or("the lab has no nodes")?.clone(),
            members: roles.running.clone(),
        })
    }
}

impl StepCluster {
    /// The nodes of `via`. Without it, that is the check's own member.
    pub(super) async fn asked_nodes(
        &self,
        via: Option<&str>,
        audience: &Audience,
        picked: &PickedNodes,
    ) -> Result<Vec<Node>, String> {
        let Some(via) = via else {
            return Ok(vec![audience.own.clone()]);
        };
        let mut nodes = Vec::new();
        for word in via.split('+') {
            if word == OTHER && self.index_of(word).is_err() {
                nodes.push(audience.other_than(&audience.own).clone());
            } else {
                nodes.extend(self.resolve(Some(word), picked).await?);
            }
        }
        Ok(nodes)
    }

    /// Asks the nodes of `via` in turn. Returns the first reply that is not as expected, or else the last.
    pub(super) async fn ask(
        &self,
        question: &Question,
        via: Option<&str>,
        (asker, audience): (&Asker, &Audience),
        picked: &PickedNodes,
    ) -> Result<Reply, String> {
        let nodes = self.asked_nodes(via, audience, picked).await?;
        let mut last = Err("the step asks no node".to_owned());
        for node in &nodes {
            let asked = asker.ask(&*self.system, question, (node, audience), picked);
            let reply = self.unless_stopped(asked).await??;
            if reply.difference.is_some() {
                return Ok(reply);
            }
            last = Ok(reply);
        }
        last
    }
}
