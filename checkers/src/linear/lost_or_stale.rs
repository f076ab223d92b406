//! Decides whether a register's old value comes from a lost write or from a stale read.
//!
//! The reads of the load only suggest which it is. That matters, because a system may document its stale reads, and
//! never a lost write. A run that has read its data at the end can tell them apart.

use harness_core::verdict::{CheckResult, HistoryBytes, Witness};

use crate::lost_writes::{self, Losses};

pub(super) const LOST_WRITE: &str = "lost-write";
pub(super) const STALE_READ: &str = "stale-read";
pub(super) const MISSED_WRITE_TITLE: &str = "A read missed a write that had ended.";

/// Whether a result from the history's bytes is not final: the final data, which needs the loaded history, may change it.
pub(super) fn needs_final_data(source: &HistoryBytes<'_>, result: &CheckResult) -> bool {
    let is_of_old_value = |witness: &Witness| [LOST_WRITE, STALE_READ].contains(&&*witness.kind);
    let has_final_data = source
        .run
        .is_some_and(|(meta, _)| lost_writes::is_called_for(meta));
    has_final_data && result.witnesses.iter().any(is_of_old_value)
}

/// Gives the witness the kind that the final data proves. `stale_reads` is the system's explanation of such reads.
pub(super) fn decide(witness: &mut Witness, losses: &Losses<'_>, stale_reads: Option<&str>) {
    if witness.kind == STALE_READ && losses.concern_any_of(&witness.operations) {
        LOST_WRITE.clone_into(&mut witness.kind);
        "An acknowledged write was lost.".clone_into(&mut witness.title);
        witness.explanation = None;
    } else if witness.kind == LOST_WRITE && losses.are_ruled_out() {
        STALE_READ.clone_into(&mut witness.kind);
        MISSED_WRITE_TITLE.clone_into(&mut witness.title);
        witness.explanation = stale_reads.map(str::to_owned);
    }
}
