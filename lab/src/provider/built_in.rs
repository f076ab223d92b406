//! What the built-in labs share, whether their nodes are containers or virtual machines.
//!
//! ```text
//! STATE/nodes/harness0-n1/delta          the node's initial files
//! STATE/nodes/harness0-n1/prepared       written last: without it, the folder is made again
//! STATE/nodes/harness0-n1/console.log
//! ```
//!
//! Contract:
//! - only nodes of our own folder are touched, found by folder, not by name;
//! - host key, authorized key and marker are in the delta before the node starts;
//! - `down` removes every node in the folder, recorded or not.

use std::{
    fs,
    net::{IpAddr, Ipv4Addr},
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use tokio::task::JoinSet;

use super::{
    BuiltInSpec, DownOutcome, LabError, LabProgress, LabRecord, NodeRecord, NodeState, NodeStatus,
    ProgressFn, ProviderKind,
    answer::ssh_banner,
    blocking, bridge,
    container::Container,
    identity::{self, Identity, SSH_FOLDER},
    join_all,
    qemu::VirtualMachine,
};
use crate::{
    access::HostVerification,
    host,
    image::{Image, ImageStore},
    keys,
    node::NodeName,
    patience::scaled,
    state::{self, StateError, StateFolder},
};

pub(super) const DELTA: &str = "delta";
pub(super) const PREPARED: &str = "prepared";
pub(super) const CONSOLE_LOG: &str = "console.log";
const HOST_KEY: &str = "host_key.pub";
const ANSWER_POLL: Duration = Duration::from_millis(10);

/// The name of a node's folder, and of its interface on the controller.
pub(super) fn node_label(spec: &BuiltInSpec, node: &NodeName) -> String {
    format!("{}-{node}", spec.bridge)
}

pub(super) fn ipv4(node: &NodeRecord) -> Result<Ipv4Addr, LabError> {
    match node.address {
        IpAddr::V4(address) => Ok(address),
        IpAddr::V6(address) => Err(LabError::Spec(format!(
            "the address {address} on a node that is made"
        ))),
    }
}

/// Settings shared by all nodes during `up`.
pub(super) struct NodeSetup {
    pub state: StateFolder,
    pub spec: BuiltInSpec,
    pub image: Image,
    lab: String,
    provider: ProviderKind,
    authorized: String,
    hosts: String,
}

/// Reports a step of one node.
pub(super) type StepReporter<'a> = &'a dyn Fn(&'static str);

/// Makes the bridge, calls `start` for all nodes in parallel, and records their host keys.
pub(super) async fn up(
    state: &StateFolder,
    spec: &BuiltInSpec,
    lab: &mut LabRecord,
    progress: &ProgressFn,
    start: impl Fn(&NodeSetup, &NodeRecord, StepReporter<'_>) -> Result<(), LabError>
    + Send
    + Sync
    + 'static,
) -> Result<(), LabError> {
    let (own_state, own_spec, id) = (state.clone(), spec.clone(), lab.id.clone());
    let authorized = blocking(move || {
        bridge::up(&own_spec, own_state.root(), &id)?;
        keys::ensure(&own_state)
    });
    let setup = NodeSetup {
        authorized: authorized.await?,
        state: state.clone(),
        spec: spec.clone(),
        image: ImageStore::new(state).get(lab.image.as_deref().unwrap_or_default())?,
        lab: lab.id.clone(),
        provider: lab.spec.kind(),
        hosts: identity::hosts_file(&lab.nodes),
    };
    let shared = Arc::new((setup, start));
    let mut starting = JoinSet::new();
    for node in lab.nodes.clone() {
        let (shared, progress) = (shared.clone(), progress.clone());
        starting.spawn_blocking(move || {
            let (setup, start) = &*shared;
            let step = |step| {
                let node = node.name.clone();
                progress(&LabProgress::Node { node, step });
            };
            start(setup, &node, &step)?;
            step("answers");
            let path = setup.folder(&node).join(HOST_KEY);
            let key = fs::read_to_string(&path).map_err(StateError::io("cannot read", &path))?;
            Ok((node.ordinal, key.trim().to_owned()))
        });
    }
    for (ordinal, key) in join_all(starting).await? {
        lab.nodes[ordinal].access.known_by = HostVerification::HostKey(key);
    }
    Ok(identity::write_ssh_config(state, &lab.nodes)?)
}

impl NodeSetup {
    fn folder(&self, node: &NodeRecord) -> PathBuf {
        self.state.nodes().join(node_label(&self.spec, &node.name))
    }

    /// Makes the node's folder anew, with its initial files. The caller writes [`PREPARED`].
    pub(super) fn write_identity(&self, node: &NodeRecord) -> Result<(), LabError> {
        let (name, folder) = (node.name.as_str(), self.folder(node));
        state::remove_folder(&folder)?;
        state::make_folder(&folder, 0o700)?;
        let host_key = keys::generate(&folder, name)?;
        let delta = folder.join(DELTA);
        for (folder, mode) in [
            ("", 0o755),
            ("/etc", 0o755),
            ("/etc/ssh", 0o755),
            ("/root", 0o700),
            SSH_FOLDER,
        ] {
            let path = delta.join(folder.trim_start_matches('/'));
            state::make_folder(&path, mode)?;
            set_mode(&path, mode)?;
        }
        let identity = Identity {
            lab: &self.lab,
            provider: self.provider,
            node: name,
            authorized: &self.authorized,
            hosts: &self.hosts,
            host_key: &host_key,
        };
        for file in identity.files()? {
            let path = delta.join(file.path.trim_start_matches('/'));
            fs::write(&path, file.text).map_err(StateError::io("cannot write", &path))?;
            set_mode(&path, file.mode)?;
        }
        let public = format!("{}\n", host_key.public);
        Ok(state::write_atomic(
            &folder.join(HOST_KEY),
            0o644,
            public.as_bytes(),
        )?)
    }
}

fn set_mode(path: &Path, mode: u32) -> Result<(), StateError> {
    fs::set_permissions(path, fs::Permissions::from_mode(mode))
        .map_err(StateError::io("cannot set the mode of", path))
}

/// Waits for the SSH server of the node with this folder, as long as `may_answer`.
pub(super) fn wait_for_answer(
    node: &NodeRecord,
    folder: &Path,
    timeout: Duration,
    may_answer: impl Fn() -> bool,
) -> Result<(), LabError> {
    let deadline = Instant::now() + scaled(timeout);
    while let Err(error) = ssh_banner(node) {
        if Instant::now() >= deadline || !may_answer() {
            let console = fs::read(folder.join(CONSOLE_LOG)).unwrap_or_default();
            let output = host::last_lines(&String::from_utf8_lossy(&console));
            return Err(LabError::Unresponsive {
                node: node.name.to_string(),
                detail: format!("{}: {error}; its console says: {output}", node.address),
            });
        }
        std::thread::sleep(ANSWER_POLL);
    }
    Ok(())
}

/// `why_stopped` describes a node that does not run.
pub(super) async fn status(
    lab: &LabRecord,
    why_stopped: impl Fn(&NodeRecord) -> Result<Option<&'static str>, LabError> + Send + 'static,
) -> Result<Vec<NodeStatus>, LabError> {
    let status_of = move |node: &NodeRecord| {
        let (state, detail) = match why_stopped(node)? {
            Some(why) => (
                NodeState::Stopped,
                format!("{why} (remedy: harness lab up)"),
            ),
            None => match ssh_banner(node) {
                Ok(()) => (NodeState::Up, String::new()),
                Err(error) => (NodeState::Unreachable, format!("{}: {error}", node.address)),
            },
        };
        Ok(NodeStatus {
            name: node.name.clone(),
            address: node.address,
            state,
            detail,
        })
    };
    let nodes = lab.nodes.clone();
    blocking(move || nodes.iter().map(status_of).collect()).await
}

pub(super) async fn down(state: &StateFolder, spec: &BuiltInSpec) -> Result<DownOutcome, LabError> {
    Ok(DownOutcome {
        removed: remove_all(state, Some(spec.clone())).await?,
        left: Vec::new(),
    })
}

/// Removes every node of the state folder, and its bridge and route, whether recorded or not.
/// Fails if something of it does not go away.
pub(crate) async fn remove_all(
    state: &StateFolder,
    spec: Option<BuiltInSpec>,
) -> Result<Vec<String>, LabError> {
    let mut ending = JoinSet::new();
    for name in node_folders(state) {
        let (container, machine) = (
            Container::named(state, &name),
            VirtualMachine::named(state, &name),
        );
        ending.spawn_blocking(move || {
            if machine.exists() {
                return machine.end().map(|()| format!("virtual machine {name}"));
            }
            container.end().map(|()| format!("container {name}"))
        });
    }
    let mut removed = join_all(ending).await?;
    removed.sort();
    let state = state.clone();
    let network = blocking(move || {
        state::remove_folder(&state.nodes())?;
        state::remove_folder(&lxc_lock_folder(&state))?;
        state::remove_file(&identity::known_hosts_path(&state))?;
        bridge::down(state.root(), spec.as_ref())
    });
    removed.extend(network.await?);
    Ok(removed)
}

/// Where LXC keeps its lock files for our containers; it never removes them.
fn lxc_lock_folder(state: &StateFolder) -> PathBuf {
    let nodes = state.nodes();
    Path::new("/run/lxc/lock").join(nodes.strip_prefix("/").unwrap_or(&nodes))
}

/// Names of the nodes' folders, prepared or not.
pub(crate) fn node_folders(state: &StateFolder) -> Vec<String> {
    let entries = fs::read_dir(state.nodes()).into_iter().flatten().flatten();
    entries
        .filter(|entry| entry.path().is_dir())
        .map(|entry| entry.file_name().to_string_lossy().into_owned())
        .collect()
}
