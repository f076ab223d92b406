//! Known behaviour of microcluster's membership, from its source code and from sweeps.

use harness_core::membership::{
    ChangeKind::{Join, Remove},
    known::{
        KnownBehaviour, KnownCrash,
        Listing::{Absent, All, Any, Part},
    },
};

const PENDING: Option<bool> = Some(true);

#[must_use]
pub fn known_behaviour() -> KnownBehaviour {
    #[rustfmt::skip]
    let crashes = vec![
        KnownCrash::new("R1", Join, [All, Any, Absent], PENDING, "the joiner, while it reverts a failed join: the reverter lives only in its memory"),
        KnownCrash::new("MJ1", Join, [All, Absent, Absent], PENDING, "the leader, after the row is committed and before the certificate is trusted"),
        KnownCrash::new("MJ2", Join, [All, Any, Absent], PENDING, "the leader, or its answer is lost, after it trusts the certificate"),
        KnownCrash::new("MJ3", Join, [All, Any, Absent], PENDING, "the joiner, after its certificate and truststore are written, before dqlite starts"),
        KnownCrash::new("MJ4", Join, [All, Any, Absent], PENDING, "the joiner, between info.yaml and cluster.yaml"),
        KnownCrash::new("MJ5", Join, [All, Part, All], None, "the joiner, after it was added to raft, while its file `join` is still there"),
        KnownCrash::new("MJ6", Join, [All, Part, All], None, "the joiner, after it was promoted and before it told its certificate to all"),
        KnownCrash::new("MJ8", Join, [All, Part, All], None, "a member, while it replaces its truststore"),
        KnownCrash::new("R1/R2", Join, [All, Any, Any], None, "the joiner, or the member that let it in, before the revert's request to delete it"),
        KnownCrash::new("R4", Join, [Absent, Any, Any], None, "the leader, inside the delete of a revert"),
        KnownCrash::new("X1", Remove, [Absent, Any, Any], None, "the leader, after the row is deleted and before raft removes it"),
        KnownCrash::new("X2", Remove, [Absent, Any, Absent], None, "the leader, after raft removed it and before its certificate is deleted"),
    ];
    KnownBehaviour {
        crashes,
        list_anomaly: None,
    }
}
