//! Running the daemon, and forming a cluster: the first node by preseed, the others by token.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use async_trait::async_trait;
use harness_capabilities::CapabilityError;
use harness_lab::shell::quote;
use harness_lab::{Node, patience::scaled};
use serde_json::Value;

use super::{Cluster, Flavor, Options, commands, flavor::FlavorProgram, rest::Database};
use crate::systems::{
    SystemError,
    rest_daemon::{Product, STEP_TIMEOUT, not_formed, rest::RestError},
    storage::Storage,
    supervised::Supervised,
};

/// Time for the daemon to stop its instances before it exits.
const INSTANCES_WAIT_S: u32 = 30;
/// The daemon survives a panic in a handler of its HTTPS interface, and logs it at the level "info", which needs this flag.
const LOGS_PANICS: &str = "--verbose";

impl<F: Flavor> Options<F> {
    /// The daemon's program with its environment, as the start of a shell command.
    pub(super) fn daemon_in_shell(&self) -> String {
        let variables = self.environment().into_iter();
        let words: Vec<String> = variables
            .map(|(name, value)| format!("{name}={value}"))
            .chain([self.daemon.clone()])
            .map(|word| quote(&word))
            .collect();
        format!("env {}", words.join(" "))
    }
}

#[async_trait]
impl<F: Flavor> Product for Options<F> {
    const PROCESS: Supervised = F::PROCESS;
    const DQLITE_PATH: &'static str = "/internal/database";

    fn port(&self) -> u16 {
        self.port
    }

    fn state_folder(&self) -> &Path {
        &self.state_folder
    }

    fn storage(&self) -> Storage {
        self.storage
    }

    fn control_socket(&self) -> PathBuf {
        self.socket()
    }

    fn command_line(&self) -> (&str, Vec<String>) {
        let mut arguments = self.arguments.clone();
        arguments.push(LOGS_PANICS.to_owned());
        (&self.daemon, arguments)
    }

    fn launcher(&self) -> Option<&str> {
        self.holdings.then_some(super::holdings::LAUNCHER)
    }

    fn environment(&self) -> Vec<(String, String)> {
        let state = (
            F::STATE_VARIABLE.to_owned(),
            self.state_folder.display().to_string(),
        );
        std::iter::once(state)
            .chain(self.environment.clone())
            .collect()
    }

    fn leftovers_command(&self) -> Option<String> {
        let state = quote(&self.state_folder.display().to_string());
        let script = quote(include_str!("leftovers.sh"));
        Some(format!("sh -c {script} leftovers {state} {}", F::NAME))
    }

    /// Stops the instances and hands the member's role over. The request is repeated while a daemon that is
    /// starting does not listen yet.
    fn stop_command(&self) -> (&'static str, String) {
        let command = format!(
            "while alive && {} shutdown --timeout {INSTANCES_WAIT_S} 2>&1 | grep -q 'dial unix'; \
             do sleep 0.2; done </dev/null >/dev/null 2>&1 &",
            self.daemon_in_shell()
        );
        (F::SHUTDOWN, command)
    }

    async fn wait_ready(cluster: &Cluster<F>, node: &Node) -> Result<(), CapabilityError> {
        let timeout_s = scaled(STEP_TIMEOUT).as_secs().to_string();
        let arguments = ["waitready", "--timeout", &timeout_s];
        // The program's own timeout must come first: its message says why.
        let timeout = scaled(STEP_TIMEOUT) + Duration::from_secs(5);
        let ready = cluster.run(node, FlavorProgram::Daemon, &arguments, timeout);
        ready.await.map(drop)
    }

    async fn check_settled(cluster: &Cluster<F>, members: &[Node]) -> Result<(), String> {
        let first = members.first().ok_or("there is no node")?;
        let listed = cluster.listed(first, scaled(STEP_TIMEOUT)).await;
        let listed = listed.map_err(|error| error.describe())?;
        let online = listed
            .iter()
            .filter(|member| member["status"] == "Online")
            .count();
        if listed.len() != members.len() || online != members.len() {
            return Err(format!("{online} of {} members are online", listed.len()));
        }
        let pending = "SELECT name FROM nodes WHERE state <> 0";
        let pending = Self::query(cluster, first, pending, scaled(STEP_TIMEOUT)).await;
        let pending = pending.map_err(|error| error.describe())?;
        if !pending.is_empty() {
            return Err(format!("{} members are pending", pending.len()));
        }
        cluster
            .check_roles(
                members,
                cluster.options.max_voters,
                cluster.options.max_standby,
            )
            .await
    }

    async fn query(
        cluster: &Cluster<F>,
        node: &Node,
        statement: &str,
        timeout: Duration,
    ) -> Result<Vec<Vec<Value>>, RestError> {
        cluster
            .sql(node, Database::Global, statement, timeout)
            .await
    }

    async fn write(
        cluster: &Cluster<F>,
        node: &Node,
        text: &str,
        timeout: Duration,
    ) -> Result<(), RestError> {
        let until = tokio::time::Instant::now() + timeout;
        cluster.write_description(node, text, timeout).await?;
        // A wiped daemon runs alone, and takes the write into a database of its own.
        let left = until.saturating_duration_since(tokio::time::Instant::now());
        match cluster.is_clustered(node, left).await? {
            true => Ok(()),
            false => Err(RestError::NotClustered),
        }
    }
}

impl<F: Flavor> Cluster<F> {
    pub(super) async fn form_cluster(&self, nodes: &[Node]) -> Result<(), SystemError> {
        let first = self.start_all(nodes).await?;
        self.bootstrap(first).await?;
        if !self.options.holdings {
            return self.join_all(nodes, scaled(STEP_TIMEOUT)).await;
        }
        self.add_pool_and_network(first).await?;
        self.join_all(nodes, scaled(STEP_TIMEOUT)).await?;
        self.add_residents(nodes).await
    }

    async fn bootstrap(&self, first: &Node) -> Result<(), SystemError> {
        let address = self.address(first);
        if F::LISTENS_BEFORE_BOOTSTRAP {
            self.configure(first, &[format!("core.https_address={address}")])
                .await?;
        }
        let preseed = self
            .options()
            .bootstrap_preseed(first.name.as_str(), &address)
            .map_err(|error| not_formed(error.to_string()))?;
        let run = self.init(first, &preseed, scaled(STEP_TIMEOUT));
        let output = run.await.map_err(CapabilityError::from)?;
        commands::succeeded(first, &self.describe(F::INIT.0, F::INIT.1), output)?;
        self.configure(first, &self.options().settings()).await?;
        let placed = async {
            self.create_groups(first, scaled(STEP_TIMEOUT)).await?;
            self.place_member(first, scaled(STEP_TIMEOUT)).await
        };
        placed.await.map_err(|error| {
            not_formed(format!(
                "setting a failure domain or a group: {}",
                error.describe()
            ))
        })
    }

    /// Sets `KEY=VALUE` settings of the server.
    async fn configure(&self, node: &Node, settings: &[String]) -> Result<(), CapabilityError> {
        let mut arguments = vec!["config", "set"];
        arguments.extend(settings.iter().map(String::as_str));
        let set = self.run(
            node,
            FlavorProgram::Client,
            &arguments,
            scaled(STEP_TIMEOUT),
        );
        set.await.map(drop)
    }
}
