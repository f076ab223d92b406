//! Sessions, the reads-from relation, and non-cycle anomalies.

use std::ops::Range;

use harness_core::{history::Outcome, verdict::Witness};

use super::{
    super::{
        findings::{describe_txn, equals, key, name, shown, witness_of},
        graph::node,
        initial::Initial,
        input::{NONE, Transactions},
    },
    reads_from::ReadsFrom,
    took_effect_unseen,
};
use crate::parallel;

pub(super) use super::reads_from::INITIAL;

/// A read of another transaction's write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct External {
    pub key: u32,
    /// Index among all steps.
    pub step: u32,
    /// The transaction that it read from, or [`INITIAL`].
    pub from: u32,
}

/// Transactions that took effect, by session.
pub(super) struct TxnSessions {
    pub txns: Transactions,
    pub initial: Initial,
    /// By transaction: its session, or [`NONE`] if it is not known to have taken effect.
    pub session: Vec<u32>,
    /// By transaction: its position in the session, from 1; 0 if it has none.
    pub position: Vec<u32>,
    /// By session: its transactions.
    pub members: Vec<Vec<u32>>,
    saw: ReadsFrom,
    /// By transaction: its offset in `written`.
    written_start: Vec<u32>,
    /// Keys that transactions wrote, sorted, each once.
    written: Vec<u32>,
    /// By transaction: its offset in `external`.
    external_start: Vec<u32>,
    external: Vec<External>,
    /// Whether some read has a non-cycle anomaly.
    faulty: bool,
    pub threads: usize,
}

/// One thread's results for a range of transactions.
#[derive(Default)]
struct SessionChunk {
    written: Vec<u32>,
    /// By transaction: where its keys end.
    written_end: Vec<u32>,
    external: Vec<External>,
    external_end: Vec<u32>,
    faulty: bool,
}

/// Appends `part`, without copying if `all` is empty.
fn join<T>(all: &mut Vec<T>, part: Vec<T>) {
    if all.is_empty() {
        *all = part;
    } else {
        all.extend(part);
    }
}

impl TxnSessions {
    /// Builds the sessions, and the reads-from relation unless `saw` has it. Writes must be unique.
    pub fn new(
        txns: Transactions,
        saw: Option<ReadsFrom>,
        mut initial: Initial,
        threads: usize,
    ) -> Self {
        let mut saw = saw.unwrap_or_else(|| ReadsFrom::new(&txns, threads));
        if !initial.is_null() {
            saw.begin_with(&txns, &initial);
        }
        let mut sessions = Self::of(txns, saw, threads);
        // An unwritten value may be the initial one.
        let unwritten = |index: usize| sessions.saw.from(index) == NONE;
        if sessions.faulty && initial.assume(&sessions.txns, unwritten) {
            let Self { txns, mut saw, .. } = sessions;
            saw.begin_with(&txns, &initial);
            sessions = Self::of(txns, saw, threads);
        }
        sessions.initial = initial;
        sessions
    }

    fn of(txns: Transactions, saw: ReadsFrom, threads: usize) -> Self {
        let mut seen = vec![false; txns.len()];
        // Being observed matters only for indeterminate transactions.
        if txns.outcome.contains(&Outcome::Info) {
            saw.seen().for_each(|txn| seen[txn as usize] = true);
        }
        let mut sessions = Self {
            session: vec![NONE; txns.len()],
            position: vec![0; txns.len()],
            members: Vec::new(),
            saw,
            written_start: vec![0],
            written: Vec::new(),
            external_start: vec![0],
            external: Vec::new(),
            faulty: false,
            initial: Initial::default(),
            threads,
            txns,
        };
        sessions.find_members(&seen);
        let all = 0..node(sessions.txns.len());
        let parts = parallel::pieces(threads, all, |range| sessions.part(range));
        for part in parts {
            let shift = |ends: &[u32], by: usize| -> Vec<u32> {
                ends.iter().map(|end| end + node(by)).collect()
            };
            let ends = shift(&part.written_end, sessions.written.len());
            sessions.written_start.extend(ends);
            join(&mut sessions.written, part.written);
            let ends = shift(&part.external_end, sessions.external.len());
            sessions.external_start.extend(ends);
            join(&mut sessions.external, part.external);
            sessions.faulty |= part.faulty;
        }
        sessions
    }

    fn find_members(&mut self, seen: &[bool]) {
        let txns = &self.txns;
        let counts = |txn: usize| {
            let outcome = txns.outcome[txn];
            took_effect_unseen(outcome) || outcome == Outcome::Info && seen[txn]
        };
        // An indeterminate transaction may take effect after its successors, so it gets its own session.
        let mut last = vec![NONE; txns.processes.len()];
        for txn in 0..txns.len() {
            if counts(txn) {
                last[txns.process[txn] as usize] = node(txn);
            }
        }
        let mut of_process = vec![NONE; txns.processes.len()];
        for txn in 0..txns.len() {
            if !counts(txn) {
                continue;
            }
            let process = txns.process[txn] as usize;
            let apart = txns.outcome[txn] == Outcome::Info && last[process] != node(txn);
            let mut session = if apart { NONE } else { of_process[process] };
            if session == NONE {
                session = node(self.members.len());
                self.members.push(Vec::new());
                if !apart {
                    of_process[process] = session;
                }
            }
            let members = &mut self.members[session as usize];
            members.push(node(txn));
            self.session[txn] = session;
            self.position[txn] = node(members.len());
        }
    }

    /// Makes each transaction a session of its own, for models without session order.
    pub fn separate(&mut self) {
        self.members = self
            .members
            .iter()
            .flatten()
            .map(|txn| vec![*txn])
            .collect();
        for (session, members) in (0_u32..).zip(&self.members) {
            self.session[members[0] as usize] = session;
            self.position[members[0] as usize] = 1;
        }
    }

    /// Whether a process has several sessions, because it went on after an indeterminate transaction that
    /// took effect.
    pub fn splits_a_process(&self) -> bool {
        let mut seen = vec![false; self.txns.processes.len()];
        self.members.iter().any(|members| {
            let process = self.txns.process[members[0] as usize];
            std::mem::replace(&mut seen[process as usize], true)
        })
    }

    /// Number of sessions.
    pub fn count(&self) -> usize {
        self.members.len()
    }

    /// Whether it is known to have taken effect.
    #[inline(always)]
    pub fn counts(&self, txn: u32) -> bool {
        self.session[txn as usize] != NONE
    }

    /// The keys that a transaction wrote, sorted.
    #[inline(always)]
    pub fn written(&self, txn: u32) -> &[u32] {
        let at = txn as usize;
        &self.written[self.written_start[at] as usize..self.written_start[at + 1] as usize]
    }

    /// Whether a transaction wrote a key.
    pub fn wrote(&self, txn: u32, key: u32) -> bool {
        self.written(txn).binary_search(&key).is_ok()
    }

    fn part(&self, txns: Range<u32>) -> SessionChunk {
        let mut part = SessionChunk::default();
        let mut keys = Vec::new();
        for txn in txns {
            keys.clear();
            for index in self.txns.step_range(txn) {
                let step = self.txns.step(index);
                if step.write {
                    keys.push(step.key);
                    continue;
                }
                let own = self.own_write(txn, index);
                let from = self.saw.from(index);
                part.faulty |= self.txns.outcome(txn) == Outcome::Ok
                    && self.anomaly(txn, index, own).is_some();
                let other = from == INITIAL || from != NONE && from != txn && self.counts(from);
                if other && own.is_none() && self.counts(txn) {
                    part.external.push(External {
                        key: step.key,
                        step: node(index),
                        from,
                    });
                }
            }
            keys.sort_unstable();
            keys.dedup();
            part.written.extend_from_slice(&keys);
            part.written_end.push(node(part.written.len()));
            part.external_end.push(node(part.external.len()));
        }
        part
    }

    /// The index of the transaction's last write of the key before this read.
    fn own_write(&self, txn: u32, index: usize) -> Option<usize> {
        let key = self.txns.step(index).key;
        (self.txns.step_range(txn).start..index)
            .rev()
            .find(|earlier| {
                let earlier = self.txns.step(*earlier);
                earlier.write && earlier.key == key
            })
    }

    /// Reads from other committed transactions, in step order. Excludes reads after an own write of the key.
    #[inline(always)]
    pub fn external(&self, txn: u32) -> &[External] {
        let at = txn as usize;
        &self.external[self.external_start[at] as usize..self.external_start[at + 1] as usize]
    }

    /// The non-cycle anomalies: a count per kind, and witnesses of the first few.
    pub fn anomalies(&self, per_kind: usize) -> (Vec<(&'static str, u64)>, Vec<Witness>) {
        let mut counts: Vec<(&'static str, u64)> = Vec::new();
        let mut witnesses = Vec::new();
        if !self.faulty {
            return (counts, witnesses);
        }
        for (txn, indices) in self.txns.each() {
            if self.txns.outcome(txn) != Outcome::Ok {
                continue;
            }
            for index in indices.clone() {
                let step = self.txns.step(index);
                if step.write {
                    continue;
                }
                let own = self.own_write(txn, index);
                let Some((kind, other)) = self.anomaly(txn, index, own) else {
                    continue;
                };
                let known = counts.iter().position(|(known, _)| *known == kind);
                let at = known.unwrap_or_else(|| {
                    counts.push((kind, 0));
                    counts.len() - 1
                });
                counts[at].1 += 1;
                if counts[at].1 <= per_kind as u64 {
                    witnesses.push(self.anomaly_witness(kind, txn, index, other));
                }
            }
        }
        (counts, witnesses)
    }

    /// The kind of a read's anomaly, and the writer involved.
    fn anomaly(&self, txn: u32, index: usize, own: Option<usize>) -> Option<(&'static str, u32)> {
        if let Some(own) = own {
            let same = self.txns.step(own).atom() == self.txns.step(index).atom();
            return (!same).then_some(("internal", txn));
        }
        let from = match self.saw.from(index) {
            NONE => return Some(("unwritten-read", txn)),
            INITIAL => return None,
            from => from,
        };
        if from == txn {
            return Some(("future-read", txn));
        }
        if self.txns.outcome(from) == Outcome::Fail {
            return Some(("aborted-read", from));
        }
        self.saw
            .was_overwritten(index)
            .then_some(("intermediate-read", from))
    }

    fn anomaly_witness(&self, kind: &str, txn: u32, index: usize, other: u32) -> Witness {
        let read = self.shown(index);
        let key = key(&self.txns.key(self.txns.step(index).key));
        let (title, detail) = match kind {
            "internal" => (
                "A transaction did not read its own write.",
                format!("Before that it had itself written another value to {key}"),
            ),
            "unwritten-read" => (
                "A value was read that was never written.",
                format!("No transaction ever wrote that to {key}"),
            ),
            "future-read" => (
                "Saw a write before making it.",
                "It wrote that itself, but only after this read".to_owned(),
            ),
            "aborted-read" => (
                "Saw the work of a transaction that had failed.",
                format!(
                    "{} wrote that, and it failed",
                    name(&self.txns.operation(other))
                ),
            ),
            _ => (
                "Saw another transaction's half-done work.",
                format!(
                    "{} wrote that, and wrote over it before it ended",
                    name(&self.txns.operation(other))
                ),
            ),
        };
        witness_of(
            kind,
            title,
            &self.txns,
            &[txn, other],
            |operations, clock| {
                format!(
                    "{} read {read}. {detail}.",
                    describe_txn(operations[0], clock)
                )
            },
        )
    }

    /// `x=1` of a step.
    pub fn shown(&self, index: usize) -> String {
        let key = self.txns.key(self.txns.step(index).key);
        equals(&key, &self.txns.value(index))
    }

    /// `x=2`, what a transaction wrote last to a key.
    pub fn wrote_last(&self, txn: u32, key: u32) -> String {
        let index = self.txns.step_range(txn).rev().find(|index| {
            let step = self.txns.step(*index);
            step.write && step.key == key
        });
        index.map_or_else(|| shown(&self.txns.key(key)), |index| self.shown(index))
    }
}
