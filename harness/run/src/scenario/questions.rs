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
    own: Option<Node>,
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
}

impl StepCluster {
    /// Asks the nodes of `via` in turn. Returns the first reply that is not as expected, or else the last.
    pub(super) async fn ask(
        &self,
        question: &Question,
        via: Option<&str>,
        (asker, audience): (&Asker, &Audience),
        picked: &PickedNodes,
    ) -> Result<Reply, String> {
        let mut nodes = Vec::new();
        match via {
            None => nodes.push(audience.own.clone()),
            Some(via) => {
                for word in via.split('+') {
                    match word {
                        OTHER if self.index_of(word).is_err() => {
                            nodes.push(audience.other_than(&audience.own).clone())
                        }
                        _ => nodes.extend(self.resolve(Some(word), picked).await?),
                    }
                }
            }
        }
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
