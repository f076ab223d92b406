//! Builds the columns of `Transactions`, which may complete in any order.
//!
//! Nearly all list reads of a key are prefixes of one another, so only the longest is stored, as a *chain*,
//! and a read is a chain and a length. A read that matches no chain starts a new one.
//!
//! ```text
//! reads of x: [1 2]  [1 2 3]  [1 3]        chain 0: 1 2 3   lengths 2, 3
//!                                          chain 1: 1 3     length 2
//! ```
//!
//! Finally, steps and keys are renumbered in invocation order, so that every parser gives the same columns.

use std::{collections::BTreeSet, sync::Arc};

use harness_core::{event::Process, history::Outcome, order::OrderBy};

use super::{
    atoms::{Atoms, QuickMap, ValueAtom},
    graph::node,
    input::{DataType, NONE, Transactions, TxnWrite, WRITE_BIT, Writers},
};
use crate::reply::Mismatch;

/// Odd transactions of each kind that get a line and column. Each costs a scan of the preceding input.
const LOCATED: usize = 8;

/// Chains of a key that a read is compared with.
const CHAINS_TRIED_LIMIT: usize = 4;

/// Integer keys below this are looked up in an array instead of a hash map.
const SMALL_KEYS: usize = 1 << 16;

/// Returns the line and column of a transaction, if it comes from a file.
pub(super) type Locate<'a> = &'a dyn Fn() -> Option<(usize, usize)>;

fn record(odd: &mut Vec<(u32, String)>, txn: u32, detail: String, locate: Locate<'_>) {
    let detail = match (odd.len() < LOCATED).then(locate).flatten() {
        Some((line, column)) => format!("line {line}, column {column}: {detail}"),
        None => detail,
    };
    odd.push((txn, detail));
}

pub(super) struct TxnInvocation<'a> {
    pub index: u64,
    pub invoked_ns: u64,
    pub process: Process,
    pub node: Option<&'a Arc<str>>,
}

/// A list whose prefixes were read.
struct ReadChain {
    elements: Vec<ValueAtom>,
    /// The next chain of the key, or [`NONE`].
    next: u32,
}

/// Peak memory of a check, columns included. Calibrated on 600,000 transactions of 1 to 6 steps.
#[derive(Clone, Copy, Debug)]
pub(super) struct MemoryCost {
    pub txn_bytes: usize,
    pub step_bytes: usize,
}

#[derive(Default)]
pub(super) struct TxnBuilder {
    pub shape: DataType,
    pub atoms: Atoms,
    txns: Transactions,
    /// By transaction: how many steps it has.
    count: Vec<u32>,
    processes: QuickMap<u64, u32>,
    keys: QuickMap<u64, u32>,
    /// Ids of small integer keys, or [`NONE`].
    small_keys: Vec<u32>,
    chains: Vec<ReadChain>,
    /// By key: its first chain.
    first_chain: Vec<u32>,
    /// Keys whose writes are not known.
    disputed: BTreeSet<u32>,
}

impl TxnBuilder {
    pub fn new(shape: DataType) -> Self {
        Self {
            shape,
            txns: Transactions::empty(shape),
            ..Self::default()
        }
    }

    /// Estimated memory for checking the transactions added so far.
    pub fn judging_bytes(&self, cost: MemoryCost) -> u64 {
        (self.txns.len() * cost.txn_bytes + self.txns.step_count() * cost.step_bytes) as u64
    }

    /// Interns a process.
    pub fn process(&mut self, process: Process) -> u32 {
        let Process::Client(number) = process else {
            // Histories pair clients' events only; the nemesis has no operations.
            return NONE;
        };
        let next = node(self.txns.processes.len());
        let position = *self.processes.entry(number).or_insert(next);
        if position == next {
            self.txns.processes.push(process);
        }
        position
    }

    /// Adds a transaction and returns its id. It is indeterminate until `end` is called.
    pub fn begin(&mut self, begun: &TxnInvocation<'_>) -> u32 {
        let process = self.process(begun.process);
        let known = &mut self.txns.nodes;
        let on = begun.node.map_or(NONE, |name| {
            let position = known.iter().position(|other| other == name);
            node(position.unwrap_or_else(|| {
                known.push(Arc::clone(name));
                known.len() - 1
            }))
        });
        let txns = &mut self.txns;
        let number = node(txns.index.len());
        txns.index.push(begun.index);
        txns.invoked_ns.push(begun.invoked_ns);
        txns.process.push(process);
        txns.node.push(on);
        txns.outcome.push(Outcome::Info);
        txns.completed_index.push(u64::MAX);
        txns.completed_ns.push(u64::MAX);
        txns.start.push(0);
        self.count.push(0);
        number
    }

    /// How a transaction ended: index and time of the event, if there was one.
    pub fn end(&mut self, txn: u32, outcome: Outcome, index: Option<u64>, time_ns: Option<u64>) {
        let at = txn as usize;
        self.txns.outcome[at] = outcome;
        self.txns.completed_index[at] = index.unwrap_or(u64::MAX);
        self.txns.completed_ns[at] = time_ns.unwrap_or(u64::MAX);
    }

    /// The following steps are this transaction's.
    pub fn open_steps(&mut self, txn: u32) {
        self.txns.start[txn as usize] = node(self.txns.step_key.len());
    }

    /// There are no more steps of this transaction.
    pub fn close_steps(&mut self, txn: u32) {
        let at = txn as usize;
        self.count[at] = node(self.txns.step_key.len()) - self.txns.start[at];
    }

    /// Records an operation that is no transaction.
    pub fn skip(&mut self, f: &str, outcome: Outcome) {
        self.txns.unknown.add(f, outcome);
    }

    /// Records a malformed transaction. `locate` is called only for the first few.
    pub fn malformed(&mut self, txn: u32, detail: String, locate: Locate<'_>) {
        record(&mut self.txns.malformed, txn, detail, locate);
    }

    /// Records a reply that does not match its request. No step on a disputed key will be kept.
    pub fn mismatched(&mut self, txn: u32, mismatch: Mismatch, locate: Locate<'_>) {
        record(&mut self.txns.mismatched, txn, mismatch.detail, locate);
        for key in &mismatch.disputed {
            let key = self.atoms.intern(key);
            let key = self.key(key);
            self.disputed.insert(key);
        }
    }

    fn key(&mut self, key: ValueAtom) -> u32 {
        let next = node(self.txns.keys.len());
        let position = match key.small(SMALL_KEYS) {
            None => *self.keys.entry(key.word()).or_insert(next),
            Some(small) => {
                if small >= self.small_keys.len() {
                    self.small_keys.resize(small + 1, NONE);
                }
                let position = &mut self.small_keys[small];
                if *position == NONE {
                    *position = next;
                }
                *position
            }
        };
        if position == next {
            self.txns.keys.push(key);
            self.first_chain.push(NONE);
        }
        position
    }

    /// A write or an append.
    pub fn write(&mut self, key: ValueAtom, element: ValueAtom) {
        let key = self.key(key);
        self.txns.step_key.push(key | WRITE_BIT);
        self.txns.step_what.push(element.word());
    }

    /// A read of a register.
    pub fn read(&mut self, key: ValueAtom, value: ValueAtom) {
        let key = self.key(key);
        self.txns.step_key.push(key);
        self.txns.step_what.push(value.word());
    }

    /// Adds a list read; `None` if it returned null.
    pub fn read_list(&mut self, key: ValueAtom, elements: Option<&[ValueAtom]>) {
        let key = self.key(key);
        let what = match elements {
            None => ValueAtom::NULL.word(),
            Some(elements) => {
                u64::from(self.chain(key, elements)) << 32 | u64::from(node(elements.len()))
            }
        };
        self.txns.step_key.push(key);
        self.txns.step_what.push(what);
    }

    /// Finds, extends or creates a chain with this prefix.
    fn chain(&mut self, key: u32, elements: &[ValueAtom]) -> u32 {
        let first = self.first_chain[key as usize];
        let mut at = first;
        for _ in 0..CHAINS_TRIED_LIMIT {
            let Some(chain) = self.chains.get_mut(at as usize) else {
                break;
            };
            let known = chain.elements.len();
            if elements.len() <= known {
                if chain.elements[..elements.len()] == *elements {
                    return at;
                }
            } else if chain.elements[..] == elements[..known] {
                chain.elements.extend_from_slice(&elements[known..]);
                return at;
            }
            at = chain.next;
        }
        // Keep the first chain at the head: most reads match it.
        let fresh = node(self.chains.len());
        let mut chain = ReadChain {
            elements: elements.to_vec(),
            next: NONE,
        };
        match self.chains.get_mut(first as usize) {
            None => self.first_chain[key as usize] = fresh,
            Some(first) => {
                chain.next = first.next;
                first.next = fresh;
            }
        }
        self.chains.push(chain);
        fresh
    }

    /// Sorts the columns. Call [`find_writes`] afterwards if the write index is needed.
    pub fn finish(mut self) -> Transactions {
        self.drop_disputed();
        self.order_steps();
        self.number_keys();
        let mut txns = self.txns;
        txns.chains = self
            .chains
            .into_iter()
            .map(|chain| chain.elements.into_boxed_slice())
            .collect();
        txns.atoms = self.atoms;
        txns.malformed.order_by_key(|(txn, _)| *txn);
        txns.mismatched.order_by_key(|(txn, _)| *txn);
        txns
    }

    fn drop_disputed(&mut self) {
        if self.disputed.is_empty() {
            return;
        }
        let txns = &mut self.txns;
        let (mut keys, mut whats) = (Vec::new(), Vec::new());
        for (start, count) in txns.start.iter_mut().zip(&mut self.count) {
            let positions = *start as usize..(*start + *count) as usize;
            *start = node(keys.len());
            for at in positions {
                if !self.disputed.contains(&(txns.step_key[at] & !WRITE_BIT)) {
                    keys.push(txns.step_key[at]);
                    whats.push(txns.step_what[at]);
                }
            }
            *count = node(keys.len()) - *start;
        }
        (txns.step_key, txns.step_what) = (keys, whats);
    }

    fn order_steps(&mut self) {
        let txns = &mut self.txns;
        let mut next = 0;
        let ordered = txns.start.iter().zip(&self.count).all(|(start, count)| {
            let fits = *count == 0 || *start == next;
            next += count;
            fits
        });
        if !ordered {
            let mut keys = Vec::with_capacity(txns.step_key.len());
            let mut whats = Vec::with_capacity(txns.step_what.len());
            for (start, count) in txns.start.iter().zip(&self.count) {
                let positions = *start as usize..(start + count) as usize;
                keys.extend_from_slice(&txns.step_key[positions.clone()]);
                whats.extend_from_slice(&txns.step_what[positions]);
            }
            (txns.step_key, txns.step_what) = (keys, whats);
        }
        let mut next = 0;
        for (start, count) in txns.start.iter_mut().zip(&self.count) {
            *start = next;
            next += count;
        }
        txns.start.push(next);
        self.count = Vec::new();
    }

    fn number_keys(&mut self) {
        let txns = &mut self.txns;
        let mut fresh = vec![NONE; txns.keys.len()];
        let mut keys = Vec::with_capacity(txns.keys.len());
        for step in &mut txns.step_key {
            let old = (*step & !WRITE_BIT) as usize;
            if fresh[old] == NONE {
                fresh[old] = node(keys.len());
                keys.push(txns.keys[old]);
            }
            *step = fresh[old] | *step & WRITE_BIT;
        }
        txns.keys = keys;
    }
}

/// Builds the write index, sorted by key and then by transaction.
pub(super) fn find_writes(txns: &mut Transactions) {
    let mut start = vec![0_u32; txns.keys.len() + 1];
    for step in txns.step_key.iter().filter(|step| **step & WRITE_BIT != 0) {
        start[(step & !WRITE_BIT) as usize + 1] += 1;
    }
    for key in 0..txns.keys.len() {
        start[key + 1] += start[key];
    }
    let mut next = start.clone();
    let mut writes = vec![TxnWrite::default(); start.last().map_or(0, |end| *end as usize)];
    for (txn, positions) in txns.each() {
        for position in positions {
            let step = txns.step(position);
            if step.write {
                let slot = &mut next[step.key as usize];
                writes[*slot as usize] = TxnWrite {
                    key: step.key,
                    element: step.atom(),
                    txn,
                    step: node(position),
                    overwritten: false,
                };
                *slot += 1;
            }
        }
    }
    for at in 1..writes.len() {
        let (before, here) = (&writes[at - 1], &writes[at]);
        writes[at - 1].overwritten = before.key == here.key && before.txn == here.txn;
    }
    txns.writes = writes;
    txns.writes_start = start;
    txns.writers = Writers::new(&txns.writes, &txns.writes_start);
}
