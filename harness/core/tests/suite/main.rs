//! The tests of the core, as one program.

mod formats;
mod generator;
mod generator_laws;
mod sweeps;
