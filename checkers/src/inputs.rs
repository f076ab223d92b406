//! Which parts of a run each checker's verdict rests on.

use harness_core::verdict::COMPLETENESS;

use crate::{
    availability, crashes, faults, final_reads, logs, membership, raft, registry, replicas,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunPart {
    History,
    Ledger,
    Views,
    Logs,
    /// The phases in `meta.json`.
    Phases,
}

impl RunPart {
    /// Whether a violation that was found in what is left of this part is still one. Elsewhere, a gap can
    /// look like a violation.
    pub fn proves_in_part(self) -> bool {
        self == Self::Logs
    }

    /// Whether the checker of this name can reach another verdict if this part is incomplete.
    pub fn decides(self, checker: &str) -> bool {
        let name = registry::info(checker).map_or(checker, |info| info.name);
        let is_one_of = |names: &[&str]| names.contains(&name);
        match self {
            Self::History => !is_one_of(&[
                COMPLETENESS,
                crashes::CHECKER.name,
                faults::CHECKER.name,
                logs::CHECKER.name,
                replicas::NAME,
            ]),
            Self::Ledger => is_one_of(&[
                raft::NAME,
                crate::api::NAME,
                crate::service::NAME,
                membership::NAME,
                membership::wrong::NAME,
                membership::spread::NAME,
                crate::requests::NAME,
                faults::CHECKER.name,
            ]),
            Self::Views => is_one_of(&[
                raft::NAME,
                membership::NAME,
                membership::procedures::NAME,
                membership::spread::NAME,
                crate::requests::NAME,
            ]),
            Self::Logs => name == logs::CHECKER.name,
            Self::Phases => is_one_of(&[
                membership::NAME,
                availability::CHECKER.name,
                final_reads::NAME,
                crate::api::NAME,
                crate::lost_writes::NAME,
                crate::requests::NAME,
                crate::service::NAME,
                replicas::NAME,
            ]),
        }
    }
}

/// Whether the checker of this name can reach another verdict if a key of the run's record is malformed.
pub fn rests_on_record(checker: &str) -> bool {
    let name = registry::info(checker).map_or(checker, |info| info.name);
    ![faults::CHECKER.name, logs::CHECKER.name, replicas::NAME].contains(&name)
}
