//! Extracts the proof of a violation: its cycle and the transactions it depends on.

use super::{OrderEdge, OrderReason, VersionSearch, state::Reachability};
use crate::txn::anomaly::Order;

impl VersionSearch<'_> {
    /// A shortest path using `links[..until]`. Each edge has its index there, or `None` if it is implicit.
    fn path(
        &self,
        state: &Reachability,
        from: u32,
        to: u32,
        until: usize,
    ) -> Vec<(u32, u32, Option<usize>)> {
        if from == to {
            return Vec::new();
        }
        let mut out: Vec<Vec<usize>> = vec![Vec::new(); self.points()];
        for (index, link) in state.links[..until].iter().enumerate() {
            out[link.from as usize].push(index);
        }
        let mut came: Vec<Option<(u32, u32, Option<usize>)>> = vec![None; self.points()];
        let mut open = std::collections::VecDeque::from([from]);
        while let Some(at) = open.pop_front() {
            let txn = self.txn_of(at);
            let mut reach: Vec<(u32, Option<usize>)> = out[at as usize]
                .iter()
                .map(|index| (state.links[*index].to, Some(*index)))
                .collect();
            if self.split && at == self.start(txn) {
                reach.push((self.end(txn), None));
            }
            if at == self.end(txn) && self.order != Order::Plain {
                let after =
                    (0..self.txns.len() as u32).filter(|other| self.is_ordered(txn, *other));
                reach.extend(after.map(|other| (self.start(other), None)));
            }
            for (next, index) in reach {
                if came[next as usize].is_none() && next != from {
                    came[next as usize] = Some((at, next, index));
                    open.push_back(next);
                }
            }
        }
        let mut steps = Vec::new();
        let mut at = to;
        while at != from {
            let Some(step) = came[at as usize] else { break };
            steps.push(step);
            at = step.0;
        }
        steps.reverse();
        steps
    }

    /// The cycle that `links[last]` closed, as edges between transactions.
    pub(super) fn cycle(&self, state: &Reachability, last: usize) -> Vec<OrderEdge> {
        let link = state.links[last];
        let mut steps = vec![(link.from, link.to, Some(last))];
        steps.extend(self.path(state, link.to, link.from, last));
        let edges = steps.into_iter().map(|(from, to, index)| OrderEdge {
            from: self.txns[self.txn_of(from) as usize],
            to: self.txns[self.txn_of(to) as usize],
            why: match index.map_or(OrderReason::Order, |index| state.links[index].why) {
                OrderReason::Missed(key, writer) => {
                    OrderReason::Missed(key, self.txns[writer as usize])
                }
                OrderReason::Wrote(key, reader) => {
                    OrderReason::Wrote(key, reader.map(|reader| self.txns[reader as usize]))
                }
                why => why,
            },
        });
        edges.filter(|step| step.from != step.to).collect()
    }

    /// Marks the transactions of the cycle and, recursively, of the paths that forced its edges.
    pub(super) fn support(&self, state: &Reachability, last: usize, needed: &mut [bool]) {
        let mut seen = vec![false; state.links.len()];
        let link = state.links[last];
        let mut open: Vec<(u32, u32, usize)> = vec![(link.to, link.from, last)];
        let mut links = vec![last];
        loop {
            if let Some((from, to, until)) = open.pop() {
                for point in [from, to] {
                    needed[self.txn_of(point) as usize] = true;
                }
                for (a, b, index) in self.path(state, from, to, until) {
                    for point in [a, b] {
                        needed[self.txn_of(point) as usize] = true;
                    }
                    links.extend(index);
                }
            } else if let Some(index) = links.pop() {
                if std::mem::replace(&mut seen[index], true) {
                    continue;
                }
                let link = state.links[index];
                for point in [link.from, link.to] {
                    needed[self.txn_of(point) as usize] = true;
                }
                if let OrderReason::Missed(_, writer) = link.why {
                    needed[writer as usize] = true;
                }
                if let Some((from, to)) = link.because {
                    open.push((from, to, index));
                }
            } else {
                return;
            }
        }
    }
}
