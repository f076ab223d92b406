//! Chooses the member of a cluster that gets a lab. Pure.
//!
//! Each member has a bridge of its own under the lab's name, so without `attach` all nodes must be on one member.
//! Nor does the controller reach another member's bridge: that member forwards a port to each container's sshd.

use std::net::IpAddr;

use super::{
    Instance, LabError, LxdSpec, NodeRecord, config::SSH_DEVICE, node::ListedInstance,
    server::ClusterMember,
};

/// Below the ports that the kernel gives to outgoing connections.
const FIRST_FORWARDED_PORT: u16 = 20_000;
const FORWARDED_PORTS: u32 = 10_000;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct InstancePlacement {
    pub member: String,
    /// The member's address, if it forwards ports.
    forwarding_host: Option<String>,
}

/// `None` without a cluster, or if the lab's network spans it. `own` is the member that the client talks to.
pub(super) fn choose(
    spec: &LxdSpec,
    lab: &str,
    own: &str,
    members: &[ClusterMember],
    existing: &[ListedInstance],
) -> Result<Option<InstancePlacement>, LabError> {
    if members.is_empty() || spec.attach.is_some() {
        return Ok(None);
    }
    let can_forward = spec.instance == Instance::Container;
    let current = existing.iter().find(|listed| listed.is_of(lab));
    let is_candidate = |name: &String, status: &str| match current {
        Some(listed) => listed.location == *name,
        None if status != "Online" => false,
        None if spec.target.is_empty() => can_forward || name == own,
        None => spec.target.contains(name) && (can_forward || *name == spec.target[0]),
    };
    let load = |name: &str| {
        let of_labs = existing.iter().filter(|listed| listed.is_of_any_lab());
        of_labs.filter(|listed| listed.location == name).count()
    };
    let member = members
        .iter()
        .filter(|member| is_candidate(&member.server_name, &member.status))
        .min_by_key(|member| (load(&member.server_name), member.server_name != own))
        .ok_or_else(|| {
            LabError::Spec(
                "nodes on a member that is not online; name another in `target` of lab.yaml"
                    .to_owned(),
            )
        })?;
    let is_controller = spec.remote.is_local() && member.server_name == own;
    Ok(Some(InstancePlacement {
        member: member.server_name.clone(),
        forwarding_host: (can_forward && !is_controller).then(|| host_of(&member.url).to_owned()),
    }))
}

/// `https://[2001:db8::1]:8443` has the host `2001:db8::1`.
fn host_of(url: &str) -> &str {
    let authority = url.trim_start_matches("https://");
    let host = authority
        .rsplit_once(':')
        .map_or(authority, |(host, _)| host);
    host.trim_matches(['[', ']'])
}

impl InstancePlacement {
    /// Points the node's access at its forwarded port, unless its instance exists without one.
    pub(super) fn update_access(&self, node: &mut NodeRecord, instance: Option<&ListedInstance>) {
        if let (Some(host), IpAddr::V4(address)) = (&self.forwarding_host, node.address)
            && instance.is_none_or(|listed| listed.devices.contains_key(SSH_DEVICE))
        {
            node.access.host.clone_from(host);
            node.access.port = FIRST_FORWARDED_PORT + (address.to_bits() % FORWARDED_PORTS) as u16;
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::provider::lxd::{DEFAULT_SUBNET, Remote, config::LAB_KEY};

    /// The member and the forwarding host for lab `a`, beside instances given by their lab and member.
    fn chosen(spec: &LxdSpec, instances: &[(&str, &str)]) -> Option<(String, Option<String>)> {
        let members =
            [("m1", "Online"), ("m2", "Online"), ("m3", "Offline")].map(|(name, status)| {
                let url = format!("https://{name}.lab:8443");
                from_value(json!({ "server_name": name, "url": url, "status": status })).unwrap()
            });
        let listed = |(lab, member): &(&str, &str)| {
            let config = json!({ LAB_KEY: lab });
            from_value(
                json!({ "name": "x", "status": "Running", "location": member, "config": config }),
            )
            .unwrap()
        };
        let existing: Vec<ListedInstance> = instances.iter().map(listed).collect();
        let placement = choose(spec, "a", "m1", &members, &existing).unwrap()?;
        Some((placement.member, placement.forwarding_host))
    }

    #[test]
    fn a_lab_goes_to_the_emptiest_member_and_stays_there() {
        let mut spec = LxdSpec::new(Remote::Unix("/s".into()), DEFAULT_SUBNET.parse().unwrap());
        let local = Some(("m1".to_owned(), None));
        let other = Some(("m2".to_owned(), Some("m2.lab".to_owned())));
        assert_eq!(chosen(&spec, &[]), local);
        assert_eq!(chosen(&spec, &[("b", "m1")]), other);
        assert_eq!(chosen(&spec, &[("b", "m1"), ("c", "m2")]), local);
        assert_eq!(chosen(&spec, &[("a", "m2"), ("c", "m2")]), other);
        spec.target = vec!["m3".to_owned(), "m2".to_owned()];
        assert_eq!(chosen(&spec, &[]), other);
        spec.attach = Some("ovn0".to_owned());
        assert_eq!(chosen(&spec, &[]), None);
    }

    #[test]
    fn virtual_machines_stay_on_the_member_that_is_asked() {
        let mut spec = LxdSpec::new(Remote::Unix("/s".into()), DEFAULT_SUBNET.parse().unwrap());
        spec.instance = Instance::VirtualMachine;
        assert_eq!(chosen(&spec, &[("b", "m1")]), Some(("m1".to_owned(), None)));
        assert_eq!(host_of("https://[2001:db8::1]:8443"), "2001:db8::1");
    }
}
