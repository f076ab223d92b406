//! Decides read atomic and causal consistency on lists.
//!
//! A G-single rules out snapshot isolation but not these models, which depend on visibility. See Cerone,
//! Bernardi and Gotsman (CONCUR 2015), who name the anomalies, and Biswas and Enea (OOPSLA 2019). Suppose T3
//! reads x and misses an append of T2:
//!
//! | model | forbidden if | anomaly |
//! | --- | --- | --- |
//! | read-atomic | T3 observed another write of T2 | fractured read |
//! | causal | a path of wr edges leads from T2 to T3 | causality violation |
//! | `strong-session-` variants | as above, with session order counted as visibility | suffix `-process` |
//!
//! ```text
//! T2  append x 1, append y 1 ───┐ saw        T2  append x 1
//! T3  r y [1], r x []  ◀────────┘            T1  r x [1], append y 1         T3  r y [1], r x []
//! ```
//!
//! Properties:
//! - A read observes the writers of all its elements; an append observes nothing. A list thus behaves like
//!   one register per element, and the session models equal the levels of [`super::weak`] on those registers.
//! - The check is exact. Without a G1c, visibility agrees with the order of appends, and any commit order
//!   that respects both explains all reads. Unread appends come last, in any order that respects visibility.
//! - Every violation lies in a component with a G-single, so only those are searched.
//!
//! The algorithm sorts the visibility graph topologically and makes one pass per eight keys, propagating the
//! latest visible append to each. Appends are chained, so the graph is linear in the number of steps. Beyond
//! a fixed work limit the model stays undecided.

mod pass;
mod ways;

use harness_core::verdict::{Budget, Exhausted};

use super::{
    anomaly::{Anomaly, Order},
    cycles::FoundCycle,
    explain,
    findings::Findings,
    input::NONE,
    lists::Lists,
    model::ConsistencyModel,
};
use pass::{PassOutcome, VisibilityPass};
use ways::VisibilityGraph;

/// The visibility anomalies, most severe first.
const KINDS: [Anomaly; 4] = [
    Anomaly::FracturedRead(Order::Plain),
    Anomaly::CausalityViolation(Order::Plain),
    Anomaly::FracturedRead(Order::Process),
    Anomaly::CausalityViolation(Order::Process),
];

/// The outcome of a search that follows the cycle search.
#[derive(Default)]
pub(super) struct ModelDecision {
    /// The model that was fully checked.
    pub decided: Option<ConsistencyModel>,
    /// Why the search was inconclusive.
    pub undecided: Option<String>,
}

/// Searches `components`, those with a G-single, for the visibility anomalies relevant to `model`.
pub(super) fn decide(
    lists: &Lists,
    model: ConsistencyModel,
    components: &[&[u32]],
    findings: &mut Findings,
    budget: &dyn Budget,
) -> Result<ModelDecision, Exhausted> {
    let Some(decided) = model.visibility_model() else {
        return Ok(ModelDecision::default());
    };
    let mut work = pass::PassWork::default();
    for component in components {
        let group = ComponentOps::new(lists, component);
        let mut known: Vec<Anomaly> = Vec::new();
        for anomaly in kinds(decided) {
            if known.iter().any(|found| found.implies(anomaly)) {
                continue;
            }
            let ways = VisibilityGraph::new(&group, with_sessions(anomaly), budget)?;
            let direct = matches!(anomaly, Anomaly::FracturedRead(_));
            match VisibilityPass::new(&group, &ways, direct).run(&mut work, budget)? {
                PassOutcome::GaveUp => {
                    return Ok(ModelDecision {
                        decided: None,
                        undecided: Some("the visibility search reached its work limit".to_owned()),
                    });
                }
                PassOutcome::Missed(missed) if missed.is_empty() => {}
                PassOutcome::Missed(missed) => {
                    known.push(anomaly);
                    let found = FoundCycle {
                        anomaly,
                        steps: group.outside(&ways.shortest(&group, &missed)),
                        among: component.to_vec(),
                    };
                    findings.add(anomaly, || explain::cycle(&lists.txns, &found, lists));
                }
            }
        }
    }
    Ok(ModelDecision {
        decided: Some(decided),
        undecided: None,
    })
}

/// The visibility anomalies that a model forbids, most severe first.
pub(super) fn kinds(decided: ConsistencyModel) -> impl Iterator<Item = Anomaly> {
    KINDS.into_iter().filter(move |kind| decided.forbids(*kind))
}

/// Whether the anomaly uses session order.
pub(super) fn with_sessions(anomaly: Anomaly) -> bool {
    matches!(
        anomaly,
        Anomaly::FracturedRead(Order::Process) | Anomaly::CausalityViolation(Order::Process)
    )
}

/// An append that was read. Sorts by key, then by list position.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ObservedAppend {
    key: u32,
    position: u32,
    txn: u32,
}

/// A read of a list.
#[derive(Clone, Copy)]
struct ListRead {
    key: u32,
    /// How many elements it shows.
    length: u32,
    /// The last append of another transaction that it contains, or [`NONE`].
    mark: u32,
}

/// The list length needed to observe an append, or [`NONE`] if it was never read.
#[derive(Clone, Copy)]
struct AppendEnd {
    key: u32,
    end: u32,
}

/// The reads and appends of one component, with renumbered transactions and keys.
struct ComponentOps<'l> {
    lists: &'l Lists,
    /// In the order of invocation.
    txns: &'l [u32],
    /// Keys that the component appends to.
    keys: Vec<u32>,
    marks: Vec<ObservedAppend>,
    /// By transaction: its offsets in `reads` and `reaches`.
    start: Vec<(u32, u32)>,
    reads: Vec<ListRead>,
    reaches: Vec<AppendEnd>,
}

impl<'l> ComponentOps<'l> {
    fn new(lists: &'l Lists, txns: &'l [u32]) -> Self {
        let steps = |txn: u32| {
            let indices = lists.txns.step_range(txn);
            indices.map(|index| (index, lists.txns.step(index)))
        };
        let appended = txns.iter().flat_map(|txn| steps(*txn));
        let appended = appended.filter(|(_, step)| step.write);
        let mut keys: Vec<u32> = appended.map(|(_, step)| step.key).collect();
        keys.sort_unstable();
        keys.dedup();
        let mut group = Self {
            lists,
            txns,
            keys,
            marks: Vec::new(),
            start: vec![(0, 0)],
            reads: Vec::new(),
            reaches: Vec::new(),
        };
        for (txn, global) in (0_u32..).zip(txns) {
            for (index, step) in steps(*global).filter(|(_, step)| step.write) {
                let key = group.key(step.key).unwrap_or(NONE);
                let position = lists.position[lists.last[index] as usize];
                if position != NONE {
                    group.marks.push(ObservedAppend { key, position, txn });
                }
                let end = position.saturating_add(1);
                group.reaches.push(AppendEnd { key, end });
            }
            group
                .start
                .push((0, super::graph::node(group.reaches.len())));
        }
        group.marks.sort_unstable();
        for (txn, global) in txns.iter().enumerate() {
            for (index, step) in steps(*global).filter(|(_, step)| !step.write) {
                let (Some(key), length) = (group.key(step.key), lists.version[index]) else {
                    continue;
                };
                if length != NONE {
                    let mark = group.last_mark(txn, key, length);
                    group.reads.push(ListRead { key, length, mark });
                }
            }
            group.start[txn + 1].0 = super::graph::node(group.reads.len());
        }
        group
    }

    fn key(&self, key: u32) -> Option<u32> {
        let found = self.keys.binary_search(&key).ok();
        found.map(super::graph::node)
    }

    /// The last foreign append in a list prefix. Own appends are at the end, or else there is a `G0` or
    /// `internal` anomaly.
    fn last_mark(&self, txn: usize, key: u32, length: u32) -> u32 {
        let shown = |mark: &ObservedAppend| (mark.key, mark.position) < (key, length);
        let mut behind = self.marks.partition_point(shown);
        while let Some(last) = behind.checked_sub(1) {
            let mark = self.marks[last];
            if mark.key != key {
                return NONE;
            }
            if mark.txn as usize != txn {
                return super::graph::node(last);
            }
            behind = last;
        }
        NONE
    }

    fn reads(&self, txn: u32) -> &[ListRead] {
        let at = txn as usize;
        &self.reads[self.start[at].0 as usize..self.start[at + 1].0 as usize]
    }

    fn reaches(&self, txn: u32) -> &[AppendEnd] {
        let at = txn as usize;
        &self.reaches[self.start[at].1 as usize..self.start[at + 1].1 as usize]
    }

    fn outside(&self, steps: &[super::paths::PathEdge]) -> Vec<super::paths::PathEdge> {
        let txn = |at: u32| self.txns[at as usize];
        let outside = |step: &super::paths::PathEdge| super::paths::PathEdge {
            from: txn(step.from),
            to: txn(step.to),
            kind: step.kind,
        };
        steps.iter().map(outside).collect()
    }
}
