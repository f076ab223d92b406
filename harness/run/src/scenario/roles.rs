//! Finds the nodes that a role such as `follower` stands for when a step starts.

use harness_core::{
    history::{self, Outcome},
    membership::{REMOVE, member_of},
};
use harness_lab::Node;
use harness_nemesis::exec::{Executor, Stage};
use harness_workloads::scenario::NodeRole;

use super::{
    actions::{PickedNodes, StepCluster, WITHIN},
    script::{LEADER, NOT, ScriptStep, StepAction, substitute},
};

/// The members at the start of a step.
pub(super) struct Roles<'a> {
    cluster: &'a StepCluster,
    pub running: Vec<Node>,
    down: Vec<Node>,
}

impl<'a> Roles<'a> {
    pub fn now(cluster: &'a StepCluster, executor: Option<&Executor>) -> Result<Self, String> {
        let mut faults = executor.map(|it| it.live().snapshot()).unwrap_or_default();
        faults.retain(|fault| fault.stage == Stage::Observed && fault.kind.keeps_node_down);
        let is_down = |node: &Node| {
            let mut names = faults.iter().flat_map(|fault| &fault.nodes);
            names.any(|name| name == node.name.as_str())
        };
        let failed_joiners = cluster.failed_joiners()?;
        let mut members = cluster.current_members();
        members.retain(|node| !failed_joiners.contains(node.name.as_str()));
        let (down, running) = members.into_iter().partition(is_down);
        Ok(Self {
            cluster,
            running,
            down,
        })
    }

    /// A copy of the step that names nodes in place of roles. No role in `via` stands for a node that the step is about.
    pub async fn bind(
        &self,
        step: &ScriptStep,
        picked: &PickedNodes,
    ) -> Result<ScriptStep, String> {
        let (mut bound, mut taken) = (step.clone(), Vec::new());
        if let StepAction::Request(request) = &mut bound.action
            && let Some(subject) = request.subject_mut()
        {
            *subject = self.names(subject, picked, &mut taken).await?;
        }
        if let Some(via) = &mut bound.via {
            *via = match via.strip_prefix(NOT) {
                Some(others) => format!("{NOT}{}", self.names(others, picked, &mut taken).await?),
                None => self.names(via, picked, &mut taken).await?,
            };
        }
        Ok(bound)
    }

    /// Replaces each role in a text such as `follower+$old`, and adds all its nodes to `taken`.
    async fn names(
        &self,
        text: &str,
        picked: &PickedNodes,
        taken: &mut Vec<String>,
    ) -> Result<String, String> {
        let first = taken.len();
        for word in text.split('+') {
            let names = match role_of(self.cluster, word) {
                Some(role) => self.with_role(role, taken).await?,
                None => vec![substitute(word, |name| picked.get(name).cloned())],
            };
            taken.extend(names);
        }
        Ok(taken[first..].join("+"))
    }

    async fn with_role(&self, role: NodeRole, taken: &[String]) -> Result<Vec<String>, String> {
        let names = |nodes: &[Node]| Vec::from_iter(nodes.iter().map(|node| node.name.to_string()));
        let candidates = match role {
            NodeRole::Each if !self.running.is_empty() => return Ok(names(&self.running)),
            NodeRole::Each => Vec::new(),
            NodeRole::Down => names(&self.down),
            NodeRole::Outsider => names(&self.outsiders()?),
            NodeRole::Follower => names(&self.followers().await?),
            NodeRole::NonVoter => {
                let voters = self.voters().await.ok_or("the voters are unknown")?;
                let mut others = names(&self.running);
                others.retain(|name| !voters.contains(name));
                others
            }
        };
        let found = candidates.into_iter().find(|name| !taken.contains(name));
        let found = found.ok_or_else(|| format!("no node has the role {}", role.as_str()))?;
        Ok(vec![found])
    }

    /// The running members that do not lead, the voters first.
    pub async fn followers(&self) -> Result<Vec<Node>, String> {
        let cluster = self.cluster;
        let leader = match cluster
            .poll(WITHIN, || cluster.leader_or_first(&self.running))
            .await?
        {
            (Outcome::Ok, leader) => leader,
            (_, why) => return Err(format!("no member follows a {LEADER}: {why}")),
        };
        let voters = self.voters().await.unwrap_or_default();
        let mut followers = self.running.clone();
        followers.retain(|node| node.name.as_str() != leader);
        followers.sort_by_key(|node| !voters.contains(&node.name.to_string()));
        Ok(followers)
    }

    async fn voters(&self) -> Option<Vec<String>> {
        let leadership = self.cluster.system.capabilities().leader?;
        let voters = leadership.voters(&self.cluster.current_members()).await?;
        Some(voters.iter().map(|node| node.name.to_string()).collect())
    }

    /// The nodes that can join: those that were never removed, since they need no wipe, and then the others in the order
    /// of their removal. The last node is the canary of the final probes.
    fn outsiders(&self) -> Result<Vec<Node>, String> {
        let changes = self.cluster.recorder.changes();
        let operations = history::pair(changes)
            .map_err(|error| error.to_string())?
            .operations;
        let members = || self.running.iter().chain(&self.down);
        let mut nodes = self.cluster.nodes.clone();
        nodes.pop();
        nodes.retain(|node| members().all(|member| member.name != node.name));
        nodes.sort_by_key(|node| {
            let mut all = operations.iter();
            all.rposition(|it| &*it.f == REMOVE && member_of(it) == Some(node.name.as_str()))
        });
        Ok(nodes)
    }
}

fn role_of(cluster: &StepCluster, word: &str) -> Option<NodeRole> {
    NodeRole::from_word(word).filter(|_| cluster.index_of(word).is_err())
}

/// Whether the step names a node by its role.
pub(super) fn has_roles(cluster: &StepCluster, step: &ScriptStep) -> bool {
    let mut action = step.action.clone();
    let subject = match &mut action {
        StepAction::Request(request) => request.subject_mut().map(|text| text.as_str()),
        _ => None,
    };
    let via = step.via.as_deref().map(|via| via.trim_start_matches(NOT));
    let mut words = subject
        .into_iter()
        .chain(via)
        .flat_map(|text| text.split('+'));
    words.any(|word| role_of(cluster, word).is_some())
}
