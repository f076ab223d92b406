//! What LXD and its fork Incus share: real daemons, without systemd, under the agent's supervisor.
//!
//! A system implements [`Flavor`], which holds everything in which the two differ. Comments here use LXD's names
//! for programs and commands.
//!
//! | module | subject |
//! | --- | --- |
//! | [`flavor`] | the differences between the products |
//! | [`options`], `flags` | options and preseeds; the flags that set them |
//! | [`rest`], [`commands`] | REST requests; running the programs, recovery |
//! | `form`, `leftovers.sh` | starting a daemon, forming a cluster; ending what outlives a daemon |
//! | `membership`, [`refusals`], [`token`] | joining and removing, and what errors prove |
//! | `holdings` | instances, volumes, images and networks |
//! | `procedures` | recovery, and changes of names, addresses and the certificate |
//! | `sources`, `rows` | the sources of membership, and their format in each version |
//! | `settings` | the roles and timers that the cluster is set to |
//! | `promises` | the requests that must succeed; failure domains and cluster groups |
//! | `facts` | the crashes that are known to leave traces of a member |
//! | `versions` | the installed version and its generation |

use std::{collections::BTreeMap, sync::Arc};

use async_trait::async_trait;
use harness_capabilities::Capabilities;
use harness_checkers::service::ServiceBounds;
use harness_core::meta::{
    ProcessExit,
    record::requests::{FailureDomains, RequestRules},
};
use harness_lab::{Address, Node, doctor::SystemNeeds, image::Suite};

use super::{
    CoreDump, GoNeeds, System, SystemError, SystemTiming, procedures::Procedures,
    rest_daemon::RestDaemon, save_restore::SaveRestore, service_bounds,
};
use crate::{
    check::interface::Interface,
    client::Clients,
    holdings::Holdings,
    sql::{self, SqlClients},
    workload::Workload,
};

pub mod commands;
mod facts;
pub(super) mod flags;
pub mod flavor;
mod form;
mod holdings;
mod interface;
pub mod membership;
pub mod options;
mod procedures;
mod promises;
pub mod refusals;
pub mod rest;
mod rows;
mod settings;
mod sources;
pub mod token;
mod versions;
mod wrong;

pub use flavor::Flavor;
pub use options::{FieldError, Options};

/// A handover gives up after a minute without a leader.
pub(super) const STOP_WAIT_S: u32 = 75;

/// Current releases need the newest suite. The tag makes Go's driver use the SQLite that the database links to.
pub(super) const fn go_needs(libraries: &'static [&'static str]) -> GoNeeds {
    GoNeeds::new(Suite::Forky, libraries, "libsqlite3")
}

/// A product's daemons on the nodes of a lab. Cheap to clone.
pub type Cluster<F> = RestDaemon<Options<F>>;

impl<F: Flavor> Cluster<F> {
    /// The product on these nodes.
    /// Fails if the product would reject the options.
    pub fn new(nodes: &[Node], options: Options<F>) -> Result<Self, FieldError> {
        options.check()?;
        Ok(Self::on(nodes, options))
    }
}

#[async_trait]
impl<F: Flavor> System for Cluster<F> {
    fn name(&self) -> &'static str {
        F::NAME
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities::all(&Arc::new(self.clone()), self.options.port)
    }

    fn is_crash_point(&self, name: &str, file: Option<&str>) -> bool {
        is_crash_point::<F>(name, file) || (self.options.holdings && holdings::is_crash_point(name))
    }

    fn holdings(&self) -> Option<Arc<dyn Holdings>> {
        self.options.holdings.then(|| Arc::new(self.clone()) as _)
    }

    fn raft_folder(&self, _node: &Node) -> Option<std::path::PathBuf> {
        Some(self.options().raft_folder())
    }

    fn procedures(&self) -> Option<Arc<dyn Procedures>> {
        Some(Arc::new(self.clone()))
    }

    fn save_restore(&self) -> Option<Arc<dyn SaveRestore>> {
        Some(Arc::new(self.clone()))
    }

    fn service_bounds(&self) -> ServiceBounds {
        service_bounds::on_dqlite(service_bounds::ELECTION_TIMEOUT, self.options.max_voters)
    }

    fn request_rules(&self) -> RequestRules {
        self.promised_requests()
    }

    /// The manuals promise only that a lost voter is replaced from its own domain.
    fn failure_domains(&self, _versions: &BTreeMap<String, String>) -> Option<FailureDomains> {
        self.options.failure_domains.recorded(&self.nodes, false)
    }

    fn longest_timeout(&self) -> Option<std::time::Duration> {
        // Transactions and the connections of the database have this limit.
        const DATABASE_TIMEOUT_S: u64 = 30;
        let longest_s = DATABASE_TIMEOUT_S.max(self.options.offline_threshold_s);
        Some(std::time::Duration::from_secs(longest_s))
    }

    fn timing(&self) -> Option<SystemTiming> {
        Some(settings::timing(&self.options))
    }

    fn variables(&self) -> Vec<(String, String)> {
        super::rest_daemon::Product::environment(&*self.options)
    }

    fn needs(&self) -> Option<SystemNeeds> {
        Some(SystemNeeds {
            name: self.name().to_owned(),
            programs: vec![self.options.daemon.clone(), self.options.client.clone()],
            install: format!(
                "{}; or name existing programs with --{}",
                F::INSTALL,
                F::OPTIONS_FLAG
            ),
            version: Some(self.version_check()),
            ports: vec![self.options.port],
            folder: self.options.state_folder.clone(),
        })
    }

    fn go_needs(&self) -> Option<GoNeeds> {
        F::GO_NEEDS
    }

    async fn versions(&self, node: &Node) -> Result<BTreeMap<String, String>, SystemError> {
        self.installed_versions(node).await
    }

    async fn wipe(&self, node: &Node) -> Result<(), SystemError> {
        Ok(self.remove_everything(node).await?)
    }

    async fn form(&self, nodes: &[Node]) -> Result<(), SystemError> {
        self.form_cluster(nodes).await
    }

    async fn prepare(
        &self,
        nodes: &[Node],
        workload: &Arc<dyn Workload>,
    ) -> Result<(), SystemError> {
        sql::prepare(self, nodes, workload)
            .await
            .map_err(|detail| SystemError::NotPrepared { detail })
    }

    fn clients(&self, nodes: &[Node], workload: &Arc<dyn Workload>) -> Arc<dyn Clients> {
        Arc::new(SqlClients::new(
            Arc::new(self.clone()),
            nodes,
            workload.clone(),
        ))
    }

    fn api_address(&self, _node: &Node) -> Option<Address> {
        Some(self.rest_address())
    }

    fn interface(&self) -> Option<Arc<dyn Interface>> {
        Some(Arc::new(self.clone()))
    }

    fn probes(&self, nodes: &[Node]) -> Arc<dyn Clients> {
        self.write_probes(nodes)
    }

    async fn exits(&self, node: &Node) -> Result<Vec<ProcessExit>, SystemError> {
        Ok(F::PROCESS.read_exits_of_one_release(node).await?)
    }

    async fn core_dumps(&self, node: &Node) -> Result<Vec<CoreDump>, SystemError> {
        Ok(F::PROCESS.core_dumps(node).await?)
    }
}

/// Selects the functions in the product's cluster packages and in the cluster-related files of `main`.
pub(super) fn is_crash_point<F: Flavor>(name: &str, file: Option<&str>) -> bool {
    // The type arguments of a generic function name other packages.
    let name = name.split('[').next().unwrap_or(name);
    let mut packages = F::CLUSTER_PACKAGES.iter();
    if packages.any(|package| name.contains(package)) {
        return true;
    }
    let file = file.and_then(|file| file.rsplit('/').next());
    name.starts_with("main.") && file.is_some_and(|file| file.contains("cluster"))
}
