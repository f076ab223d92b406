//! One attempt of each step that polls the cluster's state.

use std::time::Duration;

use harness_capabilities::{SourceStore, Sources};
use harness_core::{
    history::Outcome,
    membership::WRITE_PROBE,
    trigger::WatchCondition,
    view::{LOG, Member, Reading, Role, Source},
};
use harness_lab::Node;
use harness_nemesis::exec::{cheap_locations, is_same_node};
use harness_workloads::client::{Completion, Invocation};
use serde_json::Value;
use tokio::time::timeout;

use super::actions::{StepAttempt, StepCluster, invoke};

/// Timeout of one request of a check.
const POLL_TIMEOUT: Duration = Duration::from_secs(3);

/// Each copy of the members that these stores of the node have.
pub(super) async fn read_stores(
    sources: &dyn Sources,
    node: &Node,
    stores: &[SourceStore],
) -> Vec<Vec<Member>> {
    let mut copies = Vec::new();
    for store in stores {
        let readings = timeout(POLL_TIMEOUT, sources.read(node, store, POLL_TIMEOUT)).await;
        for one in readings.unwrap_or_default() {
            match one.reading {
                Reading::Members(members) if one.label != Some(LOG) && !members.is_empty() => {
                    copies.push(members)
                }
                _ => {}
            }
        }
    }
    copies
}

impl StepCluster {
    /// The node that the role `leader` stands for. In a system that names none, the first running node takes its place.
    pub(super) async fn leader_or_first(&self, asked: &[Node]) -> StepAttempt {
        let capabilities = self.system.capabilities();
        let (None, Some(start)) = (capabilities.leader, capabilities.start) else {
            return self.leader(asked).await;
        };
        for node in asked {
            if start.is_running(node).await.unwrap_or(false) {
                return Ok((Outcome::Ok, node.name.to_string()));
            }
        }
        Ok((Outcome::Fail, "no member runs".to_owned()))
    }

    /// The name of the leader that these nodes follow, if that node agrees.
    pub(super) async fn leader(&self, asked: &[Node]) -> StepAttempt {
        let system = self
            .system
            .capabilities()
            .leader
            .ok_or("the system does not name its leader")?;
        let Some(named) = system.leader(asked).await else {
            return Ok((Outcome::Fail, "no leader is known".to_owned()));
        };
        Ok(match system.leader(std::slice::from_ref(&named)).await {
            Some(own) if own.name == named.name => (Outcome::Ok, named.name.to_string()),
            _ => (
                Outcome::Fail,
                format!("{} is named as the leader, and does not lead", named.name),
            ),
        })
    }

    /// Stays out of the history, where a write probe means that the faults are over.
    pub(super) async fn write(&self, asked: &[Node]) -> StepAttempt {
        let probes = self.system.probes(asked);
        let mut refusals = Vec::new();
        for (thread, node) in asked.iter().enumerate() {
            let invocation = Invocation {
                f: WRITE_PROBE,
                value: &Value::Null,
                process: 0,
                deadline: POLL_TIMEOUT,
            };
            match invoke(&*probes, thread, invocation).await {
                Completion::Ok(_) => {
                    return Ok((Outcome::Ok, format!("{} accepts a write", node.name)));
                }
                Completion::Fail(error) | Completion::Info(error) => {
                    refusals.push(format!("{}: {}", node.name, error.message))
                }
            }
        }
        Ok((Outcome::Fail, refusals.join("; ")))
    }

    /// A node's current copies of a source. A node outside the cluster has none.
    pub(super) async fn read(
        &self,
        node: &Node,
        source: Source,
    ) -> Result<Vec<Vec<Member>>, String> {
        let lacking = || format!("the system has no source {source}");
        let sources = self.system.capabilities().sources.ok_or_else(lacking)?;
        let stores = cheap_locations(sources.stores(), source);
        if stores.is_empty() {
            return Err(lacking());
        }
        Ok(read_stores(&*sources, node, &stores).await)
    }

    /// `ok` if one node shows the state, and `info` if none could be read.
    pub(super) async fn view(&self, condition: &WatchCondition, asked: &[Node]) -> StepAttempt {
        let WatchCondition::View {
            source,
            member,
            state,
        } = condition
        else {
            return Err(format!("{condition} is not a view"));
        };
        let subject = &self.nodes[self.index_of(member)?];
        let mut result = (Outcome::Info, format!("{source} could not be read"));
        for node in asked {
            for copy in self.read(node, *source).await? {
                let text = |verb| {
                    format!(
                        "{source} of {} {verb} {member} {}",
                        node.name,
                        state.as_str()
                    )
                };
                if state.is(copy.iter().find(|listed| is_same_node(listed, subject))) {
                    return Ok((Outcome::Ok, text("shows")));
                }
                result = (Outcome::Fail, text("does not show"));
            }
        }
        Ok(result)
    }

    /// Whether most voters are among the nodes that answer, in the configuration of each voter that answers.
    pub(super) async fn quorum(&self, asked: &[Node]) -> StepAttempt {
        let start = self.system.capabilities().start;
        let mut copies = Vec::new();
        for node in asked {
            if let Some(start) = &start
                && !matches!(start.is_running(node).await, Ok(true))
            {
                continue;
            }
            copies.extend(
                self.read(node, Source::Raft)
                    .await?
                    .into_iter()
                    .map(|copy| (node, copy)),
            );
        }
        let mut result = (Outcome::Fail, "no voter answers".to_owned());
        for (node, copy) in &copies {
            let voters: Vec<_> = copy
                .iter()
                .filter(|member| member.role == Some(Role::Voter))
                .collect();
            if !voters.iter().any(|voter| is_same_node(voter, node)) {
                continue;
            }
            let alive = voters
                .iter()
                .filter(|voter| copies.iter().any(|(node, _)| is_same_node(voter, node)))
                .count();
            let text = format!(
                "{alive} of the {} voters that {} lists answer",
                voters.len(),
                node.name
            );
            if alive * 2 <= voters.len() {
                return Ok((Outcome::Fail, text));
            }
            result = (Outcome::Ok, text);
        }
        Ok(result)
    }
}
