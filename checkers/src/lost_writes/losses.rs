//! Sets each acknowledged write against the final data.
//!
//! Other checkers ask [`Losses`] too. The reads of the load only suggest whether a write was lost or merely missed by
//! a stale read, and the final data decides it.

use std::collections::{BTreeMap, HashMap};

use harness_core::{
    history::{Operation, Outcome},
    meta::record::DataSettings,
    operation::{DataChange, OperationKinds},
    verdict::CheckInput,
};
use serde_json::Value;

use super::{final_data::FinalData, items};

/// The key of a register, and a value of it.
type Assignment = (i64, i64);

/// What one final read shows about one write.
#[derive(Clone, Copy)]
enum ReadEvidence<'a> {
    Kept,
    /// This read lacks the write.
    Lost(&'a Operation),
    /// No read can tell.
    Unread,
}

impl<'a> ReadEvidence<'a> {
    fn of(write: &Operation, read: &'a Operation, has_write: bool) -> Self {
        // In another tool's history a final read can overlap a write, and then need not show it.
        let began_too_early = Some(read.index) < write.completed_index;
        if has_write {
            Self::Kept
        } else if began_too_early {
            Self::Unread
        } else {
            Self::Lost(read)
        }
    }
}

pub(super) struct LostWrite<'a> {
    pub write: &'a Operation,
    /// The final read that lacks it.
    pub read: &'a Operation,
}

/// The acknowledged writes, set against the final data.
pub(crate) struct Losses<'a> {
    operations: &'a [Operation],
    kinds: OperationKinds,
    knows_accounts: bool,
    /// For each value of a register, the index of the event after which it was certainly not written again.
    last_written: HashMap<Assignment, u64>,
    pub(super) data: FinalData<'a>,
    /// By the index of the write.
    pub(super) lost: BTreeMap<u64, LostWrite<'a>>,
    pub(super) acknowledged_count: usize,
    /// The acknowledged writes that the final reads do not wholly cover.
    pub(super) unread_count: usize,
}

impl<'a> Losses<'a> {
    pub(crate) fn of(input: &CheckInput<'a>) -> Self {
        let (operations, kinds) = (&input.history.operations, OperationKinds::of(input.meta));
        let mut losses = Self {
            operations,
            knows_accounts: DataSettings::of(input.meta).accounts.is_some(),
            last_written: last_written(operations, &kinds),
            data: FinalData::of(input, &kinds),
            kinds,
            lost: BTreeMap::new(),
            acknowledged_count: 0,
            unread_count: 0,
        };
        for write in operations {
            if write.outcome == Outcome::Ok && losses.kinds.writes(write) {
                losses.add(write);
            }
        }
        losses
    }

    /// Whether one of these operations is a lost write, or a read of a register that returned a lost write.
    pub(crate) fn concern_any_of(&self, indexes: &[u64]) -> bool {
        indexes
            .iter()
            .any(|index| self.lost.contains_key(index) || self.returned_lost_write(*index))
    }

    /// Whether the receipts prove that no write was lost. Without them, a later write can hide a loss.
    pub(crate) fn are_ruled_out(&self) -> bool {
        self.data.receipts.is_some() && self.lost.is_empty()
    }

    fn returned_lost_write(&self, index: u64) -> bool {
        let found = self
            .operations
            .binary_search_by_key(&index, |operation| operation.index);
        let Ok(position) = found else {
            return false;
        };
        let answer = &self.operations[position].output;
        let Some(returned) = answer[0].as_i64().zip(answer[1].as_i64()) else {
            return false;
        };
        let mut lost = self.lost.values();
        lost.any(|lost| assignment(lost.write, &self.kinds) == Some(returned))
    }

    fn add(&mut self, write: &'a Operation) {
        let proofs = self.proofs(write);
        self.acknowledged_count += 1;
        if proofs.is_empty()
            || proofs
                .iter()
                .any(|proof| matches!(proof, ReadEvidence::Unread))
        {
            self.unread_count += 1;
        }
        for proof in proofs {
            if let ReadEvidence::Lost(read) = proof {
                self.lost.insert(write.index, LostWrite { write, read });
                break;
            }
        }
    }

    /// One proof for each read that must show the write. There is none for a write of an unknown shape.
    fn proofs(&self, write: &Operation) -> Vec<ReadEvidence<'a>> {
        if let Some((key, value)) = assignment(write, &self.kinds) {
            let mut proofs = vec![self.register_proof(write, key)];
            proofs.extend(self.receipt_proof(write, &format!("{key}={value}")));
            return proofs;
        }
        match self.kinds.data_change(&write.f) {
            Some(DataChange::Transfer) => self.transfer_proofs(write),
            Some(DataChange::Transaction) => self.append_proofs(write),
            _ => Vec::new(),
        }
    }

    /// The write is lost if every member ends with a value from before it, or with none.
    fn register_proof(&self, write: &Operation, key: i64) -> ReadEvidence<'a> {
        let Some((read, final_values)) = self.data.keys.get(&key) else {
            return ReadEvidence::Unread;
        };
        let is_older = |value: &&Value| match value.as_i64() {
            Some(value) => {
                let written = self.last_written.get(&(key, value));
                written.is_some_and(|index| *index < write.index)
            }
            None => true,
        };
        let is_lost = !final_values.is_empty() && final_values.iter().all(is_older);
        ReadEvidence::of(write, read, !is_lost)
    }

    /// Balances cannot show a single transfer. If they were read, they are judged together afterwards.
    fn transfer_proofs(&self, write: &Operation) -> Vec<ReadEvidence<'a>> {
        let has_balances = self.knows_accounts && !self.data.balances.is_empty();
        let mut proofs = vec![if has_balances {
            ReadEvidence::Kept
        } else {
            ReadEvidence::Unread
        }];
        if let Some(receipt) = write.output.read()["receipt"].as_str() {
            proofs.extend(self.receipt_proof(write, receipt));
        }
        proofs
    }

    fn append_proofs(&self, write: &Operation) -> Vec<ReadEvidence<'a>> {
        let proof = |step: &Value| {
            let (key, element) = (&step[1], &step[2]);
            match key.as_i64().and_then(|key| self.data.keys.get(&key)) {
                Some((read, list)) => ReadEvidence::of(write, read, list.contains(&element)),
                None => ReadEvidence::Unread,
            }
        };
        let steps = write.input.read();
        let appends = items(&steps).iter().filter(|step| step[0] == "append");
        appends.map(proof).collect()
    }

    /// `None` if the run has read no receipts.
    fn receipt_proof(&self, write: &Operation, receipt: &str) -> Option<ReadEvidence<'a>> {
        let (read, receipts) = self.data.receipts.as_ref()?;
        Some(ReadEvidence::of(write, read, receipts.contains(receipt)))
    }
}

/// What the operation gives a register, if it writes to one.
fn assignment(operation: &Operation, kinds: &OperationKinds) -> Option<Assignment> {
    let new_value = match kinds.data_change(&operation.f)? {
        DataChange::Assign => "/1",
        DataChange::CompareAndSet => "/1/1",
        _ => return None,
    };
    let input = operation.input.read();
    input[0].as_i64().zip(input.pointer(new_value)?.as_i64())
}

fn last_written(operations: &[Operation], kinds: &OperationKinds) -> HashMap<Assignment, u64> {
    let mut last_written: HashMap<Assignment, u64> = HashMap::new();
    for write in operations {
        let end_index = match write.outcome {
            Outcome::Fail => continue,
            Outcome::Ok => write.completed_index.unwrap_or(u64::MAX),
            // It may take effect at any later time.
            Outcome::Info => u64::MAX,
        };
        if let Some(assignment) = assignment(write, kinds) {
            let latest = last_written.entry(assignment).or_default();
            *latest = end_index.max(*latest);
        }
    }
    last_written
}
