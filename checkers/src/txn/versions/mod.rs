//! Searches for a version order of registers that has no forbidden cycle.
//!
//! For serializability a transaction is one point. For snapshot isolation it reads at a start point and
//! writes at an end point; these can be ordered exactly if every cycle has two adjacent anti-dependencies
//! (Cerone and Gotsman 2016). Every pair of writes to a key must be ordered, which adds edges:
//!
//! ```text
//! a before b:   end of a ──▶ start of b        and for each reader of a:   its start ──▶ end of b
//! ```
//!
//! 1. *Saturation*: if one orientation of a pair would close a cycle, choose the other, until a fixed point.
//!    A cycle at this stage proves a violation.
//! 2. *Dive*: order the remaining pairs greedily, with one step of lookahead. Non-overlapping writes go
//!    first, in real-time order, which large real histories need; the rest follow in completion order.
//! 3. If the dive fails, branch on the first unordered pair and repeat from step 1. The problem is
//!    NP-complete (Papadimitriou 1979), so beyond a work limit the result is undecided.
//!
//! If a subset of the transactions has no order, neither has the history. Witnesses are therefore minimized
//! by removing one transaction at a time.

mod dive;
mod proof;
mod state;
mod work;

use std::{cmp::Reverse, collections::HashMap};

use super::{
    anomaly::Order,
    registers::{INITIAL, Registers},
    serial,
};
use state::{CycleClosed, Reachability, ReachabilityBuilder};
pub(super) use work::WorkMeter;

/// The largest history to search. Each of two matrices takes n² bits, or 4n² with split transactions.
pub(super) const TRANSACTIONS_LIMIT: usize = 4_096;
/// The maximum branching depth.
const DEPTH_LIMIT: usize = 24;

/// Why a point comes before another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OrderReason {
    /// Process or real-time order.
    Order,
    /// The second read what the first wrote to the key.
    Read(u32),
    /// The first read the key's initial value, and the second wrote the key.
    Initial(u32),
    /// The first wrote the key before the second, optionally as forced by this reader of the second.
    Wrote(u32, Option<u32>),
    /// The first read the key from this transaction, and the second is a later writer than that.
    Missed(u32, u32),
}

/// An edge between two points.
#[derive(Clone, Copy, Debug)]
struct PointEdge {
    from: u32,
    to: u32,
    why: OrderReason,
    /// The endpoints of the path with which the opposite orientation would close a cycle.
    because: Option<(u32, u32)>,
}

/// An edge of a cycle between two transactions.
#[derive(Clone, Copy, Debug)]
pub(super) struct OrderEdge {
    pub from: u32,
    pub to: u32,
    pub why: OrderReason,
}

pub(super) enum VersionOutcome {
    /// Versions have an order.
    Fits,
    /// No order exists: a subset of transactions that proves it, and a cycle if saturation alone finds one.
    Violated(Vec<u32>, Vec<OrderEdge>),
    /// The work limit or the budget was exhausted.
    Undecided,
}

struct KeyAccesses {
    key: u32,
    /// Local ids of the key's writers.
    writers: Vec<u32>,
    /// By writer: local ids of the readers of its version.
    readers: Vec<Vec<u32>>,
    initial: Vec<u32>,
}

/// A set of transactions and the model to check them against.
pub(super) struct VersionSearch<'r> {
    registers: &'r Registers,
    txns: Vec<u32>,
    order: Order,
    /// Whether a transaction is two points.
    split: bool,
    keys: Vec<KeyAccesses>,
}

enum SearchStop {
    Cycle(Reachability),
    Exhausted,
}

impl<'r> VersionSearch<'r> {
    /// `txns` must have taken effect and be in invocation order.
    pub fn new(registers: &'r Registers, txns: Vec<u32>, order: Order, split: bool) -> Self {
        let local: HashMap<u32, u32> = txns.iter().copied().zip(0..).collect();
        let mut keys: Vec<KeyAccesses> = Vec::new();
        for key in 0..registers.txns.keys.len() {
            let key = key as u32;
            let mut of_key = KeyAccesses {
                key,
                writers: Vec::new(),
                readers: Vec::new(),
                initial: Vec::new(),
            };
            let near = |reads: &[super::registers::ExternalRead], but: Option<u32>| {
                let known = reads.iter().filter_map(|read| local.get(&read.txn));
                let others = known.filter(|reader| Some(**reader) != but);
                others.copied().collect::<Vec<u32>>()
            };
            for write in registers.txns.writes_of(key) {
                let write = write as u32;
                let writer = registers.txns.writes[write as usize].txn;
                let Some(writer) = local.get(&writer).filter(|_| registers.is_version(write))
                else {
                    continue;
                };
                of_key.writers.push(*writer);
                let readers = near(registers.reads_of(key, write), Some(*writer));
                of_key.readers.push(readers);
            }
            of_key.initial = near(registers.reads_of(key, INITIAL), None);
            if !of_key.writers.is_empty() {
                keys.push(of_key);
            }
        }
        Self {
            registers,
            txns,
            order,
            split,
            keys,
        }
    }

    pub fn decide(&self, work: &mut WorkMeter<'_>) -> VersionOutcome {
        match self.solve(None, work, 0) {
            Ok(()) => VersionOutcome::Fits,
            Err(SearchStop::Exhausted) => VersionOutcome::Undecided,
            Err(SearchStop::Cycle(state)) => {
                let Some(last) = state.links.len().checked_sub(1) else {
                    return VersionOutcome::Violated(self.txns.clone(), Vec::new());
                };
                let mut needed = vec![false; self.txns.len()];
                let cycle = self.cycle(&state, last);
                self.support(&state, last, &mut needed);
                let members = self.txns.iter().zip(needed);
                let members = members.filter(|(_, needed)| *needed).map(|(txn, _)| *txn);
                VersionOutcome::Violated(members.collect(), cycle)
            }
        }
    }

    fn points(&self) -> usize {
        self.txns.len() * if self.split { 2 } else { 1 }
    }

    fn start(&self, txn: u32) -> u32 {
        if self.split { 2 * txn } else { txn }
    }

    fn end(&self, txn: u32) -> u32 {
        if self.split { 2 * txn + 1 } else { txn }
    }

    fn txn_of(&self, point: u32) -> u32 {
        if self.split { point / 2 } else { point }
    }

    fn is_ordered(&self, a: u32, b: u32) -> bool {
        let txn = |local: u32| self.txns[local as usize];
        serial::ordered(self.registers, self.order, txn(a), txn(b))
    }

    /// The state with the edges that do not depend on the version order.
    fn initial_state(&self, work: &mut WorkMeter<'_>) -> Result<Reachability, SearchStop> {
        let count = self.txns.len() as u32;
        let mut foundation = ReachabilityBuilder::new(self.points());
        // Go backwards so that successors' rows are complete. Near successors first make far ones redundant.
        for a in (0..count).rev() {
            if self.order != Order::Plain {
                for b in a + 1..count {
                    if !foundation.leads(self.end(a), self.start(b)) && self.is_ordered(a, b) {
                        foundation.follow(self.end(a), self.start(b));
                    }
                }
            }
            if self.split {
                foundation.follow(self.start(a), self.end(a));
            }
        }
        let widths = self.keys.iter().map(|key| key.writers.len());
        let done = widths.map(|width| vec![false; width * width]).collect();
        let mut state = foundation.done(done);
        let mut links = Vec::new();
        for key in &self.keys {
            for (writer, readers) in key.writers.iter().zip(&key.readers) {
                for reader in readers {
                    let why = OrderReason::Read(key.key);
                    links.push((self.end(*writer), self.start(*reader), why));
                }
                for reader in key.initial.iter().filter(|reader| *reader != writer) {
                    let why = OrderReason::Initial(key.key);
                    links.push((self.start(*reader), self.end(*writer), why));
                }
            }
        }
        // Backwards again: most edges then have no predecessors whose rows need updating.
        links.sort_by_key(|(from, ..)| Reverse(*from));
        for (from, to, why) in links {
            if state.add(from, to, why, None, work).is_err() {
                return Err(SearchStop::Cycle(state));
            }
        }
        Ok(state)
    }

    /// The endpoints of a path that rules out writer `a` preceding writer `b`.
    fn against(
        &self,
        state: &Reachability,
        key: &KeyAccesses,
        a: usize,
        b: usize,
    ) -> Option<(u32, u32)> {
        let (first, second) = (key.writers[a], key.writers[b]);
        let closes = |from: u32, to: u32| from == to || state.leads(from, to);
        if closes(self.start(second), self.end(first)) {
            return Some((self.start(second), self.end(first)));
        }
        let end = self.end(second);
        key.readers[a]
            .iter()
            .filter(|reader| **reader != second)
            .map(|reader| self.start(*reader))
            .find(|start| closes(end, *start))
            .map(|start| (end, start))
    }

    /// Puts `a` before `b`.
    fn orient(
        &self,
        state: &mut Reachability,
        (at, a, b): (usize, usize, usize),
        because: Option<(u32, u32)>,
        work: &mut WorkMeter<'_>,
    ) -> Result<(), CycleClosed> {
        let key = &self.keys[at];
        let width = key.writers.len();
        state.done[at][a * width + b] = true;
        state.done[at][b * width + a] = true;
        let (first, second) = (key.writers[a], key.writers[b]);
        let (from, to) = (self.end(first), self.start(second));
        let reader = because
            .map(|(_, to)| self.txn_of(to))
            .filter(|reader| key.readers[b].contains(reader));
        let why = OrderReason::Wrote(key.key, reader);
        state.add(from, to, why, because, work)?;
        for reader in key.readers[a].iter().filter(|reader| **reader != second) {
            let why = OrderReason::Missed(key.key, first);
            let (from, to) = (self.start(*reader), self.end(second));
            state.add(from, to, why, because, work)?;
        }
        Ok(())
    }

    fn saturate(
        &self,
        state: &mut Reachability,
        work: &mut WorkMeter<'_>,
    ) -> Result<(), CycleClosed> {
        loop {
            let before = state.links.len();
            let mut new = false;
            for (at, key) in self.keys.iter().enumerate() {
                let width = key.writers.len();
                for a in 0..width {
                    for b in a + 1..width {
                        if state.done[at][a * width + b] {
                            continue;
                        }
                        work.spend(key.readers[a].len() + key.readers[b].len());
                        if let Some(path) = self.against(state, key, a, b) {
                            self.orient(state, (at, b, a), Some(path), work)?;
                            new = true;
                        } else if let Some(path) = self.against(state, key, b, a) {
                            self.orient(state, (at, a, b), Some(path), work)?;
                            new = true;
                        }
                    }
                }
            }
            if !new || state.links.len() == before || work.is_over() {
                return Ok(());
            }
        }
    }

    fn solve(
        &self,
        known: Option<Reachability>,
        work: &mut WorkMeter<'_>,
        depth: usize,
    ) -> Result<(), SearchStop> {
        let mut state = match known {
            Some(state) => state,
            None => self.initial_state(work)?,
        };
        loop {
            if self.saturate(&mut state, work).is_err() {
                return Err(SearchStop::Cycle(state));
            }
            if work.is_over() || depth > DEPTH_LIMIT {
                return Err(SearchStop::Exhausted);
            }
            let guess = self.guess(&state, work);
            let open = self.unordered_pairs(&state, &guess);
            let Some(first) = open.first().copied() else {
                return Ok(());
            };
            if self.dive_by_time(state.clone(), work)
                || self.orient_all(&mut state.clone(), &open, work)
            {
                return Ok(());
            }
            let (at, a, b) = first;
            let mut tried = state.clone();
            if self.orient(&mut tried, first, None, work).is_ok() {
                match self.solve(Some(tried), work, depth + 1) {
                    Err(SearchStop::Cycle(_)) => {}
                    other => return other,
                }
            }
            // That branch failed. Later cycles depend on this case split, so their edges alone prove nothing.
            let other = self.orient(&mut state, (at, b, a), None, work);
            state.links.clear();
            if other.is_err() {
                return Err(SearchStop::Cycle(state));
            }
            if depth == 0 {
                return match self.solve(Some(state), work, depth + 1) {
                    Err(SearchStop::Cycle(mut state)) => {
                        state.links.clear();
                        Err(SearchStop::Cycle(state))
                    }
                    other => other,
                };
            }
        }
    }
}
