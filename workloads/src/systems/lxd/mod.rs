//! LXD: real daemons from Debian's packages, without systemd, under the agent's supervisor.
//!
//! Behaviour of bookworm's 5.0.2 and trixie's 5.0.2+git20231211:
//! - setting `cluster.offline_threshold` before the bootstrap makes the handler panic. The client sees `EOF`,
//!   the value is stored anyway, and every later PUT of settings fails the same way, so it is set afterwards;
//! - LXD issues a token even for a name in use. The join fails with "already has a member with name", and
//!   leaves the joiner's certificate in the truststore under that name (see [`refusals`]);
//! - trixie's requires `server_name` in a joiner's preseed; bookworm's accepts it but reads it from the
//!   token;
//! - a removed member resets itself and can rejoin without a wipe;
//! - a running member that is removed by force is not notified. It keeps reading and writing the database
//!   over its open connections, although no other node lists it. After a restart it never becomes ready, and
//!   the others log `Invalid client certificate`;
//! - without a leader, users of the global database such as `lxc cluster list` block; the local one works;
//! - stopping (`lxd shutdown`) takes a second, in which a voter's role goes to a stand-by.
//!
//! | module | subject |
//! | --- | --- |
//! | [`options`] | options and preseeds |
//! | [`rest`], [`commands`] | REST requests; running LXD's programs, recovery |
//! | `form` | starting a daemon, forming a cluster |
//! | `membership`, [`refusals`], [`token`] | joining and removing, and what errors prove |
//! | `sources`, `rows` | the sources of membership, and their format in each version |

use std::{collections::BTreeMap, sync::Arc};

use async_trait::async_trait;
use harness_core::meta::ProcessExit;
use harness_lab::{
    Exec, Node,
    capability::{Capabilities, CapabilityError},
    doctor::SystemNeeds,
};

use super::{
    CoreDump, System, SystemError, SystemTiming, packages, rest_daemon::RestDaemon,
    save_restore::SaveRestore, supervised::Supervised,
};
use crate::{
    client::Clients,
    sql::{self, SqlClients},
    workload::Workload,
};

pub mod commands;
mod descriptor;
mod facts;
mod form;
pub mod membership;
pub mod options;
pub mod refusals;
pub mod rest;
mod rows;
mod sources;
pub mod token;

pub use descriptor::DESCRIPTOR;
pub use options::{FieldError, LxdOptions};

/// Holds everything that the harness puts on a node for this system.
pub const BASE: &str = "/srv/harness/lxd";
/// The daemon's process. A handover gives up after a minute without a leader.
pub const PROCESS: Supervised = Supervised {
    program: "lxd",
    base: BASE,
    log: "lxd.log",
    stop_wait_s: 75,
};

/// LXD on the nodes of a lab. Cheap to clone.
pub type Lxd = RestDaemon<LxdOptions>;

impl Lxd {
    /// LXD on these nodes.
    ///
    /// # Errors
    /// If LXD would reject the options.
    pub fn new(nodes: &[Node], options: LxdOptions) -> Result<Self, FieldError> {
        options.check()?;
        Ok(Self::on(nodes, options))
    }
}

#[async_trait]
impl System for Lxd {
    fn name(&self) -> &'static str {
        DESCRIPTOR.name
    }

    fn handles(&self) -> Capabilities {
        Capabilities::all(&Arc::new(self.clone()), self.options.port)
    }

    fn is_crash_point(&self, name: &str, file: Option<&str>) -> bool {
        is_crash_point(name, file)
    }

    fn save_restore(&self) -> Option<Arc<dyn SaveRestore>> {
        Some(Arc::new(self.clone()))
    }

    fn timing(&self) -> Option<SystemTiming> {
        Some(SystemTiming {
            settle: self.options.settle(),
            max_voters: Some(self.options.max_voters),
            heartbeat: self.options.heartbeat(),
        })
    }

    fn needs(&self) -> Option<SystemNeeds> {
        Some(SystemNeeds {
            name: self.name().to_owned(),
            programs: vec![self.options.lxd.clone(), self.options.lxc.clone()],
            install: "apt-get install lxd lxd-client; or name existing programs with --lxd-options"
                .to_owned(),
            ports: vec![self.options.port],
            folder: self.options.state_folder.clone(),
        })
    }

    async fn versions(&self, node: &Node) -> Result<BTreeMap<String, String>, SystemError> {
        // Package versions if available; for a snap or a custom build, the output of `--version`.
        let script = "command -v \"$1\" >/dev/null && command -v \"$2\" >/dev/null || exit 3\n\
            echo \"lxd $(\"$1\" --version)\"\n\
            dpkg-query -W -f '${Package} ${Version}\\n' lxd lxd-client libdqlite0 libdqlite1.17-0 libdqlite1.18-0 libraft2 2>/dev/null || true";
        let (lxd, lxc) = (&self.options.lxd, &self.options.lxc);
        let exec: Exec = self.command(["/bin/sh", "-c", script, "sh", lxd, lxc]);
        let output = node
            .transport
            .exec(exec)
            .await
            .map_err(CapabilityError::from)?;
        if !output.status.success() {
            return Err(SystemError::NotInstalled {
                node: node.name.to_string(),
                program: format!("{lxd} and {lxc}"),
                remedy: "apt-get install lxd lxd-client there, or name the programs with --lxd-options; harness doctor --lab lab.yaml --system lxd lists what each machine lacks".to_owned(),
            });
        }
        Ok(packages(&output.stdout_text()))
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

    fn probes(&self, nodes: &[Node]) -> Arc<dyn Clients> {
        self.write_probes(nodes)
    }

    async fn exits(&self, node: &Node) -> Result<Vec<ProcessExit>, SystemError> {
        Ok(PROCESS.read_exits(node).await?)
    }

    async fn core_dumps(&self, node: &Node) -> Result<Vec<CoreDump>, SystemError> {
        Ok(PROCESS.core_dumps(node).await?)
    }
}

/// Selects the functions in LXD's cluster packages and in the cluster-related files of `main`.
fn is_crash_point(name: &str, file: Option<&str>) -> bool {
    let package = ["lxd/cluster.", "lxd/db/cluster."];
    if package.iter().any(|package| {
        let at = name.find(package);
        at.is_some_and(|at| name[..at].ends_with("/lxd/"))
    }) {
        return true;
    }
    let file = file.and_then(|file| file.rsplit('/').next());
    name.starts_with("main.") && file.is_some_and(|file| file.contains("cluster"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn crash_points_are_of_the_packages_of_clusters() {
        let api = Some("github.com/lxc/lxd/lxd/api_cluster.go");
        for (name, file, is) in [
            ("github.com/lxc/lxd/lxd/cluster.Join", None, true),
            (
                "github.com/canonical/lxd/lxd/cluster.(*Gateway).init",
                None,
                true,
            ),
            ("github.com/lxc/lxd/lxd/db/cluster.GetConfig", None, true),
            (
                "github.com/lxc/lxd/lxd/db.(*ClusterTx).GetNodes",
                None,
                false,
            ),
            ("main.rebalanceMemberRoles", api, true),
            ("main.clusterPutJoin.func3.5", None, false),
            (
                "main.(*Daemon).Init",
                Some("github.com/lxc/lxd/lxd/daemon.go"),
                false,
            ),
            ("net/http.(*conn).serve", Some("net/http/cluster.go"), false),
        ] {
            assert_eq!(is_crash_point(name, file), is, "{name}");
        }
    }
}
