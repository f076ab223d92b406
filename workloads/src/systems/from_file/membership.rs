//! Forming a cluster, joining, removing, and handing over the leadership.

use std::time::Duration;

use async_trait::async_trait;
use harness_capabilities::{
    CapabilityError, ChangeError, FixedMembers, Invitation, Leader, Membership, NOT_OFFERED,
    ProcessEvidence, Start, Transfer, Wipe,
};
use harness_core::{
    event::{ANSWERED_ERROR, OpError},
    membership::refusal::{NoAnswer, Refusal},
};
use harness_lab::{Node, patience::scaled, remedy::chain};
use tokio::time::{Instant, sleep, timeout};

use super::{
    FileSystem, SCRIPT_TIMEOUT,
    definition::ID,
    format::{At, StepDefinition},
    reader::ListedMember,
    steps::{NodeOperation, left, own_limit},
};
use crate::{client::op_error, systems::SystemError};

pub(super) const FORM_TIMEOUT: Duration = Duration::from_secs(60);
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(15);
/// Limit for one list or write of a wait.
const POLL_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

fn only_start() -> [StepDefinition; 1] {
    [StepDefinition {
        start: true,
        ..StepDefinition::default()
    }]
}

fn not_formed(began: Instant, error: OpError) -> SystemError {
    SystemError::NotFormed {
        waited: began.elapsed(),
        detail: error.message,
    }
}

impl FileSystem {
    pub(super) async fn write(&self, node: &Node, timeout: Duration) -> Result<(), OpError> {
        self.ask(
            "write",
            &self.host_for(None, node),
            &self.file.write,
            timeout,
        )
        .await
        .map(drop)
    }

    async fn other_that_writes(&self, node: &Node, until: Instant) -> Option<Node> {
        let mut others = self.hosts(None, &self.nodes);
        others.retain(|other| other.name != node.name);
        for other in others.iter().cycle() {
            match self.write(other, scaled(POLL_TIMEOUT)).await {
                Ok(()) => return Some(other.clone()),
                Err(_) if Instant::now() >= until => break,
                Err(_) => sleep(POLL_INTERVAL).await,
            }
        }
        None
    }

    fn entry_of<'a>(&self, entries: &'a [ListedMember], node: &Node) -> Option<&'a ListedMember> {
        entries.iter().find(|entry| {
            self.node_of(&entry.member)
                .is_some_and(|it| it.name == node.name)
        })
    }

    /// Fails unless `via` lists all these nodes as full members, or none of them at all.
    async fn require_listed(
        &self,
        via: &Node,
        nodes: &[Node],
        as_members: bool,
    ) -> Result<(), OpError> {
        let Some(entries) = self.listed(via, scaled(POLL_TIMEOUT)).await.transpose()? else {
            return Ok(());
        };
        let is_wrong = |node: &&Node| match self.entry_of(&entries, node) {
            Some(entry) => !as_members || entry.member.state.is_some(),
            None => as_members,
        };
        let reader = self.file.list.iter().chain(&self.file.sources).next();
        let nodes = self.hosts(reader.and_then(|reader| reader.process.as_ref()), nodes);
        nodes.iter().find(is_wrong).map_or(Ok(()), |node| {
            let state = if as_members {
                "does not list"
            } else {
                "still lists"
            };
            Err(op_error(
                ANSWERED_ERROR,
                format!("{} {state} {} as a member", via.name, node.name),
            ))
        })
    }

    /// A node may show a change that is not committed yet, but not after a later write has been.
    async fn require_committed(
        &self,
        via: &Node,
        node: &Node,
        is_member: bool,
    ) -> Result<(), OpError> {
        let nodes = std::slice::from_ref(node);
        self.require_listed(via, nodes, is_member).await?;
        self.write(if is_member { node } else { via }, scaled(POLL_TIMEOUT))
            .await?;
        self.require_listed(via, nodes, is_member).await
    }

    pub(super) async fn form_cluster(&self, nodes: &[Node]) -> Result<(), SystemError> {
        let only_start = only_start();
        let (field, steps, founders) = match (&self.file.bootstrap, &self.file.form) {
            (Some(steps), _) => ("bootstrap", &steps[..], nodes.len().min(1)),
            (None, steps) => ("form", steps.as_deref().unwrap_or(&only_start), nodes.len()),
        };
        let ((founders, others), began) = (nodes.split_at(founders), Instant::now());
        let longest = steps.iter().filter_map(own_limit).max();
        let until = began + scaled(FORM_TIMEOUT) + longest.unwrap_or_default();
        let mut operations = Vec::from_iter(
            founders
                .iter()
                .map(|node| NodeOperation::new(self, field, (node, &nodes[0]), founders, until)),
        );
        for (index, step) in steps.iter().enumerate() {
            for operation in &mut operations {
                operation
                    .step(index, step)
                    .await
                    .map_err(|error| not_formed(began, error.into_cause()))?;
            }
        }
        self.wait_until_formed(founders).await?;
        for node in others {
            let joined = self
                .join(
                    &nodes[0],
                    node,
                    &Invitation { token: None },
                    scaled(FORM_TIMEOUT),
                )
                .await;
            joined.map_err(|error| not_formed(began, error.into_cause()))?;
        }
        Ok(())
    }

    /// Waits until each member accepts a write and lists them all.
    pub(super) async fn wait_until_formed(&self, members: &[Node]) -> Result<(), SystemError> {
        let began = Instant::now();
        for node in members {
            let serves = async || {
                self.write(node, scaled(POLL_TIMEOUT)).await?;
                self.require_listed(node, members, true).await
            };
            while let Err(mut error) = serves().await {
                // The cause may be another member, without which there is no quorum.
                let ended = self.describe_ended(members).await;
                if !ended.is_empty() {
                    error.message = format!("{}; {}", ended.join("; "), error.message);
                    return Err(not_formed(began, error));
                }
                let is_running = self.is_running(node).await?;
                // A source that lists no member although writes are accepted is misread, and waiting cannot help.
                let is_misread = began.elapsed() >= self.settings.settle.max(scaled(POLL_TIMEOUT))
                    && self.write(node, scaled(POLL_TIMEOUT)).await.is_ok()
                    && matches!(self.listed(node, scaled(POLL_TIMEOUT)).await, Some(Ok(entries)) if entries.is_empty());
                if is_misread {
                    error.message +=
                        "; it accepts writes, so look at the reader's pattern or paths";
                    return Err(not_formed(began, error));
                }
                if !is_running || began.elapsed() >= scaled(FORM_TIMEOUT) {
                    let state = if is_running { "runs" } else { "does not run" };
                    error.message += &format!(
                        "; the process {state}, and {}",
                        self.process.log_tail(node).await
                    );
                    return Err(not_formed(began, error));
                }
                sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    /// Lists the members on `via`, and prepares an operation on `node` with its id, if it is listed.
    pub(super) async fn begin<'a>(
        &'a self,
        field: &'static str,
        (node, via): (&'a Node, &'a Node),
        until: Instant,
    ) -> Result<(NodeOperation<'a>, bool), ChangeError> {
        let listed = self
            .listed(via, left(until).min(scaled(POLL_TIMEOUT)))
            .await
            .unwrap_or(Ok(Vec::new()));
        let entries = listed.map_err(|error| {
            ChangeError::Refused(op_error(NoAnswer::NotBegun.as_str(), error.message))
        })?;
        let is_member =
            |other: &&Node| other.name == node.name || self.entry_of(&entries, other).is_some();
        let members = Vec::from_iter(self.nodes.iter().filter(is_member).cloned());
        let mut operation = NodeOperation::new(self, field, (node, via), &members, until);
        let entry = self.entry_of(&entries, node);
        operation
            .values
            .extend(entry.and_then(|entry| Some((ID.to_owned(), entry.id.clone()?))));
        Ok((operation, entry.is_some()))
    }
}

pub(super) fn offered<'a>(
    steps: Option<&'a Vec<StepDefinition>>,
    field: &str,
) -> Result<&'a [StepDefinition], ChangeError> {
    let lacking = || {
        ChangeError::Refused(op_error(
            NOT_OFFERED,
            format!("the system's file has no {field}"),
        ))
    };
    steps.map(Vec::as_slice).ok_or_else(lacking)
}

#[async_trait]
impl FixedMembers for FileSystem {
    async fn rejoin(&self, node: &Node, deadline: Duration) -> Result<(), ChangeError> {
        let (until, only_start) = (Instant::now() + deadline, only_start());
        let not_begun =
            |message| ChangeError::Refused(op_error(NoAnswer::NotBegun.as_str(), message));
        // An earlier attempt may have left something.
        Wipe::wipe(self, node)
            .await
            .map_err(|error| not_begun(chain(&error)))?;
        let via = match self.file.rejoin {
            // It starts as it did when the cluster was formed.
            None => self.nodes.first().cloned(),
            Some(_) => self.other_that_writes(node, until).await,
        };
        let via = via.ok_or_else(|| not_begun("no other member accepts a write".to_owned()))?;
        let mut operation = NodeOperation::new(self, "rejoin", (node, &via), &self.nodes, until);
        operation.recall_start().await?;
        operation
            .steps(self.file.rejoin.as_deref().unwrap_or(&only_start))
            .await?;
        while let Err(error) = self.write(node, scaled(POLL_TIMEOUT)).await {
            operation.pause(error, until).await?;
        }
        Ok(())
    }
}

#[async_trait]
impl Membership for FileSystem {
    /// Not if a step is done to the node itself: that may stop it, or be the whole removal.
    fn can_leave(&self) -> bool {
        let mut steps = self.file.remove.iter().flatten();
        steps.all(|step| step.at != At::Node || !step.set.is_empty())
    }

    async fn stand_by(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
        Wipe::wipe(self, node).await
    }

    async fn invite(
        &self,
        _via: &Node,
        _member: &Node,
        _deadline: Duration,
    ) -> Result<Invitation, ChangeError> {
        Ok(Invitation { token: None })
    }

    async fn join(
        &self,
        via: &Node,
        member: &Node,
        _invitation: &Invitation,
        deadline: Duration,
    ) -> Result<(), ChangeError> {
        let until = Instant::now() + deadline;
        let (mut operation, _) = self.begin("join", (member, via), until).await?;
        operation
            .steps(offered(self.file.join.as_ref(), "join")?)
            .await?;
        while let Err(error) = self.require_committed(via, member, true).await {
            operation.pause(error, until).await?;
        }
        Ok(())
    }

    async fn remove(
        &self,
        via: &Node,
        member: &Node,
        force: bool,
        deadline: Duration,
    ) -> Result<(), ChangeError> {
        let until = Instant::now() + deadline;
        let (field, steps) = match self.file.force_remove.as_ref().filter(|_| force) {
            Some(steps) => ("force-remove", Some(steps)),
            None => ("remove", self.file.remove.as_ref()),
        };
        let (mut operation, is_listed) = self.begin(field, (member, via), until).await?;
        if !is_listed {
            let message = format!("{} does not list {}", via.name, member.name);
            return Err(ChangeError::Refused(op_error(
                Refusal::NotFound.as_str(),
                message,
            )));
        }
        operation.steps(offered(steps, field)?).await?;
        // A member that has removed itself can confirm nothing.
        let mut witnesses = self
            .nodes
            .iter()
            .filter(|node| {
                if via.name == member.name {
                    node.name != via.name
                } else {
                    node.name == via.name
                }
            })
            .cycle();
        while let Err(error) = self
            .require_committed(witnesses.next().unwrap_or(via), member, false)
            .await
        {
            operation
                .pause(error, until)
                .await
                .map_err(|error| ChangeError::Indeterminate(error.into_cause()))?;
        }
        let why = match timeout(scaled(SCRIPT_TIMEOUT), self.retire(member)).await {
            // Force is for a node that may not answer.
            _ if force => return Ok(()),
            Ok(Ok(())) => return Ok(()),
            Ok(Err(error)) => chain(&error),
            Err(elapsed) => elapsed.to_string(),
        };
        let message = format!(
            "{} was removed, but its stop was not observed: {why}",
            member.name
        );
        Err(ChangeError::Indeterminate(op_error(
            NoAnswer::ConnectionLost.as_str(),
            message,
        )))
    }

    async fn list(&self, via: &Node, deadline: Duration) -> Result<Vec<String>, ChangeError> {
        let entries = self.listed(via, deadline).await.unwrap_or(Ok(Vec::new()));
        let full = entries
            .map_err(ChangeError::Refused)?
            .into_iter()
            .filter(|entry| entry.member.state.is_none());
        let name = |ListedMember { member, id }: ListedMember| match self.node_of(&member) {
            Some(node) => Some(node.name.to_string()),
            None => member.name.or(member.address).or(id),
        };
        Ok(full.filter_map(name).collect())
    }

    async fn can_access_data(&self, node: &Node, deadline: Duration) -> Result<bool, ChangeError> {
        let lost = |error: CapabilityError| {
            ChangeError::Indeterminate(op_error(NoAnswer::ConnectionLost.as_str(), chain(&error)))
        };
        Ok(self.is_running(node).await.map_err(lost)? && self.write(node, deadline).await.is_ok())
    }
}

#[async_trait]
impl Transfer for FileSystem {
    async fn transfer(
        &self,
        nodes: &[Node],
        to: &Node,
    ) -> Result<ProcessEvidence, CapabilityError> {
        let until = Instant::now() + scaled(TRANSFER_TIMEOUT);
        let failed =
            |detail: String| CapabilityError::failed("transfer the leadership", to, detail);
        let from = self
            .leader(nodes)
            .await
            .ok_or_else(|| failed("no leader is known".to_owned()))?;
        let done = async {
            let steps = offered(self.file.transfer.as_ref(), "transfer")?;
            let (mut operation, _) = self.begin("transfer", (to, &from), until).await?;
            operation.steps(steps).await?;
            while self
                .leader(nodes)
                .await
                .is_none_or(|leader| leader.name != to.name)
            {
                operation
                    .pause(op_error(ANSWERED_ERROR, "it does not lead"), until)
                    .await?;
            }
            Ok::<_, ChangeError>(())
        };
        if from.name != to.name {
            done.await
                .map_err(|error| failed(error.into_cause().message))?;
        }
        Ok(ProcessEvidence {
            pid: None,
            detail: format!("{} leads after {}", to.name, from.name),
        })
    }
}
