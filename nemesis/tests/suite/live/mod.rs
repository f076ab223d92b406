//! Faults on real nodes, programs and kernels.

mod cgroup;
mod crashpoint;
mod crashpoint_lxd;
mod layer;
#[path = "../../../../lab/tests/live/software.rs"]
mod software;
mod symbols;

/// How many joiners a test of a crash point kills. The second one shows that the first left nothing behind.
fn rounds() -> usize {
    match std::env::var_os("HARNESS_TEST_FULL") {
        Some(_) => 20,
        None => 2,
    }
}
