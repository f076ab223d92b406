//! The reads that must hold every known element, whatever their order.
//!
//! | history | final reads | their readers |
//! | --- | --- | --- |
//! | a run | those of the phase `final-reads` | each node |
//! | with `:final?` | the marked ones | each process |
//! | any other | those invoked after the last acknowledged add | all clients, as one |
//!
//! A successful final read is a *last read* unless its reader began another successful one after it ended.
//! A member may lag in earlier rounds.

use std::collections::{BTreeMap, BTreeSet};

use harness_core::{
    history::{Operation, Outcome},
    meta::Meta,
};

#[derive(Default)]
pub(crate) struct LastReads {
    /// Indices of their invocations.
    pub indices: BTreeSet<u64>,
    /// Members none of whose final reads succeeded.
    pub unread: Vec<String>,
}

/// The node that a read went through, or else its process.
pub(super) fn member(read: &Operation) -> String {
    let node = read.node.as_deref();
    node.map_or_else(|| format!("process {}", read.process), str::to_owned)
}

impl LastReads {
    /// `reads` have any outcome. `last_add` is the index of the last acknowledgement.
    pub fn among(reads: &[&Operation], last_add: Option<u64>, meta: &Meta) -> Self {
        let phase = meta.phase(crate::final_reads::PHASE);
        let mut finals = reads.to_vec();
        finals.retain(|read| match phase {
            Some(phase) => i128::from(read.invoked_ns) >= i128::from(phase.start_ns),
            None => read.is_final(),
        });
        let unread = unread(&finals);
        let reader: fn(&Operation) -> String = if finals.is_empty() {
            finals.extend(reads.iter().filter(|read| Some(read.index) > last_add));
            |_| String::new()
        } else if phase.is_some() {
            member
        } else {
            |read| read.process.to_string()
        };
        finals.retain(|read| read.outcome == Outcome::Ok);
        let (mut latest, mut indices) = (BTreeMap::new(), BTreeSet::new());
        for read in finals.into_iter().rev() {
            let latest = *latest.entry(reader(read)).or_insert(read.index);
            if read.completed_index >= Some(latest) {
                indices.insert(read.index);
            }
        }
        Self { indices, unread }
    }
}

fn unread(finals: &[&Operation]) -> Vec<String> {
    let mut was_read: BTreeMap<String, bool> = BTreeMap::new();
    // After `info` a client goes on as a new process. Without nodes, the next new one is taken for it.
    let mut retired: BTreeMap<u64, String> = BTreeMap::new();
    for read in finals {
        let name = member(read);
        if !was_read.contains_key(&name)
            && let Some(earliest) = retired.first_entry()
            && *earliest.key() < read.index
        {
            was_read.remove(&earliest.remove());
        }
        if read.outcome == Outcome::Info && read.node.is_none() {
            retired.extend(read.completed_index.map(|end| (end, name.clone())));
        }
        *was_read.entry(name).or_default() |= read.outcome == Outcome::Ok;
    }
    was_read.retain(|_, was_read| !*was_read);
    was_read.into_keys().collect()
}
