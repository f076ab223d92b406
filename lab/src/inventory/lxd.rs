//! `provider: lxd` in `lab.yaml`: nodes as instances of a server of LXD or Incus. Each field but `provider`
//! has a default.
//!
//! ```yaml
//! provider: lxd
//! nodes: 5
//! suite: bookworm               # and `with`, `packages`: what containers are made from
//! remote: https://192.0.2.1     # or the path of a socket; else the server that is installed here
//! certificate: client.crt       # with https only: ours, which the server trusts, its key,
//! key: client.key
//! fingerprint: 0c3a…            # and the SHA-256 of the server's certificate
//! project: default
//! pool: default                 # a storage pool that exists
//! network: harnesslxd           # the bridge and the profile that are made; instances are harnesslxd-n1 and so on
//! network_config: {}            # further keys of that bridge
//! attach: ovn0                  # or a network that exists, on which `subnet` is free; one that spans machines, for nodes on several
//! subnet: 10.85.0.0/24
//! target: [m1, m2]              # members of a cluster: one gets the lab, or with `attach` each a node in turn
//! instance: container           # or virtual-machine, which needs
//! image: debian/12/cloud        # an image of the server that has cloud-init and an SSH server
//! config: { limits.memory: 2GiB }
//! jump: { host: 192.0.2.1, user: ops, key: id, host_key: ssh-ed25519 AAAA… }   # if the nodes are reached over a host
//! ```

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use harness_config::yaml::YamlError;
use schemars::JsonSchema;
use serde::Deserialize;

use super::{InventoryReader, RawProvider, machines::RawJump};
use crate::{
    image::{OwnBuild, Suite},
    provider::lxd::{DEFAULT_SERVER_PORT, DEFAULT_SUBNET, Https, Instance, LxdSpec, Remote},
    subnet::SubnetError,
};

/// Digits of a certificate's fingerprint.
const FINGERPRINT_DIGITS: usize = 64;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(title = "Instances of a server")]
pub(super) struct RawLxd {
    /// `lxd`, also for an Incus server.
    #[serde(rename = "provider")]
    _provider: RawProvider,
    /// The number of nodes, from 1 to 16. They are named `n1`, `n2`, and so on. The default is 5.
    nodes: Option<usize>,
    /// The Debian release. The default is `bookworm`, or else the first that has the system.
    suite: Option<Suite>,
    /// The systems to install, each as `NAME` or `NAME@VERSION`. The default is `[dqlite]`.
    with: Option<BTreeSet<String>>,
    /// Further Debian packages.
    packages: Option<BTreeSet<String>>,
    /// For virtual machines: an image on the server that has cloud-init, SSH and the system.
    image: Option<String>,
    /// The kind of instances. The default is `container`.
    instance: Option<Instance>,
    /// The server: an address, or the path of a socket. The default is the first local socket of LXD, its snap, or Incus.
    remote: Option<String>,
    /// With an address: your client's certificate, which the server must trust.
    certificate: Option<PathBuf>,
    /// With an address: the key of that certificate.
    key: Option<PathBuf>,
    /// With an address: `certificate_fingerprint` from the server's `lxc info`.
    fingerprint: Option<String>,
    /// An existing project. The default is `default`.
    project: Option<String>,
    /// An existing storage pool. The default is `default`.
    pool: Option<String>,
    /// The name of the bridge and of the profile, and the start of each instance's name. The default is `harnesslxd`.
    network: Option<String>,
    /// Further keys of LXD for the bridge.
    #[serde(default)]
    network_config: BTreeMap<String, String>,
    /// An existing network to use in place of a new bridge. If it spans a cluster, the nodes go to the servers of
    /// `target` in turn.
    attach: Option<String>,
    /// A private IPv4 subnet, /16 to /27. The default is `10.85.0.0/24`.
    subnet: Option<String>,
    /// The servers of a cluster that may get nodes; the default is all. Without `attach`, all containers go to the
    /// emptiest, and all virtual machines to the first.
    #[serde(default)]
    target: Vec<String>,
    /// Further keys of LXD for each instance. `raw.lxc` and `user.harness-*` are reserved.
    #[serde(default)]
    config: BTreeMap<String, String>,
    /// A jump host, if the controller has no route to the nodes.
    jump: Option<RawJump>,
    /// Older runs stored this in their copy. It is ignored, because their command names the same builds.
    #[serde(rename = "own_builds")]
    #[schemars(skip)]
    _own_builds: Option<Vec<OwnBuild>>,
}

impl InventoryReader<'_> {
    pub(super) fn lxd(&self) -> Result<LxdSpec, YamlError> {
        let mut raw: RawLxd = self.document.parse()?;
        if raw.image.is_some() {
            for (field, given) in [
                ("suite", raw.suite.is_some()),
                ("with", raw.with.is_some()),
                ("packages", raw.packages.is_some()),
            ] {
                if given {
                    return Err(
                        self.at(field, "cannot be combined with `image`; remove one of them")
                    );
                }
            }
        }
        let subnet = match self.subnet(raw.subnet.take())? {
            Some(subnet) => subnet,
            None => DEFAULT_SUBNET
                .parse()
                .map_err(|error: SubnetError| self.at("subnet", error))?,
        };
        let jump = match raw.jump.take() {
            None | Some(RawJump::None) => None,
            Some(RawJump::Over(hop)) => {
                Some(self.hop(hop, vec!["jump".into()], "root", None, &[])?)
            }
        };
        let mut spec = LxdSpec {
            image: self.recipe(
                raw.suite,
                raw.with.take(),
                raw.packages.take().unwrap_or_default(),
            )?,
            jump,
            ..LxdSpec::new(self.remote(&mut raw)?, subnet)
        };
        spec.nodes = raw.nodes.unwrap_or(spec.nodes);
        spec.instance = raw.instance.unwrap_or_default();
        spec.server_image = raw.image;
        for (field, given) in [
            (&mut spec.project, raw.project),
            (&mut spec.pool, raw.pool),
            (&mut spec.network, raw.network),
        ] {
            if let Some(given) = given {
                *field = given;
            }
        }
        spec.attach = raw.attach;
        spec.target = raw.target;
        spec.config = raw.config;
        spec.network_config = raw.network_config;
        spec.check_fields().map_err(|field| self.at_bad(field))?;
        Ok(spec)
    }

    fn remote(&self, raw: &mut RawLxd) -> Result<Remote, YamlError> {
        let needs_https = [
            ("certificate", raw.certificate.is_some()),
            ("key", raw.key.is_some()),
            ("fingerprint", raw.fingerprint.is_some()),
        ];
        let Some(remote) = raw.remote.take() else {
            return self
                .only_with_https(&needs_https)
                .map(|()| Remote::of_this_machine());
        };
        let Some(address) = remote.strip_prefix("https://") else {
            if remote.contains("://") {
                let problem =
                    format!("`{remote}` is neither a path nor of the form https://host:8443");
                return Err(self.at("remote", problem));
            }
            self.only_with_https(&needs_https)?;
            return Ok(Remote::Unix(self.path(Path::new(&remote))));
        };
        let (host, port) = host_and_port(address).ok_or_else(|| {
            self.at(
                "remote",
                format!("`{remote}` is not of the form https://host:8443"),
            )
        })?;
        let missing = |field: &str, what: &str| self.at(field, format!("is missing; {what}"));
        let fingerprint = raw.fingerprint.take().ok_or_else(|| {
            missing(
                "fingerprint",
                "`lxc info` on the server shows it as certificate_fingerprint",
            )
        })?;
        let digits = fingerprint.to_ascii_lowercase().replace(':', "");
        if digits.len() != FINGERPRINT_DIGITS || !digits.chars().all(|c| c.is_ascii_hexdigit()) {
            let problem = format!("`{fingerprint}` is not {FINGERPRINT_DIGITS} hexadecimal digits");
            return Err(self.at("fingerprint", problem));
        }
        let file = |path: Option<PathBuf>, field| {
            path.map(|path| self.path(&path)).ok_or_else(|| {
                missing(
                    field,
                    "name our certificate, which the server trusts, and its key, both in PEM",
                )
            })
        };
        Ok(Remote::Https(Https {
            host,
            port,
            certificate: file(raw.certificate.take(), "certificate")?,
            key: file(raw.key.take(), "key")?,
            fingerprint: digits,
        }))
    }

    fn only_with_https(&self, fields: &[(&str, bool)]) -> Result<(), YamlError> {
        match fields.iter().find(|(_, given)| *given) {
            Some((field, _)) => Err(self.at(
                field,
                "a socket needs none; leave it out, or write `remote: https://…`",
            )),
            None => Ok(()),
        }
    }
}

/// `host`, `host:port`, `[::1]` or `[::1]:port`.
fn host_and_port(address: &str) -> Option<(String, u16)> {
    let address = address.strip_suffix('/').unwrap_or(address);
    let (host, rest) = match address.strip_prefix('[') {
        Some(rest) => rest.split_once(']')?,
        None => match address.find(':') {
            Some(colon) => address.split_at(colon),
            None => (address, ""),
        },
    };
    let port = match rest.strip_prefix(':') {
        Some(port) => port.parse().ok()?,
        None if rest.is_empty() => DEFAULT_SERVER_PORT,
        None => return None,
    };
    let plain = !host.is_empty() && !host.contains(['/', '@', ' ']);
    plain.then(|| (host.to_owned(), port))
}

#[cfg(test)]
mod tests {
    use super::{super::parse, *};
    use crate::{
        access::{Credential, HostVerification},
        provider::LabSpec,
    };

    fn read(text: &str) -> Result<LxdSpec, String> {
        match parse(Path::new("/etc/lab.yaml"), text) {
            Ok(LabSpec::Lxd(spec)) => Ok(*spec),
            Ok(other) => Err(format!("{other:?}")),
            Err(error) => Err(error.to_string()),
        }
    }

    #[test]
    fn an_inventory_of_instances_is_read_with_its_defaults() {
        let spec = read("provider: lxd").unwrap();
        assert_eq!(
            spec,
            LxdSpec::new(Remote::of_this_machine(), DEFAULT_SUBNET.parse().unwrap())
        );
        let spec = read("{provider: lxd, remote: run/unix.socket, nodes: 3, network: lab1, suite: trixie, config: {limits.memory: 1GiB}}").unwrap();
        assert_eq!(spec.remote, Remote::Unix("/etc/run/unix.socket".into()));
        assert_eq!(spec.instance_name("n3"), "lab1-n3");
        assert_eq!(spec.image.to_string(), "trixie+dqlite");
        assert_eq!(spec.config["limits.memory"], "1GiB");
    }

    #[test]
    fn remote_server_is_pinned_by_fingerprint() {
        let fingerprint = "AB:".repeat(31) + "CD";
        let spec = read(&format!(
            "provider: lxd\nremote: https://[fd00::1]\ncertificate: c.pem\nkey: /k.pem\nfingerprint: {fingerprint}\n\
             target: [m1, m2]\njump: {{host: j, user: ops, agent: true, host_key: ssh-ed25519 AAAA}}\n"
        ))
        .unwrap();
        let Remote::Https(https) = &spec.remote else {
            panic!("{:?}", spec.remote)
        };
        assert_eq!((https.host.as_str(), https.port), ("fd00::1", 8443));
        assert_eq!(https.certificate, Path::new("/etc/c.pem"));
        assert_eq!(https.key, Path::new("/k.pem"));
        assert_eq!(https.fingerprint, "ab".repeat(31) + "cd");
        assert_eq!(spec.remote.to_string(), "https://[fd00::1]:8443");
        let jump = spec.jump.as_ref().unwrap();
        assert_eq!(
            (jump.user.as_str(), &jump.credential),
            ("ops", &Credential::Agent)
        );
        assert_eq!(
            jump.known_by,
            HostVerification::HostKey("ssh-ed25519 AAAA".into())
        );
        let targets: Vec<_> = (0..3).map(|ordinal| spec.target_of(ordinal)).collect();
        assert_eq!(targets, [Some("m1"), Some("m2"), Some("m1")]);
    }

    #[test]
    fn a_virtual_machine_is_made_from_an_image_of_the_server() {
        let spec =
            read("{provider: lxd, instance: virtual-machine, image: debian/12/cloud}").unwrap();
        let lab = LabSpec::Lxd(Box::new(spec));
        assert_eq!(lab.recipe(), None);
        assert!(
            lab.summary()
                .starts_with("5 virtual machines of debian/12/cloud on harnesslxd")
        );
    }

    #[test]
    fn errors_name_position_field_and_remedy() {
        let https = |fields: &str| format!("provider: lxd\nremote: https://h\n{fields}");
        let table = [
            (
                "provider: lxd\nbridge: b".to_owned(),
                "there is no field `bridge`",
            ),
            (
                "provider: lxd\nnodes: 0".into(),
                "2:1: nodes: a lab cannot have 0 nodes (it has 1 to 16)",
            ),
            (
                "provider: lxd\nnetwork: a_b".into(),
                "2:1: network: a lab cannot have the network `a_b` (a lower-case letter, then up to 10 letters and digits)",
            ),
            (
                "provider: lxd\nsubnet: 10.0.0.1/24".into(),
                "2:1: subnet: subnet `10.0.0.1/24` has bits below its prefix; write 10.0.0.0/24",
            ),
            (
                "provider: lxd\npool: a/b".into(),
                "2:1: pool: a lab cannot have the pool `a/b` (letters, digits, dots, dashes and underscores)",
            ),
            // The value has the name of another field.
            (
                "provider: lxd\npool: config/image".into(),
                "2:1: pool: a lab cannot have the pool `config/image`",
            ),
            (
                "provider: lxd\nconfig:\n  raw.lxc: x".into(),
                "2:1: config: a lab cannot have the key `raw.lxc` in config: it is reserved for the harness",
            ),
            (
                "provider: lxd\nattach: ovn0\nnetwork_config: {a: b}".into(),
                "3:1: network_config: a lab cannot have network_config beside attach: a network that is not ours is not changed",
            ),
            (
                "provider: lxd\ninstance: vm".into(),
                "instance: `vm` is not known here; write one of container, virtual-machine",
            ),
            (
                "provider: lxd\ninstance: virtual-machine".into(),
                " image: a lab cannot have virtual machines without `image`: name an image of the server that has cloud-init",
            ),
            (
                "provider: lxd\nimage: x".into(),
                "2:1: image: a lab cannot have containers of the server's image `x`: they are made from suite, with and packages",
            ),
            (
                "provider: lxd\nimage: x\nsuite: trixie".into(),
                "3:1: suite: cannot be combined with `image`; remove one of them",
            ),
            (
                "provider: lxd\nremote: ssh://h".into(),
                "2:1: remote: `ssh://h` is neither a path nor of the form https://host:8443",
            ),
            (
                "provider: lxd\nremote: https://h:x".into(),
                "2:1: remote: `https://h:x` is not of the form https://host:8443",
            ),
            (
                "provider: lxd\nremote: /s\nkey: k".into(),
                "3:1: key: a socket needs none; leave it out, or write `remote: https://…`",
            ),
            (
                https(""),
                "fingerprint: is missing; `lxc info` on the server shows it as certificate_fingerprint",
            ),
            (
                https("fingerprint: abc"),
                "3:1: fingerprint: `abc` is not 64 hexadecimal digits",
            ),
            (
                https(&format!("fingerprint: '{}'", "0".repeat(64))),
                "certificate: is missing; name our certificate, which the server trusts, and its key, both in PEM",
            ),
            (
                "provider: lxd\njump: {host: j, key: k}".into(),
                "2:1: jump.host_key: is missing for jump host j; write its public host key, or name a file by `known_hosts`",
            ),
            (
                "provider: lxd\njump: {host: j, host_key: ssh-rsa A}".into(),
                "2:1: jump.key: is missing for jump host j; name a private key, or write `agent: true`",
            ),
        ];
        for (text, expected) in table {
            let message = read(&text).unwrap_err();
            assert!(message.starts_with("/etc/lab.yaml:"), "{text}\n{message}");
            assert!(message.contains(expected), "{text}\n{message}");
        }
    }
}
