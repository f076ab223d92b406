//! Finds anomalies: first the cycles of the dependency graph, then the searches for cases they leave
//! undecided.

use harness_core::verdict::{Budget, Exhausted};

use super::{
    anomaly::{Anomaly, Order},
    cycles::{self, Cycles, FoundCycle},
    explain::{self, DisplayCycle, OrderEvidence, VersionInfo},
    findings::Findings,
    graph::{self, EdgeKinds, Edges, Graph},
    initial::Initial,
    input::{DataType, Transactions},
    list_anomalies,
    lists::Lists,
    model::ConsistencyModel,
    register_anomalies,
    registers::Registers,
    settle, unread, visibility,
    weak::adapter::{self, AnomalySearch},
};
use crate::parallel;

pub(super) struct Analysis {
    pub findings: Findings,
    pub edges: usize,
    pub cycles: Cycles,
    /// Why the order of unread appends is undecided; matters only to models that need a version order.
    pub unread: Option<String>,
    /// A partially checked model that a dedicated search decided for this history.
    pub decided: Option<ConsistencyModel>,
    /// The assumed initial register values, as a message.
    pub assumed: Option<String>,
    /// Why the analysis is inconclusive.
    pub undecided: Option<String>,
}

impl Analysis {
    /// Whether something was found that the model forbids.
    pub fn violates(&self, model: ConsistencyModel) -> bool {
        let mut kinds = self.findings.counts();
        kinds.any(|(anomaly, _)| model.forbids(anomaly))
    }

    /// All anomalies that were found or could not be excluded.
    fn possible_anomalies(&self) -> Vec<Anomaly> {
        let kinds = self.findings.counts().map(|(kind, _)| kind);
        kinds.chain(self.cycles.undecided()).collect()
    }

    /// Whether the model holds for certain.
    pub fn proves(&self, model: ConsistencyModel) -> bool {
        let in_order = self.unread.is_none();
        model.holds(&self.possible_anomalies(), self.decided, in_order) && self.undecided.is_none()
    }

    /// The last resort for large register histories: the algorithms of `weak-isolation`.
    fn decide_by_sessions(
        &mut self,
        registers: Registers,
        model: ConsistencyModel,
        threads: usize,
        budget: &dyn Budget,
    ) {
        let Some(nearest) = model.visibility_model() else {
            return;
        };
        // Its absence implies that of the other kinds that the model forbids.
        let Some(anomaly) = visibility::kinds(nearest).last() else {
            return;
        };
        match adapter::find(anomaly, registers, threads, budget) {
            Ok(AnomalySearch::Absent) if nearest.implies(model) => {
                (self.decided, self.undecided) = (Some(nearest), None);
            }
            Ok(AnomalySearch::Found(witness)) if model.forbids(anomaly) => {
                self.findings.add(anomaly, || *witness);
                self.undecided = None;
            }
            Ok(_) => {}
            Err(limit) => {
                self.undecided = Some(format!("{limit} while looking for a commit order"))
            }
        }
    }
}

pub(super) fn analyze(
    txns: Transactions,
    initial: Initial,
    model: ConsistencyModel,
    threads: usize,
    budget: &dyn Budget,
) -> Result<Analysis, Exhausted> {
    match txns.shape {
        DataType::Lists => analyze_lists(Lists::new(txns), model, threads, budget),
        DataType::Registers => {
            analyze_registers(Registers::new(txns, initial), model, threads, budget)
        }
    }
}

fn analyze_lists(
    lists: Lists,
    model: ConsistencyModel,
    threads: usize,
    budget: &dyn Budget,
) -> Result<Analysis, Exhausted> {
    let orders = &model.orders();
    let known = DependencyInput {
        txns: &lists.txns,
        took_effect: &lists.took_effect,
        data: &|edges: &mut Edges| lists.edges(edges),
        versions: &lists,
        threads,
    };
    let faults = |findings: &mut Findings| list_anomalies::find(&lists, findings);
    let mut analysis = known.analyze(&faults, orders, budget)?;
    if analysis.violates(model) {
        return Ok(analysis);
    }
    if !model.holds(&analysis.possible_anomalies(), None, false) {
        match known.unread(&lists, model, (orders, &analysis), budget)? {
            UnreadOrder::Fits => {}
            UnreadOrder::Undecided(why) => analysis.unread = Some(why),
            UnreadOrder::Broken(pair) => {
                let witness = || explain::neither_first(&lists.txns, &pair, &lists);
                analysis.findings.add(pair.anomaly, witness);
                return Ok(analysis);
            }
        }
    }
    if !analysis.proves(model) {
        let singles = analysis.cycles.with_single();
        let findings = &mut analysis.findings;
        let sight = visibility::decide(&lists, model, &singles, findings, budget)?;
        (analysis.decided, analysis.undecided) = (sight.decided, sight.undecided);
    }
    Ok(analysis)
}

fn analyze_registers(
    registers: Registers,
    model: ConsistencyModel,
    threads: usize,
    budget: &dyn Budget,
) -> Result<Analysis, Exhausted> {
    let orders = &model.orders();
    let known = DependencyInput {
        txns: &registers.txns,
        took_effect: &registers.took_effect,
        data: &|edges: &mut Edges| registers.edges(edges),
        versions: &registers,
        threads,
    };
    let faults = |findings: &mut Findings| register_anomalies::find(&registers, findings);
    let mut analysis = known.analyze(&faults, orders, budget)?;
    if !analysis.violates(model) {
        let findings = &mut analysis.findings;
        let settled = settle::decide(&registers, model, findings, budget)?;
        (analysis.decided, analysis.undecided) = (settled.decided, settled.undecided);
    }
    analysis.assumed = registers.initial.assumption(&registers.txns);
    let undecided = !analysis.violates(model) && !analysis.proves(model);
    if undecided && settle::skipped_commits(&registers, model) {
        analysis.decide_by_sessions(registers, model, threads, budget);
    }
    Ok(analysis)
}

impl VersionInfo for Lists {
    fn verb(&self) -> &'static str {
        "appended"
    }

    fn shows(&self) -> &'static str {
        "an old state"
    }

    fn reason(&self, from: u32, to: u32, kind: EdgeKinds) -> Option<(usize, usize)> {
        self.reason(from, to, kind)
    }
}

impl VersionInfo for Registers {
    fn verb(&self) -> &'static str {
        "wrote"
    }

    fn shows(&self) -> &'static str {
        "an old value"
    }

    fn reason(&self, from: u32, to: u32, kind: EdgeKinds) -> Option<(usize, usize)> {
        self.reason(from, to, kind)
    }

    fn evidence(&self, first: usize, second: usize, kind: EdgeKinds) -> Option<OrderEvidence> {
        self.evidence(first, second, kind)
    }

    fn display_cycle(&self, found: &FoundCycle) -> DisplayCycle {
        self.display_cycle(found)
    }
}

/// The result of ordering the unread appends.
enum UnreadOrder {
    /// Some order has no forbidden cycle.
    Fits,
    /// Every order has a forbidden cycle.
    Broken(unread::NeitherFirst),
    /// Not known, for this reason.
    Undecided(String),
}

/// The inputs of the cycle search, common to lists and registers.
struct DependencyInput<'a> {
    txns: &'a Transactions,
    took_effect: &'a [bool],
    /// Adds the ww, wr and rw edges.
    data: &'a dyn Fn(&mut Edges),
    versions: &'a dyn VersionInfo,
    threads: usize,
}

impl DependencyInput<'_> {
    /// Searches for cycles while `faults` finds the non-cycle anomalies.
    fn analyze(
        &self,
        faults: &(dyn Fn(&mut Findings) + Sync),
        orders: &[Order],
        budget: &dyn Budget,
    ) -> Result<Analysis, Exhausted> {
        let txns = self.txns;
        // The two are independent. Merging in a fixed order keeps the result deterministic.
        let (faulty, searched) = parallel::both(
            self.threads,
            || {
                let mut findings = Findings::default();
                faults(&mut findings);
                findings
            },
            || {
                let graph = self.graph(orders, &[]);
                cycles::search(&graph, txns.len(), orders, budget)
                    .map(|cycles| (cycles, graph.edge_count()))
            },
        );
        let (mut findings, (cycles, edges)) = (faulty, searched?);
        for found in &cycles.found {
            findings.add(found.anomaly, || explain::cycle(txns, found, self.versions));
        }
        Ok(Analysis {
            findings,
            edges,
            cycles,
            unread: None,
            decided: None,
            assumed: None,
            undecided: None,
        })
    }

    /// Tries to order the unread appends. Requires that no forbidden anomaly has been found.
    fn unread(
        &self,
        lists: &Lists,
        model: ConsistencyModel,
        (orders, analysis): (&[Order], &Analysis),
        budget: &dyn Budget,
    ) -> Result<UnreadOrder, Exhausted> {
        let together = unread::together(lists, &analysis.cycles.all());
        if together.is_empty() {
            return Ok(UnreadOrder::Fits);
        }
        for tried in 0..unread::TRIES {
            let graph = self.graph(orders, &unread::ordered(self.txns, &together, tried));
            let searched = cycles::search(&graph, self.txns.len(), orders, budget)?;
            let kinds = searched.found.iter().map(|found| found.anomaly);
            let mut worst: Vec<Anomaly> = kinds.chain(searched.undecided()).collect();
            worst.extend(analysis.findings.counts().map(|(kind, _)| kind));
            if model.holds(&worst, None, true) {
                return Ok(UnreadOrder::Fits);
            }
        }
        if model.needs_order() {
            let graph = self.graph(orders, &[]);
            let query = (self.txns, model, orders);
            if let Some(pair) = unread::neither_first(&graph, &together, query, budget)? {
                return Ok(UnreadOrder::Broken(pair));
            }
        }
        Ok(unread::why(self.txns, &together).map_or(UnreadOrder::Fits, UnreadOrder::Undecided))
    }

    /// The dependency graph, with an extra ww edge for each pair in `before`.
    fn graph(&self, orders: &[Order], before: &[(u32, u32)]) -> Graph {
        Graph::build(self.txns.len(), |edges| {
            (self.data)(edges);
            for (first, second) in before {
                edges.add(*first, *second, graph::WW);
            }
            if orders.contains(&Order::Process) {
                self.txns.process_edges(self.took_effect, edges);
            }
            if orders.contains(&Order::Realtime) {
                self.txns.realtime_edges(self.took_effect, edges);
            }
        })
    }
}
