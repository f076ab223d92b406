//! `provider: ssh` in `lab.yaml`: existing machines.

use std::{
    fmt,
    fs::File,
    io,
    net::IpAddr,
    path::{Path, PathBuf},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use harness_config::yaml::{YamlError, YamlStep};
use schemars::JsonSchema;
use serde::{
    Deserialize, Deserializer,
    de::{MapAccess, Visitor, value::MapAccessDeserializer},
};

use super::{
    InventoryReader, RawProvider,
    endpoint::{self, Endpoint, HostText},
};
use crate::{
    access::{Access, Credential, HostVerification, JumpAccess},
    node::NodeName,
    provider::{MAX_NODES, NodeRecord, SshSpec},
    remedy,
    shell::quote,
    ssh::{
        DEFAULT_SSH_PORT,
        keyfile::{self, KeyFileError},
    },
};

/// Longest name of a node, in bytes.
pub const MAX_NAME_BYTES: usize = 32;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(title = "Your own machines")]
pub(super) struct RawMachines {
    /// `ssh`.
    #[serde(rename = "provider")]
    _provider: RawProvider,
    /// The login of the nodes that do not have their own.
    defaults: Option<RawDefaults>,
    /// 1 to 16 machines.
    nodes: Vec<RawNode>,
}

#[derive(Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(title = "Defaults")]
struct RawDefaults {
    /// The port of SSH. The default is 22.
    port: Option<u16>,
    /// The user to log in as. The default is `root`.
    user: Option<String>,
    /// A file with a private key. A login needs `key` or `agent`.
    key: Option<PathBuf>,
    /// If true, the ssh-agent has the key. A key with a passphrase needs this.
    agent: Option<bool>,
    /// Whether to become root with `sudo -n`. The default is true, unless the user is `root`.
    sudo: Option<bool>,
    /// A jump host: `ops@192.0.2.1:22`, its fields, or `none`.
    jump: Option<RawJump>,
    /// A file of known hosts. A login needs `known_hosts` or `host_key`.
    known_hosts: Option<PathBuf>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(title = "Node")]
struct RawNode {
    /// A lower-case letter, then up to 31 lower-case letters, digits and dashes.
    name: String,
    /// The IP address or host name by which the other nodes reach it. With another `name` or `address`, the file
    /// describes another lab.
    address: HostText,
    /// The address by which the controller reaches it, if that differs. It can have the login too, as in
    /// `ops@node2:2222`.
    host: Option<HostText>,
    /// The port of SSH. The default is 22.
    port: Option<u16>,
    /// The user to log in as. The default is `root`.
    user: Option<String>,
    /// A file with a private key. A login needs `key` or `agent`.
    key: Option<PathBuf>,
    /// If true, the ssh-agent has the key. A key with a passphrase needs this.
    agent: Option<bool>,
    /// Whether to become root with `sudo -n`. The default is true, unless the user is `root`.
    sudo: Option<bool>,
    /// A jump host: `ops@192.0.2.1:22`, its fields, or `none`.
    jump: Option<RawJump>,
    /// The node's public host key.
    host_key: Option<String>,
    /// A file of known hosts. A login needs `known_hosts` or `host_key`.
    known_hosts: Option<PathBuf>,
}

/// The `jump` field: `none`, an endpoint string or a mapping.
#[derive(Clone, JsonSchema)]
#[schemars(untagged)]
pub(super) enum RawJump {
    #[schemars(with = "String")]
    None,
    Over(RawHop),
}

/// It inherits the node's user, key and `known_hosts`. Do not use a node, because a partition would cut the harness's own
/// connection.
#[derive(Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(title = "Jump host")]
pub(super) struct RawHop {
    /// Its address.
    host: HostText,
    /// The port of SSH. The default is 22.
    port: Option<u16>,
    /// The user to log in as. The default is `root`.
    user: Option<String>,
    /// A file with a private key. A login needs `key` or `agent`.
    key: Option<PathBuf>,
    /// If true, the ssh-agent has the key. A key with a passphrase needs this.
    agent: Option<bool>,
    /// Its public host key.
    host_key: Option<String>,
    /// A file of known hosts. A login needs `known_hosts` or `host_key`.
    known_hosts: Option<PathBuf>,
}

impl<'de> Deserialize<'de> for RawJump {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(JumpVisitor)
    }
}

struct JumpVisitor;

impl<'de> Visitor<'de> for JumpVisitor {
    type Value = RawJump;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a host such as ops@192.0.2.1:22, its fields such as { host: 192.0.2.1, user: ops }, or none")
    }

    fn visit_bool<E: serde::de::Error>(self, jump: bool) -> Result<RawJump, E> {
        match jump {
            false => Ok(RawJump::None),
            true => Err(E::custom("name the host, such as ops@192.0.2.1")),
        }
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<RawJump, E> {
        if text.eq_ignore_ascii_case("none") {
            return Ok(RawJump::None);
        }
        Ok(RawJump::Over(RawHop {
            host: HostText(text.to_owned()),
            port: None,
            user: None,
            key: None,
            agent: None,
            host_key: None,
            known_hosts: None,
        }))
    }

    fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<RawJump, A::Error> {
        RawHop::deserialize(MapAccessDeserializer::new(fields)).map(RawJump::Over)
    }
}

/// The credential and host-key fields of one mapping; `at` is the mapping's path.
#[derive(Clone, Default)]
pub(super) struct AuthFields<'a> {
    at: Vec<YamlStep<'a>>,
    key: Option<PathBuf>,
    agent: Option<bool>,
    host_key: Option<String>,
    known_hosts: Option<PathBuf>,
}

impl<'a> AuthFields<'a> {
    fn field(&self, name: &'a str) -> Vec<YamlStep<'a>> {
        let mut path = self.at.clone();
        path.push(YamlStep::Field(name));
        path
    }

    /// Keeps only `known_hosts`, which applies to any host.
    fn only_file(&self) -> Self {
        Self {
            at: self.at.clone(),
            known_hosts: self.known_hosts.clone(),
            ..Self::default()
        }
    }
}

impl InventoryReader<'_> {
    pub(super) fn machines(&self) -> Result<SshSpec, YamlError> {
        let raw: RawMachines = self.document.parse()?;
        if raw.nodes.is_empty() || raw.nodes.len() > MAX_NODES {
            let problem = format!("lists {} machines; list 1 to {MAX_NODES}", raw.nodes.len());
            return Err(self.at("nodes", problem));
        }
        let defaults = raw.defaults.unwrap_or_default();
        let addresses = self.addresses(&raw.nodes)?;
        let mut nodes: Vec<NodeRecord> = Vec::new();
        for (ordinal, (node, (endpoint, address))) in
            raw.nodes.into_iter().zip(addresses).enumerate()
        {
            let record = self.node(ordinal, node, &endpoint, address, &defaults)?;
            let here = |field, problem: String| {
                self.document.error(
                    &["nodes".into(), ordinal.into(), YamlStep::Field(field)],
                    problem,
                )
            };
            if let Some(other) = nodes.iter().find(|other| other.name == record.name) {
                return Err(here(
                    "name",
                    format!("there are two nodes `{}`; rename one", other.name),
                ));
            }
            if let Some(other) = nodes.iter().find(|other| other.address == record.address) {
                let problem = format!(
                    "{} has the address {} of {}; list each machine once",
                    record.name, record.address, other.name
                );
                return Err(here("address", problem));
            }
            nodes.push(record);
        }
        Ok(SshSpec { nodes })
    }

    /// Resolves each machine's address, once, on the controller.
    fn addresses(&self, nodes: &[RawNode]) -> Result<Vec<(Endpoint, IpAddr)>, YamlError> {
        let wrong = |ordinal: usize, problem: String| {
            self.document
                .error(&["nodes".into(), ordinal.into(), "address".into()], problem)
        };
        let mut endpoints = Vec::new();
        for (ordinal, node) in nodes.iter().enumerate() {
            endpoints
                .push(Endpoint::parse(&node.address.0).map_err(|problem| wrong(ordinal, problem))?);
        }
        let names: Vec<String> = endpoints
            .iter()
            .map(|it| it.host.clone())
            .filter(|host| host.parse::<IpAddr>().is_err())
            .collect();
        let mut found = if names.is_empty() {
            Vec::new()
        } else {
            (self.lookup)(names)
        }
        .into_iter();
        let mut addresses = Vec::new();
        for (ordinal, endpoint) in endpoints.into_iter().enumerate() {
            let host = &endpoint.host;
            let address = match host.parse::<IpAddr>() {
                Ok(address) => match endpoint::unreachable(address) {
                    None => address,
                    Some(why) => return Err(wrong(ordinal, format!("the other nodes cannot reach {address}: {why}; write an address that they have in common"))),
                },
                Err(_) => match found.next().unwrap_or_else(|| Err("it was not looked up".to_owned())) {
                    Err(why) => return Err(wrong(ordinal, format!("`{host}` cannot be looked up here: {why}; correct the name, or write an IP address"))),
                    Ok(all) => endpoint::preferred_address(all.clone()).ok_or_else(|| {
                        let all: Vec<String> = all.iter().map(ToString::to_string).collect();
                        wrong(ordinal, format!("`{host}` is {} for this machine, where the other nodes cannot reach it; write its IP address", all.join(", ")))
                    })?,
                },
            };
            addresses.push((endpoint, address));
        }
        Ok(addresses)
    }

    fn node(
        &self,
        ordinal: usize,
        raw: RawNode,
        address: &Endpoint,
        ip: IpAddr,
        defaults: &RawDefaults,
    ) -> Result<NodeRecord, YamlError> {
        let at: Vec<YamlStep<'_>> = vec!["nodes".into(), ordinal.into()];
        let here = |field| [&at[..], &[YamlStep::Field(field)]].concat();
        check_name(&raw.name).map_err(|problem| self.document.error(&here("name"), problem))?;
        // A user or port in `host` overrides one in `address`. A resolved name is not resolved again.
        let known_as = (raw.host.is_none() && address.host.parse::<IpAddr>().is_err())
            .then(|| address.host.clone());
        let host = match &raw.host {
            None => Endpoint {
                host: ip.to_string(),
                ..address.clone()
            },
            Some(host) => {
                let host = Endpoint::parse(&host.0)
                    .map_err(|problem| self.document.error(&here("host"), problem))?;
                Endpoint {
                    user: host.user.or_else(|| address.user.clone()),
                    host: host.host,
                    port: host.port.or(address.port),
                }
            }
        };
        let own = AuthFields {
            at: at.clone(),
            key: raw.key,
            agent: raw.agent,
            host_key: raw.host_key,
            known_hosts: raw.known_hosts,
        };
        let shared = AuthFields {
            at: vec!["defaults".into()],
            key: defaults.key.clone(),
            agent: defaults.agent,
            host_key: None,
            known_hosts: defaults.known_hosts.clone(),
        };
        let user = raw
            .user
            .or(host.user)
            .or_else(|| defaults.user.clone())
            .unwrap_or_else(|| "root".into());
        let credential = self.credential(&raw.name, &[&own, &shared])?;
        let (jump, jump_at) = match raw.jump {
            Some(jump) => (Some(jump), here("jump")),
            None => (
                defaults.jump.clone(),
                vec!["defaults".into(), "jump".into()],
            ),
        };
        let jump = match jump {
            None | Some(RawJump::None) => None,
            Some(RawJump::Over(hop)) => {
                let known = [shared.only_file(), own.only_file()];
                Some(self.hop(hop, jump_at, &user, Some(&credential), &known)?)
            }
        };
        let access = Access {
            host: host.host,
            known_as,
            port: raw
                .port
                .or(host.port)
                .or(defaults.port)
                .unwrap_or(DEFAULT_SSH_PORT),
            known_by: self.known_by(&raw.name, &[&own, &shared])?,
            sudo: raw.sudo.or(defaults.sudo).unwrap_or(user != "root"),
            user,
            credential,
            jump,
        };
        Ok(NodeRecord {
            name: NodeName::new(&raw.name),
            ordinal,
            address: ip,
            access,
        })
    }

    /// Parses the jump host at `at`. User and credential default to the node's.
    pub(super) fn hop<'a>(
        &self,
        raw: RawHop,
        at: Vec<YamlStep<'a>>,
        user: &str,
        credential: Option<&Credential>,
        known: &[AuthFields<'a>],
    ) -> Result<JumpAccess, YamlError> {
        let endpoint =
            Endpoint::parse(&raw.host.0).map_err(|problem| self.document.error(&at, problem))?;
        let what = format!("jump host {}", endpoint.host);
        let own = AuthFields {
            at,
            key: raw.key,
            agent: raw.agent,
            host_key: raw.host_key,
            known_hosts: raw.known_hosts,
        };
        let credential = match credential {
            Some(credential) if own.key.is_none() && own.agent.is_none() => credential.clone(),
            _ => self.credential(&what, &[&own])?,
        };
        let known: Vec<&AuthFields<'_>> = std::iter::once(&own).chain(known).collect();
        Ok(JumpAccess {
            port: raw.port.or(endpoint.port).unwrap_or(DEFAULT_SSH_PORT),
            user: raw
                .user
                .or(endpoint.user)
                .unwrap_or_else(|| user.to_owned()),
            known_by: self.known_by(&what, &known)?,
            host: endpoint.host,
            credential,
        })
    }

    /// Uses the first mapping that sets `key` or `agent`: setting either overrides both defaults.
    fn credential(
        &self,
        host_label: &str,
        mappings: &[&AuthFields<'_>],
    ) -> Result<Credential, YamlError> {
        let own = mappings
            .iter()
            .find(|it| it.key.is_some() || it.agent.is_some());
        let missing = |at: &AuthFields<'_>| {
            let problem =
                format!("is missing for {host_label}; name a private key, or write `agent: true`");
            Err(self.document.error(&at.field("key"), problem))
        };
        let Some(own) = own else {
            return missing(mappings[0]);
        };
        match (&own.key, own.agent.unwrap_or(false)) {
            (Some(_), true) => Err(self.document.error(
                &own.field("agent"),
                format!("{host_label} has a `key` too; keep one"),
            )),
            (Some(key), false) => {
                let file = self.path(key);
                // A key in an unknown format may still work; the login decides.
                if let Err(error) = keyfile::inspect(&file)
                    && !matches!(error, KeyFileError::Other { .. })
                {
                    self.note_file(&own.field("key"), remedy::chain(&error));
                }
                Ok(Credential::Key(file))
            }
            (None, true) => Ok(Credential::Agent),
            (None, false) => missing(own),
        }
    }

    /// Uses the first mapping that sets `host_key` or `known_hosts`.
    fn known_by(
        &self,
        host_label: &str,
        mappings: &[&AuthFields<'_>],
    ) -> Result<HostVerification, YamlError> {
        let own = mappings
            .iter()
            .find(|it| it.host_key.is_some() || it.known_hosts.is_some());
        match own.map(|own| (own, &own.host_key, &own.known_hosts)) {
            None => {
                let problem = format!(
                    "is missing for {host_label}; write its public host key, or name a file by `known_hosts`, such as ~/.ssh/known_hosts"
                );
                Err(self.document.error(&mappings[0].field("host_key"), problem))
            }
            Some((own, Some(_), Some(_))) => Err(self.document.error(
                &own.field("known_hosts"),
                format!("{host_label} has a `host_key` too; keep one"),
            )),
            Some((own, Some(key), None)) => host_key(key)
                .map(HostVerification::HostKey)
                .map_err(|problem| self.document.error(&own.field("host_key"), problem)),
            Some((own, None, file)) => {
                let file = self.path(file.as_deref().unwrap_or(Path::new("")));
                if let Err(error) = File::open(&file) {
                    self.note_file(&own.field("known_hosts"), no_known_hosts(&file, &error));
                }
                Ok(HostVerification::KnownHosts(file))
            }
        }
    }

    /// Records an unusable file, once per field.
    fn note_file(&self, field: &[YamlStep<'_>], problem: String) {
        let error = self.document.error(field, problem);
        let mut files = self.files.borrow_mut();
        if !files.contains(&error) {
            files.push(error);
        }
    }
}

fn no_known_hosts(file: &Path, error: &io::Error) -> String {
    let word = quote(&file.to_string_lossy());
    match error.kind() {
        io::ErrorKind::NotFound => format!(
            "{} does not exist (remedy: name another, or ssh-keyscan HOST >>{word} with each host, and compare the keys with those on the hosts)",
            file.display()
        ),
        _ => format!("{} cannot be read: {error}", file.display()),
    }
}

/// `ssh-ed25519 AAAA…`, from a `.pub` file, a line of known_hosts or what `ssh-keyscan` prints.
fn host_key(text: &str) -> Result<String, String> {
    let words: Vec<&str> = text.split_whitespace().collect();
    let kind = words
        .iter()
        .position(|word| word.starts_with("ssh-") || word.starts_with("ecdsa-"));
    if let Some(kind) = kind.filter(|kind| *kind <= 1)
        && let Some(key) = words.get(kind + 1)
        && STANDARD.decode(key).is_ok()
    {
        return Ok(format!("{} {key}", words[kind]));
    }
    Err(match text.starts_with("SHA256:") || text.starts_with("MD5:") {
        true => "this is the fingerprint of a key; write the key itself, such as `ssh-ed25519 AAAA…`; ssh-keyscan shows it".to_owned(),
        false => format!("`{text}` is not of the form `ssh-ed25519 AAAA…`; take it from ssh-keyscan"),
    })
}

fn check_name(name: &str) -> Result<(), String> {
    let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let good = (1..=MAX_NAME_BYTES).contains(&name.len())
        && name.starts_with(|c: char| c.is_ascii_lowercase())
        && name.chars().all(plain);
    if good {
        return Ok(());
    }
    Err(format!(
        "`{name}` is not a lower-case letter, then up to {} lower-case letters, digits and dashes",
        MAX_NAME_BYTES - 1
    ))
}
