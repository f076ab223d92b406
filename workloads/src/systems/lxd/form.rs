//! Running LXD's daemon, and forming a cluster: the first node by preseed, the others by token.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use async_trait::async_trait;
use harness_lab::{Node, capability::CapabilityError};
use serde_json::Value;

use super::{Lxd, LxdOptions, commands, rest::Database};
use crate::systems::{
    SystemError,
    rest_daemon::{Product, STEP_TIMEOUT, not_formed, rest::RestError},
    scripts::quote,
    supervised::Supervised,
};

/// Time for LXD to stop its instances before it exits.
const INSTANCES_WAIT_S: u32 = 30;

#[async_trait]
impl Product for LxdOptions {
    const PROCESS: Supervised = super::PROCESS;
    const DQLITE_PATH: &'static str = "/internal/database";

    fn port(&self) -> u16 {
        self.port
    }

    fn state_folder(&self) -> &Path {
        &self.state_folder
    }

    fn control_socket(&self) -> PathBuf {
        self.socket()
    }

    fn command_line(&self) -> (&str, Vec<String>) {
        (&self.lxd, self.arguments.clone())
    }

    fn environment(&self) -> Vec<(String, String)> {
        let state = (
            "LXD_DIR".to_owned(),
            self.state_folder.display().to_string(),
        );
        std::iter::once(state)
            .chain(self.environment.clone())
            .collect()
    }

    /// Stops the instances and hands the member's role over.
    fn stop_command(&self) -> (&'static str, String) {
        let variables = self.environment().into_iter();
        let variables: Vec<String> = variables
            .map(|(name, value)| quote(&format!("{name}={value}")))
            .collect();
        let command = format!(
            "env {} {} shutdown --timeout {INSTANCES_WAIT_S} </dev/null >/dev/null 2>&1 &",
            variables.join(" "),
            quote(&self.lxd)
        );
        ("lxd shutdown", command)
    }

    async fn wait_ready(lxd: &Lxd, node: &Node) -> Result<(), CapabilityError> {
        let timeout_s = STEP_TIMEOUT.as_secs().to_string();
        let arguments = ["waitready", "--timeout", &timeout_s];
        // The program's own timeout must come first: its message says why.
        let timeout = STEP_TIMEOUT + Duration::from_secs(5);
        let output = lxd.lxd(node, &arguments, "", timeout).await?;
        commands::succeeded(node, "lxd waitready", output).map(drop)
    }

    async fn check_settled(lxd: &Lxd, members: &[Node]) -> Result<(), String> {
        let first = members.first().ok_or("there is no node")?;
        let listed = lxd.listed(first, STEP_TIMEOUT).await;
        let listed = listed.map_err(|error| error.describe())?;
        let online = listed
            .iter()
            .filter(|member| member["status"] == "Online")
            .count();
        if listed.len() != members.len() || online != members.len() {
            return Err(format!("{online} of {} members are online", listed.len()));
        }
        let pending = "SELECT name FROM nodes WHERE state <> 0";
        let pending = Self::query(lxd, first, pending, STEP_TIMEOUT).await;
        let pending = pending.map_err(|error| error.describe())?;
        if !pending.is_empty() {
            return Err(format!("{} members are pending", pending.len()));
        }
        lxd.check_roles(members, lxd.options.max_voters, lxd.options.max_standby)
            .await
    }

    async fn query(
        lxd: &Lxd,
        node: &Node,
        statement: &str,
        timeout: Duration,
    ) -> Result<Vec<Vec<Value>>, RestError> {
        lxd.sql(node, Database::Global, statement, timeout).await
    }

    async fn write(lxd: &Lxd, node: &Node, text: &str, timeout: Duration) -> Result<(), RestError> {
        lxd.write_description(node, text, timeout).await
    }
}

impl Lxd {
    pub(super) async fn form_cluster(&self, nodes: &[Node]) -> Result<(), SystemError> {
        let first = self.start_all(nodes).await?;
        self.bootstrap(first).await?;
        self.join_all(nodes, STEP_TIMEOUT).await
    }

    async fn bootstrap(&self, first: &Node) -> Result<(), SystemError> {
        let preseed = self
            .options()
            .bootstrap_preseed(first.name.as_str(), &self.address(first))
            .map_err(|error| not_formed(error.to_string()))?;
        let run = self.lxd(first, &["init", "--preseed"], &preseed, STEP_TIMEOUT);
        let output = run.await.map_err(CapabilityError::from)?;
        commands::succeeded(first, "lxd init --preseed", output)?;
        let settings = self.options().settings();
        let mut arguments = vec!["config", "set"];
        arguments.extend(settings.iter().map(String::as_str));
        let run = self.lxc(first, &arguments, STEP_TIMEOUT);
        let output = run.await.map_err(CapabilityError::from)?;
        commands::succeeded(first, "lxc config set", output)?;
        Ok(())
    }
}
