//! The tests of the faults, as one program.
#![expect(clippy::unwrap_used, reason = "a panic in a helper fails its test")]

mod condition;
mod condition_scripts;
mod exec;
mod function;
#[cfg(feature = "live")]
mod live;
mod node_faults;
mod released;
mod resolve;
mod sim_phases;
mod slow_lab;
mod support;
mod trigger;
mod watched;
