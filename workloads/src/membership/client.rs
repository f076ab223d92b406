//! The operations of the workload `membership`.
//!
//! | f | preparation | ok | fail | info |
//! | --- | --- | --- | --- | --- |
//! | joins | wipe, unless the node is ready or joins unwiped; invite | joined | refused or not sent | otherwise |
//! | removes | find a responsive member to send it to | removed | refused or not sent | otherwise |
//! | `list` | | names | refused | otherwise, or the queried member left |
//! | `removed-probe` | | `in`, as the node reports | refused | otherwise |
//! | `add`, `read` | choose a certain member | as the data client | as the data client | also if the member left |

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use harness_capabilities::{ChangeError, Leader, Membership, Start};
use harness_core::{
    event::OpError,
    membership::{
        ChangeKind, FailBy, JoinValue, LIST, Purpose, REMOVED_PROBE, RETRY_UNWIPED, RemoveValue,
        RemovedProbeValue, change, is_change_or_procedure, procedure::INSPECT, refusal::NoAnswer,
    },
};
use harness_lab::{Node, patience::scaled};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout};

use super::{
    Operator,
    barrier::JoinBarriers,
    digest,
    group::{ChosenMember, MemberTracker, TrackedStatus},
};
use crate::{
    client::{Client, Clients, Completion, Invocation, OpenError},
    workload::membership::{AllowedChange, FORM, MembershipParameters, RETRY_FORM},
};

/// Timeout for preparing a node to join.
pub const STAND_BY_LIMIT: Duration = Duration::from_secs(60);
/// Timeout for a list. It waits for a leader, which takes LXD several seconds while a leader removes itself.
const LIST_LIMIT: Duration = Duration::from_secs(20);
/// Grace period after a change's deadline. A change must time out by itself, or its commands keep running.
pub const END_MARGIN: Duration = Duration::from_secs(10);
/// Timeout for checking that a member responds, before a change is sent to it.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// Members tried in search of a responsive one.
const ANSWER_TRIES: usize = 3;
/// After so many failures in a row, a data client goes to another member, as a user's driver does.
const FAILURES_PER_MEMBER: usize = 5;
/// The fraction of an operation's deadline given to the system, so that it times out before the interpreter.
const SYSTEM_SHARE: f64 = 0.9;

/// The capabilities that membership clients use.
pub struct ClientCapabilities {
    pub membership: Arc<dyn Membership>,
    /// For loads that must not remove the leader.
    pub leader: Option<Arc<dyn Leader>>,
    /// For loads that must not join while a member is down.
    pub start: Option<Arc<dyn Start>>,
    /// Clients for data: the client of thread `t` works on node `t` of the lab.
    pub data: Arc<dyn Clients>,
    /// If the system has procedures.
    pub operator: Option<Operator>,
}

pub(crate) struct SharedClientState {
    pub needs: ClientCapabilities,
    pub group: Arc<MemberTracker>,
    together: JoinBarriers,
    pub parameters: MembershipParameters,
    ordinals: Vec<String>,
}

/// Makes clients of the workload `membership`. Cheap to clone; clones share the group.
#[derive(Clone)]
pub struct MembershipClients {
    shared: Arc<SharedClientState>,
}

impl MembershipClients {
    pub fn new(
        nodes: &[Node],
        group: Arc<MemberTracker>,
        parameters: &MembershipParameters,
        needs: ClientCapabilities,
    ) -> Self {
        Self {
            shared: Arc::new(SharedClientState {
                needs,
                group,
                together: JoinBarriers::default(),
                parameters: parameters.clone(),
                ordinals: nodes.iter().map(|node| node.name.to_string()).collect(),
            }),
        }
    }

    /// The deadline for operations named `f`; `None` if the default applies.
    pub fn deadline(parameters: &MembershipParameters, f: &str) -> Option<Duration> {
        match f {
            LIST => Some(parameters.change_timeout.min(LIST_LIMIT)),
            FORM | RETRY_FORM => Some(parameters.change_timeout),
            INSPECT => Some(LIST_LIMIT),
            f => is_change_or_procedure(f)
                .then(|| parameters.change_timeout + STAND_BY_LIMIT + END_MARGIN),
        }
    }
}

#[async_trait]
impl Clients for MembershipClients {
    fn node_of_thread(&self, _thread: usize) -> Option<Arc<str>> {
        // Membership changes, so a client uses any current member.
        None
    }

    fn start_limit(&self, f: &str) -> Duration {
        if f == REMOVED_PROBE || Self::deadline(&self.shared.parameters, f).is_some() {
            return Duration::ZERO;
        }
        self.shared.needs.data.start_limit(f)
    }

    async fn open(&self, _thread: usize, process: u64) -> Result<Box<dyn Client>, OpenError> {
        Ok(Box::new(MembershipClient {
            shared: Arc::clone(&self.shared),
            process,
            data: None,
            failures: 0,
        }))
    }
}

struct MembershipClient {
    shared: Arc<SharedClientState>,
    process: u64,
    /// The data client of a member.
    data: Option<(ChosenMember, Box<dyn Client>)>,
    /// How many operations on data have failed in a row on that member.
    failures: usize,
}

pub(crate) fn refused(kind: NoAnswer, message: impl Into<String>) -> Completion {
    Completion::Fail(OpError::new(kind.as_str(), message))
}

pub(crate) fn failed(problem: ChangeError) -> Completion {
    match problem {
        ChangeError::Refused(error) => Completion::Fail(error),
        ChangeError::Indeterminate(error) => Completion::Info(error),
    }
}

pub(crate) fn parsed<T: DeserializeOwned>(value: &Value) -> Result<T, Completion> {
    serde_json::from_value(value.clone())
        .map_err(|problem| refused(NoAnswer::Nonsense, problem.to_string()))
}

fn system_timeout(deadline: Duration) -> Duration {
    deadline.mul_f64(SYSTEM_SHARE)
}

#[async_trait]
impl Client for MembershipClient {
    async fn invoke(&mut self, invocation: Invocation<'_>) -> Completion {
        let done = match (invocation.f, change(invocation.f)) {
            (_, Some((ChangeKind::Join, purpose))) => {
                let wiped = invocation.f != RETRY_UNWIPED;
                self.shared.join(invocation.value, purpose, wiped).await
            }
            (_, Some((ChangeKind::Remove, purpose))) => {
                self.shared.remove(invocation.value, purpose).await
            }
            (f, _) if f == INSPECT || crate::procedures::named(f).is_some() => {
                match &self.shared.needs.operator {
                    Some(operator) => operator.invoke(&self.shared, invocation).await,
                    None => Err(refused(
                        NoAnswer::NotAllowed,
                        "the system has no procedures",
                    )),
                }
            }
            (LIST, _) => self.shared.list(system_timeout(invocation.deadline)).await,
            (REMOVED_PROBE, _) => {
                self.shared
                    .removed_probe(invocation.value, system_timeout(invocation.deadline))
                    .await
            }
            _ => Ok(self.data(invocation).await),
        };
        done.unwrap_or_else(|refused| refused)
    }
}

/// `Err` is a completion that ended the operation early.
pub(crate) type OperationResult = Result<Completion, Completion>;

impl SharedClientState {
    pub(crate) fn node(&self, name: &str) -> Result<Node, Completion> {
        self.group
            .node(name)
            .cloned()
            .ok_or_else(|| refused(NoAnswer::Nonsense, format!("no node is called {name:?}")))
    }

    /// Finds a certain member that responds. Called before any request that has an effect.
    pub(crate) async fn responsive_member(
        &self,
        eligible: impl Fn(&str) -> bool,
    ) -> Result<ChosenMember, Completion> {
        let mut last = String::from("no node is known to be a member");
        let certain = self.group.certain_members(None).into_iter();
        let asked = certain.filter(|chosen| eligible(chosen.node.name.as_str()));
        for chosen in asked.take(ANSWER_TRIES) {
            let asked = self.needs.membership.list(&chosen.node, ANSWER_TIMEOUT);
            match timeout(ANSWER_TIMEOUT + END_MARGIN, asked).await {
                Ok(Ok(_)) => return Ok(chosen),
                Ok(Err(problem)) => last = format!("{}: {problem}", chosen.node.name),
                Err(_) => last = format!("{} did not answer", chosen.node.name),
            }
        }
        Err(refused(NoAnswer::NoMember, last))
    }

    pub(crate) async fn join(
        &self,
        value: &Value,
        purpose: Purpose,
        wiped: bool,
    ) -> OperationResult {
        let join: JoinValue = parsed(value)?;
        let node = self.node(&join.member)?;
        let party = join
            .batch
            .zip(join.together)
            .map(|(batch, size)| self.together.participant(batch, size));
        if self.group.status(&join.member) == TrackedStatus::In {
            let why = format!("{} is a member, and joining would wipe it", join.member);
            return Err(refused(NoAnswer::Nonsense, why));
        }
        if purpose == Purpose::Load && !self.parameters.allows(AllowedChange::JoinWhileDown) {
            self.require_all_running().await?;
        }
        if wiped && !self.group.is_ready(&join.member) {
            self.stand_by(&node).await?;
        }
        let until = Instant::now() + self.parameters.change_timeout;
        let away = [Some(join.member.as_str()), join.cut_from.as_deref()];
        let issues = |name: &str| join.issuer.as_deref().is_none_or(|issuer| issuer == name);
        let via = self
            .responsive_member(|name| issues(name) && !away.contains(&Some(name)))
            .await?;
        let left = || until.saturating_duration_since(Instant::now());
        if let Some((obstacle, other)) = join.obstacle() {
            let other = self.node(other)?;
            return self
                .join_against(&via.node, &join, (obstacle, &other), left())
                .await;
        }
        let invitation = self
            .needs
            .membership
            .invite(&via.node, &node, left())
            .await
            // An invitation only creates a token, and this one is unused.
            .map_err(|error| Completion::Fail(error.into_cause()))?;
        if let Some(party) = party {
            party.wait().await;
        }
        let before = self.group.begin_joining(&join.member);
        let joined = self
            .needs
            .membership
            .join(&via.node, &node, &invitation, left())
            .await;
        match joined {
            Ok(()) => {
                self.group.end_change(&join.member, TrackedStatus::In);
                let token = invitation.token.as_deref().map(digest);
                self.group.keep_invitation(&join.member, invitation);
                Ok(Completion::Ok(json!(JoinValue { token, ..join })))
            }
            Err(problem) => {
                if matches!(problem, ChangeError::Refused(_)) {
                    self.group.end_change(&join.member, before);
                }
                Err(failed(problem))
            }
        }
    }

    /// Runs a join that an obstacle should make fail, leaving the node in doubt. If the join succeeds anyway,
    /// the node is an ordinary member.
    async fn join_against(
        &self,
        via: &Node,
        join: &JoinValue,
        (obstacle, other): (FailBy, &Node),
        left: Duration,
    ) -> OperationResult {
        let (member, node) = (join.member.as_str(), self.node(&join.member)?);
        let before = self.group.begin_joining(member);
        let membership = &self.needs.membership;
        let joined = membership.join_against(via, &node, obstacle, other, left);
        match joined.await {
            Ok(()) => {
                // After a name clash the node is not a member under its own name.
                if obstacle != FailBy::NameClash {
                    self.group.end_change(member, TrackedStatus::In);
                }
                Ok(Completion::Ok(json!(join)))
            }
            Err(problem) => {
                if matches!(problem, ChangeError::Refused(_)) {
                    self.group.end_change(member, before);
                }
                Err(failed(problem))
            }
        }
    }

    /// Wipes a node and prepares it to join, regardless of its state.
    pub(crate) async fn stand_by(&self, node: &Node) -> Result<(), Completion> {
        let name = node.name.as_str();
        self.group.begin_wiping(name);
        let made = self.needs.membership.stand_by(node);
        let why = match timeout(STAND_BY_LIMIT, made).await {
            Ok(Ok(_)) => {
                node.identity.reset();
                self.group.set_ready(name);
                return Ok(());
            }
            Ok(Err(problem)) => problem.to_string(),
            Err(_) => format!("not within {} s", STAND_BY_LIMIT.as_secs()),
        };
        Err(refused(
            NoAnswer::NotReady,
            format!("{name} cannot be made ready to join: {why}"),
        ))
    }

    pub(crate) async fn require_all_running(&self) -> Result<(), Completion> {
        let Some(start) = &self.needs.start else {
            return Ok(());
        };
        for chosen in self.group.certain_members(None) {
            let name = &chosen.node.name;
            match timeout(ANSWER_TIMEOUT, start.is_running(&chosen.node)).await {
                Ok(Ok(true)) => {}
                Ok(Ok(false)) => {
                    let why = format!("{name} is down, and join-while-down is not allowed");
                    return Err(refused(NoAnswer::NotAllowed, why));
                }
                Ok(Err(_)) | Err(_) => {
                    let why = format!(
                        "whether {name} runs is unknown, and join-while-down is not allowed"
                    );
                    return Err(refused(NoAnswer::NotAllowed, why));
                }
            }
        }
        Ok(())
    }

    async fn remove(&self, value: &Value, purpose: Purpose) -> OperationResult {
        let remove: RemoveValue = parsed(value)?;
        let name = remove.member.as_str();
        let node = self.node(name)?;
        if purpose == Purpose::Load
            && self.group.status(name) != TrackedStatus::Down
            && !self.parameters.allows(AllowedChange::RemoveLeader)
            && let Some(leader) = &self.needs.leader
        {
            let members: Vec<Node> = self
                .group
                .certain_members(None)
                .into_iter()
                .map(|chosen| chosen.node)
                .collect();
            let leads = timeout(scaled(ANSWER_TIMEOUT), leader.leader(&members)).await;
            let why = match leads {
                Ok(Some(leader)) if leader.name.as_str() != name => None,
                Ok(Some(_)) => Some("leads"),
                Ok(None) | Err(_) => Some("may lead"),
            };
            if let Some(why) = why {
                let why = format!("{name} {why}, and remove-leader is not allowed");
                return Err(refused(NoAnswer::NotAllowed, why));
            }
        }
        let until = Instant::now() + self.parameters.change_timeout;
        // A scenario's step may name the member to ask, and may ask for raft's own removal.
        let via = match value["via"].as_str() {
            Some(via) => self.node(via)?,
            None => self.responsive_member(|other| other != name).await?.node,
        };
        let before = self.group.begin_change(name);
        let left = until.saturating_duration_since(Instant::now());
        let membership = &self.needs.membership;
        let removed = match value["direct"] == true {
            true => membership.remove_directly(&via, &node, left).await,
            false => membership.remove(&via, &node, remove.force, left).await,
        };
        match removed {
            Ok(()) => {
                self.group.end_change(name, TrackedStatus::Out);
                Ok(Completion::Ok(value.clone()))
            }
            Err(problem) => {
                if matches!(problem, ChangeError::Refused(_)) {
                    self.group.end_change(name, before);
                }
                Err(failed(problem))
            }
        }
    }

    async fn list(&self, deadline: Duration) -> OperationResult {
        let certain = self.group.certain_members(None);
        let Some(chosen) = certain.first() else {
            return Err(refused(
                NoAnswer::NoMember,
                "no node is known to be a member, so no request was sent",
            ));
        };
        let listed = self.needs.membership.list(&chosen.node, deadline).await;
        if !self.group.stayed(chosen) {
            return Err(left_meanwhile(chosen));
        }
        match listed {
            Ok(names) => Ok(Completion::Ok(json!(names))),
            Err(problem) => Err(failed(problem)),
        }
    }

    async fn removed_probe(&self, value: &Value, deadline: Duration) -> OperationResult {
        let member = value["member"].as_str().unwrap_or_default().to_owned();
        let node = self.node(&member)?;
        match self.needs.membership.can_access_data(&node, deadline).await {
            Ok(inside) => Ok(Completion::Ok(json!(RemovedProbeValue { member, inside }))),
            Err(problem) => Err(failed(problem)),
        }
    }
}

fn left_meanwhile(chosen: &ChosenMember) -> Completion {
    Completion::Info(OpError::new(
        "member-left",
        format!(
            "{} was being removed concurrently, so its response may come from another cluster",
            chosen.node.name
        ),
    ))
}

impl MembershipClient {
    /// A data client on a certain member. Reuses the last one if its node is still a member.
    async fn data_client(&mut self) -> Result<(ChosenMember, Box<dyn Client>), Completion> {
        if let Some((chosen, client)) = self.data.take()
            && self.shared.group.stayed(&chosen)
        {
            return Ok((chosen, client));
        }
        let mut last = String::from("no node is known to be a member");
        for chosen in self
            .shared
            .group
            .certain_members(None)
            .into_iter()
            .take(ANSWER_TRIES)
        {
            let name = chosen.node.name.as_str();
            let index = self.shared.ordinals.iter().position(|other| other == name);
            let Some(index) = index else { continue };
            match self.shared.needs.data.open(index, self.process).await {
                Ok(client) => return Ok((chosen, client)),
                Err(problem) => last = format!("{name}: {problem}"),
            }
        }
        Err(refused(NoAnswer::NoMember, last))
    }

    async fn data(&mut self, invocation: Invocation<'_>) -> Completion {
        let start_limit = self.shared.needs.data.start_limit(invocation.f);
        let until = Instant::now() + invocation.deadline + start_limit;
        let (chosen, mut client) = match self.data_client().await {
            Ok(found) => found,
            Err(refused) => return refused,
        };
        let left = Invocation {
            deadline: invocation
                .deadline
                .min(until.saturating_duration_since(Instant::now())),
            ..invocation
        };
        let completion = client.invoke(left).await;
        if !self.shared.group.stayed(&chosen) && !self.shared.needs.data.answer_only_as_members() {
            return left_meanwhile(&chosen);
        }
        self.failures = match completion {
            Completion::Fail(_) => self.failures + 1,
            _ => 0,
        };
        if self.failures < FAILURES_PER_MEMBER {
            self.data = Some((chosen, client));
        } else {
            self.failures = 0;
        }
        completion
    }
}
