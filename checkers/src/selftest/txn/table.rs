//! The transactions of each planted anomaly, and the models that forbid it.

use super::{
    PlantedAnomaly,
    PlantedTiming::{Concurrent, Sequential},
};

/// Defaults: all transactions are concurrent and commit, and no weak isolation level forbids the anomaly.
const AT_ONCE: PlantedAnomaly = PlantedAnomaly {
    name: "",
    models: (0, &[]),
    levels: (0, &[]),
    timing: Concurrent,
    failed: 0,
    txns: "",
};

/// Anomalies of lists.
pub(super) const LISTS: &[PlantedAnomaly] = &[
    PlantedAnomaly {
        name: "lost-append",
        models: (1, &["G0-realtime", "G-single-realtime"]),
        timing: Sequential,
        txns: "wx=1; wx=2; rx=[2]",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "duplicate",
        models: (6, &["duplicate-elements"]),
        txns: "wx=1; rx=[1,1]",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "incompatible-order",
        models: (6, &["incompatible-order"]),
        txns: "wx=1; wx=2; rx=[1,2]; rx=[2,1]",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "aborted-read",
        models: (6, &["G1a"]),
        failed: 1,
        txns: "wx=1; rx=[1]",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "dirty-update",
        models: (6, &["G1a", "dirty-update"]),
        failed: 1,
        txns: "wx=1; wx=2; rx=[1,2]",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "intermediate-read",
        models: (6, &["G1b", "G-single"]),
        txns: "wx=1 wx=2; rx=[1]; rx=[1,2]",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "internal",
        models: (5, &["internal"]),
        txns: "wx=1 rx=[]",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "future-read",
        models: (6, &["future-read"]),
        txns: "rx=[1] wx=1",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "write-cycle",
        models: (6, &["G0"]),
        txns: "wx=1 wy=1; wx=2 wy=2; rx=[1,2] ry=[2,1]",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "circular-reads",
        models: (6, &["G1c"]),
        txns: "wx=1 ry=[1]; wy=1 rx=[1]",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "lost-update",
        models: (3, &["lost-update", "G-single"]),
        txns: "rx=[] wx=1; rx=[] wx=2; rx=[1,2]",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "fractured-read",
        models: (5, &["G-single", "fractured-read"]),
        txns: "wx=1 wy=1; rx=[] ry=[1]",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "seen-in-part",
        models: (5, &["G-single", "fractured-read"]),
        txns: "wx=1 wy=1; wy=2; ry=[1,2] rx=[]",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "missed-cause",
        models: (4, &["G-single", "causality-violation"]),
        txns: "wx=1; rx=[1] wy=1; ry=[1] rx=[]",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "not-seen-behind",
        models: (3, &["G-single"]),
        txns: "wx=1 wy=1; wx=2; rx=[1,2]; wx=3 ry=[]; rx=[1,2,3]",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "long-fork",
        models: (3, &["G-nonadjacent"]),
        txns: "wx=1; wy=1; rx=[1] ry=[]; rx=[] ry=[1]",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "write-skew",
        models: (2, &["G2-item"]),
        txns: "rx=[] wy=1; ry=[] wx=1",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "stale-read",
        models: (1, &["G-single-realtime"]),
        timing: Sequential,
        txns: "wx=1; rx=[]",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "neither-first",
        models: (3, &["G2-item", "no-view-order"]),
        txns: "rx=[] wy=3; ry=[] wy=4 wx=9",
        ..AT_ONCE
    },
];

/// Anomalies of registers. A value that no transaction wrote is the initial value.
pub(super) const REGISTERS: &[PlantedAnomaly] = &[
    PlantedAnomaly {
        name: "aborted-read",
        models: (6, &["G1a"]),
        levels: (3, &["aborted-read"]),
        failed: 1,
        txns: "wx=1; rx=1",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "intermediate-read",
        models: (6, &["G1b"]),
        levels: (3, &["intermediate-read"]),
        txns: "wx=1 wx=2; rx=1",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "internal",
        models: (5, &["internal"]),
        levels: (3, &["internal"]),
        txns: "wx=1 rx=null",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "future-read",
        models: (6, &["future-read"]),
        levels: (3, &["future-read"]),
        txns: "rx=1 wx=1",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "cyclic-versions",
        models: (6, &["cyclic-versions", "G1c"]),
        levels: (3, &["causality-cycle"]),
        txns: "rx=2 wx=1; rx=1 wx=2",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "circular-reads",
        models: (6, &["G1c"]),
        levels: (3, &["causality-cycle"]),
        txns: "wx=1 ry=1; wy=1 rx=1",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "half-seen",
        models: (5, &["G-single", "fractured-read"]),
        levels: (3, &["initial-value-too-late"]),
        txns: "wx=1 wy=1; rx=1 ry=null",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "seen-backwards",
        models: (5, &["G-single", "fractured-read"]),
        levels: (3, &["commit-order-cycle"]),
        txns: "wx=1; rx=1 wx=2 wy=1; ry=1 rx=1",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "fractured-read",
        models: (5, &["G-single", "fractured-read"]),
        levels: (2, &["initial-value-too-late"]),
        txns: "wx=1 wy=1; rx=null ry=1",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "missed-cause",
        models: (4, &["G-single", "causality-violation"]),
        levels: (1, &["initial-value-too-late"]),
        txns: "wx=1; rx=1 wy=1; ry=1 rx=null",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "lost-update",
        models: (3, &["lost-update", "G2-item"]),
        txns: "rx=null wx=1; rx=null wx=2",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "long-fork",
        models: (3, &["G-nonadjacent"]),
        txns: "wx=1; wy=1; rx=1 ry=null; rx=null ry=1",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "write-skew",
        models: (2, &["G2-item"]),
        txns: "rx=null wy=1; ry=null wx=1",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "no-order",
        models: (2, &["no-serial-order"]),
        txns: "wx=1 wy=1; rx=1 wy=2; ry=1 wx=2",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "stale-read",
        models: (1, &["G-single-realtime"]),
        timing: Sequential,
        txns: "wx=1; rx=null",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "update-from-zero",
        models: (3, &["lost-update", "G2-item"]),
        txns: "rx=0 wx=1; rx=0 wx=2",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "skew-from-zero",
        models: (2, &["G2-item"]),
        txns: "rx=0 wy=1; ry=0 wx=1",
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "stale-from-zero",
        models: (1, &["G-single-realtime"]),
        timing: Sequential,
        txns: "wx=1; rx=0",
        ..AT_ONCE
    },
];
