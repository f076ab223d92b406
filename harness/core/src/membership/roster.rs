//! Matches the members named in views and operations to the nodes of the lab.
//!
//! A member is matched by its name, else by its address, else by its certificate; certificates are learned
//! from views that list one beside a name or an address. A member that matches no node and no operation is
//! `foreign`. If name and address of one entry belong to two nodes, the name decides.
//!
//! A `shell` step may rename a member or change its address. From the first such step on, an unknown name or
//! address in an entry of a known member belongs to that member.

use std::collections::HashMap;

use crate::{
    history::Operation,
    meta::Meta,
    view::{Member, View},
};

use super::{change, member_of, procedure, shell};

/// Limit for the name of a foreign member, which comes from the system under test.
const FOREIGN_CHARS: usize = 60;

/// A member's index in the roster.
pub type Id = usize;

#[derive(Clone, Debug, PartialEq, Eq)]
struct RosterEntry {
    name: String,
    foreign: bool,
}

/// Nodes of the lab first, in their order, then members that operations name, then foreign members.
#[derive(Clone, Debug, Default)]
pub struct Roster {
    members: Vec<RosterEntry>,
    by_name: HashMap<String, Id>,
    by_host: HashMap<String, Id>,
    by_fingerprint: HashMap<String, Id>,
    by_foreign_name: HashMap<String, Id>,
}

impl Roster {
    /// `nodes` are names with addresses; `others` are names of members that need not be nodes.
    pub fn new<'a>(
        nodes: impl IntoIterator<Item = (&'a str, &'a str)>,
        others: impl IntoIterator<Item = &'a str>,
        views: &[View],
    ) -> Self {
        let mut roster = Self::default();
        for (name, address) in nodes {
            let id = roster.add(name);
            if !address.is_empty() {
                roster.by_host.insert(host(address).to_owned(), id);
            }
        }
        for name in others {
            roster.add(name);
        }
        for member in views.iter().filter_map(View::members).flatten() {
            if let Some(fingerprint) = &member.fingerprint
                && !roster.by_fingerprint.contains_key(fingerprint)
                && let Some(id) = roster.by_name_or_host(member)
            {
                roster.by_fingerprint.insert(fingerprint.clone(), id);
            }
        }
        roster
    }

    /// The roster of a run: its nodes, its initial members, and every member that a join or remove names.
    pub fn of_run(
        meta: &Meta,
        first_members: &[String],
        operations: &[Operation],
        views: &[View],
    ) -> Self {
        let nodes = meta.nodes.iter();
        let changed = operations
            .iter()
            .filter(|operation| change(&operation.f).is_some())
            .filter_map(member_of);
        let mut roster = Self::new(
            nodes.map(|node| (node.name.as_str(), node.address.as_str())),
            changed.chain(first_members.iter().map(String::as_str)),
            views,
        );
        if !procedure::planned_changes(meta).is_empty() {
            roster.add_other_identities(meta);
        }
        if let Some((from_ns, _)) = shell::steps_ns(meta).first() {
            roster.learn_new_identities(views, *from_ns);
        }
        roster
    }

    /// The names and addresses that `rename` and `readdress` give.
    fn add_other_identities(&mut self, meta: &Meta) {
        for node in &meta.nodes {
            let id = self.add(&node.name);
            let name = procedure::other_name(&node.name);
            self.by_name.entry(name).or_insert(id);
            if let Ok(address) = node.address.parse() {
                let address = procedure::other_address(address).to_string();
                self.by_host.entry(address).or_insert(id);
            }
        }
    }

    /// Raft's entries have no names, so their raft ids connect an old address with a new one.
    fn learn_new_identities(&mut self, views: &[View], from_ns: u64) {
        let mut by_raft_id: HashMap<u64, Id> = HashMap::new();
        for view in views {
            for member in view.members().into_iter().flatten() {
                let by_number = || by_raft_id.get(&member.raft_id?).copied();
                let Some(id) = self.known(member).or_else(by_number) else {
                    continue;
                };
                by_raft_id.extend(member.raft_id.map(|number| (number, id)));
                if view.end_ns < from_ns {
                    continue;
                }
                if let Some(name) = &member.name {
                    self.by_name.entry(name.clone()).or_insert(id);
                }
                if let Some(address) = &member.address {
                    self.by_host.entry(host(address).to_owned()).or_insert(id);
                }
            }
        }
    }

    fn add(&mut self, name: &str) -> Id {
        if let Some(id) = self.by_name.get(name) {
            return *id;
        }
        let id = self.members.len();
        self.members.push(RosterEntry {
            name: name.to_owned(),
            foreign: false,
        });
        self.by_name.insert(name.to_owned(), id);
        id
    }

    fn by_name_or_host(&self, member: &Member) -> Option<Id> {
        let name = member.name.as_ref().and_then(|name| self.by_name.get(name));
        let address = member.address.as_deref();
        name.or_else(|| address.and_then(|address| self.by_host.get(host(address))))
            .copied()
    }

    /// The member that an entry refers to; `None` if it is foreign.
    pub fn known(&self, member: &Member) -> Option<Id> {
        self.by_name_or_host(member).or_else(|| {
            let fingerprint = member.fingerprint.as_ref()?;
            self.by_fingerprint.get(fingerprint).copied()
        })
    }

    /// Like `known`, but adds a foreign member to the roster.
    pub fn resolve(&mut self, member: &Member) -> Id {
        if let Some(id) = self.known(member) {
            return id;
        }
        let certificate = || {
            let fingerprint = member.fingerprint.as_ref()?;
            Some(format!("certificate {fingerprint}"))
        };
        let called = member
            .name
            .clone()
            .or_else(|| member.address.clone())
            .or_else(certificate)
            .or_else(|| member.raft_id.map(|id| format!("raft id {id}")))
            .unwrap_or_else(|| "without a name".to_owned());
        if let Some(id) = self.by_foreign_name.get(&called) {
            return *id;
        }
        let id = self.members.len();
        self.members.push(RosterEntry {
            name: format!("foreign {}", cut(&called)),
            foreign: true,
        });
        self.by_foreign_name.insert(called, id);
        id
    }

    /// The node or member of that name.
    pub fn named(&self, name: &str) -> Option<Id> {
        self.by_name.get(name).copied()
    }

    /// The member that the product's list names so. A system without names lists an unknown member's address.
    pub fn listed(&self, name: &str) -> Option<Id> {
        self.named(name)
            .or_else(|| self.by_host.get(host(name)).copied())
    }

    /// The name of a foreign member starts with `foreign `.
    pub fn name(&self, id: Id) -> &str {
        self.members
            .get(id)
            .map_or("unknown member", |person| person.name.as_str())
    }

    /// Whether it matches no node of the lab, and no operation names it.
    pub fn is_foreign(&self, id: Id) -> bool {
        self.members.get(id).is_none_or(|person| person.foreign)
    }

    pub fn ids(&self) -> std::ops::Range<Id> {
        0..self.members.len()
    }
}

fn cut(text: &str) -> String {
    if text.chars().nth(FOREIGN_CHARS).is_none() {
        return text.to_owned();
    }
    let kept = text.chars().take(FOREIGN_CHARS - 1);
    kept.chain(['…']).collect()
}

/// The address without its port: `10.0.3.11:8443`, `[fd00::1]:8443` and bare ones.
pub fn host(address: &str) -> &str {
    if let Some(rest) = address.strip_prefix('[') {
        return rest.split(']').next().unwrap_or(rest);
    }
    match address.rsplit_once(':') {
        // Two colons are an IPv6 address without a port.
        Some((host, _)) if !host.contains(':') => host,
        _ => address,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::view::{Reading, Source};

    #[test]
    fn ports_are_no_part_of_a_host() {
        for (address, bare) in [
            ("10.0.3.11:8443", "10.0.3.11"),
            ("10.0.3.11", "10.0.3.11"),
            ("[fd00::1]:8443", "fd00::1"),
            ("fd00::1", "fd00::1"),
            ("node1.lab.example:8443", "node1.lab.example"),
        ] {
            assert_eq!(host(address), bare);
        }
    }

    fn member(name: Option<&str>, address: Option<&str>, fingerprint: Option<&str>) -> Member {
        Member {
            name: name.map(str::to_owned),
            address: address.map(str::to_owned),
            fingerprint: fingerprint.map(str::to_owned),
            ..Member::default()
        }
    }

    #[test]
    fn members_are_matched_by_name_address_or_certificate() {
        let learned = View {
            sample: 0,
            source: Source::Truststore,
            label: None,
            node: Arc::from("n1"),
            start_ns: 0,
            end_ns: 0,
            reading: Reading::Members(vec![member(Some("n1"), None, Some("f1"))]),
            raft: None,
        };
        let nodes = [("n1", "10.0.0.1"), ("n2", "fd00::2")];
        let mut roster = Roster::new(nodes, ["n9"], &[learned]);
        for (entry, id) in [
            (member(None, Some("10.0.0.1:9000"), None), 0),
            (member(None, None, Some("f1")), 0),
            (member(None, Some("[fd00::2]:8443"), None), 1),
            // Name and address of two nodes: the name decides.
            (member(Some("n1"), Some("[fd00::2]:8443"), None), 0),
            (member(Some("n9"), None, None), 2),
        ] {
            assert_eq!(roster.resolve(&entry), id, "{entry:?}");
        }
        assert_eq!(roster.named("n9"), Some(2));
        let stranger = member(None, Some("10.0.0.7:9000"), None);
        assert_eq!(roster.known(&stranger), None);
        let id = roster.resolve(&stranger);
        assert!(roster.is_foreign(id));
        assert_eq!(roster.resolve(&stranger), id);
        assert_eq!(roster.name(id), "foreign 10.0.0.7:9000");
    }
}
