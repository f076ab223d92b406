//! Orders unread appends where the verdict depends on them.
//!
//! Unread appends follow the read ones in an unknown order. In an acyclic graph, any topological order will
//! do. Snapshot isolation and similar models allow some cycles, and there both orders of two unread appends
//! to one key may create a forbidden cycle:
//!
//! ```text
//! T1  r y [], append x 1, append z 1        each missed what the other appended, which is allowed;
//! T2  r z [], append x 2, append y 1        but of two that append to x one must have seen the other
//! ```
//!
//! Only pairs within a component matter; others follow the order of components. A few orders are tried, and
//! one without a forbidden cycle proves the model. Otherwise each pair is tried both ways: if one way fails,
//! the other is fixed, and if both fail, the model is violated. Any other case is undecided.

use std::collections::BTreeMap;

use harness_core::verdict::{Budget, Exhausted};

use super::{
    anomaly::{Anomaly, CycleClass, Order},
    cycles,
    findings::{key, name},
    graph::{ALL, Graph, PASS, WW, node},
    input::{NONE, Transactions},
    lists::Lists,
    model::ConsistencyModel,
    paths::{self, PathEdge},
};

/// The transactions of one component with unread appends to one key.
pub(super) struct UnreadGroup {
    key: u32,
    txns: Vec<u32>,
}

/// Groups the unread appends by component and key.
pub(super) fn together(lists: &Lists, components: &[&[u32]]) -> Vec<UnreadGroup> {
    let mut all = Vec::new();
    for component in components {
        let mut by_key: BTreeMap<u32, Vec<u32>> = BTreeMap::new();
        for txn in component.iter().copied() {
            for index in lists.txns.step_range(txn) {
                let step = lists.txns.step(index);
                if step.write && lists.position[lists.last[index] as usize] == NONE {
                    by_key.entry(step.key).or_default().push(txn);
                }
            }
        }
        for (key, mut txns) in by_key {
            txns.dedup();
            if txns.len() > 1 {
                all.push(UnreadGroup { key, txns });
            }
        }
    }
    all
}

/// Orders that are tried.
pub(super) const TRIES: usize = 3;

/// The ww edges of attempt `tried`: completion order, invocation order, or reverse invocation order.
pub(super) fn ordered(txns: &Transactions, all: &[UnreadGroup], tried: usize) -> Vec<(u32, u32)> {
    let mut before = Vec::new();
    for together in all {
        let mut order = together.txns.clone();
        match tried {
            0 => order.sort_by_key(|txn| txns.completed_index[*txn as usize]),
            1 => {}
            _ => order.reverse(),
        }
        before.extend(order.windows(2).map(|pair| (pair[0], pair[1])));
    }
    before
}

/// The message for an undecided order.
pub(super) fn why(txns: &Transactions, all: &[UnreadGroup]) -> Option<String> {
    let first = all.first()?;
    let txn_name = |at: usize| name(&txns.operation(first.txns[at]));
    Some(format!(
        "the verdict depends on which of {} and {} appended to {} first, and neither append was read",
        txn_name(0),
        txn_name(1),
        key(&txns.key(first.key))
    ))
}

/// Two transactions that appended to one key, of which neither can have been first.
pub(super) struct NeitherFirst {
    /// The anomaly that both orders imply.
    pub anomaly: Anomaly,
    pub key: u32,
    pub txns: [u32; 2],
    /// A path from one to the other and back, without the ww edge between them.
    pub steps: Vec<PathEdge>,
    /// All transactions that the proof uses.
    pub among: Vec<u32>,
}

/// Edges that all searches for cycles may visit together.
const WORK_LIMIT: usize = 100_000_000;

/// Looks for two such transactions in a graph whose first nodes are transactions.
pub(super) fn neither_first(
    graph: &Graph,
    all: &[UnreadGroup],
    (txns, model, orders): (&Transactions, ConsistencyModel, &[Order]),
    budget: &dyn Budget,
) -> Result<Option<NeitherFirst>, Exhausted> {
    let mut index = vec![u32::MAX; graph.len()];
    let mut work = WORK_LIMIT;
    for nodes in cycles::groups(graph, orders) {
        let local = |txn: &u32| nodes.binary_search(txn).ok().map(node);
        let groups = all.iter().map(|together| {
            let members: Vec<u32> = together.txns.iter().filter_map(local).collect();
            (together.key, members)
        });
        let groups: Vec<(u32, Vec<u32>)> =
            groups.filter(|(_, members)| members.len() > 1).collect();
        if groups.is_empty() {
            continue;
        }
        let mut component = Component {
            graph: graph.part(&nodes, &mut index),
            transactions: node(nodes.partition_point(|at| (*at as usize) < txns.len())),
            model,
            orders,
            before: Vec::new(),
            walks: Vec::new(),
            anomalies: Vec::new(),
            among: Vec::new(),
        };
        component.find_walks();
        let pairs = groups.iter().flat_map(|(key, members)| {
            let firsts = members.iter().enumerate();
            firsts.flat_map(move |(at, first)| {
                let others = members[at + 1..].iter();
                others.map(move |second| (*key, *first, *second))
            })
        });
        // The number of pairs is quadratic, so collect only as many as the work limit allows.
        let pairs = pairs.take(work / component.pair_cost()).collect();
        if let Some(mut found) = component.decide(pairs, &mut work, budget)? {
            let whole = |at: &mut u32| *at = nodes[*at as usize];
            found.txns.iter_mut().for_each(whole);
            found.among.iter_mut().for_each(whole);
            for step in &mut found.steps {
                (step.from, step.to) = (nodes[step.from as usize], nodes[step.to as usize]);
            }
            return Ok(Some(found));
        }
    }
    Ok(None)
}

/// The product graph for one class of forbidden cycle. Node `n + size` is node `n` after an anti-dependency,
/// which no other may follow at all ([`Cycle::GSingle`]) or directly ([`Cycle::GNonadjacent`]).
struct Walks {
    order: Order,
    cycle: CycleClass,
    graph: Graph,
}

/// A cycle that the model forbids.
struct Forbidden {
    order: Order,
    cycle: CycleClass,
    steps: Vec<PathEdge>,
}

/// A renumbered component and the append orders inferred so far.
struct Component<'m> {
    graph: Graph,
    /// How many of its nodes are transactions: they come first.
    transactions: u32,
    model: ConsistencyModel,
    orders: &'m [Order],
    /// Inferred ww edges, whose reverse would close a forbidden cycle.
    before: Vec<(u32, u32)>,
    /// A product graph per forbidden class of cycle, including `before`.
    walks: Vec<Walks>,
    /// The classes of the cycles that justify `before`; `among` has their transactions.
    anomalies: Vec<(Order, CycleClass)>,
    among: Vec<u32>,
}

impl Component<'_> {
    fn find_walks(&mut self) {
        let mut all = Vec::new();
        for order in self.orders.iter().copied() {
            for cycle in [CycleClass::GSingle, CycleClass::GNonadjacent] {
                if self.model.forbids(Anomaly::Cycle(order, cycle)) {
                    let graph = self.walks(order, cycle);
                    all.push(Walks {
                        order,
                        cycle,
                        graph,
                    });
                }
            }
        }
        self.walks = all;
    }

    fn walks(&self, order: Order, cycle: CycleClass) -> Graph {
        let size = node(self.graph.len());
        let (base, anti) = (cycle.base(order), order.anti());
        // The target's offset for a non-rw edge that follows an rw edge.
        let behind = match cycle {
            CycleClass::GNonadjacent => 0,
            _ => size,
        };
        Graph::build(2 * self.graph.len(), |edges| {
            for from in 0..size {
                for (to, kind) in self.graph.edges(from) {
                    if kind & PASS != 0 {
                        edges.add(from, to, kind);
                        edges.add(from + size, to + size, kind);
                    } else if kind & base != 0 {
                        edges.add(from, to, kind);
                        edges.add(from + size, to + behind, kind);
                    } else if kind & anti != 0 {
                        edges.add(from, to + size, kind);
                    }
                }
            }
            for (first, second) in &self.before {
                edges.add(*first, *second, WW);
                edges.add(first + size, second + behind, WW);
            }
        })
    }

    /// An upper bound on the edges visited to order one pair, including rebuilding the graphs.
    fn pair_cost(&self) -> usize {
        let edges = self.walks.iter().map(|walks| walks.graph.edge_count());
        (5 * edges.sum::<usize>()).max(1)
    }

    fn decide(
        mut self,
        mut pairs: Vec<(u32, u32, u32)>,
        work: &mut usize,
        budget: &dyn Budget,
    ) -> Result<Option<NeitherFirst>, Exhausted> {
        loop {
            let mut left = Vec::new();
            let open = pairs.len();
            for (key, first, second) in pairs {
                budget.spend(self.graph.memory_bytes())?;
                let Some(less) = work.checked_sub(self.pair_cost()) else {
                    return Ok(None);
                };
                *work = less;
                let forward = self.forbidden(first, second);
                let backward = self.forbidden(second, first);
                match (forward, backward) {
                    (None, None) => left.push((key, first, second)),
                    (Some(found), None) => self.follows(&found, (second, first)),
                    (None, Some(found)) => self.follows(&found, (first, second)),
                    (Some(forward), Some(backward)) => {
                        self.rests_on(&forward);
                        self.rests_on(&backward);
                        let found = [forward, backward];
                        return Ok(Some(self.neither(key, [first, second], found)));
                    }
                }
            }
            if left.len() == open {
                return Ok(None);
            }
            pairs = left;
        }
    }

    /// The forbidden cycle, if any, that a ww edge from `first` to `second` would close.
    fn forbidden(&self, first: u32, second: u32) -> Option<Forbidden> {
        let size = node(self.graph.len());
        self.walks.iter().find_map(|walks| {
            let begin = |from| PathEdge {
                from,
                to: second,
                kind: WW,
            };
            let begins = [begin(first), begin(first + size)];
            let walk = paths::shortest_closing(&walks.graph, ALL, &begins, &|_, _, _| true)?;
            let steps: Vec<PathEdge> = walk
                .into_iter()
                .map(|step| PathEdge {
                    from: step.from % size,
                    to: step.to % size,
                    kind: step.kind,
                })
                .collect();
            Some(Forbidden {
                order: walks.order,
                cycle: walks.cycle,
                steps: paths::without_repeats(&steps, self.transactions, walks.order.anti()),
            })
        })
    }

    fn follows(&mut self, found: &Forbidden, before: (u32, u32)) {
        self.rests_on(found);
        self.before.push(before);
        self.find_walks();
    }

    fn rests_on(&mut self, found: &Forbidden) {
        self.anomalies.push((found.order, found.cycle));
        self.among.extend(found.steps.iter().map(|step| step.from));
        self.among.sort_unstable();
        self.among.dedup();
    }

    fn neither(
        self,
        key: u32,
        txns: [u32; 2],
        [forward, backward]: [Forbidden; 2],
    ) -> NeitherFirst {
        let [first, second] = txns;
        // Without their assumed ww edges, the two cycles join into one.
        let there = without(&backward.steps, (second, first));
        let back = without(&forward.steps, (first, second));
        let orders = self.anomalies.iter().map(|(order, _)| *order);
        let order = orders.max().unwrap_or(Order::Plain);
        let single = |(_, cycle): &(Order, CycleClass)| *cycle == CycleClass::GSingle;
        NeitherFirst {
            anomaly: match self.anomalies.iter().all(single) {
                true => Anomaly::NoViewOrder(order),
                false => Anomaly::NoSnapshotOrder(order),
            },
            key,
            txns,
            steps: [there, back].concat(),
            among: self.among,
        }
    }
}

/// The cycle without the ww edge `from → to`, starting at `to`.
fn without(cycle: &[PathEdge], (from, to): (u32, u32)) -> Vec<PathEdge> {
    let is_it = |step: &PathEdge| step.kind & WW != 0 && (step.from, step.to) == (from, to);
    let at = cycle.iter().position(is_it);
    at.map_or_else(Vec::new, |at| [&cycle[at + 1..], &cycle[..at]].concat())
}
