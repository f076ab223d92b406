//! Nodes as containers: `lxc-start` without a daemon, an overlay on the image, sshd as process 1.
//!
//! Beside the files of `built_in`, whose `delta` is the overlay's upper layer, a node's folder has `config`,
//! which is rewritten at every start, and `lxc.log`.

use std::{
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use async_trait::async_trait;

use super::{
    BuiltInSpec, DownOutcome, LabError, LabRecord, LabSpec, NodeRecord, NodeStatus, ProgressFn,
    Provider, Record,
    answer::CONTAINER_START_TIMEOUT,
    bridge,
    built_in::{self, DELTA, NodeSetup, PREPARED, StepReporter},
    container::Container,
    identity,
    lxc_config::ContainerConfig,
};
use crate::{
    image,
    node::NodeName,
    ssh::SshTransport,
    state::{self, StateFolder},
};

/// It is global, because a process works on one lab.
static IS_POOLED: AtomicBool = AtomicBool::new(false);

#[derive(Clone, Debug)]
pub(crate) struct LxcProvider {
    pub state: StateFolder,
    pub spec: BuiltInSpec,
}

/// Declares that this process makes one of a pool's many runs. It then reaches the agents of containers through their
/// unix sockets, and logs in over SSH only if a container has none yet.
pub fn use_local_sockets() {
    IS_POOLED.store(true, Ordering::Relaxed);
}

/// Whether this process has called [`use_local_sockets`].
pub fn is_pooled() -> bool {
    IS_POOLED.load(Ordering::Relaxed)
}

/// The transport to a container of a pool. `None` for any other node.
pub(crate) fn pooled_transport(
    state: &StateFolder,
    spec: &LabSpec,
    node: &NodeRecord,
) -> Option<SshTransport> {
    let (LabSpec::Lxc(spec), true) = (spec, is_pooled()) else {
        return None;
    };
    let container = Container::new(state, spec, &node.name);
    let find_root = move || {
        let pid = container.init_pid().ok()??;
        Some(PathBuf::from(format!("/proc/{pid}/root")))
    };
    let target = node.access.target(node.name.as_str());
    Some(SshTransport::with_local_socket(
        target,
        Some(Arc::new(find_root)),
    ))
}

/// The host pid of a node's init process; `None` if the node is stopped.
pub fn init_pid(
    state: &StateFolder,
    lab: &LabRecord,
    node: &NodeName,
) -> Result<Option<u32>, LabError> {
    let LabSpec::Lxc(spec) = &lab.spec else {
        return Ok(None);
    };
    Container::new(state, spec, node).init_pid()
}

#[async_trait]
impl Provider for LxcProvider {
    fn plan_nodes(&self) -> Vec<NodeRecord> {
        identity::plan_nodes(&self.state, self.spec.nodes, self.spec.subnet, None)
    }

    async fn up(
        &self,
        lab: &mut LabRecord,
        record: &Record<'_>,
        progress: &ProgressFn,
    ) -> Result<(), LabError> {
        record(lab)?;
        built_in::up(&self.state, &self.spec, lab, progress, start).await
    }

    async fn down(&self, _lab: &LabRecord, _forget: bool) -> Result<DownOutcome, LabError> {
        built_in::down(&self.state, &self.spec).await
    }

    async fn status(&self, lab: &LabRecord) -> Result<Vec<NodeStatus>, LabError> {
        let Self { state, spec } = self.clone();
        built_in::status(lab, move |node| {
            let pid = Container::new(&state, &spec, &node.name).init_pid()?;
            Ok(pid.is_none().then_some("its container does not run"))
        })
        .await
    }
}

/// Starts a node unless it runs, and waits for its SSH server.
fn start(setup: &NodeSetup, node: &NodeRecord, step: StepReporter<'_>) -> Result<(), LabError> {
    let container = Container::new(&setup.state, &setup.spec, &node.name);
    if container.init_pid()?.is_some() {
        // The last run of the pool used this node, and sshd would start two processes only to show its banner.
        if is_pooled() {
            return Ok(());
        }
        bridge::attach(&setup.spec.bridge, &container.name)?;
    } else {
        // A start that was interrupted may still hold the name.
        container.end_processes()?;
        let prepared = container.folder.join(PREPARED);
        if !prepared.exists() {
            setup.write_identity(node)?;
            state::write_atomic(&prepared, 0o644, b"")?;
            step("prepared");
        }
        write_config(setup, &container, node)?;
        container.start()?;
        step("started");
    }
    built_in::wait_for_answer(node, &container.folder, CONTAINER_START_TIMEOUT, || true)
}

fn write_config(
    setup: &NodeSetup,
    container: &Container,
    node: &NodeRecord,
) -> Result<(), LabError> {
    let config = ContainerConfig {
        hostname: node.name.as_str(),
        rootfs: &setup.image.rootfs,
        images: setup.state.images(),
        delta: &container.folder.join(DELTA),
        init: image::INIT,
        bridge: &setup.spec.bridge,
        veth: &container.name,
        address: built_in::ipv4(node)?,
        subnet: setup.spec.subnet,
        apparmor: Path::new("/sys/kernel/security/apparmor").exists(),
        limits: &identity::limits(),
    };
    let path = container.folder.join("config");
    Ok(state::write_atomic(&path, 0o644, config.text().as_bytes())?)
}
