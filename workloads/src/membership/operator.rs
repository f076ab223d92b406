//! Does an operator's procedures on any system that offers [`Procedures`].
//!
//! Contract:
//! - `fail` with the kind `not-allowed` means that nothing was touched;
//! - a procedure is `ok` only once the members accept writes again, or may wait for an upgrade of the others;
//! - a member that is stopped so that its files can be edited is [`TrackedStatus::Down`] meanwhile.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures_util::future::try_join_all;
use harness_capabilities::{Capabilities, CapabilityError, ChangeError};
use harness_checkers::membership::procedures::{CHANGED_CODE, NEVER_DOWN};
use harness_core::{
    event::OpError,
    membership::{
        Purpose, WRITE_PROBE,
        procedure::{Inspection, Procedure, ProcedureValue},
        refusal::{NoAnswer, Refusal},
    },
    sync::Lock,
};
use harness_lab::{Node, patience::scaled};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use super::{
    client::{OperationResult, SharedClientState, failed, parsed, refused},
    code::{self, Code, Replaced},
    group::TrackedStatus,
};
use crate::{
    client::{Completion, Invocation, op_error},
    systems::{
        System,
        alterations::{self, Installed, Release},
        certificate::KeyPair,
        procedures::{Procedures, interrupted},
    },
};

/// A member that has not stopped by then is killed, as its service manager would.
const STOP_LIMIT: Duration = Duration::from_secs(30);
const PROBE_LIMIT: Duration = Duration::from_secs(3);
const READ_LIMIT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long a member that waits for the others must keep running.
const WAITING_TIME: Duration = Duration::from_secs(3);
const CERTIFICATE_LIFE_S: u64 = 365 * 24 * 3600;
/// With fewer voters, losing one loses the majority.
const VOTERS_TO_SPARE_ONE: usize = 3;

/// The state of a run's procedures.
pub struct Operator {
    system: Arc<dyn System>,
    capabilities: Capabilities,
    procedures: Arc<dyn Procedures>,
    releases: Vec<Release>,
    /// The release that each node was restarted on.
    upgraded: Mutex<BTreeMap<String, String>>,
    replaced: Mutex<Vec<Replaced>>,
    /// Whether the recovery under way has come to the product's own steps.
    is_recovering: AtomicBool,
    /// What the survivor of the recovery under way had, once that was read.
    held: Mutex<Option<BTreeSet<i64>>>,
    /// The last leader before a change of address.
    source: Mutex<Option<Node>>,
}

fn not_allowed(why: impl Into<String>) -> Completion {
    refused(NoAnswer::NotAllowed, why)
}

fn cut_short(error: CapabilityError) -> Completion {
    failed(interrupted(error))
}

/// An error after something was changed.
fn partly_done(
    (ChangeError::Refused(error) | ChangeError::Indeterminate(error)): ChangeError,
) -> Completion {
    Completion::Info(error)
}

fn needed<'a, T: ?Sized>(capability: Option<&'a Arc<T>>, what: &str) -> Result<&'a T, Completion> {
    capability
        .map(|it| &**it)
        .ok_or_else(|| not_allowed(format!("the system has no way to {what}")))
}

impl Operator {
    /// `None` if the system has no procedures.
    pub fn new(system: &Arc<dyn System>, releases: &[Release]) -> Option<Self> {
        Some(Self {
            procedures: system.procedures()?,
            capabilities: system.capabilities(),
            system: Arc::clone(system),
            releases: releases.to_vec(),
            upgraded: Mutex::default(),
            replaced: Mutex::default(),
            is_recovering: AtomicBool::default(),
            held: Mutex::default(),
            source: Mutex::default(),
        })
    }

    pub(super) async fn invoke(
        &self,
        shared: &SharedClientState,
        invocation: Invocation<'_>,
    ) -> OperationResult {
        let value: ProcedureValue = parsed(invocation.value)?;
        let nodes = value.nodes().map(|name| shared.node(name));
        let work = Work {
            operator: self,
            shared,
            nodes: nodes.collect::<Result<_, _>>()?,
            limit: shared.parameters.change_timeout,
            value,
        };
        let done = match Procedure::from_word(invocation.f) {
            None => return work.inspect(invocation.value["certificate"] == true).await,
            Some(Procedure::Upgrade) => work.upgrade().await?,
            Some(Procedure::Lose) => work.lose().await?,
            Some(Procedure::Rebuild) => work.rebuild().await?,
            Some(Procedure::Recover) => return work.recover().await,
            Some(Procedure::Readdress) => work.readdress().await?,
            Some(Procedure::Rename) => work.rename().await?,
            Some(Procedure::RotateCertificate) => work.rotate_certificate().await?,
        };
        Ok(Completion::Ok(json!(done)))
    }
}

/// One procedure.
struct Work<'a> {
    operator: &'a Operator,
    shared: &'a SharedClientState,
    value: ProcedureValue,
    /// The member, then the others.
    nodes: Vec<Node>,
    limit: Duration,
}

type Done = Result<ProcedureValue, Completion>;

impl Work<'_> {
    fn members(&self) -> Vec<Node> {
        let certain = self.shared.group.certain_members(None).into_iter();
        certain.map(|chosen| chosen.node).collect()
    }

    fn status(&self, node: &Node) -> TrackedStatus {
        self.shared.group.status(node.name.as_str())
    }

    fn set(&self, nodes: &[Node], status: TrackedStatus) {
        for node in nodes {
            self.shared.group.end_change(node.name.as_str(), status);
        }
    }

    fn require_member(&self) -> Result<&Node, Completion> {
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
    async fn voters(&self) -> Result<Option<Vec<Node>>, Completion> {
        let Some(leader) = &self.operator.capabilities.leader else {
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

    async fn is_running(&self, node: &Node) -> Result<bool, Completion> {
        let start = needed(self.operator.capabilities.start.as_ref(), "start a member")?;
        start.is_running(node).await.map_err(cut_short)
    }

    async fn start(&self, node: &Node) -> Result<(), Completion> {
        let start = needed(self.operator.capabilities.start.as_ref(), "start a member")?;
        start.start(node).await.map(drop).map_err(cut_short)
    }

    async fn write(&self, node: &Node) -> Result<(), OpError> {
        let probes = self.operator.system.probes(std::slice::from_ref(node));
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

    async fn require_running(&self, node: &Node) -> Result<(), Completion> {
        match self.is_running(node).await? {
            true => Ok(()),
            false => Err(Completion::info(
                NoAnswer::NotRunning.as_str(),
                format!("the process of {} has ended", node.name),
            )),
        }
    }

    async fn wait_until_serving(&self, nodes: &[Node], until: Instant) -> Result<(), Completion> {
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

    /// The node's last upgrade, and whether its newest process was started after that.
    async fn installed(&self, node: &Node) -> Result<Option<(String, bool)>, Completion> {
        let program = needed(
            self.operator.capabilities.program.as_ref(),
            "find its process",
        )?;
        let pid = program.newest_process(node).await.map_err(cut_short)?;
        let installed = Installed::read(node).await.map_err(cut_short)?;
        Ok(installed.map(|it| (it.release, it.replaced_pid != pid)))
    }

    async fn code(&self, node: &Node) -> Result<Code, Completion> {
        let program = needed(
            self.operator.capabilities.program.as_ref(),
            "find its process",
        )?;
        let is_running = self.is_running(node).await?;
        let pid = program.newest_process(node).await.map_err(cut_short)?;
        let (pid, path) = (pid.filter(|_| is_running), program.program());
        Code::read(node, pid, &path).await.map_err(cut_short)
    }

    /// Installs before it stops, so that whatever starts the node from then on starts the new release.
    async fn upgrade_node(&self, node: &Node, release: &Release) -> Result<(), Completion> {
        let capabilities = &self.operator.capabilities;
        let installed = self.installed(node).await?;
        let installed = installed.filter(|(name, _)| *name == release.name);
        if installed.is_none() {
            let replaced = Replaced {
                node: node.name.to_string(),
                release: release.name.clone(),
                code: self.code(node).await?,
            };
            self.operator.replaced.locked().push(replaced);
            release.install(node).await.map_err(cut_short)?;
            let program = needed(capabilities.program.as_ref(), "find its process")?;
            let record = Installed {
                release: release.name.clone(),
                replaced_pid: program.newest_process(node).await.map_err(cut_short)?,
            };
            record.write(node).await.map_err(cut_short)?;
        }
        if matches!(self.status(node), TrackedStatus::Out | TrackedStatus::Down) {
            self.shared.group.set_unready(node.name.as_str());
        } else {
            if installed.is_none_or(|(_, is_restarted)| !is_restarted) {
                let stop = needed(capabilities.stop.as_ref(), "stop a member")?;
                if !matches!(
                    timeout(scaled(STOP_LIMIT), stop.stop(node, None)).await,
                    Ok(Ok(_))
                ) {
                    let kill = needed(capabilities.kill.as_ref(), "kill a member")?;
                    kill.kill(node).await.map_err(cut_short)?;
                }
            }
            self.start(node).await?;
        }
        self.operator
            .upgraded
            .locked()
            .insert(node.name.to_string(), release.name.clone());
        Ok(())
    }

    async fn upgrade(&self) -> Done {
        let Operator {
            system,
            releases,
            procedures,
            ..
        } = self.operator;
        let release = releases
            .iter()
            .find(|it| Some(&it.name) == self.value.to.as_ref());
        let release =
            release.ok_or_else(|| not_allowed("upgrade-to does not name that release"))?;
        let is_repeated =
            self.operator.upgraded.locked().get(&self.value.member) == Some(&release.name);
        let mut before = system.versions(&self.nodes[0]).await.unwrap_or_default();
        try_join_all(
            self.nodes
                .iter()
                .map(|node| self.upgrade_node(node, release)),
        )
        .await?;
        let (until, all) = (Instant::now() + self.limit, self.members());
        let mut restarted = self.nodes.clone();
        restarted.retain(|node| self.status(node) == TrackedStatus::In);
        let has_it = |node: &Node| {
            self.operator.upgraded.locked().get(node.name.as_str()) == Some(&release.name)
        };
        if !procedures.upgrade_waits_for_all() {
            self.wait_until_serving(&restarted, until).await?;
        } else if !restarted.is_empty() && all.iter().all(has_it) {
            // A member that ended while it waited is started again, as by its service manager.
            for node in all.iter().filter(|_| is_repeated) {
                self.start(node).await?;
            }
            self.wait_until_serving(&all, until).await?;
        } else {
            for node in &restarted {
                sleep(scaled(WAITING_TIME)).await;
                self.require_running(node).await?;
            }
        }
        let after = system.versions(&self.nodes[0]).await.unwrap_or_default();
        let changed = after.into_iter().filter_map(|(package, new)| {
            let old = before.remove(&package).filter(|old| *old != new)?;
            Some((package, (old, new)))
        });
        Ok(ProcedureValue {
            versions: changed.collect(),
            ..self.value.clone()
        })
    }

    async fn wipe(&self, nodes: &[Node]) -> Result<(), Completion> {
        let wipe = needed(self.operator.capabilities.wipe.as_ref(), "wipe a member")?;
        self.set(nodes, TrackedStatus::Down);
        for node in nodes {
            self.shared.group.begin_wiping(node.name.as_str());
        }
        try_join_all(nodes.iter().map(|node| wipe.wipe(node)))
            .await
            .map(drop)
            .map_err(cut_short)
    }

    async fn lose(&self) -> Done {
        self.require_member()?;
        if self.value.guarded {
            let voters = self.voters().await?.unwrap_or_else(|| self.members());
            if voters.len() < VOTERS_TO_SPARE_ONE {
                return Err(not_allowed("the majority would be lost with it"));
            }
        }
        self.wipe(&self.nodes).await?;
        Ok(self.value.clone())
    }

    async fn rebuild(&self) -> Done {
        let node = &self.nodes[0];
        if node.identity.is_moved() || node.identity.is_renamed() {
            return Err(not_allowed(format!(
                "{} would join under another name or address than it is listed with",
                node.name
            )));
        }
        let done = self.lose().await?;
        let joined = self
            .shared
            .join(&json!({ "member": node.name }), Purpose::Retry, true)
            .await;
        if let Err(not_joined) = joined {
            // It gives up, and is as lost as before.
            self.wipe(&self.nodes).await?;
            return Err(not_joined);
        }
        Ok(done)
    }

    async fn recover(&self) -> OperationResult {
        let (survivor, dropped) = (self.require_member()?, &self.nodes[1..]);
        let (procedures, held) = (&self.operator.procedures, &self.operator.held);
        if self.value.guarded {
            let voters = self.voters().await?;
            if voters.is_some_and(|all| all.iter().all(|it| it.name != survivor.name))
                || self.write(survivor).await.is_err()
            {
                return Err(not_allowed(format!(
                    "{} is not a voter that serves",
                    survivor.name
                )));
            }
        }
        self.set(dropped, TrackedStatus::Down);
        if self.value.loses_others {
            self.wipe(dropped).await?;
        }
        if held.locked().is_none() {
            let read = procedures
                .local_elements(survivor, scaled(READ_LIMIT))
                .await;
            *held.locked() = read
                .inspect_err(|error| tracing::info!("the survivor's data was not read: {error}"))
                .ok();
        }
        self.set(&self.nodes[..1], TrackedStatus::Down);
        let recovered = self.recover_and_drop(survivor, dropped).await;
        self.set(&self.nodes[..1], TrackedStatus::In);
        recovered?;
        self.set(dropped, TrackedStatus::Out);
        let mut done = json!(ProcedureValue {
            held: held.locked().take(),
            ..self.value.clone()
        });
        if !self.operator.is_recovering.swap(false, Ordering::Relaxed) {
            done[NEVER_DOWN] = json!(true);
        }
        Ok(Completion::Ok(done))
    }

    async fn recover_and_drop(&self, survivor: &Node, dropped: &[Node]) -> Result<(), Completion> {
        let until = Instant::now() + self.limit;
        let left = || until.saturating_duration_since(Instant::now());
        // It serves if an earlier attempt got that far.
        if self.write(survivor).await.is_err() {
            self.operator.is_recovering.store(true, Ordering::Relaxed);
            self.operator
                .procedures
                .recover(survivor, left())
                .await
                .map_err(partly_done)?;
            self.wait_until_serving(&self.nodes[..1], until).await?;
        }
        let membership = &self.shared.needs.membership;
        let is_listed = async |node: &Node| {
            let listed = membership.list(survivor, left()).await;
            let names = [node.member_name(), node.name.to_string()];
            Ok::<_, Completion>(
                listed
                    .map_err(partly_done)?
                    .iter()
                    .any(|it| names.contains(it)),
            )
        };
        let nodes = self.shared.group.nodes();
        for node in nodes.iter().filter(|it| it.name != survivor.name) {
            // A survivor that was behind may also list members that were removed before.
            let was_listed = is_listed(node).await?;
            if !was_listed && dropped.iter().all(|it| it.name != node.name) {
                continue;
            }
            match membership.remove(survivor, node, true, left()).await {
                Err(ChangeError::Refused(error)) if Refusal::is_unlisted(Some(&error)) => {}
                // It was removed, but the other dropped members could not be notified.
                Err(ChangeError::Indeterminate(_)) if was_listed && !is_listed(node).await? => {}
                removed => removed.map_err(partly_done)?,
            }
        }
        Ok(())
    }

    async fn readdress(&self) -> Done {
        let (member, all) = (self.require_member()?, &self.nodes[..]);
        if self.value.guarded {
            for node in all {
                self.write(node)
                    .await
                    .map_err(|_| not_allowed(format!("{} does not serve", node.name)))?;
            }
        }
        self.set(all, TrackedStatus::Down);
        let moved = self.move_and_start(member, all).await;
        self.set(all, TrackedStatus::In);
        moved?;
        self.wait_until_serving(all, Instant::now() + self.limit)
            .await?;
        Ok(self.value.clone())
    }

    async fn move_and_start(&self, member: &Node, all: &[Node]) -> Result<(), Completion> {
        let Operator {
            capabilities,
            procedures,
            source,
            ..
        } = self.operator;
        if !member.identity.is_moved() {
            if let Some(leadership) = &capabilities.leader
                && let Some(leader) = leadership.leader(all).await
            {
                *source.locked() = Some(leader);
            }
            let newest = source.locked().clone();
            let newest = match (&newest, &capabilities.leader) {
                (None, Some(_)) => return Err(not_allowed("no leader is known")),
                (newest, _) => newest.as_ref().unwrap_or(member),
            };
            alterations::add_address(member).await.map_err(cut_short)?;
            procedures
                .readdress(all, newest, member, self.limit)
                .await
                .map_err(partly_done)?;
            *source.locked() = None;
        }
        try_join_all(all.iter().map(|node| self.start(node)))
            .await
            .map(drop)
    }

    async fn rename(&self) -> Done {
        let member = self.require_member()?;
        let via = self.shared.responsive_member(|_| true).await?;
        self.operator
            .procedures
            .rename(&via.node, member, self.limit)
            .await
            .map_err(failed)?;
        self.wait_until_serving(&self.nodes, Instant::now() + self.limit)
            .await?;
        Ok(self.value.clone())
    }

    async fn rotate_certificate(&self) -> Done {
        let via = self.require_member()?;
        let life = Duration::from_secs(self.value.valid_s.unwrap_or(CERTIFICATE_LIFE_S));
        let new = KeyPair::new(life).map_err(|error| not_allowed(error.to_string()))?;
        self.operator
            .procedures
            .rotate_certificate(via, &new, self.limit)
            .await
            .map_err(failed)?;
        Ok(ProcedureValue {
            to: Some(new.fingerprint),
            ..self.value.clone()
        })
    }

    async fn inspect(&self, with_certificate: bool) -> OperationResult {
        let node = &self.nodes[0];
        let read = async {
            self.require_running(node).await?;
            let installed = self.installed(node).await?;
            let certificate = match with_certificate {
                true => Some(
                    self.operator
                        .procedures
                        .certificate(node, scaled(READ_LIMIT))
                        .await
                        .map_err(failed)?,
                ),
                false => None,
            };
            let is_upgraded = installed.is_some();
            let mut found = json!(Inspection {
                member: node.name.to_string(),
                release: installed
                    .filter(|(_, is_restarted)| *is_restarted)
                    .map(|(name, _)| name),
                certificate,
            });
            if is_upgraded {
                let now = self.code(node).await?;
                let replaced = self.operator.replaced.locked();
                found[CHANGED_CODE] = json!(code::changes(&replaced, node.name.as_str(), &now));
            }
            Ok(Completion::Ok(found))
        };
        // Reading changes nothing.
        read.await.map_err(|error| match error {
            Completion::Info(error) => Completion::Fail(error),
            other => other,
        })
    }
}
