//! The lab's life cycle: up, status, connect and down.
//!
//! Contract:
//! - there is one lab per state folder, and changing it requires the state's lock;
//! - `up` verifies and repairs a running lab; [`next`] decides what happens to a different one;
//! - a lab that never came up can always be replaced, and corrected access settings apply immediately;
//! - a node is handed out only after its marker was read through its own transport.

use std::path::PathBuf;

use serde::Serialize;
use tokio::task::JoinSet;

use crate::{
    BoxFuture, Exec, TransportError, firewall, host,
    image::{BuildOptions, ImageStore, Recipe, SoftwareCatalog},
    marker,
    node::Node,
    patience,
    provider::{
        DownOutcome, LabError, LabPhase, LabProgress, LabRecord, LabSpec, NodeRecord, NodeState,
        NodeStatus, ProgressFn, Provider, first_login,
        lxc::{self, LxcProvider},
        lxd::LxdProvider,
        qemu::{Accelerator, QemuProvider},
        random_hex, remove_all,
        ssh::{SshProvider, kill_systems},
    },
    state::{self, RunLock, STATE_FORMAT_VERSION, StateError, StateFolder},
};

/// Bytes of a lab's identity.
const ID_BYTES: usize = 8;

/// Options of `up` that are not part of the lab's specification.
#[derive(Clone, Debug, Default)]
pub struct UpOptions {
    /// Take a different lab down first instead of refusing.
    pub recreate: bool,
    /// The owner consents to marking unmarked machines as nodes.
    pub adopt: bool,
    /// The lab is created implicitly by a command such as `run`, not by `lab up`.
    pub on_demand: bool,
    /// Path of `lab.yaml`, for the commands in remedies.
    pub inventory: Option<PathBuf>,
    /// How a missing image is built.
    pub build: BuildOptions,
}

impl UpOptions {
    /// The defaults, for images of this catalog.
    pub fn new(catalog: SoftwareCatalog) -> Self {
        Self {
            build: BuildOptions {
                mirror: None,
                catalog,
            },
            ..Self::default()
        }
    }
}

/// The action that `up` takes on an already recorded lab.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpAction {
    /// It is the requested lab: verify and repair it.
    Reuse,
    /// Take it down and create the requested lab.
    Replace,
    /// Keep it, and refuse.
    Refuse,
}

/// A different lab is replaced with `recreate`, if it is not fully up, or if it is an on-demand built-in lab.
/// The caller must check that no fault is active before replacing it.
pub fn next(recorded: &LabRecord, wanted: &LabSpec, options: &UpOptions) -> UpAction {
    let goes_down = recorded.phase == LabPhase::GoingDown;
    // Machines outlive their lab; their markers show which are not released yet.
    if recorded.spec.is_same_lab(wanted) && (!goes_down || !wanted.traits().makes_nodes) {
        return UpAction::Reuse;
    }
    let made_for_itself = recorded.on_demand && recorded.spec.built_in().is_some();
    if recorded.phase != LabPhase::Up || options.recreate || made_for_itself {
        return UpAction::Replace;
    }
    UpAction::Refuse
}

#[derive(Clone, Debug, Serialize)]
pub struct LabStatus {
    pub record: LabRecord,
    /// Whether `up` succeeded and all nodes are up.
    pub healthy: bool,
    /// In the record's order.
    pub nodes: Vec<NodeStatus>,
}

/// The lab that is up, with a transport to each node.
#[derive(Clone, Debug)]
pub struct Lab {
    pub record: LabRecord,
    /// The nodes, by ordinal.
    pub nodes: Vec<Node>,
}

impl Lab {
    /// Loads the recorded lab. Transports connect on their first call.
    /// Errors: [`LabError::NoLab`] if none is up, or only half of one.
    pub fn load(state: &StateFolder) -> Result<Self, LabError> {
        let record = state
            .read_lab()?
            .filter(|record| record.phase == LabPhase::Up);
        let record = record.ok_or(LabError::NoLab)?;
        patience::note_slowness(record.slowness.unwrap_or(1));
        Ok(Self::of(state, record))
    }

    pub(crate) fn of(state: &StateFolder, record: LabRecord) -> Self {
        let provider = provider(state, &record.spec, &UpOptions::default());
        let node = |recorded: &NodeRecord| {
            let mut node = recorded.node();
            node.machine = provider.machine(recorded);
            if let Some(transport) = lxc::pooled_transport(state, &record.spec, recorded) {
                node.transport = std::sync::Arc::new(transport);
            }
            node
        };
        let nodes = record.nodes.iter().map(node).collect();
        Self { record, nodes }
    }

    /// Connects to every node at once and verifies that it is ours.
    /// Errors: the error of the first node that is unreachable or lacks the marker.
    pub async fn connect(&self) -> Result<(), LabError> {
        let mut connecting = JoinSet::new();
        for node in self.nodes.clone() {
            let lab = self.record.id.clone();
            connecting.spawn(async move { marker::assert_ours(&node, &lab).await });
        }
        while let Some(ended) = connecting.join_next().await {
            ended.map_err(|error| LabError::Panicked(error.to_string()))??;
        }
        Ok(())
    }

    /// The lab of the first `count` nodes. Kills any system on the others, which would talk to a new cluster.
    pub async fn first_nodes(mut self, count: usize) -> Result<Self, LabError> {
        for spare in self.nodes.split_off(count.min(self.nodes.len())) {
            let killed = spare.transport.exec(Exec::shell(kill_systems())).await?;
            spare.transport.close().await;
            if !killed.status.success() {
                return Err(LabError::SpareInUse {
                    node: spare.name.to_string(),
                    detail: host::last_lines(&killed.stderr_text()),
                });
            }
        }
        self.record.nodes.truncate(count);
        if let Some((nodes, _)) = self.record.spec.made_mut() {
            *nodes = self.nodes.len();
        }
        Ok(self)
    }

    pub fn node(&self, name: &str) -> Option<&Node> {
        self.nodes.iter().find(|node| node.name.as_str() == name)
    }

    /// Checks that the node has this lab's marker.
    pub async fn assert_ours(&self, node: &Node) -> Result<(), TransportError> {
        marker::assert_ours(node, &self.record.id).await
    }

    /// Drops all sessions.
    pub async fn close(&self) {
        for node in &self.nodes {
            node.transport.close().await;
        }
    }
}

fn provider(state: &StateFolder, spec: &LabSpec, options: &UpOptions) -> Box<dyn Provider> {
    let state = state.clone();
    match spec.clone() {
        LabSpec::Lxc(spec) => Box::new(LxcProvider { state, spec }),
        LabSpec::Lxd(spec) => Box::new(LxdProvider { state, spec: *spec }),
        LabSpec::Qemu(spec) => {
            let build = options.build.clone();
            Box::new(QemuProvider { state, spec, build })
        }
        LabSpec::Ssh(spec) => Box::new(SshProvider::new(
            spec,
            options.adopt,
            options.inventory.clone(),
        )),
    }
}

/// Brings the lab up, or verifies and repairs it if it is up already.
/// Fails if it cannot be brought up. The partial lab stays recorded, so `down` removes it and `up` resumes.
pub fn up<'a>(
    state: &'a StateFolder,
    lock: &'a RunLock,
    spec: &'a LabSpec,
    options: &'a UpOptions,
    progress: &'a ProgressFn,
) -> BoxFuture<'a, Result<Lab, LabError>> {
    Box::pin(bring_up(state, lock, spec, options, progress))
}

async fn bring_up(
    state: &StateFolder,
    lock: &RunLock,
    spec: &LabSpec,
    options: &UpOptions,
    progress: &ProgressFn,
) -> Result<Lab, LabError> {
    spec.check()?;
    let recorded = state.read_lab()?;
    let next = recorded.as_ref().map(|record| next(record, spec, options));
    if let (Some(record), Some(UpAction::Refuse)) = (&recorded, next) {
        return Err(different(&record.spec, spec));
    }
    // Build the image first, so that a failed build leaves the old lab intact.
    let image = make_image(state, spec, options, progress).await?;
    let provider = provider(state, spec, options);
    let mut record = match recorded.filter(|_| next == Some(UpAction::Reuse)) {
        Some(record) => with_access_of(record, spec, &*provider),
        None => {
            if next == Some(UpAction::Replace) {
                down(state, lock).await?;
            }
            plan(spec, &*provider)?
        }
    };
    // An explicitly requested lab never becomes on-demand.
    record.on_demand = options.on_demand && (record.on_demand || record.phase != LabPhase::Up);
    record.image = image;
    if spec.traits().makes_nodes {
        patience::measure_controller().await;
    } else {
        first_login::measure_all(&record.nodes, options.inventory.as_deref(), progress).await?;
    }
    let write = |record: &LabRecord| Ok(state.write_lab(lock, record)?);
    provider.up(&mut record, &write, progress).await?;
    let mut lab = Lab::of(state, record);
    lab.connect().await?;
    if !spec.traits().shares_kernel {
        patience::measure_nodes(&lab.nodes).await;
    }
    lab.record.slowness = Some(patience::slowness()).filter(|times| *times > 1);
    // A partition that a killed run left would be mistaken for the firewall.
    if matches!(state.active_ledger(), Ok(None)) {
        firewall::check_lab(&lab).await?;
    }
    lab.record.phase = LabPhase::Up;
    state.write_lab(lock, &lab.record)?;
    for node in &lab.nodes {
        progress(&LabProgress::Node {
            node: node.name.clone(),
            step: "up",
        });
    }
    Ok(lab)
}

/// Finds or builds the lab's image and returns its name; `None` for existing machines. Call it before
/// taking down a lab that is to be replaced; the next [`up`] finds the image cached.
/// Fails if such a lab cannot be made, or the image cannot be built.
pub fn make_image<'a>(
    state: &'a StateFolder,
    spec: &'a LabSpec,
    options: &'a UpOptions,
    progress: &'a ProgressFn,
) -> BoxFuture<'a, Result<Option<String>, LabError>> {
    Box::pin(image_of(state, spec, options, progress))
}

async fn image_of(
    state: &StateFolder,
    spec: &LabSpec,
    options: &UpOptions,
    progress: &ProgressFn,
) -> Result<Option<String>, LabError> {
    spec.check()?;
    if matches!(spec, LabSpec::Qemu(_)) {
        Accelerator::chosen()?;
    }
    match (spec, spec.recipe()) {
        (_, Some(recipe)) => Ok(Some(image(state, recipe, options, progress).await?)),
        (LabSpec::Lxd(spec), None) => Ok(spec.server_image.clone()),
        _ => Ok(None),
    }
}

/// The recorded lab with the access settings of `spec`.
fn with_access_of(mut record: LabRecord, spec: &LabSpec, provider: &dyn Provider) -> LabRecord {
    provider.update_access(&mut record.nodes);
    if record.phase == LabPhase::GoingDown {
        record.phase = LabPhase::ComingUp;
    }
    record.spec = spec.clone();
    record
}

fn different(up: &LabSpec, asked: &LabSpec) -> LabError {
    let describe = |spec: &LabSpec| match spec {
        // Include addresses: different machines may have the same names.
        LabSpec::Ssh(machines) => {
            let one = |node: &NodeRecord| format!("{} at {}", node.name, node.address);
            let all: Vec<String> = machines.nodes.iter().map(one).collect();
            format!("the machines {}", all.join(", "))
        }
        _ => spec.summary(),
    };
    let (up, mut asked) = (describe(up), describe(asked));
    if up == asked {
        "one with other settings".clone_into(&mut asked);
    }
    LabError::Different { up, asked }
}

/// Clears `on_demand`, so that the next command does not replace the lab.
pub fn keep(state: &StateFolder, lock: &RunLock) -> Result<(), LabError> {
    if let Some(mut record) = state.read_lab()?
        && record.on_demand
    {
        record.on_demand = false;
        state.write_lab(lock, &record)?;
    }
    Ok(())
}

fn plan(spec: &LabSpec, provider: &dyn Provider) -> Result<LabRecord, LabError> {
    Ok(LabRecord {
        format_version: STATE_FORMAT_VERSION,
        id: random_hex(ID_BYTES)?,
        phase: LabPhase::ComingUp,
        created_unix_ms: state::now_unix_ms(),
        spec: spec.clone(),
        on_demand: false,
        image: None,
        slowness: None,
        note: None,
        nodes: provider.plan_nodes(),
    })
}

/// Finds or builds the image that the nodes are made from; returns its name.
async fn image(
    state: &StateFolder,
    recipe: &Recipe,
    options: &UpOptions,
    progress: &ProgressFn,
) -> Result<String, LabError> {
    let (store, recipe, build) = (
        ImageStore::new(state),
        recipe.clone(),
        options.build.clone(),
    );
    let progress = progress.clone();
    crate::provider::blocking(move || {
        let mut report =
            |step: &crate::image::BuildProgress| progress(&LabProgress::Image(step.clone()));
        Ok(store.build(&recipe, &build, &mut report)?.name)
    })
    .await
}

/// Takes the lab down, even a partial one, and lists what was removed. Succeeds if there is no lab.
/// Fails if something cannot be removed. The lab stays recorded, and another `down` resumes.
pub fn down<'a>(
    state: &'a StateFolder,
    lock: &'a RunLock,
) -> BoxFuture<'a, Result<Vec<String>, LabError>> {
    Box::pin(async move { Ok(tear_down(state, lock, false).await?.removed) })
}

/// Like [`down`]. With `forget`, drops the record even if nodes are unreachable, and reports those nodes.
/// `forget` is implied for machines of a lab that never came up.
pub fn take_down<'a>(
    state: &'a StateFolder,
    lock: &'a RunLock,
    forget: bool,
) -> BoxFuture<'a, Result<DownOutcome, LabError>> {
    Box::pin(tear_down(state, lock, forget))
}

async fn tear_down(
    state: &StateFolder,
    lock: &RunLock,
    forget: bool,
) -> Result<DownOutcome, LabError> {
    let mut gone = DownOutcome::default();
    match state.read_lab() {
        Ok(Some(mut record)) => {
            patience::note_slowness(record.slowness.unwrap_or(1));
            let phase = std::mem::replace(&mut record.phase, LabPhase::GoingDown);
            state.write_lab(lock, &record)?;
            record.phase = phase;
            let options = UpOptions::default();
            let provider = provider(state, &record.spec, &options);
            gone = provider.down(&record, forget).await?;
        }
        Ok(None) => {}
        // Keep a damaged record: containers are found without it, but machines are not.
        Err(StateError::Damaged { .. }) => {
            let aside = state.set_lab_aside(lock)?;
            gone.left.push(format!(
                "the lab's record could not be read, and is now {}",
                aside.display()
            ));
        }
        Err(error) => return Err(error.into()),
    }
    // Also remove nodes and bridges whose record was lost.
    if rustix::process::geteuid().is_root() {
        gone.removed.extend(remove_all(state, None).await?);
    }
    state.forget_lab(lock)?;
    Ok(gone)
}

/// Returns `None` if no lab is recorded. Changes nothing.
/// Fails if the record or a tool of the controller fails; a node that cannot be reached is a status, not an error.
pub fn status(state: &StateFolder) -> BoxFuture<'_, Result<Option<LabStatus>, LabError>> {
    Box::pin(find_status(state))
}

async fn find_status(state: &StateFolder) -> Result<Option<LabStatus>, LabError> {
    let Some(record) = state.read_lab()? else {
        return Ok(None);
    };
    patience::note_slowness(record.slowness.unwrap_or(1));
    let options = UpOptions::default();
    let mut nodes = provider(state, &record.spec, &options)
        .status(&record)
        .await?;
    let lab = Lab::of(state, record);
    let mut checking = JoinSet::new();
    for (index, status) in nodes.iter().enumerate() {
        if status.state == NodeState::Up {
            let (node, id) = (lab.nodes[index].clone(), lab.record.id.clone());
            checking.spawn(async move { (index, marker::assert_ours(&node, &id).await) });
        }
    }
    while let Some(ended) = checking.join_next().await {
        let (index, answer) = ended.map_err(|error| LabError::Panicked(error.to_string()))?;
        if let Err(error) = answer {
            nodes[index].state = match error {
                TransportError::NotOurs { .. } => NodeState::NotOurs,
                _ => NodeState::Unreachable,
            };
            nodes[index].detail = error.to_string();
        }
    }
    lab.close().await;
    let healthy =
        lab.record.phase == LabPhase::Up && nodes.iter().all(|node| node.state == NodeState::Up);
    Ok(Some(LabStatus {
        record: lab.record,
        healthy,
        nodes,
    }))
}

#[cfg(test)]
#[path = "lab_tests.rs"]
mod tests;
