//! Known behaviour of dqlite's membership.

use harness_core::membership::known::KnownBehaviour;

const UNCOMMITTED: &str = "dqlite answers a list from the configuration that its leader appended last, committed or not: a joiner may be \
     listed and then disappear when the next leader overwrites that entry. The raft views labelled log show which configurations were committed.";

pub fn known_behaviour() -> KnownBehaviour {
    KnownBehaviour {
        crashes: Vec::new(),
        list_anomaly: Some(UNCOMMITTED.to_owned()),
    }
}
