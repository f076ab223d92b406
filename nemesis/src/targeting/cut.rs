//! A partition as a relation: which node drops the packets of which peer.
//!
//! - It contains only nodes of the lab, so the controller cannot be cut off.
//! - [`Cut::between`] and [`Cut::add`] are symmetric, so either side upholds the partition alone.
//!   [`Cut::add_deaf`] puts the rule on the receiver, where packets can be counted.
//! - Cuts compose by union.

use std::collections::{BTreeMap, BTreeSet};

/// The directions in which a node drops a peer's packets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Drops {
    Incoming,
    Both,
}

/// The peers that each node drops, by index in the lab.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cut {
    drops: BTreeMap<usize, BTreeMap<usize, Drops>>,
}

impl Cut {
    /// Separates the groups from each other. Nodes in no group are unaffected.
    pub fn between(groups: &[Vec<usize>]) -> Self {
        let mut cut = Self::default();
        for (at, group) in groups.iter().enumerate() {
            for other in &groups[at + 1..] {
                for a in group {
                    for b in other {
                        cut.add(*a, *b);
                    }
                }
            }
        }
        cut
    }

    /// Separates two nodes in both directions. Does nothing if they are the same.
    pub fn add(&mut self, a: usize, b: usize) {
        if a != b {
            self.drops.entry(a).or_default().insert(b, Drops::Both);
            self.drops.entry(b).or_default().insert(a, Drops::Both);
        }
    }

    /// Makes `node` drop incoming packets from `peer`. Does nothing if they are the same.
    pub fn add_deaf(&mut self, node: usize, peer: usize) {
        if node != peer {
            let drops = self.drops.entry(node).or_default();
            drops.entry(peer).or_insert(Drops::Incoming);
        }
    }

    /// Drops every packet that any of the cuts drops.
    pub fn union<'a>(cuts: impl IntoIterator<Item = &'a Self>) -> Self {
        let mut all = Self::default();
        for cut in cuts {
            for (node, peers) in &cut.drops {
                let union = all.drops.entry(*node).or_default();
                for (peer, what) in peers {
                    let known = union.entry(*peer).or_insert(*what);
                    *known = (*known).max(*what);
                }
            }
        }
        all
    }

    /// Whether nothing is dropped.
    pub fn is_empty(&self) -> bool {
        self.drops.is_empty()
    }

    /// The nodes that drop something, in ascending order.
    pub fn nodes(&self) -> Vec<usize> {
        self.drops.keys().copied().collect()
    }

    /// The peers that a node drops, in ascending order.
    pub fn peers(&self, node: usize) -> Vec<usize> {
        self.drops
            .get(&node)
            .map(|peers| peers.keys().copied().collect())
            .unwrap_or_default()
    }

    /// The peers that a node drops, with the directions, in ascending order.
    pub fn drops(&self, node: usize) -> impl Iterator<Item = (usize, Drops)> + '_ {
        let peers = self.drops.get(&node).into_iter().flatten();
        peers.map(|(peer, what)| (*peer, *what))
    }

    /// Whether packets between the two are dropped by either.
    pub fn separates(&self, a: usize, b: usize) -> bool {
        let drops = |node: usize, peer: usize| {
            self.drops
                .get(&node)
                .is_some_and(|peers| peers.contains_key(&peer))
        };
        drops(a, b) || drops(b, a)
    }

    /// The separated pairs, each once, with the smaller index first.
    pub fn pairs(&self) -> Vec<(usize, usize)> {
        let mut pairs = BTreeSet::new();
        for (node, peers) in &self.drops {
            for peer in peers.keys() {
                pairs.insert((*node.min(peer), *node.max(peer)));
            }
        }
        pairs.into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_are_cut_both_ways_and_others_are_left_alone() {
        let cut = Cut::between(&[vec![0, 1], vec![2], vec![4]]);
        assert_eq!(cut.peers(0), [2, 4]);
        assert_eq!(cut.peers(2), [0, 1, 4]);
        assert_eq!(cut.peers(3), [0; 0]);
        assert_eq!(cut.pairs(), [(0, 2), (0, 4), (1, 2), (1, 4), (2, 4)]);
        assert!(cut.separates(4, 1) && !cut.separates(0, 1) && !cut.separates(0, 3));
    }

    #[test]
    fn a_union_drops_what_either_drops() {
        let one = Cut::between(&[vec![0], vec![1]]);
        let two = Cut::between(&[vec![0], vec![2]]);
        assert_eq!(Cut::union([&one, &two]).peers(0), [1, 2]);
        assert_eq!(Cut::union([&one]), one);
        assert!(Cut::union([]).is_empty());
    }

    #[test]
    fn one_can_be_deaf_while_the_other_hears() {
        let mut deaf = Cut::default();
        deaf.add_deaf(0, 1);
        deaf.add_deaf(2, 2);
        assert_eq!(deaf.drops(0).collect::<Vec<_>>(), [(1, Drops::Incoming)]);
        assert_eq!((deaf.nodes(), deaf.pairs()), (vec![0], vec![(0, 1)]));
        assert!(deaf.separates(1, 0), "a one-way cut prevents connections");
        let both = Cut::between(&[vec![0], vec![1]]);
        for cuts in [[&deaf, &both], [&both, &deaf]] {
            assert_eq!(Cut::union(cuts), both);
        }
    }

    #[test]
    fn a_node_is_not_cut_from_itself() {
        let mut cut = Cut::default();
        cut.add(3, 3);
        assert!(cut.is_empty());
    }
}
