//! Creates, starts, inspects and removes one instance.
//!
//! Contract:
//! - an instance that is not marked as this lab's is never changed, whatever its name;
//! - an instance is marked as prepared last; one without that mark is recreated.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    Instance, LabError, LabProgress, LxdSpec, NodeRecord, ProgressFn, ServerError, blocking,
    client::{ApiClient, state_change},
    config::{HOST_KEY_KEY, LAB_KEY, LIMIT_KEYS, NodeConfig, PREPARED_KEY},
    settle,
};
use crate::{
    host, keys,
    patience::scaled,
    provider::{
        NodeState, NodeStatus, ProviderKind,
        answer::{CONTAINER_START_TIMEOUT, MACHINE_START_TIMEOUT, ssh_banner},
        built_in::ipv4,
        identity::{Identity, SSH_FOLDER, SSH_PORT},
    },
    state::StateFolder,
    transport::Exec,
};

/// Logged by liblxc if the server may not raise a limit.
const LIMIT_REFUSED: &str = "Failed to set limit";
/// How often a start is tried.
const START_TRIES: u32 = 3;
/// Pause between two tries.
const START_PAUSE: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(20);
/// Polling interval if each attempt is a login through a jump host.
const JUMP_POLL: Duration = Duration::from_millis(250);

/// An instance as the server lists it (only the fields in use).
#[derive(Clone, Debug, Deserialize)]
pub(super) struct ListedInstance {
    pub name: String,
    /// `Running`, `Stopped`, `Frozen`, `Error`, …
    pub status: String,
    #[serde(default)]
    config: BTreeMap<String, String>,
    /// The member of the cluster that has it.
    #[serde(default)]
    pub location: String,
    #[serde(default)]
    pub devices: BTreeMap<String, Value>,
}

impl ListedInstance {
    /// Whether it is marked as this lab's.
    pub(super) fn is_of(&self, lab: &str) -> bool {
        self.config.get(LAB_KEY).is_some_and(|its| its == lab)
    }

    pub(super) fn is_of_any_lab(&self) -> bool {
        self.config.contains_key(LAB_KEY)
    }

    fn runs(&self) -> bool {
        self.status == "Running"
    }

    /// The host key, if the instance is fully prepared.
    fn prepared(&self) -> Option<&String> {
        self.config.get(PREPARED_KEY)?;
        self.config.get(HOST_KEY_KEY)
    }
}

/// All instances of the server's project.
pub(super) async fn list(client: &ApiClient) -> Result<Vec<ListedInstance>, ServerError> {
    client.get("/1.0/instances?recursion=1").await
}

/// Lists instances after waiting for operations on the lab's instances to finish.
pub(super) async fn list_quiet(
    client: &ApiClient,
    spec: &LxdSpec,
) -> Result<Vec<ListedInstance>, ServerError> {
    settle::wait_for_operations(client, &spec.instance_name("")).await?;
    list(client).await
}

/// Settings shared by all nodes during `up`.
pub(super) struct InstanceSetup {
    pub(super) client: ApiClient,
    pub(super) state: StateFolder,
    pub(super) spec: LxdSpec,
    pub(super) lab: String,
    /// The image on the server.
    pub(super) fingerprint: String,
    /// The member of a cluster that gets all nodes.
    pub(super) member: Option<String>,
    /// Whether the server accepts `lxc.cgroup.*`.
    pub(super) cgroup_v1: bool,
    pub(super) authorized: String,
    pub(super) hosts: String,
    pub(super) existing: Vec<ListedInstance>,
}

impl InstanceSetup {
    /// Starts a node, waits for its SSH server, and returns its host key.
    pub(super) async fn start(
        &self,
        node: &NodeRecord,
        progress: &ProgressFn,
    ) -> Result<String, LabError> {
        let step = |step| {
            progress(&LabProgress::Node {
                node: node.name.clone(),
                step,
            });
        };
        let name = self.spec.instance_name(node.name.as_str());
        let existing = self.existing.iter().find(|listed| listed.name == name);
        if let Some(other) = existing.filter(|listed| !listed.is_of(&self.lab)) {
            return Err(taken("instance", &other.name, &other.config));
        }
        let (host_key, runs) = match existing.map(|listed| (listed, listed.prepared())) {
            Some((listed, Some(host_key))) => (host_key.clone(), listed.runs()),
            half => {
                if let Some((listed, _)) = half {
                    remove(&self.client, listed).await?;
                }
                let host_key = self.make(node, &name).await?;
                step("prepared");
                (host_key, false)
            }
        };
        if !runs {
            self.boot(&name).await?;
            step("started");
        }
        self.wait_for_answer(node, &host_key).await?;
        step("answers");
        Ok(host_key)
    }

    /// Starts an instance, with retries: a loaded server sometimes fails spuriously.
    async fn boot(&self, name: &str) -> Result<(), LabError> {
        let path = format!("/1.0/instances/{name}/state");
        let mut tries = 0;
        loop {
            tries += 1;
            let detail = match self.client.put(&path, &state_change("start")).await {
                Ok(_) => return Ok(()),
                Err(ServerError::Operation { detail, .. }) => detail,
                Err(error) => return Err(error.into()),
            };
            let log = self.client.start_log(name).await.unwrap_or_default();
            let detail = match host::last_lines(&log) {
                log if log.is_empty() => detail,
                log => format!("{detail}; its log ends with: {log}"),
            };
            if detail.contains(LIMIT_REFUSED) {
                self.give_up_limits().await?;
            }
            if tries == START_TRIES {
                let node = name.to_owned();
                return Err(LabError::Start { node, detail });
            }
            tracing::warn!(node = name, detail, "the instance did not start; retrying");
            tokio::time::sleep(START_PAUSE).await;
        }
    }

    /// Removes the harness's default limits from the profile, for a server that cannot raise them.
    /// Idempotent.
    async fn give_up_limits(&self) -> Result<(), ServerError> {
        let path = format!("/1.0/profiles/{}", self.spec.network);
        let mut profile: Value = self.client.get(&path).await?;
        let Some(config) = profile.get_mut("config").and_then(Value::as_object_mut) else {
            return Ok(());
        };
        let ours =
            |key: &String| key.starts_with(LIMIT_KEYS) && !self.spec.config.contains_key(key);
        config.retain(|key, _| !ours(key));
        tracing::warn!(
            "the server may not raise limits: nodes have its own, and core dumps may be lost"
        );
        match self.client.put(&path, &profile).await {
            // The profile is saved even if refused; busy instances apply it at their next start.
            Ok(_) | Err(ServerError::Refused { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Creates an instance with its initial files, and returns its host key.
    async fn make(&self, node: &NodeRecord, name: &str) -> Result<String, LabError> {
        let address = ipv4(node)?;
        let folder = self.state.keys();
        let comment = node.name.to_string();
        let host_key = blocking(move || keys::generate(&folder, &comment)).await?;
        let identity = Identity {
            lab: &self.lab,
            provider: ProviderKind::Lxd,
            node: node.name.as_str(),
            authorized: &self.authorized,
            hosts: &self.hosts,
            host_key: &host_key,
        };
        let files = identity.files()?;
        let config = NodeConfig {
            spec: &self.spec,
            lab: &self.lab,
            node: node.name.as_str(),
            address,
            host_key: &host_key.public,
            files: &files,
            cgroup_v1: self.cgroup_v1,
            forwarded: (node.access.port != SSH_PORT)
                .then_some((&node.access.host, node.access.port)),
        };
        let path = match self.member.as_deref().or(self.spec.target_of(node.ordinal)) {
            Some(target) => format!("/1.0/instances?target={target}"),
            None => "/1.0/instances".to_owned(),
        };
        let instance = config.instance(&self.fingerprint);
        self.client.post(&path, &instance).await?;
        if self.spec.instance == Instance::Container {
            let (folder, mode) = SSH_FOLDER;
            self.client.push(name, folder, mode, None).await?;
            for file in &files {
                self.client
                    .push(name, file.path, file.mode, Some(&file.text))
                    .await?;
            }
            let prepared = json!({ "config": { PREPARED_KEY: "true" } });
            let path = format!("/1.0/instances/{name}");
            self.client.patch(&path, &prepared).await?;
        }
        Ok(host_key.public)
    }

    async fn wait_for_answer(&self, node: &NodeRecord, host_key: &str) -> Result<(), LabError> {
        let timeout = match self.spec.instance {
            Instance::Container => CONTAINER_START_TIMEOUT,
            Instance::VirtualMachine => MACHINE_START_TIMEOUT,
        };
        let deadline = Instant::now() + scaled(timeout);
        loop {
            let Err(error) = self.answers(node, host_key).await else {
                return Ok(());
            };
            if Instant::now() >= deadline {
                let name = self.spec.instance_name(node.name.as_str());
                let status = list(&self.client)
                    .await
                    .ok()
                    .and_then(|listed| listed.into_iter().find(|listed| listed.name == name));
                let status = status.map_or("gone".to_owned(), |listed| listed.status);
                let detail = format!(
                    "{}: {error}; its instance is {status}, and its console is shown by lxc console {name} --show-log",
                    node.address
                );
                let node = node.name.to_string();
                return Err(LabError::Unresponsive { node, detail });
            }
            tokio::time::sleep(if self.spec.jump.is_some() {
                JUMP_POLL
            } else {
                POLL
            })
            .await;
        }
    }

    /// Checks the node's SSH server. Behind a jump host this needs a login.
    async fn answers(&self, node: &NodeRecord, host_key: &str) -> Result<(), String> {
        if self.spec.jump.is_none() {
            return banner(node).await.map_err(|error| error.to_string());
        }
        let mut node = node.clone();
        node.access.known_by = crate::access::HostVerification::HostKey(host_key.to_owned());
        let transport = node.node().transport;
        let tried = transport.exec(Exec::new(["true"])).await;
        transport.close().await;
        tried.map(drop).map_err(|error| error.to_string())
    }
}

async fn banner(node: &NodeRecord) -> std::io::Result<()> {
    let node = node.clone();
    tokio::task::spawn_blocking(move || ssh_banner(&node))
        .await
        .map_err(std::io::Error::other)?
}

/// The error for a name that is taken by a resource outside this lab.
pub(super) fn taken(what: &'static str, name: &str, config: &BTreeMap<String, String>) -> LabError {
    LabError::Taken {
        what,
        name: name.to_owned(),
        owner: match config.get(LAB_KEY) {
            Some(lab) => format!("lab {lab} has it"),
            None => "it was not made by harness".to_owned(),
        },
    }
}

/// Ends an instance and removes it.
pub(super) async fn remove(client: &ApiClient, listed: &ListedInstance) -> Result<(), ServerError> {
    let path = format!("/1.0/instances/{}", listed.name);
    if listed.status != "Stopped" {
        let stopped = client
            .put(&format!("{path}/state"), &state_change("stop"))
            .await;
        // Ignore the error: either it has stopped meanwhile, or the deletion fails with the reason.
        if let Err(error) = stopped {
            tracing::debug!(%error, instance = listed.name, "does not stop");
        }
    }
    client.delete(&path).await?;
    Ok(())
}

pub(super) async fn status(
    spec: &LxdSpec,
    listed: &[ListedInstance],
    lab: &str,
    node: &NodeRecord,
) -> NodeStatus {
    let name = spec.instance_name(node.name.as_str());
    let listed = listed.iter().find(|listed| listed.name == name);
    let (state, detail) = match listed {
        None => (
            NodeState::Stopped,
            "it has no instance (remedy: harness lab up)".to_owned(),
        ),
        Some(listed) if !listed.is_of(lab) => (
            NodeState::NotOurs,
            format!("instance {name} is not this lab's"),
        ),
        Some(listed) if !listed.runs() => (
            NodeState::Stopped,
            format!(
                "its instance is {} (remedy: harness lab up)",
                listed.status.to_lowercase()
            ),
        ),
        // Behind a jump host, the caller's read of the marker checks reachability.
        Some(_) if spec.jump.is_some() => (NodeState::Up, String::new()),
        Some(_) => match banner(node).await {
            Ok(()) => (NodeState::Up, String::new()),
            Err(error) => (NodeState::Unreachable, format!("{}: {error}", node.address)),
        },
    };
    NodeStatus {
        name: node.name.clone(),
        address: node.address,
        state,
        detail,
    }
}
