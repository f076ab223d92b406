//! The path of an operation: the [`interpreter`] hands it to a worker, and the [`recorder`] writes it to the history.
//!
//! It is a crate of its own so that only this part of a run is compiled for speed. `harness-run` re-exports its modules.

pub mod bench;
pub mod cancel;
pub mod clock;
pub mod deadlines;
pub mod interpreter;
pub mod memory;
pub mod recorder;
pub mod stats;
pub mod worker;
