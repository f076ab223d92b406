//! What all procedures work with: the members, their processes, and state that outlasts one attempt.

use std::{
    any::Any,
    sync::{Arc, Mutex},
    time::Duration,
};

use futures_util::future::try_join_all;
use harness_capabilities::{Capabilities, CapabilityError, ChangeError};
use harness_core::{
    event::OpError,
    membership::{
        WRITE_PROBE,
        procedure::{EVIDENCE, ProcedureValue},
        refusal::NoAnswer,
    },
    sync::Lock,
};
use harness_lab::{Node, patience::scaled};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use crate::{
    client::{Completion, Invocation, op_error},
    membership::{
        client::{OperationResult, SharedClientState, failed, parsed, refused},
        group::TrackedStatus,
    },
    systems::{
        System,
        alterations::Release,
        procedures::{Procedures, interrupted},
    },
};

const PROBE_LIMIT: Duration = Duration::from_secs(3);
pub(super) const READ_LIMIT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(super) fn not_allowed(why: impl Into<String>) -> Completion {
    refused(NoAnswer::NotAllowed, why)
}

pub(super) fn cut_short(error: CapabilityError) -> Completion {
    failed(interrupted(error))
}

/// An error after something was changed.
pub(super) fn partly_done(error: ChangeError) -> Completion {
    Completion::Info(error.into_cause())
}

pub(super) fn needed<'a, T: ?Sized>(
    capability: Option<&'a Arc<T>>,
    what: &str,
) -> Result<&'a T, Completion> {
    capability
        .map(Arc::as_ref)
        .ok_or_else(|| not_allowed(format!("the system has no way to {what}")))
}

/// Does the procedures of a run.
pub struct Operator {
    system: Arc<dyn System>,
    pub(super) releases: Vec<Release>,
    states: Mutex<Vec<Arc<dyn Any + Send + Sync>>>,
}

impl Operator {
    /// `None` if the system's members cannot change.
    pub fn new(system: &Arc<dyn System>, releases: &[Release]) -> Option<Self> {
        system.capabilities().membership.map(|_| Self {
            system: Arc::clone(system),
            releases: releases.to_vec(),
            states: Mutex::default(),
        })
    }

    pub(crate) async fn invoke(
        &self,
        shared: &SharedClientState,
        invocation: Invocation<'_>,
    ) -> OperationResult {
        let value: ProcedureValue = parsed(invocation.value)?;
        let nodes = value.nodes().map(|name| shared.node(name));
        let work = Work {
            operator: self,
            shared,
            procedures: super::steps_of(&*self.system),
            capabilities: self.system.capabilities(),
            system: &*self.system,
            nodes: nodes.collect::<Result<_, _>>()?,
            limit: shared.parameters.change_timeout,
            value,
            f: invocation.f,
            input: invocation.value,
        };
        match super::named(invocation.f) {
            Some(procedure) => (procedure.perform)(&work).await.map(Completion::Ok),
            None => super::upgrade::inspect(&work, invocation.value["certificate"] == true).await,
        }
    }
}

/// One attempt at a procedure.
pub struct Work<'a> {
    pub(super) operator: &'a Operator,
    pub(super) shared: &'a SharedClientState,
    pub(super) procedures: Arc<dyn Procedures>,
    pub(super) f: &'a str,
    pub(super) value: ProcedureValue,
    /// The whole value of the invocation, for a procedure that takes more than a [`ProcedureValue`].
    pub(super) input: &'a Value,
    pub system: &'a dyn System,
    pub capabilities: Capabilities,
    /// The member, then the others.
    pub nodes: Vec<Node>,
    pub limit: Duration,
}

impl Work<'_> {
    /// The value of success, with what the product showed of the effect. Without that the run is unknown.
    pub fn seen(&self, evidence: &str) -> Value {
        let mut done = json!(self.value);
        done[EVIDENCE] = evidence.into();
        done
    }

    /// The run's one value of this type, which a procedure keeps between its attempts.
    pub fn state<T: Default + Send + 'static>(&self) -> Arc<Mutex<T>> {
        let mut states = self.operator.states.locked();
        let kept = states.iter().find_map(|any| any.clone().downcast().ok());
        kept.unwrap_or_else(|| {
            let new = Arc::<Mutex<T>>::default();
            states.push(new.clone());
            new
        })
    }

    pub fn members(&self) -> Vec<Node> {
        let certain = self.shared.group.certain_members(None).into_iter();
        certain.map(|chosen| chosen.node).collect()
    }

    pub fn require_member(&self) -> Result<&Node, Completion> {
        let node = &self.nodes[0];
        match self.status(node) {
            TrackedStatus::In => Ok(node),
            _ => Err(not_allowed(format!(
                "{} is not known to be a member",
                node.name
            ))),
        }
    }

    /// The voters; `None` if the system does not say which they are.
    pub async fn voters(&self) -> Result<Option<Vec<Node>>, Completion> {
        let Some(leader) = &self.capabilities.leader else {
            return Ok(None);
        };
        let members = self.members();
        let has_leader = async {
            while leader.leader(&members).await.is_none() {
                sleep(POLL_INTERVAL).await;
            }
        };
        match timeout(scaled(READ_LIMIT), has_leader).await {
            Ok(()) => Ok(leader.voters(&members).await),
            Err(_) => Err(not_allowed("no leader is known")),
        }
    }

    pub async fn is_running(&self, node: &Node) -> Result<bool, Completion> {
        let start = needed(self.capabilities.start.as_ref(), "start a member")?;
        start.is_running(node).await.map_err(cut_short)
    }

    pub async fn start(&self, node: &Node) -> Result<(), Completion> {
        let start = needed(self.capabilities.start.as_ref(), "start a member")?;
        start.start(node).await.map(drop).map_err(cut_short)
    }

    pub async fn write(&self, node: &Node) -> Result<(), OpError> {
        let probes = self.system.probes(std::slice::from_ref(node));
        let opened = probes.open(0, 0).await;
        let mut client = opened.map_err(|error| op_error(&error.kind, error.message))?;
        let (f, value, deadline) = (WRITE_PROBE, &Value::Null, scaled(PROBE_LIMIT));
        let invocation = Invocation {
            f,
            value,
            process: 0,
            deadline,
        };
        match timeout(deadline * 2, client.invoke(invocation)).await {
            Ok(Completion::Ok(_)) => Ok(()),
            Ok(Completion::Fail(error) | Completion::Info(error)) => Err(error),
            Err(elapsed) => Err(op_error(NoAnswer::Timeout.as_str(), elapsed.to_string())),
        }
    }

    pub async fn require_running(&self, node: &Node) -> Result<(), Completion> {
        if self.is_running(node).await? {
            return Ok(());
        }
        let message = format!("the process of {} has ended", node.name);
        Err(Completion::info(NoAnswer::NotRunning.as_str(), message))
    }

    pub async fn wait_until_serving(
        &self,
        nodes: &[Node],
        until: Instant,
    ) -> Result<(), Completion> {
        for node in nodes {
            while let Err(error) = self.write(node).await {
                self.require_running(node).await?;
                if Instant::now() >= until {
                    let message = format!("{} accepts no write: {}", node.name, error.message);
                    return Err(Completion::info("not-serving", message));
                }
                sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    pub(super) fn status(&self, node: &Node) -> TrackedStatus {
        self.shared.group.status(node.name.as_str())
    }

    pub(super) fn set(&self, nodes: &[Node], status: TrackedStatus) {
        for node in nodes {
            self.shared.group.end_change(node.name.as_str(), status);
        }
    }

    /// Kills the nodes' processes and removes their data. A procedure that calls this has the change `Wipe`.
    pub async fn wipe(&self, nodes: &[Node]) -> Result<(), Completion> {
        let wipe = needed(self.capabilities.wipe.as_ref(), "wipe a member")?;
        self.set(nodes, TrackedStatus::Down);
        for node in nodes {
            self.shared.group.begin_wiping(node.name.as_str());
        }
        try_join_all(nodes.iter().map(|node| wipe.wipe(node)))
            .await
            .map(drop)
            .map_err(cut_short)
    }
}
