//! Checkers for histories and runs, one module each.
//!
//! The contract (in full in core's [`verdict`](harness_core::verdict)):
//! - a checker uses no clock, file or network, so a stored run can be judged again with the same verdict;
//! - input that it could not examine gives `unknown`, never `valid`;
//! - `invalid` comes with a witness that names operations of the history and explains the violation;
//! - the same input gives a byte-identical result.
//!
//! Each checker has one [descriptor] in [`CHECKERS`]. [`registry`] finds them by name, [`verify`] checks
//! their witnesses independently, [`selftest`] tries them on planted bugs, and [`generate`] makes histories.

#[doc(hidden)]
pub mod api;
pub mod availability;
pub mod bank;
pub mod causal_reverse;
pub mod completeness;
pub mod counter;
pub mod crashes;
mod damage;
pub mod descriptor;
#[doc(hidden)]
pub mod digests;
pub mod faults;
pub mod final_reads;
pub mod generate;
pub mod growth;
pub mod holdings;
pub mod inputs;
#[doc(hidden)]
pub mod internal;
mod keyed;
pub mod linear;
pub mod lock;
pub mod logs;
pub mod long_fork;
pub mod lost_writes;
pub mod membership;
mod own_trap;
mod parallel;
pub mod processor;
pub mod raft;
mod reach;
pub mod registry;
pub mod replicas;
mod reply;
pub mod requests;
#[doc(hidden)]
pub mod revisions;
pub mod selftest;
pub mod service;
pub mod set_full;
pub mod sql_errors;
pub mod stats;
mod stream;
mod timeline;
pub mod total_queue;
pub mod txn;
pub mod unique_ids;
pub mod verify;
mod words;

/// All checkers, in the order of the help and of the selftest.
#[cfg(not(test))]
pub static CHECKERS: &[descriptor::CheckerInfo] = ALL;
// A static would make the program of the unit tests compile every checker again.
#[cfg(test)]
const CHECKERS: &[descriptor::CheckerInfo] = ALL;

const ALL: &[descriptor::CheckerInfo] = &[
    linear::descriptor::LINEARIZABLE,
    set_full::CHECKER,
    bank::CHECKER,
    counter::CHECKER,
    unique_ids::CHECKER,
    total_queue::CHECKER,
    linear::descriptor::FIFO_QUEUE,
    stream::CHECKER,
    lock::CHECKER,
    long_fork::CHECKER,
    causal_reverse::CHECKER,
    txn::descriptor::LIST_APPEND,
    txn::descriptor::RW_REGISTER,
    txn::descriptor::WEAK_ISOLATION,
    final_reads::CHECKER,
    lost_writes::CHECKER,
    stats::CHECKER,
    availability::CHECKER,
    service::CHECKER,
    requests::CHECKER,
    growth::CHECKER,
    completeness::CHECKER,
    crashes::CHECKER,
    logs::CHECKER,
    sql_errors::CHECKER,
    replicas::CHECKER,
    digests::CHECKER,
    revisions::CHECKER,
    raft::CHECKER,
    faults::CHECKER,
    membership::descriptor::CHECKER,
    membership::procedures::CHECKER,
    membership::spread::CHECKER,
    membership::wrong::CHECKER,
    holdings::CHECKER,
    api::CHECKER,
];
