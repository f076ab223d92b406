//! The design shared by LXD and microcluster: one daemon per node, with a state folder, a REST interface on a
//! unix socket, and dqlite behind its HTTPS port.
//!
//! [`RestDaemon`] implements the capabilities that follow from this design. A system supplies a [`Product`]
//! and adds membership and sources.

use std::{
    net::SocketAddr,
    path::{Component, Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use async_trait::async_trait;
use harness_capabilities::{
    CapabilityError, ChangeError, Kill, Membership, ProcessEvidence, Start,
};
use harness_core::membership::roles;
use harness_lab::{Node, patience::scaled};
use serde_json::Value;
use tokio::task::JoinSet;

use super::{
    SystemError, raft_disk,
    save_restore::{self, SaveRestore},
    storage::Storage,
    supervised::{Supervised, kill_other_systems},
};
use crate::holdings::RequestsUnderWay;

pub(super) mod envelope;
mod https;
pub(super) mod joins;
pub(super) mod obstacle;
mod polling;
mod procedures;
mod process;
mod questions;
pub(super) mod reading;
pub mod rest;
mod tls;
pub(super) mod wire;

/// Time for the roles of a new or restored cluster to settle.
pub const FORM_TIMEOUT: Duration = Duration::from_secs(90);
/// Time for one step of forming a cluster.
pub(super) const STEP_TIMEOUT: Duration = Duration::from_secs(30);
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(200);
const MIN_STATE_DEPTH: usize = 3;

/// The options of a system, and the steps in which it differs from the others.
#[async_trait]
pub trait Product: Clone + Send + Sync + 'static {
    const PROCESS: Supervised;
    /// The HTTPS endpoint that upgrades a connection to dqlite's protocol.
    const DQLITE_PATH: &'static str;

    fn port(&self) -> u16;

    /// Removed when the node is wiped.
    fn state_folder(&self) -> &Path;

    /// If it is mounted, the state folder is in the process's folder `data`.
    fn storage(&self) -> Storage;

    fn control_socket(&self) -> PathBuf;

    /// The daemon's program and its arguments.
    fn command_line(&self) -> (&str, Vec<String>);

    /// A shell command that runs the daemon, in place of its command line.
    fn start_command(&self) -> Option<&str> {
        None
    }

    /// A shell script that gets the command line as its arguments, and replaces itself with the daemon.
    fn launcher(&self) -> Option<&str> {
        None
    }

    /// A shell command that runs before the state folder is removed.
    fn wipe_command(&self) -> Option<&str> {
        None
    }

    /// A shell command that ends what the dead daemon has left outside its state folder, and changes nothing inside.
    /// It runs before that folder is removed, at the end of a run, and when the lab goes down.
    fn leftovers_command(&self) -> Option<String> {
        None
    }

    fn environment(&self) -> Vec<(String, String)>;

    /// A graceful stop: its name in evidence, and a shell command that starts it. The command can use
    /// `$pid` and the function `alive`.
    fn stop_command(&self) -> (&'static str, String);

    /// Waits until a daemon that was just started takes requests.
    async fn wait_ready(daemon: &RestDaemon<Self>, node: &Node) -> Result<(), CapabilityError>;

    /// Succeeds if all are full members in their final roles; the error says what is missing.
    async fn check_settled(daemon: &RestDaemon<Self>, members: &[Node]) -> Result<(), String>;

    /// Runs a statement on the replicated database through a node's daemon.
    async fn query(
        daemon: &RestDaemon<Self>,
        node: &Node,
        statement: &str,
        timeout: Duration,
    ) -> Result<Vec<Vec<Value>>, rest::RestError>;

    /// Stores a text in the replicated database through a node's daemon: the availability probe.
    async fn write(
        daemon: &RestDaemon<Self>,
        node: &Node,
        text: &str,
        timeout: Duration,
    ) -> Result<(), rest::RestError>;
}

/// A product's daemons on the nodes of a lab. Cheap to clone.
#[derive(Clone)]
pub struct RestDaemon<P> {
    pub(super) options: Arc<P>,
    pub(super) nodes: Arc<[Node]>,
    pub(super) disk: Arc<raft_disk::FolderReader>,
    pub(super) joins: Arc<joins::JoinsUnderWay>,
    pub(super) requests: Arc<RequestsUnderWay>,
    tls: Arc<tls::TlsClients>,
    kept: Arc<super::kept_connections::KeptConnections>,
}

/// The error for a step of the forming that has failed.
pub(super) fn not_formed(detail: impl Into<String>) -> SystemError {
    SystemError::NotFormed {
        waited: Duration::ZERO,
        detail: detail.into(),
    }
}

/// Refuses a state folder that would be dangerous to remove.
pub(super) fn check_state_folder(folder: &Path) -> Result<(), String> {
    let plain = |part| matches!(part, Component::RootDir | Component::Normal(_));
    // The root is a component too.
    let deep = folder.components().count() > MIN_STATE_DEPTH;
    if folder.is_absolute() && deep && folder.components().all(plain) {
        return Ok(());
    }
    Err(format!(
        "{} is not an absolute path at least {MIN_STATE_DEPTH} folders deep; it is removed when a node is wiped",
        folder.display()
    ))
}

pub(super) fn is_variable(name: &str) -> bool {
    let allowed = |c: char| c.is_ascii_alphanumeric() || c == '_';
    name.chars().all(allowed) && name.starts_with(|c: char| !c.is_ascii_digit())
}

impl<P: Product> RestDaemon<P> {
    pub(super) fn on(nodes: &[Node], options: P) -> Self {
        Self {
            options: Arc::new(options),
            nodes: nodes.into(),
            disk: Arc::default(),
            joins: Arc::default(),
            requests: Arc::default(),
            tls: Arc::default(),
            kept: Arc::default(),
        }
    }

    pub fn options(&self) -> &P {
        &self.options
    }

    /// The address that a node has as a member.
    pub fn address(&self, node: &Node) -> String {
        self.socket(node).to_string()
    }

    pub(super) fn socket(&self, node: &Node) -> SocketAddr {
        SocketAddr::new(node.member_address(), self.options.port())
    }

    pub(super) async fn start_and_wait(
        &self,
        node: &Node,
    ) -> Result<ProcessEvidence, CapabilityError> {
        let seen = self.start(node).await?;
        let ready = P::wait_ready(self, node).await;
        if ready.is_err() && P::PROCESS.running(node).await?.is_none() {
            return Err(CapabilityError::failed(
                format!("start {}", P::PROCESS.program),
                node,
                P::PROCESS.log_tail(node).await,
            ));
        }
        ready.map(|()| seen)
    }

    /// Restarts the daemon with an empty state folder.
    pub(super) async fn start_empty(
        &self,
        node: &Node,
    ) -> Result<ProcessEvidence, CapabilityError> {
        self.kill(node).await?;
        self.remove_data(node).await?;
        self.start_and_wait(node).await
    }

    /// Starts all daemons and returns the first node, which is to bootstrap the cluster.
    pub(super) async fn start_all<'a>(&self, nodes: &'a [Node]) -> Result<&'a Node, SystemError> {
        let mut starting = JoinSet::new();
        for node in nodes {
            let (this, node) = (self.clone(), node.clone());
            starting.spawn(async move { this.start_and_wait(&node).await });
        }
        while let Some(started) = starting.join_next().await {
            started.map_err(|error| not_formed(error.to_string()))??;
        }
        nodes.first().ok_or_else(|| not_formed("there is no node"))
    }

    /// Joins the other nodes to the first, one by one, and waits until the roles have settled.
    pub(super) async fn join_all(
        &self,
        nodes: &[Node],
        timeout: Duration,
    ) -> Result<(), SystemError>
    where
        Self: Membership,
    {
        for node in nodes.iter().skip(1) {
            let failed = |step: &str, error: ChangeError| {
                not_formed(format!(
                    "{step} {}: {}: {error}",
                    node.name,
                    error.cause().kind
                ))
            };
            let invitation = self.invite(&nodes[0], node, timeout).await;
            let invitation = invitation.map_err(|error| failed("inviting", error))?;
            let joined = self.join(&nodes[0], node, &invitation, timeout).await;
            joined.map_err(|error| failed("joining", error))?;
        }
        self.ready(nodes).await
    }

    /// Succeeds if the leader's raft configuration has these members in their final roles.
    pub(super) async fn check_roles(
        &self,
        members: &[Node],
        max_voters: usize,
        max_standby: usize,
    ) -> Result<(), String> {
        let servers = self.servers_of_leader(members).await?;
        let count = |role| {
            servers
                .iter()
                .filter(|server| server.role == Some(role))
                .count()
        };
        let voters = count(dqlite_wire::Role::Voter);
        let standby = count(dqlite_wire::Role::StandBy);
        let wanted = roles::wanted(members.len(), max_voters, max_standby);
        if servers.len() == members.len() && wanted.is_none_or(|roles| roles == (voters, standby)) {
            return Ok(());
        }
        Err(format!(
            "{} servers in raft, {voters} voters, {standby} stand-bys",
            servers.len()
        ))
    }

    /// [`Membership::can_access_data`] for a node whose daemon gave no answer: it is out if it does not run, or if
    /// the members refuse its certificate.
    pub(super) async fn takes_part_unanswered(
        &self,
        node: &Node,
        error: &rest::RestError,
        timeout: Duration,
    ) -> Result<bool, ChangeError> {
        let stopped = matches!(P::PROCESS.running_by_files(node).await, Ok(None));
        if (stopped && error.is_no_listener()) || self.is_forbidden(node, timeout).await {
            return Ok(false);
        }
        Err(ChangeError::Indeterminate(error.to_op_error()))
    }

    fn state_text(&self) -> String {
        self.options.state_folder().display().to_string()
    }
}

#[async_trait]
impl<P: Product> SaveRestore for RestDaemon<P> {
    async fn save(&self, node: &Node, stamp: &str) -> Result<(), CapabilityError> {
        self.kill(node).await?;
        save_restore::save(node, P::PROCESS.program, (&self.state_text(), None), stamp).await
    }

    async fn saved_stamp(&self, node: &Node) -> Result<Option<String>, CapabilityError> {
        save_restore::saved_stamp(node, P::PROCESS.program).await
    }

    async fn restore(&self, node: &Node) -> Result<(), CapabilityError> {
        self.kill(node).await?;
        kill_other_systems(node).await?;
        let put_back =
            save_restore::restore_command(P::PROCESS.program, (&self.state_text(), None));
        let script = format!("{}\n{put_back}", self.release());
        P::PROCESS.release(node, &script).await?;
        self.start_and_wait(node).await.map(drop)
    }

    async fn ready(&self, members: &[Node]) -> Result<(), SystemError> {
        let until = Instant::now() + scaled(FORM_TIMEOUT);
        while let Err(missing) = P::check_settled(self, members).await {
            if Instant::now() >= until {
                return Err(SystemError::NotFormed {
                    waited: scaled(FORM_TIMEOUT),
                    detail: missing,
                });
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn prefer_leader(&self, members: &[Node], wanted: &Node) {
        // The caller checks which member leads afterwards.
        let _ = self.request_transfer(members, wanted).await;
    }
}
