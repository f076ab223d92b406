//! How often the sources where a system keeps its membership are read while a run goes on, and what reading may cost the nodes.
//!
//! One law: with the usual interval, reading takes less than [`CORE_SHARE_LIMIT`] of one core, over all nodes together. The tests
//! `lxd_live` and `dqlite_live` measure it.

use std::time::Duration;

/// How long between the starts of two rounds at least, if nothing else is chosen.
pub const INTERVAL: Duration = Duration::from_secs(1);
/// Costly sources are read in one round of so many.
pub const COSTLY_ONE_IN: u64 = 10;
/// The share of one core that reading may take, over all nodes together.
pub const CORE_SHARE_LIMIT: f64 = 0.05;

#[cfg(test)]
mod tests {
    use crate::systems::named;

    #[test]
    fn more_nodes_of_lxd_are_read_less_often() {
        for (system, nodes, interval_ms) in [
            ("lxd", 1, 1000),
            ("lxd", 3, 1500),
            ("lxd", 5, 2500),
            ("dqlite", 1, 1000),
            ("dqlite", 5, 1000),
            ("sim", 50, 1000),
        ] {
            let interval = named(system).unwrap().sample_interval(nodes);
            assert_eq!(interval.as_millis(), interval_ms, "{system} {nodes}");
        }
    }
}
