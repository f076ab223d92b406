//! When a scenario's `shell` steps ran. They can change the membership without an operation in the history.

use crate::meta::Meta;

/// The field of `workload_options` that holds start and end of each step, in nanoseconds of the history.
pub const OPTION: &str = "shell_steps_ns";

/// Start and end of each `shell` step, in the order of their starts.
pub fn steps_ns(meta: &Meta) -> Vec<(u64, u64)> {
    let stored = meta.workload_options.get(OPTION).cloned();
    let steps = stored.and_then(|steps| serde_json::from_value(steps).ok());
    steps.unwrap_or_default()
}
