//! Finds a short cycle for a witness, by breadth-first searches with a shared work limit.
//!
//! Edges from a transaction cost 1 and edges from a helper node 0, so the shortest cycle has the fewest
//! transactions. Ties go to the earliest invocation, which makes witnesses deterministic. Each cycle found
//! bounds the later searches. The result is minimal unless the work limit is reached.

use std::collections::VecDeque;

use super::{
    atoms::QuickMap,
    graph::{EdgeKinds, Graph, PASS},
};

/// Edges that one search may visit.
const EDGES_LIMIT: usize = 500_000;
/// Edges that all searches for one cycle may visit.
const EDGES_TOTAL_LIMIT: usize = 8_000_000;
/// No cycle has fewer transactions.
const SHORTEST: u32 = 2;

/// An edge of a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PathEdge {
    pub from: u32,
    pub to: u32,
    pub kind: EdgeKinds,
}

/// State shared by successive searches, each bounded by the best cycle so far.
struct PathSearch<'g> {
    graph: &'g Graph,
    kinds: EdgeKinds,
    /// How a node was reached, and at what cost.
    reached: QuickMap<u32, (PathEdge, u32)>,
    open: VecDeque<(u32, u32)>,
    looked_at: usize,
    best: Option<(u32, Vec<PathEdge>)>,
}

impl<'g> PathSearch<'g> {
    fn new(graph: &'g Graph, kinds: EdgeKinds) -> Self {
        Self {
            graph,
            kinds,
            reached: QuickMap::default(),
            open: VecDeque::new(),
            looked_at: 0,
            best: None,
        }
    }

    /// Whether work remains and a shorter cycle is possible.
    fn can_improve(&self) -> bool {
        self.looked_at < EDGES_TOTAL_LIMIT
            && self.best.as_ref().is_none_or(|(cost, _)| *cost > SHORTEST)
    }

    /// Searches the edges that `inside` accepts for a path that, appended to `first`, beats the best cycle.
    fn search_from(
        &mut self,
        first: Option<PathEdge>,
        (from, target): (u32, u32),
        inside: &dyn Fn(u32, u32) -> bool,
    ) {
        let already = first.map_or(0, |step| u32::from(step.kind & PASS == 0));
        let limit = self.best.as_ref().map_or(u32::MAX, |(cost, _)| *cost);
        let end = self.looked_at + EDGES_LIMIT;
        self.reached.clear();
        self.open.clear();
        self.open.push_back((from, already));
        while let Some((at, cost)) = self.open.pop_front() {
            if at == target && self.reached.contains_key(&target) {
                let mut steps = Vec::from_iter(first);
                steps.extend(self.walk_back(from, target));
                self.best = Some((cost, steps));
                return;
            }
            if self.reached.get(&at).is_some_and(|(_, best)| *best < cost) {
                continue;
            }
            for (to, kind) in self.graph.edges(at) {
                self.looked_at += 1;
                if self.looked_at > end {
                    return;
                }
                let free = kind & PASS != 0;
                let next = cost + u32::from(!free);
                if kind & self.kinds == 0 || next >= limit || !inside(at, to) {
                    continue;
                }
                if self.reached.get(&to).is_none_or(|(_, best)| next < *best) {
                    self.reached
                        .insert(to, (PathEdge { from: at, to, kind }, next));
                    if free {
                        self.open.push_front((to, next));
                    } else {
                        self.open.push_back((to, next));
                    }
                }
            }
        }
    }

    fn walk_back(&self, from: u32, target: u32) -> Vec<PathEdge> {
        let mut steps = Vec::new();
        let mut at = target;
        while let Some((step, _)) = self.reached.get(&at) {
            steps.push(*step);
            at = step.from;
            if at == from {
                break;
            }
        }
        steps.reverse();
        steps
    }

    fn found(self) -> Option<Vec<PathEdge>> {
        self.best.map(|(_, steps)| steps)
    }
}

/// The shortest of the cycles through some of these nodes.
pub(super) fn shortest_through(
    graph: &Graph,
    kinds: EdgeKinds,
    starts: impl Iterator<Item = u32>,
    inside: &dyn Fn(u32, u32) -> bool,
) -> Option<Vec<PathEdge>> {
    let mut search = PathSearch::new(graph, kinds);
    for start in starts {
        if !search.can_improve() {
            break;
        }
        search.search_from(None, (start, start), inside);
    }
    search.found()
}

/// The shortest cycle that starts with an edge of `first`. `inside` gets that edge and filters the others.
pub(super) fn shortest_closing(
    graph: &Graph,
    kinds: EdgeKinds,
    first: &[PathEdge],
    inside: &dyn Fn(&PathEdge, u32, u32) -> bool,
) -> Option<Vec<PathEdge>> {
    let mut search = PathSearch::new(graph, kinds);
    for edge in first {
        if !search.can_improve() {
            break;
        }
        search.search_from(Some(*edge), (edge.to, edge.from), &|from, to| {
            inside(edge, from, to)
        });
    }
    search.found()
}

/// Number of anti-dependencies of a cycle.
pub(super) fn count_anti(steps: &[PathEdge], anti: EdgeKinds) -> usize {
    steps.iter().filter(|step| step.kind & anti != 0).count()
}

/// Contracts paths through helper nodes into edges between transactions, keeping the first edge's kind.
pub(super) fn between_transactions(steps: &[PathEdge], transactions: u32) -> Vec<PathEdge> {
    let mut joined: Vec<PathEdge> = Vec::new();
    for step in steps {
        match joined.last_mut() {
            Some(last) if last.to >= transactions => last.to = step.to,
            _ => joined.push(*step),
        }
    }
    joined
}

/// Reduces a closed walk without adjacent anti-dependencies to a simple cycle with the same property.
pub(super) fn without_repeats(
    steps: &[PathEdge],
    transactions: u32,
    anti: EdgeKinds,
) -> Vec<PathEdge> {
    let mut cycle = between_transactions(steps, transactions);
    'again: loop {
        for first in 0..cycle.len() {
            for second in first + 1..cycle.len() {
                if cycle[first].from == cycle[second].from {
                    let inner = cycle[first..second].to_vec();
                    let outer = [&cycle[..first], &cycle[second..]].concat();
                    cycle = if adjacent(&inner, anti) { outer } else { inner };
                    continue 'again;
                }
            }
        }
        return cycle;
    }
}

fn adjacent(cycle: &[PathEdge], anti: EdgeKinds) -> bool {
    cycle
        .iter()
        .zip(cycle.iter().cycle().skip(1))
        .any(|(step, next)| step.kind & anti != 0 && next.kind & anti != 0)
}

#[cfg(test)]
mod tests {
    use harness_core::seed::Seed;
    use rand::Rng;

    use super::super::graph::{ALL, WW};
    use super::*;

    const TRANSACTIONS: u32 = 7;
    const NODES: u32 = 10;

    /// The length of the shortest cycle, by Bellman-Ford.
    fn fewest(edges: &[(u32, u32, EdgeKinds)]) -> Option<u32> {
        let around = (0..TRANSACTIONS).filter_map(|start| {
            let mut cost = [u32::MAX; NODES as usize];
            for _ in 0..2 * NODES {
                for (from, to, kind) in edges {
                    let known = if *from == start {
                        0
                    } else {
                        cost[*from as usize]
                    };
                    let next = known.saturating_add(u32::from(kind & PASS == 0));
                    cost[*to as usize] = cost[*to as usize].min(next);
                }
            }
            Some(cost[start as usize]).filter(|cost| *cost != u32::MAX)
        });
        around.min()
    }

    #[test]
    fn the_shortest_cycle_is_found() {
        let (mut with, mut without) = (0, 0);
        for seed in 0..4_000 {
            let mut rng = Seed(seed).stream("paths").draw(0);
            let mut edges: Vec<(u32, u32, EdgeKinds)> = (0..rng.random_range(5..16))
                .map(|_| {
                    let from = rng.random_range(0..NODES);
                    let to = rng.random_range(0..NODES);
                    (from, to, if from < TRANSACTIONS { WW } else { PASS })
                })
                .collect();
            // Edges between helpers are acyclic.
            edges.retain(|(from, to, kind)| {
                from != to && (*kind == WW || from < to || *to < TRANSACTIONS)
            });
            let graph = Graph::build(NODES as usize, |into| {
                for (from, to, kind) in &edges {
                    into.add(*from, *to, *kind);
                }
            });
            let cost = |steps: &[PathEdge]| {
                steps.iter().filter(|step| step.kind & PASS == 0).count() as u32
            };
            let through = shortest_through(&graph, ALL, 0..TRANSACTIONS, &|_, _| true);
            let expected = fewest(&edges);
            if expected == Some(1) {
                // Real graphs have no self-loops through helpers.
                continue;
            }
            assert_eq!(through.as_deref().map(cost), expected, "seed {seed}");
            let first: Vec<PathEdge> = edges
                .iter()
                .filter(|(from, ..)| *from < TRANSACTIONS)
                .map(|(from, to, kind)| PathEdge {
                    from: *from,
                    to: *to,
                    kind: *kind,
                })
                .collect();
            let closing = shortest_closing(&graph, ALL, &first, &|_, _, _| true);
            assert_eq!(closing.as_deref().map(cost), expected, "seed {seed}");
            for steps in [through, closing].into_iter().flatten() {
                let joined = steps.iter().zip(steps.iter().cycle().skip(1));
                assert!(
                    joined.clone().all(|(step, next)| step.to == next.from),
                    "seed {seed}"
                );
                with += 1;
            }
            without += usize::from(expected.is_none());
        }
        assert!(with > 1_000 && without > 500, "{with}, {without}");
    }
}
