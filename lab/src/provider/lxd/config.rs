//! Builds the API payloads for a network, a profile and an instance. Pure.
//!
//! Containers have the same privileges as those of provider `lxc`; `lxc_config.rs` explains why.
//!
//! Source: LXD's documentation, "Instance options" and "Bridge network"; lxc.container.conf(5); cloud-init's
//! "Module reference".

use std::{
    collections::BTreeMap,
    fmt::Write as _,
    net::{Ipv4Addr, SocketAddr},
};

use serde_json::{Value, json};

use super::{Instance, LxdSpec};
use crate::{
    image,
    provider::identity::{NodeFile, SSH_PORT, hardware_address},
};

/// Holds the id of the lab that owns an instance, profile or network.
pub(super) const LAB_KEY: &str = "user.harness-lab";
/// An instance's host key.
pub(super) const HOST_KEY_KEY: &str = "user.harness-host-key";
/// Set last: without it an instance is made again.
pub(super) const PREPARED_KEY: &str = "user.harness-prepared";

/// The device that forwards a port of the server to a container's sshd.
pub(super) const SSH_DEVICE: &str = "harness-ssh";

/// Prefix of the keys for resource limits.
pub(super) const LIMIT_KEYS: &str = "limits.kernel.";

/// An isolated bridge for the nodes and the server.
pub(super) fn network(spec: &LxdSpec, lab: &str) -> BTreeMap<String, String> {
    let address = format!("{}/{}", spec.subnet.controller(), spec.subnet.prefix_bits());
    let mut config: BTreeMap<String, String> = [
        ("ipv4.address", address.as_str()),
        ("ipv4.nat", "false"),
        ("ipv4.dhcp", "false"),
        ("ipv4.routing", "false"),
        // LXD's rules against routing also block traffic between nodes if the kernel filters bridges.
        ("ipv4.firewall", "false"),
        ("ipv6.address", "none"),
        ("dns.mode", "none"),
        // Otherwise dnsmasq forwards the nodes' queries to the host's resolver.
        ("raw.dnsmasq", "port=0"),
    ]
    .map(|(key, value)| (key.to_owned(), value.to_owned()))
    .into();
    config.extend(spec.network_config.clone());
    config.insert(LAB_KEY.to_owned(), lab.to_owned());
    config
}

/// The profile of all nodes. `managed` says whether the server manages their network.
pub(super) fn profile(
    spec: &LxdSpec,
    lab: &str,
    limits: &[(&'static str, String)],
    managed: bool,
    guest_api_key: &str,
) -> Value {
    let mut config = BTreeMap::from([("boot.autostart".to_owned(), "false".to_owned())]);
    if spec.instance == Instance::Container {
        for (key, value) in [
            ("security.privileged", "true"),
            ("security.nesting", "true"),
            ("security.syscalls.deny_default", "false"),
            // Nodes must not access the server's API.
            (guest_api_key, "false"),
        ] {
            config.insert(key.to_owned(), value.to_owned());
        }
        for (limit, value) in limits {
            config.insert(format!("{LIMIT_KEYS}{limit}"), value.clone());
        }
    }
    config.extend(spec.config.clone());
    config.insert(LAB_KEY.to_owned(), lab.to_owned());
    let network = spec.network_of_nodes();
    let nic = if managed {
        json!({ "type": "nic", "name": "eth0", "network": network })
    } else {
        json!({ "type": "nic", "name": "eth0", "nictype": "bridged", "parent": network })
    };
    let mut devices = json!({
        "eth0": nic,
        "root": { "type": "disk", "path": "/", "pool": spec.pool },
    });
    if spec.instance == Instance::VirtualMachine {
        // Without the server's agent in the guest, cloud-init finds its configuration only on this disk.
        devices["cloud-init"] = json!({ "type": "disk", "source": "cloud-init:config" });
    }
    json!({
        "name": spec.network,
        "description": format!("nodes of lab {lab}, made by harness"),
        "config": config,
        "devices": devices,
    })
}

pub(super) struct NodeConfig<'a> {
    pub spec: &'a LxdSpec,
    /// The lab's id.
    pub lab: &'a str,
    pub node: &'a str,
    pub address: Ipv4Addr,
    /// Its public host key.
    pub host_key: &'a str,
    /// The node's initial files.
    pub files: &'a [NodeFile],
    /// Whether the server accepts `lxc.cgroup.*`.
    pub cgroup_v1: bool,
    /// The host and port at which the server forwards connections to its sshd.
    pub forwarded: Option<(&'a str, u16)>,
}

impl NodeConfig<'_> {
    /// The instance. A container gets its files before it starts; a virtual machine finds them by cloud-init.
    pub(super) fn instance(&self, fingerprint: &str) -> Value {
        let mut config = BTreeMap::from([
            (LAB_KEY, self.lab.to_owned()),
            (HOST_KEY_KEY, self.host_key.to_owned()),
            ("volatile.eth0.hwaddr", hardware_address(self.address)),
        ]);
        if self.spec.instance == Instance::Container {
            config.insert("raw.lxc", self.raw_lxc());
        } else {
            config.insert("cloud-init.network-config", self.network_config());
            config.insert("cloud-init.user-data", self.user_data());
            config.insert(PREPARED_KEY, "true".to_owned());
        }
        let mut devices = json!({});
        if let Some((host, port)) = self.forwarded {
            // The server listens only at an IP address.
            let listen =
                SocketAddr::new(host.parse().unwrap_or(Ipv4Addr::UNSPECIFIED.into()), port);
            devices[SSH_DEVICE] = json!({
                "type": "proxy",
                "listen": format!("tcp:{listen}"),
                "connect": format!("tcp:127.0.0.1:{SSH_PORT}"),
            });
        }
        json!({
            "name": self.spec.instance_name(self.node),
            "type": self.spec.instance.name(),
            "profiles": [self.spec.network],
            "config": config,
            "devices": devices,
            "source": { "type": "image", "fingerprint": fingerprint },
        })
    }

    /// Raw LXC settings. They follow LXD's own, so an empty value resets those.
    fn raw_lxc(&self) -> String {
        let mut text = String::new();
        for (key, value) in [
            ("init.cmd", image::INIT),
            ("uts.name", self.node),
            ("apparmor.profile", "unconfined"),
            ("mount.auto", "proc:rw sys:rw cgroup:rw:force"),
            (
                "mount.entry",
                "tmpfs dev/shm tmpfs nosuid,nodev,create=dir 0 0",
            ),
            ("cap.drop", ""),
            ("cap.drop", "sys_time sys_module"),
            ("cgroup.devices.allow", "a"),
            ("cgroup2.devices.allow", "a"),
            // No gateway: a node reaches the other nodes and the server, and nothing else.
            ("net.0.ipv4.address", &self.cidr()),
        ] {
            if key.starts_with("cgroup.") && !self.cgroup_v1 {
                continue;
            }
            // Writing to a string cannot fail.
            let _ = writeln!(text, "lxc.{key} = {value}");
        }
        text
    }

    fn cidr(&self) -> String {
        format!("{}/{}", self.address, self.spec.subnet.prefix_bits())
    }

    /// cloud-init's network, as JSON, which is YAML.
    fn network_config(&self) -> String {
        json!({
            "version": 2,
            "ethernets": {
                "eth0": {
                    "match": { "macaddress": hardware_address(self.address) },
                    "set-name": "eth0",
                    "dhcp4": false,
                    "addresses": [self.cidr()],
                },
            },
        })
        .to_string()
    }

    /// cloud-init's configuration, as JSON, which is YAML.
    fn user_data(&self) -> String {
        let files: Vec<Value> = self
            .files
            .iter()
            .map(|file| {
                json!({
                    "path": file.path,
                    "permissions": format!("{:04o}", file.mode),
                    "owner": "root:root",
                    "content": file.text,
                })
            })
            .collect();
        let config = json!({
            "hostname": self.node,
            "preserve_hostname": false,
            "manage_etc_hosts": false,
            "disable_root": false,
            "ssh_deletekeys": false,
            "ssh_genkeytypes": [],
            "write_files": files,
        });
        format!("#cloud-config\n{config}\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::provider::lxd::{DEFAULT_SUBNET, Remote};

    fn instance(spec: &LxdSpec, fingerprint: &str, cgroup_v1: bool) -> Value {
        let files = [NodeFile {
            path: "/etc/harness-node",
            mode: 0o644,
            text: "marker\n".into(),
        }];
        let config = NodeConfig {
            spec,
            lab: "b8f0a4c2d1e39677",
            node: "n1",
            address: Ipv4Addr::new(10, 85, 0, 11),
            host_key: "ssh-ed25519 AAAA",
            files: &files,
            cgroup_v1,
            forwarded: None,
        };
        config.instance(fingerprint)
    }

    fn spec() -> LxdSpec {
        LxdSpec::new(Remote::Unix("/s".into()), DEFAULT_SUBNET.parse().unwrap())
    }

    #[test]
    fn a_container_is_as_in_the_golden_text_and_not_prepared_yet() {
        let on_liblxc_7 = instance(&spec(), "0c3a", false);
        let instance = instance(&spec(), "0c3a", true);
        let golden = "\
lxc.init.cmd = /usr/local/lib/harness/node-init
lxc.uts.name = n1
lxc.apparmor.profile = unconfined
lxc.mount.auto = proc:rw sys:rw cgroup:rw:force
lxc.mount.entry = tmpfs dev/shm tmpfs nosuid,nodev,create=dir 0 0
lxc.cap.drop = 
lxc.cap.drop = sys_time sys_module
lxc.cgroup.devices.allow = a
lxc.cgroup2.devices.allow = a
lxc.net.0.ipv4.address = 10.85.0.11/24
";
        assert_eq!(instance["config"]["raw.lxc"], golden);
        assert_eq!(
            on_liblxc_7["config"]["raw.lxc"],
            golden.replace("lxc.cgroup.devices.allow = a\n", "")
        );
        assert_eq!(instance["config"][LAB_KEY], "b8f0a4c2d1e39677");
        assert_eq!(instance["name"], "harnesslxd-n1");
        assert!(instance["config"].get(PREPARED_KEY).is_none());
    }

    #[test]
    fn a_virtual_machine_finds_its_files_by_cloud_init() {
        let mut spec = spec();
        spec.instance = Instance::VirtualMachine;
        spec.server_image = Some("debian/12/cloud".into());
        let instance = instance(&spec, "77ab", true);
        assert!(instance["config"].get("raw.lxc").is_none());
        assert_eq!(instance["config"][PREPARED_KEY], "true");
        assert_eq!(
            instance["source"],
            json!({ "type": "image", "fingerprint": "77ab" })
        );
        let text = instance["config"]["cloud-init.user-data"].as_str().unwrap();
        let yaml: Value =
            serde_yaml::from_str(text.strip_prefix("#cloud-config\n").unwrap()).unwrap();
        assert_eq!(yaml["hostname"], "n1");
        assert_eq!(yaml["write_files"][0]["path"], "/etc/harness-node");
        assert_eq!(yaml["write_files"][0]["permissions"], "0644");
        let network = instance["config"]["cloud-init.network-config"]
            .as_str()
            .unwrap();
        assert!(
            network.contains(r#""addresses":["10.85.0.11/24"]"#),
            "{network}"
        );
        // The server rejects container privileges on a virtual machine.
        let profile = profile(
            &spec,
            "b8f0a4c2d1e39677",
            &[("core", "1".into())],
            true,
            "security.devlxd",
        );
        let keys: Vec<&String> = profile["config"].as_object().unwrap().keys().collect();
        assert_eq!(keys, ["boot.autostart", LAB_KEY]);
        assert_eq!(
            profile["devices"]["cloud-init"]["source"],
            "cloud-init:config"
        );
    }

    #[test]
    fn user_config_overrides_defaults_but_not_the_lab_mark() {
        let mut spec = spec();
        spec.network_config
            .insert("bridge.mtu".into(), "1400".into());
        spec.config
            .insert("security.nesting".into(), "false".into());
        let network = network(&spec, "b8f0a4c2d1e39677");
        assert_eq!(network["bridge.mtu"], "1400");
        assert_eq!(network["ipv4.nat"], "false");
        let profile = profile(&spec, "b8f0a4c2d1e39677", &[], false, "security.guestapi");
        assert_eq!(profile["config"]["security.guestapi"], "false");
        assert_eq!(profile["config"]["security.nesting"], "false");
        assert_eq!(profile["config"]["security.privileged"], "true");
        assert_eq!(profile["devices"]["eth0"]["parent"], "harnesslxd");
        for marked in [
            &network[LAB_KEY],
            profile["config"][LAB_KEY].as_str().unwrap(),
        ] {
            assert_eq!(marked, "b8f0a4c2d1e39677");
        }
    }
}
