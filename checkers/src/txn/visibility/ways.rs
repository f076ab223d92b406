//! The visibility graph: edges lead from writers to the transactions that observed them.
//!
//! ```text
//! T1 append x 1 ──▶ (1) ───▶ (1 2) ◀── T2 append x 2      a helper node per observed append; with sessions,
//!                    ▼          ▼                          also one after each transaction, to propagate
//!                T3 r x [1]   T4 r x [1 2]                 the session order
//! ```
//!
//! Nodes below the number of transactions are transactions.

use std::{cmp::Reverse, collections::BinaryHeap};

use harness_core::{
    history::Outcome,
    verdict::{Budget, Exhausted},
};

use super::{
    super::{
        graph::{Graph, PASS, PROCESS, RW, WR, node},
        input::NONE,
        paths::PathEdge,
    },
    ComponentOps,
};

/// Edges that the search for a shorter cycle may visit.
const EDGES_LIMIT: usize = 8_000_000;

/// A read that missed a visible append.
#[derive(Clone, Copy)]
pub(super) struct MissedAppend {
    pub txn: u32,
    pub key: u32,
    pub length: u32,
}

impl MissedAppend {
    /// Whether a transaction made an append that this read missed.
    pub fn is_by(&self, group: &ComponentOps<'_>, txn: u32) -> bool {
        let beyond = |reach: &super::AppendEnd| reach.key == self.key && reach.end > self.length;
        txn != self.txn && group.reaches(txn).iter().any(beyond)
    }
}

/// The graph with a topological order.
pub(super) struct VisibilityGraph {
    pub graph: Graph,
    /// Nodes in topological order; ties go to the earliest invocation.
    pub sequence: Vec<u32>,
    /// By node: its index in `sequence`, or [`NONE`] if a cycle blocks it.
    pub position: Vec<u32>,
}

impl VisibilityGraph {
    pub fn new(
        group: &ComponentOps<'_>,
        sessions: bool,
        budget: &dyn Budget,
    ) -> Result<Self, Exhausted> {
        let nodes = group.txns.len() + group.marks.len();
        budget.spend((nodes * 8 * size_of::<u32>()) as u64)?;
        let graph = Graph::build(group.txns.len(), |edges| {
            let mut before: Option<(u32, u32)> = None;
            for mark in &group.marks {
                let inner = edges.helper();
                if let Some((_, shorter)) = before.filter(|(key, _)| *key == mark.key) {
                    edges.add(shorter, inner, PASS);
                }
                edges.add(mark.txn, inner, WR);
                before = Some((mark.key, inner));
            }
            for txn in 0..node(group.txns.len()) {
                let shown = group.reads(txn).iter().filter(|read| read.mark != NONE);
                for read in shown {
                    edges.add(node(group.txns.len()) + read.mark, txn, PASS);
                }
            }
            if sessions {
                let txns = &group.lists.txns;
                let mut last = vec![NONE; txns.processes.len()];
                for (txn, global) in (0_u32..).zip(group.txns) {
                    let Some(last) = last.get_mut(txns.process[*global as usize] as usize) else {
                        continue;
                    };
                    if *last != NONE {
                        edges.add(*last, txn, PASS);
                    }
                    if txns.outcome(*global) == Outcome::Ok {
                        let inner = edges.helper();
                        if *last != NONE {
                            edges.add(*last, inner, PASS);
                        }
                        edges.add(txn, inner, PROCESS);
                        *last = inner;
                    }
                }
            }
        });
        let mut ways = Self {
            position: vec![NONE; graph.len()],
            sequence: Vec::with_capacity(graph.len()),
            graph,
        };
        ways.put_in_order(node(group.txns.len()));
        Ok(ways)
    }

    /// Sorts topologically, preferring helper nodes and then the earliest invocation.
    fn put_in_order(&mut self, transactions: u32) {
        let mut waits_for = vec![0_u32; self.graph.len()];
        for from in 0..node(self.graph.len()) {
            for (to, _) in self.graph.edges(from) {
                waits_for[to as usize] += 1;
            }
        }
        let rank = |at: u32| Reverse(if at < transactions { (1, at) } else { (0, at) });
        let mut ready: BinaryHeap<Reverse<(u32, u32)>> = (0..node(self.graph.len()))
            .filter(|at| waits_for[*at as usize] == 0)
            .map(rank)
            .collect();
        while let Some(Reverse((_, at))) = ready.pop() {
            self.position[at as usize] = node(self.sequence.len());
            self.sequence.push(at);
            for (to, _) in self.graph.edges(at) {
                waits_for[to as usize] -= 1;
                if waits_for[to as usize] == 0 {
                    ready.push(rank(to));
                }
            }
        }
    }

    /// The shortest cycle from a violating read to the writer that it missed, and back along visibility
    /// edges.
    pub fn shortest(&self, group: &ComponentOps<'_>, missed: &[MissedAppend]) -> Vec<PathEdge> {
        let back = Graph::build(self.graph.len(), |edges| {
            for from in 0..node(self.graph.len()) {
                for (to, kind) in self.graph.edges(from) {
                    edges.add(to, from, kind);
                }
            }
        });
        let mut best: Option<Vec<PathEdge>> = None;
        let mut looked_at = 0;
        for missed in missed {
            if looked_at > EDGES_LIMIT {
                break;
            }
            let shorter = best.as_ref().map_or(usize::MAX, Vec::len);
            if let Some(steps) = nearest(group, &back, missed, shorter, &mut looked_at) {
                best = Some(steps);
            }
        }
        best.unwrap_or_default()
    }
}

/// Searches backwards from a read for the nearest writer that it missed, for a cycle shorter than `limit`.
fn nearest(
    group: &ComponentOps<'_>,
    back: &Graph,
    missed: &MissedAppend,
    limit: usize,
    looked_at: &mut usize,
) -> Option<Vec<PathEdge>> {
    let transactions = node(group.txns.len());
    // By transaction: its next edge towards the reader.
    let mut onward: Vec<Option<PathEdge>> = vec![None; back.len()];
    let mut seen = vec![false; back.len()];
    seen[missed.txn as usize] = true;
    let mut nearer = vec![missed.txn];
    let mut steps = 2;
    while !nearer.is_empty() && steps < limit {
        let mut further = Vec::new();
        for to in nearer {
            let mut open = vec![to];
            while let Some(at) = open.pop() {
                for (from, kind) in back.edges(at) {
                    *looked_at += 1;
                    if std::mem::replace(&mut seen[from as usize], true) {
                        continue;
                    }
                    if from >= transactions {
                        open.push(from);
                        continue;
                    }
                    onward[from as usize] = Some(PathEdge { from, to, kind });
                    if missed.is_by(group, from) {
                        return Some(close_cycle(from, missed.txn, &onward));
                    }
                    further.push(from);
                }
            }
        }
        nearer = further;
        steps += 1;
    }
    None
}

/// Assembles the cycle: the rw edge from `missed` to `made`, then the path back.
fn close_cycle(made: u32, missed: u32, onward: &[Option<PathEdge>]) -> Vec<PathEdge> {
    let mut steps = vec![PathEdge {
        from: missed,
        to: made,
        kind: RW,
    }];
    let mut at = made;
    while let Some(step) = onward[at as usize].filter(|_| at != missed) {
        steps.push(step);
        at = step.to;
    }
    steps
}
