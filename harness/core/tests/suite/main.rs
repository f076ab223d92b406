//! The tests of the core, as one program.
#![expect(clippy::unwrap_used, reason = "a panic in a helper fails its test")]

mod formats;
mod generator;
mod generator_laws;
mod sweeps;
