//! The reads-from relation: the writer that each read observed.
//!
//! Dense, globally unique integers index an array directly. This has good locality, as most reads return
//! recent writes. Otherwise reads are bucketed by key, so that each key's hash table stays in the CPU cache.

use super::super::{
    atoms::ValueAtom,
    graph::node,
    initial::Initial,
    input::{NONE, Transactions, WRITE_BIT},
};
use crate::parallel;

/// The writer of an initial value.
pub(super) const INITIAL: u32 = NONE - 1;
/// Flags an intermediate write. Transaction ids never reach this bit: each takes about 50 bytes of memory.
const OVERWRITTEN: u32 = 1 << 31;

/// The longest transaction for the direct lookup, which compares its steps pairwise.
const STEPS_COMPARED_LIMIT: usize = 256;
/// Extra slots allowed in a table indexed by value, beyond two per write.
const TABLE_SLACK: u64 = 1_024;

/// By step: the writer that it read from.
pub(super) struct ReadsFrom(Vec<u32>);

impl ReadsFrom {
    /// The direct lookup. `None` if values are sparse or repeat (even across keys), or a transaction is too
    /// long.
    pub fn direct(txns: &Transactions, threads: usize) -> Option<Self> {
        let (mut low, mut high, mut writes) = (u64::MAX, 0, 0_u64);
        for (key, what) in txns.step_key.iter().zip(&txns.step_what) {
            if key & WRITE_BIT != 0 {
                (low, high, writes) = (low.min(*what), high.max(*what), writes + 1);
            }
        }
        let span = high
            .checked_sub(low)
            .filter(|span| *span < 2 * writes + TABLE_SLACK)?;
        // By value: the key, and the transaction that wrote it there.
        let mut table = vec![(NONE, NONE); usize::try_from(span).ok()? + 1];
        for (txn, positions) in txns.each() {
            if positions.len() > STEPS_COMPARED_LIMIT {
                return None;
            }
            for position in positions.clone() {
                let key = txns.step_key[position];
                if key & WRITE_BIT == 0 {
                    continue;
                }
                let entry = &mut table[(txns.step_what[position] - low) as usize];
                if entry.0 != NONE {
                    return None;
                }
                let again = txns.step_key[position + 1..positions.end].contains(&key);
                *entry = (key & !WRITE_BIT, txn | if again { OVERWRITTEN } else { 0 });
            }
        }
        let mut answers = vec![0_u32; txns.step_count()];
        parallel::fill(threads, &mut answers, |first, answers| {
            let (keys, whats) = (&txns.step_key[first..], &txns.step_what[first..]);
            for (answer, (key, what)) in answers.iter_mut().zip(keys.iter().zip(whats)) {
                let entry = || table.get(usize::try_from(what.wrapping_sub(low)).ok()?);
                *answer = if key & WRITE_BIT != 0 {
                    NONE
                } else if *what == ValueAtom::NULL.word() {
                    INITIAL
                } else {
                    entry().map_or(NONE, |(of, txn)| if of == key { *txn } else { NONE })
                };
            }
        });
        Some(Self(answers))
    }

    /// The lookup by key. Writes must be unique.
    pub fn new(txns: &Transactions, threads: usize) -> Self {
        let reads = || txns.step_key.iter().filter(|key| **key & WRITE_BIT == 0);
        let mut start = vec![0_u32; txns.keys.len() + 1];
        for key in reads() {
            start[*key as usize + 1] += 1;
        }
        for key in 0..txns.keys.len() {
            start[key + 1] += start[key];
        }
        let mut next = start.clone();
        let mut shown = vec![0_u64; start.last().map_or(0, |end| *end as usize)];
        for (key, what) in txns.step_key.iter().zip(&txns.step_what) {
            if key & WRITE_BIT == 0 {
                let slot = &mut next[*key as usize];
                shown[*slot as usize] = *what;
                *slot += 1;
            }
        }
        let mut found: Vec<Vec<u32>> = parallel::pieces(threads, 0..node(shown.len()), |range| {
            let mut key = node(start.partition_point(|first| *first <= range.start)).max(1) - 1;
            let mut found = Vec::with_capacity(range.len());
            for at in range {
                while start[key as usize + 1] <= at {
                    key += 1;
                }
                found.push(writer(txns, key, ValueAtom::of_word(shown[at as usize])));
            }
            found
        });
        drop(shown);
        let found = match found.len() {
            1 => found.swap_remove(0),
            _ => found.concat(),
        };
        let mut next = start;
        let answers = txns.step_key.iter().map(|key| {
            if key & WRITE_BIT != 0 {
                return NONE;
            }
            let slot = &mut next[*key as usize];
            *slot += 1;
            found[*slot as usize - 1]
        });
        Self(answers.collect())
    }

    /// Marks exactly the reads of these initial values as [`INITIAL`]. The values must never be written.
    pub fn begin_with(&mut self, txns: &Transactions, initial: &Initial) {
        for ((_, step), answer) in txns.steps().zip(&mut self.0) {
            if step.write {
                continue;
            }
            if step.atom() == initial.of(step.key) {
                *answer = INITIAL;
            } else if *answer == INITIAL {
                *answer = NONE;
            }
        }
    }

    /// The transaction that a read saw, [`INITIAL`], or [`NONE`] if the value was never written.
    pub fn from(&self, position: usize) -> u32 {
        match self.0[position] {
            apart @ (NONE | INITIAL) => apart,
            txn => txn & !OVERWRITTEN,
        }
    }

    /// Whether the read observed an intermediate write.
    pub fn was_overwritten(&self, position: usize) -> bool {
        !matches!(self.0[position], NONE | INITIAL) && self.0[position] & OVERWRITTEN != 0
    }

    /// All transactions that some read saw.
    pub fn seen(&self) -> impl Iterator<Item = u32> + '_ {
        let apart = |position: &usize| !matches!(self.0[*position], NONE | INITIAL);
        (0..self.0.len())
            .filter(apart)
            .map(|position| self.from(position))
    }
}

fn writer(txns: &Transactions, key: u32, atom: ValueAtom) -> u32 {
    if atom == ValueAtom::NULL {
        return INITIAL;
    }
    let write = txns
        .writer(key, atom)
        .map(|write| &txns.writes[write as usize]);
    match write {
        Some(write) if write.overwritten => write.txn | OVERWRITTEN,
        Some(write) => write.txn,
        None => NONE,
    }
}

#[cfg(test)]
mod tests {
    use harness_core::{event::Process, history::Outcome, seed::Seed};
    use rand::Rng;

    use super::{
        super::super::{
            builder::{TxnBuilder, TxnInvocation, find_writes},
            input::DataType,
        },
        *,
    };

    fn number(number: i64) -> ValueAtom {
        ValueAtom::number(number).unwrap_or(ValueAtom::NULL)
    }

    /// Few transactions; each value is written once, or some of them twice.
    fn transactions(seed: u64, twice: bool) -> Transactions {
        let mut rng = Seed(seed).stream("saw").draw(0);
        let mut builder = TxnBuilder::new(DataType::Registers);
        let mut written = 0;
        for position in 0..rng.random_range(1..12) {
            let txn = builder.begin(&TxnInvocation {
                index: 2 * position,
                invoked_ns: position,
                process: Process::Client(position % 3),
                node: None,
            });
            builder.end(txn, Outcome::Ok, Some(2 * position + 1), Some(position));
            builder.open_steps(txn);
            for _ in 0..rng.random_range(0..6) {
                let key = number(rng.random_range(0..3));
                if rng.random() {
                    written += i64::from(!twice || written == 0 || rng.random());
                    builder.write(key, number(written));
                } else {
                    match rng.random_range(0..written + 4) {
                        0 => builder.read(key, ValueAtom::NULL),
                        value => builder.read(key, number(value)),
                    }
                }
            }
            builder.close_steps(txn);
        }
        builder.finish()
    }

    #[test]
    fn direct_and_keyed_lookups_agree() {
        let (mut overwritten, mut left) = (0, 0);
        for seed in 0..3_000 {
            let twice = seed % 3 == 0;
            let mut txns = transactions(seed, twice);
            let direct = ReadsFrom::direct(&txns, 0);
            find_writes(&mut txns);
            let Some(direct) = direct else {
                assert!(twice || txns.write_count() == 0, "seed {seed}");
                left += 1;
                continue;
            };
            assert!(txns.repeated().is_empty(), "seed {seed}");
            assert_eq!(direct.0, ReadsFrom::new(&txns, 0).0, "seed {seed}");
            overwritten += usize::from((0..direct.0.len()).any(|at| direct.was_overwritten(at)));
        }
        assert!(overwritten > 300 && left > 300, "{overwritten} {left}");
    }
}
