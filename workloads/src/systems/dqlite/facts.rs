//! Known behaviour of dqlite's membership.

use harness_core::membership::known::KnownBehaviour;

const UNCOMMITTED: &str = "dqlite answers a list from the configuration that its leader appended last, committed or not: one who joins may be \
     listed, and be gone again when the next leader overwrites that entry. Views of raft with the label log say which configurations were committed.";

#[must_use]
pub fn known_behaviour() -> KnownBehaviour {
    KnownBehaviour {
        crashes: Vec::new(),
        list_anomaly: Some(UNCOMMITTED.to_owned()),
    }
}
