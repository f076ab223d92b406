//! The dependency graph, in compressed sparse row form.
//!
//! The first nodes are transactions. The rest are helpers that reduce the number of edges: real-time barriers
//! and the inner nodes of a [`Fan`]. The graph is built in two passes, count and fill, so that a transaction
//! needs only a few words.
//!
//! Kinds of edges are bits, so that a search follows a set of them (Adya 1999 calls the first three write-,
//! read- and anti-dependencies):
//!
//! | bit | `from` → `to` |
//! | --- | --- |
//! | [`WW`] | `to` installed the next version after `from`'s |
//! | [`WR`] | `to` read what `from` wrote |
//! | [`RW`] | `to` wrote over what `from` had read |
//! | [`PROCESS`] | one process did `from` and then `to` |
//! | [`REALTIME`] | `from` had ended when `to` began |
//! | [`PASS`] | leaves a helper: continues the edge that led there |
//! | [`WW_PROCESS`], [`RW_PROCESS`] | the order of versions follows from the order within processes |
//! | [`WW_REALTIME`], [`RW_REALTIME`] | the order of versions follows from real time |

use std::ops::Range;

/// A set of kinds of edges.
pub(super) type EdgeKinds = u16;

pub(super) const WW: EdgeKinds = 1;
pub(super) const WR: EdgeKinds = 1 << 1;
pub(super) const RW: EdgeKinds = 1 << 2;
pub(super) const PROCESS: EdgeKinds = 1 << 3;
pub(super) const REALTIME: EdgeKinds = 1 << 4;
pub(super) const PASS: EdgeKinds = 1 << 5;
pub(super) const WW_PROCESS: EdgeKinds = 1 << 6;
pub(super) const RW_PROCESS: EdgeKinds = 1 << 7;
pub(super) const WW_REALTIME: EdgeKinds = 1 << 8;
pub(super) const RW_REALTIME: EdgeKinds = 1 << 9;
/// Every kind of anti-dependency.
pub(super) const ANY_RW: EdgeKinds = RW | RW_PROCESS | RW_REALTIME;
pub(super) const ALL: EdgeKinds = EdgeKinds::MAX;

/// Targets up to which a [`Fan`] is not worth inner nodes.
const FAN_DIRECT_LIMIT: usize = 4;

/// Receives the edges while a [`Graph`] is built.
pub(super) struct Edges {
    nodes: u32,
    pass: BuildPass,
}

enum BuildPass {
    /// By node: how many edges leave it.
    Count(Vec<u32>),
    /// `next` is each node's next free index in `to` and `kind`.
    Fill {
        next: Vec<u32>,
        to: Vec<u32>,
        kind: Vec<EdgeKinds>,
    },
}

impl Edges {
    /// Adds a helper node.
    pub fn helper(&mut self) -> u32 {
        if let BuildPass::Count(degree) = &mut self.pass {
            degree.push(0);
        }
        self.nodes += 1;
        self.nodes - 1
    }

    /// Adds an edge, ignoring self-loops.
    #[inline(always)]
    pub fn add(&mut self, from: u32, to: u32, kind: EdgeKinds) {
        if from == to {
            return;
        }
        match &mut self.pass {
            BuildPass::Count(degree) => degree[from as usize] += 1,
            BuildPass::Fill {
                next,
                to: targets,
                kind: kinds,
            } => {
                let slot = &mut next[from as usize];
                targets[*slot as usize] = to;
                kinds[*slot as usize] = kind;
                *slot += 1;
            }
        }
    }
}

pub(super) struct Graph {
    start: Vec<u32>,
    to: Vec<u32>,
    kind: Vec<EdgeKinds>,
}

impl Graph {
    /// Builds a graph. `emit` is called twice and must add the same edges both times.
    pub fn build(nodes: usize, mut emit: impl FnMut(&mut Edges)) -> Self {
        let mut counted = Edges {
            nodes: node(nodes),
            pass: BuildPass::Count(vec![0; nodes]),
        };
        emit(&mut counted);
        let mut start = match counted.pass {
            BuildPass::Count(degree) => degree,
            BuildPass::Fill { next, .. } => next,
        };
        let mut sum = 0;
        for slot in &mut start {
            sum += std::mem::replace(slot, sum);
        }
        start.push(sum);
        let mut placed = Edges {
            nodes: node(nodes),
            pass: BuildPass::Fill {
                next: start.clone(),
                to: vec![0; sum as usize],
                kind: vec![0; sum as usize],
            },
        };
        emit(&mut placed);
        match placed.pass {
            BuildPass::Fill { to, kind, .. } => Self { start, to, kind },
            BuildPass::Count(_) => Self {
                start,
                to: Vec::new(),
                kind: Vec::new(),
            },
        }
    }

    pub fn edge_count(&self) -> usize {
        self.to.len()
    }

    /// Number of nodes.
    pub fn len(&self) -> usize {
        self.start.len() - 1
    }

    /// The indices of a node's outgoing edges.
    #[inline(always)]
    pub fn row(&self, node: u32) -> Range<usize> {
        self.start[node as usize] as usize..self.start[node as usize + 1] as usize
    }

    /// Target and kind of the edge at this index.
    #[inline(always)]
    pub fn edge(&self, at: usize) -> (u32, EdgeKinds) {
        (self.to[at], self.kind[at])
    }

    pub fn edges(&self, node: u32) -> impl Iterator<Item = (u32, EdgeKinds)> + '_ {
        self.row(node).map(|at| self.edge(at))
    }

    pub fn memory_bytes(&self) -> u64 {
        (self.start.len() * 4 + self.to.len() * (4 + size_of::<EdgeKinds>())) as u64
    }

    /// The subgraph induced by `nodes`, renumbered in that order. The last argument is scratch space that
    /// holds `u32::MAX` for every node, before and after the call.
    pub fn part(&self, nodes: &[u32], index: &mut [u32]) -> Self {
        for (number, node) in (0_u32..).zip(nodes) {
            index[*node as usize] = number;
        }
        let mut part = Self {
            start: vec![0],
            to: Vec::new(),
            kind: Vec::new(),
        };
        for node in nodes {
            for (to, kind) in self.edges(*node) {
                if index[to as usize] != u32::MAX {
                    part.to.push(index[to as usize]);
                    part.kind.push(kind);
                }
            }
            part.start.push(self::node(part.to.len()));
        }
        for node in nodes {
            index[*node as usize] = u32::MAX;
        }
        part
    }
}

/// A segment tree that links a source to a range of targets with O(log n) edges.
///
/// Avoids an edge for every pair of a version's readers and its overwriters. A reader that is also a target
/// is linked to the ranges on either side of itself.
pub(super) struct Fan {
    targets: Vec<u32>,
    /// The graph node of tree index 1. Tree indices from `targets.len()` on are the targets.
    first: Option<u32>,
}

impl Fan {
    pub fn new(edges: &mut Edges, targets: Vec<u32>) -> Self {
        let size = targets.len();
        if size <= FAN_DIRECT_LIMIT {
            return Self {
                targets,
                first: None,
            };
        }
        let first = edges.helper();
        for _ in 2..size {
            edges.helper();
        }
        let fan = Self {
            targets,
            first: Some(first),
        };
        for index in 1..size {
            for child in [2 * index, 2 * index + 1] {
                edges.add(fan.at(first, index), fan.at(first, child), PASS);
            }
        }
        fan
    }

    pub fn targets(&self) -> &[u32] {
        &self.targets
    }

    fn at(&self, first: u32, index: usize) -> u32 {
        match index.checked_sub(self.targets.len()) {
            Some(leaf) => self.targets[leaf],
            None => first + node(index) - 1,
        }
    }

    /// Edges from `from` to every target in the range.
    pub fn link(&self, edges: &mut Edges, from: u32, kind: EdgeKinds, range: Range<usize>) {
        let Some(first) = self.first else {
            for target in &self.targets[range] {
                edges.add(from, *target, kind);
            }
            return;
        };
        let size = self.targets.len();
        let (mut low, mut high) = (range.start + size, range.end + size);
        while low < high {
            if low % 2 == 1 {
                edges.add(from, self.at(first, low), kind);
                low += 1;
            }
            if high % 2 == 1 {
                high -= 1;
                edges.add(from, self.at(first, high), kind);
            }
            low /= 2;
            high /= 2;
        }
    }

    /// Like `link`, but skips `holes`, which are sorted target indices.
    pub fn link_except(
        &self,
        edges: &mut Edges,
        from: u32,
        kind: EdgeKinds,
        range: Range<usize>,
        holes: &[usize],
    ) {
        let mut low = range.start;
        for hole in holes {
            if range.contains(hole) && *hole >= low {
                self.link(edges, from, kind, low..*hole);
                low = hole + 1;
            }
        }
        self.link(edges, from, kind, low..range.end.max(low));
    }
}

/// Converts an index to `u32`, saturating.
#[inline(always)]
pub(super) fn node(index: usize) -> u32 {
    u32::try_from(index).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    fn reached(graph: &Graph, from: u32, transactions: u32) -> BTreeSet<u32> {
        let mut found = BTreeSet::new();
        let mut open: Vec<u32> = graph.edges(from).map(|(to, _)| to).collect();
        while let Some(at) = open.pop() {
            if at < transactions {
                found.insert(at);
            } else {
                open.extend(graph.edges(at).map(|(to, _)| to));
            }
        }
        found
    }

    #[test]
    fn fans_reach_exactly_their_ranges() {
        for size in 0..20_usize {
            for low in 0..=size {
                for high in low..=size {
                    for hole in 0..=size {
                        let source = node(size);
                        let graph = Graph::build(size + 1, |edges| {
                            let fan = Fan::new(edges, (0..source).collect());
                            fan.link_except(edges, source, RW, low..high, &[hole]);
                        });
                        let expected: BTreeSet<u32> = (node(low)..node(high))
                            .filter(|at| *at != node(hole))
                            .collect();
                        assert_eq!(reached(&graph, source, source + 1), expected);
                    }
                }
            }
        }
    }
}
