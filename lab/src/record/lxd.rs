//! The specification of a lab of provider `lxd`, and its validation.

use std::{collections::BTreeMap, fmt, path::PathBuf};

use serde::{Deserialize, Serialize};

use super::{BadField, DEFAULT_NODES, check_interface, check_nodes};
use crate::{access::JumpAccess, error::LabError, image::Recipe, subnet::Subnet};

pub const DEFAULT_NETWORK: &str = "harnesslxd";
/// Differs from the built-in lab's subnet, so that both can be up.
pub const DEFAULT_SUBNET: &str = "10.85.0.0/24";
pub const MAX_CONFIG_KEYS: usize = 100;

#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum Instance {
    /// A container, from an image that we build.
    #[default]
    Container,
    /// A virtual machine, from an image that the server has.
    VirtualMachine,
}

impl Instance {
    /// Its name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Container => "container",
            Self::VirtualMachine => "virtual-machine",
        }
    }
}

/// Instances of a server of LXD or Incus.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LxdSpec {
    pub nodes: usize,
    /// The image for containers.
    pub image: Recipe,
    /// The image for virtual machines: an alias or fingerprint on the server.
    pub server_image: Option<String>,
    pub instance: Instance,
    pub remote: Remote,
    pub project: String,
    /// The storage pool that they are on.
    pub pool: String,
    /// Name of the bridge and of the profile that are made; the instances' names begin with it.
    pub network: String,
    /// An existing network to use instead of a new bridge; it is never changed.
    pub attach: Option<String>,
    pub subnet: Subnet,
    /// The members of a cluster that may get the lab; with `attach` its nodes, round-robin. If empty, any.
    pub target: Vec<String>,
    /// Further configuration of the instances.
    pub config: BTreeMap<String, String>,
    /// Further configuration of our bridge.
    pub network_config: BTreeMap<String, String>,
    /// A host from which the nodes can be reached, if that is not this one.
    pub jump: Option<JumpAccess>,
}

impl LxdSpec {
    pub fn new(remote: Remote, subnet: Subnet) -> Self {
        Self {
            nodes: DEFAULT_NODES,
            image: Recipe::of(super::DEFAULT_SYSTEM),
            server_image: None,
            instance: Instance::default(),
            remote,
            project: "default".to_owned(),
            pool: "default".to_owned(),
            network: DEFAULT_NETWORK.to_owned(),
            attach: None,
            subnet,
            target: Vec::new(),
            config: BTreeMap::new(),
            network_config: BTreeMap::new(),
            jump: None,
        }
    }

    /// Name of a node's instance.
    pub fn instance_name(&self, node: &str) -> String {
        format!("{}-{node}", self.network)
    }

    /// The network that the nodes are on.
    pub fn network_of_nodes(&self) -> &str {
        self.attach.as_deref().unwrap_or(&self.network)
    }

    /// The member of the server's cluster for the node with this ordinal, if one was asked for.
    pub fn target_of(&self, ordinal: usize) -> Option<&str> {
        let index = ordinal.checked_rem(self.target.len())?;
        self.target.get(index).map(String::as_str)
    }

    /// A copy with the jump host of `other`, and with its certificates if the server's address is the same.
    pub(crate) fn with_access_of(&self, other: &Self) -> Self {
        let remote = match (&self.remote, &other.remote) {
            (Remote::Https(one), Remote::Https(its))
                if (&one.host, one.port) == (&its.host, its.port) =>
            {
                other.remote.clone()
            }
            _ => self.remote.clone(),
        };
        Self {
            remote,
            jump: other.jump.clone(),
            ..self.clone()
        }
    }

    /// Whether such a lab can be made.
    pub fn check(&self) -> Result<(), LabError> {
        Ok(self.check_fields()?)
    }

    /// As [`Self::check`], and names the field that is at fault.
    pub(crate) fn check_fields(&self) -> Result<(), BadField> {
        check_nodes(self.nodes, self.subnet)?;
        check_interface("network", &self.network)?;
        for (field, name) in [("project", &self.project), ("pool", &self.pool)]
            .into_iter()
            .chain(self.attach.iter().map(|name| ("attach", name)))
            .chain(self.target.iter().map(|name| ("target", name)))
        {
            if !is_plain(name) {
                let what =
                    format!("the {field} `{name}` (letters, digits, dots, dashes and underscores)");
                return Err(BadField::new(field, what));
            }
        }
        // The alias of an image may have slashes, as in `debian/12/cloud`.
        if let Some(image) = &self.server_image
            && !image.split('/').all(is_plain)
        {
            return Err(BadField::new("image", format!("the image `{image}`")));
        }
        match (self.instance, &self.server_image) {
            (Instance::VirtualMachine, None) => Err(BadField::new(
                "image",
                "virtual machines without `image`: name an image of the server that has cloud-init",
            )),
            (Instance::Container, Some(image)) => Err(BadField::new(
                "image",
                format!(
                    "containers of the server's image `{image}`: they are made from suite, with and packages"
                ),
            )),
            _ => self.check_config(),
        }
    }

    fn check_config(&self) -> Result<(), BadField> {
        for (field, config) in [
            ("config", &self.config),
            ("network_config", &self.network_config),
        ] {
            if config.len() > MAX_CONFIG_KEYS {
                let count = config.len();
                let what = format!("{count} keys in {field} (it has at most {MAX_CONFIG_KEYS})");
                return Err(BadField::new(field, what));
            }
            // The ownership marks and `raw.lxc` are reserved.
            let ours = |key: &&String| key.starts_with("user.harness-") || *key == "raw.lxc";
            if let Some(key) = config.keys().find(ours) {
                let what = format!("the key `{key}` in {field}: it is reserved for the harness");
                return Err(BadField::new(field, what));
            }
        }
        if self.attach.is_some() && !self.network_config.is_empty() {
            return Err(BadField::new(
                "network_config",
                "network_config beside attach: a network that is not ours is not changed",
            ));
        }
        Ok(())
    }
}

impl fmt::Display for LxdSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.server_image {
            Some(image) => write!(f, "{} virtual machines of {image}", self.nodes)?,
            None => write!(f, "{} LXD containers of {}", self.nodes, self.image)?,
        }
        write!(
            f,
            " on {} {} at {}",
            self.network_of_nodes(),
            self.subnet,
            self.remote
        )?;
        if self.project != "default" {
            write!(f, " in project {}", self.project)?;
        }
        Ok(())
    }
}

fn is_plain(name: &str) -> bool {
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    (1..=64).contains(&name.len()) && name.chars().all(plain)
}

pub const DEFAULT_SERVER_PORT: u16 = 8443;

/// Where a server's socket is, by how it was installed: Debian's LXD, the snap, Incus in its state folder
/// or in its runtime folder.
pub const SOCKETS: [&str; 4] = [
    "/var/lib/lxd/unix.socket",
    "/var/snap/lxd/common/lxd/unix.socket",
    "/var/lib/incus/unix.socket",
    "/run/incus/unix.socket",
];

/// Which server makes the nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Remote {
    /// One on this machine, by its socket.
    Unix(PathBuf),
    /// One that is reached over the network.
    Https(Https),
}

/// A server that is reached over the network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Https {
    /// Host name or IP address, an IPv6 address without brackets.
    pub host: String,
    pub port: u16,
    /// Our certificate, which the server trusts; PEM.
    pub certificate: PathBuf,
    /// Its private key; PEM.
    pub key: PathBuf,
    /// SHA-256 of the server's certificate, as 64 lower-case hexadecimal digits.
    pub fingerprint: String,
}

impl Remote {
    /// The first of `SOCKETS` that exists, or else the first.
    pub fn of_this_machine() -> Self {
        let there = SOCKETS.iter().find(|path| PathBuf::from(path).exists());
        Self::Unix(there.unwrap_or(&SOCKETS[0]).into())
    }

    /// Whether the server is on this machine.
    pub fn is_local(&self) -> bool {
        matches!(self, Self::Unix(_))
    }
}

impl fmt::Display for Remote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unix(path) => write!(f, "{}", path.display()),
            Self::Https(https) if https.host.contains(':') => {
                write!(f, "https://[{}]:{}", https.host, https.port)
            }
            Self::Https(https) => write!(f, "https://{}:{}", https.host, https.port),
        }
    }
}
