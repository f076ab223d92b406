//! Known behaviour of microcluster's membership, from its source code and from sweeps.

use harness_core::membership::{
    ChangeKind::{Join, Remove},
    known::{
        KnownBehaviour, KnownCrash,
        Listing::{Absent, All, Any, Part},
    },
};

const PENDING: Option<bool> = Some(true);

pub fn known_behaviour() -> KnownBehaviour {
    #[rustfmt::skip]
    let crashes = vec![
        KnownCrash::new("R1", Join, [All, Any, Absent], PENDING, "the joiner, while it reverts a failed join (the revert steps exist only in its memory)"),
        KnownCrash::new("MJ1", Join, [All, Absent, Absent], PENDING, "the leader, after the row is committed and before the certificate is trusted"),
        KnownCrash::new("MJ2", Join, [All, Any, Absent], PENDING, "the leader, after it trusts the certificate (a lost answer has the same effect)"),
        KnownCrash::new("MJ3", Join, [All, Any, Absent], PENDING, "the joiner, after its certificate and truststore are written, before dqlite starts"),
        KnownCrash::new("MJ4", Join, [All, Any, Absent], PENDING, "the joiner, between writing info.yaml and cluster.yaml"),
        KnownCrash::new("MJ5", Join, [All, Part, All], None, "the joiner, after it was added to raft, while its file `join` is still there"),
        KnownCrash::new("MJ6", Join, [All, Part, All], None, "the joiner, after it was promoted and before it sent its certificate to all members"),
        KnownCrash::new("MJ8", Join, [All, Part, All], None, "a member, while it replaces its truststore"),
        KnownCrash::new("R1/R2", Join, [All, Any, Any], None, "the joiner or the member that admitted it, before the revert requests the joiner's deletion"),
        KnownCrash::new("R4", Join, [Absent, Any, Any], None, "the leader, while it deletes the joiner during a revert"),
        KnownCrash::new("X1", Remove, [Absent, Any, Any], None, "the leader, after the row is deleted and before raft removes the member"),
        KnownCrash::new("X2", Remove, [Absent, Any, Absent], None, "the leader, after raft removed the member and before its certificate is deleted"),
    ];
    KnownBehaviour {
        crashes,
        list_anomaly: None,
    }
}
