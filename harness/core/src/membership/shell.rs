//! When a scenario's `shell` steps ran. They can change the membership without an operation in the history.

use crate::meta::{
    Meta,
    record::{Measurements, keys},
};

/// The key under which a run's record stores [`Measurements::shell_steps_ns`].
pub const OPTION: &str = keys::SHELL_STEPS;

/// Start and end of each `shell` step, in the order of their starts.
pub fn steps_ns(meta: &Meta) -> Vec<(u64, u64)> {
    Measurements::of(meta).shell_steps_ns
}
