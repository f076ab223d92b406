//! Finds and classifies the cycles of the dependency graph.
//!
//! All cycles lie within strongly connected components of the whole graph, so a history without any is judged
//! by one pass. Within a component each question is about existence and has an exact answer:
//!
//! - **G0**, **G1c**: a component of the graph that has only those edges;
//! - **G-single**: an anti-dependency whose target leads back to its source without another one
//!   ([`super::single`]);
//! - **G-nonadjacent**: a component of the product with "was the last edge an anti-dependency?", where such
//!   an edge may not follow another. A closed walk that visits a node twice splits in two, and one of the
//!   halves still has no two adjacent ones; so the walk exists exactly if a cycle does (it is what snapshot
//!   isolation forbids: Cerone and Gotsman 2016);
//! - **G2-item**: an anti-dependency within a component.
//!
//! The search uses data dependencies first, then adds process order, then real time. Anomalies implied by an
//! earlier finding in the same component are skipped: no G1c after a G0. A separate, bounded search
//! ([`super::paths`]) finds a short cycle for the witness and never affects the verdict.

use harness_core::{
    order::OrderBy,
    verdict::{Budget, Exhausted},
};

use super::{
    anomaly::{Anomaly, CycleClass, Order},
    graph::{ALL, EdgeKinds, Graph, PASS, node},
    paths::{self, PathEdge},
    scc::{Components, components},
    single::{self, Single},
};

pub(super) struct FoundCycle {
    pub anomaly: Anomaly,
    /// Its edges in order, each from the end of the one before; empty if the search for a short one gave up.
    pub steps: Vec<PathEdge>,
    /// Transactions of the component that it lies in.
    pub among: Vec<u32>,
}

/// The result of the cycle search.
#[derive(Default)]
pub(super) struct Cycles {
    /// One for each kind in each component.
    pub found: Vec<FoundCycle>,
    /// Number of components.
    pub components: usize,
    /// Transactions in the largest component.
    pub largest: usize,
    /// Whether a G-single search hit its limit. Such cycles are then reported as G-nonadjacent.
    pub singles_undecided: bool,
}

impl Cycles {
    /// Components: the transactions of each.
    pub fn all(&self) -> Vec<&[u32]> {
        self.among(|_| true)
    }

    /// The components in which there is, or may be, a cycle with one anti-dependency.
    pub fn with_single(&self) -> Vec<&[u32]> {
        self.among(|anomaly| match anomaly {
            Anomaly::Cycle(_, CycleClass::GSingle) => true,
            Anomaly::Cycle(_, CycleClass::GNonadjacent) => self.singles_undecided,
            _ => false,
        })
    }

    /// G-single, if it could not be excluded: more models forbid it than G-nonadjacent.
    pub fn undecided(&self) -> Option<Anomaly> {
        let single = Anomaly::Cycle(Order::Plain, CycleClass::GSingle);
        self.singles_undecided.then_some(single)
    }

    fn among(&self, counts: impl Fn(Anomaly) -> bool) -> Vec<&[u32]> {
        let found = self.found.iter().filter(|found| counts(found.anomaly));
        let mut components: Vec<&[u32]> = found.map(|found| &*found.among).collect();
        // The findings of one component are adjacent.
        components.dedup();
        components
    }
}

/// A component, with renumbered nodes.
struct Subgraph {
    graph: Graph,
    /// Nodes of the whole graph.
    nodes: Vec<u32>,
    /// How many of them are transactions: they come first.
    transactions: u32,
}

/// Finds the cycles under each of `orders`. The first `transactions` nodes are transactions.
pub(super) fn search(
    graph: &Graph,
    transactions: usize,
    orders: &[Order],
    budget: &dyn Budget,
) -> Result<Cycles, Exhausted> {
    budget.spend(graph.memory_bytes())?;
    let mut cycles = Cycles::default();
    let groups = groups(graph, orders);
    let mut scratch = vec![u32::MAX; graph.len()];
    cycles.components = groups.len();
    for nodes in groups {
        budget.spend(2 * graph.memory_bytes())?;
        let real = nodes.partition_point(|at| (*at as usize) < transactions);
        cycles.largest = cycles.largest.max(real);
        let part = Subgraph {
            graph: graph.part(&nodes, &mut scratch),
            transactions: node(real),
            nodes,
        };
        part.classify(orders, &mut cycles, budget)?;
    }
    Ok(cycles)
}

/// Nodes of each component by the data and these orders.
pub(super) fn groups(graph: &Graph, orders: &[Order]) -> Vec<Vec<u32>> {
    let kinds = orders.iter().fold(0, |kinds, order| {
        kinds | CycleClass::G2Item.base(*order) | order.anti()
    });
    let mut groups = components(graph, kinds).groups();
    groups.order_by_key(|group| group[0]);
    groups
}

impl Subgraph {
    /// Searches for each class of cycle, most severe first.
    fn classify(
        &self,
        orders: &[Order],
        cycles: &mut Cycles,
        budget: &dyn Budget,
    ) -> Result<(), Exhausted> {
        let mut known: Vec<Anomaly> = Vec::new();
        for order in orders.iter().copied() {
            for cycle in CycleClass::ALL {
                let anomaly = Anomaly::Cycle(order, cycle);
                if known.iter().any(|found| found.implies(anomaly)) {
                    continue;
                }
                budget.spend(self.graph.memory_bytes())?;
                let steps = match cycle {
                    CycleClass::G0 | CycleClass::G1c => self.writes_and_reads(cycle.base(order)),
                    CycleClass::GSingle => {
                        match single::search(&self.graph, cycle.base(order), order.anti(), budget)?
                        {
                            Single::Found(steps) => Some(steps),
                            Single::None => None,
                            Single::GaveUp => {
                                cycles.singles_undecided = true;
                                None
                            }
                        }
                    }
                    CycleClass::GNonadjacent => self.nonadjacent(order, &known),
                    CycleClass::G2Item => self.any(order),
                };
                if let Some(steps) = steps {
                    known.push(anomaly);
                    cycles.found.push(FoundCycle {
                        anomaly,
                        steps: self.to_global(&steps),
                        among: self.nodes[..self.transactions as usize].to_vec(),
                    });
                }
            }
        }
        Ok(())
    }

    fn to_global(&self, steps: &[PathEdge]) -> Vec<PathEdge> {
        paths::between_transactions(steps, self.transactions)
            .into_iter()
            .map(|step| PathEdge {
                from: self.nodes[step.from as usize],
                to: self.nodes[step.to as usize],
                kind: step.kind,
            })
            .collect()
    }

    fn writes_and_reads(&self, kinds: EdgeKinds) -> Option<Vec<PathEdge>> {
        let parts = components(&self.graph, kinds);
        let smallest = parts.groups().into_iter().min_by_key(Vec::len)?;
        let inside = |from, to| parts.together(from, to);
        let starts = smallest.iter().filter(|at| **at < self.transactions);
        Some(
            paths::shortest_through(&self.graph, kinds, starts.copied(), &inside)
                .unwrap_or_default(),
        )
    }

    /// Cycles without adjacent anti-dependencies. If there are worse ones, that closed walk may be one of
    /// them.
    fn nonadjacent(&self, order: Order, known: &[Anomaly]) -> Option<Vec<PathEdge>> {
        let worse = known.iter().any(
            |found| matches!(found, Anomaly::Cycle(_, cycle) if *cycle < CycleClass::GNonadjacent),
        );
        let (base, anti) = (CycleClass::GNonadjacent.base(order), order.anti());
        let size = node(self.graph.len());
        let product = Graph::build(2 * self.graph.len(), |edges| {
            for from in 0..size {
                for (to, kind) in self.graph.edges(from) {
                    if kind & PASS != 0 {
                        edges.add(from, to, kind);
                        edges.add(from + size, to + size, kind);
                    } else if kind & base != 0 {
                        edges.add(from, to, kind);
                        edges.add(from + size, to, kind);
                    } else if kind & anti != 0 {
                        edges.add(from, to + size, kind);
                    }
                }
            }
        });
        let parts = components(&product, ALL);
        let starts: Vec<u32> = (size..2 * size)
            .filter(|at| at - size < self.transactions && in_cycle(&parts, *at))
            .collect();
        // An anti-dependency may lead into a fan and on to a transaction, so one of these is a transaction.
        if starts.is_empty() {
            return None;
        }
        let inside = |from, to| parts.together(from, to);
        let walk = paths::shortest_through(&product, ALL, starts.into_iter(), &inside);
        let steps: Vec<PathEdge> = walk
            .unwrap_or_default()
            .into_iter()
            .map(|step| PathEdge {
                from: step.from % size,
                to: step.to % size,
                kind: step.kind,
            })
            .collect();
        let cycle = paths::without_repeats(&steps, self.transactions, anti);
        if worse && paths::count_anti(&cycle, anti) < 2 {
            return None;
        }
        Some(cycle)
    }

    fn any(&self, order: Order) -> Option<Vec<PathEdge>> {
        let kinds = CycleClass::G2Item.base(order) | order.anti();
        let parts = components(&self.graph, kinds);
        let mut anti = Vec::new();
        for from in 0..node(self.graph.len()) {
            for (to, kind) in self.graph.edges(from) {
                if kind & order.anti() != 0 && parts.together(from, to) {
                    anti.push(PathEdge { from, to, kind });
                }
            }
        }
        if anti.is_empty() {
            return None;
        }
        let inside = |_: &PathEdge, from, to| parts.together(from, to);
        Some(paths::shortest_closing(&self.graph, kinds, &anti, &inside).unwrap_or_default())
    }
}

fn in_cycle(parts: &Components, at: u32) -> bool {
    parts.size[parts.of[at as usize] as usize] > 1
}
