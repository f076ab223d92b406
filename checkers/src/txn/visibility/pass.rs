//! Propagates the visible length of each list through the visibility graph, a few keys per pass.

use harness_core::verdict::{Budget, Exhausted};

use super::{
    super::{graph::node, input::NONE},
    ComponentOps,
    ways::{MissedAppend, VisibilityGraph},
};

/// Keys per pass.
const LANES: usize = 8;
const NO_LANE: u8 = u8::MAX;
/// Nodes that all passes together may visit.
const WORK_LIMIT: usize = 2_000_000_000;
/// Violating reads to collect as candidates for a short cycle.
const MISSED_LIMIT: usize = 32;

/// By lane: the list length that a read must at least return.
type VisibleLengths = [u32; LANES];

pub(super) enum PassOutcome {
    /// Violating reads, possibly not all. Empty if there are none.
    Missed(Vec<MissedAppend>),
    /// The work limit was reached, or visibility is cyclic.
    GaveUp,
}

/// Work done so far.
#[derive(Default)]
pub(super) struct PassWork(usize);

pub(super) struct VisibilityPass<'g> {
    group: &'g ComponentOps<'g>,
    ways: &'g VisibilityGraph,
    /// Visibility is not transitive (read atomic).
    direct: bool,
    missed: Vec<MissedAppend>,
}

/// A key's range in the topological order: from its first append to the last read that may miss one.
struct KeySpan {
    low: u32,
    high: u32,
    key: u32,
}

impl<'g> VisibilityPass<'g> {
    pub fn new(group: &'g ComponentOps<'g>, ways: &'g VisibilityGraph, direct: bool) -> Self {
        Self {
            group,
            ways,
            direct,
            missed: Vec::new(),
        }
    }

    /// Checks all keys, stopping early at `MISSED_LIMIT` violations.
    pub fn run(
        mut self,
        work: &mut PassWork,
        budget: &dyn Budget,
    ) -> Result<PassOutcome, Exhausted> {
        // An incomplete topological order means a cycle, which is a more severe anomaly.
        if self.ways.sequence.len() < self.ways.graph.len() {
            return Ok(PassOutcome::GaveUp);
        }
        let mut spans = self.spans();
        spans.sort_unstable_by_key(|span| (span.low, span.high));
        let mut lanes = vec![NO_LANE; self.group.keys.len()];
        for few in spans.chunks(LANES) {
            let low = few.iter().map(|span| span.low).min().unwrap_or(0) as usize;
            let high = few.iter().map(|span| span.high).max().unwrap_or(0) as usize;
            budget.spend(((high - low + 1) * size_of::<VisibleLengths>()) as u64)?;
            work.0 += high - low + 1;
            if work.0 > WORK_LIMIT && self.missed.is_empty() {
                return Ok(PassOutcome::GaveUp);
            }
            for (lane, span) in (0..).zip(few) {
                lanes[span.key as usize] = lane;
            }
            self.pass(&lanes, low, high);
            for span in few {
                lanes[span.key as usize] = NO_LANE;
            }
            if self.missed.len() >= MISSED_LIMIT {
                break;
            }
        }
        Ok(PassOutcome::Missed(self.missed))
    }

    fn spans(&self) -> Vec<KeySpan> {
        let group = self.group;
        let keys = group.keys.len();
        let (mut low, mut high, mut end) = (vec![NONE; keys], vec![0; keys], vec![0; keys]);
        for txn in 0..node(group.txns.len()) {
            for reach in group.reaches(txn) {
                let key = reach.key as usize;
                low[key] = low[key].min(self.ways.position[txn as usize]);
                end[key] = end[key].max(reach.end);
            }
        }
        for txn in 0..node(group.txns.len()) {
            let may_miss = |read: &&super::ListRead| read.length < end[read.key as usize];
            for read in group.reads(txn).iter().filter(may_miss) {
                let high = &mut high[read.key as usize];
                *high = self.ways.position[txn as usize].max(*high);
            }
        }
        let all = (0..node(keys)).map(|key| KeySpan {
            low: low[key as usize],
            high: high[key as usize],
            key,
        });
        all.filter(|span| span.low < span.high).collect()
    }

    fn pass(&mut self, lanes: &[u8], low: usize, high: usize) {
        let transactions = node(self.group.txns.len());
        let mut known = vec![VisibleLengths::default(); high - low + 1];
        for position in low..=high {
            let at = self.ways.sequence[position];
            let mut out = known[position - low];
            if at < transactions {
                self.check_reads(at, lanes, &out);
                if self.direct {
                    out = VisibleLengths::default();
                }
                for reach in self.group.reaches(at) {
                    if let Some(known) = out.get_mut(lanes[reach.key as usize] as usize) {
                        *known = reach.end.max(*known);
                    }
                }
            }
            if out == VisibleLengths::default() {
                continue;
            }
            for (to, _) in self.ways.graph.edges(at) {
                let to = self.ways.position[to as usize] as usize;
                if let Some(known) = known.get_mut(to - low) {
                    for (known, more) in known.iter_mut().zip(out) {
                        *known = more.max(*known);
                    }
                }
            }
        }
    }

    fn check_reads(&mut self, txn: u32, lanes: &[u8], known: &VisibleLengths) {
        for read in self.group.reads(txn) {
            let known = known.get(lanes[read.key as usize] as usize);
            if known.is_some_and(|known| *known > read.length) {
                self.missed.push(MissedAppend {
                    txn,
                    key: read.key,
                    length: read.length,
                });
            }
        }
    }
}
