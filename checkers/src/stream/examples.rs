//! Chooses the anomalies that get a witness. One cause often shows in thousands of entries, so not all of them can.
//!
//! A signature is known only if each of its witnesses has the cause of a known defect. An entry for such a defect asks
//! how near the failure was to a fault, what its nodes logged, and how old its data is. So each signature keeps the
//! anomalies that are extreme in these respects. If those have the cause, then so have the anomalies between them.

use std::{collections::BTreeMap, rc::Rc, sync::Arc};

use harness_core::{
    facts::WitnessFacts, fault::FaultRecord, history::Operation, order::OrderBy, verdict::Witness,
};

use crate::words::end_ns;

/// The kind of an anomaly, and its circumstance.
pub type SignatureKey = (&'static str, Option<&'static str>);

/// The culprit's node, and how many faults had begun or ended before the culprit did.
type Situation = (Option<Arc<str>>, usize);

/// Why an anomaly is kept.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Extreme {
    FirstFound,
    OldestData,
    NewestData,
    EarliestIn(Situation),
    LatestIn(Situation),
}

#[derive(Clone)]
pub struct Example {
    pub witness: Witness,
    pub facts: WitnessFacts,
    /// Whether its signature has an example that was found earlier.
    pub is_repetition: bool,
    number: u64,
}

pub struct Examples {
    /// When each fault began and ended, in the order of time.
    fault_edges_ns: Vec<u64>,
    offered_count: u64,
    /// Each example with its rank. An anomaly of a lower rank replaces it.
    kept: BTreeMap<(SignatureKey, Extreme), (u64, Rc<Example>)>,
}

impl Examples {
    pub fn new(faults: &[FaultRecord]) -> Self {
        let edges = faults
            .iter()
            .flat_map(|fault| [fault.asked_ns, fault.heal_asked_ns]);
        let mut fault_edges_ns: Vec<u64> = edges.flatten().collect();
        fault_edges_ns.sort_unstable();
        Self {
            fault_edges_ns,
            offered_count: 0,
            kept: BTreeMap::new(),
        }
    }

    /// The first of the operations has the data, and the last is the culprit. `make` is called only if the anomaly is kept.
    pub fn offer(
        &mut self,
        signature: SignatureKey,
        operations: &[&Operation],
        make: impl FnOnce() -> (Witness, WitnessFacts),
    ) {
        self.offered_count += 1;
        let ranks = self.ranks(operations).into_iter().flatten();
        let won: Vec<_> = ranks
            .map(|(extreme, rank)| ((signature, extreme), rank))
            .filter(|(key, rank)| self.kept.get(key).is_none_or(|(best, _)| rank < best))
            .collect();
        if won.is_empty() {
            return;
        }
        let (witness, facts) = make();
        let example = Rc::new(Example {
            witness,
            facts,
            is_repetition: self.kept.contains_key(&(signature, Extreme::FirstFound)),
            number: self.offered_count,
        });
        for (key, rank) in won {
            self.kept.insert(key, (rank, Rc::clone(&example)));
        }
    }

    fn ranks(&self, operations: &[&Operation]) -> Option<[(Extreme, u64); 5]> {
        let (origin, culprit) = (operations.first()?, operations.last()?);
        let starts_ns = operations.iter().map(|operation| operation.invoked_ns);
        let at_ns = end_ns(culprit);
        let edge_count = self.fault_edges_ns.partition_point(|ns| *ns <= at_ns);
        let situation = || (culprit.node.clone(), edge_count);
        Some([
            (Extreme::FirstFound, self.offered_count),
            (Extreme::OldestData, starts_ns.min()?),
            (Extreme::NewestData, u64::MAX - origin.invoked_ns),
            (Extreme::EarliestIn(situation()), at_ns),
            (Extreme::LatestIn(situation()), u64::MAX - at_ns),
        ])
    }

    /// The first example of each signature, and then the repetitions.
    pub fn finish(self) -> Vec<Example> {
        let mut all: Vec<_> = self.kept.into_values().map(|(_, kept)| kept).collect();
        all.order_by_key(|example| (example.is_repetition, example.number));
        all.dedup_by_key(|example| example.number);
        all.into_iter().map(Rc::unwrap_or_clone).collect()
    }
}
