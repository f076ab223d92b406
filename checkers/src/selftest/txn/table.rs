//! The transactions of each planted anomaly, and the models that forbid it.

use super::{
    PlantedAnomaly,
    PlantedStep::{ReadsList, ReadsRegister, Writes},
    PlantedTiming::{Concurrent, Sequential},
};

/// Defaults: all transactions are concurrent and commit, and no weak isolation level forbids the anomaly.
const AT_ONCE: PlantedAnomaly = PlantedAnomaly {
    name: "",
    models: (0, &[]),
    levels: (0, &[]),
    timing: Concurrent,
    failed: 0,
    txns: &[],
};

/// Anomalies of lists.
pub(super) const LISTS: &[PlantedAnomaly] = &[
    PlantedAnomaly {
        name: "lost-append",
        models: (1, &["G0-realtime", "G-single-realtime"]),
        timing: Sequential,
        txns: &[&[Writes(0, 1)], &[Writes(0, 2)], &[ReadsList(0, &[2])]],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "duplicate",
        models: (6, &["duplicate-elements"]),
        txns: &[&[Writes(0, 1)], &[ReadsList(0, &[1, 1])]],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "incompatible-order",
        models: (6, &["incompatible-order"]),
        txns: &[
            &[Writes(0, 1)],
            &[Writes(0, 2)],
            &[ReadsList(0, &[1, 2])],
            &[ReadsList(0, &[2, 1])],
        ],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "aborted-read",
        models: (6, &["G1a"]),
        failed: 1,
        txns: &[&[Writes(0, 1)], &[ReadsList(0, &[1])]],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "dirty-update",
        models: (6, &["G1a", "dirty-update"]),
        failed: 1,
        txns: &[&[Writes(0, 1)], &[Writes(0, 2)], &[ReadsList(0, &[1, 2])]],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "intermediate-read",
        models: (6, &["G1b", "G-single"]),
        txns: &[
            &[Writes(0, 1), Writes(0, 2)],
            &[ReadsList(0, &[1])],
            &[ReadsList(0, &[1, 2])],
        ],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "internal",
        models: (5, &["internal"]),
        txns: &[&[Writes(0, 1), ReadsList(0, &[])]],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "future-read",
        models: (6, &["future-read"]),
        txns: &[&[ReadsList(0, &[1]), Writes(0, 1)]],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "write-cycle",
        models: (6, &["G0"]),
        txns: &[
            &[Writes(0, 1), Writes(1, 1)],
            &[Writes(0, 2), Writes(1, 2)],
            &[ReadsList(0, &[1, 2]), ReadsList(1, &[2, 1])],
        ],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "circular-reads",
        models: (6, &["G1c"]),
        txns: &[
            &[Writes(0, 1), ReadsList(1, &[1])],
            &[Writes(1, 1), ReadsList(0, &[1])],
        ],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "lost-update",
        models: (3, &["lost-update", "G-single"]),
        txns: &[
            &[ReadsList(0, &[]), Writes(0, 1)],
            &[ReadsList(0, &[]), Writes(0, 2)],
            &[ReadsList(0, &[1, 2])],
        ],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "fractured-read",
        models: (5, &["G-single", "fractured-read"]),
        txns: &[
            &[Writes(0, 1), Writes(1, 1)],
            &[ReadsList(0, &[]), ReadsList(1, &[1])],
        ],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "seen-in-part",
        models: (5, &["G-single", "fractured-read"]),
        txns: &[
            &[Writes(0, 1), Writes(1, 1)],
            &[Writes(1, 2)],
            &[ReadsList(1, &[1, 2]), ReadsList(0, &[])],
        ],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "missed-cause",
        models: (4, &["G-single", "causality-violation"]),
        txns: &[
            &[Writes(0, 1)],
            &[ReadsList(0, &[1]), Writes(1, 1)],
            &[ReadsList(1, &[1]), ReadsList(0, &[])],
        ],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "not-seen-behind",
        models: (3, &["G-single"]),
        txns: &[
            &[Writes(0, 1), Writes(1, 1)],
            &[Writes(0, 2)],
            &[ReadsList(0, &[1, 2])],
            &[Writes(0, 3), ReadsList(1, &[])],
            &[ReadsList(0, &[1, 2, 3])],
        ],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "long-fork",
        models: (3, &["G-nonadjacent"]),
        txns: &[
            &[Writes(0, 1)],
            &[Writes(1, 1)],
            &[ReadsList(0, &[1]), ReadsList(1, &[])],
            &[ReadsList(0, &[]), ReadsList(1, &[1])],
        ],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "write-skew",
        models: (2, &["G2-item"]),
        txns: &[
            &[ReadsList(0, &[]), Writes(1, 1)],
            &[ReadsList(1, &[]), Writes(0, 1)],
        ],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "stale-read",
        models: (1, &["G-single-realtime"]),
        timing: Sequential,
        txns: &[&[Writes(0, 1)], &[ReadsList(0, &[])]],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "neither-first",
        models: (3, &["G2-item", "no-view-order"]),
        txns: &[
            &[ReadsList(0, &[]), Writes(1, 3)],
            &[ReadsList(1, &[]), Writes(1, 4), Writes(0, 9)],
        ],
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
        txns: &[&[Writes(0, 1)], &[ReadsRegister(0, Some(1))]],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "intermediate-read",
        models: (6, &["G1b"]),
        levels: (3, &["intermediate-read"]),
        txns: &[&[Writes(0, 1), Writes(0, 2)], &[ReadsRegister(0, Some(1))]],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "internal",
        models: (5, &["internal"]),
        levels: (3, &["internal"]),
        txns: &[&[Writes(0, 1), ReadsRegister(0, None)]],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "future-read",
        models: (6, &["future-read"]),
        levels: (3, &["future-read"]),
        txns: &[&[ReadsRegister(0, Some(1)), Writes(0, 1)]],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "cyclic-versions",
        models: (6, &["cyclic-versions", "G1c"]),
        levels: (3, &["causality-cycle"]),
        txns: &[
            &[ReadsRegister(0, Some(2)), Writes(0, 1)],
            &[ReadsRegister(0, Some(1)), Writes(0, 2)],
        ],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "circular-reads",
        models: (6, &["G1c"]),
        levels: (3, &["causality-cycle"]),
        txns: &[
            &[Writes(0, 1), ReadsRegister(1, Some(1))],
            &[Writes(1, 1), ReadsRegister(0, Some(1))],
        ],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "half-seen",
        models: (5, &["G-single", "fractured-read"]),
        levels: (3, &["initial-value-too-late"]),
        txns: &[
            &[Writes(0, 1), Writes(1, 1)],
            &[ReadsRegister(0, Some(1)), ReadsRegister(1, None)],
        ],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "seen-backwards",
        models: (5, &["G-single", "fractured-read"]),
        levels: (3, &["commit-order-cycle"]),
        txns: &[
            &[Writes(0, 1)],
            &[ReadsRegister(0, Some(1)), Writes(0, 2), Writes(1, 1)],
            &[ReadsRegister(1, Some(1)), ReadsRegister(0, Some(1))],
        ],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "fractured-read",
        models: (5, &["G-single", "fractured-read"]),
        levels: (2, &["initial-value-too-late"]),
        txns: &[
            &[Writes(0, 1), Writes(1, 1)],
            &[ReadsRegister(0, None), ReadsRegister(1, Some(1))],
        ],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "missed-cause",
        models: (4, &["G-single", "causality-violation"]),
        levels: (1, &["initial-value-too-late"]),
        txns: &[
            &[Writes(0, 1)],
            &[ReadsRegister(0, Some(1)), Writes(1, 1)],
            &[ReadsRegister(1, Some(1)), ReadsRegister(0, None)],
        ],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "lost-update",
        models: (3, &["lost-update", "G2-item"]),
        txns: &[
            &[ReadsRegister(0, None), Writes(0, 1)],
            &[ReadsRegister(0, None), Writes(0, 2)],
        ],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "long-fork",
        models: (3, &["G-nonadjacent"]),
        txns: &[
            &[Writes(0, 1)],
            &[Writes(1, 1)],
            &[ReadsRegister(0, Some(1)), ReadsRegister(1, None)],
            &[ReadsRegister(0, None), ReadsRegister(1, Some(1))],
        ],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "write-skew",
        models: (2, &["G2-item"]),
        txns: &[
            &[ReadsRegister(0, None), Writes(1, 1)],
            &[ReadsRegister(1, None), Writes(0, 1)],
        ],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "no-order",
        models: (2, &["no-serial-order"]),
        txns: &[
            &[Writes(0, 1), Writes(1, 1)],
            &[ReadsRegister(0, Some(1)), Writes(1, 2)],
            &[ReadsRegister(1, Some(1)), Writes(0, 2)],
        ],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "stale-read",
        models: (1, &["G-single-realtime"]),
        timing: Sequential,
        txns: &[&[Writes(0, 1)], &[ReadsRegister(0, None)]],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "update-from-zero",
        models: (3, &["lost-update", "G2-item"]),
        txns: &[
            &[ReadsRegister(0, Some(0)), Writes(0, 1)],
            &[ReadsRegister(0, Some(0)), Writes(0, 2)],
        ],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "skew-from-zero",
        models: (2, &["G2-item"]),
        txns: &[
            &[ReadsRegister(0, Some(0)), Writes(1, 1)],
            &[ReadsRegister(1, Some(0)), Writes(0, 1)],
        ],
        ..AT_ONCE
    },
    PlantedAnomaly {
        name: "stale-from-zero",
        models: (1, &["G-single-realtime"]),
        timing: Sequential,
        txns: &[&[Writes(0, 1)], &[ReadsRegister(0, Some(0))]],
        ..AT_ONCE
    },
];
