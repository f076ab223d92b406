//! Incremental transitive closure in bit matrices.
//!
//! With a matrix for each direction, a new edge updates only the rows that change (Italiano 1986). In total a
//! row is updated at most once per pair of points, and far less often in practice.

use super::{OrderReason, PointEdge, WorkMeter};

const WORD_BITS: u32 = u64::BITS;

/// A square bit matrix.
#[derive(Clone)]
struct BitMatrix {
    words: usize,
    bits: Vec<u64>,
}

/// The transitive closure of the edges added so far.
#[derive(Clone)]
pub(super) struct Reachability {
    /// By point: the points that it leads to.
    reach: BitMatrix,
    /// By point: the points that lead to it.
    back: BitMatrix,
    pub links: Vec<PointEdge>,
    /// By key: for each pair of its writers, whether it was put in order.
    pub done: Vec<Vec<bool>>,
}

/// The edge added last closed a cycle.
pub(super) struct CycleClosed;

/// Visits the index of each set bit.
fn each(row: &[u64], mut visit: impl FnMut(u32)) {
    for (index, word) in (0_u32..).zip(row) {
        let mut left = *word;
        while left != 0 {
            visit(WORD_BITS * index + left.trailing_zeros());
            left &= left - 1;
        }
    }
}

fn merge(into: &mut [u64], more: &[u64]) {
    for (into, more) in into.iter_mut().zip(more) {
        *into |= *more;
    }
}

impl BitMatrix {
    fn new(points: usize) -> Self {
        let words = points.div_ceil(WORD_BITS as usize);
        Self {
            words,
            bits: vec![0; points * words],
        }
    }

    fn row(&self, of: u32) -> &[u64] {
        &self.bits[of as usize * self.words..][..self.words]
    }

    fn row_mut(&mut self, of: u32) -> &mut [u64] {
        &mut self.bits[of as usize * self.words..][..self.words]
    }

    fn has(&self, row: u32, bit: u32) -> bool {
        let word = self.bits[row as usize * self.words + (bit / WORD_BITS) as usize];
        word >> (bit % WORD_BITS) & 1 != 0
    }

    /// A copy of a row with its diagonal bit set.
    fn row_with(&self, of: u32) -> Vec<u64> {
        let mut row = self.row(of).to_vec();
        row[(of / WORD_BITS) as usize] |= 1 << (of % WORD_BITS);
        row
    }

    fn transposed(&self) -> Self {
        let mut turned = Self {
            words: self.words,
            bits: vec![0; self.bits.len()],
        };
        let points = self.bits.len() / self.words.max(1);
        for from in 0..points as u32 {
            let (word, bit) = ((from / WORD_BITS) as usize, 1 << (from % WORD_BITS));
            each(self.row(from), |to| {
                turned.bits[to as usize * turned.words + word] |= bit
            });
        }
        turned
    }
}

/// Builds the initial closure from the order edges, which are not stored in `links`.
pub(super) struct ReachabilityBuilder {
    reach: BitMatrix,
}

impl ReachabilityBuilder {
    pub fn new(points: usize) -> Self {
        Self {
            reach: BitMatrix::new(points),
        }
    }

    pub fn leads(&self, from: u32, to: u32) -> bool {
        self.reach.has(from, to)
    }

    /// Adds an edge and its closure. `from` must not have predecessors yet.
    pub fn follow(&mut self, from: u32, to: u32) {
        let row = self.reach.row_with(to);
        merge(self.reach.row_mut(from), &row);
    }

    /// Finishes the closure by computing its transpose.
    pub fn done(self, done: Vec<Vec<bool>>) -> Reachability {
        Reachability {
            back: self.reach.transposed(),
            reach: self.reach,
            links: Vec::new(),
            done,
        }
    }
}

impl Reachability {
    /// Words of a row.
    pub fn words(&self) -> usize {
        self.reach.words
    }

    pub fn leads(&self, from: u32, to: u32) -> bool {
        self.reach.has(from, to)
    }

    /// The highest point of `set` that reaches `point`.
    pub fn last_before(&self, point: u32, set: &[u64]) -> Option<u32> {
        let row = self.back.row(point);
        for index in (0..row.len()).rev() {
            let both = row[index] & set[index];
            if both != 0 {
                return Some(WORD_BITS * index as u32 + both.ilog2());
            }
        }
        None
    }

    /// Adds an edge and updates the closure.
    pub fn add(
        &mut self,
        from: u32,
        to: u32,
        why: OrderReason,
        because: Option<(u32, u32)>,
        work: &mut WorkMeter<'_>,
    ) -> Result<(), CycleClosed> {
        if self.leads(from, to) {
            return Ok(());
        }
        self.links.push(PointEdge {
            from,
            to,
            why,
            because,
        });
        if from == to || self.leads(to, from) {
            return Err(CycleClosed);
        }
        let (before, after) = (self.back.row_with(from), self.reach.row_with(to));
        let (mut learn, mut are_learnt) = (before.clone(), after.clone());
        for (learn, known) in learn.iter_mut().zip(self.back.row(to)) {
            *learn &= !known;
        }
        for (are_learnt, known) in are_learnt.iter_mut().zip(self.reach.row(from)) {
            *are_learnt &= !known;
        }
        let mut rows = 1;
        let (reach, back) = (&mut self.reach, &mut self.back);
        each(&learn, |point| {
            merge(reach.row_mut(point), &after);
            rows += 1;
        });
        each(&are_learnt, |point| {
            merge(back.row_mut(point), &before);
            rows += 1;
        });
        work.spend(rows * self.words());
        Ok(())
    }
}
