//! Read atomic and causal for `rw-register`, on histories too large for the table of `commits`.
//!
//! Causal without session order is decided only if it also holds with session order: with one session per
//! transaction, the vector clocks would need quadratic memory.

use harness_core::verdict::{Budget, Exhausted, Witness};

use super::{CAUSALITY_CYCLE, WeakLevel, explain, reads::TxnSessions};
use crate::txn::{
    anomaly::{Anomaly, Order},
    registers::Registers,
};

pub(in crate::txn) enum AnomalySearch {
    Absent,
    Found(Box<Witness>),
    Undecided,
}

/// Looks for a fractured read or a causality violation.
pub(in crate::txn) fn find(
    anomaly: Anomaly,
    registers: Registers,
    threads: usize,
    budget: &dyn Budget,
) -> Result<AnomalySearch, Exhausted> {
    let (level, order) = match anomaly {
        Anomaly::FracturedRead(order) => (WeakLevel::ReadAtomic, order),
        Anomaly::CausalityViolation(order) => (WeakLevel::Causal, order),
        _ => return Ok(AnomalySearch::Undecided),
    };
    let mut sessions = TxnSessions::new(registers.txns, None, registers.initial, threads);
    if (level, order) == (WeakLevel::ReadAtomic, Order::Plain) {
        sessions.separate();
    }
    let too_much_order = (level, order) == (WeakLevel::Causal, Order::Plain);
    let too_little_order = order == Order::Process && sessions.splits_a_process();
    Ok(match level.search(&sessions, budget)? {
        None if !too_little_order => AnomalySearch::Absent,
        // A causality cycle is a G1c, which the search for cycles reports.
        Some(broken) if !too_much_order && broken.kind() != CAUSALITY_CYCLE => {
            AnomalySearch::Found(Box::new(Witness {
                kind: anomaly.name(),
                ..explain::witness(&sessions, &broken, level)
            }))
        }
        _ => AnomalySearch::Undecided,
    })
}
