//! The steps that are sent to nodes. Joins, removes and data operations go into the history like any other.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use harness_capabilities::{ChangeError, NOT_OFFERED};
use harness_core::{
    event::{Event, EventType, OpError, Process},
    history::{self, Outcome},
    membership::{
        DATA_WRITE, FailBy, JOIN, JoinValue, REMOVE,
        procedure::{Agenda, Procedure, ProcedureValue},
        refusal::NoAnswer,
    },
    operation::ClusterChange,
    view::Role,
};
use harness_lab::{Node, remedy::chain};
use harness_nemesis::exec::Members;
use harness_workloads::{
    client::{Clients, Completion, Invocation},
    scenario::{ClusterCheck, Pick},
    systems::System,
    workload::set,
};
use serde_json::{Value, json};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout, timeout_at},
};

use super::script::{ITSELF, LEADER, NOT, ScriptStep, StepRequest, parse_view, substitute};
use crate::{
    cancel::{Cancel, CancelLevel},
    deadlines::Deadlines,
    recorder::Recorder,
    worker,
};

/// The default of `within`.
pub(super) const WITHIN: Duration = Duration::from_secs(30);
const POLL_PAUSE: Duration = Duration::from_millis(100);
/// Elements that steps add start here, above those of any load.
const FIRST_ELEMENT: u64 = 1 << 40;

/// Nodes by the names that `pick` gave them.
pub(super) type PickedNodes = BTreeMap<String, String>;
/// `Err` means that the step could not be tried, which says nothing about the system.
pub(super) type StepAttempt = Result<(Outcome, String), String>;

/// What steps act on.
pub struct StepCluster {
    pub nodes: Vec<Node>,
    pub system: Arc<dyn System>,
    pub clients: Arc<dyn Clients>,
    /// `None` if all nodes are members.
    pub members: Option<Arc<dyn Members>>,
    pub deadlines: Deadlines,
    pub recorder: Recorder,
    /// The next of the process numbers that are reserved for steps.
    pub next_process: AtomicU64,
    /// Raised when the steps must end.
    pub stop: Cancel,
}

impl StepCluster {
    pub(super) fn current_members(&self) -> Vec<Node> {
        let mut nodes = self.nodes.clone();
        if let Some(members) = self.members.as_ref().map(|members| members.members()) {
            nodes.retain(|node| members.contains(&node.name.to_string()));
        }
        nodes
    }

    /// The node that a name stands for after a `pick` that found no node: the `earlier` node of that name if it is
    /// still a member, or else the first member.
    pub(super) fn member_or_first(&self, earlier: Option<&String>) -> Option<String> {
        let members = self.current_members().into_iter();
        members
            .map(|node| node.name.to_string())
            .min_by_key(|name| Some(name) != earlier)
    }

    pub(super) fn index_of(&self, name: &str) -> Result<usize, String> {
        let index = self
            .nodes
            .iter()
            .position(|node| node.name.as_str() == name);
        index.ok_or_else(|| format!("no node is called {name:?}"))
    }

    /// The nodes that a text such as `n1+$old+leader` names. Without a text, all members.
    pub(super) async fn resolve(
        &self,
        text: Option<&str>,
        picked: &PickedNodes,
    ) -> Result<Vec<Node>, String> {
        let members = self.current_members();
        let Some(text) = text else {
            return Ok(members);
        };
        let text = substitute(text, |name| picked.get(name).cloned());
        if let Some(others) = text.strip_prefix(NOT) {
            let is_asked = |node: &Node| others.split('+').all(|name| name != node.name.as_str());
            return Ok(members.into_iter().filter(is_asked).collect());
        }
        let mut nodes = Vec::new();
        for name in text.split('+') {
            let name = match name {
                LEADER => match self.poll(WITHIN, || self.leader_or_first(&members)).await? {
                    (Outcome::Ok, leader) => leader,
                    (_, why) => return Err(why),
                },
                name => name.to_owned(),
            };
            nodes.push(self.nodes[self.index_of(&name)?].clone());
        }
        Ok(nodes)
    }

    /// Repeats an attempt until it is `ok` or the time is over, and returns the last result.
    pub(super) async fn poll<F: Future<Output = StepAttempt>>(
        &self,
        within: Duration,
        attempt: impl Fn() -> F,
    ) -> StepAttempt {
        let deadline = Instant::now() + within;
        self.unless_stopped(async {
            loop {
                let result = attempt().await?;
                if result.0 == Outcome::Ok || Instant::now() >= deadline {
                    return Ok(result);
                }
                sleep(POLL_PAUSE).await;
            }
        })
        .await?
    }

    pub(super) async fn unless_stopped<T>(
        &self,
        work: impl Future<Output = T>,
    ) -> Result<T, String> {
        tokio::select! {
            done = work => Ok(done),
            () = self.stop.reached(CancelLevel::Stop) => Err("the load ended first".to_owned()),
        }
    }

    /// Picks a node among those of the step's `via`, and returns its name. A node that another name stands for is
    /// skipped, unless the leader is wanted or the step has `force`.
    pub(super) async fn pick(
        &self,
        pick: Pick,
        step: &ScriptStep,
        picked: &PickedNodes,
    ) -> StepAttempt {
        let among = self.resolve(step.via.as_deref(), picked).await?;
        let taken: Vec<&str> = picked
            .iter()
            .filter(|(name, _)| !step.picks_named_nodes && Some(*name) != step.name.as_ref())
            .map(|(_, node)| node.as_str())
            .collect();
        let within = step.within.unwrap_or(WITHIN);
        self.poll(within, || self.pick_once(pick, &among, &taken))
            .await
    }

    async fn pick_once(&self, pick: Pick, among: &[Node], taken: &[&str]) -> StepAttempt {
        let mut leader = None;
        if pick != Pick::Member {
            match self.leader_or_first(among).await? {
                (Outcome::Ok, name) => leader = Some(name),
                failed => return Ok(failed),
            }
        }
        let mut voters = None;
        if matches!(pick, Pick::Follower | Pick::NonVoter) {
            voters = match self.system.capabilities().leader {
                Some(system) => system.voters(&self.current_members()).await,
                None => Some(self.current_members()),
            };
        }
        let fits = |name: &&str| {
            let leads = leader.as_deref() == Some(*name);
            // This is `None` if the voters are unknown. The node is then neither a follower nor a non-voter.
            let votes = voters
                .as_ref()
                .map(|voters| voters.iter().any(|voter| voter.name.as_str() == *name));
            match pick {
                Pick::Leader => leads,
                _ if taken.contains(name) => false,
                Pick::Follower => !leads && votes == Some(true),
                Pick::NonVoter => votes == Some(false),
                Pick::Member => true,
            }
        };
        let found = among.iter().map(|node| node.name.as_str()).find(fits);
        Ok(match found {
            Some(name) => (Outcome::Ok, name.to_owned()),
            None => (Outcome::Fail, "no such node is left".to_owned()),
        })
    }

    pub(super) async fn request(
        self: &Arc<Self>,
        request: &StepRequest,
        step: &ScriptStep,
        picked: &PickedNodes,
    ) -> StepAttempt {
        let via = step.via.as_deref().filter(|via| *via != ITSELF);
        let asked = self.resolve(via, picked).await?;
        let chosen = via.and(asked.first()).map(|node| node.name.to_string());
        let within = step.within.unwrap_or(WITHIN);
        let expand = |text| substitute(text, |name| picked.get(name).cloned());
        match request {
            StepRequest::Join { members, fail_by } => {
                let joiners = self.resolve(Some(members), picked).await?;
                self.change(JOIN, self.joins(&joiners, chosen, *fail_by), step.within)
                    .await
            }
            StepRequest::Remove {
                members,
                force,
                direct,
            } => {
                let remove = |node: &Node| {
                    let member = node.name.as_str();
                    let mut value = json!({"member": member, "force": force});
                    if *direct {
                        value["direct"] = json!(true);
                    }
                    if step.via.is_some() {
                        value["via"] = json!(chosen.as_deref().unwrap_or(member));
                    }
                    value
                };
                let removes = self
                    .resolve(Some(members), picked)
                    .await?
                    .iter()
                    .map(remove)
                    .collect();
                self.change(REMOVE, removes, step.within).await
            }
            StepRequest::Procedure {
                procedure,
                members,
                value,
            } => {
                let nodes = self.resolve(Some(members), picked).await?;
                let value = json!(self.on_nodes(*procedure, value, &nodes)?);
                self.change(procedure.as_str(), vec![value], step.within)
                    .await
            }
            StepRequest::AddedProcedure { name, member } => {
                let nodes = self.resolve(Some(member), picked).await?;
                let value = json!({ "member": nodes[0].name });
                self.change(name, vec![value], step.within).await
            }
            StepRequest::WrongRequests { member, list } => {
                let nodes = self.resolve(Some(member), picked).await?;
                self.send_wrong_requests(nodes[0].name.as_str(), list, step)
                    .await
            }
            StepRequest::Assign { member, role } => {
                let via = self
                    .resolve(Some(chosen.as_deref().unwrap_or(LEADER)), picked)
                    .await?;
                let member = self.resolve(Some(member), picked).await?;
                self.assign(&via[0], &member[0], *role, within).await
            }
            StepRequest::Send { f, variety, .. } => {
                let plain = self.system.clients(&self.nodes, &set::workload());
                let varied = variety.as_ref().and_then(|variety| plain.with_sql(variety));
                let clients = varied.unwrap_or(plain);
                let mut result = (Outcome::Ok, String::new());
                for node in &asked {
                    let thread = self.index_of(node.name.as_str())?;
                    let sent = self
                        .operation(&*clients, thread, f, Value::Null, step.within)
                        .await?;
                    // The step has the first outcome that is not `ok`.
                    if result.0 == Outcome::Ok {
                        result = sent;
                    }
                }
                Ok(result)
            }
            StepRequest::Transfer { to } => {
                let system = self
                    .system
                    .capabilities()
                    .transfer
                    .ok_or("the system cannot transfer leadership")?;
                let to = &self.nodes[self.index_of(&expand(to))?];
                Ok(match timeout(within, system.transfer(&asked, to)).await {
                    Ok(Ok(evidence)) => (Outcome::Ok, evidence.detail),
                    Ok(Err(error)) if self.lacks_vote(to).await => (Outcome::Fail, chain(&error)),
                    Ok(Err(error)) => (Outcome::Info, chain(&error)),
                    Err(_) => (Outcome::Info, format!("no answer within {within:?}")),
                })
            }
            StepRequest::Check(ClusterCheck::Leader) => {
                self.poll(within, || self.leader(&asked)).await
            }
            StepRequest::Check(ClusterCheck::Write) => {
                self.poll(within, || self.write(&asked)).await
            }
            StepRequest::Check(ClusterCheck::Quorum) => {
                self.poll(within, || self.quorum(&asked)).await
            }
            StepRequest::Settled => self.settled(&asked, step.within).await,
            StepRequest::View(text) => {
                let condition = parse_view(&expand(text))?;
                match self.poll(within, || self.view(&condition, &asked)).await? {
                    // A source that cannot be read must not fail an assertion.
                    (Outcome::Info, why) if step.is_assertion => Err(why),
                    result => Ok(result),
                }
            }
        }
    }

    /// Whether the leader lists its voters without this node, which therefore cannot lead.
    async fn lacks_vote(&self, node: &Node) -> bool {
        let Some(system) = self.system.capabilities().leader else {
            return false;
        };
        let voters = system.voters(&self.current_members()).await;
        voters.is_some_and(|voters| voters.iter().all(|voter| voter.name != node.name))
    }

    /// Completes a procedure's value. A recovery drops all other members, also those that are lost.
    fn on_nodes(
        &self,
        procedure: Procedure,
        value: &ProcedureValue,
        nodes: &[Node],
    ) -> Result<ProcedureValue, String> {
        let names = |nodes: &[Node]| Vec::from_iter(nodes.iter().map(|node| node.name.to_string()));
        let mut others = names(nodes);
        let member = others.remove(0);
        if procedure.reconfigures() {
            others = names(&self.current_members());
            others.retain(|other| *other != member);
        }
        if procedure.changes().contains(&ClusterChange::DropsOthers) {
            let history =
                history::pair(self.recorder.changes()).map_err(|error| error.to_string())?;
            others.extend(Agenda::default().after(&history.operations).lost().cloned());
            others.sort_unstable();
            others.dedup();
        }
        Ok(ProcedureValue {
            member,
            others,
            ..value.clone()
        })
    }

    async fn assign(&self, via: &Node, member: &Node, role: Role, within: Duration) -> StepAttempt {
        let system = self
            .system
            .capabilities()
            .membership
            .ok_or("the system has no roles")?;
        match system.assign(via, member, role, within).await {
            Ok(()) => Ok((Outcome::Ok, member.name.to_string())),
            Err(ChangeError::Refused(error)) if error.kind == NOT_OFFERED => Err(error.message),
            Err(ChangeError::Refused(error)) => Ok((Outcome::Fail, error.message)),
            Err(ChangeError::Indeterminate(error)) => Ok((Outcome::Info, error.message)),
        }
    }

    fn joins(
        &self,
        joiners: &[Node],
        issuer: Option<String>,
        fail_by: Option<FailBy>,
    ) -> Vec<Value> {
        let together = Some(joiners.len()).filter(|count| *count > 1);
        let batch = together.map(|_| self.next_process.fetch_add(1, Ordering::SeqCst));
        let members = self.current_members();
        let other = members
            .iter()
            .find(|node| Some(node.name.as_str()) != issuer.as_deref())
            .or(members.first());
        let join = |node: &Node| {
            let mut join = JoinValue {
                member: node.name.to_string(),
                issuer: issuer.clone(),
                batch,
                together,
                ..JoinValue::default()
            };
            if let (Some(by), Some(other)) = (fail_by, other) {
                join.make_fail(by, other.name.as_str());
            }
            json!(join)
        };
        joiners.iter().map(join).collect()
    }

    /// Runs joins or removes at once. The outcome is `info` unless they all end alike.
    async fn change(
        self: &Arc<Self>,
        f: &'static str,
        values: Vec<Value>,
        within: Option<Duration>,
    ) -> StepAttempt {
        let mut running = JoinSet::new();
        for value in values {
            let cluster = Arc::clone(self);
            running.spawn(async move {
                let member = value["member"].as_str().unwrap_or_default().to_owned();
                let (outcome, text) = cluster
                    .operation(&*cluster.clients, 0, f, value, within)
                    .await?;
                StepAttempt::Ok((
                    outcome,
                    if outcome == Outcome::Ok {
                        member
                    } else {
                        format!("{member}: {text}")
                    },
                ))
            });
        }
        let (mut all, mut texts) = (None, Vec::new());
        for ended in running.join_all().await {
            let (outcome, text) = ended?;
            all = Some(if all.is_none_or(|all| all == outcome) {
                outcome
            } else {
                Outcome::Info
            });
            texts.push(text);
        }
        Ok((all.unwrap_or(Outcome::Ok), texts.join("; ")))
    }

    /// One operation as the outcome of a step.
    pub(super) async fn operation(
        &self,
        clients: &dyn Clients,
        thread: usize,
        f: &str,
        value: Value,
        within: Option<Duration>,
    ) -> StepAttempt {
        let (outcome, error) = match self.recorded(clients, thread, f, value, within).await {
            Completion::Ok(result) => return Ok((Outcome::Ok, result.to_string())),
            Completion::Fail(error) => (Outcome::Fail, error),
            Completion::Info(error) => (Outcome::Info, error),
        };
        let by_harness = matches!(
            NoAnswer::from_word(&error.kind),
            Some(NoAnswer::Nonsense | NoAnswer::NotAllowed | NoAnswer::NotReady)
        );
        // The harness refused it, so the system was never asked.
        if by_harness || error.kind == NOT_OFFERED {
            return Err(error.message);
        }
        Ok((outcome, error.message))
    }

    /// Runs and records one operation, as a process of its own.
    pub(super) async fn recorded(
        &self,
        clients: &dyn Clients,
        thread: usize,
        f: &str,
        value: Value,
        within: Option<Duration>,
    ) -> Completion {
        let process = self.next_process.fetch_add(1, Ordering::SeqCst);
        let value = if f == DATA_WRITE {
            json!(FIRST_ELEMENT + process)
        } else {
            value
        };
        let record = |event_type, value, error| {
            self.recorder.record(&mut Event {
                index: 0,
                time_ns: self.recorder.clock().now_ns(),
                process: Process::Client(process),
                node: clients.node_of_thread(thread),
                event_type,
                f: f.into(),
                value,
                error,
            })
        };
        worker::wait_for(record(EventType::Invoke, value.clone(), None)).await;
        let deadline = within.unwrap_or_else(|| self.deadlines.of(f));
        let invocation = Invocation {
            f,
            value: &value,
            process,
            deadline,
        };
        let completion = invoke(clients, thread, invocation).await;
        match completion.clone() {
            Completion::Ok(result) => record(EventType::Ok, result, None),
            Completion::Fail(error) => record(EventType::Fail, Value::Null, Some(error)),
            Completion::Info(error) => record(EventType::Info, Value::Null, Some(error)),
        };
        completion
    }
}

pub(super) async fn invoke(
    clients: &dyn Clients,
    thread: usize,
    invocation: Invocation<'_>,
) -> Completion {
    let deadline = Instant::now() + invocation.deadline + clients.start_limit(invocation.f);
    let error = |kind: &str, message| OpError::new(kind, message);
    let late = format!("no answer within {:?}", invocation.deadline);
    match timeout_at(deadline, clients.open(thread, invocation.process)).await {
        Ok(Ok(mut client)) => timeout_at(deadline, client.invoke(invocation))
            .await
            .unwrap_or_else(|_| Completion::Info(error("timeout", late))),
        Ok(Err(problem)) => Completion::Fail(error("no-client", problem.to_string())),
        Err(_) => Completion::Fail(error("no-client", late)),
    }
}
