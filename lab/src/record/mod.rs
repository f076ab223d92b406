//! A lab's specification, and its record in the state folder.

mod kind;
pub(crate) mod lxd;
pub(crate) mod qemu;

use std::{net::IpAddr, sync::Arc};

use serde::{Deserialize, Serialize};

pub use self::kind::{ProviderKind, ProviderTraits};
use self::{lxd::LxdSpec, qemu::QemuSpec};
use crate::{
    access::Access,
    error::LabError,
    image::Recipe,
    node::{Node, NodeName},
    ssh::SshTransport,
    state::{RunLock, StateError, StateFolder, read_json, write_json},
    subnet::Subnet,
    transport::Transport,
};

pub const MAX_NODES: usize = 16;

pub const DEFAULT_NODES: usize = 5;
/// Installed on nodes if `lab.yaml` has no `with`.
pub const DEFAULT_SYSTEM: &str = "dqlite";

pub const DEFAULT_BRIDGE: &str = "harness0";

/// Longest name of a bridge, in bytes: `-n16` is added to it, and an interface's name has 15 at most.
pub const MAX_BRIDGE_BYTES: usize = 11;

/// A built-in lab: nodes on the controller, on a bridge of our own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BuiltInSpec {
    /// How many nodes, 1 to [`MAX_NODES`].
    pub nodes: usize,
    pub image: Recipe,
    /// Name of the bridge, at most [`MAX_BRIDGE_BYTES`] bytes.
    pub bridge: String,
    pub subnet: Subnet,
}

impl Default for BuiltInSpec {
    fn default() -> Self {
        Self {
            nodes: DEFAULT_NODES,
            image: Recipe::of(DEFAULT_SYSTEM),
            bridge: DEFAULT_BRIDGE.to_owned(),
            subnet: Subnet::default(),
        }
    }
}

impl BuiltInSpec {
    /// Whether such a lab can be made.
    pub fn check(&self) -> Result<(), LabError> {
        Ok(self.check_fields()?)
    }

    /// As [`Self::check`], and names the field that is at fault.
    pub(crate) fn check_fields(&self) -> Result<(), BadField> {
        check_nodes(self.nodes, self.subnet)?;
        check_interface("bridge", &self.bridge)
    }
}

/// A field of `lab.yaml` whose value no lab can have.
pub(crate) struct BadField {
    pub name: &'static str,
    /// Completes the sentence "a lab cannot have …".
    what: String,
}

impl BadField {
    fn new(name: &'static str, what: impl Into<String>) -> Self {
        Self {
            name,
            what: what.into(),
        }
    }
}

impl From<BadField> for LabError {
    fn from(field: BadField) -> Self {
        Self::Spec(field.what)
    }
}

/// Whether a lab can have that many nodes in that subnet.
fn check_nodes(nodes: usize, subnet: Subnet) -> Result<(), BadField> {
    if !(1..=MAX_NODES).contains(&nodes) {
        let what = format!("{nodes} nodes (it has 1 to {MAX_NODES})");
        return Err(BadField::new("nodes", what));
    }
    match subnet.node(nodes - 1) {
        Some(_) => Ok(()),
        None => Err(BadField::new("nodes", format!("{nodes} nodes in {subnet}"))),
    }
}

/// Validates a bridge name, which is also the prefix of the nodes' interface names.
fn check_interface(field: &'static str, name: &str) -> Result<(), BadField> {
    let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let good = (1..=MAX_BRIDGE_BYTES).contains(&name.len())
        && name.starts_with(|c: char| c.is_ascii_lowercase())
        && name.chars().all(plain);
    if good {
        return Ok(());
    }
    Err(BadField::new(
        field,
        format!(
            "the {field} `{name}` (a lower-case letter, then up to {} letters and digits)",
            MAX_BRIDGE_BYTES - 1
        ),
    ))
}

/// Existing machines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SshSpec {
    /// The machines, in the inventory's order.
    pub nodes: Vec<NodeRecord>,
}

impl SshSpec {
    /// Whether both list the same machines, in any order and however they are reached.
    fn has_machines_of(&self, other: &Self) -> bool {
        let is_there = |node: &NodeRecord| other.nodes.iter().any(|its| its.is_machine_of(node));
        self.nodes.len() == other.nodes.len() && self.nodes.iter().all(is_there)
    }
}

/// The requested lab.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "provider", rename_all = "kebab-case")]
pub enum LabSpec {
    /// Containers that we make.
    Lxc(BuiltInSpec),
    /// Instances that a server of LXD or Incus makes.
    Lxd(Box<LxdSpec>),
    /// Virtual machines that we make.
    Qemu(QemuSpec),
    /// Existing machines.
    Ssh(SshSpec),
}

impl Default for LabSpec {
    /// Five containers of bookworm with dqlite.
    fn default() -> Self {
        Self::Lxc(BuiltInSpec::default())
    }
}

impl LabSpec {
    pub fn kind(&self) -> ProviderKind {
        match self {
            Self::Lxc(_) => ProviderKind::Lxc,
            Self::Lxd(_) => ProviderKind::Lxd,
            Self::Qemu(_) => ProviderKind::Qemu,
            Self::Ssh(_) => ProviderKind::Ssh,
        }
    }

    pub fn traits(&self) -> ProviderTraits {
        self.kind().traits()
    }

    /// The default lab of a provider; `None` if the provider needs a `lab.yaml`.
    pub fn built_in_of(kind: ProviderKind) -> Option<Self> {
        match kind {
            ProviderKind::Lxc => Some(Self::default()),
            ProviderKind::Qemu => Some(Self::Qemu(QemuSpec::new(BuiltInSpec::default()))),
            ProviderKind::Lxd | ProviderKind::Ssh => None,
        }
    }

    /// `None` for a lab that flags cannot describe.
    pub fn built_in(&self) -> Option<&BuiltInSpec> {
        match self {
            Self::Lxc(lab) | Self::Qemu(QemuSpec { lab, .. }) => Some(lab),
            Self::Lxd(_) | Self::Ssh(_) => None,
        }
    }

    /// The name and subnet of the nodes' network; `None` for existing machines.
    pub fn network(&self) -> Option<(&str, Subnet)> {
        match self {
            Self::Lxd(spec) => Some((spec.network_of_nodes(), spec.subnet)),
            _ => self.built_in().map(|lab| (lab.bridge.as_str(), lab.subnet)),
        }
    }

    /// The nodes' network, if it is a bridge of the controller.
    pub(crate) fn local_bridge(&self) -> Option<&str> {
        match self {
            Self::Lxd(spec) if !spec.remote.is_local() => None,
            _ => self.network().map(|(name, _)| name),
        }
    }

    /// The name and subnet of the network that is made for the lab. Only such a lab can have copies beside it.
    pub fn own_network_mut(&mut self) -> Option<(&mut String, &mut Subnet)> {
        match self {
            Self::Lxc(lab) | Self::Qemu(QemuSpec { lab, .. }) => {
                Some((&mut lab.bridge, &mut lab.subnet))
            }
            Self::Lxd(spec) if spec.attach.is_none() => Some((&mut spec.network, &mut spec.subnet)),
            Self::Lxd(_) | Self::Ssh(_) => None,
        }
    }

    /// Whether such a lab can be made.
    pub fn check(&self) -> Result<(), LabError> {
        match self {
            Self::Lxc(spec) => spec.check(),
            Self::Lxd(spec) => spec.check(),
            Self::Qemu(spec) => spec.check(),
            // An inventory is checked where it is read.
            Self::Ssh(_) => Ok(()),
        }
    }

    /// The node count and recipe; `None` for existing machines.
    pub fn made_mut(&mut self) -> Option<(&mut usize, &mut Recipe)> {
        match self {
            Self::Lxc(lab) | Self::Qemu(QemuSpec { lab, .. }) => {
                Some((&mut lab.nodes, &mut lab.image))
            }
            Self::Lxd(spec) => Some((&mut spec.nodes, &mut spec.image)),
            Self::Ssh(_) => None,
        }
    }

    /// The recipe, if the harness builds the image.
    pub fn recipe(&self) -> Option<&Recipe> {
        match self {
            Self::Lxc(lab) | Self::Qemu(QemuSpec { lab, .. }) => Some(&lab.image),
            Self::Lxd(spec) if spec.server_image.is_none() => Some(&spec.image),
            Self::Lxd(_) | Self::Ssh(_) => None,
        }
    }

    /// The names that the nodes have or will have, in their order.
    pub fn node_names(&self) -> Vec<String> {
        let numbered = |nodes: usize| (1..=nodes).map(|number| format!("n{number}")).collect();
        match self {
            Self::Lxc(lab) | Self::Qemu(QemuSpec { lab, .. }) => numbered(lab.nodes),
            Self::Lxd(spec) => numbered(spec.nodes),
            Self::Ssh(spec) => spec
                .nodes
                .iter()
                .map(|node| node.name.to_string())
                .collect(),
        }
    }

    /// Whether `other` has the same nodes, ignoring access settings (key, certificate, jump host, SSH port).
    pub fn is_same_lab(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Ssh(one), Self::Ssh(other)) => one.has_machines_of(other),
            (Self::Lxd(one), Self::Lxd(other)) => one.with_access_of(other) == **other,
            _ => self == other,
        }
    }

    /// In a few words, for messages.
    pub fn summary(&self) -> String {
        let built_in = |lab: &BuiltInSpec, nodes: &str| {
            format!(
                "{} {nodes} of {} on {} {}",
                lab.nodes, lab.image, lab.bridge, lab.subnet
            )
        };
        match self {
            Self::Lxc(lab) => built_in(lab, "containers"),
            Self::Qemu(spec) => built_in(&spec.lab, "virtual machines"),
            Self::Lxd(spec) => spec.to_string(),
            Self::Ssh(_) => format!("the machines {}", self.node_names().join(", ")),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRecord {
    pub name: NodeName,
    /// Its index, from 0.
    pub ordinal: usize,
    /// The address that the other nodes reach it at.
    pub address: IpAddr,
    pub access: Access,
}

impl NodeRecord {
    /// A node with a transport that is not connected yet.
    pub(crate) fn node(&self) -> Node {
        let transport = SshTransport::new(self.access.target(self.name.as_str()));
        Node {
            name: self.name.clone(),
            ordinal: self.ordinal,
            address: self.address,
            transport: Arc::new(transport) as Arc<dyn Transport>,
            machine: None,
            identity: std::sync::Arc::default(),
        }
    }

    /// Whether both are one machine under one name.
    fn is_machine_of(&self, other: &Self) -> bool {
        self.name == other.name && self.address == other.address
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LabPhase {
    /// The first `up` is running or was interrupted. Some machines may already be marked.
    ComingUp,
    /// `up` succeeded.
    Up,
    /// `down` is in progress, or was interrupted.
    GoingDown,
}

/// The lab as recorded in the state folder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LabRecord {
    pub format_version: u32,
    /// The lab's identity: 16 hexadecimal digits, also in every node's marker.
    pub id: String,
    pub phase: LabPhase,
    /// When it was first brought up, in milliseconds since the Unix epoch.
    pub created_unix_ms: u64,
    pub spec: LabSpec,
    /// Whether a command such as `run` created it implicitly, rather than `lab up`. False in older records.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub on_demand: bool,
    /// The image that the nodes are made from, where we make them.
    pub image: Option<String>,
    /// How many times slower than usual it was when it last came up; absent for an ordinary lab.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slowness: Option<u32>,
    /// What the provider chose when the lab last came up, such as `machines run under KVM`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    pub nodes: Vec<NodeRecord>,
}

impl StateFolder {
    /// The lab that is up, coming up or going down.
    /// Fails if its file is there and cannot be parsed.
    pub fn read_lab(&self) -> Result<Option<LabRecord>, StateError> {
        read_json(&self.lab_file())
    }

    /// Records the lab.
    pub fn write_lab(&self, _lock: &RunLock, lab: &LabRecord) -> Result<(), StateError> {
        write_json(&self.lab_file(), lab)
    }
}
