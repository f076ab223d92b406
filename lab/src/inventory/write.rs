//! Writes a lab specification as `lab.yaml`, with all fields and absolute paths. Key files are not copied.

use serde::Serialize;
use serde_yaml::{Mapping, Value};

use crate::{
    access::{Access, Credential, HostVerification, JumpAccess},
    image::Recipe,
    provider::{BuiltInSpec, LabSpec, lxd::Remote},
};

/// The text of a `lab.yaml` that [`super::parse`] reads as this lab, without its own builds: `--with-file` names those.
pub fn write(spec: &LabSpec) -> String {
    let mut fields = MappingBuilder::default();
    fields.add("provider", spec.kind().name());
    match spec {
        LabSpec::Lxc(lab) => fields.built_in(lab),
        LabSpec::Qemu(spec) => {
            fields.built_in(&spec.lab);
            fields.add("memory", format!("{}MiB", spec.memory_mib));
            fields.add("cpus", spec.cpus);
        }
        LabSpec::Lxd(spec) => {
            fields.add("nodes", spec.nodes);
            fields.add("instance", spec.instance);
            match &spec.server_image {
                Some(image) => fields.add("image", image),
                None => fields.recipe(&spec.image),
            }
            fields.add("remote", spec.remote.to_string());
            if let Remote::Https(https) = &spec.remote {
                fields.add("certificate", &https.certificate);
                fields.add("key", &https.key);
                fields.add("fingerprint", &https.fingerprint);
            }
            fields.add("project", &spec.project);
            fields.add("pool", &spec.pool);
            fields.add("network", &spec.network);
            fields.add("network_config", &spec.network_config);
            fields.add("attach", &spec.attach);
            fields.add("subnet", spec.subnet.to_string());
            fields.add("target", &spec.target);
            fields.add("config", &spec.config);
            fields.add("jump", spec.jump.as_ref().map(hop));
        }
        LabSpec::Ssh(spec) => {
            let nodes = spec.nodes.iter().map(|node| {
                let mut fields = MappingBuilder::default();
                fields.add("name", node.name.as_str());
                match &node.access.known_as {
                    // Its host key may be known under the name only.
                    Some(name) => fields.add("address", name),
                    None => fields.add("address", node.address),
                }
                fields.access(&node.access);
                fields.0
            });
            fields.add("nodes", nodes.collect::<Vec<_>>());
        }
    }
    serde_yaml::to_string(&fields.0).unwrap_or_default()
}

/// The fields of a mapping in the order in which they are added.
#[derive(Default)]
struct MappingBuilder(Mapping);

impl MappingBuilder {
    /// Adds a field unless its value is `None`.
    fn add(&mut self, name: &str, value: impl Serialize) {
        // All values here are representable in YAML.
        let value = serde_yaml::to_value(value).unwrap_or_default();
        if value != Value::Null {
            self.0.insert(name.into(), value);
        }
    }

    fn built_in(&mut self, lab: &BuiltInSpec) {
        self.add("nodes", lab.nodes);
        self.recipe(&lab.image);
        self.add("bridge", &lab.bridge);
        self.add("subnet", lab.subnet.to_string());
    }

    fn recipe(&mut self, recipe: &Recipe) {
        self.add("suite", recipe.suite());
        self.add("with", recipe.systems());
        self.add("packages", recipe.extra_packages());
    }

    fn access(&mut self, access: &Access) {
        if access.known_as.is_none() {
            self.add("host", &access.host);
        }
        self.add("port", access.port);
        self.add("user", &access.user);
        self.add("sudo", access.sudo);
        self.auth_fields(&access.credential, &access.known_by);
        self.add("jump", access.jump.as_ref().map(hop));
    }

    fn auth_fields(&mut self, credential: &Credential, known_by: &HostVerification) {
        match credential {
            Credential::Key(path) => self.add("key", path),
            Credential::Agent => self.add("agent", true),
        }
        match known_by {
            HostVerification::HostKey(key) => self.add("host_key", key),
            HostVerification::KnownHosts(path) => self.add("known_hosts", path),
        }
    }
}

fn hop(hop: &JumpAccess) -> Mapping {
    let mut fields = MappingBuilder::default();
    fields.add("host", &hop.host);
    fields.add("port", hop.port);
    fields.add("user", &hop.user);
    fields.auth_fields(&hop.credential, &hop.known_by);
    fields.0
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::super::parse;
    use super::*;
    use crate::image::OwnBuild;

    #[test]
    fn a_lab_with_own_builds_is_read_without_them() {
        let file = Path::new("/srv/lab.yaml");
        let of_old_runs = "own_builds:\n- {path: /builds/mine, sha256: ab}\n";
        for text in [
            "provider: lxc",
            "provider: qemu",
            "provider: lxd\nremote: socket",
        ] {
            let plain = parse(file, text).unwrap();
            let mut built = plain.clone();
            let (_, image) = built.made_mut().unwrap();
            *image = image.with_own_builds(vec![OwnBuild {
                path: "/builds/mine".into(),
                sha256: "ab".to_owned(),
            }]);
            let written = write(&built);
            assert_eq!(written, write(&plain));
            assert_eq!(parse(file, &(written + of_old_runs)).unwrap(), plain);
            // A user who writes the field must not believe that the build is installed.
            assert!(parse(file, &format!("{text}\nown_builds: [mine.deb]")).is_err());
        }
    }

    #[test]
    fn a_machine_that_is_known_by_its_name_is_written_by_it() {
        let text =
            "provider: ssh\nnodes:\n- {name: n1, address: 192.0.2.1, agent: true, known_hosts: k}";
        let mut spec = parse(Path::new("/srv/lab.yaml"), text).unwrap();
        let LabSpec::Ssh(machines) = &mut spec else {
            panic!("machines")
        };
        machines.nodes[0].access.known_as = Some("node1.lab".to_owned());
        let written = write(&spec);
        assert!(written.contains("address: node1.lab\n"), "{written}");
        assert!(!written.contains("host: "), "{written}");
    }

    /// Sets every field to a non-default value, so a field that is not written fails the comparison.
    #[test]
    fn inventory_round_trips() {
        let key = "ssh-ed25519 AAAA";
        for text in [
            "provider: lxc".to_owned(),
            "provider: lxc\nnodes: 7\nsuite: trixie\nwith: [dqlite, lxd]\npackages: [strace]\nbridge: b0\nsubnet: 10.90.0.0/24".to_owned(),
            "provider: qemu".to_owned(),
            "provider: qemu\nnodes: 2\nsuite: forky\nbridge: b0\nmemory: 2GiB\ncpus: 3".to_owned(),
            "provider: lxd\nremote: socket".to_owned(),
            format!("provider: lxd\nnodes: 4\nsuite: trixie\nwith: [lxd]\npackages: [strace]\nremote: https://[2001:db8::1]:8444\ncertificate: a.crt\nkey: a.key\nfingerprint: {}\nproject: p\npool: q\nnetwork: r\nnetwork_config: {{ipv4.firewall: 'false'}}\nsubnet: 10.91.0.0/24\ntarget: [m1, m2]\nconfig: {{limits.memory: 2GiB}}\njump: {{host: j, port: 23, user: ops, key: id, host_key: {key}}}", "0c".repeat(32)),
            "provider: lxd\nremote: socket\ninstance: virtual-machine\nimage: debian/12/cloud\nattach: ovn0".to_owned(),
            format!("provider: ssh\ndefaults: {{user: ops, agent: true, known_hosts: known}}\nnodes:\n- {{name: n1, address: 192.0.2.1}}\n- {{name: n2, address: '2001:db8::2', host: two, port: 24, user: root, key: ~/id, host_key: {key}, sudo: true, jump: {{host: j, known_hosts: k}}}}"),
        ] {
            let spec = parse(Path::new("/srv/lab.yaml"), &text).unwrap();
            let written = write(&spec);
            let read = parse(Path::new("/elsewhere/lab.yaml"), &written);
            assert_eq!(read.as_ref().ok(), Some(&spec), "{written}\n{read:?}");
        }
    }
}
