//! Running: the interpreter with its workers, the recorder, the run store, signals.
//!
//! This crate has the I/O that the pure crates avoid: tokio, the file system, the clock. The engine calls
//! [`conduct`], which combines the parts of a run: [`store`] creates its folder, [`recorder`] writes its
//! history, [`ledger`] its faults, and [`interpreter`] drives it. [`load`] reads it back and [`judge`] checks
//! it, within the limits of [`check`]. [`scenario`] compiles and drives steps, and [`shrink`] chooses smaller runs to try.

pub mod check;
pub mod collect;
pub mod conduct;
pub mod coverage;
pub mod files;
pub mod heartbeat;
pub mod integrity;
#[doc(hidden)]
pub mod internal;
pub mod judge;
pub mod ledger;
pub mod live;
pub mod load;
pub mod map;
pub mod node_files;
mod released;
pub mod running;
pub mod sampler;
pub mod saved;
pub mod scenario;
pub mod shrink;
pub mod signals;
pub mod store;
pub mod unformed;
pub mod utc;

use harness_interpreter::worker;
pub use harness_interpreter::{
    bench, cancel, clock, deadlines, interpreter, memory, recorder, stats,
};
