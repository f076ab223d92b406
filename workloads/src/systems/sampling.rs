//! How often the sources of membership are sampled during a run, and the CPU budget for it.
//!
//! At the default interval, sampling must use less than [`CORE_SHARE_LIMIT`] of one CPU, summed over all nodes, or on
//! a slow machine less than [`IDLE_USE_LIMIT`] times the idle cluster. `lab/test --full reading_the_sources` measures it.

use std::time::Duration;

/// The minimum default interval between the starts of two rounds.
pub const INTERVAL: Duration = Duration::from_secs(1);
/// Costly sources are read once in this many rounds.
pub const COSTLY_ONE_IN: u64 = 10;
/// The fraction of one CPU that sampling may use, summed over all nodes.
pub const CORE_SHARE_LIMIT: f64 = 0.05;
/// The same as a multiple of what the idle cluster uses, which grows alike on a slower processor.
pub const IDLE_USE_LIMIT: f64 = 2.0;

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
