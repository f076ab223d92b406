//! Columnar storage of transactions: a few words each, however large their reads.
//!
//! A transaction is an operation of any name with the value `[["append",1,2],["r",1,[2]]]` (lists) or
//! `[["w",1,2],["r",1,2]]` (registers). Each micro-operation is a *step*. Only `ok` transactions keep their
//! reads, so the null in an invocation cannot be mistaken for a result. See [`super::take`] and
//! [`super::builder`].

use std::{ops::Range, sync::Arc};

use harness_core::{
    event::Process,
    history::{Operation, Outcome},
    lazy::LazyValue,
    order::OrderBy,
};
use serde_json::Value;

use super::{
    atoms::{Atoms, QuickMap, ValueAtom, mixed},
    graph::{Edges, PASS, PROCESS, REALTIME, node},
};
use crate::descriptor::names::UnknownNames;

/// An absent index.
pub(super) const NONE: u32 = u32::MAX;
/// Marks the key of a step that writes.
pub(super) const WRITE_BIT: u32 = 1 << 31;

/// The data type of the keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub(super) enum DataType {
    /// Lists: `append`, and reads of a whole list.
    #[default]
    Lists,
    /// Registers: `w`, and reads of a value.
    Registers,
}

/// A micro-operation.
#[derive(Clone, Copy, Debug)]
pub(super) struct MicroOp {
    pub key: u32,
    /// Whether it writes (or appends); otherwise it reads.
    pub write: bool,
    what: u64,
}

impl MicroOp {
    /// The value written, appended, or read from a register.
    pub fn atom(&self) -> ValueAtom {
        ValueAtom::of_word(self.what)
    }

    /// The length of a list read.
    pub fn length(&self) -> usize {
        match self.what == ValueAtom::NULL.word() {
            true => 0,
            false => (self.what & u64::from(u32::MAX)) as usize,
        }
    }

    /// The chain that a list read is a prefix of; `None` if it returned null.
    pub fn chain(&self) -> Option<usize> {
        (self.what != ValueAtom::NULL.word()).then_some((self.what >> 32) as usize)
    }
}

/// Something that a transaction wrote to a key.
#[derive(Clone, Copy, Debug)]
pub(super) struct TxnWrite {
    pub key: u32,
    pub element: ValueAtom,
    pub txn: u32,
    /// Index among all steps.
    pub step: u32,
    /// Whether the transaction wrote to the key again.
    pub overwritten: bool,
}

impl Default for TxnWrite {
    fn default() -> Self {
        Self {
            key: NONE,
            element: ValueAtom::NULL,
            txn: NONE,
            step: NONE,
            overwritten: false,
        }
    }
}

/// All transactions of a history, numbered in invocation order. Columns are by transaction unless noted.
#[derive(Default)]
pub(super) struct Transactions {
    /// Index of the invocation.
    pub index: Vec<u64>,
    /// Index of the completion, or `u64::MAX`.
    pub completed_index: Vec<u64>,
    pub invoked_ns: Vec<u64>,
    pub completed_ns: Vec<u64>,
    /// Index into `processes`.
    pub process: Vec<u32>,
    /// Index into `nodes`, or [`NONE`].
    pub node: Vec<u32>,
    pub outcome: Vec<Outcome>,
    /// Index of its first step.
    pub start: Vec<u32>,
    pub processes: Vec<Process>,
    pub nodes: Vec<Arc<str>>,
    /// By step: its key, with [`WRITE_BIT`] if it writes.
    pub step_key: Vec<u32>,
    /// By step: the word of an atom, or chain and length of a list that was read.
    pub step_what: Vec<u64>,
    /// Every list read is a prefix of one of these.
    pub chains: Vec<Box<[ValueAtom]>>,
    /// Keys by number.
    pub keys: Vec<ValueAtom>,
    pub atoms: Atoms,
    /// All writes, by key and transaction. [`super::builder::find_writes`] fills this and the next two
    /// fields.
    pub writes: Vec<TxnWrite>,
    /// By key: the index of its first write.
    pub writes_start: Vec<u32>,
    pub writers: Writers,
    /// Malformed transactions with their errors.
    pub malformed: Vec<(u32, String)>,
    /// Transactions whose reply does not match their request, with the difference.
    pub mismatched: Vec<(u32, String)>,
    /// Operations that are no transactions.
    pub unknown: UnknownNames,
    pub shape: DataType,
}

impl Transactions {
    pub fn empty(shape: DataType) -> Self {
        Self {
            shape,
            ..Self::default()
        }
    }

    pub fn len(&self) -> usize {
        self.index.len()
    }

    pub fn step_count(&self) -> usize {
        self.step_key.len()
    }

    #[inline(always)]
    pub fn step(&self, position: usize) -> MicroOp {
        let key = self.step_key[position];
        MicroOp {
            key: key & !WRITE_BIT,
            write: key & WRITE_BIT != 0,
            what: self.step_what[position],
        }
    }

    pub fn write_count(&self) -> usize {
        let writes = self.step_key.iter().filter(|key| **key & WRITE_BIT != 0);
        writes.count()
    }

    /// All steps with their indices.
    pub fn steps(&self) -> impl Iterator<Item = (usize, MicroOp)> + '_ {
        (0..self.step_count()).map(|position| (position, self.step(position)))
    }

    /// The elements of a list read; empty for a write or a null.
    pub fn list(&self, position: usize) -> &[ValueAtom] {
        let step = self.step(position);
        match step.chain() {
            Some(chain) if !step.write => &self.chains[chain][..step.length()],
            _ => &[],
        }
    }

    /// The value that a step wrote or read.
    pub fn value(&self, position: usize) -> Value {
        let step = self.step(position);
        if step.write || self.shape == DataType::Registers || step.chain().is_none() {
            return self.atoms.value(step.atom());
        }
        self.values(self.list(position)).into()
    }

    pub fn values(&self, atoms: &[ValueAtom]) -> Vec<Value> {
        atoms.iter().map(|atom| self.atoms.value(*atom)).collect()
    }

    pub fn key(&self, key: u32) -> Value {
        self.atoms.value(self.keys[key as usize])
    }

    #[inline(always)]
    pub fn step_range(&self, txn: u32) -> Range<usize> {
        self.start[txn as usize] as usize..self.start[txn as usize + 1] as usize
    }

    pub fn outcome(&self, txn: u32) -> Outcome {
        self.outcome[txn as usize]
    }

    /// A transaction as an operation, without its values.
    pub fn operation(&self, txn: u32) -> Operation {
        let at = txn as usize;
        let known = |number: u64| (number != u64::MAX).then_some(number);
        Operation {
            index: self.index[at],
            invoked_ns: self.invoked_ns[at],
            process: self
                .processes
                .get(self.process[at] as usize)
                .map_or(Process::Nemesis, |process| *process),
            node: self.nodes.get(self.node[at] as usize).cloned(),
            f: Arc::from("txn"),
            input: LazyValue::default(),
            outcome: self.outcome[at],
            completed_index: known(self.completed_index[at]),
            completed_ns: known(self.completed_ns[at]),
            output: LazyValue::default(),
            error: None,
        }
    }

    /// Each transaction with the indices of its steps.
    pub fn each(&self) -> impl Iterator<Item = (u32, Range<usize>)> + '_ {
        (0..node(self.len())).map(|txn| (txn, self.step_range(txn)))
    }

    /// The indices of a key's writes.
    pub fn writes_of(&self, key: u32) -> Range<usize> {
        self.writes_start[key as usize] as usize..self.writes_start[key as usize + 1] as usize
    }

    /// The first write of `element` to `key`.
    pub fn writer(&self, key: u32, element: ValueAtom) -> Option<u32> {
        self.writers
            .find(&self.writes, self.writes_of(key), element)
    }

    /// Pairs of writes of one value to one key, sorted by the second.
    pub fn repeated(&self) -> Vec<(&TxnWrite, &TxnWrite)> {
        let pairs = self.writers.repeated.iter();
        let mut pairs: Vec<_> = pairs
            .map(|(first, second)| {
                (
                    &self.writes[*first as usize],
                    &self.writes[*second as usize],
                )
            })
            .collect();
        pairs.order_by_key(|(_, second)| second.step);
        pairs
    }

    /// Adds process order edges between transactions that took effect.
    ///
    /// An indeterminate transaction may take effect at any later time, so it has no outgoing edge.
    pub fn process_edges(&self, took_effect: &[bool], edges: &mut Edges) {
        let mut last = vec![NONE; self.processes.len()];
        for (at, process) in self.process.iter().enumerate() {
            let Some(last) = last.get_mut(*process as usize).filter(|_| took_effect[at]) else {
                continue;
            };
            if *last != NONE {
                edges.add(*last, node(at), PROCESS);
            }
            if self.outcome[at] == Outcome::Ok {
                *last = node(at);
            }
        }
    }

    /// Adds the exact real-time order through barrier nodes, with at most three edges per transaction.
    ///
    /// ```text
    /// A ├──┤       ├─ C        A → barrier 1 → C
    ///    B ├──────────┤ ├ D    B → barrier 2 → D, barrier 1 → barrier 2
    /// ```
    ///
    /// Completions without an invocation between them share one barrier.
    pub fn realtime_edges(&self, took_effect: &[bool], edges: &mut Edges) {
        // The heap holds only concurrent transactions, so it stays small.
        let mut ended = std::collections::BinaryHeap::new();
        let mut barrier = None;
        for (at, counts) in took_effect.iter().enumerate() {
            if !counts {
                continue;
            }
            let invoked = self.index[at];
            let mut fresh = None;
            while let Some(std::cmp::Reverse((index, before))) = ended.peek().copied() {
                if index >= invoked {
                    break;
                }
                ended.pop();
                let to = *fresh.get_or_insert_with(|| edges.helper());
                edges.add(before, to, REALTIME);
            }
            if let Some(to) = fresh {
                if let Some(previous) = barrier {
                    edges.add(previous, to, REALTIME | PASS);
                }
                barrier = fresh;
            }
            if let Some(from) = barrier {
                edges.add(from, node(at), REALTIME | PASS);
            }
            if self.outcome[at] == Outcome::Ok && self.completed_index[at] != u64::MAX {
                ended.push(std::cmp::Reverse((self.completed_index[at], node(at))));
            }
        }
    }
}

/// Maps values to writes: one open-addressing table per key, at half load, all in one array.
#[derive(Default)]
pub(super) struct Writers {
    slots: Vec<u32>,
    /// Pairs of writes of the same value to the same key.
    repeated: Vec<(u32, u32)>,
}

impl Writers {
    /// `writes` must be sorted by key, and `start` holds each key's offset.
    pub fn new(writes: &[TxnWrite], start: &[u32]) -> Self {
        let mut writers = Self {
            slots: vec![NONE; 2 * writes.len()],
            repeated: Vec::new(),
        };
        for key in start.windows(2) {
            let range = key[0] as usize..key[1] as usize;
            for write in range.clone() {
                let slot = writers.slot(writes, &range, writes[write].element);
                match writers.slots[slot] {
                    NONE => writers.slots[slot] = node(write),
                    first => writers.repeated.push((first, node(write))),
                }
            }
        }
        writers
    }

    /// The slot that holds the write of `element`, or the free slot for it.
    fn slot(&self, writes: &[TxnWrite], range: &Range<usize>, element: ValueAtom) -> usize {
        let (begin, end) = (2 * range.start, 2 * range.end);
        let spread = u128::from(mixed(element.word())) * ((end - begin) as u128);
        let mut slot = begin + (spread >> 64) as usize;
        loop {
            match self.slots[slot] {
                NONE => return slot,
                write if writes[write as usize].element == element => return slot,
                _ => slot += 1,
            }
            if slot == end {
                slot = begin;
            }
        }
    }

    fn find(&self, writes: &[TxnWrite], range: Range<usize>, element: ValueAtom) -> Option<u32> {
        if range.is_empty() {
            return None;
        }
        let found = self.slots[self.slot(writes, &range, element)];
        (found != NONE).then_some(found)
    }
}

pub(super) type ByProcessAndKey = QuickMap<(u32, u32), u32>;
