//! Summarizes the membership state after a crash point: which sources list the subject, and any anomalies.
//!
//! A failed read counts as unread, never as empty. Sources are named as in views (`truststore/global`).

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{
    membership::roster::Roster,
    view::{LOG, Member, MemberState, Reading, Role, Source, View},
};

/// A node of the lab, as sources may name it.
#[derive(Clone, Copy, Debug)]
pub struct SweepNode<'a> {
    pub name: &'a str,
    /// Its address, without a port.
    pub address: &'a str,
    /// The name to report. Parallel clusters have different node names but must produce comparable results.
    pub shown: &'a str,
}

/// On how many members a source lists the subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ListedOn {
    /// It is listed on every member that could be read.
    All,
    /// On some.
    Part,
    /// On none.
    Nobody,
    /// No member could be read.
    Unread,
}

/// How one source, across all members, lists the subject of the operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SubjectEntry {
    pub holds: ListedOn,
    /// Whether it is pending there.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pending: bool,
    /// Its role, if all entries agree.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
}

/// The membership state left by an operation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Remains {
    /// The subject's entry on the other members, by source.
    pub places: BTreeMap<String, SubjectEntry>,
    /// How many members the subject itself lists, by source; `None` if unread.
    #[serde(default)]
    pub own: BTreeMap<String, Option<usize>>,
    /// Unknown and duplicate entries: `truststore/global: n2 2 times`.
    #[serde(default)]
    pub odd: BTreeSet<String>,
    /// Other members missing from a source: `n3 not in database of n1`.
    #[serde(default)]
    pub missing: BTreeSet<String>,
}

/// Whether the subject is a member, according to all sources.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SubjectStatus {
    /// Every source of every member has the node as a full member, and so has the node itself.
    In,
    /// No source of any member has it, and it knows of no cluster itself.
    Out,
    /// Neither.
    Between,
}

/// A source and its optional label.
pub type LabelledSource = (Source, Option<String>);

fn source_name(source: Source, label: Option<&str>) -> String {
    match label {
        Some(label) => format!("{source}/{label}"),
        None => source.to_string(),
    }
}

/// Summarizes the newest view of each source. `members` are the permanent members, which include `subject`
/// only if it forms the cluster.
pub fn remains(
    views: &[View],
    nodes: &[SweepNode<'_>],
    members: &[&str],
    subject: &str,
) -> Remains {
    let mut newest: BTreeMap<(String, &str), &View> = BTreeMap::new();
    for view in views {
        if view.label.as_deref() == Some(LOG) {
            continue;
        }
        let place = source_name(view.source, view.label.as_deref());
        newest.insert((place, &view.node), view);
    }
    let roster = Roster::new(
        nodes.iter().map(|node| (node.name, node.address)),
        [],
        views,
    );
    let meant = |entry: &Member| Some(nodes.get(roster.known(entry)?)?.name);
    let shown = |name: &str| {
        let node = nodes.iter().find(|node| node.name == name);
        node.map_or_else(|| name.to_owned(), |node| node.shown.to_owned())
    };
    let mut found = Remains::default();
    let mut seen: BTreeMap<&str, Vec<(bool, Option<&Member>)>> = BTreeMap::new();
    for ((place, node), view) in &newest {
        let listed = match &view.reading {
            Reading::Members(listed) => Some(listed),
            Reading::Unread { .. } => None,
        };
        // The sources of a node that forms a cluster count as a member's, and only its caches as its own.
        if *node == subject && (!members.contains(node) || view.source == Source::Cache) {
            found.own.insert(place.clone(), listed.map(Vec::len));
            continue;
        }
        if !members.contains(node) {
            continue;
        }
        let of_place = seen.entry(place).or_default();
        let Some(listed) = listed else {
            of_place.push((false, None));
            continue;
        };
        let mut entries: BTreeMap<&str, usize> = BTreeMap::new();
        for entry in listed {
            match meant(entry) {
                Some(name) => *entries.entry(name).or_default() += 1,
                None => {
                    let shown = entry.name.as_deref().or(entry.address.as_deref());
                    let shown = shown.unwrap_or("somebody without a name");
                    found.odd.insert(format!("{place}: {shown} is no node"));
                }
            }
        }
        for (name, count) in &entries {
            if *count > 1 {
                found
                    .odd
                    .insert(format!("{place}: {} {count} times", shown(name)));
            } else if *name != subject && !members.contains(name) {
                found
                    .odd
                    .insert(format!("{place}: {}, which is no member", shown(name)));
            }
        }
        // Caches may be stale by design, so a missing member is not an anomaly there.
        if view.source != Source::Cache {
            for member in members
                .iter()
                .filter(|member| !entries.contains_key(*member))
            {
                found.missing.insert(format!(
                    "{} not in {place} of {}",
                    shown(member),
                    shown(node)
                ));
            }
        }
        let entry = listed.iter().find(|entry| meant(entry) == Some(subject));
        of_place.push((true, entry));
    }
    for (place, readings) in seen {
        let read = readings.iter().filter(|(read, _)| *read).count();
        let entries: Vec<&Member> = readings.iter().filter_map(|(_, entry)| *entry).collect();
        let holds = match (read, entries.len()) {
            (0, _) => ListedOn::Unread,
            (_, 0) => ListedOn::Nobody,
            (read, listed) if read == listed => ListedOn::All,
            _ => ListedOn::Part,
        };
        let roles: BTreeSet<Option<Role>> = entries.iter().map(|entry| entry.role).collect();
        found.places.insert(
            place.to_owned(),
            SubjectEntry {
                holds,
                pending: entries
                    .iter()
                    .any(|entry| entry.state == Some(MemberState::Pending)),
                role: match roles.len() {
                    1 => roles.first().copied().flatten(),
                    _ => None,
                },
            },
        );
    }
    found
}

impl Remains {
    /// The other members' sources, excluding caches.
    fn core(&self) -> impl Iterator<Item = (&str, &SubjectEntry)> {
        let cache = Source::Cache.as_str();
        let places = self.places.iter();
        places
            .filter(move |(place, _)| !place.starts_with(cache))
            .map(|(place, held)| (place.as_str(), held))
    }

    /// Whether the subject is a member. [`Remains::is_clean`] covers the other entries.
    pub fn subject_status(&self) -> SubjectStatus {
        let mut core = self.core().peekable();
        if core.peek().is_none() {
            return SubjectStatus::Between;
        }
        let all: Vec<&SubjectEntry> = core.map(|(_, held)| held).collect();
        let every = |holds: ListedOn| all.iter().all(|held| held.holds == holds);
        let cache = Source::Cache.as_str();
        let own = || {
            self.own
                .iter()
                .filter(|(place, _)| !place.starts_with(cache))
        };
        // No member lists the subject, but it may still consider itself part of a cluster.
        if every(ListedOn::Nobody) {
            let goes_on = own().any(|(_, count)| count.is_some_and(|count| count > 1));
            return if goes_on {
                SubjectStatus::Between
            } else {
                SubjectStatus::Out
            };
        }
        // Each of its own sources must be readable and list more than one member.
        let itself =
            !self.own.is_empty() && own().all(|(_, count)| count.is_some_and(|count| count > 1));
        if every(ListedOn::All) && itself && all.iter().all(|held| !held.pending) {
            return SubjectStatus::In;
        }
        SubjectStatus::Between
    }

    /// Whether there are no unknown, duplicate or missing entries.
    pub fn is_clean(&self) -> bool {
        self.odd.is_empty() && self.missing.is_empty()
    }

    /// Whether all sources agree on who is a member.
    pub fn agrees(&self) -> bool {
        self.is_clean() && self.subject_status() != SubjectStatus::Between
    }

    /// Describes the state: `database (pending) + truststore, not raft`. Merges a source's labels if they
    /// agree.
    pub fn words(&self) -> String {
        match self.subject_status() {
            SubjectStatus::In if self.is_clean() => return "a full member".to_owned(),
            SubjectStatus::Out if self.is_clean() => return "nothing".to_owned(),
            _ => {}
        }
        let mut sources: BTreeMap<&str, BTreeMap<&str, &SubjectEntry>> = BTreeMap::new();
        for (place, held) in self.core() {
            let (source, label) = place.split_once('/').unwrap_or((place, ""));
            sources.entry(source).or_default().insert(label, held);
        }
        let (mut inside, mut outside, mut unread) = (Vec::new(), Vec::new(), Vec::new());
        for (source, labels) in &sources {
            let mut distinct: Vec<&SubjectEntry> = labels.values().copied().collect();
            distinct.dedup();
            let alike = distinct.len() == 1;
            for (label, held) in labels.iter().take(if alike { 1 } else { labels.len() }) {
                let name = match alike || label.is_empty() {
                    true => (*source).to_owned(),
                    false => format!("{source}/{label}"),
                };
                let mut how = Vec::new();
                if held.holds == ListedOn::Part {
                    how.push("on some");
                }
                if held.pending {
                    how.push("pending");
                }
                let name = match how.is_empty() {
                    true => name,
                    false => format!("{name} ({})", how.join(", ")),
                };
                match held.holds {
                    ListedOn::All | ListedOn::Part => inside.push(name),
                    ListedOn::Nobody => outside.push(name),
                    ListedOn::Unread => unread.push(name),
                }
            }
        }
        let mut parts = Vec::new();
        match (inside.is_empty(), outside.is_empty()) {
            (false, true) => parts.push(inside.join(" + ")),
            (false, false) => parts.push(format!(
                "{}, not {}",
                inside.join(" + "),
                outside.join(" nor ")
            )),
            _ => {}
        }
        if !unread.is_empty() {
            parts.push(format!("{} unread", unread.join(" and ")));
        }
        parts.extend(self.odd.iter().cloned());
        parts.extend(self.missing.iter().cloned());
        if parts.is_empty() {
            parts.push("nothing".to_owned());
        }
        parts.join("; ")
    }

    /// Describes the subject's own sources: `4 members`, or `database unread, raft/socket 3 members`.
    pub fn own_words(&self) -> String {
        let mut by_count: BTreeMap<Option<usize>, Vec<&str>> = BTreeMap::new();
        for (place, count) in &self.own {
            by_count.entry(*count).or_default().push(place);
        }
        let one = by_count.len() == 1;
        let descriptions = by_count.iter().map(|(count, places)| {
            let what = match count {
                None => "unread".to_owned(),
                Some(0) => "nobody".to_owned(),
                Some(1) => "one member".to_owned(),
                Some(count) => format!("{count} members"),
            };
            match one {
                true => what,
                false => format!("{} {what}", places.join(" ")),
            }
        });
        descriptions.collect::<Vec<_>>().join(", ")
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::view::UnreadKind;

    const NODES: [SweepNode<'static>; 3] = [
        SweepNode {
            name: "n1",
            address: "10.0.0.1",
            shown: "n1",
        },
        SweepNode {
            name: "n2",
            address: "10.0.0.2",
            shown: "n2",
        },
        SweepNode {
            name: "n4",
            address: "10.0.0.4",
            shown: "n4",
        },
    ];

    fn view(source: Source, label: Option<&str>, node: &str, members: &[Member]) -> View {
        View {
            sample: 1,
            source,
            label: label.map(Arc::from),
            node: Arc::from(node),
            start_ns: 1,
            end_ns: 2,
            reading: Reading::Members(members.to_vec()),
            raft: None,
        }
    }

    fn named(name: &str) -> Member {
        Member {
            name: Some(name.to_owned()),
            ..Member::default()
        }
    }

    fn at(address: &str) -> Member {
        Member {
            address: Some(address.to_owned()),
            ..Member::default()
        }
    }

    fn pending(name: &str) -> Member {
        Member {
            state: Some(MemberState::Pending),
            ..named(name)
        }
    }

    fn of(node: &str, database: &[Member], truststore: &[Member], raft: &[Member]) -> Vec<View> {
        vec![
            view(Source::Database, None, node, database),
            view(Source::Truststore, Some("global"), node, truststore),
            view(Source::Raft, Some("socket"), node, raft),
        ]
    }

    fn remains_of(views: &[View]) -> Remains {
        remains(views, &NODES, &["n1", "n2"], "n4")
    }

    #[test]
    fn accepted_joiner_missing_from_raft_is_reported() {
        let (d, t) = (
            [named("n1"), named("n2"), pending("n4")],
            [named("n1"), named("n2"), named("n4")],
        );
        let r = [at("10.0.0.1:8443"), at("10.0.0.2:8443")];
        let mut views = of("n1", &d, &t, &r);
        views.extend(of("n2", &d, &t, &r));
        let left = remains_of(&views);
        assert_eq!(left.words(), "database (pending) + truststore, not raft");
        assert_eq!(left.subject_status(), SubjectStatus::Between);
        assert!(left.is_clean() && !left.agrees());
        // A certificate on one member only.
        views.push(view(
            Source::Truststore,
            Some("global"),
            "n2",
            &[named("n1"), named("n2")],
        ));
        assert_eq!(
            remains_of(&views).words(),
            "database (pending) + truststore (on some), not raft"
        );
    }

    #[test]
    fn full_membership_requires_the_subjects_own_sources() {
        let (named, at) = (
            [named("n1"), named("n2"), named("n4")],
            [at("10.0.0.1:8443"), at("10.0.0.2"), at("10.0.0.4")],
        );
        let mut views = of("n1", &named, &named, &at);
        views.extend(of("n2", &named, &named, &at));
        assert_eq!(remains_of(&views).subject_status(), SubjectStatus::Between);
        views.extend(of("n4", &named, &named, &at));
        let left = remains_of(&views);
        assert_eq!(
            (
                left.subject_status(),
                left.words().as_str(),
                left.own_words().as_str()
            ),
            (SubjectStatus::In, "a full member", "3 members")
        );
        let unread = Reading::Unread {
            kind: UnreadKind::Timeout,
            message: String::new(),
        };
        views.push(View {
            reading: unread,
            ..view(Source::Database, None, "n4", &[])
        });
        let left = remains_of(&views);
        assert_eq!(left.subject_status(), SubjectStatus::Between);
        assert_eq!(
            left.own_words(),
            "database unread, raft/socket truststore/global 3 members"
        );
    }

    #[test]
    fn unlisted_node_that_still_lists_the_cluster_is_not_out() {
        let both = [named("n1"), named("n2")];
        let raft = [at("10.0.0.1:8443"), at("10.0.0.2:8443")];
        let mut views = [of("n1", &both, &both, &raft), of("n2", &both, &both, &raft)].concat();
        views.extend(of("n4", &[], &[named("n4")], &[]));
        assert_eq!(remains_of(&views).subject_status(), SubjectStatus::Out);
        views.push(view(Source::Raft, Some("disk"), "n4", &raft));
        let left = remains_of(&views);
        assert_eq!(
            (left.subject_status(), left.words().as_str()),
            (SubjectStatus::Between, "nothing")
        );
    }

    /// IPv6 addresses have colons of their own, and an entry that mixes two nodes means the one that it
    /// names.
    #[test]
    fn entries_are_matched_by_name_then_by_address_of_either_family() {
        let who = |name, address| SweepNode {
            name,
            address,
            shown: name,
        };
        let nodes = [
            who("n1", "fd00::1"),
            who("n2", "fd00::2"),
            who("n4", "fd00::4"),
        ];
        let raft = [at("[fd00::1]:8443"), at("[fd00::2]:8443")];
        let mixed = Member {
            address: Some("[fd00::2]:8443".to_owned()),
            ..named("n1")
        };
        let database = [mixed, named("n2")];
        let both = [named("n1"), named("n2")];
        let views = ["n1", "n2"]
            .map(|node| of(node, &database, &both, &raft))
            .concat();
        let left = remains(&views, &nodes, &["n1", "n2"], "n4");
        assert_eq!(left.words(), "nothing");
        assert!(left.agrees(), "{left:?}");
    }

    #[test]
    fn what_is_odd_or_missing_spoils_agreement() {
        let both = [named("n1"), named("n2")];
        let raft = [at("10.0.0.1:8443"), at("10.0.0.2:8443")];
        let clean = [of("n1", &both, &both, &raft), of("n2", &both, &both, &raft)].concat();
        assert_eq!(remains_of(&clean).words(), "nothing");
        assert!(remains_of(&clean).agrees());
        for (source, members, words) in [
            (
                Source::Truststore,
                vec![named("n1"), named("n2"), named("n2")],
                "truststore/global: n2 2 times",
            ),
            (
                Source::Truststore,
                vec![named("n1"), named("n2"), named("x")],
                "truststore/global: x is no node",
            ),
            (
                Source::Truststore,
                vec![named("n1")],
                "n2 not in truststore/global of n1",
            ),
        ] {
            let mut views = clean.clone();
            views.push(view(source, Some("global"), "n1", &members));
            assert!(!remains_of(&views).agrees());
            assert_eq!(remains_of(&views).words(), words);
        }
        assert!(!remains_of(&[]).agrees(), "no views");
    }
}
