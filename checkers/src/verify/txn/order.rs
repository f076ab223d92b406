//! Verifies by brute force that a set of register transactions has no valid order.
//!
//! An order of the history also orders any subset, ignoring reads from writers outside it. It is therefore
//! enough to search the witness's transactions.

use std::collections::HashSet;

use harness_core::{history::Outcome, verdict::Witness};
use serde_json::Value;

use super::facts::{Txn, TxnFacts};

/// The largest witness to search.
pub(super) const TRANSACTIONS_LIMIT: usize = 20;
/// The maximum number of states to visit.
const STATES_LIMIT: usize = 2_000_000;

/// Whether the witness claims that no order exists.
pub(super) fn is_order(witness: &Witness) -> bool {
    let kinds = ["no-serial-order", "no-snapshot-order", "no-view-order"];
    kinds.iter().any(|kind| witness.kind.starts_with(kind))
}

/// `Ok(true)` if no order exists, `Ok(false)` if a limit is reached.
pub(super) fn verify(facts: &TxnFacts, witness: &Witness) -> Result<bool, String> {
    let mut txns = Vec::new();
    for index in &witness.operations {
        let txn = facts.txn(*index)?;
        if !facts.took_effect(txn) {
            return Err(format!(
                "operation {index} is not known to have taken effect"
            ));
        }
        txns.push(txn);
    }
    if witness.kind.starts_with("no-view-order") {
        return match reads_two_versions(&txns) {
            true => Ok(true),
            false => Err("its first transaction did not read one key from two others".to_owned()),
        };
    }
    if txns.len() > TRANSACTIONS_LIMIT {
        return Ok(false);
    }
    let mut tried = OrderSearch {
        facts,
        keys: distinct_keys(&txns),
        snapshots: witness.kind.starts_with("no-snapshot"),
        process: witness.kind.ends_with("-process"),
        realtime: witness.kind.ends_with("-realtime"),
        txns,
        seen: HashSet::new(),
    };
    let (phases, state) = (vec![0; tried.txns.len()], vec![None; tried.keys.len()]);
    match tried.can_complete(&phases, &state) {
        None => Ok(false),
        Some(true) => Err("there is an order that explains all of them".to_owned()),
        Some(false) => Ok(true),
    }
}

/// Whether the first transaction read the final writes of two others to one key. It then has an rw edge
/// towards the later writer and a wr edge back, in either order of the two.
fn reads_two_versions(txns: &[&Txn]) -> bool {
    let Some((reader, others)) = txns.split_first() else {
        return false;
    };
    reader.keys().into_iter().any(|key| {
        let was_read = |writer: &&&Txn| {
            let version = writer.writes(key).next_back();
            writer.index != reader.index
                && reader.reads_first(key).any(|read| Some(read) == version)
        };
        let writers = others.iter().filter(was_read).map(|writer| writer.index);
        writers.collect::<HashSet<_>>().len() > 1
    })
}

fn distinct_keys<'f>(txns: &[&'f Txn]) -> Vec<&'f Value> {
    let mut keys: Vec<&Value> = Vec::new();
    for key in txns.iter().flat_map(|txn| txn.keys()) {
        if !keys.contains(&key) {
            keys.push(key);
        }
    }
    keys
}

/// By key: its last writer.
type LastWriters = Vec<Option<usize>>;

struct OrderSearch<'f> {
    facts: &'f TxnFacts,
    txns: Vec<&'f Txn>,
    keys: Vec<&'f Value>,
    snapshots: bool,
    process: bool,
    realtime: bool,
    seen: HashSet<(Vec<u8>, LastWriters)>,
}

impl OrderSearch<'_> {
    /// Whether the order can be completed; `None` at the state limit. Phases: 0 waiting, 1 running, 2 ended.
    fn can_complete(&mut self, phases: &[u8], state: &LastWriters) -> Option<bool> {
        if phases.iter().all(|phase| *phase == 2) {
            return Some(true);
        }
        if self.seen.len() > STATES_LIMIT {
            return None;
        }
        if !self.seen.insert((phases.to_vec(), state.clone())) {
            return Some(false);
        }
        for at in 0..phases.len() {
            let mut after = phases.to_vec();
            let mut then = state.clone();
            after[at] += 1;
            match phases[at] {
                0 if !self.may_begin(at, phases, state) => continue,
                0 if self.snapshots => {}
                0 | 1 => {
                    after[at] = 2;
                    for (key, last) in self.keys.iter().zip(&mut then) {
                        if self.txns[at].writes(key).next().is_some() {
                            *last = Some(at);
                        }
                    }
                }
                _ => continue,
            }
            if self.can_complete(&after, &then)? {
                return Some(true);
            }
        }
        Some(false)
    }

    fn may_begin(&self, at: usize, phases: &[u8], state: &LastWriters) -> bool {
        let txn = self.txns[at];
        for (other, phase) in self.txns.iter().zip(phases) {
            let ended = other.ended.filter(|_| other.outcome == Outcome::Ok);
            let first = self.process
                && other.process == txn.process
                && other.index < txn.index
                && ended.is_some()
                || self.realtime && ended.is_some_and(|ended| ended < txn.index);
            let both = |key: &&Value| {
                txn.writes(key).next().is_some() && other.writes(key).next().is_some()
            };
            if first && *phase != 2 || *phase == 1 && self.keys.iter().any(both) {
                return false;
            }
        }
        self.keys.iter().zip(state).all(|(key, last)| {
            txn.reads_first(key).all(|read| {
                let wrote = |txn: &&Txn| txn.writes(key).next_back() == Some(read);
                match self.txns.iter().position(wrote) {
                    _ if self.facts.is_initial(key, read) => last.is_none(),
                    Some(writer) => *last == Some(writer),
                    None => true,
                }
            })
        })
    }
}
