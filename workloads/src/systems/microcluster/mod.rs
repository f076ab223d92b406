//! microcluster, the library under MicroCeph, MicroOVN, MicroCloud and Canonical Kubernetes.
//!
//! The daemon is `microd` (Go, in `daemon/`) or any product that embeds the library. The harness uses only
//! the library's REST interface on the control socket, which is the same in all of them.
//! `harness/manual/products/microcluster.md` is the manual.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use async_trait::async_trait;
use harness_capabilities::{Capabilities, CapabilityError};
use harness_checkers::membership::RestRule;
use harness_core::meta::{ProcessExit, record::requests::RequestRules};
use harness_lab::{Address, Exec, Node, doctor::SystemNeeds, patience::scaled};
use hyper::Method;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{
    CoreDump, System, SystemError, SystemTiming, packages,
    procedures::Procedures,
    rest_daemon::{
        POLL_INTERVAL, Product, RestDaemon, STEP_TIMEOUT, not_formed,
        rest::{self, RestError},
    },
    save_restore::SaveRestore,
    storage::Storage,
    supervised::Supervised,
};
use crate::{
    check::interface::Interface,
    client::Clients,
    sql::{self, SqlClients},
    workload::Workload,
};

mod descriptor;
mod facts;
mod interface;
mod membership;
mod names;
mod options;
mod procedures;
mod promises;
mod sources;
mod token;
mod upgrades;
mod wrong;

pub use descriptor::DESCRIPTOR;
use options::MicroclusterOptions;
pub(crate) use upgrades::own_procedures;

const PROCESS: Supervised = Supervised {
    program: "microcluster",
    base: options::BASE,
    log: "microcluster.log",
    stop_wait_s: 30,
};
/// go-dqlite's defaults, which microcluster does not change.
const MAX_VOTERS: usize = 3;
const MAX_STANDBY: usize = 3;
/// The answer of a daemon that is in no cluster.
const NOT_INITIALIZED: &str = "Database is not yet initialized";
/// The paths that v2 and v3 have for statements, and for the folder of a token's name.
const SQL_PATHS: [&str; 2] = ["/core/internal/sql", "/core/control/sql"];
const TOKEN_PATHS: [&str; 2] = ["/core/1.0/tokens", "/core/control/tokens"];

/// Prints the library's version, from the build information in the program `$1`, and dqlite's.
const VERSIONS_SCRIPT: &str = r#"program=$(command -v "$1") || exit 3
versions() {
  echo "microcluster $(LC_ALL=C grep -aom1 '^dep.github.com/canonical/microcluster.*' "$1" | cut -f3)"
  dpkg-query -W -f '${Package} ${Version}\n' 'libdqlite[0-9]*' 2>/dev/null || true
}
remembered microcluster-versions versions "$program" /var/lib/dpkg/status"#;
const INSTALL_REMEDY: &str = "copy /usr/local/bin/microd there from an image (harness lab image build --with microcluster), \
or name a product's daemon with --microcluster-options";

type Microcluster = RestDaemon<MicroclusterOptions>;

impl Microcluster {
    /// Sends a request that v2 and v3 serve at different paths. The path that worked last is tried first.
    async fn rest_versioned(
        &self,
        node: &Node,
        method: &Method,
        [v2_path, v3_path]: [&str; 2],
        body: Option<&Value>,
        timeout: Duration,
    ) -> Result<Value, RestError> {
        let send = |v3| {
            self.rest(
                node,
                method,
                if v3 { v3_path } else { v2_path },
                body,
                timeout,
            )
        };
        let v3 = self.options.serves_v3.load(Ordering::Relaxed);
        match send(v3).await {
            Err(RestError::Answer { code: 404, .. }) => {
                let answer = send(!v3).await?;
                self.options.serves_v3.store(!v3, Ordering::Relaxed);
                Ok(answer)
            }
            answer => answer,
        }
    }

    async fn execute(
        &self,
        node: &Node,
        statements: &str,
        timeout: Duration,
    ) -> Result<Value, RestError> {
        let body = json!({ "query": statements });
        self.rest_versioned(node, &Method::POST, SQL_PATHS, Some(&body), timeout)
            .await
    }

    /// Reads `core_cluster_members`. `rest_of_query` follows the table's name.
    async fn member_rows(
        &self,
        node: &Node,
        columns: &str,
        rest_of_query: &str,
        timeout: Duration,
    ) -> Result<Vec<Vec<Value>>, RestError> {
        let query = format!(
            "SELECT row_number() OVER (), {columns} FROM core_cluster_members {rest_of_query}"
        );
        let rows = MicroclusterOptions::query(self, node, &query, timeout).await?;
        Ok(last_attempt(rows))
    }

    async fn is_initialized(&self, node: &Node, timeout: Duration) -> Result<bool, RestError> {
        match self.execute(node, "SELECT 1", timeout).await {
            Err(error) if error.message_contains(NOT_INITIALIZED) => Ok(false),
            answer => answer.map(|_| true),
        }
    }

    /// Writes the files that tell `microd`'s hooks to wait or to fail.
    async fn install_hooks(&self, node: &Node) -> Result<(), CapabilityError> {
        for (path, text) in self.options.hook_files() {
            node.transport
                .write_file(&path, 0o644, text.as_bytes())
                .await?;
        }
        Ok(())
    }
}

/// The daemon repeats a transaction that fails, and answers with the rows of all attempts. The first column numbers
/// the rows of each, and is dropped.
fn last_attempt(mut rows: Vec<Vec<Value>>) -> Vec<Vec<Value>> {
    let first = rows.iter().rposition(|row| row.first() == Some(&json!(1)));
    let last = rows.drain(first.unwrap_or(0)..);
    last.map(|row| row.into_iter().skip(1).collect()).collect()
}

#[async_trait]
impl Product for MicroclusterOptions {
    const PROCESS: Supervised = PROCESS;
    const DQLITE_PATH: &'static str = "/core/internal/database";

    fn port(&self) -> u16 {
        self.daemon.port.get()
    }

    fn state_folder(&self) -> &Path {
        &self.daemon.state_folder
    }

    fn storage(&self) -> Storage {
        self.storage
    }

    fn control_socket(&self) -> PathBuf {
        self.state_folder().join("control.socket")
    }

    fn command_line(&self) -> (&str, Vec<String>) {
        (&self.daemon.program, self.arguments())
    }

    fn start_command(&self) -> Option<&str> {
        self.daemon.start.as_deref()
    }

    fn wipe_command(&self) -> Option<&str> {
        self.daemon.wipe.as_deref()
    }

    fn environment(&self) -> Vec<(String, String)> {
        let mut variables = self.daemon.environment.clone();
        // A user's own start command may confine the daemon, so that it cannot write to the harness's folder.
        if self.daemon.start.is_none() {
            let (name, folder) = PROCESS.temporary_files_variable();
            variables.entry(name).or_insert(folder);
        }
        variables.into_iter().collect()
    }

    fn stop_command(&self) -> (&'static str, String) {
        ("SIGTERM", r#"kill -TERM "$pid""#.to_owned())
    }

    async fn wait_ready(cluster: &Microcluster, node: &Node) -> Result<(), CapabilityError> {
        let until = Instant::now() + scaled(STEP_TIMEOUT);
        let ready = || {
            cluster.rest(
                node,
                &Method::GET,
                "/core/1.0/ready",
                None,
                scaled(STEP_TIMEOUT),
            )
        };
        while let Err(error) = ready().await {
            if Instant::now() >= until || PROCESS.running_by_files(node).await?.is_none() {
                return Err(CapabilityError::Failed {
                    what: "wait for the daemon".to_owned(),
                    node: node.name.to_string(),
                    detail: error.describe(),
                });
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn check_settled(cluster: &Microcluster, members: &[Node]) -> Result<(), String> {
        let first = members.first().ok_or("there is no node")?;
        let full = cluster.full_members(first, scaled(STEP_TIMEOUT)).await;
        let full = full.map_err(|error| error.describe())?.len();
        if full != members.len() {
            return Err(format!("{full} of {} members have a role", members.len()));
        }
        cluster.check_roles(members, MAX_VOTERS, MAX_STANDBY).await
    }

    async fn query(
        cluster: &Microcluster,
        node: &Node,
        statement: &str,
        timeout: Duration,
    ) -> Result<Vec<Vec<Value>>, RestError> {
        rest::rows(cluster.execute(node, statement, timeout).await?)
    }

    async fn write(
        cluster: &Microcluster,
        node: &Node,
        text: &str,
        timeout: Duration,
    ) -> Result<(), RestError> {
        let statements = format!(
            "CREATE TABLE IF NOT EXISTS harness_probe (id INTEGER PRIMARY KEY, text TEXT); \
             INSERT OR REPLACE INTO harness_probe VALUES (0, '{text}')"
        );
        cluster.execute(node, &statements, timeout).await.map(drop)
    }
}

#[async_trait]
impl System for Microcluster {
    fn name(&self) -> &'static str {
        DESCRIPTOR.name
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities::all(&Arc::new(self.clone()), self.options.port())
    }

    fn is_crash_point(&self, name: &str, _file: Option<&str>) -> bool {
        is_crash_point(name)
    }

    fn raft_folder(&self, _node: &Node) -> Option<std::path::PathBuf> {
        Some(self.options.raft_folder())
    }

    fn procedures(&self) -> Option<Arc<dyn Procedures>> {
        Some(Arc::new(self.clone()))
    }

    fn save_restore(&self) -> Option<Arc<dyn SaveRestore>> {
        Some(Arc::new(self.clone()))
    }

    fn standing_obstacles(&self) -> Vec<String> {
        let sentence = |action: &options::HookAction| {
            let effect = action
                .wait
                .map_or("fail".to_owned(), |wait| format!("wait for {wait:?}"));
            format!(
                "The harness makes the hook {} {effect} on every node.",
                action.hook
            )
        };
        self.options.hooks.iter().map(sentence).collect()
    }

    fn request_rules(&self) -> RequestRules {
        promises::requests(&self.options)
    }

    fn longest_timeout(&self) -> Option<Duration> {
        // Its requests to other members and its transactions all have this limit.
        const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
        Some(REQUEST_TIMEOUT)
    }

    fn timing(&self) -> Option<SystemTiming> {
        Some(SystemTiming {
            settle: self.options.settle(),
            max_voters: Some(MAX_VOTERS),
            heartbeat: self.options.longest_heartbeat_gap(),
            // Its list asks each member at once. One heartbeat must have confirmed the state.
            rest: Some(RestRule {
                detection_ms: 0,
                hold_ms: self.options.heartbeat_ms * 2,
                max_standby: MAX_STANDBY,
            }),
        })
    }

    fn variables(&self) -> Vec<(String, String)> {
        self.options.environment()
    }

    fn needs(&self) -> Option<SystemNeeds> {
        Some(SystemNeeds {
            name: self.name().to_owned(),
            programs: vec![self.options.daemon.program.clone()],
            install: INSTALL_REMEDY.to_owned(),
            version: None,
            ports: vec![self.options.port()],
            folder: self.options.state_folder().to_owned(),
        })
    }

    async fn versions(&self, node: &Node) -> Result<BTreeMap<String, String>, SystemError> {
        let program = &self.options.daemon.program;
        let script = harness_lab::shell::remembered_function() + VERSIONS_SCRIPT;
        let mut exec = Exec::new(["/bin/sh", "-c", &script, "sh", program]);
        exec.env = self.options.environment();
        let output = node.transport.exec(exec).await;
        let output = output.map_err(CapabilityError::from)?;
        if !output.status.success() {
            return Err(SystemError::NotInstalled {
                node: node.name.to_string(),
                program: program.clone(),
                remedy: INSTALL_REMEDY.to_owned(),
            });
        }
        Ok(packages(&output.stdout_text()))
    }

    async fn wipe(&self, node: &Node) -> Result<(), SystemError> {
        Ok(self.remove_everything(node).await?)
    }

    async fn form(&self, nodes: &[Node]) -> Result<(), SystemError> {
        let first = self.start_all(nodes).await?;
        for node in nodes {
            self.offer_fast_key(node, "server").await;
        }
        self.offer_fast_key(first, "cluster").await;
        let (name, address) = (first.name.as_str(), self.address(first));
        let started = self
            .initialize(first, name, &address, None, scaled(STEP_TIMEOUT))
            .await;
        started
            .map_err(|error| not_formed(format!("bootstrapping {name}: {}", error.describe())))?;
        self.join_all(
            nodes,
            scaled(STEP_TIMEOUT) + self.options.longest_heartbeat_gap(),
        )
        .await?;
        if self.options.has_ca {
            self.install_issued_certificate(first).await?;
        }
        // Only now, or a failing hook would keep the cluster from forming.
        for node in &*self.nodes {
            self.install_hooks(node).await?;
        }
        Ok(())
    }

    async fn prepare(
        &self,
        nodes: &[Node],
        workload: &Arc<dyn Workload>,
    ) -> Result<(), SystemError> {
        let prepared = sql::prepare(self, nodes, workload).await;
        prepared.map_err(|detail| SystemError::NotPrepared { detail })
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
        Ok(PROCESS.read_exits_of_one_release(node).await?)
    }

    async fn core_dumps(&self, node: &Node) -> Result<Vec<CoreDump>, SystemError> {
        Ok(PROCESS.core_dumps(node).await?)
    }
}

/// The library's functions that change membership or its files, and go-dqlite's requests to raft.
fn is_crash_point(name: &str) -> bool {
    const PARTS: [&str; 9] = [
        "/internal/recover.",
        "/internal/rest/resources.",
        "/internal/trust.(*Remotes).Add",
        "/internal/daemon.(*Daemon).StartAPI",
        "/internal/db.(*DqliteDB).",
        "ClusterMember",
        "TrustStoreEntry",
        "CoreTokenRecord",
        "Hook",
    ];
    const GO_DQLITE_PARTS: [&str; 3] = [
        "/client.(*Client).",
        "/app.file",
        "/client.NewYamlNodeStore",
    ];
    // Wrappers, option setters and reads leave the same state as the point beside them.
    const REDUNDANT_PARTS: [&str; 8] = [
        ".deferwrap",
        "-fm",
        ".With",
        ".Get",
        ".get",
        "Exists",
        "/db/update.",
        ".waitUpgrade.",
    ];
    let has = |parts: &[&str]| parts.iter().any(|part| name.contains(part));
    let of = |module| name.starts_with(module) && !has(&REDUNDANT_PARTS);
    (of("github.com/canonical/microcluster/") && has(&PARTS))
        || (of("github.com/canonical/go-dqlite/") && has(&GO_DQLITE_PARTS))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_rows_of_the_last_attempt_count() {
        let names = |rows: Value| last_attempt(serde_json::from_value(rows).unwrap()).concat();
        assert_eq!(
            names(json!([[1, "a"], [2, "b"], [3, "c"], [1, "a"], [2, "c"]])),
            ["a", "c"]
        );
        assert_eq!(names(json!([[1, "a"], [2, "a"]])), ["a", "a"]);
        assert!(names(json!([])).is_empty());
    }

    #[test]
    fn crash_points_include_the_reverter_and_requests_to_raft() {
        for (name, expected) in [
            (
                "microcluster/v2/internal/rest/resources.controlPost.func1",
                true,
            ),
            (
                "microcluster/v3/internal/cluster.DeleteCoreClusterMember",
                true,
            ),
            ("go-dqlite/v3/client.(*Client).Remove", true),
            (
                "microcluster/v2/internal/rest/resources.controlPost.deferwrap1",
                false,
            ),
            ("microcluster/v2/rest/types.ParseAddrPort", false),
            ("lxd/shared/api.(*ClusterMember).Writable", false),
        ] {
            assert_eq!(
                is_crash_point(&format!("github.com/canonical/{name}")),
                expected,
                "{name}"
            );
        }
    }
}
