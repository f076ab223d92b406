//! dqlite, as Debian's `dqlite-demo` runs it: a small application on go-dqlite with an HTTP interface.
//!
//! Behaviour of bookworm's 1.11.5:
//! - the HTTP interface answers 200 to everything; the body says `done`, or begins with `Error:`;
//! - it listens only after it has found a leader and created its table;
//! - SIGTERM hands the role over, which takes up to a minute when there is no leader;
//! - of five nodes the first three become voters, the others stand-bys (or spares for a while).

use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use async_trait::async_trait;
use harness_capabilities::{Capabilities, CapabilityError, Leader, LogFiles, Start};
use harness_checkers::{membership::RestRule, service::ServiceBounds};
use harness_core::meta::{
    ProcessExit,
    record::requests::{FailureDomains, RequestRules},
};
use harness_lab::{Exec, Node, doctor::SystemNeeds, image::Suite, patience::scaled};
use serde::{Deserialize, Serialize};

use self::origin::NodeOrigin;
use super::{
    CoreDump, OptionValues, System, SystemError, SystemTiming, failure_domains::DomainList,
    packages, procedures::Procedures, raft_disk, save_restore::SaveRestore, service_bounds,
    storage::Storage,
};
use crate::{
    check::interface::Interface, client::Clients, replicas::ReplicatedDatabase, sql,
    workload::Workload,
};

pub mod app;
mod descriptor;
mod facts;
pub mod http;
mod interface;
mod membership;
pub mod origin;
mod outcome;
pub mod paths;
mod polls;
mod procedures;
mod process;
mod promises;
mod query;
mod replicas;
mod roles;
mod saved;
pub mod session;
mod sources;
mod wrong;

pub use descriptor::DESCRIPTOR;

/// How long a cluster may take to form and its roles to settle.
pub const FORM_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How many voters go-dqlite keeps.
pub const VOTER_TARGET: usize = 3;
/// How many stand-bys it keeps.
const STAND_BY_TARGET: usize = 3;
/// Time for a refresh of `cluster.yaml` that has its answer to be written.
const REFRESH_MS: u64 = 2_000;
/// The interval at which each node rewrites its `cluster.yaml` and the leader adjusts roles. `dqlite-demo`
/// uses go-dqlite's default in 1.11.5, 2.0.0 and 3.0.4.
pub const ROLES_PERIOD: Duration = Duration::from_secs(30);
/// go-dqlite's timeout per server during leader discovery. A silent server delays a refresh by this much.
pub const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(15);
/// Raft sends a snapshot again after this long if the first one got no answer.
const SNAPSHOT_RETRY: Duration = Duration::from_secs(30);
/// Raft gives up the promotion of a member that does not catch up after ten rounds of five seconds.
const PROMOTION_TIMEOUT: Duration = Duration::from_secs(50);
/// After this long without a disturbance, every node has refreshed its view of the cluster.
pub const SETTLE: Duration = ROLES_PERIOD.saturating_add(ATTEMPT_TIMEOUT);
/// The variable that makes glibc overwrite memory in `malloc` and `free`. Its cache of small blocks would bypass that.
const POISON: (&str, &str) = (
    "GLIBC_TUNABLES",
    "glibc.malloc.perturb=165:glibc.malloc.tcache_count=0",
);

/// Prints the version of go-dqlite from the build information in the program `$1`, and the versions of the packages
/// that hold that program and its libraries.
const VERSIONS_SCRIPT: &str = r#"program=$(command -v "$1") || exit 3
versions() {
  LC_ALL=C grep -aom1 '^dep.github.com/canonical/go-dqlite.*' "$1" | cut -f3 | sed 's/^v/go-dqlite /'
  libraries=$(ldd "$1" 2>/dev/null | sed -n 's/.*=> \(.*lib\(dqlite\|raft\)[^ ]*\).*/\1/p' | xargs -r readlink -f)
  owners=$(dpkg-query -S "$1" $libraries 2>/dev/null | cut -d: -f1)
  dpkg-query -W -f '${Package} ${Version}\n' \
    go-dqlite dqlite-tools libdqlite0 libdqlite1.17-0 libdqlite1.18-0 libraft0 libraft2 $owners 2>/dev/null
  true
}
remembered dqlite-versions versions "$program" /var/lib/dpkg/status /etc/ld.so.cache"#;

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DqliteOptions {
    /// `LIBRAFT_TRACE` and `LIBDQLITE_TRACE`: large logs with terms and states.
    pub trace: bool,
    /// The size of a separate file system for each node's data folder; `None` for an ordinary folder.
    pub data_size_bytes: Option<u64>,
    /// A layer over each node's data folder, which can fail its reads and writes and lose what was not
    /// synced.
    pub data_layer: bool,
    /// Replaces the settle time that follows from the roles period.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub settle: Option<Duration>,
    /// Set if the nodes run `dqlite-app` instead of `dqlite-demo`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub app: Option<app::AppOptions>,
}

impl DqliteOptions {
    fn program(&self) -> &'static str {
        self.app.map_or(paths::PROGRAM, |_| app::PROGRAM)
    }

    fn install_remedy(&self) -> &'static str {
        self.app
            .map_or("apt-get install go-dqlite", |_| app::INSTALL_REMEDY)
    }

    fn uses_driver(&self) -> bool {
        self.app.is_some_and(|app| app.go_driver)
    }

    fn voters(&self) -> usize {
        self.app.map_or(VOTER_TARGET, |app| app.voters)
    }

    /// With a short log, a member that was down for a moment catches up by a snapshot only.
    fn settle(&self) -> Duration {
        let longest_wait = match self.app {
            Some(app) if app.snapshot_trailing < app::DEFAULT_TRAILING => {
                app.roles_interval.max(SNAPSHOT_RETRY)
            }
            Some(app) => app.roles_interval,
            None => ROLES_PERIOD,
        };
        self.settle.unwrap_or(longest_wait + ATTEMPT_TIMEOUT)
    }
}

/// dqlite on the nodes of a lab. Cheap to clone.
#[derive(Clone)]
pub struct Dqlite {
    options: DqliteOptions,
    nodes: Arc<[Node]>,
    disk: Arc<raft_disk::FolderReader>,
    polls: Arc<polls::PollConnections>,
    failure_domains: DomainList,
    poisons_memory: bool,
    /// `None` if it is not known, as on existing machines.
    suite: Option<Suite>,
}

impl Dqlite {
    /// `nodes` are all nodes of the lab; [`System::form`] receives the initial members.
    pub fn new(nodes: &[Node], options: DqliteOptions) -> Self {
        Self {
            options,
            nodes: nodes.into(),
            disk: Arc::default(),
            polls: Arc::default(),
            failure_domains: DomainList::default(),
            poisons_memory: false,
            suite: None,
        }
    }

    /// The program and its arguments, without `--join`: see [`origin::NodeOrigin`].
    fn arguments(&self, node: &Node) -> Vec<String> {
        let domain = self.failure_domains.of(node);
        [
            self.options.program(),
            "--api",
            &paths::api_address(node),
            "--db",
            &paths::db_address(node),
            "--dir",
            &format!("{}/data", paths::BASE),
            "--verbose",
        ]
        .map(str::to_owned)
        .into_iter()
        .chain(
            self.options
                .app
                .iter()
                .flat_map(|app| app.arguments(&paths::gateway_address(node))),
        )
        .chain(domain.map(|domain| format!("--failure-domain={domain}")))
        .collect()
    }

    fn environment(&self) -> Vec<(String, String)> {
        let traced: &[&str] = if self.options.trace {
            &["LIBRAFT_TRACE", "LIBDQLITE_TRACE"]
        } else {
            &[]
        };
        let traces = traced
            .iter()
            .map(|name| ((*name).to_owned(), "1".to_owned()));
        traces.chain(self.environment_without_traces()).collect()
    }

    fn environment_without_traces(&self) -> Vec<(String, String)> {
        let poison = self.poisons_memory.then_some(POISON).into_iter();
        poison
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .chain([paths::PROCESS.temporary_files_variable()])
            .collect()
    }

    /// Starts a node and waits until its HTTP interface takes a write.
    async fn start_and_wait(
        &self,
        node: &Node,
        origin: &NodeOrigin,
        until: Instant,
    ) -> Result<(), SystemError> {
        self.start_as(node, origin).await?;
        self.wait_until_serving(node, until).await
    }

    async fn wait_until_serving(&self, node: &Node, until: Instant) -> Result<(), SystemError> {
        let mut last = String::from("nothing was tried");
        while Instant::now() < until {
            match http::put(node, "harness-formed", "1", scaled(POLL_INTERVAL * 40)).await {
                Ok(()) => return Ok(()),
                Err(error) => last = error.to_string(),
            }
            if !self.is_running(node).await? {
                last = format!(
                    "its process has ended; {}",
                    paths::PROCESS.log_tail(node).await
                );
                break;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Err(SystemError::NotFormed {
            waited: scaled(FORM_TIMEOUT),
            detail: format!("{}: {last}", node.name),
        })
    }

    /// Waits until the leader lists all these nodes, with enough voters.
    async fn wait_for_roles(&self, nodes: &[Node], until: Instant) -> Result<(), SystemError> {
        let wanted = self.options.voters().min(nodes.len());
        let mut last = String::from("no node was queried");
        while Instant::now() < until {
            match session::cluster(nodes).await {
                Ok(members) => {
                    let voters = members.iter().filter(|member| member.is_voter()).count();
                    if members.len() == nodes.len() && (voters >= wanted || nodes.len() < 3) {
                        return Ok(());
                    }
                    last = format!("{} members, {voters} voters", members.len());
                }
                Err(error) => last = error.to_string(),
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Err(SystemError::NotFormed {
            waited: scaled(FORM_TIMEOUT),
            detail: last,
        })
    }

    fn node_at(&self, address: &str) -> Option<&Node> {
        self.nodes
            .iter()
            .find(|node| paths::db_address(node) == address)
    }
}

#[async_trait]
impl System for Dqlite {
    fn name(&self) -> &'static str {
        DESCRIPTOR.name
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities::all(&Arc::new(self.clone()), paths::DB_PORT)
    }

    fn is_crash_point(&self, name: &str, _file: Option<&str>) -> bool {
        let is_own = ["/app.", "/client.(*Client).", "/client.(*YamlNodeStore)."]
            .iter()
            .any(|part| name.contains(part));
        name.starts_with("github.com/canonical/go-dqlite") && is_own && !name.contains(".With")
    }

    fn raft_folder(&self, node: &Node) -> Option<std::path::PathBuf> {
        Some(paths::data_folder(node))
    }

    fn procedures(&self) -> Option<Arc<dyn Procedures>> {
        Some(Arc::new(self.clone()))
    }

    fn save_restore(&self) -> Option<Arc<dyn SaveRestore>> {
        Some(Arc::new(self.clone()))
    }

    fn replicas(&self) -> Option<Arc<dyn ReplicatedDatabase>> {
        Some(Arc::new(self.clone()))
    }

    fn longest_timeout(&self) -> Option<Duration> {
        Some(PROMOTION_TIMEOUT)
    }

    fn short_log(&self) -> OptionValues {
        &[(app::THRESHOLD.name, "16"), (app::TRAILING.name, "16")]
    }

    fn service_bounds(&self) -> ServiceBounds {
        const LATENCIES_PER_ELECTION: u32 = 15;
        let Some(app) = self.options.app else {
            return ServiceBounds::default();
        };
        let election_timeout = app
            .network_latency
            .map_or(service_bounds::ELECTION_TIMEOUT, |latency| {
                latency * LATENCIES_PER_ELECTION
            });
        service_bounds::on_dqlite(election_timeout, app.voters)
    }

    fn request_rules(&self) -> RequestRules {
        self.promised_requests()
    }

    fn failure_domains(&self, versions: &BTreeMap<String, String>) -> Option<FailureDomains> {
        self.promised_spread(versions)
    }

    fn timing(&self) -> Option<SystemTiming> {
        let period = self
            .options
            .app
            .map_or(ROLES_PERIOD, |app| app.roles_interval);
        Some(SystemTiming {
            settle: self.options.settle(),
            max_voters: Some(self.options.voters()),
            heartbeat: period,
            // Its timers copy the leader's configuration as it is then, and no source has a status.
            rest: Some(RestRule {
                detection_ms: 0,
                hold_ms: REFRESH_MS,
                max_standby: self
                    .options
                    .app
                    .map_or(STAND_BY_TARGET, |app| app.stand_bys),
            }),
        })
    }

    fn needs(&self) -> Option<SystemNeeds> {
        Some(SystemNeeds {
            name: self.name().to_owned(),
            programs: vec![self.options.program().to_owned()],
            install: self.options.install_remedy().to_owned(),
            version: None,
            ports: [paths::API_PORT, paths::DB_PORT]
                .into_iter()
                .chain(self.options.uses_driver().then_some(paths::GATEWAY_PORT))
                .collect(),
            folder: paths::BASE.into(),
        })
    }

    async fn versions(&self, node: &Node) -> Result<BTreeMap<String, String>, SystemError> {
        let script = harness_lab::shell::remembered_function() + VERSIONS_SCRIPT;
        let query = Exec::new(["/bin/sh", "-c", &script, "sh", self.options.program()]);
        let output = node
            .transport
            .exec(query)
            .await
            .map_err(CapabilityError::from)?;
        if !output.status.success() {
            return Err(SystemError::NotInstalled {
                node: node.name.to_string(),
                program: self.options.program().to_owned(),
                remedy: format!(
                    "{} there; harness doctor --lab lab.yaml lists what each machine lacks",
                    self.options.install_remedy()
                ),
            });
        }
        Ok(packages(&output.stdout_text()))
    }

    async fn wipe(&self, node: &Node) -> Result<(), SystemError> {
        let storage = Storage {
            size_bytes: self.options.data_size_bytes,
            layer: self.options.data_layer,
        };
        Ok(storage.wipe(node, &paths::PROCESS, "").await?)
    }

    async fn form(&self, nodes: &[Node]) -> Result<(), SystemError> {
        let until = Instant::now() + scaled(FORM_TIMEOUT);
        let mut origin = NodeOrigin::Bootstrap;
        for node in nodes {
            self.start_and_wait(node, &origin, until).await?;
            origin = NodeOrigin::Join(vec![paths::db_address(&nodes[0])]);
        }
        self.wait_for_roles(nodes, until).await
    }

    async fn prepare(
        &self,
        nodes: &[Node],
        workload: &Arc<dyn Workload>,
    ) -> Result<(), SystemError> {
        sql::prepare(&session::OverTcp(paths::db_address), nodes, workload)
            .await
            .map_err(|detail| SystemError::NotPrepared { detail })
    }

    fn clients(&self, nodes: &[Node], workload: &Arc<dyn Workload>) -> Arc<dyn Clients> {
        let through = |address: fn(&Node) -> String| {
            sql::SqlClients::new(Arc::new(session::OverTcp(address)), nodes, workload.clone())
        };
        Arc::new(if self.options.uses_driver() {
            through(paths::gateway_address).without_variety()
        } else {
            through(paths::db_address)
        })
    }

    fn variables(&self) -> Vec<(String, String)> {
        self.environment_without_traces()
    }

    fn interface(&self) -> Option<Arc<dyn Interface>> {
        Some(Arc::new(self.clone()))
    }

    fn probes(&self, nodes: &[Node]) -> Arc<dyn Clients> {
        http::probes(nodes)
    }

    async fn exits(&self, node: &Node) -> Result<Vec<ProcessExit>, SystemError> {
        Ok(paths::PROCESS.read_exits(node).await?)
    }

    async fn core_dumps(&self, node: &Node) -> Result<Vec<CoreDump>, SystemError> {
        Ok(paths::PROCESS.core_dumps(node).await?)
    }
}

#[async_trait]
impl Leader for Dqlite {
    async fn leader(&self, nodes: &[Node]) -> Option<Node> {
        let address = session::polled_leader_address(&self.polls, nodes).await?;
        self.node_at(&address).cloned()
    }

    async fn voters(&self, nodes: &[Node]) -> Option<Vec<Node>> {
        let members = session::cluster(nodes).await.ok()?;
        Some(
            members
                .iter()
                .filter(|member| member.is_voter())
                .filter_map(|member| self.node_at(&member.address).cloned())
                .collect(),
        )
    }
}

impl LogFiles for Dqlite {
    fn log_files(&self, _node: &Node) -> Vec<PathBuf> {
        vec![paths::PROCESS.log_file()]
    }
}
