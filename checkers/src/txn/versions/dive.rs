//! Greedily orders the write pairs that saturation leaves unordered. Success proves that an order exists.

use std::{cmp::Reverse, collections::BinaryHeap};

use super::{KeyAccesses, VersionSearch, WorkMeter, state::Reachability};
use crate::txn::{anomaly::Order, serial};

/// One in this many unordered pairs is ordered before the next saturation.
const OPEN_AT_ONCE: usize = 2;

impl VersionSearch<'_> {
    /// The unordered write pairs, oriented and sorted by `guess`.
    pub(super) fn unordered_pairs(
        &self,
        state: &Reachability,
        guess: &[u32],
    ) -> Vec<(usize, usize, usize)> {
        let mut open = Vec::new();
        for (at, key) in self.keys.iter().enumerate() {
            let width = key.writers.len();
            for a in 0..width {
                for b in a + 1..width {
                    if state.done[at][a * width + b] {
                        continue;
                    }
                    let position = |writer: usize| guess[key.writers[writer] as usize];
                    let (a, b) = if position(a) < position(b) {
                        (a, b)
                    } else {
                        (b, a)
                    };
                    open.push((position(b), position(a), (at, a, b)));
                }
            }
        }
        open.sort_unstable();
        open.into_iter().map(|(.., pair)| pair).collect()
    }

    /// Orders non-overlapping writes by real time first, then the rest in batches. Most stores apply writes
    /// in real-time order even if their reads are stale, and saturation then orders most overlapping ones.
    pub(super) fn dive_by_time(&self, mut state: Reachability, work: &mut WorkMeter<'_>) -> bool {
        let by_time = |key: &KeyAccesses, a: usize, b: usize| {
            let (a, b) = (key.writers[a] as usize, key.writers[b] as usize);
            let (a, b) = (self.txns[a], self.txns[b]);
            serial::ordered(self.registers, Order::Realtime, a, b)
        };
        let mut sure = self.unordered_pairs(&state, &self.guess(&state, work));
        sure.retain_mut(|(at, a, b)| {
            let key = &self.keys[*at];
            if by_time(key, *b, *a) {
                std::mem::swap(a, b);
            }
            by_time(key, *a, *b)
        });
        loop {
            if !self.orient_all(&mut state, &sure, work) || self.saturate(&mut state, work).is_err()
            {
                return false;
            }
            if work.is_over() {
                return false;
            }
            sure = self.unordered_pairs(&state, &self.guess(&state, work));
            if sure.is_empty() {
                return true;
            }
            sure.truncate(sure.len().div_ceil(OPEN_AT_ONCE));
        }
    }

    /// Orders each pair as given, or reversed if that would close a cycle. False on a cycle or the work
    /// limit.
    pub(super) fn orient_all(
        &self,
        state: &mut Reachability,
        open: &[(usize, usize, usize)],
        work: &mut WorkMeter<'_>,
    ) -> bool {
        for (at, a, b) in open.iter().copied() {
            let key = &self.keys[at];
            work.spend(key.readers[a].len() + key.readers[b].len());
            let (a, b) = match self.against(state, key, a, b) {
                Some(_) => (b, a),
                None => (a, b),
            };
            let done = self.orient(state, (at, a, b), None, work);
            if done.is_err() || work.is_over() {
                return false;
            }
        }
        true
    }

    /// Guesses each transaction's commit position by a topological sort that prefers completion order.
    ///
    /// A writer is deferred while a reader of the current version is unscheduled and, under snapshot
    /// isolation, while another writer of the key is running.
    pub(super) fn guess(&self, state: &Reachability, work: &mut WorkMeter<'_>) -> Vec<u32> {
        let points = self.points() as u32;
        let mut waits = Readiness::new(points);
        let mut writes: Vec<Vec<(usize, usize)>> = vec![Vec::new(); self.txns.len()];
        let mut reads: Vec<Vec<(usize, Option<usize>)>> = vec![Vec::new(); self.txns.len()];
        for (at, key) in self.keys.iter().enumerate() {
            for (position, writer) in key.writers.iter().enumerate() {
                writes[*writer as usize].push((at, position));
                for reader in &key.readers[position] {
                    reads[*reader as usize].push((at, Some(position)));
                }
            }
            for reader in &key.initial {
                reads[*reader as usize].push((at, None));
            }
        }
        let mut pending: Vec<usize> = self.keys.iter().map(|key| key.initial.len()).collect();
        let mut now: Vec<Option<usize>> = vec![None; self.keys.len()];
        let mut held_by: Vec<Option<u32>> = vec![None; self.keys.len()];
        let rank = |point: u32| {
            let txn = self.txn_of(point) as usize;
            let number = self.txns[txn];
            let when = match self.split && point.is_multiple_of(2) {
                true => self.registers.txns.index[number as usize],
                false => serial::rank(self.registers, number),
            };
            (!writes[txn].is_empty(), when, point)
        };
        let first = (0..points).filter(|point| waits.is_ready(state, *point, work));
        let mut ready: BinaryHeap<Reverse<(bool, u64, u32)>> =
            first.map(|point| Reverse(rank(point))).collect();
        let mut held: BinaryHeap<Reverse<(bool, u64, u32)>> = BinaryHeap::new();
        let mut position_of = vec![0; self.txns.len()];
        let mut next = 0;
        loop {
            let (point, forced) = match (ready.pop(), held.is_empty()) {
                (Some(Reverse((.., point))), _) => (point, false),
                (None, false) => match held.pop() {
                    Some(Reverse((.., point))) => (point, true),
                    None => break,
                },
                (None, true) => break,
            };
            let txn = self.txn_of(point);
            let (starts, ends) = (point == self.start(txn), point == self.end(txn));
            let deferred = writes[txn as usize].iter().any(|(at, _)| {
                let own = !self.split
                    && reads[txn as usize]
                        .iter()
                        .any(|(key, version)| key == at && *version == now[*at]);
                ends && pending[*at] > usize::from(own)
                    || self.split && starts && held_by[*at].is_some()
            });
            if deferred && !forced {
                held.push(Reverse(rank(point)));
                continue;
            }
            let mut freed = false;
            if starts {
                for (at, version) in &reads[txn as usize] {
                    if now[*at] == *version {
                        pending[*at] = pending[*at].saturating_sub(1);
                        freed = true;
                    }
                }
                for (at, _) in &writes[txn as usize] {
                    held_by[*at] = Some(txn);
                }
            }
            if ends {
                for (at, position) in &writes[txn as usize] {
                    now[*at] = Some(*position);
                    pending[*at] = self.keys[*at].readers[*position].len();
                    held_by[*at] = None;
                    freed = true;
                }
                position_of[txn as usize] = next;
                next += 1;
            }
            if freed {
                ready.append(&mut held);
            }
            for next in waits.placed(point) {
                if waits.is_ready(state, next, work) {
                    ready.push(Reverse(rank(next)));
                }
            }
        }
        position_of
    }
}

/// Readiness tracking for the topological sort. A point watches one unscheduled predecessor at a time.
struct Readiness {
    /// Bit set of the unscheduled points.
    left: Vec<u64>,
    /// By point: the points that wait for it.
    waiting: Vec<Vec<u32>>,
}

impl Readiness {
    fn new(points: u32) -> Self {
        Self {
            // Bits beyond the last point are unused.
            left: vec![u64::MAX; points.div_ceil(u64::BITS) as usize],
            waiting: vec![Vec::new(); points as usize],
        }
    }

    /// Whether all predecessors are scheduled. If not, registers the point with one of them.
    fn is_ready(&mut self, state: &Reachability, point: u32, work: &mut WorkMeter<'_>) -> bool {
        work.spend(state.words());
        // The highest predecessor is likely to be scheduled last.
        match state.last_before(point, &self.left) {
            None => true,
            Some(other) => {
                self.waiting[other as usize].push(point);
                false
            }
        }
    }

    /// Marks a point as scheduled and returns the points that waited for it.
    fn placed(&mut self, point: u32) -> Vec<u32> {
        self.left[(point / u64::BITS) as usize] &= !(1 << (point % u64::BITS));
        std::mem::take(&mut self.waiting[point as usize])
    }
}
