//! Tests of valid inventories, and of the errors for invalid ones.

use std::net::IpAddr;

use super::*;
use crate::{
    access::{Credential, HostVerification},
    image::software::tests::CATALOG,
    provider::SshSpec,
};

/// A fake resolver.
fn names(names: Vec<String>) -> Vec<Result<Vec<IpAddr>, String>> {
    let one = |name: String| match name.as_str() {
        "node1.lab" => Ok(vec![
            "fd00::1".parse().unwrap(),
            "192.0.2.11".parse().unwrap(),
        ]),
        "six.lab" => Ok(vec!["fd00::6".parse().unwrap()]),
        "myself" => Ok(vec!["127.0.1.1".parse().unwrap()]),
        _ => Err("Name or service not known".to_owned()),
    };
    names.into_iter().map(one).collect()
}

/// An inventory's lab, and what is wrong with the files that it names.
fn read_all(text: &str) -> Result<(LabSpec, Vec<String>), String> {
    let describe = |error: YamlError| error.to_string().replace("/etc/lab.yaml:", "");
    let document =
        Document::from_bytes(Path::new("/etc/lab.yaml"), text.as_bytes()).map_err(describe)?;
    let reader = InventoryReader::new(&document, &names);
    let spec = reader.resolved(CATALOG).map_err(describe)?;
    Ok((
        spec,
        reader
            .files
            .into_inner()
            .into_iter()
            .map(describe)
            .collect(),
    ))
}

fn read(text: &str) -> Result<LabSpec, String> {
    read_all(text).map(|(spec, _)| spec)
}

#[track_caller]
fn machines(text: &str) -> SshSpec {
    match read(text) {
        Ok(LabSpec::Ssh(spec)) => spec,
        other => panic!("{text}: {other:?}"),
    }
}

#[test]
fn an_inventory_of_machines_is_read_with_its_defaults() {
    let text = "
provider: ssh
defaults: {user: ops, key: id, known_hosts: /k}
nodes:
  - {name: n1, address: 192.0.2.11, host: node1, port: 2222}
  - {name: n2, address: 192.0.2.12, user: root, agent: true, host_key: ssh-ed25519 AAAA me, jump: {host: j}}
";
    let spec = machines(text);
    let [first, second] = &spec.nodes[..] else {
        panic!("two nodes")
    };
    assert_eq!(first.access.host, "node1");
    assert_eq!(first.access.port, 2222);
    assert_eq!(first.access.credential, Credential::Key("/etc/id".into()));
    assert_eq!(
        first.access.known_by,
        HostVerification::KnownHosts("/k".into())
    );
    assert!(first.access.sudo, "a non-root user defaults to sudo");
    assert_eq!(second.ordinal, 1);
    assert_eq!(second.access.credential, Credential::Agent);
    assert_eq!(
        second.access.known_by,
        HostVerification::HostKey("ssh-ed25519 AAAA".into())
    );
    assert!(!second.access.sudo);
    let hop = second.access.jump.as_ref().unwrap();
    assert_eq!((hop.user.as_str(), hop.port), ("root", 22));
    assert_eq!(hop.known_by, HostVerification::KnownHosts("/k".into()));
}

/// Each case: the fields, then the expected address, host, port and user.
#[test]
fn a_machine_is_found_as_people_write_it() {
    for (fields, address, host, port, user) in [
        (
            "address: 192.0.2.11",
            "192.0.2.11",
            "192.0.2.11",
            22,
            "root",
        ),
        ("address: node1.lab", "192.0.2.11", "192.0.2.11", 22, "root"),
        ("address: six.lab", "fd00::6", "fd00::6", 22, "root"),
        ("address: fd00::7", "fd00::7", "fd00::7", 22, "root"),
        (
            "address: 169.254.0.7",
            "169.254.0.7",
            "169.254.0.7",
            22,
            "root",
        ),
        ("address: '[fd00::7]'", "fd00::7", "fd00::7", 22, "root"),
        ("address: [fd00::7]", "fd00::7", "fd00::7", 22, "root"),
        (
            "address: 'ops@[fd00::7]:2222'",
            "fd00::7",
            "fd00::7",
            2222,
            "ops",
        ),
        (
            "address: ops@192.0.2.11:2222",
            "192.0.2.11",
            "192.0.2.11",
            2222,
            "ops",
        ),
        (
            "address: ops@192.0.2.11, host: me@h:24, port: 23, user: you",
            "192.0.2.11",
            "h",
            23,
            "you",
        ),
        (
            "address: 192.0.2.11, host: me@h:24",
            "192.0.2.11",
            "h",
            24,
            "me",
        ),
    ] {
        let spec = machines(&format!(
            "provider: ssh\nnodes:\n- {{name: n1, agent: true, host_key: ssh-rsa AAAA, {fields}}}\n"
        ));
        let node = &spec.nodes[0];
        assert_eq!(node.address, address.parse::<IpAddr>().unwrap(), "{fields}");
        let access = &node.access;
        assert_eq!(
            (access.host.as_str(), access.port, access.user.as_str()),
            (host, port, user),
            "{fields}"
        );
        // A file of known hosts has it under the name that was written.
        let name = fields
            .strip_prefix("address: ")
            .filter(|it| it.ends_with(".lab"));
        assert_eq!(access.known_as.as_deref(), name, "{fields}");
    }
}

#[test]
fn a_jump_host_is_a_word_or_fields_and_may_stand_in_the_defaults() {
    let of = |defaults: &str, node: &str| {
        let text = format!(
            "provider: ssh\ndefaults: {{user: me, agent: true, known_hosts: k{defaults}}}\nnodes: [{{name: n1, address: 192.0.2.1{node}}}]\n"
        );
        let jump = machines(&text).nodes[0].access.jump.clone();
        jump.map(|hop| format!("{}@{} {}", hop.user, hop.host, hop.port))
    };
    for (written, meant) in [
        ("j", Some("me@j 22")),
        ("ops@j", Some("ops@j 22")),
        ("j:2222", Some("me@j 2222")),
        ("'ops@[fd00::1]:2222'", Some("ops@fd00::1 2222")),
        ("{host: ops@j}", Some("ops@j 22")),
        ("{host: j, user: ops, port: 23}", Some("ops@j 23")),
        ("none", None),
        ("false", None),
    ] {
        let meant = meant.map(ToOwned::to_owned);
        assert_eq!(of("", &format!(", jump: {written}")), meant, "{written}");
        assert_eq!(of(&format!(", jump: {written}"), ""), meant, "{written}");
    }
    assert_eq!(of(", jump: j", ", jump: none"), None);
    assert_eq!(of(", jump: j", ", jump: i"), Some("me@i 22".to_owned()));
}

#[test]
fn a_host_key_is_taken_as_programs_print_it() {
    for written in [
        "ssh-ed25519 AAAA",
        "ssh-ed25519 AAAA me@home",
        "192.0.2.1 ssh-ed25519 AAAA",
    ] {
        let text = format!(
            "provider: ssh\nnodes: [{{name: n1, address: 192.0.2.1, agent: true, host_key: {written}}}]"
        );
        let known_by = &machines(&text).nodes[0].access.known_by;
        assert_eq!(
            *known_by,
            HostVerification::HostKey("ssh-ed25519 AAAA".into()),
            "{written}"
        );
    }
}

#[test]
fn an_inventory_of_containers_is_read_with_its_defaults() {
    assert_eq!(read("provider: lxc"), Ok(LabSpec::default()));
    let text = "{provider: lxc, nodes: 3, suite: trixie, with: [lxd], packages: [strace], bridge: lab1, subnet: 10.9.0.0/24}";
    let Ok(LabSpec::Lxc(spec)) = read(text) else {
        panic!("{:?}", read(text))
    };
    assert_eq!(spec.nodes, 3);
    assert_eq!(spec.image.to_string(), "trixie+lxd+strace");
    assert_eq!(spec.bridge, "lab1");
    assert_eq!(spec.subnet.to_string(), "10.9.0.0/24");
}

/// A key and a file of known hosts that are not there are named with their lines, once each.
#[test]
fn unusable_files_are_reported_with_their_fields() {
    let folder = tempfile::tempdir().unwrap();
    let public = folder.path().join("id.pub");
    std::fs::write(&public, "ssh-ed25519 AAAA me\n").unwrap();
    let text = format!(
        "provider: ssh\ndefaults:\n  key: none/id\n  known_hosts: none/known\nnodes:\n- {{name: n1, address: 192.0.2.1}}\n- {{name: n2, address: 192.0.2.2}}\n- {{name: n3, address: 192.0.2.3, key: {}}}\n",
        public.display()
    );
    let (_, files) = read_all(&text).unwrap();
    let expected = [
        "3:3: defaults.key: the key file /etc/none/id does not exist (remedy: ",
        "4:3: defaults.known_hosts: /etc/none/known does not exist (remedy: ",
        "8:34: nodes[2].key: ",
    ];
    assert_eq!(files.len(), expected.len(), "{files:?}");
    for (message, expected) in files.iter().zip(expected) {
        assert!(message.starts_with(expected), "{message}");
    }
    assert!(files[2].contains("is a public key"), "{}", files[2]);
    let file = folder.path().join("lab.yaml");
    std::fs::write(&file, text).unwrap();
    let message = super::read(&file, CATALOG).unwrap_err().to_string();
    assert!(message.contains("defaults.key: "), "{message}");
    assert!(read_without_files(&file, CATALOG).is_ok());
}

#[test]
fn errors_name_position_field_and_remedy() {
    let node = |fields: &str| format!("provider: ssh\nnodes:\n  - {{{fields}}}\n");
    let good = "agent: true, host_key: ssh-rsa AAAA";
    let table = [
        ("nodes: 3".into(), "provider: is missing; write `provider: ssh` for machines that exist"),
        ("provider: vm".into(), "provider: `vm` is not known here; write one of lxc, lxd, qemu, ssh"),
        ("provider: lxc\nnode: 3".into(), "did you mean `nodes`?"),
        ("provider: lxc\nnodes: 99".into(), "2:1: nodes: a lab cannot have 99 nodes (it has 1 to 16)"),
        ("provider: lxc\nbridge: a-b".into(), "2:1: bridge: a lab cannot have the bridge `a-b` (a lower-case letter, then up to 10 letters and digits)"),
        ("provider: lxc\nsubnet: 8.0.0.0/24".into(), "2:1: subnet: subnet `8.0.0.0/24` is not private; take one inside 10.0.0.0/8, 172.16.0.0/12 or 192.168.0.0/16"),
        ("provider: lxc\nsuite: forky\nwith: [lxd]".into(), "3:1: with: forky has no package of lxd; take bookworm or trixie"),
        ("provider: lxc\npackages: [--x]".into(), "2:1: packages: `--x` is not the name of a Debian package"),
        ("provider: ssh\nnodes: []".into(), "2:1: nodes: lists 0 machines; list 1 to 16"),
        (node("name: n1, address: 192.0.2.1, prot: 22"), "did you mean `port`?"),
        (node("name: n1, address: 192.0.2.999, agent: true"), "nodes[0].address: `192.0.2.999` cannot be looked up here: Name or service not known; correct the name, or write an IP address"),
        (node("name: n1, address: myself"), "nodes[0].address: `myself` is 127.0.1.1 for this machine, where the other nodes cannot reach it; write its IP address"),
        (node("name: n1, address: 127.0.0.1"), "nodes[0].address: the other nodes cannot reach 127.0.0.1: it is a loopback address"),
        (node("name: n1, address: fe80::1"), "it is link-local"),
        (node("name: n1, address: 7"), "nodes[0].address: expected an IP address or a host's name, found 7"),
        (node("name: n1, address: [192.0.2.1, 192.0.2.2]"), "write one host"),
        (node(&format!("name: n1, address: 192.0.2.1, {good}, jump: 'a,b'")), "nodes[0].jump: `a,b` names several hosts; only one can be used"),
        (node(&format!("name: n1, address: 192.0.2.1, {good}, jump: 5")), "nodes[0].jump: expected a host such as ops@192.0.2.1:22, its fields such as { host: 192.0.2.1, user: ops }, or none, found 5"),
        (node(&format!("name: n1, address: 192.0.2.1, {good}, jump: {{hots: j}}")), "did you mean `host`?"),
        (node("name: N1, address: 192.0.2.1"), "nodes[0].name: `N1` is not a lower-case letter, then up to 31 lower-case letters, digits and dashes"),
        (node("name: n1, address: 192.0.2.1"), "nodes[0].key: is missing for n1; name a private key, or write `agent: true`"),
        (node("name: n1, address: 192.0.2.1, key: k, agent: true"), "nodes[0].agent: n1 has a `key` too; keep one"),
        (node("name: n1, address: 192.0.2.1, key: k"), "nodes[0].host_key: is missing for n1; write its public host key, or name a file by `known_hosts`"),
        (node("name: n1, address: 192.0.2.1, key: k, host_key: AAAA"), "nodes[0].host_key: `AAAA` is not of the form `ssh-ed25519 AAAA…`; take it from ssh-keyscan"),
        (node("name: n1, address: 192.0.2.1, key: k, host_key: 'SHA256:abc'"), "this is the fingerprint of a key; write the key itself"),
        (node("name: n1, address: 192.0.2.1, key: k, host_key: ssh-rsa AAAA, known_hosts: k"), "nodes[0].known_hosts: n1 has a `host_key` too; keep one"),
        (
            "provider: ssh\ndefaults:\n  key: k\n  known_hosts: k\nnodes:\n  - name: n1\n    address: 192.0.2.1\n  - name: n1\n    address: 192.0.2.2\n".into(),
            "8:5: nodes[1].name: there are two nodes `n1`; rename one",
        ),
        (
            "provider: ssh\ndefaults:\n  key: k\n  known_hosts: k\nnodes:\n- name: n1\n  address: 192.0.2.1\n- name: n2\n  address: 192.0.2.1\n".into(),
            "9:3: nodes[1].address: n2 has the address 192.0.2.1 of n1; list each machine once",
        ),
    ];
    for (text, expected) in table {
        let message = read(&text).unwrap_err();
        assert!(
            message.contains(expected),
            "{text}\n{message}\nlacks {expected}"
        );
        // Rust type names must not leak into messages.
        for word in ["Raw", "struct", "enum", "Visitor"] {
            assert!(!message.contains(word), "{message}");
        }
    }
}
