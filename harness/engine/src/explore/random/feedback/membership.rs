//! The states of membership that a run went through, as the sampler's views show them.
//!
//! A state says for each node what the copies of each source show of it, and whether the node runs. It does not say
//! which node that is, nor which node holds which copy. So two runs that differ only in the names of their nodes
//! reach the same states.
//!
//! A state is stored as the digest of its JSON, so the fields of these structs keep their names and their order.

use std::collections::{BTreeMap, BTreeSet};

use harness_core::{
    meta::NodeMeta,
    view::{Member, MemberState, Reading, Role, Source, UnreadKind, View},
};
use harness_workloads::membership::digest;
use serde::Serialize;

/// What the copies of all sources show of one node.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct NodeAsListed<'a> {
    listings: BTreeSet<SourceListing<'a>>,
    is_stopped: bool,
}

/// What one copy of a source shows of a node.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct SourceListing<'a> {
    source: Source,
    label: Option<&'a str>,
    is_listed: bool,
    role: Option<Role>,
    state: Option<MemberState>,
    online: Option<bool>,
}

impl<'a> SourceListing<'a> {
    /// `entry` is the view's entry for the node, if the view has one.
    fn new(view: &'a View, entry: Option<&Member>) -> Self {
        Self {
            source: view.source,
            label: view.label.as_deref(),
            is_listed: entry.is_some(),
            role: entry.and_then(|member| member.role),
            state: entry.and_then(|member| member.state),
            online: entry.and_then(|member| member.online),
        }
    }
}

/// The digests of the distinct states that the samples show. A state does not depend on which node is which.
pub fn states(views: &[View], nodes: &[NodeMeta]) -> BTreeSet<String> {
    let mut samples: BTreeMap<u64, Vec<NodeAsListed<'_>>> = BTreeMap::new();
    for (view, members) in current_views(views) {
        let sample = samples
            .entry(view.sample)
            .or_insert_with(|| vec![NodeAsListed::default(); nodes.len()]);
        for (node, listed) in sample.iter_mut().enumerate() {
            let entry = entry_of(node, members, nodes);
            listed.listings.insert(SourceListing::new(view, entry));
        }
    }
    // A stopped node counts only while some source lists it. Every unused node of the lab is stopped too.
    for view in views.iter().filter(|view| found_node_stopped(view)) {
        if let Some(node) = position_of(&view.node, nodes)
            && let Some(sample) = samples.get_mut(&view.sample)
        {
            let listed = &mut sample[node];
            listed.is_stopped = listed.listings.iter().any(|listing| listing.is_listed);
        }
    }
    let digest_of = |mut sample: Vec<NodeAsListed<'_>>| {
        // Sorting forgets which node is which.
        sample.sort_unstable();
        digest(&serde_json::json!(sample).to_string())
    };
    samples.into_values().map(digest_of).collect()
}

fn found_node_stopped(view: &View) -> bool {
    matches!(
        view.reading,
        Reading::Unread {
            kind: UnreadKind::Stopped,
            ..
        }
    )
}

/// The views that list the present members of a cluster, each with those members.
pub fn current_views(views: &[View]) -> impl Iterator<Item = (&View, &[Member])> {
    let current = views.iter().filter(|view| !view.is_history());
    current
        .filter_map(|view| Some((view, view.members()?)))
        .filter(|(_, members)| !members.is_empty())
}

/// The position in the lab of the node with this name.
pub fn position_of(name: &str, nodes: &[NodeMeta]) -> Option<usize> {
    nodes.iter().position(|node| node.name == name)
}

/// The entry among `members` that stands for the node at this position in the lab.
pub fn entry_of<'a>(node: usize, members: &'a [Member], nodes: &[NodeMeta]) -> Option<&'a Member> {
    let mut members = members.iter();
    members.find(|member| node_of(member, nodes) == Some(node))
}

/// Finds a member's node by the host in its address, such as `tcp:10.0.0.1:9001`, or else by its name.
fn node_of(member: &Member, nodes: &[NodeMeta]) -> Option<usize> {
    let mut parts = member
        .address
        .iter()
        .flat_map(|address| address.split([':', '/']));
    let by_address = parts.find_map(|part| nodes.iter().position(|node| node.address == part));
    by_address.or_else(|| position_of(member.name.as_ref()?, nodes))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each of `lists` is a node with the members that it shows.
    fn state(lists: &[(usize, &[(usize, Role)])]) -> BTreeSet<String> {
        let nodes = Vec::from_iter((0..4).map(|at| NodeMeta {
            name: format!("n{at}"),
            address: format!("10.0.0.1{}", "1".repeat(at)),
            ..NodeMeta::default()
        }));
        let member = |(node, role): &(usize, Role)| Member {
            address: Some(format!("tcp:{}:9001", nodes[*node].address)),
            role: Some(*role),
            ..Member::default()
        };
        let views = lists.iter().map(|(node, members)| View {
            sample: 1,
            source: Source::Raft,
            label: None,
            node: nodes[*node].name.as_str().into(),
            start_ns: 0,
            end_ns: 0,
            reading: Reading::Members(members.iter().map(member).collect()),
            raft: None,
        });
        states(&Vec::from_iter(views), &nodes)
    }

    #[test]
    fn a_state_does_not_depend_on_which_node_is_which() {
        let (voter, spare) = (Role::Voter, Role::Spare);
        let first = state(&[(0, &[(0, voter), (1, spare)]), (1, &[(0, voter)])]);
        assert_eq!(first.len(), 1);
        let renamed = state(&[(2, &[(3, voter)]), (3, &[(2, spare), (3, voter)]), (0, &[])]);
        assert_eq!(renamed, first);
        let agreed: &[_] = &[(0, voter), (1, spare)];
        assert_ne!(state(&[(0, agreed), (1, agreed)]), first);
        assert_ne!(
            state(&[(0, &[(0, voter), (1, voter)]), (1, &[(0, voter)])]),
            first
        );
    }
}
