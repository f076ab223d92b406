//! Known behaviour of membership in LXD and Incus, from their source code and from sweeps.

use harness_core::membership::{
    ChangeKind::{Join, Remove},
    known::{
        KnownBehaviour, KnownCrash,
        Listing::{Absent, All, Any},
    },
};

const PENDING: Option<bool> = Some(true);

pub fn known_behaviour() -> KnownBehaviour {
    #[rustfmt::skip]
    let crashes = vec![
        KnownCrash::new("LJ1", Join, [Absent, Any, Absent], None, "the joiner, after SetupTrust and before the leader accepts it"),
        KnownCrash::new("LJ2", Join, [All, Any, Absent], PENDING, "the joiner, after the leader's cluster.Accept"),
        KnownCrash::new("LJ3", Join, [All, Any, Absent], PENDING, "the joiner, after util.WriteCert"),
        KnownCrash::new("LJ4", Join, [All, Any, Absent], PENDING, "the joiner, inside cluster.Join after ReplaceRaftNodes"),
        KnownCrash::new("LJ5", Join, [All, Any, Absent], PENDING, "the joiner, after its global folder is removed and before client.Add"),
        KnownCrash::new("LJ6", Join, [All, Any, All], PENDING, "the joiner, after client.Add and before its row stops being pending"),
        KnownCrash::new("LR1", Remove, [All, Any, Absent], Some(false), "the leader, between cluster.Leave and cluster.Purge"),
    ];
    KnownBehaviour {
        crashes,
        list_anomaly: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leftovers_are_explained_by_matching_crashes() {
        let text = known_behaviour()
            .explain_leftovers(Some(Join), [All, All, Absent], true)
            .unwrap();
        assert_eq!(
            text,
            "This state is left when the joiner dies after the leader's cluster.Accept, \
             or after util.WriteCert, or inside cluster.Join after ReplaceRaftNodes, \
             or after its global folder is removed and before client.Add."
        );
    }
}
